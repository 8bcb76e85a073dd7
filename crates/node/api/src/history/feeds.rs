//! Reads the change feed of a partition for its watchers. Those that have caught up and ask the same
//! share each read; one that is behind reads by itself.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::HistoryQuestion;
use engram_core::history::{Anchor, Position};
use engram_core::types::PartitionId;
use engram_proto::v1;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;

use super::HistoryRoom;
use crate::WAIT_DEFAULT;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

/// A feed that has caught up pauses this long, so that a busy partition sends pages, not single changes.
const PAGE_PAUSE: Duration = Duration::from_millis(25);
/// How often a feed confirms with the leader that its replica is not cut off, and tells the clients.
const CONFIRM_PERIOD: Duration = Duration::from_secs(5);
/// Pages kept for watchers that are still sending an earlier one.
const PAGES_KEPT: usize = 4;

/// The partition, the filter, and whether embeddings are sent.
type FeedKey = (PartitionId, String, bool);

/// A position, and what ties it to this history.
type Place = (Position, Option<Anchor>);

/// The feeds that have watchers on this node.
#[derive(Default)]
pub struct Feeds(Mutex<BTreeMap<FeedKey, Weak<Feed>>>);

struct Feed {
    source: Arc<Source>,
    recent: Mutex<Recent>,
}

struct Source {
    services: HistoryRoom,
    space: Arc<SpaceRecord>,
    place: PartitionRecord,
    key: FeedKey,
}

/// Any watcher can drive it, so one whose client has stopped reading holds up nobody.
/// `None` after a failure: each watcher then reads by itself, and gets its own error.
type SharedRead = Shared<BoxFuture<'static, Option<Arc<Page>>>>;

#[derive(Default)]
struct Recent {
    pages: VecDeque<Arc<Page>>,
    reading: Option<(Position, SharedRead)>,
}

/// Where a read left off.
#[derive(Clone, Copy)]
struct Progress {
    position: Position,
    anchor: Option<Anchor>,
    confirmed_at: Duration,
    is_caught_up: bool,
    had_changes: bool,
}

struct Page {
    from: Position,
    changes: Vec<v1::Change>,
    end: Progress,
}

/// Whether the changes after `position` can be picked from a page that begins at `from`.
fn can_enter(from: Position, position: Position) -> bool {
    from == position || from < position && position.skip == 0
}

impl Source {
    async fn read(&self, start: Progress) -> Result<Page, Failure> {
        let (router, from) = (self.services.base.router(), start.position);
        let clock = &router.seams().clock;
        if start.is_caught_up && start.had_changes {
            clock.sleep(PAGE_PAUSE).await;
        }
        let confirms = clock.monotonic().saturating_sub(start.confirmed_at) >= CONFIRM_PERIOD;
        let freshness = match confirms {
            true => Freshness::Linearizable,
            false => Freshness::Session(Positions::written(self.place.id, from.sequence)),
        };
        let reading = Reading::new(&self.space, &freshness, router.deadline(WAIT_DEFAULT));
        let question = HistoryQuestion::Changes {
            after: from,
            filter: self.key.1.clone(),
            with_embedding: self.key.2,
        };
        let waits_beyond = (start.is_caught_up && !confirms).then_some(from.sequence);
        let asked =
            (self.services.base).ask_history(&reading, self.place, (&question, waits_beyond));
        let ((position, has_more), answer): ((Position, bool), _) = asked.await?;
        let mut anchor = start.anchor;
        if position != from {
            let (partition, deadline) = ((&*self.space, self.place), router.deadline(WAIT_DEFAULT));
            let asked = self
                .services
                .base
                .anchors_at(partition, vec![position], deadline);
            anchor = asked.await?.pop().flatten();
        }
        let end = Progress {
            position,
            anchor,
            confirmed_at: match confirms {
                true => clock.monotonic(),
                false => start.confirmed_at,
            },
            is_caught_up: !has_more,
            had_changes: !answer.changes.is_empty(),
        };
        let changes = answer.changes;
        Ok(Page { from, changes, end })
    }
}

