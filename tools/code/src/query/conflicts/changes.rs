//! What one branch changed since the common base.

use std::collections::{BTreeMap, HashSet};

use engram_client::Client;
use engram_client::types::{DiffRequest, Difference};

use crate::query::limits::BRANCH_CHANGES_MAX;
use crate::query::{Change, ChangeKind, Error, Item};
use crate::schema::{self, property, relation};

#[derive(Debug, Default)]
pub(super) struct Changes {
    /// By id. A definition that only moved is not among them.
    pub changed: BTreeMap<String, Change>,
    /// The new ids of the definitions that moved to another file as they were.
    pub moved: HashSet<String>,
    /// The references that the base does not have, as source and target.
    pub new_references: HashSet<(String, String)>,
}

impl Changes {
    pub async fn read(client: &Client, base: &str, target: &str) -> Result<Self, Error> {
        let request = DiffRequest {
            base: base.to_owned(),
            target: target.to_owned(),
            with_embedding: false,
            ignored_properties: property::LINES.map(str::to_owned).into(),
        };
        let mut diff = Box::pin(client.diff(request)).await?;
        let mut changes = Self::default();
        while let Some(differences) = diff.next().await? {
            differences.into_iter().for_each(|it| changes.note(it));
            if changes.changed.len() + changes.new_references.len() > BRANCH_CHANGES_MAX {
                return Err(Error::Invalid(format!(
                    "{target} has more than {BRANCH_CHANGES_MAX} changes; name a later base"
                )));
            }
        }
        let moves = Change::moves(changes.changed.values());
        for (new, old) in moves {
            changes.changed.remove(&old);
            changes.changed.remove(&new);
            changes.moved.insert(new);
        }
        Ok(changes)
    }

    fn note(&mut self, difference: Difference) {
        if let (None, Some(edge)) = (difference.base_edge, difference.target_edge) {
            if schema::is_derived(&edge) && relation::USES.contains(&edge.relation.as_str()) {
                self.new_references.insert((edge.from, edge.to));
            }
            return;
        }
        let [old, new] =
            [difference.base_memory, difference.target_memory].map(|it| Item::live(&it?));
        if let Some(change) = Change::between(old, new) {
            self.changed.insert(change.item.id.clone(), change);
        }
    }

    /// Whether the other side made the same change to this id.
    pub fn is_shared(&self, other: &Self, id: &str) -> bool {
        let (Some(own), Some(theirs)) = (self.changed.get(id), other.changed.get(id)) else {
            return false;
        };
        match [own, theirs].map(|it| it.change == ChangeKind::Removed) {
            [false, false] => own.item.change_to(&theirs.item).is_none(),
            [own, theirs] => own && theirs,
        }
    }

    /// The changes of symbols that the other side did not make too.
    pub fn own_symbols<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Change> {
        let symbols = self
            .changed
            .values()
            .filter(|change| change.item.is_symbol());
        symbols.filter(move |change| !self.is_shared(other, &change.item.id))
    }

    /// Whether the other side cannot have seen this reference when it changed the target.
    pub fn is_unseen_use(&self, other: &Self, from: &str, relation: &str, to: &str) -> bool {
        let is_new = self
            .new_references
            .contains(&(from.to_owned(), to.to_owned()));
        // An edited caller may call it once more. An edit elsewhere in a file leaves its imports alone.
        let is_edited = relation != relation::IMPORTS && self.changed.contains_key(from);
        (is_new || is_edited) && !self.moved.contains(from) && !self.is_shared(other, from)
    }
}
