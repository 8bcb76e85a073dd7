//! Consolidation with scopes, corrections, removals and purges, in a space of its own beside each sequence.
//!
//! The model knows which texts each episode stands behind. After every step, a memory may show only such a text, and
//! only in the scope of its episode. No step changes a scope that it does not name.

use std::collections::{BTreeMap, BTreeSet};

use engram_client::{Query, SpaceClient, types as v1};
use engram_core::derivation::is_semantic_id;
use engram_core::scope::split_id;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::nodes::Nodes;
use super::oracle::Place;
use super::state::{Markers, State, draw_marker, markers_in};
use super::{Checked, files};
use crate::rig::LIMIT;

const STEPS: usize = 14;
const TAGS: [&str; 3] = ["{ann}", "{bob}", ""];
const EPISODES_PER_SCOPE: usize = 4;

#[derive(Debug)]
enum Action {
    Write(String, String),
    Correct(String, String),
    Forget(String),
    Delete(String),
    Expire(String),
    Purge(String),
    /// By the label that each version has: its marker.
    PurgeVersion(String, String),
    Consolidate {
        forgets: bool,
    },
    ForgetScope {
        scope: &'static str,
        purge: bool,
    },
}

#[derive(Default)]
struct Model {
    /// The marker of each episode, also of those that consolidation has forgotten.
    standing: BTreeMap<String, String>,
    /// The episode of each marker that was ever written.
    written: BTreeMap<String, String>,
    purged: Markers,
}

impl Model {
    fn purge(&mut self, is_purged: impl Fn(&str) -> bool) {
        let written = self.written.iter().filter(|(_, id)| is_purged(id));
        self.purged.extend(written.map(|(it, _)| it.clone()));
        self.standing.retain(|id, _| !is_purged(id));
    }

    fn record(&mut self, action: &Action) {
        match action {
            Action::Write(id, marker) | Action::Correct(id, marker) => {
                self.standing.insert(id.clone(), marker.clone());
                self.written.insert(marker.clone(), id.clone());
            }
            Action::Forget(id) | Action::Delete(id) | Action::Expire(id) => {
                self.standing.remove(id);
            }
            Action::Purge(id) => self.purge(|it| it == id),
            Action::PurgeVersion(_, marker) => self.purged.extend([marker.clone()]),
            Action::Consolidate { .. } => {}
            Action::ForgetScope { scope, purge } => {
                let is_inside = |id: &str| split_id(id).0 == Some(*scope);
                match purge {
                    true => self.purge(is_inside),
                    false => self.standing.retain(|id, _| !is_inside(id)),
                }
            }
        }
    }

    fn draw(&self, random: &mut StdRng, state: &State) -> Option<Action> {
        let number = random.random_range(0..EPISODES_PER_SCOPE);
        let id = format!("{}e{number}", TAGS.choose(random)?);
        let existing = state.has(&id).then(|| id.clone());
        Some(match random.random_range(0..20) {
            0..3 => Action::Write(id, draw_marker(random)),
            3..6 => Action::Correct(existing?, draw_marker(random)),
            6..8 => Action::Forget(id),
            8 => Action::Delete(existing?),
            9 => Action::Expire(existing?),
            10..12 => Action::Purge(id),
            12..14 => {
                let is_earlier = |(marker, id): &(&String, &String)| {
                    state.has(id) && self.standing.get(*id) != Some(*marker)
                };
                let (marker, id) = self.written.iter().filter(is_earlier).choose(random)?;
                Action::PurgeVersion(id.clone(), marker.clone())
            }
            14..19 => Action::Consolidate {
                forgets: random.random_ratio(1, 3),
            },
            _ => Action::ForgetScope {
                scope: ["ann", "bob"].choose(random).copied()?,
                purge: random.random(),
            },
        })
    }

    fn check(&self, action: &Action, before: &State, state: &State) -> Checked {
        for (id, markers) in &state.memories {
            for marker in markers {
                let episode = &self.written[marker];
                if self.standing.get(episode) != Some(marker) {
                    fail!("consolidation: {id} shows {marker}, which {episode} no longer has");
                }
                if split_id(id).0 != split_id(episode).0 {
                    fail!("consolidation: {id} shows the text of {episode}");
                }
            }
        }
        // Only the scope that a step names may lose anything, and a consolidation loses no semantic memory.
        let named = match action {
            Action::Consolidate { .. } => None,
            Action::ForgetScope { scope, .. } => Some(Some(*scope)),
            Action::Write(id, _)
            | Action::Correct(id, _)
            | Action::PurgeVersion(id, _)
            | Action::Forget(id)
            | Action::Delete(id)
            | Action::Expire(id)
            | Action::Purge(id) => Some(split_id(id).0),
        };
        for (id, markers) in &before.memories {
            let may_change = match named {
                Some(scope) => split_id(id).0 == scope,
                None => !is_semantic_id(id) && has_semantic(state, id),
            };
            if !may_change && state.memories.get(id) != Some(markers) {
                fail!("consolidation: {action:?} has changed {id}");
            }
        }
        if let Action::PurgeVersion(id, _) = action
            && state.memories.get(id) != before.memories.get(id)
        {
            fail!("purge: {action:?} has changed the present version");
        }
        Ok(())
    }
}

