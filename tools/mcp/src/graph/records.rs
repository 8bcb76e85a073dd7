//! How entities and relations are stored.
//!
//! An entity is the memory `entity:NAME`. Its content is what search reads, and the only copy of
//! its observations:
//!
//! ```text
//! NAME (TYPE)
//! - an observation
//! - another one,
//!   with a second line
//! ```
//!
//! A relation is a memory without content, `mcp:relation:HASH`, and an association that mirrors it.
//! The association alone would not do: it has no version to compare, its name is short, and reads
//! hide it while one of its ends is missing.

use engram_client::types::{self, Memory};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::{Error, at_most};
use crate::limits::{ENTITY_BYTES_MAX, NAME_BYTES_MAX};

pub(super) const ENTITY_LABEL: &str = "mcp:entity";
pub(super) const RELATION_LABEL: &str = "mcp:relation";
/// The property that sorts records by their creation.
pub(crate) const ORDER: &str = "mcp_order";
/// The property that holds an entity's content while it cannot be embedded.
pub(super) const DEFERRED: &str = "mcp_deferred";
/// The properties by which the relations of a name are found. See [`name_key`].
pub(super) const END_KEYS: [&str; 2] = ["mcp_from", "mcp_to"];

/// Begins the labels and ids that belong to the server.
pub(crate) const RESERVED: &str = "mcp:";
const ENTITY_PREFIX: &str = "entity:";
/// The database's limits for a memory's id and an association's name.
const ID_BYTES: usize = 512;
pub(crate) const RELATION_NAME_BYTES: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entity {
    /// The unique name of the entity.
    pub name: String,
    /// What kind of thing it is, such as "person" or "project".
    pub entity_type: String,
    /// Facts about it, one in each string.
    pub observations: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Relation {
    /// The name of the entity that is the subject.
    pub from: String,
    /// The name of the entity that is the object.
    pub to: String,
    /// The verb, in active voice, such as "works_at".
    pub relation_type: String,
}

/// A record as it was read.
#[derive(Clone, Debug)]
pub(super) struct Stored<T> {
    pub record: T,
    /// Its place in the order of creation.
    pub rank: u128,
    pub version: u64,
}

impl Entity {
    pub(super) fn check(&self) -> Result<(), Error> {
        check_names([&self.name, &self.entity_type])?;
        let what = format!("the entity {:?}", prefix(&self.name, 80));
        at_most(&what, self.content().len(), ENTITY_BYTES_MAX, "bytes")
    }

    pub(super) fn content(&self) -> String {
        let mut content = match self.entity_type.as_str() {
            "" => self.name.replace('\n', " "),
            kind => format!("{} ({kind})", self.name).replace('\n', " "),
        };
        for observation in &self.observations {
            content.push_str("\n- ");
            content.push_str(&observation.replace('\n', "\n  "));
        }
        content
    }

    pub(super) fn to_memory(&self, order: u64) -> Memory {
        let mut memory = record(entity_id(&self.name), ENTITY_LABEL, order);
        memory.content = self.content();
        memory.set_property("name", self.name.as_str());
        memory.set_property("entityType", self.entity_type.as_str());
        memory
    }

    /// `None` if the memory is not an entity.
    pub(super) fn from_memory(memory: &Memory) -> Option<Stored<Self>> {
        let properties = memory.json_properties();
        let text = |key: &str| properties.get(key).and_then(Value::as_str);
        let entity = Self {
            name: text("name")?.to_owned(),
            entity_type: text("entityType").unwrap_or_default().to_owned(),
            observations: observations(text(DEFERRED).unwrap_or(&memory.content)),
        };
        let is_entity = memory.id == entity_id(&entity.name)
            && memory.labels.iter().any(|label| label == ENTITY_LABEL);
        is_entity.then(|| stored(entity, memory, properties.get(ORDER)))
    }
}

impl Relation {
    pub(super) fn check(&self) -> Result<(), Error> {
        check_names([&self.from, &self.to, &self.relation_type])
    }

    pub(super) fn id(&self) -> String {
        let parts = [&self.from, &self.to, &self.relation_type].map(|part| name_key(part));
        format!("{RELATION_LABEL}:{}", name_key(&parts.concat()))
    }

    pub(super) fn association(&self) -> types::EdgeRef {
        let relation = match self.relation_type.as_str() {
            name if (1..=RELATION_NAME_BYTES).contains(&name.len()) => name.to_owned(),
            name => format!("{}#{}", prefix(name, 64), name_key(name)),
        };
        types::EdgeRef {
            from: entity_id(&self.from),
            to: entity_id(&self.to),
            relation,
        }
    }

    pub(super) fn to_memory(&self, order: u64) -> Memory {
        let mut memory = record(self.id(), RELATION_LABEL, order);
        memory.set_property("from", self.from.as_str());
        memory.set_property("to", self.to.as_str());
        memory.set_property("relationType", self.relation_type.as_str());
        for (property, name) in END_KEYS.into_iter().zip([&self.from, &self.to]) {
            memory.set_property(property, name_key(name));
        }
        memory
    }

    /// `None` if the memory is not a relation.
    pub(super) fn from_memory(memory: &Memory) -> Option<Stored<Self>> {
        let properties = memory.json_properties();
        let text = |key: &str| Some(properties.get(key)?.as_str()?.to_owned());
        let relation = Self {
            from: text("from")?,
            to: text("to")?,
            relation_type: text("relationType")?,
        };
        (memory.id == relation.id()).then(|| stored(relation, memory, properties.get(ORDER)))
    }
}

pub(crate) fn entity_id(name: &str) -> String {
    match ENTITY_PREFIX.len() + name.len() <= ID_BYTES {
        true => format!("{ENTITY_PREFIX}{name}"),
        false => format!("{ENTITY_LABEL}:{}", name_key(name)),
    }
}

/// The name of the entity that a memory stores, if it does.
pub(crate) fn entity_name(memory: &Memory) -> Option<String> {
    Entity::from_memory(memory).map(|stored| stored.record.name)
}

/// Whether an id belongs to the graph, or to the server's other records.
pub(crate) fn is_reserved(id: &str) -> bool {
    id.starts_with(ENTITY_PREFIX) || id.starts_with(RESERVED)
}

/// A hash that stands for a name in ids and filters, where it needs no quoting and has a fixed size.
pub(super) fn name_key(name: &str) -> String {
    blake3::hash(name.as_bytes()).to_hex()[..32].to_owned()
}

fn prefix(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

fn check_names<const N: usize>(names: [&String; N]) -> Result<(), Error> {
    let longest = names.iter().map(|name| name.len()).max().unwrap_or(0);
    at_most("a name or type", longest, NAME_BYTES_MAX, "bytes")
}

fn record(id: String, label: &str, order: u64) -> Memory {
    let mut memory = Memory {
        id,
        labels: vec![label.to_owned()],
        ..Default::default()
    };
    memory.set_property(ORDER, order);
    memory
}

/// The hash of the id breaks ties between two processes.
fn stored<T>(record: T, memory: &Memory, order: Option<&Value>) -> Stored<T> {
    let order = order.and_then(Value::as_u64).unwrap_or(0);
    let [a, b, c, d, ..] = *blake3::hash(memory.id.as_bytes()).as_bytes();
    Stored {
        record,
        rank: (u128::from(order) << 32) | u128::from(u32::from_be_bytes([a, b, c, d])),
        version: memory.version,
    }
}

/// A line that was edited by hand and lacks its dash is an observation too.
fn observations(content: &str) -> Vec<String> {
    let mut observations: Vec<String> = Vec::new();
    for line in content.split('\n').skip(1).filter(|line| !line.is_empty()) {
        match (line.strip_prefix("  "), observations.last_mut()) {
            (Some(rest), Some(last)) => last.extend(["\n", rest]),
            _ => observations.push(line.strip_prefix("- ").unwrap_or(line).to_owned()),
        }
    }
    observations
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text() -> impl Strategy<Value = String> {
        prop_oneof![4 => "[-a \n\r()é\\x00]{0,6}", 1 => "[aé]{60,400}"]
    }

    proptest! {
        #[test]
        fn any_entity_reads_back(
            name in text(),
            entity_type in text(),
            observations in prop::collection::vec(text(), 0..5),
        ) {
            let entity = Entity { name, entity_type, observations };
            let memory = entity.to_memory(7);
            prop_assert!(memory.id.len() <= ID_BYTES && is_reserved(&memory.id));
            prop_assert_eq!(Entity::from_memory(&memory).unwrap().record, entity);
        }

        #[test]
        fn any_relation_reads_back(from in text(), to in text(), relation_type in text()) {
            let relation = Relation { from, to, relation_type };
            let name = relation.association().relation;
            prop_assert!((1..=RELATION_NAME_BYTES).contains(&name.len()));
            let read = Relation::from_memory(&relation.to_memory(7)).unwrap();
            prop_assert_eq!(read.record, relation);
        }
    }

    fn lock() -> Entity {
        Entity {
            name: "Lock 3".into(),
            entity_type: "lock".into(),
            observations: vec!["rebuilt\nin 1932".into(), "deep".into()],
        }
    }

    #[test]
    fn the_stored_format_is_stable() {
        let memory = lock().to_memory(7);
        assert_eq!(memory.id, "entity:Lock 3");
        assert_eq!(
            memory.content,
            "Lock 3 (lock)\n- rebuilt\n  in 1932\n- deep"
        );
        // The beginning of the BLAKE3 hash of no input.
        assert_eq!(name_key(""), "af1349b9f5f9a1a6a0404dea36dcc949");
    }

    #[test]
    fn a_line_added_by_hand_is_an_observation() {
        let mut memory = lock().to_memory(7);
        memory.content.push_str("\n\nnarrow\n");
        let read = Entity::from_memory(&memory).unwrap().record;
        assert_eq!(read.observations, ["rebuilt\nin 1932", "deep", "narrow"]);
    }

    #[test]
    fn a_copy_under_another_id_is_no_entity() {
        let mut memory = lock().to_memory(7);
        memory.id = "copy".into();
        assert_eq!(entity_name(&memory), None);
    }

    #[test]
    fn the_parts_of_a_relation_do_not_run_together() {
        let id = |from: &str, to: &str| {
            let (from, to, relation_type) = (from.into(), to.into(), "r".into());
            Relation {
                from,
                to,
                relation_type,
            }
            .id()
        };
        assert_ne!(id("ab", "c"), id("a", "bc"));
        assert_ne!(id("a", "b"), id("b", "a"));
    }
}
