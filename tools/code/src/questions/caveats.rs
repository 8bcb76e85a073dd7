//! Why something that no code of the index uses may be in use nevertheless.

use std::collections::HashMap;

use schemars::JsonSchema;
use serde::Serialize;

use super::limits::{BASES_MAX, HITS_MAX};
use super::reads::{add_new, has};
use super::{Error, Index, Item, Questions};
use crate::schema::{Language, SymbolKind, mark, property, words};

/// Methods that JavaScript itself calls.
const SCRIPT_PROTOCOL: [&str; 5] = ["then", "toJSON", "toString", "valueOf", "next"];
const PYTHON_TEST_PREFIXES: [&str; 7] = [
    "test",
    "Test",
    "pytest_",
    "setUp",
    "tearDown",
    "setup_",
    "teardown_",
];
const GO_TEST_PREFIXES: [&str; 4] = ["Test", "Benchmark", "Example", "Fuzz"];

/// A reason not to trust that something is unused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Caveat {
    pub kind: CaveatKind,
    pub text: String,
}

/// The earlier, the more likely is a use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CaveatKind {
    Test,
    EntryPoint,
    Implicit,
    Overrides,
    Decorated,
    Unresolved,
    MayOverride,
    ExternalCall,
    Mentioned,
    Public,
    Index,
}

impl CaveatKind {
    /// Whether such a symbol works without any code that names it.
    pub(crate) fn needs_no_use(self) -> bool {
        self <= Self::Decorated
    }

    pub(crate) fn because(self, text: impl Into<String>) -> Caveat {
        let text = text.into();
        Caveat { kind: self, text }
    }
}

/// What the bases of a symbol, or of its class, say about it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lineage {
    /// It overrides or implements something of the tree.
    pub overrides: bool,
    /// Its class, or a base of that, has a base outside the tree.
    pub is_outside: bool,
    /// It is an item of a public trait or interface.
    pub is_promised: bool,
}

/// The ids of the symbols around one, the nearest first.
pub(crate) fn containers(id: &str) -> impl Iterator<Item = &str> {
    let start = id.find(':').unwrap_or(id.len());
    id[start..]
        .rmatch_indices('.')
        .map(move |(at, _)| &id[..start + at])
}

impl Item {
    fn language(&self) -> Option<Language> {
        Language::of_path(&self.path)
    }

    pub(crate) fn is_script(&self) -> bool {
        use Language::{Go, Markdown, Python, Rust};
        !matches!(self.language(), None | Some(Go | Markdown | Python | Rust))
    }

    pub(crate) fn is(&self, kind: SymbolKind) -> bool {
        self.kind == kind.name()
    }

    pub(crate) fn has_mark(&self, mark: &str) -> bool {
        self.details.marks.iter().any(|it| it == mark)
    }

    /// Whether a test runner calls it. The tests of a script are not symbols, so all of its file counts.
    pub(crate) fn is_test(&self) -> bool {
        let (name, path) = (&self.details.name, &self.path);
        let begins = |prefixes: &[&str]| prefixes.iter().any(|it| name.starts_with(it));
        let file = path.rsplit('/').next().unwrap_or(path);
        match self.language() {
            Some(Language::Python) => {
                let is_data = self.is(SymbolKind::Variable) || self.is(SymbolKind::Constant);
                let is_class = self.is(SymbolKind::Class) && name.contains("Test");
                self.is_symbol()
                    && !is_data
                    && path.contains("test")
                    && (is_class || begins(&PYTHON_TEST_PREFIXES))
            }
            Some(Language::Go) => file.ends_with("_test.go") && begins(&GO_TEST_PREFIXES),
            _ if self.is_script() => {
                file.contains(".test.") || file.contains(".spec.") || path.contains("__tests__/")
            }
            _ => self.has_mark(mark::TEST),
        }
    }

    /// Its name as one of the [`words`] of a text: `user` for `user$`.
    pub(crate) fn word(&self) -> &str {
        words(&self.details.name).last().unwrap_or_default()
    }

    /// Whether its text names another symbol. Its own name and those around it do not count.
    pub(crate) fn may_mention(&self, name: &str) -> bool {
        words(&self.details.qualified).all(|own| own != name)
    }

