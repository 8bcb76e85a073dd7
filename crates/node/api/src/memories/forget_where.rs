//! ForgetWhere: removes the memories that pass a filter.
//!
//! It lists them and forgets each under compare-and-set, so a memory that was changed in between
//! stays until a later pass finds that it still passes. The call keeps no state: after any failure,
//! calling again removes what is left. For that, a page is detached before it is forgotten: the
//! filter cannot find a memory that is gone.

use std::collections::BTreeSet;

use engram_cluster::routing::{Deadline, WriteError};
use engram_core::command::{Expected, Op, OpOutcome};
use engram_core::consolidate::WITHIN_SCOPES;
use engram_core::derivation::{chunk_filters, semantic_filter};
use engram_core::filter::Filter;
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::text::NAME_LABEL;
use engram_core::types::MemoryHash;
use engram_proto::v1;
use futures::future::join_all;

use super::MemoriesRoom;
use super::consolidate::follow::Touched;
use super::content::names::without_names;
use super::documents::{has_marks, is_first_chunk, is_part_of_document};
use super::list::PageQuery;
use super::pipeline::{Chunks, Intent, Repair, by_home};
use super::purge::{Spared, derivation_of};
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::base::writes::write_of;
use crate::graph::detach::Detaching;

#[derive(Default)]
struct Progress {
    forgotten: u64,
    detached: u64,
    /// A listed memory of this pass had changed, and may pass the filter still.
    missed: bool,
    /// The documents that have or had later chunks, once the call has needed them.
    chunked: Option<BTreeSet<MemoryHash>>,
    positions: Positions,
}

impl MemoriesRoom {
    pub(crate) async fn forget_where(
        &self,
        request: v1::ForgetWhereRequest,
        deadline: Deadline,
    ) -> Result<v1::ForgetWhereResponse, Failure> {
        if request.filter.is_empty() {
            return Err(InputError::Missing("the filter").into());
        }
        let filter = Filter::parse(&request.filter).map_err(InputError::from)?;
        let space = self.base.space(&request.space, deadline).await?;
        let reading = Reading::new(&space, &Freshness::Linearizable, deadline);
        let mut progress = Progress::default();
        let mut ended = self.forget_pages(&reading, &request, &mut progress).await;
        if ended == Ok(true) && filter.is_whole_scope() && space.text.is_some() {
            ended = Box::pin(self.forget_names(&reading, &request, &mut progress)).await;
        }
        let complete = match ended {
            Ok(complete) => complete,
            // An error would say that nothing was applied.
            Err(_) if progress.forgotten + progress.detached > 0 => false,
            Err(failure) => return Err(failure),
        };
        Ok(v1::ForgetWhereResponse {
            forgotten: progress.forgotten,
            detached: progress.detached,
            complete,
            token: Some(progress.positions.token()),
        })
    }

    /// Removes the names that a scope has left, such as imported ones that nothing links to. They are not counted.
    async fn forget_names(
        &self,
        reading: &Reading<'_>,
        request: &v1::ForgetWhereRequest,
        progress: &mut Progress,
    ) -> Result<bool, Failure> {
        let request = v1::ForgetWhereRequest {
            filter: format!("{} and label = {NAME_LABEL:?}", request.filter),
            ..request.clone()
        };
        let forgotten = progress.forgotten;
        let ended = self.forget_pages(reading, &request, progress).await;
        progress.forgotten = forgotten;
        ended
    }

