use engram_cypher::Value;

use super::{Reader, encode};
use crate::limits::{BOLT_MESSAGE_BYTES_MAX, BOLT_NESTING_MAX};

fn refusal(bytes: &[u8]) -> String {
    Reader::new(bytes).value().unwrap_err().message
}

#[test]
fn integers_take_their_shortest_form() {
    let forms: [(i64, &[u8]); 9] = [
        (-16, &[0xF0]),
        (127, &[0x7F]),
        (-17, &[0xC8, 0xEF]),
        (-128, &[0xC8, 0x80]),
        (128, &[0xC9, 0x00, 0x80]),
        (-129, &[0xC9, 0xFF, 0x7F]),
        (32_768, &[0xCA, 0, 0, 0x80, 0]),
        (1 << 31, &[0xCB, 0, 0, 0, 0, 0x80, 0, 0, 0]),
        (i64::MIN, &[0xCB, 0x80, 0, 0, 0, 0, 0, 0, 0]),
    ];
    for (number, bytes) in forms {
        assert_eq!(encode(&number.into()), bytes);
        assert_eq!(Reader::new(bytes).value(), Ok(number.into()));
    }
}

#[test]
fn values_come_back_as_they_were() {
    let tagged = [
        ("date", "-999999999-01-01"),
        ("time", "23:59:59.999999999-08:30"),
        ("localtime", "00:00"),
        ("localdatetime", "1969-12-31T23:59:59.5"),
        ("datetime", "1900-01-01T00:00:00.25+05:45"),
        ("datetime", "2024-10-27T02:30+01:00[Europe/Paris]"),
        ("duration", "P-1M2DT-0.5S"),
        ("float", "NaN"),
    ];
    let tagged = tagged.map(|(tag, text)| Value::from_tagged_text(tag, text).unwrap());
    let sized = [0, 15, 16, 255, 256, 65_535, 65_536].map(|size| {
        [
            "x".repeat(size).into(),
            Value::Bytes(vec![7; size].into()),
            vec![Value::Null; size].into(),
            Value::Map((0..size).map(|it| (it.to_string(), true.into())).collect()),
        ]
    });
    for value in tagged.iter().chain(sized.as_flattened()) {
        let read = Reader::new(&encode(value)).value().unwrap();
        assert!(read.to_string() == value.to_string(), "{value}");
    }
}

#[test]
fn a_size_is_not_believed() {
    for marker in [0xCE, 0xD2, 0xD6, 0xDA] {
        assert!(refusal(&[marker, 0xFF, 0xFF, 0xFF, 0xFF, 0]).contains("ends within"));
    }
}

#[test]
fn nesting_and_decoded_size_are_limited() {
    let nested = |levels| [vec![0x91; levels], vec![0]].concat();
    assert!(Reader::new(&nested(BOLT_NESTING_MAX)).value().is_ok());
    assert!(refusal(&nested(BOLT_NESTING_MAX + 1)).contains("nested deeper"));
    assert!(refusal(&[0xB1, b'D'].repeat(100_000)).contains("nested deeper"));
    let count = BOLT_MESSAGE_BYTES_MAX as u32 - 5;
    let zeros = [&[0xD6], &count.to_be_bytes()[..], &vec![0; count as usize]].concat();
    assert!(refusal(&zeros).contains("bytes of memory"));
}

#[test]
fn what_is_no_parameter_is_refused() {
    assert!(refusal(&[0x81, 0xFF]).contains("UTF-8"));
    assert!(refusal(&[0xA1, 1, 1]).contains("key"));
    assert!(refusal(&[0xD3, 0]).contains("0xd3"));
    assert!(refusal(&[0xB0, b'N']).contains("element id"));
    assert!(refusal(&[0xB3, b'i', 0, 0, 0x81, b'?']).contains("unknown time zone"));
    let far = [&[0xB2, b'd'], &*encode(&i64::MAX.into()), &[0]].concat();
    assert!(Reader::new(&far).value().is_err());
}
