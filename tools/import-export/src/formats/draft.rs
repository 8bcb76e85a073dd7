//! A record while its reader fills it in, and the checks that a node would make of it.

use std::collections::BTreeSet;

use engram_client::types as v1;
use engram_types::edges::check_properties;
use engram_types::limits;
use engram_types::model::{self, MemoryError, MemoryId, Relation, Unit, Values, check_parts};
use engram_types::rows::{EdgeRow, MemoryRow, PackedProperties, PackedRow, PackedValue};
use engram_types::value::split_properties;
use serde_json::Value;

use super::jsonl::{BadLine, bad};
use super::records::{Kind, Record, Times, own_values};

/// A memory or an association, in buffers that the next one reuses.
#[derive(Default)]
pub struct Draft {
    /// The id of a memory, or the source of an association.
    pub id: String,
    pub to: String,
    /// The content of a memory, or the relation of an association.
    pub text: String,
    pub labels: Vec<String>,
    pub embedding: Vec<f32>,
    pub embedding_model: String,
    pub weight: Option<f64>,
    pub confidence: Option<f64>,
    pub expires_at_millis: Option<u64>,
    pub times: Times,
    pub properties: Properties,
}

/// Packed properties, each of which was checked.
#[derive(Default)]
pub struct Properties {
    packed: Vec<u8>,
    count: usize,
    /// As they count towards a record's limit.
    bytes: usize,
}

fn invalid_property(reason: impl std::fmt::Display) -> BadLine {
    bad("INVALID_PROPERTY", reason)
}

pub(super) fn value_of(json: Value) -> Result<model::Value, BadLine> {
    v1::Value::from(json).try_into().map_err(invalid_property)
}

impl Properties {
    fn clear(&mut self) {
        self.packed.clear();
        (self.count, self.bytes) = (0, 0);
    }

    /// Keys must come in ascending order.
    pub(super) fn push(&mut self, key: &str, value: &PackedValue<'_>) -> Result<(), BadLine> {
        self.bytes += value.checked_bytes(key).map_err(|cause| {
            let exact = value.clone().into_value().check(key).err();
            exact.map_or_else(|| invalid_property(cause), invalid_property)
        })?;
        self.count += 1;
        value.pack(key, &mut self.packed);
        Ok(())
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    fn values(&self) -> Values {
        own_values(PackedProperties(&self.packed))
    }

    /// Changes them in a way that does not keep the order of the keys.
    pub(super) fn edit(&mut self, change: impl FnOnce(&mut Values)) -> Result<(), BadLine> {
        let mut values = self.values();
        change(&mut values);
        self.clear();
        (values.into_iter()).try_for_each(|(key, it)| self.push(&key, &PackedValue::Other(it)))
    }
}

fn check_unit(what: &str, value: Option<f64>) -> Result<(), BadLine> {
    match value.map(Unit::from_f64) {
        Some(Err(error)) => Err(bad("OUT_OF_RANGE", format!("{what}: {error}"))),
        _ => Ok(()),
    }
}

impl Draft {
    pub(super) fn clear(&mut self) {
        for text in [
            &mut self.id,
            &mut self.to,
            &mut self.text,
            &mut self.embedding_model,
        ] {
            text.clear();
        }
        self.labels.clear();
        self.embedding.clear();
        self.properties.clear();
        (self.weight, self.confidence, self.expires_at_millis) = (None, None, None);
        self.times = Times::default();
    }

    /// pandas writes null for a column that a row does not have. In a record of an export, which has a timestamp, null
    /// is a value that was stored.
    pub(super) fn keeps(&self, value: &Value) -> bool {
        !value.is_null() || self.times.updated.is_some()
    }

    /// Adds a property, after the timestamps and in the order of the keys.
    pub(super) fn push_json(&mut self, key: &str, value: Value) -> Result<(), BadLine> {
        match value {
            Value::String(text) => self.properties.push(key, &PackedValue::Text(&text)),
            _ if !self.keeps(&value) => Ok(()),
            _ => (self.properties).push(key, &PackedValue::Other(value_of(value)?)),
        }
    }

