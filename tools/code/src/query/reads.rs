//! The reads that need a node.

use engram_client::SpaceClient;
use engram_client::types::{self as v1, Edge, ExportRequest, Memory};
use tokio::sync::Semaphore;

use super::limits::SPREADS_MAX;
use super::{CodeGraph, Error, Index, Item};
use crate::questions::item::normal_path;
use crate::questions::reads::{below, equals};
use crate::questions::{Reading, Reads};
use crate::schema::property;

/// Indexed files by which the indexed directory is recognised.
const SAMPLE_FILES: usize = 32;

static SPREADS: Semaphore = Semaphore::const_new(SPREADS_MAX);

impl Reads for SpaceClient {
    fn get(&self, request: v1::GetRequest) -> Reading<'_, v1::GetResponse> {
        Box::pin(async move { Ok(Self::get_with(self, request).await?) })
    }

    fn list(&self, request: v1::ListRequest) -> Reading<'_, v1::ListResponse> {
        Box::pin(async move { Ok(Self::list(self, request).await?) })
    }

    fn neighbors(&self, request: v1::NeighborsRequest) -> Reading<'_, v1::NeighborsResponse> {
        Box::pin(async move { Ok(Self::neighbors(self, request).await?) })
    }

    fn neighborhood(
        &self,
        request: v1::NeighborhoodRequest,
    ) -> Reading<'_, v1::NeighborhoodResponse> {
        Box::pin(async move { Ok(Self::neighborhood(self, request).await?) })
    }

    fn spread(&self, request: v1::SpreadRequest) -> Reading<'_, v1::SpreadResult> {
        Box::pin(async move {
            let _running = SPREADS.acquire().await;
            Ok(Self::spread(self, request).await?)
        })
    }

    fn search(&self, request: v1::SearchRequest) -> Reading<'_, v1::SearchResponse> {
        Box::pin(async move { Ok(Self::search(self, request).await?) })
    }
}

impl CodeGraph {
    /// The paths of some indexed files that begin with `prefix`, without it.
    pub(super) async fn sample_paths(&self, prefix: &str) -> Result<Vec<String>, Error> {
        let mut test = format!("exists(property.{})", property::FILE_HASH);
        test.extend(
            prefix
                .strip_suffix('/')
                .map(|it| format!(" and {}", below(it))),
        );
        let (sample, _) = self.questions.list(&test, SAMPLE_FILES).await?;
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
        if !under.is_empty() && self.questions.list_any(tests, 1).await?.0.is_empty() {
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
