//! Batched reads of the graph.

use std::collections::{BTreeSet, HashMap};

use engram_proto::v1::neighbors_request::Direction;
use engram_proto::v1::{
    GetRequest, ListRequest, Memory, NeighborsRequest, NeighborsResponse, SearchMode, SearchRequest,
};
use engram_types::filter::quoted;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::item::{Details, OpenNames};
use super::limits::UNRESOLVED_MAX;
use super::{Error, Item, Questions, Unresolved};
use crate::schema::{label, property, relation};

/// Reads of one question that are in flight together.
pub(crate) const READS_AT_ONCE: usize = 16;
/// Few enough that the largest contents fit into one answer.
const IDS_PER_GET: usize = 256;
const MEMORIES_PER_PAGE: usize = 1_000;
/// Of a filter's 4,096 bytes, those for the alternatives of [`Questions::list_any`].
const ALTERNATIVES_BYTES: usize = 3_900;

/// Some places, and whether there are more.
pub(crate) type Places = (Vec<Unresolved>, bool);

/// The test `property.KEY = "TEXT"`.
pub(crate) fn equals(key: &str, text: &str) -> String {
    format!("property.{key} = {}", quoted(text))
}

/// The test that a list has a text.
pub(crate) fn has(key: &str, text: &str) -> String {
    format!("property.{} has {}", quoted(key), quoted(text))
}

/// The test that a path is below a directory.
pub(crate) fn below(directory: &str) -> String {
    // `0` follows `/`.
    let [from, to] = ["/", "0"].map(|end| quoted(&format!("{directory}{end}")));
    format!(
        "(property.{key} > {from} and property.{key} < {to})",
        key = property::PATH
    )
}

/// Runs the reads, some at a time, and returns their answers in order.
pub(crate) async fn together<T>(
    reads: Vec<impl Future<Output = Result<T, Error>>>,
) -> Result<Vec<T>, Error> {
    stream::iter(reads)
        .buffered(READS_AT_ONCE)
        .try_collect()
        .await
}

/// Appends the ids that the list lacks.
pub(super) fn add_new(ids: &mut Vec<String>, more: Vec<String>) {
    for id in more {
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
}

impl Questions {
    pub(crate) async fn get(&self, ids: Vec<String>) -> Result<Vec<Memory>, Error> {
        let request = GetRequest {
            ids,
            ..Default::default()
        };
        Ok(self.reads.get(request).await?.memories)
    }

    /// Those of the ids that exist.
    pub(crate) async fn items(&self, ids: Vec<String>) -> Result<HashMap<String, Item>, Error> {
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
    pub(crate) async fn list(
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
            let page = self.reads.list(request.clone()).await?;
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
    pub(crate) async fn list_any(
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
    pub(crate) async fn edges(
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
        self.reads.neighbors(request).await
    }

    /// As [`Self::edges`], for each of the ids, in their order.
    pub(super) async fn edges_of_each(
        &self,
        ids: &[String],
        direction: Direction,
        relations: &[&str],
        limit: usize,
    ) -> Result<Vec<NeighborsResponse>, Error> {
        let mut reads = Vec::new();
        for id in ids {
            reads.push(self.edges(id, direction, relations, limit));
        }
        together(reads).await
    }

    /// What the symbols directly extend, implement or override: up to `limit` for each.
    pub(super) async fn bases(&self, ids: &[String], limit: usize) -> Result<Vec<String>, Error> {
        let found = self.edges_of_each(ids, Direction::Out, &[relation::IMPLEMENTS], limit);
        let edges = found.await?.into_iter().flat_map(|it| it.edges);
        Ok(edges.map(|edge| edge.to).collect())
    }

    /// The places with an unresolved call of one of the names, and whether there are more.
    pub(crate) async fn unresolved_calls(
        &self,
        names: &BTreeSet<&str>,
        limit: usize,
    ) -> Result<Places, Error> {
        self.places((property::UNRESOLVED, |it| &it.calls), names, limit)
            .await
    }

    async fn places(
        &self,
        (key, open): (&str, fn(&Details) -> &OpenNames),
        names: &BTreeSet<&str>,
        limit: usize,
    ) -> Result<Places, Error> {
        let tests = names.iter().map(|name| has(key, name)).collect();
        let (items, has_more) = self.list_any(tests, limit).await?;
        let place = |item: Item| {
            let open = open(&item.details).clone();
            Unresolved::new(item, &open, names)
        };
        Ok((items.into_iter().map(place).collect(), has_more))
    }

    /// The unresolved calls that may reach one of the items, and the other unresolved uses.
    pub(crate) async fn possible_users(
        &self,
        items: &[Item],
        limit: usize,
    ) -> Result<(Places, Places), Error> {
        let symbols = items.iter().filter(|item| item.is_symbol());
        let names = symbols.map(|item| item.details.name.as_str()).collect();
        let limit = limit.min(UNRESOLVED_MAX);
        let uses = self.places((property::UNRESOLVED_USES, |it| &it.uses), &names, limit);
        futures::try_join!(self.unresolved_calls(&names, limit), uses)
    }

    pub(crate) async fn search(
        &self,
        query: &str,
        mode: SearchMode,
        limit: usize,
    ) -> Result<Vec<(Memory, f64)>, Error> {
        let request = SearchRequest {
            query: query.to_owned(),
            mode: mode.into(),
            limit: limit as u32,
            filter: label::LIVE_FILTER.to_owned(),
            with_content: true,
            ..Default::default()
        };
        let hits = self.reads.search(request).await?.hits.into_iter();
        Ok(hits
            .filter_map(|hit| Some((hit.memory?, hit.score)))
            .collect())
    }

    /// For hints that an answer can do without: a node refuses the search if the space has no keyword
    /// index. Another source's failure may be damage, which must not change an answer unnoticed.
    pub(super) async fn keyword_hits(
        &self,
        query: &str,
        limit: usize,
    ) -> Result<Vec<(Memory, f64)>, Error> {
        match self.search(query, SearchMode::Keyword, limit).await {
            Err(error @ Error::Read(_)) => Err(error),
            hits => Ok(hits.unwrap_or_default()),
        }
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