    fn implicit_use(&self) -> Option<&'static str> {
        let name = self.details.name.as_str();
        let is_member = self.is_script() && self.is(SymbolKind::Method);
        let mut modifiers = self.signature.split(' ').take_while(|it| !it.contains('('));
        if matches!(name, "__init__" | "__new__") || is_member && name == "constructor" {
            Some("it is a constructor, which runs whenever its class or a subclass is instantiated")
        } else if name == "_"
            || name.starts_with("__") && name.ends_with("__")
            || is_member && (name.starts_with('[') || SCRIPT_PROTOCOL.contains(&name))
        {
            Some("the language uses it implicitly, as for an operator, a conversion or a loop")
        } else if is_member && modifiers.any(|it| matches!(it, "get" | "set")) {
            Some("it is an accessor, which runs when the property is read or written")
        } else {
            None
        }
    }

    pub(crate) fn is_public_interface(&self) -> bool {
        self.is(SymbolKind::Interface) && self.is_public()
    }

    fn is_public(&self) -> bool {
        let (name, signature) = (&self.details.name, &self.signature);
        let mut modifiers = signature.split(' ').take_while(|it| !it.contains('('));
        let is_member = self.details.qualified.contains('.');
        match self.language() {
            Some(Language::Python) => !name.starts_with('_') || self.path.ends_with(".pyi"),
            Some(Language::Go) => name.starts_with(char::is_uppercase),
            Some(Language::Rust) => modifiers.any(|it| matches!(it, "pub" | "extern")),
            _ if is_member => !name.starts_with('#') && !modifiers.any(|it| it == "private"),
            _ => {
                let is_exported =
                    |it: &str| it == "declare" || words(it).any(|it| it.starts_with("export"));
                self.path.contains(".d.") || modifiers.any(is_exported)
            }
        }
    }

    /// Those that follow from its definition.
    pub(crate) fn caveats(&self, lineage: Lineage) -> Vec<Caveat> {
        use CaveatKind::{Decorated, EntryPoint, Implicit, MayOverride, Overrides, Public, Test};
        if !self.is_symbol() {
            let text = "a file may be run, or loaded by its name, without an import";
            let is_code = self.details.is_live && self.language() != Some(Language::Markdown);
            return Vec::from_iter(is_code.then(|| EntryPoint.because(text)));
        }
        let (name, language) = (self.details.name.as_str(), self.language());
        let (is_method, is_go) = (self.is(SymbolKind::Method), language == Some(Language::Go));
        let is_marked = self.has_mark(mark::OUTSIDE_BASE);
        let is_class = self.is(SymbolKind::Class);
        let is_directive = self.path.ends_with(".vue")
            && name.starts_with('v')
            && name[1..].starts_with(char::is_uppercase);
        let is_entry = !is_method && (name == "main" || is_go && name == "init");
        let reasons = [
            (
                is_directive,
                Implicit,
                "a template may use it as a directive",
            ),
            (
                self.is_test() && !self.is_script(),
                Test,
                "it is a test, which a test runner calls",
            ),
            (is_entry, EntryPoint, "it is an entry point of a program"),
            (
                lineage.overrides,
                Overrides,
                "it overrides or implements another, and is used wherever that is",
            ),
            (
                is_marked && !is_class,
                Overrides,
                "it implements a trait from outside the tree, whose users call it",
            ),
            (
                self.has_mark(mark::DECORATED),
                Decorated,
                "its decorator or attribute may register or call it",
            ),
            (
                is_marked && is_class,
                MayOverride,
                "its base is outside the tree, and may find its subclasses",
            ),
            (
                lineage.is_outside,
                MayOverride,
                "its class has a base outside the tree, which may use it",
            ),
            (
                is_go && is_method,
                MayOverride,
                "it may satisfy an interface, and be called through that",
            ),
            (
                self.is_public() || lineage.is_promised,
                Public,
                "it is public, so code outside the tree may use it",
            ),
        ];
        let held = reasons.into_iter().filter(|reason| reason.0);
        let implicit = self.implicit_use().map(|text| Implicit.because(text));
        held.map(|(_, kind, text)| kind.because(text))
            .chain(implicit)
            .collect()
    }
}

pub(crate) fn external_call(place: &str) -> Caveat {
    let text =
        format!("{place} calls a method of this name that was taken for one outside the tree");
    CaveatKind::ExternalCall.because(text)
}

pub(crate) fn mention(place: &str) -> Caveat {
    CaveatKind::Mentioned.because(format!("its name occurs in the text of {place}"))
}

impl Index {
    /// Those that hold for every symbol. [`Self::warnings`] has the details.
    pub(crate) fn caveats(&self) -> Vec<Caveat> {
        let is_behind = self
            .checkout
            .as_ref()
            .is_some_and(|it| !it.indexed || it.commit != self.commit);
        let reasons = [
            (
                !self.has_references,
                "the index is from an older version, which stored no uses other than calls",
            ),
            (!self.complete, "the index is incomplete"),
            (
                is_behind,
                "the index is not from the commit that is checked out",
            ),
            (
                self.skipped.count + self.unread.count > 0,
                "some source files are not in the index",
            ),
            (
                self.partial.count > 0,
                "some source files are indexed only in part",
            ),
        ];
        let held = reasons.into_iter().filter(|reason| reason.0);
        held.map(|(_, text)| CaveatKind::Index.because(text))
            .collect()
    }
}