    /// Returns the first thing that is wrong with it. Its embedding depends on the space, and is not checked.
    pub(super) fn check(&self, kind: Kind) -> Result<(), BadLine> {
        match kind {
            Kind::Memories => self.check_memory()?,
            Kind::Edges => self.check_edge()?,
        }
        check_unit("confidence", self.confidence)
    }

    fn check_memory(&self) -> Result<(), BadLine> {
        MemoryId::check(&self.id).map_err(|error| bad("INVALID_MEMORY_ID", error))?;
        if self.labels.len() > limits::LABELS_MAX {
            return Err(BadLine::from(MemoryError::TooLarge {
                what: "label list",
                actual: self.labels.len(),
                limit: limits::LABELS_MAX,
                unit: "labels",
            }));
        }
        let is_label = |it: &String| (1..=limits::LABEL_BYTES_MAX).contains(&it.len());
        // Only a record that may be too large is unpacked.
        if self.text.len() <= limits::CONTENT_BYTES_MAX
            && self.labels.iter().all(is_label)
            && self.properties.count <= limits::PROPERTIES_MAX
            && self.properties.bytes <= limits::PROPERTIES_BYTES_MAX
        {
            return Ok(());
        }
        let labels = BTreeSet::from_iter(self.labels.iter().cloned());
        let (properties, values) = split_properties(self.properties.values());
        Ok(check_parts(&self.text, &labels, &properties, &values)?)
    }

    fn check_edge(&self) -> Result<(), BadLine> {
        for (what, id) in [("from", &self.id), ("to", &self.to)] {
            MemoryId::check(id)
                .map_err(|error| bad("INVALID_MEMORY_ID", format!("{what}: {error}")))?;
        }
        if !Relation::is_name(&self.text) {
            let max = limits::RELATION_BYTES_MAX;
            let reason = format!("a relation must have 1 to {max} bytes");
            return Err(bad("INVALID_RELATION", reason));
        }
        // Vectors have a limit of their own.
        if self.properties.count > limits::EDGE_PROPERTIES_MAX
            || self.properties.bytes > limits::EDGE_PROPERTIES_BYTES_MAX
        {
            check_properties(&self.properties.values())?;
        }
        check_unit("weight", self.weight)
    }

    pub(crate) fn edge(&self) -> EdgeRow<'_> {
        EdgeRow {
            from: &self.id,
            to: &self.to,
            relation: &self.text,
            weight: self.weight,
            confidence: self.confidence,
            replaces: false,
            properties: PackedProperties(&self.properties.packed),
        }
    }

    pub(crate) fn row(&self, kind: Kind) -> PackedRow<'_> {
        match kind {
            Kind::Edges => PackedRow::Edge(self.edge()),
            Kind::Memories => PackedRow::Memory(MemoryRow {
                id: &self.id,
                content: &self.text,
                embedding: self.embedding.clone(),
                embedding_model: &self.embedding_model,
                labels: self.labels.iter().map(String::as_str).collect(),
                confidence: self.confidence,
                expires_at_millis: self.expires_at_millis.map(u64::cast_signed),
                properties: PackedProperties(&self.properties.packed),
            }),
        }
    }

    /// The record that it has become, unless its reader has failed to fill it. `text` stands for a rejected one.
    pub(super) fn record<'a>(
        &'a self,
        (kind, number): (Kind, u64),
        filled: Result<(), BadLine>,
        text: &'a str,
    ) -> Record<'a> {
        let checked = filled.and_then(|()| self.check(kind));
        Record {
            number,
            text: if checked.is_ok() { "" } else { text }.into(),
            row: checked.map(|()| self.row(kind)),
            times: self.times,
        }
    }
}
