//! The weight and the properties of an association. The engine's `edges` has the state that they come from.

mod decay;
mod decimal;
mod value;

pub use decay::{decay_factor, decayed};
pub use decimal::as_written;
pub use value::{EdgeValue, EvidenceSums};

use crate::limits::{EDGE_PROPERTIES_BYTES_MAX, EDGE_PROPERTIES_MAX, EDGE_VECTORS_BYTES_MAX};
use crate::model::{MemoryError, Value, Values, values_bytes};
use crate::value::tags;

/// The property that records who or what asserted an edge.
pub const SOURCE: &str = "source";

fn is_packed_vector(value: &Value) -> bool {
    matches!(
        value.as_object().and_then(tags::of),
        Some((tags::VECTOR, _))
    )
}

/// Checks the number and the size of an edge's properties. Each has passed [`Value::check`](crate::model::Value::check).
///
/// # Errors
/// The first limit that is exceeded.
pub fn check_properties(values: &Values) -> Result<(), MemoryError> {
    let vectors = values.values().filter(|it| is_packed_vector(it));
    let vector_bytes: usize = vectors.map(Value::bytes).sum();
    let other_bytes = values_bytes(values) - vector_bytes;
    let sizes = [
        (values.len(), EDGE_PROPERTIES_MAX, "properties"),
        (other_bytes, EDGE_PROPERTIES_BYTES_MAX, "bytes"),
        (vector_bytes, EDGE_VECTORS_BYTES_MAX, "bytes of vectors"),
    ];
    match sizes.into_iter().find(|(actual, limit, _)| actual > limit) {
        None => Ok(()),
        Some((actual, limit, unit)) => Err(MemoryError::TooLarge {
            what: "association's property list",
            actual,
            limit,
            unit,
        }),
    }
}
