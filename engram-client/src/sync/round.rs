//! One sync: the check-in, then the pages of a push and of a pull.

mod documents;
mod purges;
mod successors;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use engram_types::device_sync::{
    DeviceRead, Fetch, HubRead, Page, Pending, Places, Pull, Push, Pushed, PushedMemory, Receive,
    Received, SyncCommand, SyncOutcome, Tick, Ticks, Verdict, VersionVector,
};
use engram_types::limits::sync_page_items_max;
use engram_types::model::{EdgeKey, MemoryHash};
use futures::FutureExt as _;
use futures::future::{OptionFuture, try_join, try_join3};

use self::documents::Change;
pub(super) use self::documents::{CONTESTED_MAX, settle};
use self::successors::Unsent;
use super::calls::Method;
use super::link::{Link, Linked};
use super::rejoin::Comparison;
use super::{DeviceSync, SyncProgress, SyncReport};
use crate::client::Client;
use crate::error::{Error, ErrorKind};
use crate::machine::Source;
use crate::memories::SpaceClient;

/// How often a push starts again for what its own merges have changed. The next sync takes the rest.
const PASSES_MAX: usize = 8;
/// Finished pushes that a device keeps for its next pull. That of an older one is pulled back.
const OWN_PUSHES_KEPT: usize = 32;
/// Check-ins that begin one sync; each further one follows a change of identity or of the token.
const CHECK_INS_MAX: usize = 16;

/// What the hub has made of a device's token.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Token {
    Replaced,
    /// Another process on the directory has replaced it meanwhile.
    Outdated,
    /// The hub has another one, so one of the two sides is an older copy.
    Refused,
}

/// Which of the pending changes a push sends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    /// All but the first chunks of documents that were purged and added again.
    BeforeRecreated,
    /// The tombstones of purged memories.
    Purges,
    /// The tombstones that leave the hub's documents whole.
    Removals,
}

pub(super) struct Round<'a> {
    sync: &'a DeviceSync,
    hub: SpaceClient,
    linked: Linked,
    /// The pushes of this round that are finished, and not yet passed by a pull.
    own_pushes: Vec<u64>,
    has_pushed: bool,
    /// Where a finished pull ended, and the pushes that it has passed.
    pulled: Option<(Places, Vec<u64>)>,
    /// The pending changes that may be of documents.
    changed: BTreeMap<MemoryHash, Change>,
    /// Contested documents for which the registration has no room.
    unnoted: Mutex<BTreeSet<MemoryHash>>,
    unsent: Unsent,
    /// The device's successors of semantic memories, with the time of their creation.
    successors: BTreeMap<MemoryHash, u64>,
    /// Documents that lack chunks after a conflict.
    incomplete: Vec<String>,
    report: SyncReport,
}

/// What the device has to learn from the hub's answer to one page.
#[derive(Default)]
struct Answered {
    receive: Receive,
    fetch: Fetch,
    /// The last pushed operation of each association.
    acknowledged: BTreeMap<EdgeKey, Tick>,
    /// The page had a forget, whose removals of associations wait for the answer.
    has_forget: bool,
}

impl<'a> Round<'a> {
    pub async fn begin(sync: &'a DeviceSync, hub: &Client) -> Result<Self, Error> {
        let linked = Linked::read(&sync.space).await?;
        let mut round = Self {
            sync,
            hub: hub.space(linked.link.remote_space.clone()),
            linked,
            own_pushes: Vec::new(),
            has_pushed: false,
            pulled: None,
            changed: BTreeMap::new(),
            unnoted: Mutex::default(),
            unsent: Unsent::default(),
            successors: BTreeMap::new(),
            incomplete: Vec::new(),
            report: SyncReport::default(),
        };
        for _ in 0..CHECK_INS_MAX {
            if Box::pin(round.check_in()).await? {
                return Ok(round);
            }
        }
        Err(Error::protocol(
            "the hub takes every identity of this device for a copy",
        ))
    }

