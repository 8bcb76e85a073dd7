//! Type arguments and unions: building them, and putting types in the place of variables.
//!
//! A type variable is known by its name alone. That is enough because all variables of a type are
//! replaced at once, and what replaces them is not looked at again.

use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::evaluate::Resolver;
use super::value::{Def, Found, Value};
use super::{File, How, Reason};
use crate::languages::ir::{Expr, ExprId, Name};

/// A union of more types than this is unknown. So are further variables of a function.
const MAX_ARGUMENTS: usize = 64;

pub(super) type Binding<'p> = (Name, Found<'p>);

/// A list of bindings in [`Lists`]. Equal lists have equal numbers.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Args(u32);

impl Args {
    pub const NONE: Self = Self(0);
}

pub(super) struct Lists<'p> {
    /// Each list, and whether it has a type variable.
    all: Vec<(Rc<[Binding<'p>]>, bool)>,
    numbers: FxHashMap<Rc<[Binding<'p>]>, Args>,
}

impl Lists<'_> {
    pub fn new() -> Self {
        let none = Rc::<[Binding]>::from([]);
        Self {
            all: vec![(none.clone(), false)],
            numbers: FxHashMap::from_iter([(none, Args::NONE)]),
        }
    }
}

/// What becomes of a type variable that has no binding.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unbound {
    Stays,
    BecomesBound,
}

/// Whether the types in a value are evaluated later, so that it must keep all bindings.
fn is_deferred(value: Value) -> bool {
    match value {
        Value::Function(..) | Value::Record(..) => true,
        Value::Def(def) => def.is_function(),
        _ => false,
    }
}

pub(super) fn bound_to<'p>(bindings: &[Binding<'p>], name: Name) -> Option<Found<'p>> {
    let binding = bindings.iter().find(|(bound, _)| *bound == name);
    binding.map(|&(_, value)| value)
}

impl<'p> Resolver<'p> {
    pub fn bindings(&self, args: Args) -> Rc<[Binding<'p>]> {
        self.lists.all[args.0 as usize].0.clone()
    }

    /// Whether a type may have a variable in it.
    pub fn is_open(&self, found: Found) -> bool {
        matches!(found.value, Value::Variable(..))
            || is_deferred(found.value)
            || self.lists.all[found.args.0 as usize].1
    }

