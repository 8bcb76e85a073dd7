//! The versions of a fact after one of them is removed: the one before it holds until the next one begins.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Op, OpOutcome, PutEdge, Rejection, Update};
use engram_core::derivation::is_semantic_id;
use engram_core::time::{SUPERSEDED, SUPERSEDES, VALID_FROM, VALID_TO, Validity, of_value};
use engram_core::types::{MemoryHash, Values};
use engram_core::walk::Heading;
use engram_proto::v1;

use super::MemoriesRoom;
use super::consolidate::validity::properties_of;
use super::documents::{document_of, is_part_of_document};
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;

/// The property of a superseded version with the end that it had before.
pub(crate) const OWN_END: &str = "engram_own_valid_to";
/// Associations of a version that are read in each direction.
const VERSION_EDGES: usize = 16_384;

/// The association that makes `later` a version of the fact that `earlier` states.
pub(crate) fn version_link(later: &str, earlier: &str) -> Result<Op, InputError> {
    let edge = v1::OutEdge {
        to: earlier.to_owned(),
        relation: SUPERSEDES.to_owned(),
        ..Default::default()
    };
    Ok(Op::PutEdge(PutEdge {
        from: input::memory_id("id", later)?,
        edge: input::out_edge(&edge)?,
        properties: Values::new(),
        replace: true,
    }))
}

/// Semantic memories and later chunks only copy a validity.
fn is_superseded_version(memory: &v1::Memory) -> bool {
    memory.validity().is_superseded
        && !is_semantic_id(&memory.id)
        && document_of(memory).is_none_or(|it| it == memory.id)
}

impl MemoriesRoom {
    /// The versions that one supersedes, and those that supersede it.
    async fn versions_beside(
        &self,
        reading: &Reading<'_>,
        version: MemoryHash,
    ) -> Result<(Vec<MemoryHash>, Vec<MemoryHash>), Failure> {
        let (asked, positions) = ([version], &mut Positions::default());
        let around = self.surroundings(reading, "", (&asked, VERSION_EDGES), positions);
        let (mut earlier, mut later) = (Vec::new(), Vec::new());
        for edge in around.await?.into_iter().flat_map(|it| it.edges) {
            match (
                edge.relation.type_name() == SUPERSEDES,
                edge.heading == Heading::In,
            ) {
                (true, true) => later.push(edge.other),
                (true, false) => earlier.push(edge.other),
                (false, _) => {}
            }
        }
        Ok((earlier, later))
    }

    /// The links from the versions after those that leave to the versions before them.
    pub(super) async fn bridges_over(
        &self,
        reading: &Reading<'_>,
        leaving: &[v1::Memory],
    ) -> Result<Vec<Op>, Failure> {
        let mut beside = BTreeMap::new();
        for version in leaving {
            if is_superseded_version(version) {
                let hash = MemoryHash::of(&version.id);
                beside.insert(hash, self.versions_beside(reading, hash).await?);
            }
        }
        let (mut links, positions) = (Vec::new(), &mut Positions::default());
        for (earlier, later) in beside.values() {
            let stays = |it: &MemoryHash| !beside.contains_key(it);
            let later = Vec::from_iter(later.iter().copied().filter(stays));
            if later.is_empty() {
                continue;
            }
            let (mut due, mut passed) = (earlier.clone(), BTreeSet::new());
            while let Some(version) = due.pop() {
                let next = beside.get(&version).filter(|_| !passed.contains(&version));
                due.extend(next.into_iter().flat_map(|it| &it.0));
                passed.insert(version);
            }
            let earlier = Vec::from_iter(passed.into_iter().filter(stays));
            let earlier = self.ids_of(reading, &earlier, positions).await?;
            for later in self.ids_of(reading, &later, positions).await? {
                let others = earlier.iter().filter(|it| **it != later);
                links.extend(others.map(|it| version_link(&later, it)));
            }
        }
        Ok(links.into_iter().collect::<Result<_, _>>()?)
    }

