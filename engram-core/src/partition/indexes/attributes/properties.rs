//! The part of the attribute index that holds property values, within its limits.
//!
//! What does not fit is noted under its top-level key as unindexed, and filters that test that key
//! read those memories from storage. So a limit costs time and never changes an answer.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::column::{Column, Edit, Texts};
use super::rows::Row;
use crate::limits::{
    INDEXED_BYTES_MAX, INDEXED_PATHS_MAX, INDEXED_TEXT_BYTES_MAX, INDEXED_VALUES_MAX,
};
use crate::partition::records::borrowed::Fields;
use crate::value::{ListRef, ValueRef};

/// The key in [`Properties::unindexed`] that stands for all keys.
pub const ANY_KEY: &str = "";
/// Memory of a path without its values.
const PATH_BYTES: usize = size_of::<Path>() + INDEXED_TEXT_BYTES_MAX;

/// Everything at one property path.
#[derive(Clone, Default)]
pub struct Path {
    pub values: Column,
    /// The members of the lists among the values.
    pub members: Column,
    /// The path has been reached through an object, so one memory may have several values here.
    pub is_nested: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub bytes: usize,
    pub paths: usize,
    pub values_per_property: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            bytes: INDEXED_BYTES_MAX,
            paths: INDEXED_PATHS_MAX,
            values_per_property: INDEXED_VALUES_MAX,
        }
    }
}

#[derive(Clone, Default)]
pub struct Properties {
    pub paths: BTreeMap<Arc<str>, Arc<Path>>,
    /// The top-level keys under which a memory has values that are not in `paths`.
    pub unindexed: Texts,
    pub bytes: usize,
    /// What `bytes` was at the checkpoint. That is in files, and needs no budget.
    pub saved_bytes: usize,
    pub budget: Budget,
}

impl Properties {
    /// Whether a row's properties can be edited one by one. The key `a.b` shares its path with a field
    /// of `a`, and the mark [`ANY_KEY`] belongs to no single property.
    pub(crate) fn is_separable(&self, before: &Fields<'_>, after: &Fields<'_>, row: Row) -> bool {
        let mut keys = before.properties().chain(after.properties()).map(|it| it.0);
        !self.unindexed.contains(ANY_KEY, row) && keys.all(|key| !key.contains('.'))
    }

    /// Ends a bulk build.
    pub fn finish(&mut self) {
        for path in self.paths.values_mut().map(Arc::make_mut) {
            path.values.finish(&mut self.bytes);
            path.members.finish(&mut self.bytes);
        }
        self.unindexed.finish(&mut self.bytes);
    }

    pub fn edit<'a>(
        &mut self,
        edit: Edit,
        properties: impl Iterator<Item = (&'a str, ValueRef<'a>)>,
        row: Row,
    ) {
        if edit != Edit::Remove && self.bytes.saturating_sub(self.saved_bytes) >= self.budget.bytes
        {
            self.note_unindexed(edit, ANY_KEY, row);
            return;
        }
        for (key, value) in properties {
            self.edit_property(edit, key, value, row);
        }
        if edit == Edit::Remove {
            self.note_unindexed(edit, ANY_KEY, row);
        }
    }

    /// A removal visits every value. The budget that was left at the insertion is not known, and an insertion skips a
    /// long list and goes on with the values behind it.
    fn edit_property(&mut self, edit: Edit, key: &str, value: ValueRef<'_>, row: Row) {
        let mut walk = Walk {
            values_left: match edit {
                Edit::Insert | Edit::Stage => self.budget.values_per_property,
                Edit::Remove => usize::MAX,
            },
            properties: self,
            edit,
            row,
            is_nested: false,
            is_complete: true,
        };
        walk.value(key, value);
        if !walk.is_complete || edit == Edit::Remove {
            let fits = key.len() <= INDEXED_TEXT_BYTES_MAX;
            self.note_unindexed(edit, if fits { key } else { ANY_KEY }, row);
        }
    }

    fn note_unindexed(&mut self, edit: Edit, key: &str, row: Row) {
        edit.apply_text(&mut self.unindexed, key, row, &mut self.bytes);
    }
}

/// Where in a [`Path`] a value goes.
#[derive(Clone, Copy)]
enum Role {
    Value,
    Member,
}

/// Enters or removes the values within one top-level property.
struct Walk<'a> {
    properties: &'a mut Properties,
    edit: Edit,
    row: Row,
    values_left: usize,
    is_nested: bool,
    is_complete: bool,
}

impl Walk<'_> {
    fn value(&mut self, path: &str, value: ValueRef<'_>) {
        self.enter(path, Role::Value, value);
        // A filter has to read such a memory anyway. Embeddings would otherwise fill the index.
        if matches!(value, ValueRef::List(ListRef::Values(it)) if it.len() > self.values_left) {
            self.is_complete = false;
            return;
        }
        for member in value.members().filter(|it| it.is_scalar()) {
            self.enter(path, Role::Member, member);
        }
        for fields in value.objects() {
            self.is_nested = true;
            for (key, inner) in fields {
                if self.values_left == 0 || path.len() + key.len() >= INDEXED_TEXT_BYTES_MAX {
                    self.is_complete = false;
                } else {
                    self.value(&format!("{path}.{key}"), inner.view());
                }
            }
        }
    }

    fn enter(&mut self, name: &str, role: Role, value: ValueRef<'_>) {
        if self.values_left == 0 || name.len() > INDEXED_TEXT_BYTES_MAX {
            self.is_complete = false;
            return;
        }
        self.values_left -= 1;
        let Properties {
            paths,
            bytes,
            budget,
            ..
        } = &mut *self.properties;
        let may_add = self.edit != Edit::Remove && paths.len() < budget.paths;
        let path = Arc::make_mut(match paths.get_mut(name) {
            Some(path) => path,
            None if may_add => {
                *bytes += PATH_BYTES;
                paths.entry(name.into()).or_default()
            }
            None => {
                self.is_complete = false;
                return;
            }
        });
        path.is_nested |= self.is_nested;
        let column = match role {
            Role::Value => &mut path.values,
            Role::Member => &mut path.members,
        };
        column.edit(self.edit, value, self.row, bytes);
        if self.edit == Edit::Remove && path.values.is_empty() && path.members.is_empty() {
            paths.remove(name);
            *bytes = bytes.saturating_sub(PATH_BYTES);
        }
    }
}
