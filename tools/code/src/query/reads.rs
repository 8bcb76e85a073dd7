//! Batched reads of the graph.

use std::collections::{BTreeSet, HashMap};

use engram_client::types::neighbors_request::Direction;
use engram_client::types::{
    Edge, ExportRequest, GetRequest, ListRequest, Memory, NeighborsRequest, NeighborsResponse,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::item::{Details, OpenNames, normal_path};
use super::limits::UNRESOLVED_MAX;
use super::{CodeGraph, Error, Index, Item, Unresolved};
use crate::schema::{label, property};

/// Reads of one question that are in flight together.
pub(super) const READS_AT_ONCE: usize = 16;
/// Few enough that the largest contents fit into one answer.
const IDS_PER_GET: usize = 256;
const MEMORIES_PER_PAGE: usize = 1_000;
/// Of a filter's 4,096 bytes, those for the alternatives of [`CodeGraph::list_any`].
const ALTERNATIVES_BYTES: usize = 3_900;

/// Indexed files by which the indexed directory is recognised.
const SAMPLE_FILES: usize = 32;

/// Some places, and whether there are more.
pub(super) type Places = (Vec<Unresolved>, bool);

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

/// The test that a list has a text.
pub(super) fn has(key: &str, text: &str) -> String {
    format!("property.{} has {}", quoted(key), quoted(text))
}

/// The test that a path is below a directory.
pub(super) fn below(directory: &str) -> String {
    // `0` follows `/`.
    let [from, to] = ["/", "0"].map(|end| quoted(&format!("{directory}{end}")));
    format!(
        "(property.{key} > {from} and property.{key} < {to})",
        key = property::PATH
    )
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
    pub(super) async fn possible_users(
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

    /// The paths of some indexed files that begin with `prefix`, without it.
    pub(super) async fn sample_paths(&self, prefix: &str) -> Result<Vec<String>, Error> {
        let mut test = format!("exists(property.{})", property::FILE_HASH);
        test.extend(
            prefix
                .strip_suffix('/')
                .map(|it| format!(" and {}", below(it))),
        );
        let (sample, _) = self.list(&test, SAMPLE_FILES).await?;
        let path = |memory: &Memory| Some(Item::new(memory).path.strip_prefix(prefix)?.to_owned());
        Ok(sample.iter().filter_map(path).collect())
    }

    /// For a question that needs what older versions did not store, about a file or directory.
    pub(super) async fn current_index(&self, under: &str) -> Result<Index, Error> {
        let (index, under) = (self.index().await?, normal_path(under));
        if !index.has_references {
            return Err(Error::Outdated { space: index.space });
        }
        let tests = vec![equals(property::PATH, under), below(under)];
        if !under.is_empty() && self.list_any(tests, 1).await?.0.is_empty() {
            return Err(Error::Invalid(format!(
                "no indexed file is under {under:?}; a path starts at the indexed directory"
            )));
        }
        Ok(index)
    }

    pub(super) async fn each_edge(
        &self,
        mut visit: impl FnMut(Edge) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let request = ExportRequest {
            edges: true,
            ..Default::default()
        };
        let mut export = Box::pin(self.space.export(request)).await?;
        while let Some(batch) = export.next().await? {
            batch.edges.into_iter().try_for_each(&mut visit)?;
        }
        Ok(())
    }

    pub(super) async fn each_memory(
        &self,
        mut visit: impl FnMut(&Memory) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let request = ExportRequest {
            memories: true,
            ..Default::default()
        };
        let mut export = Box::pin(self.space.export(request)).await?;
        while let Some(batch) = export.next().await? {
            batch.memories.iter().try_for_each(&mut visit)?;
        }
        Ok(())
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
