//! Records as the rows of a bulk load.

use engram_types::model::Value;
use engram_types::rows::{EdgeRow, MemoryRow, PackedProperties, PackedRow, PackedValue};

use super::Record;

/// A part ends with the row that reaches this size, far below the node's limits on bytes and rows.
const PART_BYTES: usize = 1 << 20;

/// Packed rows, cut into messages.
#[derive(Default)]
pub(in crate::index) struct Parts {
    pub parts: Vec<Vec<u8>>,
    pub memories: u64,
    pub edges: u64,
}

impl Parts {
    /// `None` if a record has no content.
    pub fn of(records: Vec<Record>) -> Option<Self> {
        let (mut parts, mut properties) = (Self::default(), Vec::new());
        for mut record in records {
            properties.clear();
            record.properties.sort_by_key(|(key, _)| *key);
            for (key, value) in record.properties {
                PackedValue::Other(value.try_into().ok()?).pack(key, &mut properties);
            }
            parts.push(&PackedRow::Memory(MemoryRow {
                id: &record.id,
                content: record.content.as_deref()?,
                labels: vec![record.label],
                properties: PackedProperties(&properties),
                ..MemoryRow::default()
            }));
            for link in &record.links {
                properties.clear();
                let integer = |it: i64| PackedValue::Other(Value::Integer(it.into()));
                for (key, value) in link.fields(PackedValue::Text, integer) {
                    value.pack(key, &mut properties);
                }
                parts.push(&PackedRow::Edge(EdgeRow {
                    from: &record.id,
                    to: &link.to,
                    relation: link.relation,
                    weight: Some(link.weight),
                    properties: PackedProperties(&properties),
                    ..EdgeRow::default()
                }));
            }
            parts.memories += 1;
            parts.edges += record.links.len() as u64;
        }
        Some(parts)
    }

    fn push(&mut self, row: &PackedRow<'_>) {
        let open = self.parts.pop_if(|it| it.len() < PART_BYTES);
        let mut part = open.unwrap_or_default();
        row.pack(&mut part);
        self.parts.push(part);
    }
}
