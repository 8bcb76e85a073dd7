//! Lists of floats that are stored packed. A packed vector takes less room than its numbers, and is read faster.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use engram_types::value::tags::{VECTOR_OF_DOUBLES as DOUBLE, VECTOR_OF_SINGLES as SINGLE};

use super::{List, Value};

impl List {
    /// The components, if all are finite numbers.
    pub fn to_vector(&self) -> Option<Vec<f64>> {
        let component = |it: &Value| it.as_number().filter(|it| it.is_finite());
        self.iter().map(component).collect()
    }

    /// Its lossless text under the tag of vectors, if it holds nothing but finite floats.
    pub fn to_packed_text(&self) -> Option<String> {
        let are_floats = self.iter().all(|it| matches!(it, Value::Float(_)));
        let components = self.to_vector().filter(|_| are_floats)?;
        let are_single = components.iter().all(|it| f64::from(*it as f32) == *it);
        let mut bytes = Vec::with_capacity(components.len() * size_of::<f64>());
        for component in components {
            match are_single {
                true => bytes.extend_from_slice(&(component as f32).to_le_bytes()),
                false => bytes.extend_from_slice(&component.to_le_bytes()),
            }
        }
        let mut text = String::from(if are_single { SINGLE } else { DOUBLE });
        BASE64.encode_string(bytes, &mut text);
        Some(text)
    }

    pub(super) fn from_packed_text(text: &str) -> Option<Self> {
        fn unpack<const N: usize>(text: &str, read: impl Fn([u8; N]) -> f64) -> Option<List> {
            let bytes = BASE64.decode(text).ok()?;
            let (components, []) = bytes.as_chunks::<N>() else {
                return None;
            };
            let components = Vec::from_iter(components.iter().map(|it| read(*it)));
            (components.iter().all(|it| it.is_finite())).then(|| List::packed(components))
        }
        match text.strip_prefix(SINGLE) {
            Some(text) => unpack(text, |it| f32::from_le_bytes(it).into()),
            None => unpack(text.strip_prefix(DOUBLE)?, f64::from_le_bytes),
        }
    }
}
