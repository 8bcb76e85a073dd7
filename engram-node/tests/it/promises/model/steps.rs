//! The steps of a sequence, and how they are drawn.

use std::collections::BTreeMap;

use engram_client::types::MergeChoice;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use super::oracle::{Oracle, Place, is_document};
use super::state::{Edge, INSTANCE_OF, RELATION, State, draw_marker};

/// Few, so that steps meet.
const NOTES: usize = 8;
const DOCUMENTS: usize = 2;

#[derive(Clone, Debug)]
pub enum Step {
    /// Creates or replaces a note, with a marker.
    Write(Place, String, String),
    /// Adds a document again with one more section, which has a marker.
    AddSection(Place, String, String),
    Forget(Place, String),
    Expire(Place, String),
    Purge(Place, String),
    Associate(Place, Edge),
    Dissociate(Place, Edge),
    Consolidate(Place),
    Sync(Place),
    /// Creates the branch or the tag.
    Fork(Place),
    DropBranch,
    /// Into the hub's space or into its branch.
    Merge(Place, MergeChoice),
    /// Of the hub's space, since a device cannot be split. It goes on during the next steps.
    Split,
    BackUp,
    /// Drops the hub's space, and restores the last backup in its place.
    Restore,
}

pub struct Drawing<'a> {
    pub random: &'a mut StdRng,
    pub oracle: &'a Oracle,
    /// What each place showed last.
    pub states: &'a BTreeMap<Place, State>,
    pub has_backup: bool,
}

impl Drawing<'_> {
    /// A step that is possible now.
    pub fn step(&mut self) -> Step {
        loop {
            if let Some(step) = self.attempt() {
                return step;
            }
        }
    }

    fn attempt(&mut self) -> Option<Step> {
        let (oracle, states) = (self.oracle, self.states);
        let writable = oracle.places().into_iter().filter(|it| *it != Place::Tag);
        let at = writable.choose(self.random)?;
        let (state, has_branch) = (&states[&at], oracle.has(Place::Branch));
        let existing = Vec::from_iter(oracle.ids(at).into_iter().filter(|id| state.has(id)));
        let notes = Vec::from_iter(existing.iter().filter(|id| !is_document(id)).cloned());
        // The manual lets a memory stay that is created again after its purge, by clocks that the model cannot see.
        let may_write = |id: &String| state.has(id) || !oracle.is_retired(id);
        let random = &mut *self.random;
        Some(match random.random_range(0..100) {
            0..14 => {
                let id = format!("n{}", random.random_range(0..NOTES));
                Step::Write(at, Some(id).filter(may_write)?, draw_marker(random))
            }
            14..22 => {
                let id = format!("doc{}", random.random_range(0..DOCUMENTS));
                Step::AddSection(at, Some(id).filter(may_write)?, draw_marker(random))
            }
            22..29 => Step::Forget(at, existing.choose(random)?.clone()),
            29..31 => Step::Expire(at, notes.choose(random)?.clone()),
            // Also what was forgotten, and what only the branch has.
            31..40 => Step::Purge(at.root(), oracle.ids(at).into_iter().choose(random)?),
            40..47 => {
                let (from, to) = (notes.choose(random)?.clone(), notes.choose(random)?.clone());
                let relation = RELATION.to_owned();
                (from != to).then_some(Step::Associate(at, Edge { from, to, relation }))?
            }
            47..53 => {
                let is_removable = |it: &&Edge| [RELATION, INSTANCE_OF].contains(&&*it.relation);
                let edge = state.edges.keys().filter(is_removable).choose(random)?;
                Step::Dissociate(at, edge.clone())
            }
            53..60 => Step::Consolidate(at),
            60..80 => Step::Sync(*[Place::Laptop, Place::Phone].choose(random)?),
            80..90 if !has_branch => Step::Fork(Place::Branch),
            80..89 => Step::Merge(
                *[Place::Hub, Place::Hub, Place::Branch].choose(random)?,
                *[MergeChoice::Ours, MergeChoice::Theirs].choose(random)?,
            ),
            89 => Step::DropBranch,
            90..92 if !oracle.has(Place::Tag) => Step::Fork(Place::Tag),
            92..95 => Step::Split,
            95..98 if self.has_backup => Step::Restore,
            95..100 => Step::BackUp,
            _ => return None,
        })
    }
}
