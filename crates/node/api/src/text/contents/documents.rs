//! The documents of a partition: those whose first chunk it has.

use engram_cluster::routing::Refusal;
use engram_core::filter::{Comparison, Expression};
use engram_core::partition::Partition;
use engram_core::scope::Scope;
use engram_core::text::document::DOCUMENT;
use engram_core::types::Value;
use engram_proto::v1;

use super::preview;
use super::scan::{Least, all_of, begins_with, compare, compare_text};
use super::slice::{Key, Slice, Span};
use crate::memories::documents::document::{ORIGIN, POSITION, TITLE, mark, text_mark};
use crate::memories::documents::{CHUNKS, is_first_chunk};

pub(super) fn slice(partition: &Partition, span: &Span) -> Result<Slice, Refusal> {
    let scope = span.scope()?;
    let scope = scope.as_ref();
    let mut tests = tests(span, scope);
    let all = partition.select(Some(all_of(scope, tests.clone())));
    let total = all.count()?.matches;
    let beside = |how, key: Option<&Key>| key.map(|it| compare_text(DOCUMENT, how, &it.name));
    tests.extend(beside(Comparison::Greater, span.after.as_ref()));
    let filter = |least: &Least<v1::DocumentSummary>| {
        let mut tests = tests.clone();
        tests.extend(beside(Comparison::Less, least.bound.as_ref()));
        all_of(scope, tests)
    };
    Least::scan(partition, span, filter, entry)?.into_slice(span, total)
}

/// Pass the first chunks of the documents on all pages.
pub(super) fn tests(span: &Span, scope: Option<&Scope>) -> Vec<Expression> {
    let prefix = match scope {
        Some(scope) if !span.prefix.is_empty() => scope.stored_id(&span.prefix),
        _ => span.prefix.clone(),
    };
    let mut tests = begins_with(DOCUMENT, &prefix);
    tests.push(compare(POSITION, Comparison::Equal, Value::Integer(0)));
    tests
}

pub(super) fn entry(memory: v1::Memory) -> Option<(Key, v1::DocumentSummary)> {
    is_first_chunk(&memory).then(|| (Key::named(&memory.id), summary(memory)))
}

fn summary(first: v1::Memory) -> v1::DocumentSummary {
    v1::DocumentSummary {
        title: text_mark(&first, TITLE),
        origin: text_mark(&first, ORIGIN),
        chunks: match mark(&first, CHUNKS) {
            Some(Value::Integer(chunks)) => chunks.try_into().unwrap_or_default(),
            _ => 0,
        },
        preview: preview(&first.content),
        updated_millis: first.updated_millis,
        labels: first.labels,
        id: first.id,
    }
}
