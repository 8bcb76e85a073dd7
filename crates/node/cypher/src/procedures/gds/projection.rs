//! A native projection of GDS: which stored labels, types and properties a graph has, and under which names.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::error::{Result, invalid};
use crate::procedures::Context;
use crate::schema::{Definition, DefinitionKind, EntityKind};
use crate::store::{Direction, RELATIONSHIP_FIELDS, Selection, Token};
use crate::value::{Map, NodeId, Value, excerpt};

const ALL: &str = "*";
/// A definition stores the arguments of `gds.graph.project` under this option.
const ARGUMENTS: &str = "arguments";
/// The only option of a definition that has no [`ARGUMENTS`]. It lists its labels, and its types as its properties.
const DIRECTION: &str = "direction";
const ORIENTATIONS: [(&str, &str); 3] = [
    ("NATURAL", "OUTGOING"),
    ("REVERSE", "INCOMING"),
    ("UNDIRECTED", "BOTH"),
];
/// Settings of a projection that cannot change a result.
const IGNORED: [&str; 4] = ["concurrency", "readConcurrency", "logProgress", "jobId"];

/// A label, a type or a property under its projected name.
#[derive(Clone)]
struct Entry {
    name: Arc<str>,
    stored: Arc<str>,
    settings: Map,
    properties: Vec<Entry>,
}

pub(super) struct ProjectedGraph {
    labels: Vec<Entry>,
    types: Vec<Entry>,
    /// As the setting `direction` of Engram's algorithms.
    pub direction: Value,
}

impl ProjectedGraph {
    /// From the arguments of `gds.graph.project` that follow the name.
    pub fn parse(arguments: &[Value]) -> Result<Self> {
        let [nodes, relationships, config] = arguments else {
            return Err(invalid("the projected graph is damaged; project it again"));
        };
        let config = config.as_map().cloned().unwrap_or_default();
        let own = ["nodeProperties", "relationshipProperties"];
        let known = [&own[..], &["validateRelationships"], &IGNORED].concat();
        check_keys(&config, &known)?;
        if config.get("validateRelationships") == Some(&Value::Bool(true)) {
            return Err(invalid(
                "a projection leaves out relationships to other nodes; remove `validateRelationships`",
            ));
        }
        let mut labels = entries(nodes, &["label", "properties"])?;
        let keys = [
            "type",
            "properties",
            "orientation",
            "aggregation",
            "indexInverse",
        ];
        let mut types = entries(relationships, &keys)?;
        for (projected, shared) in [&mut labels, &mut types].into_iter().zip(own) {
            if projected.is_empty() {
                return Err(invalid("a projection is empty; write '*' for everything"));
            }
            let shared = properties(config.get(shared))?;
            for entry in projected {
                entry.properties = properties(entry.settings.get("properties"))?;
                entry.properties.extend(shared.iter().cloned());
            }
        }
        for (at, entry) in types.iter().enumerate() {
            if types[..at].iter().any(|it| it.overlaps(entry)) {
                return Err(invalid(format!(
                    "{} projects a type for the second time; project each type once",
                    excerpt(&entry.name)
                )));
            }
        }
        let direction = direction_of(&types)?;
        Ok(Self {
            labels,
            types,
            direction,
        })
    }

    pub fn of(definition: &Definition) -> Result<Self> {
        if let Some(arguments) = definition.options.get(ARGUMENTS) {
            return Self::parse(arguments.as_items());
        }
        let names = |names: &[Arc<str>]| match names {
            [] => vec![Entry::plain(ALL)],
            names => names.iter().map(|it| Entry::plain(it)).collect(),
        };
        let direction = definition.options.get(DIRECTION).cloned();
        Ok(Self {
            labels: names(&definition.labels),
            types: names(&definition.properties),
            direction: direction.unwrap_or_default(),
        })
    }

    pub fn definition(name: String, arguments: &[Value]) -> Definition {
        let (kind, entity) = (DefinitionKind::GraphProjection, EntityKind::Node);
        let mut definition = Definition::new(name.into(), kind, entity, Vec::new(), Vec::new());
        let arguments = Value::from(arguments.to_vec());
        definition.options.insert(ARGUMENTS.into(), arguments);
        definition
    }

