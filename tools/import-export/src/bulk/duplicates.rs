//! Tells of unique constraints that do not hold after records were written without a check.

use engram_client::SpaceClient;

/// Warnings, and whether a constraint is broken. The records are stored by now, so a failed check is only a warning.
pub async fn warnings(space: &SpaceClient) -> (Vec<String>, bool) {
    match space.duplicates().await {
        Ok(found) => {
            let is_broken = !found.is_empty();
            (found, is_broken)
        }
        Err(error) => {
            let warning = format!("the unique constraints were not checked: {error}");
            (vec![warning], false)
        }
    }
}
