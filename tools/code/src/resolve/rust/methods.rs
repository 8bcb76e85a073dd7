//! Rust's fields and methods, and the results of common methods of its standard library.

use crate::languages::ir::{Expr, ExprId, Name, Space, Wrapper};
use crate::languages::{Language, SymbolKind};
use crate::resolve::evaluate::Resolver;
use crate::resolve::value::{Def, Found, Value};
use crate::resolve::{File, Reason};

const CLONE: Name = Name::of("clone");
const DEFAULT: Name = Name::of("default");
/// Methods that a derive or a blanket implementation of the standard library provides.
const PROVIDED: [Name; 16] = Name::all([
    "clone",
    "default",
    "eq",
    "ne",
    "cmp",
    "partial_cmp",
    "hash",
    "fmt",
    "into",
    "try_into",
    "to_string",
    "to_owned",
    "from",
    "try_from",
    "min",
    "max",
]);
/// Methods that a pointer has itself.
const OF_POINTER: [Name; 3] = Name::all(["clone", "as_ref", "as_mut"]);
const UNWRAPS: [Name; 5] = Name::all([
    "unwrap",
    "expect",
    "unwrap_or",
    "unwrap_or_else",
    "unwrap_or_default",
]);
const KEEPS_OPTIONAL: [Name; 12] = Name::all([
    "as_ref",
    "as_mut",
    "take",
    "ok",
    "ok_or",
    "ok_or_else",
    "map_err",
    "cloned",
    "copied",
    "filter",
    "context",
    "with_context",
]);
const KEEPS_SEQUENCE: [Name; 10] = Name::all([
    "iter",
    "iter_mut",
    "into_iter",
    "drain",
    "rev",
    "skip",
    "take",
    "filter",
    "cloned",
    "copied",
]);
const PICKS_ITEM: [Name; 10] = Name::all([
    "first",
    "last",
    "last_mut",
    "get",
    "get_mut",
    "pop",
    "pop_front",
    "pop_back",
    "next",
    "find",
]);
const LOCKS: [Name; 5] = Name::all(["lock", "read", "write", "borrow", "borrow_mut"]);

impl<'p> Resolver<'p> {
    /// A field (a name in the type space), a variant, a method or an associated item.
    pub(in crate::resolve) fn rust_member(&mut self, class: Def<'p>, name: Name) -> Found<'p> {
        let mut found = self.get(class.members(), name);
        if !found.exists() && name.is_in(Space::Value) {
            found = self.method(class, name);
        }
        if found.exists() {
            return found;
        }
        if PROVIDED.contains(&name) {
            return Reason::External.into();
        }
        match self.impl_items(class, Name::DEREF).as_deref() {
            Some(&[target]) => self.nested(|resolver| resolver.member(target, name)),
            _ => found,
        }
    }

    /// The variant of an enum, which stands for the enum. Other paths below a type are not known.
    pub(in crate::resolve) fn variant(&mut self, class: Def<'p>, name: Name) -> Found<'p> {
        match class.kind() {
            SymbolKind::Enum if self.has(class.members().key(name)) => Value::Def(class).into(),
            _ => Reason::UnknownReceiver.into(),
        }
    }

    /// Inherent methods come first, then those of trait implementations, then a trait's defaults.
    fn method(&mut self, class: Def<'p>, name: Name) -> Found<'p> {
        for name in [name, name.to(Space::Type)] {
            match self.impl_items(class, name).as_deref() {
                Some([]) => {}
                Some(&[only]) => return only,
                _ => return Reason::Ambiguous.into(),
            }
        }
        if class.kind() == SymbolKind::Interface {
            return self.inherited(class, name, 1);
        }
        let mut found = Found::from(Reason::NotFound);
        for interface in self.impl_items(class, Name::BASES).unwrap_or_default() {
            if let Value::Def(interface) = interface.value {
                found = found.merge(self.get(interface.members(), name));
            }
        }
        found
    }

    /// The items of this name in `impl` blocks for `class`, in its crate and in the one being
    /// resolved. `None` if there are too many candidates.
    fn impl_items(&mut self, class: Def<'p>, name: Name) -> Option<Vec<Found<'p>>> {
        let mut groups = vec![class.file.home.group, self.origin.home.group];
        groups.dedup();
        let mut items = Vec::new();
        for group in groups {
            for slot in self.candidates(group.named(&class.symbol().name).key(name))? {
                if let Some(Expr::Impl(target, item)) = slot.expr()
                    && self.evaluate(slot.file, target).value == Value::Def(class)
                {
                    items.push(self.evaluate(slot.file, item));
                }
            }
        }
        Some(items)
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

    pub(in crate::resolve) fn through_pointer(
        &mut self,
        wrapper: Wrapper,
        file: &'p File,
        content: ExprId,
        name: Name,
    ) -> Found<'p> {
        let own: &[Name] = if wrapper == Wrapper::Guard {
            &UNWRAPS
        } else {
            &OF_POINTER
        };
        if own.contains(&name) {
            return Reason::External.into();
        }
        let content = self.evaluate(file, content);
        self.nested(|resolver| resolver.member(content, name))
    }

    /// The result of a call whose callee is not in the project.
    pub(in crate::resolve) fn library_result(
        &mut self,
        file: &'p File,
        callee: ExprId,
    ) -> Found<'p> {
        let (Expr::Member(base, name) | Expr::Path(base, name)) = file.expr(callee) else {
            return Reason::Dynamic.into();
        };
        let base = self.evaluate(file, base);
        self.method_result(base, name)
    }

    fn method_result(&mut self, base: Found<'p>, name: Name) -> Found<'p> {
        let base = self.content(base);
        let (wrapper, file, content) = match base.value {
            Value::Wrapped(wrapper, file, content) => (wrapper, file, content),
            Value::Def(class) | Value::Instance(class) if name == CLONE || name == DEFAULT => {
                return base.with(Value::Instance(class));
            }
            _ => return Reason::Dynamic.into(),
        };
        let rewrapped = |wrapper| base.with(Value::Wrapped(wrapper, file, content));
        match wrapper {
            Wrapper::Guard if UNWRAPS.contains(&name) => base,
            Wrapper::Pointer | Wrapper::Optional | Wrapper::Sequence if name == CLONE => base,
            Wrapper::Pointer if OF_POINTER.contains(&name) => self.evaluate(file, content),
            Wrapper::Pointer | Wrapper::Guard => {
                let content = self.evaluate(file, content);
                self.nested(|resolver| resolver.method_result(content, name))
            }
            Wrapper::Optional if UNWRAPS.contains(&name) => self.evaluate(file, content),
            Wrapper::Optional if KEEPS_OPTIONAL.contains(&name) => base,
            Wrapper::Sequence if KEEPS_SEQUENCE.contains(&name) => base,
            Wrapper::Sequence if PICKS_ITEM.contains(&name) => rewrapped(Wrapper::Optional),
            Wrapper::Lock if LOCKS.contains(&name) => rewrapped(Wrapper::Guard),
            _ => Reason::Dynamic.into(),
        }
        .via(base.how)
    }
}
