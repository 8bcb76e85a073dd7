//! What the answers share.

use std::collections::{BTreeSet, HashMap};

use engram_proto::v1::Memory;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::schema::{label, property};

/// A file, a document or a symbol.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Item {
    pub id: String,
    /// Such as "function" or "file". It is "memory" for what a person linked to the code.
    pub kind: String,
    pub path: String,
    pub start_line: u32,
    pub end_line: u32,
    /// Symbols only.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub signature: String,
    #[serde(skip)]
    pub(crate) details: Box<Details>,
}

/// The properties that no answer shows as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Details {
    /// It exists in the tree.
    pub is_live: bool,
    pub name: String,
    /// Empty for a file.
    pub qualified: String,
    pub signature_hash: String,
    pub body_hash: String,
    pub file_hash: String,
    pub calls: OpenNames,
    pub uses: OpenNames,
    pub external: Vec<String>,
    pub marks: Vec<String>,
    pub is_clipped: bool,
}

/// The names without a known target that a file or symbol calls, or uses otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenNames {
    pub names: Vec<String>,
    /// In the form of [`property::CALL_LINES`].
    pub lines: String,
}

/// Empty if the memory has no such text.
pub(crate) fn text_property(memory: &Memory, key: &str) -> String {
    match memory.json_properties().remove(key) {
        Some(Value::String(text)) => text,
        _ => String::new(),
    }
}

impl Item {
    pub(crate) fn new(memory: &Memory) -> Self {
        let id = memory.id.clone();
        if !memory
            .labels
            .iter()
            .any(|it| label::LIVE.contains(&it.as_str()))
        {
            let kind = "memory".to_owned();
            return Self {
                id,
                kind,
                ..Self::default()
            };
        }
        let properties = memory.json_properties();
        let get = |key: &str| properties.get(key).unwrap_or(&Value::Null);
        let text = |key| get(key).as_str().unwrap_or_default().to_owned();
        let line = |key| get(key).as_u64().and_then(|it| u32::try_from(it).ok());
        let texts = |key| {
            let values = get(key).as_array().into_iter().flatten();
            values.filter_map(Value::as_str).map(String::from).collect()
        };
        Self {
            id,
            kind: text(property::KIND),
            path: text(property::PATH),
            start_line: line(property::START_LINE).unwrap_or(1),
            end_line: line(property::END_LINE).unwrap_or(1),
            signature: text(property::SIGNATURE),
            details: Box::new(Details {
                is_live: true,
                name: text(property::NAME),
                qualified: text(property::QUALIFIED),
                signature_hash: text(property::SIGNATURE_HASH),
                body_hash: text(property::BODY_HASH),
                file_hash: text(property::FILE_HASH),
                calls: OpenNames {
                    names: texts(property::UNRESOLVED),
                    lines: text(property::CALL_LINES),
                },
                uses: OpenNames {
                    names: texts(property::UNRESOLVED_USES),
                    lines: text(property::USE_LINES),
                },
                marks: texts(property::MARKS),
                external: texts(property::EXTERNAL),
                is_clipped: get(property::CLIPPED) == true,
            }),
        }
    }

    /// `None` unless the memory is a file or symbol that exists in the tree.
    pub(crate) fn live(memory: &Memory) -> Option<Self> {
        Some(Self::new(memory)).filter(|item| item.details.is_live)
    }

    pub(crate) fn is_symbol(&self) -> bool {
        !self.details.qualified.is_empty()
    }

    /// Whether it is in a file, or below a directory. All is below the empty path.
    pub(crate) fn is_under(&self, path: &str) -> bool {
        let path = normal_path(path);
        let rest = self.path.strip_prefix(path);
        path.is_empty() || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Where to cite it: `src/auth.ts:10-24`.
    pub fn location(&self) -> String {
        match (self.path.as_str(), self.start_line, self.end_line) {
            ("", ..) => self.id.clone(),
            (path, start, end) if start == end => format!("{path}:{start}"),
            (path, start, end) => format!("{path}:{start}-{end}"),
        }
    }

    /// How a definition became `new`; `None` if at most its place changed.
    pub(crate) fn change_to(&self, new: &Self) -> Option<ChangeKind> {
        if self.details.signature_hash != new.details.signature_hash {
            return Some(ChangeKind::Signature);
        }
        (self.details.body_hash != new.details.body_hash).then_some(ChangeKind::Body)
    }
}

/// `src` for `./src/`.
pub(crate) fn normal_path(path: &str) -> &str {
    let path = path.trim_start_matches("./").trim_end_matches('/');
    if path == "." { "" } else { path }
}

/// A place with calls, or other uses, whose targets are not known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Unresolved {
    #[serde(flatten)]
    pub item: Item,
    /// The names in question that it calls or uses.
    pub names: Vec<String>,
    /// Where it does so. Empty if the index does not say.
    pub lines: Vec<u32>,
}

impl Unresolved {
    pub(crate) fn new(item: Item, open: &OpenNames, wanted: &BTreeSet<&str>) -> Self {
        let (mut names, mut lines) = (Vec::new(), BTreeSet::new());
        let line = |offset: &str| item.start_line.checked_add_signed(offset.parse().ok()?);
        let groups = open.lines.split(' ').chain(std::iter::repeat(""));
        for (name, group) in open.names.iter().zip(groups) {
            if wanted.contains(name.as_str()) {
                names.push(name.clone());
                lines.extend(group.split(',').filter_map(line));
            }
        }
        let lines = lines.into_iter().collect();
        Self { item, names, lines }
    }
}

/// How a definition changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ChangeKind {
    Added,
    /// Its text changed, but not its signature.
    Body,
    Signature,
    Removed,
}

impl ChangeKind {
    /// For people: `signature changed`.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Added => "added",
            Self::Body => "changed",
            Self::Signature => "signature changed",
            Self::Removed => "removed",
        }
    }
}

/// A changed file or symbol, in its new state unless it was removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Change {
    #[serde(flatten)]
    pub item: Item,
    pub change: ChangeKind,
}

impl Change {
    /// `None` if at most the place of the definition changed.
    pub(crate) fn between(old: Option<Item>, new: Option<Item>) -> Option<Self> {
        let (change, item) = match (old, new) {
            (None, None) => return None,
            (None, Some(new)) => (ChangeKind::Added, new),
            (Some(old), None) => (ChangeKind::Removed, old),
            (Some(old), Some(new)) => (old.change_to(&new)?, new),
        };
        Some(Self { item, change })
    }

    /// Pairs added and removed definitions with equal name and text. Returns the old ids by the new.
    pub(crate) fn moves<'a>(changes: impl Iterator<Item = &'a Self>) -> HashMap<String, String> {
        let (mut added, mut removed) = (Vec::new(), HashMap::<_, Vec<String>>::new());
        for Self { item, change } in changes {
            let text = (&item.details.qualified, &item.details.body_hash);
            match change {
                ChangeKind::Added => added.push((item.id.clone(), text)),
                ChangeKind::Removed => removed.entry(text).or_default().push(item.id.clone()),
                ChangeKind::Body | ChangeKind::Signature => {}
            }
        }
        added
            .into_iter()
            .filter_map(|(new, text)| Some((new, removed.get_mut(&text)?.pop()?)))
            .collect()
    }
}
