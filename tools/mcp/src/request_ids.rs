//! Finds the ids in a message that cannot be parsed or kept, so that its sender gets an answer.
//!
//! It follows only strings and brackets. An id may come last, as JavaScript clients write it.

use serde_json::Value;

use crate::limits::{REFUSED_ID_BYTES_MAX, REFUSED_IDS_MAX};

#[derive(Default)]
pub(crate) struct RequestIds {
    pub found: Vec<Value>,
    /// Whether the outermost bracket is that of an array.
    pub is_batch: bool,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// The beginning of the request's current member, without what is nested in it.
    member: Vec<u8>,
}

impl RequestIds {
    pub fn scan(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            let is_in_request = self.depth == 1 + usize::from(self.is_batch);
            let is_syntax = !self.is_in_string;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' if self.is_in_string => self.is_escaped = true,
                b'"' => self.is_in_string = !self.is_in_string,
                b'{' | b'[' if is_syntax => {
                    self.is_batch |= self.depth == 0 && byte == b'[' && self.found.is_empty();
                    self.depth += 1;
                }
                b'}' | b']' if is_syntax => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
            match byte {
                _ if !is_in_request => {}
                b',' | b'}' | b']' if is_syntax => self.end_member(),
                _ if is_syntax && byte.is_ascii_whitespace() => {}
                _ if self.member.len() <= REFUSED_ID_BYTES_MAX => self.member.push(byte),
                _ => {}
            }
        }
    }

    /// Also for the end of the input, which may cut a request short.
    pub fn end_member(&mut self) {
        let id = self.member.strip_prefix(br#""id":"#);
        if self.member.len() <= REFUSED_ID_BYTES_MAX && self.found.len() < REFUSED_IDS_MAX {
            (self.found).extend(id.and_then(|id| serde_json::from_slice::<Value>(id).ok()));
        }
        self.member.clear();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_ids_of_requests_are_found() {
        for (text, ids) in [
            (
                r#"{"params":{"id":1,"a":["\"}, \\"]}, "id" : "a, b"}"#,
                json!(["a, b"]),
            ),
            (
                r#"[{"id":1,"a":NaN},{"a":{"id":9}},{"id":2}]"#,
                json!([1, 2]),
            ),
            (r#"{"id":3,"params":{"text":"cut"#, json!([3])),
            (r#"{"method":"a","id":4"#, json!([4])),
            (r#"{"id":5}{"id":6}"#, json!([5, 6])),
            (r#"]} "id": 7"#, json!([])),
        ] {
            let mut scanner = RequestIds::default();
            text.as_bytes()
                .chunks(3)
                .for_each(|part| scanner.scan(part));
            scanner.end_member();
            assert_eq!(Value::from(scanner.found), ids, "{text}");
        }
    }
}
