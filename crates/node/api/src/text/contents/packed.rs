//! The listings of a pack. It has fewer indexes than a partition, so a page reads all memories of its kind.

use engram_core::conversation::{MESSAGE_LABEL, TURN, TurnKey};
use engram_core::filter::{Comparison, Filter};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::scope::Scope;
use engram_core::text::NAME_LABEL;
use engram_pack::Pack;
use engram_proto::convert::memory_to_api;
use engram_proto::v1;

use super::scan::{Least, all_of, compare_text};
use super::sessions::SessionPart;
use super::slice::{Key, Slice, Span};
use super::{ContentsQuery, Subject, documents, keep_first, sessions, turns};
use crate::base::failure::Failure;
use crate::memories::documents::is_first_chunk;
use crate::text::conversations::chat_message;

impl ContentsQuery {
    pub(crate) async fn answer_from(&self, pack: &Pack) -> Result<Slice, Failure> {
        let (span, scope) = (&self.span, self.span.scope()?);
        let scope = scope.as_ref();
        match &self.subject {
            Subject::Scopes => {
                let entry =
                    |memory| scope_entry(&memory).filter(|it| it.0.name.starts_with(&span.prefix));
                let add = |all: &mut v1::ScopeSummary, one: v1::ScopeSummary| {
                    all.memories += one.memories;
                    all.documents += one.documents;
                    all.messages += one.messages;
                };
                gathered(pack, span, scope.map(Filter::of_scope), entry, add).await
            }
            Subject::Documents => {
                let filter = all_of(scope, documents::tests(span, scope));
                gathered(pack, span, Some(filter), documents::entry, keep_first).await
            }
            Subject::Sessions => {
                let entry = |memory| {
                    let (key, mut part) = sessions::entry(memory, scope)?;
                    part.summary.messages = 1;
                    Some((key, part))
                };
                let filter = all_of(scope, sessions::tests(span));
                gathered(pack, span, Some(filter), entry, SessionPart::join).await
            }
            Subject::Messages { session, from, to } => {
                let (session, position) = (session.clone(), 0);
                let turn = TurnKey { session, position };
                let bounds = vec![
                    compare_text(TURN, Comparison::GreaterOrEqual, &turn.at(*from)),
                    compare_text(TURN, Comparison::LessOrEqual, &turn.at(*to)),
                ];
                let entry = |memory: v1::Memory| {
                    let message = (memory.message_marks()?, memory);
                    Some((turns::key_of(&message), chat_message(message).ok()?))
                };
                gathered(pack, span, Some(all_of(scope, bounds)), entry, keep_first).await
            }
        }
    }
}

fn scope_entry(memory: &v1::Memory) -> Option<(Key, v1::ScopeSummary)> {
    let has_label = |label: &str| memory.labels.iter().any(|it| it == label);
    let scope = Scope::of_id(&memory.id).filter(|_| !has_label(NAME_LABEL))?;
    let summary = v1::ScopeSummary {
        name: scope.to_string(),
        memories: 1,
        documents: is_first_chunk(memory).into(),
        messages: has_label(MESSAGE_LABEL).into(),
    };
    Some((Key::named(scope.name()), summary))
}

async fn gathered<T: prost::Message>(
    pack: &Pack,
    span: &Span,
    filter: Option<Filter>,
    entry: impl Fn(v1::Memory) -> Option<(Key, T)>,
    join: fn(&mut T, T),
) -> Result<Slice, Failure> {
    let (mut least, mut after, mut total) = (Least::new(), None, 0);
    loop {
        let page = (after, LIST_LIMIT_MAX);
        let (found, has_more) = pack.list(filter.as_ref(), page, false).await?;
        for found in found {
            after = Some(found.memory.id.hash());
            let Some((key, item)) = entry(memory_to_api(&found.memory, None)) else {
                continue;
            };
            total += 1;
            match least.entries.get_mut(&key) {
                Some(known) => join(known, item),
                None => least.offer(span, key, item),
            }
        }
        if !has_more {
            return least.into_slice(span, total);
        }
    }
}