impl Feed {
    /// The shared page that continues from `start`, unless the other watchers are too far ahead.
    async fn shared_page(self: &Arc<Self>, start: Progress) -> Option<Arc<Page>> {
        let position = start.position;
        let read = {
            let mut recent = self.recent.lock();
            let is_done = |(_, read): &mut (Position, SharedRead)| read.peek().is_some();
            if let Some((_, read)) = recent.reading.take_if(is_done) {
                recent.pages.extend(read.peek().cloned().flatten());
                let kept = PAGES_KEPT * usize::from(Arc::strong_count(self) > 1);
                let surplus = recent.pages.len().saturating_sub(kept);
                recent.pages.drain(..surplus);
            }
            let continues =
                |page: &&Arc<Page>| can_enter(page.from, position) && position < page.end.position;
            if let Some(page) = recent.pages.iter().find(continues) {
                return Some(Arc::clone(page));
            }
            if (recent.pages.back()).is_some_and(|last| position < last.end.position) {
                return None;
            }
            let (from, read) = recent.reading.get_or_insert_with(|| {
                let source = Arc::clone(&self.source);
                let read = async move { source.read(start).await.ok().map(Arc::new) };
                (position, read.boxed().shared())
            });
            can_enter(*from, position).then(|| read.clone())?
        };
        read.await
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        let Source { services, key, .. } = &*self.source;
        let mut feeds = services.state.feeds.0.lock();
        if feeds.get(key).is_some_and(|feed| feed.strong_count() == 0) {
            feeds.remove(key);
        }
    }
}

/// One watcher's place in the feed of one partition.
pub(super) struct Follower {
    feed: Arc<Feed>,
    progress: Progress,
    /// Not before a read of its own has caught up. So a shared page never shows it what was purged
    /// before the watch began.
    shares: bool,
}

impl Follower {
    /// The next changes and the position after them; none when the feed was only confirmed.
    pub async fn next(&mut self) -> Result<(PartitionId, Place, Vec<v1::Change>), Failure> {
        loop {
            let start = self.progress;
            let shared = match self.shares {
                true => self.feed.shared_page(start).await,
                false => None,
            };
            let changes = match shared {
                Some(page) => self.enter(&page),
                None => {
                    let page = self.feed.source.read(start).await?;
                    (self.progress, self.shares) = (page.end, page.end.is_caught_up);
                    page.changes
                }
            };
            if !changes.is_empty() || self.progress.confirmed_at > start.confirmed_at {
                let place = (self.progress.position, self.progress.anchor);
                return Ok((self.feed.source.place.id, place, changes));
            }
        }
    }

    fn enter(&mut self, page: &Page) -> Vec<v1::Change> {
        let Progress {
            position,
            anchor,
            confirmed_at,
            ..
        } = self.progress;
        self.progress = Progress {
            position: page.end.position.max(position),
            anchor: match page.end.position > position {
                true => page.end.anchor,
                false => anchor,
            },
            confirmed_at: page.end.confirmed_at.max(confirmed_at),
            ..page.end
        };
        let seen = (page.changes).partition_point(|it| it.sequence <= position.sequence.0);
        page.changes[seen..].to_vec()
    }
}

impl HistoryRoom {
    pub(super) fn follow(
        &self,
        space: &Arc<SpaceRecord>,
        place: PartitionRecord,
        request: &v1::WatchRequest,
        (position, anchor): Place,
    ) -> Follower {
        let key = (place.id, request.filter.clone(), request.with_embedding);
        let mut feeds = self.state.feeds.0.lock();
        let feed = feeds.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let source = Source {
                services: self.clone(),
                space: Arc::clone(space),
                place,
                key: key.clone(),
            };
            Arc::new(Feed {
                source: Arc::new(source),
                recent: Mutex::default(),
            })
        });
        feeds.insert(key, Arc::downgrade(&feed));
        let progress = Progress {
            position,
            anchor,
            confirmed_at: self.base.seams().clock.monotonic(),
            is_caught_up: false,
            had_changes: false,
        };
        Follower {
            feed,
            progress,
            shares: false,
        }
    }
}
