//! The scopes of a partition, from its attribute index. No record is read.

use engram_cluster::routing::Refusal;
use engram_core::conversation::MESSAGE_LABEL;
use engram_core::partition::{GraphView, Partition, ReadError};
use engram_core::text::NAME_LABEL;
use engram_core::text::document::PROPERTY;
use engram_core::transaction::{Lookup, ValueTest};
use engram_core::types::Value;
use engram_proto::v1;

use super::scan::Least;
use super::slice::{Key, Slice, Span};
use crate::memories::documents::document::POSITION;

pub(super) fn slice(partition: &Partition, span: &Span) -> Result<Slice, Refusal> {
    let view = partition.record_view();
    let least = names(&view, span);
    let counted = |key: Key| summary(&view, &key.name).map(|it| (key, it));
    let has_more = least.bound.is_some();
    let slice = Slice::of(span, least.entries.into_keys().map(counted), has_more)?;
    view.check().map_err(ReadError::from)?;
    Ok(slice)
}

fn names(view: &GraphView, span: &Span) -> Least<()> {
    let mut least = Least::new();
    let mut offer = |name: &str| {
        if name.starts_with(&span.prefix) {
            least.offer(span, Key::named(name), ());
        }
    };
    if let Some(name) = &span.scope {
        offer(name);
    } else {
        let after = span.after.as_ref().map_or("", |it| it.name.as_str());
        // The first name may have ended the page before, and the last shows whether more follow.
        let wanted = span.limit as usize + 2;
        for name in view.scope_names_from(after.max(span.prefix.as_str()), wanted) {
            offer(&name);
        }
    }
    least
}

/// `None` if the scope has no memory but the names that texts link to.
fn summary(view: &GraphView, name: &str) -> Result<Option<v1::ScopeSummary>, ReadError> {
    let count = |labels: &[&str], property| {
        let lookup = Lookup {
            scope: Some(name.to_owned()),
            labels: labels.iter().map(|it| (*it).to_owned()).collect(),
            property,
        };
        let found = view.find_page(&lookup, None, usize::MAX);
        found.map(|it| it.len() as u64)
    };
    let is_first = ValueTest::OneOf(vec![Value::Integer(0)]);
    let summary = v1::ScopeSummary {
        name: name.to_owned(),
        memories: count(&[], None)? - count(&[NAME_LABEL], None)?,
        documents: count(&[], Some((format!("{PROPERTY}.{POSITION}"), is_first)))?,
        messages: count(&[MESSAGE_LABEL], None)?,
    };
    Ok((summary.memories > 0).then_some(summary))
}
