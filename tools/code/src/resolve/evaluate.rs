//! The state of an evaluation: what it remembers, the keys that it has read, and its limits.

use std::rc::Rc;
use std::sync::Arc;

use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::calls::Signature;
use super::file::{Item, Namespace};
use super::items::Items;
use super::library::Library;
use super::types::Lists;
use super::value::{Def, Found, Value};
use super::{File, Key, Project, Reason, paths};
use crate::languages::ir::{Expr, ExprId, Name};

/// A key with more items than this is ambiguous without a look at them.
const MAX_CANDIDATES: usize = 256;
/// A value that depends on a longer chain of others is unknown.
const MAX_DEPTH: usize = 96;
/// The evaluations that one reference may cost.
const MAX_STEPS: usize = 10_000;

/// An item of a file.
#[derive(Clone, Copy)]
pub(super) struct Slot<'p> {
    pub file: &'p File,
    pub item: Item,
}

impl<'p> Slot<'p> {
    pub fn id(self) -> Option<ExprId> {
        match self.item {
            Item::Expr(id) => Some(id),
            Item::File | Item::Symbol(_) => None,
        }
    }

    pub fn expr(self) -> Option<Expr> {
        self.id().map(|id| self.file.expr(id))
    }
}

#[derive(Clone, Copy)]
enum Memo<'p> {
    /// With the depth of the evaluation.
    InProgress(usize),
    Done(Found<'p>),
}

/// The state of resolving one file.
pub(super) struct Resolver<'p> {
    pub project: &'p Project,
    pub origin: &'p File,
    keys: FxHashSet<Key>,
    memo: FxHashMap<(*const File, ExprId), Memo<'p>>,
    pub library: Option<&'p Library>,
    pub lists: Lists<'p>,
    pub members: FxHashMap<(Found<'p>, Name), Found<'p>>,
    pub signatures: FxHashMap<Found<'p>, Rc<[Signature<'p>]>>,
    pub lineages: FxHashMap<Def<'p>, Rc<[Found<'p>]>>,
    pub cargo_manifests: FxHashMap<*const File, Option<&'p File>>,
    depth: usize,
    steps: usize,
    /// The least depth of an evaluation in progress that the current one has run into.
    cycle: usize,
}

impl<'p> Resolver<'p> {
    pub fn new(project: &'p Project, origin: &'p File) -> Self {
        let exprs = origin.facts.program.exprs.len();
        Self {
            project,
            origin,
            keys: FxHashSet::with_capacity_and_hasher(exprs / 2, FxBuildHasher),
            memo: FxHashMap::with_capacity_and_hasher(exprs, FxBuildHasher),
            library: Library::of(origin),
            lists: Lists::new(),
            members: FxHashMap::default(),
            signatures: FxHashMap::default(),
            lineages: FxHashMap::default(),
            cargo_manifests: FxHashMap::default(),
            depth: 0,
            steps: 0,
            cycle: usize::MAX,
        }
    }

    pub fn into_keys(self) -> Vec<Key> {
        let mut keys: Vec<_> = self.keys.into_iter().collect();
        keys.sort_unstable();
        keys
    }

    pub fn has(&mut self, key: Key) -> bool {
        !self.items(key).is_empty()
    }

