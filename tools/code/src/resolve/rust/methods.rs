//! Rust's fields, methods and associated types.

use crate::languages::ir::{Expr, Name, Space};
use crate::languages::{Language, SymbolKind};
use crate::resolve::Reason;
use crate::resolve::evaluate::Resolver;
use crate::resolve::types::bound_to;
use crate::resolve::value::{Def, Found, Value};

/// The library's trait for the methods that a derive or a blanket implementation provides.
const PROVIDED: Name = Name::of("__Provided");

impl<'p> Resolver<'p> {
    /// A field (a name in the type space), a variant, a method or an associated item.
    pub(in crate::resolve) fn rust_member(
        &mut self,
        receiver: Found<'p>,
        base: Found<'p>,
        class: Def<'p>,
        name: Name,
    ) -> Found<'p> {
        let own = self.get(class.members(), name);
        let mut found = self.bind(own, base.args, receiver);
        if !found.exists() && name.is_in(Space::Value) {
            found = self.method(receiver, base, class, name);
        }
        if found.exists() && !found.is(Reason::External) {
            return found;
        }
        let provided = self.provided(receiver, name);
        if let (Some(provided), false) = (provided, class.is_library()) {
            return provided;
        }
        if let Some(&[target]) = self.impl_items(base, class, Name::DEREF).as_deref() {
            let member = self.nested(|resolver| resolver.member(target, name));
            if member.is_known() || provided.is_none() && (member.exists() || !found.exists()) {
                return member;
            }
        }
        match provided {
            Some(provided) => provided,
            None if class.is_library() || found.exists() => self.foreign_member(name),
            None => found,
        }
    }

    fn provided(&mut self, receiver: Found<'p>, name: Name) -> Option<Found<'p>> {
        let provider = self.library_type(PROVIDED);
        let Value::Def(def) = provider.value else {
            return None;
        };
        self.library_items(def.members().key(name))?;
        let method = self.get(def.members(), name);
        Some(self.bind(method, provider.args, receiver))
    }

    /// A type below a type. The variant of an enum stands for the enum.
    pub(in crate::resolve) fn associated_type(&mut self, base: Found<'p>, name: Name) -> Found<'p> {
        let base = self.concrete(base);
        for option in self.alternatives(base) {
            let (Value::Def(class) | Value::Instance(class)) = option.value else {
                continue;
            };
            if class.kind() == SymbolKind::Enum && self.has(class.members().key(name)) {
                return Value::Def(class).into();
            }
            let mut traits = self.traits(option, class);
            traits.push(option);
            let given = traits
                .iter()
                .find_map(|it| bound_to(&self.bindings(it.args), name.to(Space::Value)));
            let declared = || bound_to(&self.generics(class), name.to(Space::Value));
            if let Some(found) = given.or_else(declared) {
                return found;
            }
        }
        Reason::Dynamic.into()
    }

    /// Inherent methods come first, then those of trait implementations, then a trait's defaults.
    fn method(
        &mut self,
        receiver: Found<'p>,
        base: Found<'p>,
        class: Def<'p>,
        name: Name,
    ) -> Found<'p> {
        for name in [name, name.to(Space::Type)] {
            let Some(mut items) = self.impl_items(base, class, name) else {
                return Reason::Ambiguous.into();
            };
            // What the project implements of a standard trait for a standard type is rarely meant.
            if class.is_library() && !self.has(self.origin.home.group.key(name.to(Space::Listed))) {
                items.retain(|item| item.is_external());
            }
            if !items.is_empty() {
                return self.union(&items);
            }
        }
        if class.kind() == SymbolKind::Interface {
            return self.inherited(receiver, base, class, name);
        }
        let mut found = Found::from(Reason::NotFound);
        for interface in self.traits(base, class) {
            if let Value::Instance(def) = interface.value
                && (def.is_library() || self.has(def.members().key(name)))
            {
                let method = self.inherited(receiver, interface, def, name);
                if method.is_known() || !found.exists() {
                    found = found.merge(method);
                }
            }
        }
        found
    }

    /// An instance of each trait that `base`, of the type `class`, implements.
    pub(in crate::resolve) fn traits(&mut self, base: Found<'p>, class: Def<'p>) -> Vec<Found<'p>> {
        self.impl_items(base, class, Name::BASES)
            .unwrap_or_default()
    }

    /// The items of this name in the `impl` blocks that fit `base`, in the crate of its type
    /// `class` and in the one being resolved. `None` if there are too many candidates.
    fn impl_items(
        &mut self,
        base: Found<'p>,
        class: Def<'p>,
        name: Name,
    ) -> Option<Vec<Found<'p>>> {
        let mut groups = vec![class.file.home.group, self.origin.home.group];
        groups.dedup();
        let base = base.with(Value::Instance(class));
        let mut items = Vec::new();
        for group in groups {
            for slot in self.candidates(group.named(&class.symbol().name).key(name))? {
                let Some(Expr::Impl(target, item)) = slot.expr() else {
                    continue;
                };
                let target = self.evaluate(slot.file, target);
                if target.value == base.value && self.fits_arguments(base, target) {
                    let mut bindings = Vec::new();
                    self.infer(target, base, &mut bindings);
                    let item = self.evaluate(slot.file, item);
                    items.push(self.substitute(item, &bindings));
                }
            }
        }
        Some(items)
    }

    /// `impl Node<Leaf>` is not for a `Node<Branch>`.
    fn fits_arguments(&mut self, base: Found<'p>, target: Found<'p>) -> bool {
        let given = self.bindings(base.args);
        self.bindings(target.args).iter().all(|&(name, wanted)| {
            bound_to(&given, name).is_none_or(|given| self.may_be(given, wanted))
        })
    }

    /// A member of a type from outside the project. A trait of the crate may add it to that type.
    pub(in crate::resolve) fn foreign_member(&mut self, name: Name) -> Found<'p> {
        let may_be_ours = self.origin.is(Language::Rust)
            && name.is_in(Space::Value)
            && self.has(self.origin.home.group.key(name.to(Space::Listed)));
        if may_be_ours {
            Reason::UnknownReceiver
        } else {
            Reason::External
        }
        .into()
    }
}