    /// `found` with other arguments. It becomes as uncertain as they are.
    pub fn with_args(&mut self, mut found: Found<'p>, mut list: Vec<Binding<'p>>) -> Found<'p> {
        if matches!(found.value, Value::Instance(_)) {
            list.retain(|(_, value)| value.is_known());
        }
        list.truncate(MAX_ARGUMENTS);
        let is_deferred = is_deferred(found.value);
        for (_, value) in &mut list {
            let how = std::mem::replace(&mut value.how, How::Scope);
            found = if is_deferred { found } else { found.via(how) };
        }
        if let Some(&args) = self.lists.numbers.get(list.as_slice()) {
            return Found { args, ..found };
        }
        let is_open = list.iter().any(|&(_, value)| self.is_open(value));
        let (list, args) = (Rc::<[_]>::from(list), Args(self.lists.all.len() as u32));
        self.lists.all.push((list.clone(), is_open));
        self.lists.numbers.insert(list, args);
        Found { args, ..found }
    }

    /// The members of a union, or else the value itself.
    pub fn alternatives(&self, found: Found<'p>) -> Vec<Found<'p>> {
        if found.value != Value::Union {
            return vec![found];
        }
        let members = self.bindings(found.args);
        members.iter().map(|(_, it)| it.via(found.how)).collect()
    }

    /// Leaves out what does not exist or is null, unless there is nothing else.
    pub fn union(&mut self, values: &[Found<'p>]) -> Found<'p> {
        let mut members = Vec::<Found>::new();
        for value in values.iter().flat_map(|&it| self.alternatives(it)) {
            // Of `[]` and `list[User]`, the first only says less.
            let is_same = |it: &&mut Found| {
                it.value == value.value
                    && (it.args == value.args || it.args == Args::NONE || value.args == Args::NONE)
            };
            match members.iter_mut().find(is_same) {
                Some(same) if value.args == Args::NONE => *same = same.via(value.how),
                Some(same) => *same = value.via(same.how),
                None if value.exists() && value.value != Value::Nothing => members.push(value),
                None => {}
            }
            if members.len() > MAX_ARGUMENTS {
                return Reason::Dynamic.into();
            }
        }
        match members[..] {
            [] if values.iter().any(|it| it.exists()) => Value::Nothing.into(),
            [] => Reason::NotFound.into(),
            [only] => only,
            _ => {
                let list = members.into_iter().map(|it| (Name(0), it)).collect();
                self.with_args(Value::Union.into(), list)
            }
        }
    }

    /// Applies `step` to each alternative of a value, with variables replaced by their values.
    pub fn each(
        &mut self,
        found: Found<'p>,
        mut step: impl FnMut(&mut Self, Found<'p>) -> Found<'p>,
    ) -> Found<'p> {
        let found = self.content(found);
        if found.value != Value::Union {
            return step(self, found);
        }
        let results: Vec<_> = (self.alternatives(found).into_iter())
            .map(|one| {
                let one = self.content(one);
                self.nested(|resolver| step(resolver, one))
            })
            .collect();
        self.union(&results)
    }

    /// What is known about a name or an expression that has either of two values.
    pub fn join(&mut self, a: Found<'p>, b: Found<'p>) -> Found<'p> {
        let merged = a.merge(b);
        // A type may be declared in parts, or once for each condition.
        let is_type = |it: Found| matches!(it.value, Value::Def(def) if !def.is_function() && !def.is_variable());
        let is_lossy = merged.is(Reason::Ambiguous) && is_type(a) && is_type(b)
            || merged.is(Reason::Dynamic)
            || a.value == b.value && a.args != b.args;
        if is_lossy {
            self.union(&[a, b])
        } else {
            merged
        }
    }

    /// A type, or what is known of the type that a variable stands for.
    pub fn concrete(&mut self, found: Found<'p>) -> Found<'p> {
        let found = self.content(found);
        let Value::Variable(_, file, bound) = found.value else {
            return found;
        };
        self.nested(|resolver| {
            let bound = resolver.evaluate(file, bound);
            resolver.concrete(bound).via(found.how)
        })
    }

    pub fn substitute(&mut self, found: Found<'p>, bindings: &[Binding<'p>]) -> Found<'p> {
        self.replace(found, bindings, Unbound::BecomesBound)
    }

    pub fn replace(
        &mut self,
        found: Found<'p>,
        bindings: &[Binding<'p>],
        unbound: Unbound,
    ) -> Found<'p> {
        if !self.is_open(found) {
            return found;
        }
        if let Value::Variable(name, file, bound) = found.value {
            return match bound_to(bindings, name) {
                Some(value) if value.is_known() || unbound == Unbound::Stays => value,
                None if unbound == Unbound::Stays => found,
                Some(value) if value.is(Reason::Ambiguous) => Reason::Dynamic.into(),
                _ => self.nested(|resolver| {
                    // A bound may mention its own variable.
                    let own = [(name, Reason::Ambiguous.into())];
                    let bound = resolver.evaluate(file, bound);
                    let bound = resolver.substitute(bound, &[&own, bindings].concat());
                    // The type may well be the project's, with methods that a foreign bound lacks.
                    resolver.each(bound, |_, bound| match bound.value {
                        Value::Foreign => Reason::Dynamic.into(),
                        _ => bound,
                    })
                }),
            }
            .via(found.how);
        }
        self.nested(|resolver| {
            let mut list = resolver.bindings(found.args).to_vec();
            for (_, value) in &mut list {
                *value = resolver.replace(*value, bindings, unbound);
            }
            if found.value == Value::Union {
                let members = Vec::from_iter(list.iter().map(|&(_, value)| value));
                return resolver.union(&members).via(found.how);
            }
            for &(name, value) in bindings.iter().filter(|_| is_deferred(found.value)) {
                if bound_to(&list, name).is_none() {
                    list.push((name, value));
                }
            }
            resolver.with_args(found, list)
        })
    }

    /// The type variables in a list, each bound to itself.
    pub fn variables(&mut self, file: &'p File, list: ExprId) -> Vec<Binding<'p>> {
        let mut variables = Vec::new();
        for item in file.items(list) {
            let found = self.evaluate(file, item);
            if let Value::Variable(name, ..) = found.value
                && bound_to(&variables, name).is_none()
            {
                variables.push((name, found));
            }
        }
        variables
    }

    /// The type parameters of a class or an alias, each bound to itself.
    pub fn generics(&mut self, class: Def<'p>) -> Vec<Binding<'p>> {
        let slots = self.slots(class.members().key(Name::GENERICS));
        let list = slots.first().and_then(|slot| Some((slot.file, slot.id()?)));
        list.map_or_else(Vec::new, |(file, list)| self.variables(file, list))
    }

    /// Gives a list of type arguments to a type or a function. Those of a function go by their
    /// positions until an overload is chosen.
    pub fn apply(&mut self, generic: Found<'p>, file: &'p File, arguments: ExprId) -> Found<'p> {
        let (names, mut list) = match generic.value {
            Value::Def(def) if def.is_variable() && !self.has(def.members().key(Name::ALIAS)) => {
                let content = self.content(generic);
                return self.nested(|resolver| resolver.apply(content, file, arguments));
            }
            Value::Def(def) if !def.is_function() => {
                let generics = self.generics(def).into_iter();
                (generics.map(|(name, _)| name).collect(), Vec::new())
            }
            Value::Def(_) | Value::Function(..) => (
                Name::POSITIONS.to_vec(),
                self.bindings(generic.args).to_vec(),
            ),
            Value::Union => {
                let options = self.alternatives(generic).into_iter();
                let applied = Vec::from_iter(
                    options.map(|it| self.nested(|resolver| resolver.apply(it, file, arguments))),
                );
                return self.union(&applied);
            }
            Value::Missing(Reason::External) => (Name::POSITIONS.to_vec(), Vec::new()),
            _ => return generic,
        };
        let mut names = names.into_iter();
        for item in file.items(arguments) {
            let name = match file.expr(item) {
                Expr::Named(name, _) => Some(name),
                _ => names.next(),
            };
            if let Some(name) = name {
                list.push((name, self.evaluate(file, item)));
            }
        }
        if !generic.is(Reason::External) {
            return self.with_args(generic, list);
        }
        // A foreign type may pass the methods of its argument on, as a pointer or a proxy does.
        let is_plain = |&(_, it): &Binding| match it.value {
            Value::Instance(def) => def.is_library() && it.args == Args::NONE,
            value => matches!(value, Value::Foreign | Value::Literal(_)),
        };
        if list.iter().all(is_plain) {
            generic
        } else {
            Reason::Dynamic.into()
        }
    }

    pub fn tuple(&mut self, file: &'p File, list: ExprId) -> Found<'p> {
        let items = file.items(list);
        let values = Vec::from_iter(items.iter().map(|&item| self.evaluate(file, item)));
        let has_rest = items
            .iter()
            .any(|&it| matches!(file.expr(it), Expr::Rest(_)));
        if has_rest || items.len() > Name::POSITIONS.len() {
            let item = self.union(&values);
            return self.sequence(item);
        }
        let list = Name::POSITIONS.into_iter().zip(values).collect();
        self.with_args(Value::Tuple.into(), list)
    }

    /// A tuple as a sequence of its items. Other values stay as they are.
    pub fn widened(&mut self, found: Found<'p>) -> Found<'p> {
        if found.value != Value::Tuple {
            return found;
        }
        let items = Vec::from_iter(self.bindings(found.args).iter().map(|&(_, item)| item));
        let item = self.union(&items);
        self.sequence(item).via(found.how)
    }
}
