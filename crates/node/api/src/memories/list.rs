//! List: the memories that pass a filter, a page at a time.
//!
//! Pages follow the hashes of the ids across all partitions, and a page token is the last hash. So
//! a token does not depend on the layout, on a replica, or on what was written since.

use engram_cluster::routing::{Deadline, Refusal, parse_filter};
use engram_core::history::Cursor;
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::partition::{Lock, Partition};
use engram_core::types::{MemoryHash, MemoryId, PartitionId, Sequence};
use engram_proto::convert::{fixed, memory_to_api};
use engram_proto::peer::{ListAnswer, ListQuery};
use engram_proto::v1;
use prost::Message as _;

use super::MemoriesRoom;
use super::content::names::without_names;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::partition_read::{FanOut, Part, PartitionRead, holds_matches};
use crate::base::reads::{Reading, unfit};
use crate::base::token::{Freshness, Positions};

/// Memories in a page of a listing that names no limit.
const LIST_LIMIT_DEFAULT: usize = 100;
/// A page of a listing ends with the memory that brings it to this size, in bytes.
const LIST_PAGE_BYTES_MAX: usize = 2 << 20;

/// Which page is asked for.
pub(crate) struct PageQuery<'a> {
    pub filter: &'a str,
    pub after: Option<MemoryHash>,
    pub limit: usize,
    pub with_embedding: bool,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Page {
    pub memories: Vec<v1::Memory>,
    /// Where the next page begins; `None` after the last.
    pub next: Option<MemoryHash>,
    /// The state of each partition that was listed.
    pub sequences: Vec<(PartitionId, Sequence)>,
}

impl MemoriesRoom {
    pub(crate) async fn list(
        &self,
        request: v1::ListRequest,
        deadline: Deadline,
    ) -> Result<v1::ListResponse, Failure> {
        input::at_most("limit", "memories", request.limit as usize, LIST_LIMIT_MAX)?;
        input::filter(&request.filter)?;
        let after = after_of(&request.page_token)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let mut space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let query = PageQuery {
            filter: &without_names(&space, request.filter),
            after,
            limit: match request.limit {
                0 => LIST_LIMIT_DEFAULT,
                limit => limit as usize,
            },
            with_embedding: request.with_embedding,
        };
        let reading = Reading::new(&space, &freshness, deadline);
        let mut positions = Positions::default();
        let page = self.page(&reading, &query, &mut positions).await?;
        let cursor = match space.as_of.take() {
            Some(point) => point.cursor.clone(),
            None => Cursor::new(self.base.seams().clock.wall_millis(), page.sequences),
        };
        let cursor = match space.history.is_some() {
            true => self
                .base
                .anchored(&space, cursor, deadline)
                .await?
                .to_string(),
            false => String::new(),
        };
        Ok(v1::ListResponse {
            cursor,
            memories: page.memories,
            next_page_token: page.next.map(token_of).unwrap_or_default(),
            token: Some(positions.token()),
        })
    }

    pub(crate) async fn page(
        &self,
        reading: &Reading<'_>,
        query: &PageQuery<'_>,
        positions: &mut Positions,
    ) -> Result<Page, Failure> {
        let after = query.after.map(|after| after.0.to_vec());
        // Twice its share, since hashes do not fall evenly.
        let bytes_max = 2 * LIST_PAGE_BYTES_MAX / reading.space.partitions.len().max(2);
        let asked = ListQuery {
            filter: reading.space.confine(query.filter),
            after: after.unwrap_or_default().into(),
            limit: query.limit as u32,
            bytes_max: bytes_max as u32,
            with_embedding: query.with_embedding,
        };
        self.base.gather(reading, asked, positions).await
    }

    /// Passes each memory that matches the filter to `visit`.
    pub(super) async fn visit_matches(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        visit: &mut (dyn FnMut(v1::Memory) + Send),
    ) -> Result<(), Failure> {
        self.visit_pages(reading, (filter, false), visit, &mut Positions::default())
            .await
    }

    /// As [`Self::visit_matches`], for a call that needs the vectors or a token.
    pub(crate) async fn visit_pages(
        &self,
        reading: &Reading<'_>,
        (filter, with_embedding): (&str, bool),
        visit: &mut (dyn FnMut(v1::Memory) + Send),
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let mut query = PageQuery {
            filter,
            after: None,
            limit: LIST_LIMIT_MAX,
            with_embedding,
        };
        loop {
            let page = self.page(reading, &query, positions).await?;
            page.memories.into_iter().for_each(&mut *visit);
            query.after = page.next;
            if query.after.is_none() {
                return Ok(());
            }
        }
    }
}

