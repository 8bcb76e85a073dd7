//! Carries what one side did to a semantic memory over to the successor that the other side's purge has made
//! (ADR 0039).
//!
//! A successor has a new id, so its associations travel as additions. They would bring back what the other side
//! has removed, and count twice where both sides have made the successor. The purge erases what tells this, so
//! the two sides are compared before it travels. Each correction can be repeated.

use std::collections::{BTreeMap, BTreeSet};

use engram_proto::convert::is_as_consolidated;
use engram_proto::v1;
use engram_types::derivation::{
    CONSOLIDATION_SOURCE, Derivation, REPLACES, is_semantic_id, predecessors_in, semantic_filter,
    successor_filter,
};
use engram_types::device_sync::{
    Addition, EdgeOp, Fetch, MemoryState, Pending, PushedMemory, Seen,
};
use engram_types::edges::SOURCE;
use engram_types::limits::LIST_LIMIT_MAX;
use engram_types::model::{EdgeKey, HashSlot, MemoryHash, Relation, Value};
use engram_types::text::document::PROPERTY;

use super::Round;
use crate::error::{Error, ErrorKind};
use crate::memories::SpaceClient;

/// A successor inherits this many associations in each direction.
const INHERITED_EDGES: u32 = 10_000;
/// Memories that one read fetches, so that its answer fits a message.
const MEMORIES_PER_READ: usize = 128;

/// The pending changes that a successor on either side may concern.
#[derive(Default)]
pub(super) struct Unsent {
    /// Associations whose last operation is a removal.
    removed: BTreeSet<EdgeKey>,
    /// Without a purge.
    forgotten: BTreeSet<MemoryHash>,
    /// Semantic memories that the device has made, and has not seen on the hub.
    made: BTreeSet<MemoryHash>,
    /// One of the changes is of a semantic memory, or adds an association to one.
    pub has_semantic: bool,
}

impl Unsent {
    pub fn note(&mut self, page: &Pending) {
        for PushedMemory { state, base } in &page.memories {
            if matches!(state.derivation(), Some(Derivation::Semantic(_))) {
                self.has_semantic = true;
                (self.made).extend((base.devices().len() == 0).then_some(state.hash));
            } else if is_forgotten(state) {
                self.forgotten.insert(state.hash);
            }
        }
        for op in &page.edges {
            if let Some(addition) = &op.addition {
                self.has_semantic |= is_semantic_id(addition.to.as_str());
                self.removed.remove(&op.key);
            } else {
                self.removed.insert(op.key.clone());
            }
        }
    }
}

fn is_forgotten(state: &MemoryState) -> bool {
    state.image.is_none() && state.purge().is_none() && state.version.millis > 0
}

/// A semantic memory on one side.
struct Relative {
    id: String,
    version: u64,
    created_millis: i64,
    /// Its own hash, and then those of its predecessors.
    line: Vec<MemoryHash>,
    episodes: BTreeSet<String>,
}

impl Relative {
    fn of(memory: v1::Memory) -> Option<Self> {
        let value = |key: &str| memory.exact_property(key);
        let derivation = Derivation::of(&memory.id, value(PROPERTY).as_ref())?;
        let mut line = vec![MemoryHash::of(&memory.id)];
        line.extend(predecessors_in(value(REPLACES).as_ref()));
        is_semantic_id(&memory.id).then(|| Self {
            episodes: derivation
                .sources()
                .iter()
                .map(ToString::to_string)
                .collect(),
            id: memory.id,
            version: memory.version,
            created_millis: memory.created_millis,
            line,
        })
    }

    fn hash(&self) -> MemoryHash {
        self.line[0]
    }

    /// The key that one of its associations has on the semantic memory `other`.
    fn key_on(&self, other: MemoryHash, edge: &v1::Edge) -> Option<EdgeKey> {
        let end = |id: &String| match *id == self.id {
            true => other,
            false => MemoryHash::of(id),
        };
        Some(EdgeKey {
            from: end(&edge.from),
            to: end(&edge.to),
            relation: Relation::new(&edge.relation)?,
        })
    }