    fn items(&mut self, key: Key) -> &'p [(Arc<File>, Item)] {
        self.library_items(key).unwrap_or_else(|| {
            self.keys.insert(key);
            self.project.table.get(&key).map_or(&[], Items::as_slice)
        })
    }

    /// The items of a key, by path and then in source order. `None` if there are too many.
    pub fn candidates(&mut self, key: Key) -> Option<Vec<Slot<'p>>> {
        let slots = self.items(key);
        (slots.len() <= MAX_CANDIDATES).then(|| {
            self.steps += slots.len();
            let mut slots: Vec<_> = slots
                .iter()
                .map(|(file, item)| Slot { file, item: *item })
                .collect();
            slots.sort_by_key(|slot| &slot.file.path);
            slots
        })
    }

    pub fn slots(&mut self, key: Key) -> Vec<Slot<'p>> {
        self.candidates(key).unwrap_or_default()
    }

    pub fn file(&mut self, path: &str) -> Option<&'p File> {
        self.keys.insert(Namespace::FILES.key(Name::of(path)));
        self.project.files.get(path).map(|file| &**file)
    }

    pub fn file_in(&mut self, directory: &str, relative: &str) -> Option<&'p File> {
        self.file(&paths::join(directory, relative)?)
    }

    /// The value on which all bindings of a name agree.
    pub fn get(&mut self, namespace: Namespace, name: Name) -> Found<'p> {
        match self.candidates(namespace.key(name)) {
            Some(slots) => self.merge(slots),
            None => Reason::Ambiguous.into(),
        }
    }

    pub fn merge(&mut self, mut slots: Vec<Slot<'p>>) -> Found<'p> {
        let is_declared = |slot: &Slot| slot.expr().is_some_and(Expr::is_declared);
        if slots.len() > 1 && slots.iter().any(is_declared) {
            slots.retain(is_declared);
        }
        // Go files for different platforms define the same names.
        if slots.len() > 1 && slots.iter().any(|slot| slot.file == self.origin) {
            slots.retain(|slot| slot.file == self.origin);
        }
        slots
            .into_iter()
            .fold(Reason::NotFound.into(), |found, slot| {
                let other = self.slot(slot);
                self.join(found, other)
            })
    }

    pub fn slot(&mut self, slot: Slot<'p>) -> Found<'p> {
        match slot.item {
            Item::File => Found::module(slot.file),
            Item::Symbol(id) => Value::Def(Def {
                file: slot.file,
                id,
            })
            .into(),
            Item::Expr(id) => self.evaluate(slot.file, id),
        }
    }

    /// Evaluates the target of a use, with a fresh budget.
    pub fn target(&mut self, id: ExprId) -> Found<'p> {
        self.steps = 0;
        self.evaluate(self.origin, id)
    }

    /// Runs a step that can lead back to itself, unless a limit is reached.
    pub fn bounded<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> Option<T> {
        if self.depth >= MAX_DEPTH || self.steps >= MAX_STEPS {
            return None;
        }
        self.depth += 1;
        self.steps += 1;
        let result = step(self);
        self.depth -= 1;
        Some(result)
    }

    /// As [`Self::bounded`]. Beyond a limit, the value is unknown.
    pub fn nested(&mut self, step: impl FnOnce(&mut Self) -> Found<'p>) -> Found<'p> {
        self.bounded(step).unwrap_or(Reason::Dynamic.into())
    }

    /// Runs a step, and tells whether its result also holds outside the current evaluation.
    pub fn settled<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> (T, bool) {
        let outer_cycle = std::mem::replace(&mut self.cycle, usize::MAX);
        let result = step(self);
        let is_settled =
            self.cycle == usize::MAX && self.steps < MAX_STEPS && self.depth < MAX_DEPTH / 2;
        self.cycle = self.cycle.min(outer_cycle);
        (result, is_settled)
    }

    pub fn evaluate(&mut self, file: &'p File, id: ExprId) -> Found<'p> {
        let place = (std::ptr::from_ref(file), id);
        match self.memo.get(&place) {
            Some(&Memo::Done(found)) => return found,
            Some(&Memo::InProgress(depth)) => {
                self.cycle = self.cycle.min(depth);
                return Reason::NotFound.into();
            }
            None => self.memo.insert(place, Memo::InProgress(self.depth)),
        };
        let outer_cycle = std::mem::replace(&mut self.cycle, usize::MAX);
        let found = self.nested(|resolver| resolver.compute(file, id));
        // A result that lacks the value of an outer evaluation holds only within that one.
        if self.cycle < self.depth && self.steps < MAX_STEPS {
            self.memo.remove(&place);
            self.cycle = self.cycle.min(outer_cycle);
        } else {
            self.memo.insert(place, Memo::Done(found));
            self.cycle = outer_cycle;
        }
        found
    }
}
