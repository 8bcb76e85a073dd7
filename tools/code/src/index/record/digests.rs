//! Digests by which a record is compared with what a space holds.

use std::hash::Hasher as _;

use engram_client::types::value::Kind;
use engram_client::types::{self as v1, Value};
use seahash::SeaHasher;
use serde::{Deserialize, Serialize};

use crate::schema::{self, edge_property, property};

/// The parts of a memory that are written separately. Sums, so that order does not matter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::index) struct Digests {
    #[serde(with = "postcard::fixint::le")]
    pub properties: u64,
    /// Those of [`property::LINES`], which are not in `properties`.
    #[serde(with = "postcard::fixint::le")]
    pub lines: u64,
    #[serde(with = "postcard::fixint::le")]
    pub content: u64,
    #[serde(with = "postcard::fixint::le")]
    pub links: u64,
}

impl Digests {
    /// Of a record that was refused: its memory may be missing, outdated, or not the indexer's.
    pub const UNKNOWN: Self = Self {
        properties: 0,
        lines: 0,
        content: 0,
        links: 0,
    };

    /// Takes in the derived properties and the content of a stored memory.
    pub fn set_memory(&mut self, memory: &v1::Memory) {
        let derived = memory
            .json_properties()
            .into_iter()
            .filter(|(key, _)| property::is_derived(key));
        let derived = Vec::from_iter(derived.map(|(key, json)| (key, Value::from(json))));
        (self.properties, self.lines) =
            property_digests(derived.iter().map(|(key, value)| (key.as_str(), value)));
        self.content = seahash::hash(memory.content.as_bytes());
    }

    /// Takes in a stored derived association.
    pub fn add_edge(&mut self, edge: &v1::Edge) {
        self.links = self.links.wrapping_add(edge_digest(edge));
    }
}

/// Equals the [`Link::digest`](super::Link::digest) of the link that the association was written from.
pub(in crate::index) fn edge_digest(edge: &v1::Edge) -> u64 {
    let offset = edge
        .properties
        .get(edge_property::LINE_OFFSET)
        .and_then(|it| it.to_json().as_i64());
    let place = offset.zip(schema::edge_how(edge));
    link_digest(&edge.to, &edge.relation, edge.weight, place)
}

/// That of the other properties, and that of the lines.
pub(super) fn property_digests<'a>(
    properties: impl Iterator<Item = (&'a str, &'a Value)>,
) -> (u64, u64) {
    let mut sums = [0_u64; 2];
    for (key, value) in properties {
        let mut hasher = SeaHasher::new();
        write_text(&mut hasher, key);
        write_value(&mut hasher, value);
        let sum = &mut sums[usize::from(property::LINES.contains(&key))];
        *sum = sum.wrapping_add(hasher.finish());
    }
    sums.into()
}

pub(super) fn link_digest(
    to: &str,
    relation: &str,
    weight: f64,
    place: Option<(i64, &str)>,
) -> u64 {
    let (mut hasher, (offset, how)) = (SeaHasher::new(), place.unwrap_or_default());
    for text in [to, relation, how] {
        write_text(&mut hasher, text);
    }
    hasher.write_i64(offset);
    hasher.write_i64(thousandths(weight));
    hasher.finish()
}

fn write_value(hasher: &mut SeaHasher, value: &Value) {
    match &value.kind {
        Some(Kind::Text(text)) => write_text(hasher, text),
        Some(Kind::Integer(integer)) => hasher.write_i64(*integer),
        Some(Kind::List(list)) => list.items.iter().for_each(|item| write_value(hasher, item)),
        _ => write_text(hasher, &value.to_json().to_string()),
    }
}

fn write_text(hasher: &mut SeaHasher, text: &str) {
    hasher.write_u64(seahash::hash(text.as_bytes()));
}

pub(super) fn thousandths(weight: f64) -> i64 {
    (weight * 1_000.0).round() as i64
}
