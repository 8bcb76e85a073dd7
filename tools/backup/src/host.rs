//! The program that runs a backup or a restore, and what it is told meanwhile.

use std::sync::Arc;

use engram_seams::Seams;

use crate::{BackupError, BackupId, Records};

#[derive(Clone)]
pub struct Host {
    pub seams: Seams,
    pub observe: Arc<dyn Fn(Event) + Send + Sync>,
}

pub enum Event {
    /// A step begins, with its number of items if that is known. Steps do not overlap.
    Step(&'static str, Option<u64>),
    Progress(Records),
    StepEnded,
    Warning(String),
    /// A follower could not write a full backup, and will try again.
    NotRenewed(BackupError),
    /// A follower has written its first moment on this base, for so many spaces and branches.
    Following {
        base: BackupId,
        lines: usize,
        current_millis: u64,
    },
}

/// Ends when it is dropped.
pub(crate) struct Step<'a>(&'a Host);

impl Host {
    pub(crate) fn step(&self, name: &'static str, total: Option<u64>) -> Step<'_> {
        (self.observe)(Event::Step(name, total));
        Step(self)
    }

    pub(crate) fn warn(&self, message: impl Into<String>) {
        (self.observe)(Event::Warning(message.into()));
    }
}

impl Step<'_> {
    pub fn inc(&self, count: u64) {
        (self.0.observe)(Event::Progress(Records::Came(count)));
    }
}

impl Drop for Step<'_> {
    fn drop(&mut self) {
        (self.0.observe)(Event::StepEnded);
    }
}
