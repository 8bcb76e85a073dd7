//! The service Contents: the scopes, documents and sessions of a space, and the messages of a session.
//!
//! Nothing is stored for these listings. Each orders its entries by a [`Key`] that writes do not change, and a page
//! token is the last key of the page. Every partition gives its first entries behind that key, as a [`Slice`].
//!
//! What must hold: pages and tokens are the same on any layout, and a call in a scope reads nothing outside it.

mod documents;
mod packed;
mod scan;
mod scopes;
mod sessions;
mod slice;
mod turns;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::conversation::TurnKey;
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::partition::{Lock, Partition};
use engram_proto::v1;
use serde::{Deserialize, Serialize};

use self::sessions::SessionPart;
pub(crate) use self::slice::Slice;
use self::slice::{Key, Span};
use super::TextRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::partition_read::shares::share_of;
use crate::base::partition_read::{FanOut, Part, PartitionRead};
use crate::base::reads::{Reading, unfit};
use crate::base::token::{Freshness, Positions};
use crate::memories::turns::LastMessages;

/// Entries of a page that names no limit.
const ENTRIES_DEFAULT: u32 = 100;
/// A page of scopes, documents, sessions or messages ends with the entry that brings it to this size, in bytes.
const CONTENTS_PAGE_BYTES_MAX: usize = 2 << 20;
/// Bytes of the prefix by which scopes, documents or sessions are listed.
const CONTENTS_PREFIX_BYTES_MAX: usize = 1_024;
const PREVIEW_CHARACTERS: usize = 200;

fn preview(content: &str) -> String {
    content.chars().take(PREVIEW_CHARACTERS).collect()
}

/// Variant order is part of the format between nodes.
#[derive(Clone, Serialize, Deserialize)]
enum Subject {
    Scopes,
    Documents,
    Sessions,
    /// `session` is that of a [`TurnKey`], and both positions are included.
    Messages {
        session: String,
        from: u32,
        to: u32,
    },
}

impl Subject {
    /// Begins its page tokens, so that another listing refuses them.
    fn letter(&self) -> char {
        match self {
            Self::Scopes => 'p',
            Self::Documents => 'd',
            Self::Sessions => 's',
            Self::Messages { .. } => 'm',
        }
    }

