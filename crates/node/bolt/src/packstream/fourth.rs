//! Rewrites records for Bolt 4, whose entities have no element ids, and whose date-times count local seconds.

use engram_cypher::Value;

use super::values::seconds_and_nanos;
use super::{NANOS_PER_SECOND, Reader, Write as _, marker, tag};

/// Copies the first value of `rest`, which this crate has encoded.
pub(crate) fn to_fourth(rest: &mut &[u8], out: &mut Vec<u8>) {
    let (head_bytes, items) = head(rest);
    let kept = match (rest[0] & 0xF0 == marker::STRUCTURE).then(|| rest[1]) {
        Some(tag::DATE_TIME | tag::ZONED_DATE_TIME) => return date_time(rest, out),
        Some(kind @ (tag::NODE | tag::PATH_RELATIONSHIP | tag::RELATIONSHIP)) => {
            let fields = if kind == tag::RELATIONSHIP { 5 } else { 3 };
            out.structure(kind, fields);
            usize::from(fields)
        }
        _ => {
            out.extend_from_slice(&rest[..head_bytes]);
            items
        }
    };
    *rest = &rest[head_bytes..];
    (0..kept).for_each(|_| to_fourth(rest, out));
    (kept..items).for_each(|_| skip_scalar(rest));
}

/// The bytes of a value without the values inside it, and how many those are.
fn head(bytes: &[u8]) -> (usize, usize) {
    let (first, tiny, width) = (
        bytes[0],
        usize::from(bytes[0] & 0x0F),
        1 << (bytes[0] & 0x03),
    );
    let size = || {
        bytes[1..=width]
            .iter()
            .fold(0, |size, byte| size << 8 | usize::from(*byte))
    };
    match (first & 0xF0, first & 0xFC) {
        (marker::TINY_STRING, _) => (1 + tiny, 0),
        (marker::TINY_LIST, _) => (1, tiny),
        (marker::TINY_MAP, _) => (1, 2 * tiny),
        (marker::STRUCTURE, _) => (2, tiny),
        (_, marker::INT_8) => (1 + width, 0),
        (_, marker::BYTES | marker::STRING) => (1 + width + size(), 0),
        (_, marker::LIST) => (1 + width, size()),
        (_, marker::MAP) => (1 + width, 2 * size()),
        _ if first == marker::FLOAT => (9, 0),
        _ => (1, 0),
    }
}

fn skip_scalar(rest: &mut &[u8]) {
    *rest = &rest[head(rest).0..];
}

fn date_time(rest: &mut &[u8], out: &mut Vec<u8>) {
    let Ok(Value::DateTime(it)) = Reader::new(rest).value() else {
        unreachable!("the encoder writes valid date-times");
    };
    // The header, and three fields.
    (0..4).for_each(|_| skip_scalar(rest));
    let local = it.epoch_nanos() + i128::from(it.offset_seconds()) * NANOS_PER_SECOND;
    match it.zone().name() {
        Some(zone) => {
            seconds_and_nanos(out.structure(tag::OLD_ZONED_DATE_TIME, 3), local).string(zone)
        }
        None => seconds_and_nanos(out.structure(tag::OLD_DATE_TIME, 3), local)
            .int(it.offset_seconds().into()),
    };
}