    /// As [`Self::bridges_over`]. Reads show no associations at an expired memory, so the later version is found by its
    /// start, and the earlier one among the `targets` by its end.
    pub(super) async fn bridges_over_expired(
        &self,
        reading: &Reading<'_>,
        (version, validity): (MemoryHash, Validity),
        targets: &[MemoryHash],
    ) -> Result<Vec<Op>, Failure> {
        let (Some(from), Some(to), true) = (validity.from, validity.to, validity.is_superseded)
        else {
            return Ok(Vec::new());
        };
        let ended = format!("property.{SUPERSEDED} = true and property.{VALID_TO} = {from}");
        let earlier = self.matches_among(reading, targets, &ended).await?;
        let (mut later, mut links) = (Vec::new(), Vec::new());
        if !earlier.is_empty() {
            let (begun, positions) = (
                format!("property.{VALID_FROM} = {to}"),
                &mut Positions::default(),
            );
            let mut note = |memory: v1::Memory| later.push(memory.id);
            (self.visit_pages(reading, (&begun, false), &mut note, positions)).await?;
        }
        for later in later {
            let (superseded, _) = self
                .versions_beside(reading, MemoryHash::of(&later))
                .await?;
            let earlier = earlier
                .iter()
                .filter(|it| superseded.contains(&version) && it.id != later);
            links.extend(earlier.map(|it| version_link(&later, &it.id)));
        }
        Ok(links.into_iter().collect::<Result<_, _>>()?)
    }

    /// Lets those of the memories that are superseded hold until the next version that still exists.
    pub(super) async fn reopen_versions(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let filter = format!("property.{SUPERSEDED} = true");
        let mut due = self.matches_among(reading, memories, &filter).await?;
        while let Some(version) = due.pop() {
            if is_superseded_version(&version)
                && !Box::pin(self.reopen(reading, &version, positions)).await?
            {
                let again = [MemoryHash::of(&version.id)];
                due.extend(self.matches_among(reading, &again, &filter).await?);
            }
        }
        Ok(())
    }

    /// False if the version has changed since it was read.
    async fn reopen(
        &self,
        reading: &Reading<'_>,
        version: &v1::Memory,
        positions: &mut Positions,
    ) -> Result<bool, Failure> {
        let stored = version.validity();
        let (_, later) = (self.versions_beside(reading, MemoryHash::of(&version.id))).await?;
        let later = self.matches_among(reading, &later, "").await?;
        let next = later.iter().filter_map(|it| it.validity().from).min();
        let own = version
            .exact_property(OWN_END)
            .and_then(|it| of_value(&it).ok());
        let wanted = Validity {
            from: stored.from,
            to: next
                .into_iter()
                .chain(own)
                .min()
                .map(|to| to.max(stored.to.unwrap_or(to))),
            is_superseded: next.is_some(),
        };
        if wanted == stored {
            return Ok(true);
        }
        // The version itself is last, so that a repetition finds it still superseded.
        let mut ops = Vec::new();
        if is_part_of_document(version) {
            let chunks = self.all_chunks(reading, &version.id, false, positions);
            for chunk in chunks.await?.iter().filter(|it| it.id != version.id) {
                ops.push(Op::Update(validity_update(&chunk.id, wanted)?));
            }
        }
        self.write_or_fail(reading, ops, positions).await?;
        let mut update = validity_update(&version.id, wanted)?;
        update.expected = input::expected(Some(version.version));
        let (space, ops) = (reading.space, vec![Op::Update(update)]);
        match self
            .write_all(space, ops, reading.deadline, positions)
            .await?
            .pop()
        {
            Some(OpOutcome::Rejected(Rejection::VersionMismatch { .. })) => return Ok(false),
            Some(OpOutcome::Rejected(rejection)) => return Err(rejection.into()),
            _ => {}
        }
        let sources = [version.id.clone()];
        let mut ops = Vec::new();
        for (id, validity) in self
            .semantic_validities(reading, &sources, positions)
            .await?
        {
            ops.push(Op::Update(validity_update(&id, validity)?));
        }
        self.write_or_fail(reading, ops, positions).await?;
        Ok(true)
    }
}

fn validity_update(id: &str, validity: Validity) -> Result<Update, InputError> {
    let mut update = Update::new(input::memory_id("id", id)?);
    update.set_properties = properties_of(validity);
    let unset = [
        (VALID_TO, validity.to.is_none()),
        (SUPERSEDED, !validity.is_superseded),
        (OWN_END, !validity.is_superseded),
    ];
    let unset = unset.into_iter().filter(|it| it.1);
    update.unset_properties = unset.map(|it| it.0.to_owned()).collect();
    Ok(update)
}
