//! Encodes the record of a loaded memory from packed properties, without building their maps.
//!
//! What must hold: the bytes are those of [`MemoryRecord::encode`], had each property been set on the memory.

use super::MemoryRecord;
use super::borrowed::PLAIN;
use crate::index::VectorId;
use crate::rows::{PackedValue, append};
use crate::text::MemoryText;
use crate::types::Memory;

/// The index of the variant [`crate::types::PropertyValue::Text`].
const TEXT: u8 = 0;

/// Replaces `record`. The keys of `packed` ascend, and it is empty if the memory has properties of its own.
pub(crate) fn put_loaded_memory(
    record: &mut Vec<u8>,
    (memory, packed): (&Memory, &[(&str, PackedValue<'_>)]),
    vector: Option<VectorId>,
    text: Option<&MemoryText>,
) {
    let exact = || {
        (packed.iter())
            .filter(|it| matches!(&it.1, PackedValue::Other(value) if !value.is_simple()))
    };
    let packed_exact = exact().count();
    let exact_count = memory.values.len() + packed_exact;
    let format = match text {
        Some(_) => MemoryRecord::WITH_TEXT,
        None if exact_count == 0 && memory.expires_at_millis.is_none() => PLAIN,
        None => MemoryRecord::EXTENDED,
    };
    let texts = (&memory.id, &memory.content, &memory.embedding_model);
    let simple_count = memory.properties.len() + packed.len() - packed_exact;
    record.clear();
    append(record, &(format, texts, &memory.labels, simple_count));
    (memory.properties.iter()).for_each(|it| append(record, &it));
    for (key, value) in packed {
        match value {
            PackedValue::Text(text) => append(record, &(key, TEXT, text)),
            PackedValue::Other(value) => {
                if value.is_simple()
                    && let Some(value) = value.to_simple()
                {
                    append(record, &(key, value));
                }
            }
        }
    }
    let times = (memory.version, memory.created, memory.updated);
    append(record, &(memory.confidence, times, vector));
    if format == PLAIN {
        return;
    }
    append(record, &exact_count);
    memory.values.iter().for_each(|it| append(record, &it));
    exact().for_each(|it| append(record, it));
    append(record, &memory.expires_at_millis);
    if let Some(text) = text {
        append(record, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::PackedProperties;
    use crate::text::BatchAnalyser;
    use crate::types::{Hlc, MemoryId, Sequence, Unit, Value, Values};
    use crate::value::split_properties;

    #[test]
    fn the_bytes_are_those_of_the_whole_record() {
        let text = || Value::Text("é".into());
        let values = [
            text(),
            Value::Float(0.5),
            Value::List(Vec::new()),
            Value::Integer(3),
            Value::Boolean(true),
            Value::List(vec![text(), Value::Null]),
            Value::List(vec![text()]),
            Value::Null,
        ];
        for count in 0..=values.len() {
            let all = Values::from_iter((0..count).map(|it| (it.to_string(), values[it].clone())));
            let packed = PackedProperties::pack(&all);
            let packed = PackedProperties(&packed).checked_for_memory().unwrap();
            let mut memory = Memory {
                id: MemoryId::new("id").unwrap(),
                content: "content".into(),
                embedding_model: "model".into(),
                labels: ["Label".to_owned()].into(),
                properties: Default::default(),
                confidence: Unit::ONE,
                version: Sequence(300),
                created: Hlc(1 << 40),
                updated: Hlc(1 << 50),
                values: Values::new(),
                expires_at_millis: (count == 1).then_some(7),
            };
            let text = (count % 4 == 2).then(|| BatchAnalyser::default().text("content"));
            let (vector, mut found) = (Some(VectorId(5)), [vec![9], vec![9]]);
            put_loaded_memory(&mut found[0], (&memory, &packed), vector, text.as_ref());
            (memory.properties, memory.values) = split_properties(all);
            put_loaded_memory(&mut found[1], (&memory, &[]), vector, text.as_ref());
            let record = MemoryRecord {
                memory,
                vector,
                text,
            };
            assert_eq!(found, [record.encode(), record.encode()]);
        }
    }
}