    async fn edges(&self, side: &SpaceClient) -> Result<Vec<v1::Edge>, Error> {
        let mut edges = Vec::new();
        for direction in [
            v1::neighbors_request::Direction::In,
            v1::neighbors_request::Direction::Out,
        ] {
            let request = v1::NeighborsRequest {
                id: self.id.clone(),
                direction: direction.into(),
                limit: INHERITED_EDGES,
                ..Default::default()
            };
            edges.extend(side.neighbors(request).await?.edges);
        }
        Ok(edges)
    }

    /// Those of its associations that it has had since its creation.
    async fn inherited(&self, side: &SpaceClient) -> Result<Vec<v1::Edge>, Error> {
        let mut edges = self.edges(side).await?;
        edges.retain(|it| is_as_consolidated(it) || it.updated_millis <= self.created_millis);
        Ok(edges)
    }

    /// Its episodes that exist, but have no association to it.
    async fn dissociated(&self, side: &SpaceClient) -> Result<BTreeSet<String>, Error> {
        let mut episodes = self.episodes.clone();
        for edge in self.edges(side).await? {
            episodes.remove(&edge.from);
        }
        existing(side, &episodes).await
    }

    /// Forgets it, unless it has episodes that the side which forgot its predecessor has never seen.
    async fn forget(&self, side: &SpaceClient, other: &SpaceClient) -> Result<(), Error> {
        let episodes = existing(side, &self.episodes).await?;
        if existing(other, &episodes).await? != episodes {
            return Ok(());
        }
        let request = v1::ForgetRequest {
            id: self.id.clone(),
            expected_version: Some(self.version),
            ..Default::default()
        };
        match side.forget_with(request).await {
            // Someone has changed it since.
            Err(error) if error.kind == ErrorKind::Conflict => Ok(()),
            outcome => outcome.map(drop),
        }
    }
}

async fn relatives(side: &SpaceClient, filter: String) -> Result<Vec<Relative>, Error> {
    let mut found = Vec::new();
    let mut pages = side.list_pages(filter, LIST_LIMIT_MAX as u32);
    while let Some(page) = pages.next().await? {
        found.extend(page.into_iter().filter_map(Relative::of));
    }
    Ok(found)
}

/// Finds a semantic memory by its own hash, or else by that of a predecessor.
struct Lines<'a>(BTreeMap<MemoryHash, &'a Relative>);

impl<'a> Lines<'a> {
    fn of(relatives: &'a [Relative]) -> Self {
        let earlier = (relatives.iter()).flat_map(|it| it.line.iter().map(move |hash| (*hash, it)));
        let own = relatives.iter().map(|it| (it.hash(), it));
        Self(earlier.chain(own).collect())
    }

    fn related_to(&self, other: &Relative) -> Option<&'a Relative> {
        other.line.iter().find_map(|it| self.0.get(it).copied())
    }
}

async fn existing(side: &SpaceClient, ids: &BTreeSet<String>) -> Result<BTreeSet<String>, Error> {
    let mut found = BTreeSet::new();
    for part in Vec::from_iter(ids.iter().cloned()).chunks(MEMORIES_PER_READ) {
        let request = v1::GetRequest {
            ids: part.to_vec(),
            ..Default::default()
        };
        found.extend(
            side.get_with(request)
                .await?
                .memories
                .into_iter()
                .map(|it| it.id),
        );
    }
    Ok(found)
}

async fn dissociate(side: &SpaceClient, edge: v1::Edge) -> Result<(), Error> {
    let (from, to, relation) = (edge.from, edge.to, edge.relation);
    let request = v1::DissociateRequest {
        edge: Some(v1::EdgeRef { from, to, relation }),
        ..Default::default()
    };
    side.dissociate(request).await.map(drop)
}

