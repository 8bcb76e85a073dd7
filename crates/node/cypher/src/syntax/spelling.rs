//! Suggests a known name in place of a misspelt one.

/// Comparing takes quadratic time, and nobody misspells a name this long.
const NAME_BYTES_MAX: usize = 64;

/// The closest of `known`, ignoring case, if it differs from `name` in at most a third of its letters.
pub(crate) fn suggestion<'a>(
    name: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let name = name.to_lowercase();
    known
        .into_iter()
        .filter(|known| known.len() <= NAME_BYTES_MAX)
        .map(|known| (strsim::osa_distance(&name, &known.to_lowercase()), known))
        .filter(|(distance, _)| *distance <= name.len() / 3)
        .min()
        .map(|(_, known)| known)
}