fn has_semantic(state: &State, episode: &str) -> bool {
    let mut ids = state.memories.keys();
    ids.any(|id| is_semantic_id(id) && split_id(id).0 == split_id(episode).0)
}

/// A call names the scope of its memory, or else its stored id.
async fn perform(whole: &SpaceClient, action: &Action, in_scope: bool) -> Checked {
    let door = |id: &str| match split_id(id) {
        (Some(scope), plain) if in_scope => (whole.scope(scope), plain.to_owned()),
        _ => (whole.clone(), id.to_owned()),
    };
    let by_filter = |filter: String, purge| v1::ForgetWhereRequest {
        filter,
        purge,
        ..Default::default()
    };
    match action {
        Action::Write(id, marker) => {
            let (space, id) = door(id);
            let number: u8 = id[id.len() - 1..].parse()?;
            let memory = v1::Memory {
                id,
                content: marker.clone(),
                embedding: vec![1.0, f32::from(number) / 10.0],
                labels: vec![marker.clone()],
                ..Default::default()
            };
            space.remember(memory).await?;
        }
        Action::Correct(id, marker) => {
            let (space, id) = door(id);
            let request = v1::UpdateRequest {
                id,
                content: Some(marker.clone()),
                clear_labels: true,
                add_labels: vec![marker.clone()],
                ..Default::default()
            };
            space.update(request).await?;
        }
        Action::Forget(id) | Action::Purge(id) => {
            let (space, id) = door(id);
            let request = v1::ForgetRequest {
                id,
                purge: matches!(action, Action::Purge(_)),
                ..Default::default()
            };
            space.forget_with(request).await?;
        }
        Action::Delete(id) => {
            let (space, id) = door(id);
            let statement = format!("MATCH (n {{_id: '{id}'}}) DETACH DELETE n");
            Box::pin(space.query(Query::from(statement.as_str()))).await?;
        }
        Action::Expire(id) => {
            let (space, id) = door(id);
            let request = v1::UpdateRequest {
                id,
                expires_at_millis: Some(1),
                ..Default::default()
            };
            space.update(request).await?;
        }
        Action::PurgeVersion(id, marker) => {
            let request = by_filter(format!("label = '{marker}'"), true);
            while !door(id).0.forget_where(request.clone()).await?.complete {}
        }
        Action::Consolidate { forgets } => {
            let rules = Some(v1::ConsolidationRules {
                forget_older_than_millis: forgets.then_some(0),
                ..Default::default()
            });
            let request = v1::ConsolidateRequest {
                rules,
                ..Default::default()
            };
            whole.consolidate(request, drop).await?;
        }
        Action::ForgetScope { scope, purge } => {
            let request = by_filter(format!("scope = '{scope}'"), *purge);
            let space = door(&format!("{{{scope}}}e")).0;
            while !space.forget_where(request.clone()).await?.complete {}
        }
    }
    Ok(())
}

/// It has random numbers of its own, so seeds keep their sequences.
pub async fn play(nodes: &Nodes, seed: u64, log: &mut Vec<String>) -> Checked {
    let (mut random, mut model) = (StdRng::seed_from_u64(!seed), Model::default());
    let request = v1::CreateSpaceRequest {
        name: format!("episodes{seed}"),
        dimension: 2,
        keywords: random.random(),
        partitions: random.random_range(1..=3),
        ..Default::default()
    };
    let space = nodes.client(Place::Hub).space(&request.name);
    nodes.client(Place::Hub).create_space(request).await?;
    let ids = (0..EPISODES_PER_SCOPE).flat_map(|it| TAGS.map(|tag| format!("{tag}e{it}")));
    let mut planned = vec![Action::Consolidate { forgets: false }];
    planned.extend(ids.map(|id| Action::Write(id, draw_marker(&mut random))));
    let mut state = State::default();
    for _ in 0..planned.len() + STEPS {
        let mut drawn = std::iter::repeat_with(|| model.draw(&mut random, &state)).flatten();
        let action = planned.pop().or_else(|| drawn.next()).expect("an action");
        let in_scope = random.random();
        log.push(format!("Episodes({action:?}, in scope: {in_scope})"));
        Box::pin(perform(&space, &action, in_scope)).await?;
        model.record(&action);
        let before = std::mem::replace(&mut state, State::read(&space).await?);
        model.check(&action, &before, &state)?;
    }
    Box::pin(look_for_purged(nodes, &space, &model)).await
}

async fn look_for_purged(nodes: &Nodes, space: &SpaceClient, model: &Model) -> Checked {
    for id in BTreeSet::from_iter(model.written.values()) {
        let request = v1::ListVersionsRequest {
            id: id.clone(),
            ..Default::default()
        };
        let versions = format!("{:?}", space.versions(request).await?);
        if !markers_in(&versions).is_disjoint(&model.purged) {
            fail!("purge: the history of {id} has {versions}");
        }
    }
    let purges = space.wait_for_purges(LIMIT).await?;
    let purged = Vec::from_iter(model.purged.iter().cloned());
    if !purges.is_finished() {
        fail!("purge: it does not finish: {purges:?}");
    }
    if let Some(left) = files::search(nodes.data_dir(Place::Hub), &purged).first() {
        fail!("files: {} is in {:?}", purged[left.needle], left.file);
    }
    Ok(())
}

/// Without the sequences, and with other seeds than theirs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn semantic_memories_follow_their_episodes() {
    super::play_alone(play).await;
}
