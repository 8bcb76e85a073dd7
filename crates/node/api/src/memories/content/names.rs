//! The memories that stand for names: created when a chunk first links to one, and removed with the
//! last memory that does, so that a purge leaves no name behind.

use std::collections::BTreeSet;

use engram_cluster::control::SpaceRecord;
use engram_core::command::{Expected, Op, Remember};
use engram_core::derivation::is_name_id;
use engram_core::partition::VertexKind;
use engram_core::scope::split_id;
use engram_core::text::{NAME_LABEL, NAME_PREFIX};
use engram_core::types::{MemoryHash, MemoryId, Unit};
use engram_core::walk::Heading;

use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::base::writes::no_text;
use crate::memories::MemoriesRoom;

/// Vertices whose associations one query reads, so that its answer fits a message.
const VERTICES_PER_QUERY_MAX: usize = 128;
/// Associations of a forgotten memory that are checked for names, and of a name for other memories.
/// A name that has more stays.
const NAME_EDGES_MAX: usize = 1_024;

impl MemoriesRoom {
    /// The writes that create those of the names that do not exist.
    pub(crate) async fn missing_names(
        &self,
        reading: &Reading<'_>,
        names: BTreeSet<MemoryId>,
        positions: &mut Positions,
    ) -> Result<Vec<Op>, Failure> {
        let ids: Vec<String> = names.iter().map(ToString::to_string).collect();
        let existing = self.base.existing(reading, ids, positions).await?;
        let missing = names
            .into_iter()
            .filter(|it| !existing.contains(it.as_str()));
        Ok(missing.map(create_name).collect())
    }

    pub(crate) async fn create_names(
        &self,
        reading: &Reading<'_>,
        names: BTreeSet<MemoryId>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let writes = self.missing_names(reading, names, positions).await?;
        // A name that is refused was created by another call meanwhile.
        self.write_all(reading.space, writes, reading.deadline, positions)
            .await
            .map(drop)
    }

    /// Creates those of the names that are missing although a memory links to them.
    pub(crate) async fn create_linked_names(
        &self,
        reading: &Reading<'_>,
        mut names: Vec<MemoryId>,
    ) -> Result<(), Failure> {
        let positions = &mut Positions::default();
        let ids = Vec::from_iter(names.iter().map(MemoryId::to_string));
        let existing = self.base.existing(reading, ids, positions).await?;
        names.retain(|id| !existing.contains(id.as_str()));
        let links = self.links_to(reading, &names).await?;
        let linked = BTreeSet::from_iter(links.into_iter().map(|(_, link)| link.to));
        self.create_names(reading, linked, positions).await
    }

    /// What these memories point to. Ask before they are forgotten, which removes their associations.
    pub(crate) async fn targets_of(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
    ) -> Result<Vec<MemoryHash>, Failure> {
        let (mut targets, mut positions) = (BTreeSet::new(), Positions::default());
        let memories = if reading.space.text.is_some() {
            memories
        } else {
            &[]
        };
        for part in memories.chunks(VERTICES_PER_QUERY_MAX) {
            let around = self.surroundings(reading, "", (part, NAME_EDGES_MAX), &mut positions);
            let edges = around.await?.into_iter().flat_map(|it| it.edges);
            let outgoing = edges.filter(|edge| edge.heading != Heading::In);
            targets.extend(outgoing.map(|edge| edge.other));
        }
        Ok(targets.into_iter().collect())
    }

    /// Forgets what [`Self::unused_name_ids`] finds. It is the last step of [`Self::repair`], and the first of a purge.
    pub(in crate::memories) async fn forget_unused_names(
        &self,
        reading: &Reading<'_>,
        candidates: (&[MemoryHash], &[MemoryHash]),
        purge: bool,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        if reading.space.scope().is_some() {
            // A document that was added under a tagged id, without its scope, links to the names of the whole space.
            let found = self.ids_of(reading, candidates.0, positions).await?;
            let inside = found.iter().filter(|id| reading.space.has_in_scope(id));
            let inside = BTreeSet::from_iter(inside.map(|id| MemoryHash::of(id)));
            let outside = Vec::from_iter(
                candidates
                    .0
                    .iter()
                    .copied()
                    .filter(|it| !inside.contains(it)),
            );
            let whole = self.base.space_with_id(reading.space.config.space)?;
            let whole = linearizable(&whole, reading.deadline);
            Box::pin(self.forget_unused_names(&whole, (&outside, candidates.1), purge, positions))
                .await?;
        }
        let ids = self.unused_name_ids(reading, candidates, positions).await?;
        if ids.is_empty() {
            return Ok(());
        }
        if purge {
            Box::pin(self.keep_names_in_branches(reading, &ids, candidates.1)).await?;
        }
        let ops = ids
            .iter()
            .map(|id| input::forget(id, None, purge).map(Op::Forget));
        let ops = ops.collect::<Result<_, _>>()?;
        self.write_all(reading.space, ops, reading.deadline, positions)
            .await?;
        Ok(())
    }