    fn source(&self) -> &'a Source {
        &self.sync.space.client.inner.source
    }

    /// False if it has to be repeated: the device has a new identity, or another process has checked in.
    async fn check_in(&mut self) -> Result<bool, Error> {
        let token = match self.replace_token().await {
            Err(error) if error.code == "UNKNOWN_DEVICE" => {
                if !self.comparison().knows_namesake().await? {
                    return Err(error);
                }
                return self.comparison().readmit().await.map(|()| false);
            }
            token => token?,
        };
        if token == Token::Refused {
            let pushed = Box::pin(self.comparison().run()).await?;
            self.report.pushed_edges += pushed;
            let (source, refused) = (self.source(), self.linked.link.device);
            let renew = |link: &mut Link| {
                if link.device == refused {
                    link.take_new_identity(source);
                    (link.places, link.own_pushes) = Default::default();
                }
            };
            self.linked.change(&self.sync.space, renew).await?;
            self.report.has_new_identity = true;
        }
        Ok(token == Token::Replaced)
    }

    fn comparison(&self) -> Comparison<'_> {
        Comparison {
            space: &self.sync.space,
            hub: &self.hub,
            linked: &self.linked,
        }
    }

    async fn replace_token(&mut self) -> Result<Token, Error> {
        let (space, fresh) = (&self.sync.space, self.source().random());
        let propose = |link: &mut Link| {
            if link.next_token == 0 {
                link.next_token = fresh;
            }
        };
        self.linked.change(space, propose).await?;
        let link = &self.linked.link;
        let (lineage, device, call) = (link.lineage, link.device, link.check_in());
        if !link.is_ready {
            let command = SyncCommand::BecomeDevice { lineage, device };
            while space.write_device(&command).await? == SyncOutcome::Again {}
        }
        let outcome: SyncOutcome = self
            .hub
            .exchange(Method::CheckIn, &(&self.linked.model, &call))
            .await?;
        if outcome != SyncOutcome::Done {
            self.linked = Linked::read(space).await?;
            return Ok(match self.linked.link.next_token == call.next_token {
                true => Token::Refused,
                false => Token::Outdated,
            });
        }
        let confirm = |link: &mut Link| {
            if link.next_token == call.next_token {
                (link.token, link.next_token, link.is_ready) = (call.next_token, 0, true);
            }
        };
        self.linked.change(space, confirm).await?;
        Ok(Token::Replaced)
    }

    /// Comes between an answer of the hub and its use. A copy of the hub that lacks what the answer says
    /// then also lacks the device's token.
    async fn seal(&mut self, answered: &Answered) -> Result<(), Error> {
        let is_empty = answered.receive == Receive::default() && answered.fetch.is_empty();
        if is_empty || Box::pin(self.replace_token()).await? != Token::Refused {
            return Ok(());
        }
        let message =
            "the hub was restored during the sync, or a copy of this directory has synced";
        let mut error = Error::new(ErrorKind::Unavailable, "UNAVAILABLE", message);
        error.retryable = true;
        Err(error.with_hint("sync again"))
    }

    pub async fn push(&mut self) -> Result<(), Error> {
        match Box::pin(self.push_all()).await {
            // The hub refuses a page as a whole, so the removals that would make room have not arrived.
            Err(error) if matches!(error.code.as_str(), "QUOTA_EXCEEDED" | "DISK_FULL") => {
                let before = self.report.pushed_memories;
                Box::pin(self.push_passes(Scope::Removals)).await?;
                if self.report.pushed_memories == before {
                    return Err(error);
                }
                Box::pin(self.push_all()).await
            }
            outcome => outcome,
        }
    }

    async fn push_all(&mut self) -> Result<(), Error> {
        // The hub purges the chunks that it has of such a document, so the new ones must be there first.
        if Box::pin(self.pull_purges()).await? {
            Box::pin(self.push_passes(Scope::BeforeRecreated)).await?;
        }
        self.push_passes(Scope::All).await?;
        self.has_pushed = true;
        Ok(())
    }

    async fn push_passes(&mut self, scope: Scope) -> Result<(), Error> {
        let (id, mut ticks) = (self.source().random(), Ticks::new());
        let pushed = |report: &SyncReport| report.pushed_memories + report.pushed_edges;
        let before = pushed(&self.report);
        for _ in 0..PASSES_MAX {
            if !Box::pin(self.push_pending((id, scope), &mut ticks)).await? {
                break;
            }
        }
        if pushed(&self.report) > before {
            self.own_pushes.push(id);
        }
        Ok(())
    }

    /// Each page is sent while the device reads the next, and applies the answer to the one before. Says
    /// whether that has queued changes again.
    async fn push_pending(
        &mut self,
        (id, scope): (u64, Scope),
        ticks: &mut Ticks,
    ) -> Result<bool, Error> {
        let stored = &self.linked.stored;
        let (total, mut done) = (stored.pending_memories + stored.pending_edges, 0);
        let (mut answered, mut has_requeued) = (Answered::default(), false);
        let (mut page, mut next) = self.pending(ticks).await?;
        loop {
            scope.narrow(&mut page);
            if scope == Scope::Removals {
                Box::pin(self.keep_documents_whole(&mut page)).await?;
            }
            let count = page.memories.len() + page.edges.len();
            let reading = OptionFuture::from(page.has_more.then(|| self.pending(&next)));
            let all = try_join3(
                self.send(id, page),
                self.apply(answered),
                reading.map(Option::transpose),
            );
            let ((sent, pushed), received, ahead) = Box::pin(all).await?;
            (*ticks, answered, done) = (next, sent, done + count as u64);
            has_requeued |=
                self.note(&received) || !answered.receive.wanted.is_empty() || answered.has_forget;
            self.seal(&answered).await?;
            self.report.pushed_edges += (count - pushed.verdicts.len()) as u64;
            for (_, verdict) in pushed.verdicts {
                self.report.pushed_memories +=
                    u64::from(matches!(verdict, Verdict::Accept | Verdict::Unchanged));
                self.report.stale += u64::from(verdict == Verdict::Stale);
            }
            let total = total.max(done);
            (self.sync.on_progress)(SyncProgress::Pushing { done, total });
            let Some(ahead) = ahead else {
                let received = self.apply(answered).await?;
                return Ok(self.note(&received) || has_requeued);
            };
            (page, next) = ahead;
        }
    }

    async fn pending(&self, ticks: &Ticks) -> Result<(Pending, Ticks), Error> {
        let read = DeviceRead::Pending(ticks.clone());
        self.sync.space.read_device(&read).await
    }

    async fn send(&self, id: u64, page: Pending) -> Result<(Answered, Pushed), Error> {
        let (mut answered, mut push) = (Answered::default(), Push::default());
        if page.memories.is_empty() && page.edges.is_empty() {
            return Ok((answered, Pushed::default()));
        }
        (push.device, push.id) = (self.linked.link.device, id);
        (push.memories, push.edges) = (page.memories, page.edges);
        Box::pin(self.count_copies_once(&mut push.edges)).await?;
        let pushed: Pushed = self
            .hub
            .exchange(Method::Push, &(&self.linked.model, &push))
            .await?;
        let verdicts = BTreeMap::from_iter(pushed.verdicts.iter().copied());
        for state in push.memories.into_iter().map(|memory| memory.state) {
            let (hash, slot) = (state.hash, state.slot);
            answered.has_forget |= state.image.is_none();
            match verdicts.get(&hash).ok_or_else(|| Error::unfit("a push"))? {
                Verdict::Accept | Verdict::Unchanged => {
                    answered
                        .receive
                        .accepted
                        .push((hash, slot, state.version.vector));
                }
                Verdict::NeedsBody => answered.receive.wanted.push((hash, slot)),
                _ => {
                    answered.fetch.memories.push((hash, slot));
                    // A device that links the winning text without the hub's links would add them again.
                    let links = state.document().map(|_| ((hash, None), slot));
                    answered.fetch.sources.extend(links);
                }
            }
        }
        for op in push.edges {
            if answered
                .acknowledged
                .insert(op.key.clone(), op.id.tick)
                .is_none()
            {
                answered.fetch.edges.push((op.key, op.slot));
            }
        }
        Ok((answered, pushed))
    }

    async fn read_hub(&self, read: HubRead) -> Result<(Page, Places, bool), Error> {
        let call = (self.linked.link.device, &self.linked.model, read);
        self.hub.exchange(Method::Pull, &call).await
    }

    /// The hub's states, whatever the device's filter.
    async fn fetch(&self, mut wanted: Fetch) -> Result<Page, Error> {
        let mut found = Page::default();
        while !wanted.is_empty() {
            let mut fetch = Fetch::default();
            let rest = |all: usize| all.saturating_sub(sync_page_items_max() / 2);
            fetch.memories = wanted.memories.split_off(rest(wanted.memories.len()));
            fetch.edges = wanted.edges.split_off(rest(wanted.edges.len()));
            let (page, ..) = self.read_hub(HubRead::Fetch(fetch)).await?;
            found.memories.extend(page.memories);
            found.edges.extend(page.edges);
            wanted.append(page.rest);
        }
        Ok(found)
    }

    /// Applies an answer, and all that the device has to fetch because of it.
    async fn apply(&self, answered: Answered) -> Result<Received, Error> {
        let Answered {
            mut receive,
            mut fetch,
            acknowledged,
            ..
        } = answered;
        let (link, mut total) = (&self.linked.link, Received::default());
        loop {
            let brings_states = !receive.memories.is_empty() || !receive.edges.is_empty();
            if !brings_states && !fetch.is_empty() {
                fetch.filter.clone_from(&link.filter);
                let (mut page, ..) = self.read_hub(HubRead::Fetch(fetch)).await?;
                Box::pin(self.add_names(&mut page)).await?;
                let tick = |key: &EdgeKey| acknowledged.get(key).copied().unwrap_or(0);
                for edge in page.edges {
                    let tick = tick(&edge.key);
                    receive.edges.push((edge, tick));
                }
                (receive.memories, fetch) = (page.memories, page.rest);
            }
            if receive != Receive::default() {
                (receive.lineage, receive.policy) = (link.lineage, link.policy.clone());
                Box::pin(self.note_contested(&receive.memories)).await?;
                receive.has_filter = !link.filter.is_empty();
                let command =
                    SyncCommand::Receive(self.linked.model.clone(), std::mem::take(&mut receive));
                let SyncOutcome::Received(mut received) =
                    self.sync.space.write_device(&command).await?
                else {
                    return Err(Error::unfit("the changes of a sync"));
                };
                fetch.memories.append(&mut received.incomplete);
                total.add(received);
            }
            if fetch.is_empty() {
                return Ok(total);
            }
        }
    }

    /// Says whether the device may have made changes of its own.
    fn note(&mut self, received: &Received) -> bool {
        self.report.pulled_memories += received.memories;
        self.report.pulled_edges += received.edges;
        self.report.merged += received.merged;
        self.report.resolved += received.resolved;
        received.merged + received.resolved > 0
    }

    /// Each page is read while the device applies the one before. Says whether the device has merged any.
    pub async fn pull(&mut self) -> Result<bool, Error> {
        Box::pin(self.push_purges()).await?;
        let (link, mut pull) = (&self.linked.link, Pull::default());
        pull.filter.clone_from(&link.filter);
        pull.own_pushes = [&link.own_pushes[..], &self.own_pushes].concat();
        let mut next = self
            .read_hub(HubRead::Pull(pull.clone(), link.places.clone()))
            .await?;
        let (mut done, mut has_merged) = (0, false);
        if next.2 {
            has_merged = Box::pin(self.pull_forgets()).await?;
        }
        loop {
            let (page, places, has_more) = next;
            done += (page.memories.len() + page.edges.len()) as u64;
            let mut answered = Answered::default();
            (answered.receive.memories, answered.fetch) = (page.memories, page.rest);
            answered
                .receive
                .edges
                .extend(page.edges.into_iter().map(|edge| (edge, 0)));
            self.seal(&answered).await?;
            let ahead = async {
                match has_more {
                    true => self
                        .read_hub(HubRead::Pull(pull.clone(), places.clone()))
                        .await
                        .map(Some),
                    false => Ok(None),
                }
            };
            let (received, ahead) = Box::pin(try_join(self.apply(answered), ahead)).await?;
            has_merged |= self.note(&received);
            (self.sync.on_progress)(SyncProgress::Pulling { done });
            let Some(ahead) = ahead else {
                self.own_pushes.clear();
                self.pulled = Some((places, pull.own_pushes));
                return Ok(has_merged);
            };
            let advance = |link: &mut Link| link.places.clone_from(&places);
            self.linked.change(&self.sync.space, advance).await?;
            next = ahead;
        }
    }

    /// Applies the hub's forgets of memories that the device has changed. In a pull of several pages, the removal of
    /// the associations to such a memory could otherwise come first. Says whether the device has merged any.
    async fn pull_forgets(&mut self) -> Result<bool, Error> {
        let (mut has_merged, mut edited, mut ticks) = (false, Vec::new(), Some(Ticks::new()));
        while let Some(after) = ticks {
            let (page, next) = self.pending(&after).await?;
            for PushedMemory { state, base } in page.memories {
                if state.image.is_some() && base != VersionVector::default() {
                    edited.push((state.hash, state.slot));
                }
            }
            ticks = page.has_more.then_some(next);
        }
        for part in edited.chunks(sync_page_items_max()) {
            let fetch = Fetch {
                memories: part.to_vec(),
                ..Fetch::default()
            };
            let mut answered = Answered::default();
            answered.receive.memories = self.fetch(fetch).await?.memories;
            (answered.receive.memories).retain(|it| it.image.is_none() && it.purge().is_none());
            self.seal(&answered).await?;
            let received = Box::pin(self.apply(answered)).await?;
            has_merged |= self.note(&received);
        }
        Ok(has_merged)
    }

    /// As of [`Self::settle_documents`]. The associations to a memory that has won against a forget wait for a further push.
    pub fn has_pending_edges(&self) -> bool {
        self.linked.stored.pending_edges > 0
    }

    pub async fn finish(mut self) -> Result<SyncReport, Error> {
        let now = Some(self.source().wall_millis());
        let record = |link: &mut Link| {
            if let Some((places, passed)) = &self.pulled {
                (link.places, link.pulled_millis) = (places.clone(), now);
                link.own_pushes.retain(|push| !passed.contains(push));
            }
            link.own_pushes.extend(&self.own_pushes);
            let surplus = link.own_pushes.len().saturating_sub(OWN_PUSHES_KEPT);
            link.own_pushes.drain(..surplus);
            if self.has_pushed {
                link.pushed_millis = now;
            }
        };
        self.linked.change(&self.sync.space, record).await?;
        self.report.conflicts = Linked::read_any(&self.sync.space).await?.stored.conflicts;
        if !self.incomplete.is_empty() {
            return Err(documents::lacking_chunks(&self.incomplete));
        }
        self.report.duplicates = Box::pin(self.duplicates()).await?;
        Ok(self.report)
    }

    /// Those of the device, and those of the hub if a push may have added some that the device does not have.
    async fn duplicates(&self) -> Result<Vec<String>, Error> {
        let mut found = BTreeSet::from_iter(self.sync.space.duplicates().await?);
        let has_all = self.pulled.is_some() && self.linked.link.filter.is_empty();
        if !has_all && self.report.pushed_memories + self.report.pushed_edges > 0 {
            found.extend(self.hub.duplicates().await?);
        }
        Ok(found.into_iter().collect())
    }
}
