//! The members of values, and the operations that languages define through members.

use super::calls::Arguments;
use super::evaluate::Resolver;
use super::types::bound_to;
use super::value::{Found, Value};
use super::{File, Reason};
use crate::languages::Language;
use crate::languages::ir::{Expr, ExprId, Name, Space};

const ITEM: Name = Name::of("__item__");
const AWAITED: Name = Name::of("__awaited__");
/// The methods through which a type of the project can be iterated.
const ITERATORS: [Name; 4] = Name::all([
    "__iter__",
    "__aiter__",
    "[Symbol.iterator]",
    "[Symbol.asyncIterator]",
]);
const NEXT: Name = Name::of("__next__");
const PROTOTYPE: Name = Name::of("prototype");

impl<'p> Resolver<'p> {
    /// `base.name`
    pub fn member(&mut self, base: Found<'p>, name: Name) -> Found<'p> {
        if let Some(&member) = self.members.get(&(base, name)) {
            return member;
        }
        let (member, is_settled) = self.settled(|resolver| resolver.find_member(base, name));
        if is_settled {
            self.members.insert((base, name), member);
        }
        member
    }

    fn find_member(&mut self, base: Found<'p>, name: Name) -> Found<'p> {
        // The properties of an object literal belong to its variable.
        if let Value::Def(def) = base.value
            && def.is_variable()
            && def.file.is_script()
            && self.has(def.members().key(name))
        {
            return self.get(def.members(), name).via(base.how);
        }
        let member = self.each(base, |resolver, base| resolver.member_for(base, base, name));
        // Rust has no unions, only types with several bounds.
        if member.value == Value::Union && self.origin.is(Language::Rust) {
            return self.of_any_bound(self.alternatives(member));
        }
        member
    }

    /// A member of `base`, which is the type of `receiver` or its bound.
    fn member_for(&mut self, receiver: Found<'p>, base: Found<'p>, name: Name) -> Found<'p> {
        let member = match base.value {
            Value::Module(_) | Value::Directory(_) | Value::GoPackage(_) => {
                self.exported(base.value, name)
            }
            Value::Variable(..) => {
                let bound = self.concrete(base);
                let mut members = Vec::new();
                for bound in self.alternatives(bound) {
                    members.push(self.nested(|it| it.member_for(receiver, bound, name)));
                }
                self.of_any_bound(members)
            }
            Value::Def(def) | Value::Instance(def) if def.file.is(Language::Rust) => {
                self.rust_member(receiver, base, def, name)
            }
            Value::Def(def) if name == PROTOTYPE && def.file.is_script() => {
                base.with(Value::Instance(def))
            }
            Value::Def(def) | Value::Instance(def) | Value::Super(def) => {
                match self.inherited(receiver, base, def, name) {
                    member if member.is_known() || !def.file.is_script() => member,
                    member => self.or_any_member(member, base, name),
                }
            }
            Value::Record(file, list) => {
                let member = self.field(base, file, list, name);
                self.or_any_member(member, base, name)
            }
            Value::Tuple => bound_to(&self.bindings(base.args), name.to(Space::Value))
                .unwrap_or_else(|| {
                    let sequence = self.widened(base);
                    self.nested(|resolver| resolver.member(sequence, name))
                }),
            Value::Function(..) if name == Name::CALL => base,
            Value::Foreign
            | Value::Literal(_)
            | Value::Function(..)
            | Value::Missing(Reason::External) => self.foreign_member(name),
            Value::Union => self.nested(|resolver| resolver.member(base, name)),
            Value::Missing(_) | Value::Nothing => Reason::UnknownReceiver.into(),
        };
        member.via(base.how)
    }

    /// A value has all its bounds, so one that has the member is enough.
    fn of_any_bound(&mut self, mut members: Vec<Found<'p>>) -> Found<'p> {
        if members.iter().any(|it| it.is_known()) {
            members.retain(|it| it.is_known());
        }
        self.union(&members)
    }

    /// A script's type may give one type to all members that it does not list.
    fn or_any_member(&mut self, member: Found<'p>, base: Found<'p>, name: Name) -> Found<'p> {
        let is_special = [Name::ANY_MEMBER, Name::CALL, Name::INDEX, ITEM, AWAITED].contains(&name);
        if member.is_known() || member.is(Reason::Dynamic) || is_special {
            return member;
        }
        match self.nested(|resolver| resolver.member(base, Name::ANY_MEMBER)) {
            any if any.is_known() || any.is(Reason::Dynamic) => any,
            _ => member,
        }
    }

    /// A later member of a record replaces an earlier one.
    fn field(&mut self, record: Found<'p>, file: &'p File, list: ExprId, name: Name) -> Found<'p> {
        let bindings = self.bindings(record.args);
        for item in file.items(list).into_iter().rev() {
            let is_named = match file.expr(item) {
                Expr::Named(own, _) if own != name => continue,
                Expr::Named(..) => true,
                _ => false,
            };
            let value = self.evaluate(file, item);
            let value = self.substitute(value, &bindings);
            if is_named {
                return value;
            }
            let spread = self.nested(|resolver| resolver.member(value, name));
            if spread.is_known() {
                return spread;
            }
        }
        Reason::UnknownReceiver.into()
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
            Value::Missing(Reason::External) if file.is(Language::Rust) => {
                match self.foreign_member(name) {
                    found if found.is(Reason::External) => self.in_library(name),
                    found => found,
                }
            }
            Value::Missing(Reason::External | Reason::NotFound | Reason::Ambiguous) => base,
            _ if !file.is(Language::Rust) => Reason::UnknownReceiver.into(),
            _ if name.is_in(Space::Value) => return self.member(base, name),
            _ if name.is_in(Space::Type) => self.associated_type(base, name),
            _ => Reason::NotFound.into(),
        };
        member.via(base.how)
    }

    /// The result of a method that the language calls by itself.
    fn protocol(&mut self, value: Found<'p>, method: Name) -> Found<'p> {
        match self.member(value, method) {
            method if method.is_known() => self.any_result(method).via(value.how),
            _ => Reason::Dynamic.into(),
        }
    }

    /// What iterating over a value gives.
    pub fn item(&mut self, iterable: Found<'p>) -> Found<'p> {
        self.each(iterable, |resolver, iterable| {
            for method in ITERATORS {
                let iterator = match iterable.value {
                    Value::Instance(def) if def.is_library() || def.file.is(Language::Rust) => {
                        break;
                    }
                    _ => resolver.protocol(iterable, method),
                };
                if iterator.is_known() {
                    return match resolver.protocol(iterator, NEXT) {
                        item if item.is_known() => item,
                        _ => resolver.protocol(iterator, ITEM),
                    };
                }
            }
            resolver.protocol(iterable, ITEM)
        })
    }

    /// `container[key]`
    pub fn index(&mut self, container: Found<'p>, key: Arguments<'p>) -> Found<'p> {
        let literal = match self.evaluate(key.file, key.list).value {
            Value::Literal(name) => Some(name),
            _ => None,
        };
        self.each(container, |resolver, container| {
            let container = resolver.concrete(container);
            let method = resolver.member(container, Name::INDEX);
            let is_listed =
                !method.is_known() || matches!(container.value, Value::Tuple | Value::Record(..));
            let listed = literal.filter(|_| is_listed);
            match listed.map(|name| resolver.member(container, name)) {
                Some(member) if member.is_known() => member,
                _ => resolver.result(method, key),
            }
        })
    }

    pub fn awaited(&mut self, future: Found<'p>) -> Found<'p> {
        self.each(future, |resolver, future| {
            if resolver.member(future, AWAITED).is_known() {
                resolver.protocol(future, AWAITED)
            } else if future.value == Value::Foreign || future.is(Reason::External) {
                Reason::Dynamic.into()
            } else {
                future
            }
        })
    }
}
