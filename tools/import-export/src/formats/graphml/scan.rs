//! A pass over GraphML before the columns are fixed. Neo4j's APOC writes labels and relationship
//! types as attributes of the elements, and uses keys that it does not declare.

use std::collections::BTreeSet;
use std::io;

use super::events::{Events, Item};
use crate::formats::lines::LINE_BYTES_MAX;
use crate::formats::records::Kind;
use crate::formats::source::Source;
use crate::formats::table::check_width;

/// What the nodes, or the edges, of a file use.
#[derive(Clone, Default)]
pub(super) struct Usage {
    /// One has the attribute that [`names`] gives.
    pub has_attribute: bool,
    /// The keys of their data, unless that only repeats the attribute.
    pub keys: BTreeSet<String>,
}

/// The element of a record, and the attribute with its labels or its relation.
pub(super) fn names(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Memories => ("node", "labels"),
        Kind::Edges => ("edge", "label"),
    }
}

/// Whether APOC repeats the attribute under this key.
pub(super) fn may_repeat(kind: Kind, key: &str) -> bool {
    key == names(kind).1 || key == "TYPE"
}

/// By [`Kind`].
pub(super) fn scan(source: &Source) -> io::Result<[Usage; 2]> {
    let mut events = Events::new(source.text()?);
    let (mut usages, mut bytes) = (<[Usage; 2]>::default(), 0);
    // For each open element that is a record, its kind and its attribute.
    let mut open: Vec<Option<(Kind, Option<String>)>> = Vec::new();
    while let Some(item) = events.next_item()? {
        let element = match item {
            Item::Open(element) => element,
            Item::Close => {
                open.pop();
                continue;
            }
            Item::Text(_) => continue,
        };
        if let ("data", Some(Some((kind, attribute)))) = (element.name.as_str(), open.last()) {
            let (key, text) = (element.get("key").unwrap_or_default(), events.text()?);
            let keys = &mut usages[*kind as usize].keys;
            let repeats = attribute.is_some() && text == *attribute && may_repeat(*kind, key);
            if !repeats && !keys.contains(key) {
                bytes += key.len();
                if bytes > LINE_BYTES_MAX {
                    return Err(events.keys_too_long());
                }
                keys.insert(key.to_owned());
                check_width(keys.len())?;
            }
            continue;
        }
        let kinds = [Kind::Memories, Kind::Edges];
        let kind = kinds.into_iter().find(|it| names(*it).0 == element.name);
        open.push(kind.map(|kind| {
            let attribute = element.get(names(kind).1);
            usages[kind as usize].has_attribute |= attribute.is_some();
            (kind, attribute.map(str::to_owned))
        }));
    }
    Ok(usages)
}
