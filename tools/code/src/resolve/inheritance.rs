//! The bases of classes, and the members that classes inherit.

use std::collections::VecDeque;
use std::rc::Rc;

use super::Reason;
use super::evaluate::Resolver;
use super::types::Args;
use super::value::{Def, Found, Value};
use crate::languages::ir::Name;
use crate::languages::{Language, SymbolKind};

/// Bases beyond this many are not searched.
const MAX_LINEAGE: usize = 64;

impl<'p> Resolver<'p> {
    /// A member of `class`, with the type arguments of that and with `receiver` as its own type.
    pub fn bind(&mut self, member: Found<'p>, class: Args, receiver: Found<'p>) -> Found<'p> {
        if !self.is_open(member) {
            return member;
        }
        let own = match receiver.value {
            Value::Def(def) | Value::Super(def) => receiver.with(Value::Instance(def)),
            _ => receiver,
        };
        let bindings = [&self.bindings(class)[..], &[(Name::SELF, own)]].concat();
        self.substitute(member, &bindings)
    }

    /// The member of the first class that has it. `base` is `class`, an instance or its `super`.
    pub fn inherited(
        &mut self,
        receiver: Found<'p>,
        base: Found<'p>,
        class: Def<'p>,
        name: Name,
    ) -> Found<'p> {
        let mut missing = Reason::NotFound;
        if !matches!(base.value, Value::Super(_)) {
            let own = self.get(class.members(), name);
            if own.exists() && own.value != Value::Nothing {
                return self.bind(own, base.args, receiver);
            }
            if class.is_library() {
                missing = Reason::External;
            }
        }
        for &ancestor in self.lineage(class).iter() {
            if let Value::Instance(def) = ancestor.value {
                let member = self.get(def.members(), name);
                if member.exists() && member.value != Value::Nothing {
                    // In Python, an earlier base that we cannot read may define the name, too.
                    let is_hidden = missing != Reason::NotFound && !def.is_library();
                    if is_hidden && class.file.is(Language::Python) {
                        return Reason::Ambiguous.into();
                    }
                    let bindings = self.bindings(base.args);
                    let ancestor = self.substitute(ancestor, &bindings);
                    return self.bind(member, ancestor.args, receiver);
                }
                if !def.is_library() {
                    continue;
                }
            } else if ancestor.is_known() && ancestor.value != Value::Foreign {
                let bindings = self.bindings(base.args);
                let ancestor = self.substitute(ancestor, &bindings);
                match self.nested(|resolver| resolver.member(ancestor, name)) {
                    member if member.is_known() => return member,
                    _ => missing = Reason::UnknownReceiver,
                }
            }
            missing = if ancestor.is_known() && missing != Reason::UnknownReceiver {
                Reason::External
            } else {
                Reason::UnknownReceiver
            };
        }
        missing.into()
    }

    /// An instance of each direct base of a class.
    pub fn bases(&mut self, class: Def<'p>) -> Vec<Found<'p>> {
        let mut bases = Vec::new();
        for slot in self.slots(class.members().key(Name::BASES)) {
            let base = self.slot(slot);
            let base = self.instance(base);
            bases.extend(self.alternatives(base));
        }
        bases
    }

    /// The bases of a class in the order of lookup: by depth in Go, and otherwise depth first with
    /// a shared base after all classes that extend it. Their arguments are in terms of its own.
    fn lineage(&mut self, class: Def<'p>) -> Rc<[Found<'p>]> {
        if let Some(known) = self.lineages.get(&class) {
            return known.clone();
        }
        let by_depth = class.file.is(Language::Go);
        let mut order = Vec::<Found>::new();
        let mut pending = VecDeque::from(self.bases(class));
        for _ in 1..MAX_LINEAGE {
            let Some(next) = pending.pop_front() else {
                break;
            };
            let Value::Instance(def) = next.value else {
                order.push(next);
                continue;
            };
            let seen = order.iter().position(|seen| seen.value == next.value);
            if def == class || by_depth && seen.is_some() {
                continue;
            }
            if let Some(at) = seen {
                order.remove(at);
            }
            order.push(next);
            let bindings = self.bindings(next.args);
            for (at, base) in self.bases(def).into_iter().enumerate() {
                let base = self.substitute(base, &bindings);
                pending.insert(if by_depth { pending.len() } else { at }, base);
            }
        }
        let order = Rc::<[Found]>::from(order);
        self.lineages.insert(class, order.clone());
        order
    }

    /// `given` as an instance of the class of `wanted`, if it is one.
    pub fn viewed_as(&mut self, given: Found<'p>, wanted: Found<'p>) -> Option<Found<'p>> {
        let given = self.concrete(given);
        if given.value == wanted.value {
            return Some(given);
        }
        let Value::Instance(class) = wanted.value else {
            return None;
        };
        if class.is_library() && matches!(&*class.symbol().name, "Iterable" | "IntoIterator") {
            let (item, generics) = (self.item(given), self.generics(class).into_iter());
            return Some(self.with_args(wanted, generics.map(|(name, _)| (name, item)).collect()));
        }
        let given = self.widened(given);
        let own = match given.value {
            Value::Instance(own) if own == class => return Some(given),
            Value::Instance(own) => own,
            Value::Union => {
                let mut options = self.alternatives(given).into_iter();
                return options.find_map(|one| self.bounded(|it| it.viewed_as(one, wanted))?);
            }
            _ => return None,
        };
        if own.file.is(Language::Rust) && own.kind() != SymbolKind::Interface {
            let mut traits = self.traits(given, own).into_iter();
            return traits.find(|it| it.value == wanted.value);
        }
        let base = *(self.lineage(own).iter()).find(|it| it.value == wanted.value)?;
        let bindings = self.bindings(given.args);
        Some(self.substitute(base, &bindings))
    }

    /// The method that runs when `class` is constructed.
    pub fn constructor(&mut self, class: Found<'p>) -> Found<'p> {
        let Value::Def(def) = class.value else {
            return Reason::NotFound.into();
        };
        let name = match def.file.home.language {
            Some(Language::Python) => const { Name::of("__init__") },
            _ => const { Name::of("constructor") },
        };
        self.inherited(class, class, def, name)
    }
}
