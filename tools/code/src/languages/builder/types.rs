//! Builds lists, and the expressions for types that all languages have.

use super::{Builder, EMPTY, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId};

/// The further items of a list of arguments, parameters, members or types are unknown.
pub(in crate::languages) const MAX_LIST_ITEMS: usize = 64;
/// One of more values than this is unknown.
const MAX_CHOICES: usize = 8;

impl Builder<'_> {
    pub fn list(&mut self, items: &[ExprId]) -> ExprId {
        match *items {
            [] => EMPTY,
            [only] => only,
            _ if items.len() > MAX_LIST_ITEMS => {
                let known = self.list(&items[..MAX_LIST_ITEMS]);
                let rest = self.add(Expr::Rest(UNKNOWN));
                self.add(Expr::Both(known, rest))
            }
            _ => {
                let (left, right) = items.split_at(items.len() / 2);
                let both = Expr::Both(self.list(left), self.list(right));
                self.add(both)
            }
        }
    }

    pub fn named(&mut self, name: &str, value: ExprId) -> ExprId {
        self.add(Expr::Named(Name::of(name), value))
    }

    pub fn literal(&mut self, text: &str) -> ExprId {
        self.add(Expr::Literal(Name::of(text.trim_matches(['"', '\'', '`']))))
    }

    /// One of some values, depending on control flow.
    pub fn either(&mut self, values: &[ExprId]) -> ExprId {
        let mut values = values.to_vec();
        values.dedup();
        if values.len() > MAX_CHOICES {
            values.truncate(MAX_CHOICES);
            values.push(UNKNOWN);
        }
        let either = |a, b| self.add(Expr::Either(a, b));
        values.into_iter().reduce(either).unwrap_or(NOTHING)
    }

    pub fn union(&mut self, types: &[ExprId]) -> ExprId {
        match *types {
            [] => UNKNOWN,
            [only] => only,
            _ => {
                let list = self.list(types);
                self.add(Expr::Union(list))
            }
        }
    }

    pub fn tuple(&mut self, items: &[ExprId]) -> ExprId {
        let list = self.list(items);
        self.add(Expr::Tuple(list))
    }

    pub fn record(&mut self, members: &[ExprId]) -> ExprId {
        let list = self.list(members);
        self.add(Expr::Record(list))
    }

    /// The item of a tuple or a sequence at a position.
    pub fn at(&mut self, value: ExprId, position: usize) -> ExprId {
        Name::POSITIONS.get(position).map_or(UNKNOWN, |&name| {
            let key = self.add(Expr::Literal(name));
            self.add(Expr::Index(value, key))
        })
    }

    pub fn apply(&mut self, generic: ExprId, arguments: ExprId) -> ExprId {
        if arguments == EMPTY {
            generic
        } else {
            self.add(Expr::Apply(generic, arguments))
        }
    }

    /// An instance of `class` with type arguments.
    pub fn instance(&mut self, class: ExprId, arguments: &[ExprId]) -> ExprId {
        let arguments = self.list(arguments);
        let applied = self.apply(class, arguments);
        self.add(Expr::Instance(applied))
    }

    /// An instance of a type that `resolve/library` declares.
    pub fn library(&mut self, name: &str, arguments: &[ExprId]) -> ExprId {
        let class = self.add(Expr::Library(Name::of(name)));
        self.instance(class, arguments)
    }

    pub fn function(
        &mut self,
        generics: &[ExprId],
        parameters: &[ExprId],
        result: ExprId,
    ) -> ExprId {
        let function = Expr::Function(self.list(generics), self.list(parameters), result);
        self.add(function)
    }

    /// Says which type variables the arguments of a type stand for.
    pub fn generics(&mut self, class: SymbolId, variables: &[ExprId]) {
        if !variables.is_empty() {
            let list = self.list(variables);
            self.entry(Owner::Symbol(class), Name::GENERICS, list);
        }
    }

    pub fn signature(&mut self, symbol: SymbolId, function: ExprId) {
        self.entry(Owner::Symbol(symbol), Name::SIGNATURE, function);
    }

    /// The result of a call that the text does not show.
    pub fn result(&mut self, callee: ExprId) -> ExprId {
        let arguments = self.any_arguments();
        self.add(Expr::Call(callee, arguments))
    }

    /// A list of arguments of which nothing is known.
    pub fn any_arguments(&mut self) -> ExprId {
        self.add(Expr::Rest(UNKNOWN))
    }

    pub fn result_of_method(&mut self, receiver: ExprId, name: &str) -> ExprId {
        let method = self.add(Expr::Member(receiver, Name::of(name)));
        self.result(method)
    }

    /// The type that the context gives to the parameter of a function.
    pub fn parameter(&mut self, expected: ExprId, position: usize) -> ExprId {
        if expected == UNKNOWN {
            UNKNOWN
        } else {
            self.add(Expr::Parameter(expected, position as u32))
        }
    }

    /// `subject`, once a function such as `is_user` has said whether it is of some type.
    pub fn guarded(&mut self, subject: ExprId, guard: ExprId, holds: bool) -> ExprId {
        let test = self.result(guard);
        let guarded = self.result_of_method(test, "__guarded__");
        self.add(Expr::Tested(subject, guarded, holds))
    }
}
