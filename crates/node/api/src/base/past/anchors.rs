//! Gives cursors their anchors, and refuses those of another history (ADR 0026).
//!
//! A position that a replica has reached is committed, so any such replica knows its anchor.

use std::collections::BTreeMap;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, HistoryQuestion};
use engram_core::history::{Anchor, Anchored, Cursor, Position};
use engram_core::types::{PartitionId, Sequence};
use futures::future::try_join_all;

use crate::base::Base;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::reads::{Reading, unfit};
use crate::base::token::{Freshness, Positions};

fn position_in(cursor: &Cursor, partition: PartitionId) -> Position {
    let position = cursor.positions.get(&partition);
    position.copied().unwrap_or_default()
}

fn anchor_of(found: Anchored) -> Option<Anchor> {
    match found {
        Anchored::Found(_, anchor) => Some(anchor),
        Anchored::NotReached | Anchored::NotKept => None,
    }
}

/// Compares a cursor with what the partitions have at its positions, in slot order. Those that a split has
/// made of one partition answer for it together.
fn compare(space: &SpaceRecord, given: &Cursor, found: &[Anchored]) -> Result<(), HistoryFailure> {
    if found.contains(&Anchored::NotReached) {
        return Err(HistoryFailure::Diverged);
    }
    let mut joined = BTreeMap::<PartitionId, (Sequence, Anchor)>::new();
    for (place, found) in space.partitions.iter().zip(found) {
        let Anchored::Found(sequence, anchor) = *found else {
            return Err(HistoryFailure::Expired);
        };
        let named = space
            .lineage(*place)
            .find(|id| given.positions.contains_key(id));
        let (latest, all) = joined
            .entry(named.unwrap_or(place.id))
            .or_insert((sequence, anchor));
        if sequence > *latest {
            (*latest, all.check) = (sequence, anchor.check);
        }
        all.millis = match all.millis.min(anchor.millis) {
            0 => 0,
            _ => all.millis.max(anchor.millis),
        };
    }
    let matches = |(id, anchor): (&PartitionId, &Anchor)| {
        joined.get(id).is_some_and(|(_, it)| it.matches(*anchor))
    };
    match given.anchors.iter().all(matches) {
        true => Ok(()),
        false => Err(HistoryFailure::Diverged),
    }
}

impl Base {
    async fn ask_anchors(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        positions: Vec<Position>,
    ) -> Result<Vec<Anchored>, Failure> {
        let (count, question) = (positions.len(), HistoryQuestion::Anchors(positions));
        let (found, _): (Vec<Anchored>, _) =
            self.ask_history(reading, place, (&question, None)).await?;
        match found.len() == count {
            true => Ok(found),
            false => Err(unfit("a question about cursors")),
        }
    }

    /// The anchors of positions that the partition has reached, as far as it keeps them.
    pub(crate) async fn anchors_at(
        &self,
        (space, place): (&SpaceRecord, PartitionRecord),
        positions: Vec<Position>,
        deadline: Deadline,
    ) -> Result<Vec<Option<Anchor>>, Failure> {
        let reached = positions.iter().map(|it| it.reached()).max();
        let Some(reached) = reached else {
            return Ok(vec![None; positions.len()]);
        };
        let freshness = Freshness::Session(Positions::written(place.id, reached));
        let reading = Reading::new(space, &freshness, deadline);
        let found = self.ask_anchors(&reading, place, positions).await?;
        Ok(found.into_iter().map(anchor_of).collect())
    }

    /// Readies cursors of this space for a client. `space` must read the newest state.
    pub(crate) async fn anchor_all(
        &self,
        space: &SpaceRecord,
        cursors: &mut [Cursor],
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let is_open =
            |place: &&PartitionRecord| cursors.iter().any(|it| !it.anchors.contains_key(&place.id));
        let places = Vec::from_iter(space.partitions.iter().filter(is_open).copied());
        let mut asked = Vec::new();
        for place in &places {
            let positions = Vec::from_iter(cursors.iter().map(|it| position_in(it, place.id)));
            asked.push(self.anchors_at((space, *place), positions, deadline));
        }
        for (place, anchors) in places.iter().zip(try_join_all(asked).await?) {
            for (cursor, anchor) in cursors.iter_mut().zip(anchors) {
                cursor.anchors.extend(anchor.map(|it| (place.id, it)));
            }
        }
        Ok(())
    }