    /// Comes before the purge of names. A branch reads what it has not written from the history that the
    /// purge erases, so it gets its own copy of each name that others than the `leaving` link to there.
    /// Returns those names.
    pub(crate) async fn keep_names_in_branches(
        &self,
        reading: &Reading<'_>,
        names: &[String],
        leaving: &[MemoryHash],
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        let (mut kept, positions) = (BTreeSet::new(), &mut Positions::default());
        if names.is_empty() {
            return Ok(kept);
        }
        let leavers = BTreeSet::from_iter(leaving.iter().copied());
        for branch in self.branches_of(reading).await? {
            let reading = linearizable(&branch, reading.deadline);
            kept.extend(Box::pin(self.keep_names_in_branches(&reading, names, leaving)).await?);
            for part in names.chunks(VERTICES_PER_QUERY_MAX) {
                let hashes = Vec::from_iter(part.iter().map(|id| MemoryHash::of(id)));
                let unused = self.unused_names(&reading, &hashes, &leavers).await?;
                let mut stored = self.stored(&reading, part, true, positions).await?;
                let (request, mut ops) = (self.base.requester(None)?.request_id(0), Vec::new());
                for (id, hash) in part.iter().zip(hashes) {
                    if let Some(name) = stored.remove(id).filter(|_| !unused.contains(&hash)) {
                        // If this fails, the branch has just written or removed the name itself.
                        let expected = input::expected(Some(name.version));
                        let name = input::remember(&branch.config, request, name, &[], expected)?;
                        ops.push(Op::RememberText(name, no_text()));
                        kept.insert(hash);
                    }
                }
                self.write_all(&branch, ops, reading.deadline, positions)
                    .await?;
            }
        }
        Ok(kept)
    }

    /// Those of `targets` that are names and that no memory points to, except the `leaving`.
    pub(crate) async fn unused_name_ids(
        &self,
        reading: &Reading<'_>,
        (targets, leaving): (&[MemoryHash], &[MemoryHash]),
        positions: &mut Positions,
    ) -> Result<Vec<String>, Failure> {
        let leaving: BTreeSet<MemoryHash> = leaving.iter().copied().collect();
        let mut unused = Vec::new();
        for part in targets.chunks(VERTICES_PER_QUERY_MAX) {
            unused.extend(self.unused_names(reading, part, &leaving).await?);
        }
        let mut ids = self.ids_of(reading, &unused, positions).await?;
        // A call in a scope does not see who else uses a name outside it.
        ids.retain(|id| reading.space.has_in_scope(id));
        Ok(ids)
    }

    async fn unused_names(
        &self,
        reading: &Reading<'_>,
        targets: &[MemoryHash],
        leaving: &BTreeSet<MemoryHash>,
    ) -> Result<Vec<MemoryHash>, Failure> {
        let mut positions = Positions::default();
        let around = self.surroundings(reading, "", (targets, NAME_EDGES_MAX), &mut positions);
        let mut unused = Vec::new();
        for (name, around) in targets.iter().zip(around.await?) {
            let mut incoming = around.edges.iter().filter(|it| it.heading == Heading::In);
            let is_whole = incoming.clone().count() <= NAME_EDGES_MAX;
            if around.kind == VertexKind::Name
                && is_whole
                && incoming.all(|edge| leaving.contains(&edge.other))
            {
                unused.push(*name);
            }
        }
        Ok(unused)
    }
}

pub(crate) fn is_name(id: &MemoryId) -> bool {
    is_name_id(id.as_str())
}

/// Names stay out of listings, counts and removals by filter, unless the filter has their label.
pub(crate) fn without_names(space: &SpaceRecord, filter: String) -> String {
    if space.text.is_none() || filter.contains(NAME_LABEL) {
        return filter;
    }
    match filter.as_str() {
        "" => format!("not label = {NAME_LABEL:?}"),
        filter => format!("not label = {NAME_LABEL:?} and ({filter})"),
    }
}

fn create_name(id: MemoryId) -> Op {
    let plain = split_id(id.as_str()).1;
    let name = plain.strip_prefix(NAME_PREFIX).unwrap_or(plain);
    let memory = Remember {
        content: name.to_owned(),
        id,
        embedding: None,
        embedding_model: String::new(),
        labels: [NAME_LABEL.to_owned()].into(),
        properties: Default::default(),
        confidence: Unit::ONE,
        edges: Vec::new(),
        expected: Expected::Absent,
        values: Default::default(),
        expires_at_millis: None,
    };
    Op::RememberText(memory, no_text())
}
