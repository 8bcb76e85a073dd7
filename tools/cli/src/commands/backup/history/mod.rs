//! Restores a space with its tags and branches (ADR 0010). Each line goes through its states in order,
//! and gets a tag or a fork when the state is reached.
//!
//! What must hold: these steps remove records, so they run only in a space that this restore began.
//! A tag marks that space from before its first record until after its last.

pub(super) mod delta;
mod plan;
mod writer;

use std::collections::{BTreeMap, BTreeSet};

use engram_backup::{Backup, Manifest, SpaceEntry};
use engram_client::{Client, SpaceClient, types as v1};
use engram_seams::Seams;
use engram_types::limits::PINS_PER_SPACE_MAX;
use serde_json::{Value, json};

pub use self::plan::Plan;
use self::plan::{Line, Pin};
use self::writer::Writer;
use super::restore::{Restored, refuse_purged};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::Progress;

/// The tags and branches of a space in a backup, named as revisions of `name`.
pub fn names_json(space: &SpaceEntry, name: &str) -> Value {
    let mut tags = Vec::from_iter(space.tags.keys().map(|tag| format!("{name}:{tag}")));
    let mut branches = Vec::new();
    for branch in &space.branches {
        let line = format!("{name}@{}", branch.name);
        tags.extend(branch.tags.keys().map(|tag| format!("{line}:{tag}")));
        branches.push(line);
    }
    json!({ "tags": tags, "branches": branches })
}

/// The restore of one space, which exists.
pub struct Rebuild<'a> {
    client: &'a Client,
    plan: &'a Plan<'a>,
    name: &'a str,
    /// `None` if the space has no room for one more tag. Such a restore cannot be resumed.
    marker: Option<String>,
    /// The tags and branches that an earlier run created, as revisions.
    existing: BTreeSet<String>,
    is_finished: bool,
}

impl<'a> Rebuild<'a> {
    /// Marks an empty space, or finds out how far an earlier run came.
    pub async fn begin(
        client: &'a Client,
        manifest: &Manifest,
        plan: &'a Plan<'a>,
        name: &'a str,
    ) -> Result<Self, Failure> {
        let has_room = plan.lines[0].named_points() < PINS_PER_SPACE_MAX;
        let mut rebuild = Self {
            client,
            plan,
            name,
            marker: has_room.then(|| marker(manifest, plan.space)),
            existing: revisions(client, name).await?,
            is_finished: false,
        };
        let described = client.describe_space(name).await?;
        let marked = rebuild.marker.as_ref().map(|tag| format!("{name}:{tag}"));
        if marked.is_some_and(|tag| rebuild.existing.contains(&tag)) {
            refuse_purged(&described, name)?;
            return Ok(rebuild);
        }
        if rebuild.existing.is_empty() && described.memories + described.edges == 0 {
            refuse_purged(&described, name)?;
            if let Some(marker) = &rebuild.marker {
                client.space(name).create_tag(marker).await?;
            }
            return Ok(rebuild);
        }
        let is_whole = |line: &Line<'_>| {
            let rest = &line.points[rebuild.steps_done(line)..];
            rest.iter().all(|(pin, _)| matches!(pin, Pin::Base(_)))
        };
        rebuild.is_finished = has_room && plan.lines.iter().all(is_whole);
        if !rebuild.is_finished {
            let message = format!(
                "space {name:?} is not an interrupted restore of backup {}, and was left unchanged",
                manifest.id
            );
            let next = format!("--space {} --as NEW-NAME", plan.space.name);
            return Err(Failure::new(Exit::Refused, message, next));
        }
        Ok(rebuild)
    }

    pub async fn run(&self, backup: &Backup<'_>, seams: &Seams) -> Result<Restored, Failure> {
        let (space, began) = (self.plan.space, seams.clock.monotonic());
        let mut restored = Restored::of(self.name);
        restored.history = Some(self.plan.describe(self.name));
        if self.is_finished {
            restored.present = space.memories() + space.edges();
            return Ok(restored);
        }
        let mut writer = Writer {
            backup,
            seams,
            has_text: space.keywords || !space.embedder.is_empty(),
            bar: Progress::Shown.bar("restore", None),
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
        if let Some(marker) = &self.marker {
            self.client.space(self.name).drop_tag(marker).await?;
        }
        writer.bar.finish_and_clear();
        Ok(Restored {
            // Most of them are this run's own, from an earlier step.
            present: 0,
            seconds: (seams.clock.monotonic() - began).as_secs_f64(),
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

    async fn fork(&self, mut point: SpaceClient, branch: &str) -> Result<(), Failure> {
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

    async fn mark(&self, branch: &str, mark: v1::RestoreMark) -> Result<(), Failure> {
        let branch = self.client.space(self.line_name(Some(branch)));
        Ok(branch.mark_restore(mark).await?)
    }
}

/// The name of the tag that marks an unfinished restore of this space from this backup.
fn marker(manifest: &Manifest, space: &SpaceEntry) -> String {
    let (id, cluster, millis) = (&manifest.id, &manifest.cluster, manifest.started_millis);
    let hash = blake3::hash(format!("{id} {cluster} {millis} {}", space.name).as_bytes());
    format!("restoring-{}", &hash.to_hex()[..16])
}

/// All tags and branches of a space.
async fn revisions(client: &Client, name: &str) -> Result<BTreeSet<String>, Failure> {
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
