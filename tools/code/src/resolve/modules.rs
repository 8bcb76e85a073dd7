//! The names of modules, with glob imports and re-exports.

use super::evaluate::{Resolver, Slot};
use super::file::Namespace;
use super::value::{Found, Module, Value};
use super::{How, Reason};
use crate::languages::Language;
use crate::languages::ir::{Expr, Name, Space};

/// The search for one name visits at most this many modules through glob imports.
const MAX_GLOB_MODULES: usize = 256;

impl<'p> Resolver<'p> {
    /// A name that no local scope binds.
    pub fn global(&mut self, module: Module<'p>, name: Name) -> Found<'p> {
        let file = module.file;
        if file.is(Language::Go) {
            return self.go_global(file, name);
        }
        let own = self.get(module.names(), name);
        if own.exists() {
            return own;
        }
        if file.is_script() {
            // A name that is bound only as a type, or only as a value, is not a builtin.
            let spaces = [Space::Value, Space::Type];
            let is_bound = spaces
                .iter()
                .any(|&space| self.has(module.names().key(name.to(space))));
            return if is_bound {
                own
            } else {
                self.unbound(file, name)
            };
        }
        if file.is(Language::Rust)
            && name.is_in(Space::Type)
            && let Some(dependency) = self.dependency(file, name)
        {
            return dependency;
        }
        let mut found = self.globbed(module.names(), Some(module), name);
        if name.is_in(Space::Macro) && matches!(found.value, Value::Missing(_)) {
            found = self.crate_macro(file, name);
        }
        // An import that leads nowhere is not a builtin.
        if found.exists() || self.has(module.names().key(name)) {
            found
        } else {
            Reason::External.into()
        }
    }

    /// A name of a module, as other modules see it.
    pub fn exported(&mut self, container: Value<'p>, name: Name) -> Found<'p> {
        let mut found = Found::from(Reason::NotFound);
        if let Some(namespace) = namespace(container) {
            found = self.get(namespace, name);
        }
        if !found.exists() {
            found = self.submodule(container, name).unwrap_or(found);
        }
        if let (Value::Module(module), false) = (container, found.exists()) {
            found = self.globbed(module.exports(), Some(module), name);
            if !found.exists() && name.is_in(Space::Macro) {
                found = self.crate_macro(module.file, name);
            }
        }
        found.via(How::Import)
    }

    /// Searches the modules that the glob imports of `start` reach. `viewer` is its module.
    pub fn globbed(
        &mut self,
        start: Namespace,
        viewer: Option<Module<'p>>,
        name: Name,
    ) -> Found<'p> {
        let mut found = Found::from(Reason::NotFound);
        let (mut is_open, mut is_lost) = (false, false);
        let mut seen = vec![start];
        let mut pending = self.slots(start.key(Name::GLOBS));
        while let Some(glob) = pending.pop() {
            let source = self.slot(glob).value;
            is_open |= source == Value::Missing(Reason::External);
            // In Rust, the path of a glob import is itself looked up in the glob imports.
            is_lost |= !glob.file.is(Language::Rust)
                && matches!(source, Value::Missing(reason) if reason.may_be_internal());
            let Some(namespace) = namespace(source).filter(|at| !seen.contains(at)) else {
                continue;
            };
            if seen.len() == MAX_GLOB_MODULES {
                return Reason::Ambiguous.into();
            }
            seen.push(namespace);
            if glob.file.is(Language::Python) && !self.is_public(namespace, name) {
                continue;
            }
            let slots = self.visible(namespace.key(name), source, viewer);
            let member = self.merge(slots);
            if member.exists() {
                found = found.merge(member);
            } else {
                pending.extend(self.visible(namespace.key(Name::GLOBS), source, viewer));
            }
        }
        if is_lost && !found.exists() {
            Reason::UnknownReceiver.into()
        } else if is_open && !found.exists() {
            Reason::External.into()
        } else {
            found.via(How::GlobImport)
        }
    }

    /// Whether Python's `import *` takes a name.
    fn is_public(&mut self, module: Namespace, name: Name) -> bool {
        if self.has(module.key(Name::EXPORT_LIST)) {
            self.has(module.key(name.to(Space::Listed)))
        } else {
            !name.is_underscored()
        }
    }

    /// The items of `source` under `key`, without those that Rust hides from `viewer`.
    fn visible(
        &mut self,
        key: super::Key,
        source: Value<'p>,
        viewer: Option<Module<'p>>,
    ) -> Vec<Slot<'p>> {
        let mut slots = self.slots(key);
        let is_private = |slot: &Slot| matches!(slot.expr(), Some(Expr::Private(_)));
        if let (Value::Module(source), Some(viewer)) = (source, viewer)
            && slots.iter().any(is_private)
            && !self.enclosing_modules(viewer).contains(&source)
        {
            slots.retain(|slot| !is_private(slot));
        }
        slots
    }
}

fn namespace(container: Value) -> Option<Namespace> {
    match container {
        Value::Module(module) => Some(module.exports()),
        Value::GoPackage(package) => Some(package),
        Value::Def(def) => Some(def.members()),
        _ => None,
    }
}