    /// Works for half of the call's time, and says whether it has finished.
    async fn forget_pages(
        &self,
        reading: &Reading<'_>,
        request: &v1::ForgetWhereRequest,
        progress: &mut Progress,
    ) -> Result<bool, Failure> {
        let seams = self.base.seams();
        let last_start = self
            .base
            .router()
            .deadline(reading.deadline.left(seams) / 2);
        let filter = without_names(reading.space, request.filter.clone());
        let spared = Spared::default();
        let mut query = PageQuery {
            filter: &filter,
            after: None,
            limit: LIST_LIMIT_MAX,
            with_embedding: false,
        };
        if request.purge && !Box::pin(self.purge_matches_in_branches(reading, request)).await? {
            return Ok(false);
        }
        while !last_start.has_passed(seams) {
            let page = self.page(reading, &query, &mut progress.positions).await?;
            let hash = |memory: &v1::Memory| input::memory_id("id", &memory.id).map(|id| id.hash());
            let hashes: Vec<_> = page.memories.iter().map(hash).collect::<Result<_, _>>()?;
            let ids = Vec::from_iter(page.memories.iter().map(|memory| memory.id.clone()));
            Box::pin(self.prepare_removal(reading, &page.memories, request.purge)).await?;
            let targets = self.targets_of(reading, &hashes).await?;
            if request.purge {
                // Also before: a repetition cannot find the names of a memory that is gone.
                Box::pin(self.forget_unused_names(
                    reading,
                    (&targets, &hashes),
                    true,
                    &mut progress.positions,
                ))
                .await?;
                Box::pin(self.prepare_purge(reading, &ids, &spared)).await?;
                Box::pin(self.purge_code_facts(reading, &ids, &spared)).await?;
            }
            if !page.memories.is_empty() {
                self.detach_listed(reading, request, &hashes, progress)
                    .await?;
            }
            let mut repair = Repair::of_names(targets);
            repair.purge = request.purge;
            let intent = match !request.purge && page.memories.iter().any(has_marks) {
                true => self.intend(reading.space, &repair).await,
                false => Intent::default(),
            };
            Box::pin(self.forget_page(reading, request, &page.memories, progress)).await?;
            if request.purge {
                // Also after, for a consolidation that ran meanwhile. What has replaced a semantic
                // memory may pass the filter too.
                progress.missed |=
                    Box::pin(self.purge_semantics_of(reading, &ids, &spared)).await?;
                Box::pin(self.purge_other_chunks(reading, &page.memories, progress)).await?;
            }
            self.fulfil(reading, (repair, intent), &mut progress.positions)
                .await?;
            query.after = page.next;
            if page.next.is_none() && !std::mem::take(&mut progress.missed) {
                Box::pin(self.forget_past(reading, (request, &filter), progress)).await?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Forgets the listed memories, and takes them out of their semantic memories.
    async fn forget_page(
        &self,
        reading: &Reading<'_>,
        request: &v1::ForgetWhereRequest,
        listed: &[v1::Memory],
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        if request.purge {
            return self.forget_listed(reading, request, listed, progress).await;
        }
        let touched = Touched::removed(listed.iter().map(|it| it.id.clone()));
        // A repetition cannot find the memories that are gone.
        let mut intent = Intent::default();
        if reading.space.extensions.was_consolidated && !listed.is_empty() {
            let repair = Repair::of_chunks(Chunks::Touched(touched.clone()));
            intent = self.intend(reading.space, &repair).await;
        }
        self.forget_listed(reading, request, listed, progress)
            .await?;
        self.follow(reading, touched, &mut progress.positions)
            .await?;
        self.discard(&mut intent).await;
        Ok(())
    }

    /// Follows the last page, for what no listing shows.
    async fn forget_past(
        &self,
        reading: &Reading<'_>,
        (request, filter): (&v1::ForgetWhereRequest, &str),
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        let (asked, spared) = (Filter::parse(&request.filter), Spared::default());
        let asked = asked.map_err(InputError::from)?;
        let episodes = Box::pin(self.episodes_of_scope(reading, &asked)).await?;
        if !request.purge {
            let whole = self.base.space_with_id(reading.space.config.space)?;
            let whole = Reading::new(&whole, &Freshness::Linearizable, reading.deadline);
            let touched = Touched::removed(episodes);
            return self.follow(&whole, touched, &mut progress.positions).await;
        }
        Box::pin(self.purge_semantics_of(reading, &episodes, &spared)).await?;
        let former = self.former_memories(reading, filter, &spared).await?;
        Box::pin(self.purge_code_facts(reading, &former, &spared)).await?;
        let documents = self.with_parts(reading, former.clone(), progress).await?;
        Box::pin(self.purge_parts_of_absent(reading, documents, progress)).await?;
        Box::pin(self.purge_former(reading, &former, &spared, Expected::Anything)).await?;
        Box::pin(self.purge_earlier_versions(reading, filter)).await?;
        // The files may hold versions that history has not kept. Those of chunks and names may be on any partition.
        let scope = asked.scope().filter(|_| reading.space.text.is_none());
        let holders = reading.space.clone().narrowed_to(scope);
        let holders = Reading::new(&holders, &Freshness::Linearizable, reading.deadline);
        self.detach_listed(&holders, request, &[], progress).await
    }

    /// If the filter selects a whole scope: its episodes that semantic memories outside it stand for. They may
    /// neither exist nor be in history.
    async fn episodes_of_scope(
        &self,
        reading: &Reading<'_>,
        filter: &Filter,
    ) -> Result<Vec<String>, Failure> {
        let mut episodes = Vec::new();
        let Some(scope) = filter.scope().filter(|_| filter.is_whole_scope()) else {
            return Ok(episodes);
        };
        let mut note = |memory: v1::Memory| {
            let derivation = derivation_of(&memory);
            let sources = derivation.iter().flat_map(|it| it.sources());
            episodes.extend(
                sources
                    .map(ToString::to_string)
                    .filter(|it| scope.contains(it)),
            );
        };
        let whole = self.base.space_with_id(reading.space.config.space)?;
        if whole.config.dimension > 0 {
            let whole = Reading::new(&whole, &Freshness::Linearizable, reading.deadline);
            let mixed = format!(
                "{} and not property.engram.within = {WITHIN_SCOPES:?}",
                semantic_filter()
            );
            self.visit_matches(&whole, &mixed, &mut note).await?;
        }
        Ok(episodes)
    }

    /// A document goes whole, even if only its first chunk has passed the filter.
    async fn purge_other_chunks(
        &self,
        reading: &Reading<'_>,
        listed: &[v1::Memory],
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        let (mut documents, mut short) = (Vec::new(), Vec::new());
        for memory in listed.iter().filter(|it| is_first_chunk(it)) {
            match is_part_of_document(memory) {
                true => documents.push(memory.id.clone()),
                false => short.push(memory.id.clone()),
            }
        }
        documents.extend(self.with_parts(reading, short, progress).await?);
        Box::pin(self.purge_parts_of_absent(reading, documents, progress)).await
    }

    /// Those of the memories that may have later chunks in history or in a branch. Each filter for their
    /// chunks costs a scan, so for many memories one survey is cheaper.
    async fn with_parts(
        &self,
        reading: &Reading<'_>,
        mut ids: Vec<String>,
        progress: &mut Progress,
    ) -> Result<Vec<String>, Failure> {
        if reading.space.text.is_none() {
            return Ok(Vec::new());
        }
        if progress.chunked.is_none() && chunk_filters(ids.iter().map(String::as_str)).len() > 1 {
            progress.chunked = Some(Box::pin(self.chunked_documents(reading)).await?);
        }
        if let Some(chunked) = &progress.chunked {
            ids.retain(|id| chunked.contains(&MemoryHash::of(id)));
        }
        Ok(ids)
    }

    async fn purge_parts_of_absent(
        &self,
        reading: &Reading<'_>,
        mut documents: Vec<String>,
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        let (spared, positions) = (Spared::default(), &mut progress.positions);
        let kept = self
            .base
            .existing(reading, documents.clone(), positions)
            .await?;
        documents.retain(|id| !kept.contains(id));
        let purged = Box::pin(self.purge_parts(reading, &documents, &spared, positions)).await?;
        progress.forgotten += purged;
        Ok(())
    }

    async fn detach_listed(
        &self,
        reading: &Reading<'_>,
        request: &v1::ForgetWhereRequest,
        memories: &[MemoryHash],
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        let detaching = Detaching {
            space: reading.space,
            requester: self.base.requester(None)?,
            targets: memories.iter().copied().collect(),
            purge: request.purge,
            deadline: reading.deadline,
        };
        progress.detached += self
            .graph
            .detach(&detaching, &mut progress.positions)
            .await?;
        Ok(())
    }

    async fn forget_listed(
        &self,
        reading: &Reading<'_>,
        request: &v1::ForgetWhereRequest,
        memories: &[v1::Memory],
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        let mut ops = Vec::new();
        for (index, memory) in (0..).zip(memories) {
            let forget = input::forget(&memory.id, Some(memory.version), request.purge)?;
            ops.push((index, Op::Forget(forget)));
        }
        let requester = self.base.requester(None)?;
        let writes = (by_home(reading.space, ops).into_iter()).map(|(place, ops)| {
            self.base
                .write_to(place, write_of(requester, ops), reading.deadline)
        });
        let mut failures = Vec::new();
        for written in join_all(writes).await {
            let Ok(written) = written.map_err(|failure| failures.push(failure)) else {
                continue;
            };
            progress.positions.join(&written.positions);
            for (_, outcome) in written.outcomes {
                match outcome {
                    OpOutcome::Forgotten { existed } => progress.forgotten += u64::from(existed),
                    _ => progress.missed = true,
                }
            }
        }
        let is_unknown = |failure: &WriteError| matches!(failure, WriteError::Unknown { .. });
        match failures.into_iter().max_by_key(is_unknown) {
            Some(failure) => Err(failure.into()),
            None => Ok(()),
        }
    }
}