    /// Narrows the graph to the projected names in the options `nodeLabels` and `relationshipTypes`.
    pub fn select(&mut self, options: &Map, context: &Context<'_, '_>) -> Result<()> {
        let has_all = |entries: &[Entry]| entries.iter().any(|it| &*it.stored == ALL);
        let may_be_stored = has_all(&self.labels) || has_all(&self.types);
        let mut is_narrowed = false;
        for (key, entries) in [
            ("nodeLabels", &mut self.labels),
            ("relationshipTypes", &mut self.types),
        ] {
            let wanted = options.get(key).filter(|it| !it.is_null());
            let wanted = wanted.map_or(&[][..], Value::as_items);
            if !wanted.is_empty() && !wanted.iter().any(|it| it.as_str() == Some(ALL)) {
                let selected = wanted.iter().map(|it| named(entries, it, key));
                *entries = selected.collect::<Result<_>>()?;
                is_narrowed = true;
            }
        }
        match may_be_stored && is_narrowed {
            true => self.check_names(context),
            false => Ok(()),
        }
    }

    /// The stored labels; none for all.
    pub fn labels(&self) -> Vec<Arc<str>> {
        stored_names(&self.labels)
    }

    /// The stored types; none for all.
    pub fn types(&self) -> Vec<Arc<str>> {
        stored_names(&self.types)
    }

    /// The setting `weightProperty` of Engram's algorithms, for the projected property `name`. A type that does not
    /// project that name has its stored property of that name.
    pub fn weights(&self, name: &Value) -> Result<Value> {
        if name.is_null() {
            return Ok(Value::Null);
        }
        let name = text(name, "relationshipWeightProperty")?;
        let mut projected = self.types.iter().flat_map(|it| &it.properties).peekable();
        if projected.peek().is_some() && !projected.any(|it| it.name == name) {
            return Err(invalid(format!(
                "the projected graph has no relationship property {}; check the name, or project it",
                excerpt(&name)
            )));
        }
        let of_type = |entry: &Entry| {
            let projected = entry.properties.iter().find(|it| it.name == name);
            let key = projected.map_or(&name, |it| &it.stored);
            let default = projected.and_then(|it| it.settings.get("defaultValue"));
            let fields = [
                ("property", Value::from(Arc::clone(key))),
                ("defaultValue", default.cloned().unwrap_or_default()),
            ];
            (Arc::clone(&entry.stored), Map::from_iter(fields).into())
        };
        Value::map(self.types.iter().map(of_type))
    }

    /// Refuses a label, a type or a property that nothing has, as GDS does: it is probably misspelt.
    pub fn check_names(&self, context: &Context<'_, '_>) -> Result<()> {
        let graph = context.graph();
        let require = |entry: &Entry, what: &str, is_used: &dyn Fn(Token) -> Result<bool>| {
            if &*entry.stored == ALL
                || RELATIONSHIP_FIELDS.contains(&&*entry.stored)
                || is_used(graph.token(&entry.stored)?)?
            {
                return Ok(());
            }
            Err(invalid(format!(
                "no {what} {}; check its spelling, or leave it out of the projection",
                excerpt(&entry.stored)
            )))
        };
        for entry in &self.labels {
            require(entry, "node has the label", &|label| {
                any_node(context, vec![label], |it| graph.has_label(it, label))
            })?;
            for property in &entry.properties {
                require(property, "node has the property", &|key| {
                    any_node(context, Vec::new(), |it| {
                        Ok(!graph.property(it, key)?.is_null())
                    })
                })?;
            }
        }
        for entry in &self.types {
            require(entry, "relationship has the type", &|kind| {
                any_relationship(context, &[kind], None)
            })?;
            for property in &entry.properties {
                require(property, "relationship has the property", &|key| {
                    any_relationship(context, &[], Some(key))
                })?;
            }
        }
        Ok(())
    }
}