impl PartitionRead for ListQuery {
    fn answer(&self, partition: &Partition) -> Result<ListAnswer, Refusal> {
        let after = (!self.after.is_empty()).then(|| fixed("after", &self.after).map(MemoryHash));
        let (limit, bytes_max) = (self.limit as usize, self.bytes_max as usize);
        let selection = partition.select(parse_filter(&self.filter)?);
        let listed = selection.list(after.transpose()?, limit, bytes_max, self.with_embedding)?;
        let memories = listed.memories.into_iter();
        Ok(ListAnswer {
            memories: memories
                .map(|found| memory_to_api(&found.memory, found.embedding))
                .collect(),
            has_more: listed.has_more,
            sequence: listed.sequence.0,
        })
    }

    fn awaits(&self, lock: &Lock) -> bool {
        holds_matches(lock, &self.filter)
    }
}

impl FanOut for ListQuery {
    type Merged = Page;

    fn limit(&mut self) -> Option<&mut u32> {
        Some(&mut self.limit)
    }

    /// Rounding keeps the order, and at worst makes a tie.
    fn ranks(answer: &ListAnswer) -> Vec<Vec<f64>> {
        let rank = |it: &v1::Memory| u128::from_be_bytes(MemoryHash::of(&it.id).0) as f64;
        vec![answer.memories.iter().map(rank).collect()]
    }

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Page, Failure> {
        let sequence = |part: &Part<Self>| (part.partition, Sequence(part.answer.sequence));
        let sequences = parts.iter().map(sequence).collect();
        let answers = parts.into_iter().map(|part| part.answer).collect();
        Ok(Page {
            sequences,
            ..merged(answers, self.limit as usize)?
        })
    }
}

/// The page ends where the first partition with more to give has ended: behind that, some of its
/// memories may be missing.
fn merged(parts: Vec<ListAnswer>, limit: usize) -> Result<Page, Failure> {
    let (mut all, mut ends) = (Vec::new(), Vec::new());
    for part in parts {
        let mut last = None;
        for memory in part.memories {
            let id = MemoryId::new(memory.id.as_str()).map_err(|_| unfit("a listing"))?;
            last = Some(id.hash());
            all.push((id.hash(), memory));
        }
        ends.extend(last.filter(|_| part.has_more));
    }
    all.sort_unstable_by_key(|(hash, _)| *hash);
    let end = ends.into_iter().min();
    let (mut page, mut bytes, mut has_more) = (Page::default(), 0, end.is_some());
    for (hash, memory) in all {
        let is_full = page.memories.len() == limit || bytes >= LIST_PAGE_BYTES_MAX;
        if is_full || end.is_some_and(|end| hash > end) {
            has_more = true;
            break;
        }
        bytes += memory.encoded_len();
        page.memories.push(memory);
        page.next = Some(hash);
    }
    page.next = page.next.filter(|_| has_more);
    Ok(page)
}

fn token_of(hash: MemoryHash) -> String {
    format!("{:032x}", u128::from_be_bytes(hash.0))
}

fn after_of(token: &str) -> Result<Option<MemoryHash>, InputError> {
    if token.is_empty() {
        return Ok(None);
    }
    let hash = u128::from_str_radix(token, 16).map(|number| MemoryHash(number.to_be_bytes()));
    let hash = hash.ok().filter(|hash| token_of(*hash) == token);
    hash.map(Some).ok_or(InputError::PageToken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_does_not_pass_a_partition_that_has_more() {
        let mut ids: Vec<MemoryId> = (0..5)
            .map(|n| MemoryId::new(n.to_string()).unwrap())
            .collect();
        ids.sort_by_key(MemoryId::hash);
        let part = |places: &[usize], has_more| ListAnswer {
            memories: Vec::from_iter(places.iter().map(|place| v1::Memory {
                id: ids[*place].to_string(),
                ..Default::default()
            })),
            has_more,
            sequence: 0,
        };
        let page =
            |has_more, limit| merged(vec![part(&[0, 4], false), part(&[1, 2], has_more)], limit);
        let expected = |places, next: Option<usize>| Page {
            memories: part(places, false).memories,
            next: next.map(|place| ids[place].hash()),
            sequences: Vec::new(),
        };
        assert_eq!(page(true, 9), Ok(expected(&[0, 1, 2], Some(2))));
        assert_eq!(page(false, 2), Ok(expected(&[0, 1], Some(1))));
        assert_eq!(page(false, 4), Ok(expected(&[0, 1, 2, 4], None)));
    }

    #[test]
    fn only_a_token_of_a_page_is_one() {
        let hash = MemoryHash([7; 16]);
        assert_eq!(after_of(&token_of(hash)), Ok(Some(hash)));
        for token in ["7", "+7070707070707070707070707070707", "tea"] {
            assert_eq!(after_of(token), Err(InputError::PageToken));
        }
    }
}
