//! The members of values and types, with inheritance.

use std::collections::VecDeque;
use std::rc::Rc;

use super::evaluate::Resolver;
use super::value::{Def, Found, Value};
use super::{File, Reason};
use crate::languages::Language;
use crate::languages::ir::{Name, Space, Wrapper};

/// Bases beyond this many are not searched.
const MAX_LINEAGE: usize = 64;

impl<'p> Resolver<'p> {
    /// `base.name`
    pub fn member(&mut self, base: Found<'p>, name: Name) -> Found<'p> {
        // The properties of an object literal belong to its variable.
        if let Value::Def(def) = base.value
            && def.is_variable()
            && def.file.is_script()
            && self.has(def.members().key(name))
        {
            return self.get(def.members(), name).via(base.how);
        }
        let base = self.content(base);
        let member = match base.value {
            Value::Module(_) | Value::Directory(_) | Value::GoPackage(_) => {
                self.exported(base.value, name)
            }
            Value::Def(def) | Value::Instance(def) if def.file.is(Language::Rust) => {
                self.rust_member(def, name)
            }
            Value::Def(def) | Value::Instance(def) => self.inherited(def, name, 0),
            Value::Super(def) => self.inherited(def, name, 1),
            Value::Wrapped(wrapper @ (Wrapper::Pointer | Wrapper::Guard), file, content) => {
                self.through_pointer(wrapper, file, content, name)
            }
            Value::Foreign | Value::Wrapped(..) | Value::Missing(Reason::External) => {
                self.foreign_member(name)
            }
            Value::Missing(_) | Value::Nothing => Reason::UnknownReceiver.into(),
        };
        member.via(base.how)
    }

    /// `base::name`, in `file`.
    pub fn path(&mut self, file: &'p File, base: Found<'p>, name: Name) -> Found<'p> {
        let member = match base.value {
            Value::Module(module) if name == Name::PARENT => self
                .parent(module)
                .map_or(Reason::NotFound.into(), |parent| {
                    Value::Module(parent).into()
                }),
            // `import a.b` names the module even if `a` binds `b` to something else.
            Value::Module(_) | Value::Directory(_) if file.is(Language::Python) => {
                let submodule = self.submodule(base.value, name);
                submodule.unwrap_or_else(|| self.exported(base.value, name))
            }
            Value::Module(_) | Value::Directory(_) | Value::GoPackage(_) => {
                self.exported(base.value, name)
            }
            Value::Def(def) if def.file.is(Language::Rust) && name.is_in(Space::Value) => {
                return self.member(base, name);
            }
            Value::Def(_) if file.is(Language::Rust) => match self.content(base).value {
                Value::Def(def) | Value::Instance(def) if name.is_in(Space::Type) => {
                    self.variant(def, name)
                }
                _ => Reason::NotFound.into(),
            },
            Value::Missing(Reason::External) => self.foreign_member(name),
            Value::Missing(Reason::NotFound | Reason::Ambiguous) => base,
            _ => Reason::UnknownReceiver.into(),
        };
        member.via(base.how)
    }

    /// The member of the first class that has it, after the first `skip` classes of the lineage.
    pub fn inherited(&mut self, class: Def<'p>, name: Name, skip: usize) -> Found<'p> {
        if skip == 0 {
            let own = self.get(class.members(), name);
            if own.exists() && own.value != Value::Nothing {
                return own;
            }
        }
        let mut missing = Reason::NotFound;
        for &base in self.lineage(class).iter().skip(1) {
            let Value::Def(base) = base else {
                let is_external =
                    base == Value::Missing(Reason::External) && missing != Reason::UnknownReceiver;
                missing = if is_external {
                    Reason::External
                } else {
                    Reason::UnknownReceiver
                };
                continue;
            };
            let member = self.get(base.members(), name);
            if member.exists() && member.value != Value::Nothing {
                // In Python, an earlier base that we cannot read may define the name, too.
                let is_hidden = missing != Reason::NotFound && class.file.is(Language::Python);
                return if is_hidden {
                    Reason::Ambiguous.into()
                } else {
                    member
                };
            }
        }
        missing.into()
    }

    /// A class and its bases in the order of lookup: by depth in Go, and otherwise depth first
    /// with a shared base after all classes that extend it.
    fn lineage(&mut self, class: Def<'p>) -> Rc<[Value<'p>]> {
        let key = class.file.home.file.named(&class.symbol().qualified);
        if let Some(known) = self.lineages.get(&key) {
            return known.clone();
        }
        let by_depth = class.file.is(Language::Go);
        let mut order = Vec::new();
        let mut pending = VecDeque::from([Value::Def(class)]);
        for _ in 0..MAX_LINEAGE {
            let Some(next) = pending.pop_front() else {
                break;
            };
            if let Some(at) = order
                .iter()
                .position(|&seen| seen == next && matches!(seen, Value::Def(_)))
            {
                if by_depth || at == 0 {
                    continue;
                }
                order.remove(at);
            }
            order.push(next);
            let Value::Def(def) = next else { continue };
            let slots = self.slots(def.members().key(Name::BASES));
            for (at, slot) in slots.into_iter().enumerate() {
                let base = self.slot(slot);
                let base = match self.content(base).value {
                    Value::Instance(base) => Value::Def(base),
                    Value::Foreign => Value::Missing(Reason::External),
                    base => base,
                };
                pending.insert(if by_depth { pending.len() } else { at }, base);
            }
        }
        let order = Rc::<[Value]>::from(order);
        self.lineages.insert(key, order.clone());
        order
    }

    /// The method that runs when `class` is constructed.
    pub fn constructor(&mut self, class: Def<'p>) -> Found<'p> {
        let name = match class.file.home.language {
            Some(Language::Python) => const { Name::of("__init__") },
            _ => const { Name::of("constructor") },
        };
        self.inherited(class, name, 0)
    }
}
