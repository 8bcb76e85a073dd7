//! Evaluates expressions, and records each key that it reads.

use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::file::{Item, Namespace};
use super::value::{Def, Found, Module, Value};
use super::{File, How, Key, Project, Reason, paths};
use crate::languages::ir::{Expr, ExprId, Locator, Name, Wrapper};
use crate::languages::{Language, SymbolKind};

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
    pub fn expr(self) -> Option<Expr> {
        match self.item {
            Item::Expr(id) => Some(self.file.expr(id)),
            Item::File | Item::Symbol(_) => None,
        }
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
    pub lineages: FxHashMap<Namespace, Rc<[Value<'p>]>>,
    depth: usize,
    steps: usize,
    /// The least depth of an evaluation in progress that the current one has run into.
    cycle: usize,
}

impl<'p> Resolver<'p> {
    pub fn new(project: &'p Project, origin: &'p File) -> Self {
        Self {
            project,
            origin,
            keys: FxHashSet::default(),
            memo: FxHashMap::default(),
            lineages: FxHashMap::default(),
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
        self.keys.insert(key);
        self.project.table.contains_key(&key)
    }

    /// The items of a key, by path and then in source order. `None` if there are too many.
    pub fn candidates(&mut self, key: Key) -> Option<Vec<Slot<'p>>> {
        self.keys.insert(key);
        let slots = self.project.table.get(&key).map_or(&[][..], Vec::as_slice);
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
                found.merge(self.slot(slot))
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
    pub fn nested(&mut self, step: impl FnOnce(&mut Self) -> Found<'p>) -> Found<'p> {
        if self.depth >= MAX_DEPTH || self.steps >= MAX_STEPS {
            return Reason::Dynamic.into();
        }
        self.depth += 1;
        self.steps += 1;
        let found = step(self);
        self.depth -= 1;
        found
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
        let found = self.nested(|resolver| resolver.compute(file, file.expr(id)));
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

    fn compute(&mut self, file: &'p File, expr: Expr) -> Found<'p> {
        match expr {
            Expr::Unknown | Expr::Unlinked(_) | Expr::Impl(..) => Reason::Dynamic.into(),
            Expr::Nothing => Value::Nothing.into(),
            Expr::Foreign => Value::Foreign.into(),
            Expr::External => Reason::External.into(),
            Expr::Def(id) => Value::Def(Def { file, id }).into(),
            Expr::Module(inline) => Value::Module(Module { file, inline }).into(),
            Expr::Global(inline, name) => self.global(Module { file, inline }, name),
            Expr::Locate(locator, text) => self.locate(file, locator, file.string(text)),
            Expr::Member(base, name) => {
                let base = self.evaluate(file, base);
                self.member(base, name)
            }
            Expr::Path(base, name) => {
                let base = self.evaluate(file, base);
                self.path(file, base, name)
            }
            Expr::Call(callee) => self.result(file, callee),
            Expr::Instance(class) => {
                let class = self.evaluate(file, class);
                self.instance(class)
            }
            Expr::Super(class) => match self.evaluate(file, class) {
                found @ Found {
                    value: Value::Def(class),
                    ..
                } => found.with(Value::Super(class)),
                _ => Reason::Dynamic.into(),
            },
            Expr::Wrap(wrapper, content) => Value::Wrapped(wrapper, file, content).into(),
            Expr::Unwrap(wrapper, outer) => {
                let outer = self.evaluate(file, outer);
                self.unwrap(wrapper, outer)
            }
            Expr::Generic(base, wrapped) => match self.evaluate(file, base) {
                base @ Found {
                    value: Value::Def(class),
                    ..
                } if class.kind() != SymbolKind::Type => self.instance(base),
                _ => self.evaluate(file, wrapped),
            },
            Expr::Either(a, b) => self.evaluate(file, a).merge(self.evaluate(file, b)),
            Expr::Or(first, second) => self.first_of(file, first, second),
            Expr::Via(how, inner) => self.evaluate(file, inner).via(how),
            Expr::Private(inner) => self.evaluate(file, inner),
            Expr::Require(module) => {
                let module = self.evaluate(file, module);
                self.required(module)
            }
        }
    }

    fn first_of(&mut self, file: &'p File, first: ExprId, second: ExprId) -> Found<'p> {
        let first = self.evaluate(file, first);
        if !matches!(first.value, Value::Missing(reason) if reason != Reason::Ambiguous) {
            return first;
        }
        let second = self.evaluate(file, second);
        if second.exists() { second } else { first }
    }

    fn locate(&mut self, file: &'p File, locator: Locator, text: &str) -> Found<'p> {
        let found = match locator {
            Locator::File | Locator::RustModule => self.rust_module(file, locator, text),
            Locator::RustCrate => Some(self.crate_root(file)),
            Locator::Python => self.python_module(file, text),
            Locator::Script => Some(self.script_module(file, text, false)),
            Locator::Required => Some(self.script_module(file, text, true)),
            Locator::GoPackage => self.go_package(file, text),
            Locator::Link => self.link(file, text),
            Locator::Mention => self.mention(file, text),
        };
        let is_local =
            text.starts_with('.') || matches!(locator, Locator::File | Locator::RustModule);
        found.unwrap_or(
            if is_local {
                Reason::NotFound
            } else {
                Reason::External
            }
            .into(),
        )
    }

    /// The value of a variable, or the instance that a type alias stands for.
    pub fn content(&mut self, found: Found<'p>) -> Found<'p> {
        match found.value {
            Value::Def(def) if def.is_variable() || def.kind() == SymbolKind::Type => {
                self.nested(|resolver| match resolver.get(def.members(), Name::VALUE) {
                    content if content.exists() => resolver.content(content).via(found.how),
                    _ if def.is_variable() => Reason::Dynamic.into(),
                    _ => found,
                })
            }
            _ => found,
        }
    }

    fn instance(&mut self, class: Found<'p>) -> Found<'p> {
        let is_alias = matches!(class.value, Value::Def(def) if def.kind() == SymbolKind::Type);
        let class = self.content(class);
        match class.value {
            Value::Def(def) if !def.is_function() || def.file.is_script() => {
                class.with(Value::Instance(def))
            }
            Value::Missing(Reason::External) => Value::Foreign.into(),
            _ if is_alias => class,
            _ => Reason::Dynamic.into(),
        }
    }

    fn result(&mut self, file: &'p File, callee: ExprId) -> Found<'p> {
        let function = self.evaluate(file, callee);
        let function = self.content(function);
        let result = match function.value {
            Value::Def(def) if def.is_function() => self.get(def.members(), Name::RETURNS),
            Value::Def(def) => Value::Instance(def).into(),
            _ if file.is(Language::Rust) => self.library_result(file, callee),
            _ => Reason::Dynamic.into(),
        };
        if result.exists() {
            result.via(function.how).via(How::InferredType)
        } else {
            Reason::Dynamic.into()
        }
    }

    fn unwrap(&mut self, wanted: Wrapper, outer: Found<'p>) -> Found<'p> {
        let outer = self.content(outer);
        match outer.value {
            Value::Wrapped(wrapper, file, content) if wrapper == wanted => {
                self.evaluate(file, content).via(outer.how)
            }
            Value::Wrapped(Wrapper::Guard, ..) if wanted != Wrapper::Sequence => outer,
            // A script may await any value.
            Value::Instance(def) if wanted == Wrapper::Future && def.file.is_script() => outer,
            _ => Reason::Dynamic.into(),
        }
    }
}
