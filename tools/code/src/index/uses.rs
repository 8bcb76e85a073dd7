//! What the resolution of a file leaves open, by the position of the memory that it belongs to.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt::Write as _;

use crate::languages::ir::UseKind;
use crate::languages::{FileFacts, Language, SymbolKind};
use crate::resolve::{Relation, Resolved};
use crate::schema::property;

const LINES_BYTES_MAX: usize = 8 << 10;

/// Names, and the lines on which each is used.
pub(super) type Names<'a> = BTreeMap<&'a str, BTreeSet<u32>>;

/// The names without a target, by position and by the property that lists them.
pub(super) fn open_names(
    resolved: &Resolved,
    position: impl Fn(&Option<String>) -> usize,
) -> BTreeMap<(usize, &'static str), Names<'_>> {
    let calls = resolved.unresolved.iter().map(|call| {
        let is_open = call.reason.may_be_internal();
        let key = if is_open {
            property::UNRESOLVED
        } else {
            property::EXTERNAL
        };
        (call, key)
    });
    let uses = resolved.unresolved_references.iter();
    let uses = uses.filter(|it| it.reason.may_be_internal());
    let mut open = BTreeMap::<_, Names>::new();
    for (used, key) in calls.chain(uses.map(|it| (it, property::UNRESOLVED_USES))) {
        let names = open.entry((position(&used.from), key)).or_default();
        names.entry(&used.name).or_default().insert(used.line);
    }
    open
}

/// The form of [`property::CALL_LINES`].
pub(super) fn lines(names: &Names, start_line: u32) -> String {
    let (mut text, mut group) = (String::new(), String::new());
    for lines in names.values() {
        group.clear();
        for line in lines {
            _ = write!(group, "{},", i64::from(*line) - i64::from(start_line));
        }
        group.pop();
        if text.len() + group.len() >= LINES_BYTES_MAX {
            break;
        }
        text.extend([if text.is_empty() { "" } else { " " }, &group]);
    }
    text
}

/// The positions of the symbols that get the mark [`OUTSIDE_BASE`](crate::schema::mark::OUTSIDE_BASE).
pub(super) fn with_outside_base(
    language: Language,
    facts: &FileFacts,
    resolved: &Resolved,
    position: impl Fn(&Option<String>) -> usize,
) -> HashSet<usize> {
    let mut open = HashMap::<usize, isize>::new();
    let stated = facts.program.uses.iter();
    let stated = stated.filter(|it| it.kind == UseKind::Implements);
    for id in stated.filter_map(|it| it.from) {
        let symbol = &facts.symbols[id as usize];
        // Rust says which items belong to a trait. Elsewhere any method may override one of a base.
        let counts = match language {
            Language::Rust => !matches!(
                symbol.kind,
                SymbolKind::Struct | SymbolKind::Enum | SymbolKind::Interface
            ),
            _ => symbol.kind == SymbolKind::Class,
        };
        if counts {
            *open.entry(id as usize + 1).or_default() += 1;
        }
    }
    let found = resolved.references.iter();
    for reference in found.filter(|it| it.relation == Relation::Implements) {
        *open.entry(position(&reference.from)).or_default() -= 1;
    }
    open.retain(|_, count| *count > 0);
    open.into_keys().collect()
}
