//! Restores a space with its tags and branches (ADR 0010). Each line goes through its states in order,
//! and gets a tag or a fork when the state is reached.
//!
//! What must hold: these steps remove records, so they run only in a space whose restore is unfinished.

pub(crate) mod delta;
mod plan;
mod writer;

use std::collections::{BTreeMap, BTreeSet};

use engram_client::{Client, SpaceClient, types as v1};

pub use self::plan::{History, Plan};
use self::plan::{Line, Pin};
use self::writer::Writer;
use super::Restored;
use crate::{Backup, BackupError, Host};

/// The restore of one space, which exists.
pub struct Rebuild<'a> {
    client: &'a Client,
    plan: &'a Plan<'a>,
    name: &'a str,
    /// The tags and branches that an earlier run created, as revisions.
    existing: BTreeSet<String>,
}

impl<'a> Rebuild<'a> {
    /// Finds out how far an earlier run came.
    pub async fn begin(
        client: &'a Client,
        plan: &'a Plan<'a>,
        name: &'a str,
    ) -> Result<Self, BackupError> {
        let existing = revisions(client, name).await?;
        Ok(Self {
            client,
            plan,
            name,
            existing,
        })
    }

    pub async fn run(&self, backup: &Backup<'_>, host: &Host) -> Result<Restored, BackupError> {
        let (space, began) = (self.plan.space, host.seams.clock.monotonic());
        let mut restored = Restored::of(self.name);
        restored.history = Some(self.plan.describe(self.name));
        let mut writer = Writer {
            backup,
            seams: &host.seams,
            has_text: space.keywords || !space.embedder.is_empty(),
            step: host.step("restore", None),
            restored,
            expiries: BTreeMap::new(),
        };
        for line in &self.plan.lines {
            let target = self.client.space(self.line_name(line.name()));
            for step in self.steps_done(line)..=line.points.len() {
                let state = line.after(step);
                writer.advance(&target, line.before(step), state).await?;
                match line.points.get(step) {
                    Some(&(Pin::Tag(tag), point)) => {
                        let point = writer.point(&target, state, point.millis).await?;
                        point.create_tag(tag).await?;
                    }
                    Some(&(Pin::Fork(branch), point)) => {
                        let point = writer.point(&target, state, point.millis).await?;
                        self.fork(point, branch).await?;
                    }
                    Some(&(Pin::Base(branch), _)) if line.name() == Some(branch) => {
                        self.mark(branch, v1::RestoreMark::BranchAtBase).await?;
                    }
                    Some(&(Pin::Base(branch), _)) => {
                        self.mark(branch, v1::RestoreMark::ParentAtBase).await?;
                    }
                    None => {}
                }
            }
        }
        for branch in &self.plan.continued {
            self.mark(branch, v1::RestoreMark::Finished).await?;
        }
        Ok(Restored {
            // Most of them are this run's own, from an earlier step.
            present: 0,
            seconds: (host.seams.clock.monotonic() - began).as_secs_f64(),
            ..writer.restored
        })
    }

    fn line_name(&self, branch: Option<&str>) -> String {
        let name = self.name;
        branch.map_or_else(|| name.to_owned(), |branch| format!("{name}@{branch}"))
    }

    /// The steps up to the last of the leading tags and forks that exist.
    fn steps_done(&self, line: &Line<'_>) -> usize {
        let revisions = (1..)
            .zip(&line.points)
            .filter_map(|(steps, (pin, _))| match pin {
                Pin::Tag(tag) => Some((steps, format!("{}:{tag}", self.line_name(line.name())))),
                Pin::Fork(branch) => Some((steps, self.line_name(Some(branch)))),
                Pin::Base(_) => None,
            });
        let existing = revisions.take_while(|(_, it)| self.existing.contains(it));
        existing.last().map_or(0, |(steps, _)| steps)
    }

    async fn fork(&self, mut point: SpaceClient, branch: &str) -> Result<(), BackupError> {
        if let Some(base) = self.plan.base_of(branch) {
            let name = self.line_name(Some(base));
            if !self.existing.contains(&name) {
                point.create_branch(base).await?;
            }
            point = self.client.space(name);
        }
        point.create_branch(branch).await?;
        Ok(())
    }

    async fn mark(&self, branch: &str, mark: v1::RestoreMark) -> Result<(), BackupError> {
        let branch = self.client.space(self.line_name(Some(branch)));
        Ok(branch.mark_restore(mark).await?)
    }
}

/// All tags and branches of a space.
async fn revisions(client: &Client, name: &str) -> Result<BTreeSet<String>, BackupError> {
    let history = client.space(name).describe_history().await?;
    let mut found =
        BTreeSet::from_iter(history.tags.iter().map(|it| format!("{name}:{}", it.name)));
    for branch in history.branches {
        let tags = client.space(&branch.name).describe_history().await?.tags;
        found.extend(tags.iter().map(|it| format!("{}:{}", branch.name, it.name)));
        found.insert(branch.name);
    }
    Ok(found)
}
