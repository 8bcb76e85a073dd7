//! The weight and the properties of an association. The engine's `edges` has the state that they come from.

mod decay;
mod decimal;
mod value;

pub use decay::{decay_factor, decayed};
pub use decimal::as_written;
pub use value::{EdgeValue, EvidenceSums};

use crate::limits::{EDGE_PROPERTIES_BYTES_MAX, EDGE_PROPERTIES_MAX};
use crate::model::{MemoryError, Values, values_bytes};

/// The property that records who or what asserted an edge.
pub const SOURCE: &str = "source";

/// Checks the number and the size of an edge's properties. Each has passed [`Value::check`](crate::model::Value::check).
///
/// # Errors
/// The first limit that is exceeded.
pub fn check_properties(values: &Values) -> Result<(), MemoryError> {
    let sizes = [
        (values.len(), EDGE_PROPERTIES_MAX, "properties"),
        (values_bytes(values), EDGE_PROPERTIES_BYTES_MAX, "bytes"),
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
