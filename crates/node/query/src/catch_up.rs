//! Commits new constraints beside writers of their labels, with which the scan of a large label always conflicts.
//!
//! The transaction moves to a later snapshot, and checks only what was written since the last. Once that is quick, it
//! does so under a hold.
//!
//! What must hold: each commit is an ordinary one that has read everything in its snapshot, so safety needs no hold.

use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::token::Positions;
use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::transactions::HOLD_MAX;
use engram_core::history::Subject;
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::planted;
use engram_core::types::{PartitionId, Sequence};
use engram_cypher::schema::{Definition, EntityKind, SchemaChange};
use engram_cypher::{Changes, Error, ErrorKind, Options};

use super::changes::{Draft, draft};
use super::link::Link;
use super::memory::Grant;
use super::running::limits;
use super::snapshot::{Settle, Snapshot};
use super::store::EngineStore;
use super::turns::Turn;

/// A transaction that has only changed the schema, so its client has seen no data.
pub struct CatchUp {
    space: SpaceRecord,
    /// The digest of the schema to which the changes apply.
    schema: Option<u128>,
    changes: Changes,
    /// The states that satisfy the constraints.
    checked: Vec<(PartitionId, Sequence)>,
}

fn new_constraints(changes: &Changes) -> impl Iterator<Item = &Definition> {
    changes.schema.iter().filter_map(|change| match change {
        SchemaChange::Create(it) if it.is_constraint() => Some(it),
        _ => None,
    })
}

fn states_of(store: &EngineStore) -> Vec<(PartitionId, Sequence)> {
    let snapshot = store.snapshot();
    Vec::from_iter((snapshot.parts.iter()).map(|it| (it.place.id, it.summary.sequence)))
}

/// May block. Replicas list their changes only from the first question on, so this precedes the scan.
pub fn follow_changes(store: &EngineStore) -> Result<(), Error> {
    written_since(store, &states_of(store), false).map(drop)
}

/// The records with their parts. `None` after a split, or if a replica does not know them all.
fn written_since(
    store: &EngineStore,
    states: &[(PartitionId, Sequence)],
    with_edges: bool,
) -> Result<Option<Vec<(usize, Subject)>>, Error> {
    if !(states_of(store).iter().map(|it| it.0)).eq(states.iter().map(|it| it.0)) {
        return follow_changes(store).map(|()| None);
    }
    let questions = (states
        .iter()
        .map(|it| GraphQuestion::Changed(it.1, with_edges)))
    .enumerate();
    let answers = store
        .snapshot()
        .ask_each(&store.link, questions.collect())?;
    let mut written = Vec::new();
    for (part, answer) in answers.into_iter().enumerate() {
        let GraphAnswer::Changed(Some(subjects)) = answer else {
            return Ok(None);
        };
        written.extend(subjects.into_iter().map(|it| (part, it)));
    }
    Ok(Some(written))
}

impl CatchUp {
    /// `None` unless the changes create a constraint.
    pub fn new(store: &EngineStore, changes: Changes) -> Result<Option<Box<Self>>, Error> {
        if new_constraints(&changes).next().is_none() {
            return Ok(None);
        }
        let space = store.snapshot().space.clone();
        Ok(Some(Box::new(Self {
            space,
            schema: store.own_schema()?.digest,
            changes,
            checked: states_of(store),
        })))
    }

    /// To be called after a conflict. A new duplicate or another change of the schema is a conflict too.
    pub async fn commit(mut self: Box<Self>, link: &Link) -> Result<Positions, Failure> {
        let (seams, clock) = (link.seams(), &link.seams().clock);
        while !link.deadline().has_passed(seams) {
            let began = clock.monotonic();
            self = self.advance(link).await?.0;
            let caught_up = clock.monotonic();
            let hold = match caught_up < began + HOLD_MAX {
                true => Some(Turn::holding(link, &self.space.partitions).await),
                false => None,
            };
            let (advanced, draft) = self.advance(link).await?;
            match Box::pin(link.commit_once(draft)).await {
                Err(Failure::Query(QueryFailure::Conflict)) => self = advanced,
                committed => return committed,
            }
            if let Some(hold) = hold {
                drop(hold);
                // Writers keep at least half of the time.
                let held = clock.monotonic().saturating_sub(caught_up).min(HOLD_MAX);
                clock.sleep(held.min(link.deadline().left(seams))).await;
            }
        }
        Err(QueryFailure::Conflict.into())
    }

    /// Checks the present state, and returns the commit for it.
    async fn advance(mut self: Box<Self>, link: &Link) -> Result<(Box<Self>, Draft), Failure> {
        let snapshot = Box::pin(Snapshot::reopen(link, &self.space, Settle::Later)).await?;
        let own = link.clone();
        let work = move || {
            let draft = self.check(EngineStore::new(own, snapshot, true))?;
            Ok((self, draft))
        };
        link.off_thread(work).await
    }

    fn check(&mut self, mut store: EngineStore) -> Result<Draft, Error> {
        let link = store.link.clone();
        let conflict = || link.fail(QueryFailure::Conflict);
        store.observe_everything();
        if store.own_schema()?.digest != self.schema {
            return Err(conflict());
        }
        let with_edges =
            new_constraints(&self.changes).any(|it| it.entity == EntityKind::Relationship);
        let changed = match written_since(&store, &self.checked, with_edges)? {
            Some(written) if !planted!("constraint-skips-changes") => Some(Vec::from_iter(
                store.entities(&written)?.into_iter().flatten(),
            )),
            Some(_) => Some(Vec::new()),
            // Only a scan is worth the columns.
            None => store.begin_statement(false, false).map(|()| None)?,
        };
        let interrupt = || link.check_interrupt();
        let grant = Grant::new(&link.call.account);
        let memory = |bytes| link.cover(&grant, bytes);
        let mut options = Options::new(0, &|| 0);
        (options.interrupt, options.memory) = (&interrupt, &memory);
        options.limits = limits(&link);
        for constraint in new_constraints(&self.changes) {
            match constraint.check_again(&store, changed.as_deref(), &options) {
                Err(it) if it.kind() == ErrorKind::ConstraintVerificationFailed => {
                    return Err(conflict());
                }
                checked => checked?,
            }
        }
        store.snapshot().check().map_err(|it| link.fail(it))?;
        self.space.clone_from(&store.snapshot().space);
        self.checked = states_of(&store);
        draft(&store, &mut self.changes)?.ok_or_else(conflict)
    }
}
