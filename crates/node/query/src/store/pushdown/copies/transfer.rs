//! What the node of a partition sends for a copy, and the task that fetches the copies of a snapshot.

use std::sync::Arc;
use std::time::Duration;

use engram_api::base::token::Freshness;
use engram_api::base::views::View;
use engram_cluster::routing::Deadline;
use engram_core::partition::{CopyBuilder, CopyLayout, CopyMark};
use engram_core::planted;
use engram_core::transaction::schema_hash;
use engram_cypher::Result;
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedSemaphorePermit;

use super::part::PartCopy;
use crate::link::{Link, Owner};
use crate::store::EngineStore;
use crate::store::pushdown::exchange::ask_one;
use crate::store::pushdown::messages::{Answer, Layout, Question};
use crate::store::pushdown::packing::Blob;

/// A statement runs as fragments if a copy lacks more changes, or more bytes of them.
const COPY_LAG_MAX: planted::Limit = planted::limit(8 << 10, 32);
const COPY_CHANGES_BYTES_MAX: planted::Limit = planted::limit(2 << 20, 8 << 10);
const COPY_PAGE_BYTES_MAX: planted::Limit = planted::limit(4 << 20, 8 << 10);
const COPY_TIME_MAX: Duration = Duration::from_secs(120);

#[derive(Clone, Serialize, Deserialize)]
pub enum CopyQuestion {
    Layout,
    Page(usize),
    /// For a statement, which does not wait for many.
    Changes(CopyMark),
    NextChanges(CopyMark),
}

/// A partition declines a copy that it cannot continue.
#[derive(Serialize, Deserialize)]
pub enum CopyAnswer {
    Layout(CopyLayout),
    Page(Blob),
    Changes(Changes),
    FarBehind,
}

#[derive(Serialize, Deserialize)]
pub struct Changes {
    pub rows: Blob,
    /// The digest of the space's schema.
    pub schema: Option<u128>,
    pub has_id_properties: bool,
}

impl EngineStore {
    /// For a store of one part.
    pub(in crate::store::pushdown) fn answer_copy(
        &self,
        question: &CopyQuestion,
        parts_per_node: usize,
    ) -> Result<Answer> {
        let snapshot = self.snapshot();
        let (part, draw) = (&snapshot.parts[0], || {
            u128::from_le_bytes(self.link.seams().random_id()) as u64
        });
        let (view, fail) = (part.view().ok_or_else(|| self.unfit())?, |it| {
            self.link.fail(part.unreadable(&it))
        });
        let Some(source) = view.copy_source(draw).map_err(fail)? else {
            return Ok(Answer::Declined);
        };
        Ok(Answer::Copy(match question {
            CopyQuestion::Layout => CopyAnswer::Layout(source.layout()),
            CopyQuestion::Page(position) => {
                CopyAnswer::Page(Blob(source.page(*position, COPY_PAGE_BYTES_MAX.get())))
            }
            CopyQuestion::Changes(mark) if source.lag(mark) > Some(COPY_LAG_MAX.get()) => {
                CopyAnswer::FarBehind
            }
            CopyQuestion::Changes(mark) | CopyQuestion::NextChanges(mark) => {
                if source.lag(mark).is_none() {
                    return Ok(Answer::Declined);
                }
                let rows = source.changes(mark, COPY_CHANGES_BYTES_MAX.get() / parts_per_node);
                let Some(rows) = rows.map_err(fail)? else {
                    return Ok(Answer::Declined);
                };
                CopyAnswer::Changes(Changes {
                    rows: Blob(rows),
                    schema: view.schema_digest(schema_hash(None)).map_err(fail)?,
                    has_id_properties: view.has_id_properties(),
                })
            }
        }))
    }

    /// Starts a task that brings a copy of each part on another node to the snapshot. No statement waits for it.
    pub(super) fn fetch_copies(&self, permit: OwnedSemaphorePermit) {
        let (snapshot, call) = (self.snapshot(), &self.link.call);
        let Ok((layout, _)) = self.layout(false) else {
            return;
        };
        let (views, known) = (
            Vec::from_iter(snapshot.views().cloned()),
            snapshot.copies.lock().clone(),
        );
        let (deadline, space) = (
            Deadline::after(self.link.seams(), COPY_TIME_MAX),
            snapshot.space.config.space,
        );
        let owner = (&call.caller, Owner::Remote(call.tenant));
        let (link, cancel) = Link::new(&call.services, ("", &Freshness::Stale), owner, deadline);
        self.link.seams().spawn("copy-fetch", async move {
            let _held = (permit, cancel);
            for (part, view) in views.iter().enumerate().filter(|it| it.1.local().is_none()) {
                let fetch = Fetch {
                    link: &link,
                    layout: &layout,
                    views: &views,
                    part,
                };
                let Some(copy) = Box::pin(fetch.whole(known.get(view.place.id).cloned())).await
                else {
                    return;
                };
                (link.queries().copies).offer(link.seams(), space, (view.place.id, copy));
            }
        });
    }
}

struct Fetch<'a> {
    link: &'a Link,
    layout: &'a Layout,
    views: &'a [View],
    part: usize,
}

impl Fetch<'_> {
    /// `None` after any failure. Statements then go on as fragments.
    async fn ask(&self, question: CopyQuestion) -> Option<CopyAnswer> {
        self.views.iter().for_each(View::renew);
        match ask_one(
            self.link,
            self.layout,
            (self.part, Question::Copy(question)),
        )
        .await?
        {
            Answer::Copy(answer) => Some(answer),
            _ => None,
        }
    }

    async fn base(&self) -> Option<Arc<PartCopy>> {
        let CopyAnswer::Layout(layout) = self.ask(CopyQuestion::Layout).await? else {
            return None;
        };
        let mut builder = CopyBuilder::new(layout);
        while let Some(position) = builder.wanted() {
            match self.ask(CopyQuestion::Page(position)).await? {
                CopyAnswer::Page(page) if !page.0.is_empty() => builder.take(&page.0),
                _ => return None,
            }
        }
        let columns = self.link.seams().blocking(move || builder.finish()).await?;
        metrics::counter!("engram_query_copied_bytes_total").increment(columns.bytes() as u64);
        Some(Arc::new(PartCopy::new(columns)))
    }

    async fn whole(&self, known: Option<Arc<PartCopy>>) -> Option<Arc<PartCopy>> {
        let (seams, summary) = (self.link.seams(), self.views[self.part].summary);
        let mut copy = match known {
            Some(copy) => copy,
            None => self.base().await?,
        };
        loop {
            let question = CopyQuestion::NextChanges(copy.columns.mark().clone());
            let CopyAnswer::Changes(changes) = self.ask(question).await? else {
                return None;
            };
            let now = seams.clock.monotonic();
            copy = Arc::new(
                seams
                    .blocking(move || copy.advanced(&changes, (&summary, now)))
                    .await?,
            );
            if copy.columns.is_whole() {
                return Some(copy);
            }
        }
    }
}