    /// As [`Self::anchor_all`], for one cursor.
    pub(crate) async fn anchored(
        &self,
        space: &SpaceRecord,
        cursor: Cursor,
        deadline: Deadline,
    ) -> Result<Cursor, Failure> {
        let mut cursors = [cursor];
        Box::pin(self.anchor_all(space, &mut cursors, deadline)).await?;
        let [cursor] = cursors;
        Ok(cursor)
    }

    /// Checks a client's cursor, and gives its translation the anchors of today's partitions.
    pub(super) async fn check_anchors(
        &self,
        space: &SpaceRecord,
        (given, translated): (&Cursor, &mut Cursor),
        deadline: Deadline,
    ) -> Result<(), Failure> {
        translated.anchors.clear();
        let mut given = given.clone();
        if space.scope().is_some() {
            Box::pin(self.check_parent_anchor(space, &given, deadline)).await?;
            given.anchors.retain(|id, _| *id == space.partitions[0].id);
        }
        let given = &given;
        if given.anchors.is_empty() {
            return Ok(());
        }
        let stale = Reading::new(space, &Freshness::Stale, deadline);
        let mut found = self.anchors_of(&stale, translated).await?;
        if compare(space, given, &found).is_err() {
            // That replica may only be behind.
            let current = crate::base::reads::linearizable(space, deadline);
            found = self.anchors_of(&current, translated).await?;
            compare(space, given, &found)?;
        }
        for (place, found) in space.partitions.iter().zip(found) {
            translated
                .anchors
                .extend(anchor_of(found).map(|it| (place.id, it)));
        }
        Ok(())
    }

    /// For a scope's cursor from before a split. Only all children together can answer for the anchor of their parent.
    async fn check_parent_anchor(
        &self,
        scoped: &SpaceRecord,
        given: &Cursor,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let own = scoped.partitions[0];
        let named = scoped
            .lineage(own)
            .find(|id| given.anchors.contains_key(id));
        let Some(parent) = named.filter(|id| *id != own.id) else {
            return Ok(());
        };
        let whole = self.space_with_id(scoped.config.space)?;
        let (mut children, mut given) = (SpaceRecord::clone(&whole), given.clone());
        (children.partitions).retain(|it| whole.lineage(*it).any(|id| id == parent));
        given.anchors.retain(|id, _| *id == parent);
        let mut translated = given.clone();
        translated.positions = children.inherit(&given.positions);
        let current = crate::base::reads::linearizable(&children, deadline);
        let found = self.anchors_of(&current, &translated).await?;
        match compare(&children, &given, &found) {
            // The scope's own partition may still keep the point.
            Err(HistoryFailure::Expired) => Ok(()),
            compared => Ok(compared?),
        }
    }

    async fn anchors_of(
        &self,
        reading: &Reading<'_>,
        cursor: &Cursor,
    ) -> Result<Vec<Anchored>, Failure> {
        let mut asked = Vec::new();
        for place in &reading.space.partitions {
            asked.push(self.ask_anchors(reading, *place, vec![position_in(cursor, place.id)]));
        }
        Ok(try_join_all(asked).await?.concat())
    }

    /// The time of the space's last change up to `millis`, if its history reaches back that far.
    pub(crate) async fn last_change_millis(
        &self,
        space: &SpaceRecord,
        millis: u64,
        deadline: Deadline,
    ) -> Result<Option<u64>, Failure> {
        let statuses = self.history_statuses(space, deadline).await?;
        let mut floors = statuses
            .iter()
            .map(|it| it.floor_millis.filter(|_| it.is_on));
        if !floors.all(|floor| floor.is_some_and(|floor| floor <= millis)) {
            return Ok(None);
        }
        let (reading, question) = (
            crate::base::reads::linearizable(space, deadline),
            HistoryQuestion::SequenceAt { millis },
        );
        let sequences: Vec<Sequence> = self.ask_all_history(&reading, &question).await?;
        let cursor = self.cursor_of(space, Some(millis), sequences.into_iter());
        let cursor = self.anchored(space, cursor, deadline).await?;
        Ok(cursor.anchors.values().map(|anchor| anchor.millis).max())
    }
}