    /// How many entries each partition is asked for.
    fn share(&self, wanted: u32, partitions: usize) -> u32 {
        match self {
            Self::Documents | Self::Messages { .. } => share_of(wanted, partitions),
            // A session may be in every partition, and asking for scopes again would repeat the whole search.
            Self::Scopes | Self::Sessions => wanted,
        }
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ContentsQuery {
    subject: Subject,
    span: Span,
}

impl PartitionRead for ContentsQuery {
    fn answer(&self, partition: &Partition) -> Result<Slice, Refusal> {
        let span = &self.span;
        match &self.subject {
            Subject::Scopes => scopes::slice(partition, span),
            Subject::Documents => documents::slice(partition, span),
            Subject::Sessions => sessions::slice(partition, span),
            Subject::Messages { session, from, to } => {
                turns::slice(partition, span, session, (*from, *to))
            }
        }
    }

    fn awaits(&self, lock: &Lock) -> bool {
        let scope = self.span.scope.as_ref();
        lock.holds_memories() && scope.is_none_or(|it| lock.changes_scope(it))
    }
}

impl FanOut for ContentsQuery {
    type Merged = Slice;

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Slice, Failure> {
        Ok(Slice::merged(parts.into_iter().map(|it| it.answer)))
    }
}

/// The fields that the requests share.
struct Asked {
    space: String,
    prefix: String,
    limit: u32,
    page_token: String,
    consistency: i32,
    token: Option<v1::SessionToken>,
}

macro_rules! asked {
    ($request:ident, $prefix:expr) => {
        Asked {
            space: $request.space,
            prefix: $prefix,
            limit: $request.limit,
            page_token: $request.page_token,
            consistency: $request.consistency,
            token: $request.token,
        }
    };
}

/// A checked request.
struct Listing {
    space: SpaceRecord,
    freshness: Freshness,
    deadline: Deadline,
    prefix: String,
    limit: usize,
    page_token: String,
    positions: Positions,
}

struct Page<T> {
    items: Vec<T>,
    next_page_token: String,
    total: u64,
    token: Option<v1::SessionToken>,
}

/// For entries that only one partition has.
fn keep_first<T>(_: &mut T, _: T) {}

impl TextRoom {
    pub(crate) async fn list_scopes(
        &self,
        request: v1::ListScopesRequest,
        deadline: Deadline,
    ) -> Result<v1::ListScopesResponse, Failure> {
        let listing = self.listing(asked!(request, request.prefix), deadline);
        let page = (self.page_of(listing.await?, Subject::Scopes, keep_first)).await?;
        Ok(v1::ListScopesResponse {
            scopes: page.items,
            next_page_token: page.next_page_token,
            token: page.token,
        })
    }

    pub(crate) async fn list_documents(
        &self,
        request: v1::ListDocumentsRequest,
        deadline: Deadline,
    ) -> Result<v1::ListDocumentsResponse, Failure> {
        let listing = self.listing(asked!(request, request.prefix), deadline);
        let page = (self.page_of(listing.await?, Subject::Documents, keep_first)).await?;
        Ok(v1::ListDocumentsResponse {
            documents: page.items,
            next_page_token: page.next_page_token,
            token: page.token,
            total: page.total,
        })
    }

    pub(crate) async fn list_sessions(
        &self,
        request: v1::ListSessionsRequest,
        deadline: Deadline,
    ) -> Result<v1::ListSessionsResponse, Failure> {
        let listing = self.listing(asked!(request, request.prefix), deadline);
        let page = (self.page_of(listing.await?, Subject::Sessions, SessionPart::join)).await?;
        Ok(v1::ListSessionsResponse {
            sessions: page.items.into_iter().map(|it| it.summary).collect(),
            next_page_token: page.next_page_token,
            token: page.token,
        })
    }

    pub(crate) async fn read_session(
        &self,
        request: v1::ReadSessionRequest,
        deadline: Deadline,
    ) -> Result<v1::ReadSessionResponse, Failure> {
        let listing = self.listing(asked!(request, String::new()), deadline);
        let mut listing = listing.await?;
        // Partitions are read at different moments. Without an end that is fixed first, a page could have a turn and
        // lack the one that was appended just before it, and the next page would begin behind both.
        let reading = Reading::new(&listing.space, &listing.freshness, deadline);
        let last = LastMessages::of(&reading, &request.session, u32::MAX, 1);
        let last = self
            .base
            .gather(&reading, last, &mut listing.positions)
            .await?;
        let subject = Subject::Messages {
            session: TurnKey::new(listing.space.scope(), &request.session, 0).session,
            from: request.from_position,
            to: last.messages.last().map_or(0, |it| it.0.turn.position),
        };
        let page = self.page_of(listing, subject, keep_first).await?;
        Ok(v1::ReadSessionResponse {
            messages: page.items,
            next_page_token: page.next_page_token,
            token: page.token,
        })
    }

    async fn listing(&self, asked: Asked, deadline: Deadline) -> Result<Listing, Failure> {
        let limit = input::or_default(asked.limit, ENTRIES_DEFAULT) as usize;
        input::at_most("limit", "entries", limit, LIST_LIMIT_MAX)?;
        let prefix_bytes = asked.prefix.len();
        input::at_most("prefix", "bytes", prefix_bytes, CONTENTS_PREFIX_BYTES_MAX)?;
        let freshness = Freshness::of(asked.consistency, asked.token)?;
        let space = self
            .base
            .space_for(&asked.space, &freshness, deadline)
            .await?;
        Ok(Listing {
            space,
            freshness,
            deadline,
            prefix: asked.prefix,
            limit,
            page_token: asked.page_token,
            positions: Positions::default(),
        })
    }

    /// Asks until it has an entry beyond the page, so the page does not depend on how much each partition gave.
    /// `join` combines what several partitions have under one key.
    async fn page_of<T: prost::Message + Default>(
        &self,
        mut listing: Listing,
        subject: Subject,
        join: fn(&mut T, T),
    ) -> Result<Page<T>, Failure> {
        let (space, letter) = (&listing.space, subject.letter());
        let partitions = space.partitions.len();
        let reading = Reading::new(space, &listing.freshness, listing.deadline);
        let mut span = Span {
            scope: space.scope().map(ToString::to_string),
            prefix: listing.prefix,
            after: Key::from_token(letter, &listing.page_token)?,
            limit: 0,
            // Twice its share, since entries do not fall evenly.
            bytes_max: (2 * CONTENTS_PAGE_BYTES_MAX / partitions.max(2)) as u32,
        };
        if let (Subject::Messages { session, .. }, Some(after)) = (&subject, &span.after)
            && TurnKey::parse(&after.name).is_none_or(|it| it.session != *session)
        {
            return Err(InputError::PageToken.into());
        }
        let (mut entries, mut total) = (Vec::<(Key, T)>::new(), None);
        let length = loop {
            let wanted = listing.limit + 1 - entries.len();
            span.limit = subject.share(wanted as u32, partitions);
            let query = ContentsQuery {
                subject: subject.clone(),
                span: span.clone(),
            };
            let slice = Box::pin(self.base.gather(&reading, query, &mut listing.positions)).await?;
            total.get_or_insert(slice.total);
            for (key, encoded) in slice.entries {
                let item = T::decode(&encoded[..]).map_err(|_| unfit("a listing"))?;
                match entries.last_mut().filter(|last| last.0 == key) {
                    Some(last) => join(&mut last.1, item),
                    None => entries.push((key, item)),
                }
            }
            let length = fitting(&entries, listing.limit);
            span.after = slice.end;
            if length < entries.len() || span.after.is_none() {
                break length;
            }
        };
        let last = entries[..length].last().filter(|_| length < entries.len());
        Ok(Page {
            next_page_token: last.map(|it| it.0.to_token(letter)).unwrap_or_default(),
            items: entries.into_iter().take(length).map(|it| it.1).collect(),
            total: total.unwrap_or_default(),
            token: Some(listing.positions.token()),
        })
    }
}

/// How many of the entries make a page.
fn fitting<T: prost::Message>(entries: &[(Key, T)], limit: usize) -> usize {
    let mut bytes = 0;
    let has_room = |(_, item): &&(Key, T)| {
        let before = bytes;
        bytes += item.encoded_len();
        before < CONTENTS_PAGE_BYTES_MAX
    };
    entries.iter().take(limit).take_while(has_room).count()
}