impl Entry {
    fn plain(name: &str) -> Self {
        Self {
            name: name.into(),
            stored: name.into(),
            settings: Map::default(),
            properties: Vec::new(),
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.stored == other.stored || &*self.stored == ALL || &*other.stored == ALL
    }
}

fn text(value: &Value, key: &str) -> Result<Arc<str>> {
    let text = value.as_str().map(Arc::from);
    text.ok_or_else(|| invalid(format!("`{key}` takes text, not {}", value.type_name())))
}

fn check_keys(settings: &Map, known: &[&str]) -> Result<()> {
    match settings.keys().find(|key| !known.contains(&key.as_ref())) {
        None => Ok(()),
        Some(key) => Err(invalid(format!(
            "a projection has no setting {} there; use {}",
            excerpt(key),
            known.join(", ")
        ))),
    }
}

/// Reads a name, a map from names to stored names or to settings, or a list of these. The first of `keys` is the
/// setting that holds the stored name.
fn entries(given: &Value, keys: &[&str]) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for item in given.as_items() {
        let Value::Map(map) = item else {
            let name = item.as_str();
            let expected = || invalid("a projection is a name, a list of names, or a map");
            entries.push(Entry::plain(name.ok_or_else(expected)?));
            continue;
        };
        for (name, value) in map {
            let mut entry = Entry::plain(name);
            entry.settings = value.as_map().cloned().unwrap_or_default();
            check_keys(&entry.settings, keys)?;
            let stored = value.as_map().map_or(Some(value), |it| it.get(keys[0]));
            if let Some(stored) = stored {
                entry.stored = text(stored, keys[0])?;
            }
            if let Some(aggregation) = entry.settings.get("aggregation")
                && !["NONE", "DEFAULT"]
                    .contains(&&*text(aggregation, "aggregation")?.to_uppercase())
            {
                return Err(invalid(
                    "a projection cannot aggregate relationships; remove `aggregation`",
                ));
            }
            entries.push(entry);
        }
    }
    let mut stored = FxHashMap::default();
    for entry in &entries {
        if *stored.entry(&entry.name).or_insert(&entry.stored) != &entry.stored {
            return Err(invalid(format!(
                "a projection gives the name {} twice; rename one",
                excerpt(&entry.name)
            )));
        }
    }
    Ok(entries)
}

fn properties(given: Option<&Value>) -> Result<Vec<Entry>> {
    let given = given.filter(|it| !it.is_null());
    given.map_or(Ok(Vec::new()), |it| {
        entries(it, &["property", "defaultValue", "aggregation"])
    })
}

fn direction_of(types: &[Entry]) -> Result<Value> {
    let mut directions = Vec::new();
    for entry in types {
        let given = entry.settings.get("orientation");
        let given = given.map_or(Ok("NATURAL".into()), |it| text(it, "orientation"))?;
        let mut known = ORIENTATIONS.iter();
        directions.push(known.find(|it| it.0.eq_ignore_ascii_case(&given)));
    }
    directions.dedup();
    match directions[..] {
        [Some((_, direction))] => Ok((*direction).into()),
        _ => Err(invalid(
            "all types of a graph need the same orientation: NATURAL, REVERSE or UNDIRECTED",
        )),
    }
}

/// The entry of a projected name. A projection of everything has each stored name.
fn named(entries: &[Entry], name: &Value, key: &str) -> Result<Entry> {
    let name = text(name, key)?;
    if let Some(entry) = entries.iter().find(|it| it.name == name) {
        return Ok(entry.clone());
    }
    match entries.iter().find(|it| &*it.name == ALL) {
        Some(all) => Ok(Entry {
            properties: all.properties.clone(),
            ..Entry::plain(&name)
        }),
        None => Err(invalid(format!(
            "the projected graph has no {} for `{key}`; use {}",
            excerpt(&name),
            Vec::from_iter(entries.iter().map(|it| &*it.name)).join(", ")
        ))),
    }
}

fn stored_names(entries: &[Entry]) -> Vec<Arc<str>> {
    match entries.iter().any(|it| &*it.stored == ALL) {
        true => Vec::new(),
        false => entries.iter().map(|it| Arc::clone(&it.stored)).collect(),
    }
}

fn any_node(
    context: &Context<'_, '_>,
    labels: Vec<Token>,
    mut test: impl FnMut(NodeId) -> Result<bool>,
) -> Result<bool> {
    for node in context.graph().nodes(&Selection::new(labels, Vec::new()))? {
        context.work(1)?;
        if test(node?)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a relationship has one of `types`, if there are any, and the property `key`, if there is one.
fn any_relationship(
    context: &Context<'_, '_>,
    types: &[Token],
    key: Option<Token>,
) -> Result<bool> {
    let (graph, mut found) = (context.graph(), Vec::new());
    any_node(context, Vec::new(), |node| {
        found.clear();
        graph.relationships(node, Direction::Outgoing, types, &mut found)?;
        context.work(found.len())?;
        for neighbor in &found {
            let value = key.map(|it| graph.relationship_property(neighbor.relationship, it));
            if !value.transpose()?.is_some_and(|it| it.is_null()) {
                return Ok(true);
            }
        }
        Ok(false)
    })
}
