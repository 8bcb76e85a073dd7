//! Batched reads of the graph.

use std::collections::{BTreeSet, HashMap};

use engram_client::types::neighbors_request::Direction;
use engram_client::types::{GetRequest, ListRequest, Memory, NeighborsRequest, NeighborsResponse};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::limits::UNRESOLVED_MAX;
use super::{CodeGraph, Error, Item, Unresolved};
use crate::schema::{label, property};

/// Reads of one question that are in flight together.
pub(super) const READS_AT_ONCE: usize = 16;
/// Few enough that the largest contents fit into one answer.
const IDS_PER_GET: usize = 256;
const MEMORIES_PER_PAGE: usize = 1_000;
/// Of a filter's 4,096 bytes, those for the alternatives of [`CodeGraph::list_any`].
const ALTERNATIVES_BYTES: usize = 3_900;

/// A text as a literal of a filter.
pub(super) fn quoted(text: &str) -> String {
    let mut literal = String::from('"');
    for character in text.chars() {
        match character {
            '\\' | '"' | '\n' | '\r' | '\t' => literal.extend(character.escape_default()),
            _ => literal.push(character),
        }
    }
    literal + "\""
}

/// The test `property.KEY = "TEXT"`.
pub(super) fn equals(key: &str, text: &str) -> String {
    format!("property.{key} = {}", quoted(text))
}

/// Runs the reads, some at a time, and returns their answers in order.
pub(super) async fn together<T>(
    reads: Vec<impl Future<Output = Result<T, Error>>>,
) -> Result<Vec<T>, Error> {
    stream::iter(reads)
        .buffered(READS_AT_ONCE)
        .try_collect()
        .await
}

impl CodeGraph {
    pub(super) async fn get(&self, ids: Vec<String>) -> Result<Vec<Memory>, Error> {
        let request = GetRequest {
            ids,
            ..Default::default()
        };
        Ok(Box::pin(self.space.get_with(request)).await?.memories)
    }

    /// Those of the ids that exist.
    pub(super) async fn items(&self, ids: Vec<String>) -> Result<HashMap<String, Item>, Error> {
        let ids = Vec::from_iter(BTreeSet::from_iter(ids));
        let mut reads = Vec::new();
        for chunk in ids.chunks(IDS_PER_GET) {
            reads.push(async move {
                let memories = self.get(chunk.to_vec()).await?;
                Ok(Vec::from_iter(memories.iter().map(Item::new)))
            });
        }
        let items = together(reads).await?.into_iter().flatten();
        Ok(items.map(|item| (item.id.clone(), item)).collect())
    }

    /// Up to `limit` files and symbols that pass `test`, by id, and whether there are more.
    pub(super) async fn list(
        &self,
        test: &str,
        limit: usize,
    ) -> Result<(Vec<Memory>, bool), Error> {
        let mut request = ListRequest {
            filter: format!("({test}) and {}", label::LIVE_FILTER),
            ..Default::default()
        };
        let mut memories = Vec::new();
        let has_more = loop {
            request.limit = (limit - memories.len()).clamp(1, MEMORIES_PER_PAGE) as u32;
            let page = Box::pin(self.space.list(request.clone())).await?;
            memories.extend(page.memories);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() || memories.len() >= limit {
                break !request.page_token.is_empty();
            }
        };
        memories.sort_by(|a, b| a.id.cmp(&b.id));
        Ok((memories, has_more))
    }

    /// As [`Self::list`], for any number of alternative tests.
    pub(super) async fn list_any(
        &self,
        tests: Vec<String>,
        limit: usize,
    ) -> Result<(Vec<Item>, bool), Error> {
        let mut filters: Vec<String> = Vec::new();
        for test in tests
            .into_iter()
            .filter(|it| it.len() <= ALTERNATIVES_BYTES)
        {
            match filters.last_mut() {
                Some(last) if last.len() + test.len() < ALTERNATIVES_BYTES => {
                    last.extend([" or ", &test])
                }
                _ => filters.push(test),
            }
        }
        let (mut items, mut has_more) = (Vec::new(), false);
        for filter in filters {
            let (memories, is_cut) = self.list(&filter, limit).await?;
            items.extend(memories.iter().map(Item::new));
            items.sort_by(|a, b| a.id.cmp(&b.id));
            items.dedup_by(|a, b| a.id == b.id);
            has_more = is_cut || items.len() > limit;
            if has_more {
                break;
            }
        }
        items.truncate(limit);
        Ok((items, has_more))
    }

    /// The associations of one memory, the most confident first.
    pub(super) async fn edges(
        &self,
        id: &str,
        direction: Direction,
        relations: &[&str],
        limit: usize,
    ) -> Result<NeighborsResponse, Error> {
        let request = NeighborsRequest {
            id: id.to_owned(),
            direction: direction.into(),
            relations: relations.iter().copied().map(String::from).collect(),
            limit: limit as u32,
            ..Default::default()
        };
        Ok(Box::pin(self.space.neighbors(request)).await?)
    }

    /// The places with an unresolved call of one of the names, and whether there are more.
    pub(super) async fn unresolved_calls(
        &self,
        names: &BTreeSet<&str>,
        limit: usize,
    ) -> Result<(Vec<Unresolved>, bool), Error> {
        let test = |name: &&str| format!("property.{} has {}", property::UNRESOLVED, quoted(name));
        let tests = names.iter().map(test).collect();
        let (items, has_more) = self.list_any(tests, limit).await?;
        let place = |item: Item| {
            let mut called = item.details.unresolved.clone();
            called.retain(|name| names.contains(name.as_str()));
            Unresolved {
                item,
                names: called,
            }
        };
        Ok((items.into_iter().map(place).collect(), has_more))
    }

    /// The unresolved calls that may reach one of the items.
    pub(super) async fn possible_callers(
        &self,
        items: &[Item],
        limit: usize,
    ) -> Result<(Vec<Unresolved>, bool), Error> {
        let symbols = items.iter().filter(|item| item.is_symbol());
        let names = symbols.map(|item| item.details.name.as_str()).collect();
        self.unresolved_calls(&names, limit.min(UNRESOLVED_MAX))
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_cannot_leave_its_literal() {
        assert_eq!(quoted("a\" or \\\n'é"), r#""a\" or \\\n'é""#);
    }
}
