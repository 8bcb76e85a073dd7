//! Brings an index to the state of a snapshot. Each question does one step, so its statement can end in between and
//! leaves its progress to the job.

use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::shape::language;
use super::{
    Answer, ChangeLog, DECLARED_INDEX_LAG_MAX, Index, Language, Probe, Request, Shape, Shared,
    Version, Work,
};
use crate::partition::{GraphView, Partition, Published};
use crate::storage::StorageError;
use crate::transaction::SCHEMA_LABEL;
use crate::types::SlotRange;

/// The declared indexes as a snapshot holds them.
#[derive(Default)]
pub struct PinnedDeclared {
    /// `None` where no index can be declared yet. One that the transaction itself declares is its own.
    pub(super) pin: Option<Pin>,
    /// The versions that this snapshot has used, or builds for itself.
    own: Mutex<Vec<Arc<Version>>>,
}

pub(super) struct Pin {
    pub log: ChangeLog,
    pub shared: Arc<Shared>,
    owner: Weak<()>,
    is_past: bool,
    is_branch: bool,
    unsaved: Arc<AtomicU64>,
}

/// A version of the snapshot's state, or the answer for now.
type Outcome = Result<ControlFlow<Answer, Arc<Version>>, StorageError>;

impl Partition {
    pub(in crate::partition) fn pin_declared(&self, published: &Published) -> PinnedDeclared {
        let declared = &published.declared;
        // One of several partitions may still lack its copy of the schema.
        let may_have = published.state.slots != SlotRange::ALL
            || declared.is_on()
            || published.attributes.count_labelled(SCHEMA_LABEL) > 0;
        let pin = may_have.then(|| Pin {
            log: declared.log.clone(),
            shared: Arc::clone(&declared.shared),
            owner: Arc::downgrade(&declared.owner),
            is_past: self.past_states.is_past(),
            is_branch: published.history.settings.fork.is_some(),
            unsaved: self.checkpoints.counter(),
        });
        PinnedDeclared {
            pin,
            own: Mutex::default(),
        }
    }
}

impl Version {
    fn outgrows_memory(&self) -> bool {
        !self.is_ready() && self.resident_bytes() > self.bytes_max
    }
}

impl Pin {
    fn has_job(&self) -> bool {
        !self.is_past && self.owner.strong_count() > 0
    }

    pub fn is_too_large(&self, version: &Version) -> bool {
        (self.is_branch || !self.has_job()) && version.outgrows_memory()
    }

    pub fn count(&self, changes: u64) {
        self.unsaved.fetch_add(changes, Ordering::Relaxed);
    }

    pub fn begin(&self, view: &GraphView, shape: &Shape, bytes_max: usize) -> Version {
        Version {
            log: self.log.clone(),
            clean_upto: view.summary().sequence,
            ..Version::new(shape.clone(), bytes_max)
        }
    }

    /// Takes the shared version one step towards the snapshot, unless it is of a later state. Returns the latest one.
    pub fn advance(
        &self,
        index: &Index,
        view: &GraphView,
        language: &dyn Language,
    ) -> Result<Arc<Version>, StorageError> {
        let end = self.log.end();
        let lags = |it: &Version| it.log.end() < end || it.log.end() == end && !it.is_ready();
        let latest = index.latest();
        if !lags(&latest) {
            return Ok(latest);
        }
        let _advancing = index.advancing.lock();
        let latest = index.latest();
        if !lags(&latest) {
            return Ok(latest);
        }
        let moved = latest
            .moved_to(&self.log, &self.shared)
            .filter(|it| it.stale_count() <= DECLARED_INDEX_LAG_MAX.get());
        let moved = moved.unwrap_or_else(|| self.begin(view, &latest.shape, latest.bytes_max));
        let (next, changes) = moved.step(&view.logged_records(), language)?;
        view.check()?;
        let next = Arc::new(next);
        *index.latest.lock() = Arc::clone(&next);
        self.count(changes);
        Ok(next)
    }

    /// The version from which a snapshot goes on by itself.
    fn start(&self, view: &GraphView, request: &Request, language: &dyn Language) -> Outcome {
        let begin = || self.begin(view, &request.shape, request.bytes_max);
        let index = self.shared.get_or_insert(&request.shape, begin);
        Ok(match self.advance(&index, view, language)? {
            it if self.is_too_large(&it) => {
                self.shared.remove(&request.shape);
                Break(Answer::TooLarge)
            }
            it if it.log.end() == self.log.end() && !it.is_ready() => Break(Answer::Progressed),
            it if it.cursor.is_some() && self.has_job() => Break(Answer::Waiting),
            it => Continue(Arc::new(match it.moved_to(&self.log, &self.shared) {
                // What it shares with the partition does not count.
                Some(moved) => Version {
                    bytes_max: request.bytes_max.saturating_add(moved.resident_bytes()),
                    ..moved
                },
                None => begin(),
            })),
        })
    }
}

impl GraphView {
    /// May block. Answers with at most `page` hits.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn search_declared(
        &self,
        request: &Request,
        page: usize,
        work: Work<'_>,
    ) -> Result<Answer, StorageError> {
        let language = language().ok_or_else(|| StorageError::Read {
            family: "a declared index",
            reason: "the node is still starting; try again".into(),
        })?;
        // A version of the snapshot's own would keep the runs that are merged away.
        if request.probe == Probe::Build
            && let Some(pin) = self.declared.pin.as_ref().filter(|it| it.has_job())
        {
            return match pin.start(self, request, language)? {
                Continue(_) => pin.help_job(self, &request.shape),
                Break(answer) => Ok(answer),
            };
        }
        let version = match self.declared_version(request, language)? {
            Continue(version) => version,
            Break(answer) => return Ok(answer),
        };
        let answer = version.answer(request, page, language, work);
        self.check().map(|()| answer)
    }

    fn declared_version(&self, request: &Request, language: &dyn Language) -> Outcome {
        let mut own = self.declared.own.lock();
        let place = own.iter().position(|it| *it.shape == request.shape);
        let start = match (place, &self.declared.pin) {
            (Some(place), _) if own[place].is_ready() => {
                return Ok(Continue(Arc::clone(&own[place])));
            }
            (Some(place), _) => own.swap_remove(place),
            (None, Some(pin)) => match pin.start(self, request, language)? {
                Continue(version) => version,
                answer => return Ok(answer),
            },
            (None, None) => Arc::new(Version::new(request.shape.clone(), request.bytes_max)),
        };
        let (mut version, records) = (Arc::unwrap_or_clone(start), self.shown_records());
        if place.is_none() {
            let mut unlogged = records.unlogged_changes(&request.shape);
            unlogged.retain(|it| version.shape.follows(it) && version.contains(it));
            version.invalidate(&unlogged);
        }
        if !version.is_ready() {
            version = version.step(&records, language)?.0;
        }
        if version.outgrows_memory() {
            return Ok(Break(Answer::TooLarge));
        }
        let version = Arc::new(version);
        own.push(Arc::clone(&version));
        Ok(if version.is_ready() {
            Continue(version)
        } else {
            Break(Answer::Progressed)
        })
    }
}