impl Questions {
    /// For an answer that would be "none". `has_places`: it lists places that have the name.
    pub(crate) async fn caveats(
        &self,
        index: &Index,
        item: &Item,
        has_places: bool,
    ) -> Result<Vec<Caveat>, Error> {
        let external = async {
            if !item.is(SymbolKind::Method) {
                return Ok(None);
            }
            let test = has(property::EXTERNAL, &item.details.name);
            let (places, _) = self.list(&test, 1).await?;
            Ok(places.first().map(|it| external_call(&it.id)))
        };
        let mentioned = async {
            if !item.is_symbol() || has_places {
                return Ok(None);
            }
            // Few names are quoted, so the search is rarely wasted.
            let test = has(property::QUOTED, item.word());
            let ((quoting, _), searched) =
                futures::try_join!(self.list(&test, 1), self.first_mention(item.word()))?;
            Ok(quoting.first().map(|it| mention(&it.id)).or(searched))
        };
        let (lineage, external, mentioned) =
            futures::try_join!(self.lineage(item), external, mentioned)?;
        let mut caveats = item.caveats(lineage);
        caveats.extend(external.into_iter().chain(mentioned).chain(index.caveats()));
        caveats.sort_by_key(|it| it.kind);
        Ok(caveats)
    }

    /// Finds what resolution has no notion of, such as a name in a string. Without a keyword index
    /// there is one caveat less, and the answer stays the same.
    async fn first_mention(&self, name: &str) -> Result<Option<Caveat>, Error> {
        let hits = self.keyword_hits(name, HITS_MAX).await?;
        let places = hits.iter().map(|(memory, _)| memory).filter(|memory| {
            words(&memory.content).any(|it| it == name) && Item::new(memory).may_mention(name)
        });
        Ok(places.map(|it| &it.id).min().map(|id| mention(id)))
    }

    async fn lineage(&self, item: &Item) -> Result<Lineage, Error> {
        let Some(class) = containers(&item.id).next() else {
            return Ok(Lineage::default());
        };
        let method = item.is(SymbolKind::Method).then(|| item.id.clone());
        let (overridden, classes) = futures::try_join!(
            self.bases(method.as_slice(), BASES_MAX),
            self.with_bases(class)
        )?;
        Ok(Lineage {
            overrides: !overridden.is_empty(),
            is_promised: classes.get(class).is_some_and(Item::is_public_interface),
            is_outside: classes.values().any(|it| it.has_mark(mark::OUTSIDE_BASE)),
        })
    }

    /// A class and what it inherits from, read level by level.
    async fn with_bases(&self, class: &str) -> Result<HashMap<String, Item>, Error> {
        let (mut ids, mut items, mut next) = (vec![class.to_owned()], HashMap::new(), 0);
        while next < ids.len() {
            let expanded = &ids[next.min(BASES_MAX)..ids.len().min(BASES_MAX)];
            let (level, bases) = futures::try_join!(
                self.items(ids[next..].to_vec()),
                self.bases(expanded, BASES_MAX)
            )?;
            items.extend(level);
            next = ids.len();
            add_new(&mut ids, bases);
        }
        Ok(items)
    }
}

#[cfg(test)]
mod tests {
    use super::CaveatKind::{EntryPoint, Implicit, MayOverride, Public, Test};
    use super::*;

    fn kinds(id: &str, kind: &str, signature: &str) -> Vec<CaveatKind> {
        let (path, qualified) = id.split_once(':').unwrap();
        let mut item = Item {
            path: path.into(),
            kind: kind.into(),
            signature: signature.into(),
            ..Item::default()
        };
        item.details.name = qualified.rsplit('.').next().unwrap().into();
        item.details.qualified = qualified.into();
        Vec::from_iter(item.caveats(Lineage::default()).iter().map(|it| it.kind))
    }

    #[test]
    fn each_language_has_its_own_unseen_callers() {
        assert_eq!(kinds("a.py:A.__eq__", "method", ""), [Implicit]);
        assert_eq!(kinds("a.py:_helper", "function", ""), []);
        assert_eq!(kinds("tests/a.py:test_b", "function", ""), [Test, Public]);
        assert_eq!(kinds("a.go:init", "function", ""), [EntryPoint]);
        assert_eq!(kinds("a.go:T.len", "method", ""), [MayOverride]);
        assert_eq!(kinds("a_test.go:TestB", "function", ""), [Test, Public]);
        assert_eq!(kinds("a.rs:f", "function", "pub async fn f()"), [Public]);
        assert_eq!(kinds("a.rs:f", "function", "pub(crate) fn f()"), []);
        assert_eq!(
            kinds("a.ts:f", "function", "export default function f()"),
            [Public]
        );
        assert_eq!(kinds("a.ts:A.b", "method", "private get b()"), [Implicit]);
        assert_eq!(kinds("a.ts:A.get", "method", "private get(key)"), []);
    }

    #[test]
    fn a_dot_in_a_path_makes_no_container() {
        assert_eq!(
            Vec::from_iter(containers("a.b/c.py:D.E.f")),
            ["a.b/c.py:D.E", "a.b/c.py:D"]
        );
        assert_eq!(containers("a.py").count(), 0);
    }
}