impl Round<'_> {
    /// Follows a scan of the pending changes.
    pub(super) async fn compare_successors(&mut self) -> Result<(), Error> {
        let unsent = std::mem::take(&mut self.unsent);
        let has_removals = !unsent.removed.is_empty() || !unsent.forgotten.is_empty();
        if self.linked.model.dimension == 0 || !has_removals && !unsent.has_semantic {
            return Ok(());
        }
        let theirs = relatives(&self.hub, successor_filter()).await?;
        let ours = match (theirs.is_empty(), unsent.has_semantic) {
            (true, false) => return Ok(()),
            (true, true) => relatives(&self.sync.space, successor_filter()).await?,
            (false, _) => relatives(&self.sync.space, semantic_filter()).await?,
        };
        let (our_lines, their_lines) = (Lines::of(&ours), Lines::of(&theirs));
        let touched = BTreeSet::from_iter(unsent.removed.iter().flat_map(|it| [it.from, it.to]));
        for successor in &theirs {
            let relative = our_lines.related_to(successor);
            if relative
                .is_none_or(|it| touched.contains(&it.hash()) || unsent.made.contains(&it.hash()))
            {
                Box::pin(self.correct_theirs(successor, relative, &unsent)).await?;
            }
        }
        for successor in ours.iter().filter(|it| it.line.len() > 1) {
            let created = successor.created_millis.unsigned_abs();
            self.successors.insert(successor.hash(), created);
            if unsent.made.contains(&successor.hash()) {
                Box::pin(self.correct_ours(successor, their_lines.related_to(successor))).await?;
            }
        }
        Ok(())
    }

    /// Removes from the hub's successor what the device has removed from its `relative`.
    async fn correct_theirs(
        &self,
        successor: &Relative,
        relative: Option<&Relative>,
        unsent: &Unsent,
    ) -> Result<(), Error> {
        let (device, hub) = (&self.sync.space, &self.hub);
        let Some(relative) = relative else {
            // The device's own forget of the successor travels as any other.
            if successor
                .line
                .iter()
                .position(|it| unsent.forgotten.contains(it))
                > Some(0)
            {
                successor.forget(hub, device).await?;
            }
            return Ok(());
        };
        // What the device has pulled may lack associations because the pull was interrupted.
        let dissociated = match relative.line.len() > 1 && unsent.made.contains(&relative.hash()) {
            true => relative.dissociated(device).await?,
            false if relative.id == successor.id => return Ok(()),
            false => BTreeSet::new(),
        };
        for edge in successor.inherited(hub).await? {
            // A conflict may yet undo a forget, and with it the removals that it has made.
            let is_removed = successor.key_on(relative.hash(), &edge).is_some_and(|key| {
                let is_forgotten = |end| unsent.forgotten.contains(end);
                unsent.removed.contains(&key) && !is_forgotten(&key.from) && !is_forgotten(&key.to)
            });
            if is_removed || is_as_consolidated(&edge) && dissociated.contains(&edge.from) {
                dissociate(hub, edge).await?;
            }
        }
        Ok(())
    }

    /// Removes from the device's successor what the hub has removed from a predecessor, or from `theirs`.
    async fn correct_ours(
        &self,
        successor: &Relative,
        theirs: Option<&Relative>,
    ) -> Result<(), Error> {
        let (device, slot) = (&self.sync.space, HashSlot::of(&successor.id));
        let mut fetch = Fetch::default();
        let line = successor
            .line
            .iter()
            .copied()
            .chain(theirs.map(Relative::hash));
        fetch.memories = BTreeSet::from_iter(line)
            .into_iter()
            .map(|it| (it, slot))
            .collect();
        let states = self.fetch(fetch).await?.memories;
        let state_of = |hash: MemoryHash| states.iter().find(|it| it.hash == hash);
        let mut line = successor.line.iter().filter_map(|it| state_of(*it));
        if let Some(theirs) = theirs.filter(|it| !successor.line[1..].contains(&it.hash())) {
            // An interrupted push may have left it there without its associations.
            let link = &self.linked.link;
            let is_own = |id| id == link.device || link.is_namesake(id);
            if state_of(theirs.hash()).is_none_or(|it| is_own(it.version.device)) {
                return Ok(());
            }
            let dissociated = theirs.dissociated(&self.hub).await?;
            for edge in successor.inherited(device).await? {
                if is_as_consolidated(&edge) && dissociated.contains(&edge.from) {
                    dissociate(device, edge).await?;
                }
            }
        } else if let Some(predecessor) = line.clone().find(|it| it.image.is_some()) {
            Box::pin(self.repeat_removals(successor, predecessor.hash)).await?;
        } else if line.any(is_forgotten) {
            successor.forget(device, &self.hub).await?;
        }
        Ok(())
    }

    /// Removes the successor's associations that the hub has removed from the predecessor.
    async fn repeat_removals(
        &self,
        successor: &Relative,
        predecessor: MemoryHash,
    ) -> Result<(), Error> {
        let (device, mut edges) = (&self.sync.space, BTreeMap::new());
        // A later one may have been made again after the hub's removal.
        let pushed = self.linked.link.pushed_millis.unwrap_or(0);
        for edge in successor.inherited(device).await? {
            if is_as_consolidated(&edge) || edge.updated_millis.unsigned_abs() < pushed {
                edges.extend(successor.key_on(predecessor, &edge).map(|key| (key, edge)));
            }
        }
        let mut fetch = Fetch::default();
        (fetch.edges).extend(
            edges
                .iter()
                .map(|(key, it)| (key.clone(), HashSlot::of(&it.from))),
        );
        for shared in self.fetch(fetch).await?.edges {
            if shared.tick > 0
                && shared.image().is_none()
                && let Some(edge) = edges.remove(&shared.key)
            {
                dissociate(device, edge).await?;
            }
        }
        Ok(())
    }

    /// An association that both sides have given to one semantic memory is to count once. The hub's copy stays,
    /// unless a user has given the device's more evidence. This changes the operations that carry the device's.
    pub(super) async fn count_copies_once(&self, ops: &mut [EdgeOp]) -> Result<(), Error> {
        let mut copies = Vec::from_iter(ops.iter_mut().filter(|op| self.is_copy(op)));
        let mut fetch = Fetch::default();
        (fetch.edges).extend(copies.iter().map(|op| (op.key.clone(), op.slot)));
        let shared = self.fetch(fetch).await?.edges.into_iter();
        let theirs = BTreeMap::from_iter(
            shared.filter_map(|it| Some((it.key.clone(), (it.tick, it.image()?.evidence)))),
        );
        for op in &mut copies {
            let (Some(&(pulled, theirs)), Some(ours)) = (theirs.get(&op.key), &mut op.addition)
            else {
                continue;
            };
            if !adds_as_consolidated(ours)
                && ours.evidence.is_some_and(|it| it.sum_c > theirs.sum_c)
            {
                op.removal = Some(Seen {
                    pulled,
                    ..Seen::default()
                });
            } else {
                ours.evidence = None;
            }
        }
        Ok(())
    }

    /// Whether it adds what consolidation has written, or what a successor has inherited.
    fn is_copy(&self, op: &EdgeOp) -> bool {
        let is_plain = |it: &&Addition| op.removal.is_none() && !it.is_initial;
        let Some(addition) = op.addition.as_ref().filter(is_plain) else {
            return false;
        };
        let is_older = |created: &u64| {
            addition
                .evidence
                .is_some_and(|it| it.newest.millis() <= *created)
        };
        let ends = [op.key.from, op.key.to];
        adds_as_consolidated(addition)
            || ends
                .iter()
                .filter_map(|it| self.successors.get(it))
                .any(is_older)
    }
}

fn adds_as_consolidated(addition: &Addition) -> bool {
    addition.evidence.is_some_and(|it| it.count == 1)
        && matches!(addition.properties.get(SOURCE), Some(Value::Text(it)) if it == CONSOLIDATION_SOURCE)
}
