//! GraphML.

mod events;
mod read;
mod scan;
mod write;

use engram_types::model::Relation;
pub(super) use read::tables;
pub(super) use write::write;

/// XML cannot hold the character before the ordinal of a parallel association, so its symbol takes its place.
const ORDINAL_MARK: char = '\u{1f}';
const ORDINAL_SYMBOL: char = '\u{241f}';

/// The relation with `new` before its ordinal, if it has `old` there.
fn with_mark(relation: String, old: char, new: char) -> String {
    let Some((name, ordinal)) = relation.rsplit_once(old) else {
        return relation;
    };
    match Relation::position_of(&format!("{name}{ORDINAL_MARK}{ordinal}")) {
        Some(_) => format!("{name}{new}{ordinal}"),
        None => relation,
    }
}
