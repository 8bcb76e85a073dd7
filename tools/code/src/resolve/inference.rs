//! Compares the type of an argument with that of its parameter.

use super::evaluate::Resolver;
use super::types::{Binding, Unbound, bound_to};
use super::value::{Def, Found, Value};
use super::{How, Reason};
use crate::languages::ir::Expr;
use crate::languages::{Language, SymbolKind};

impl<'p> Resolver<'p> {
    /// Binds the type variables in `wanted` to the parts of `given` that stand in their places.
    pub fn infer(&mut self, wanted: Found<'p>, given: Found<'p>, bindings: &mut Vec<Binding<'p>>) {
        let given = self.content(given);
        if self.is_open(wanted) && given.is_known() {
            self.bounded(|resolver| resolver.infer_parts(wanted, given, bindings));
        }
    }

    fn infer_parts(
        &mut self,
        wanted: Found<'p>,
        given: Found<'p>,
        bindings: &mut Vec<Binding<'p>>,
    ) {
        match wanted.value {
            Value::Variable(name, file, bound) => {
                if bound_to(bindings, name).is_none() {
                    bindings.push((name, given));
                    let bound = self.evaluate(file, bound);
                    self.infer(bound, given, bindings);
                }
            }
            // Of `T | Promise<T>`, the variable takes only what the other does not.
            Value::Union => {
                let (count, mut options) = (bindings.len(), self.alternatives(wanted));
                options.sort_by_key(|it| matches!(it.value, Value::Variable(..)));
                for option in options {
                    if bindings.len() == count || !matches!(option.value, Value::Variable(..)) {
                        self.infer(option, given, bindings);
                    }
                }
            }
            Value::Function(..) => {
                let (Some(&own), known) =
                    (self.signatures(wanted).first(), self.bindings(wanted.args))
                else {
                    return;
                };
                let result = self.evaluate(own.file, own.result);
                let result = self.replace(result, &known, Unbound::Stays);
                if self.is_open(result) {
                    let given = self.any_result(given);
                    self.infer(result, given, bindings);
                }
            }
            Value::Record(file, list) => {
                let known = self.bindings(wanted.args);
                for item in file.items(list) {
                    if let Expr::Named(name, field) = file.expr(item) {
                        let field = self.evaluate(file, field);
                        let field = self.replace(field, &known, Unbound::Stays);
                        if self.is_open(field) {
                            let given = self.member(given, name);
                            self.infer(field, given, bindings);
                        }
                    }
                }
            }
            _ => {
                let Some(given) = self.viewed_as(given, wanted) else {
                    return;
                };
                let parts = self.bindings(given.args);
                for &(name, part) in self.bindings(wanted.args).iter() {
                    if let Some(given) = bound_to(&parts, name) {
                        self.infer(part, given, bindings);
                    }
                }
            }
        }
    }

    /// What a function or a class gives, whatever its arguments are.
    pub fn any_result(&mut self, callee: Found<'p>) -> Found<'p> {
        let callee = self.content(callee);
        if let Value::Def(class) = callee.value
            && !class.is_function()
        {
            return callee.with(Value::Instance(class));
        }
        let Some(&signature) = self.signatures(callee).first() else {
            return Reason::Dynamic.into();
        };
        let result = self.evaluate(signature.file, signature.result);
        let known = self.bindings(signature.args);
        // A function that is written as an argument shares the variables of the code around it.
        let unbound = match callee.value {
            Value::Function(..) if known.is_empty() => Unbound::Stays,
            _ => Unbound::BecomesBound,
        };
        self.replace(result, &known, unbound)
    }

    /// What is left of `value` once a test has found it to be of the type `class`, or not to be.
    pub fn tested(&mut self, value: Found<'p>, class: Found<'p>, holds: bool) -> Found<'p> {
        let is_ours = |it: Found| matches!(it.value, Value::Instance(def) if !def.is_library());
        let is_shape = |it: Found| {
            is_ours(it)
                && matches!(it.value, Value::Instance(def) if def.kind() == SymbolKind::Interface)
        };
        if !class.is_known() {
            return value;
        }
        let concrete = self.concrete(value);
        let mut options = self.alternatives(concrete);
        let mut narrowed = Vec::new();
        for class in self.alternatives(class) {
            let (passing, failing): (Vec<_>, Vec<_>) = (options.iter())
                .partition(|&&it| class.is_known() && self.viewed_as(it, class).is_some());
            if !holds && is_ours(class) {
                options = failing;
            } else if is_shape(class)
                && concrete.value == Value::Union
                && failing.iter().any(|&it| is_ours(it))
            {
                // A type need not name the interfaces that it fits.
                narrowed.extend(options.iter().filter(|&&it| is_ours(it) || !it.is_known()));
            } else if !passing.is_empty() {
                narrowed.extend(passing);
            } else {
                // A class of the project may extend a foreign one in a way that is not seen.
                narrowed.extend(
                    failing
                        .into_iter()
                        .filter(|&it| is_ours(it) && !is_ours(class)),
                );
                narrowed.push(class);
            }
        }
        match (holds, options.len()) {
            (true, _) => self.union(&narrowed).via(How::DeclaredType),
            (false, 1..) if concrete.value == Value::Union => self.union(&options),
            (false, _) => value,
        }
    }

    /// False only if `given` is certainly not of the type `wanted`.
    pub fn may_be(&mut self, given: Found<'p>, wanted: Found<'p>) -> bool {
        // The bound of a Rust type is a trait, which any type may implement.
        let is_variable = |it: Found| matches!(it.value, Value::Variable(..));
        if self.origin.is(Language::Rust) && (is_variable(given) || is_variable(wanted)) {
            return true;
        }
        let (given, wanted) = (self.concrete(given), self.concrete(wanted));
        let is_nominal = |def: Def| {
            matches!(
                def.kind(),
                SymbolKind::Class | SymbolKind::Struct | SymbolKind::Enum
            )
        };
        let is_plain = |value| matches!(value, Value::Foreign | Value::Literal(_));
        match (given.value, wanted.value) {
            (_, Value::Union) => self.alternatives(wanted).into_iter().any(|option| {
                self.bounded(|resolver| resolver.may_be(given, option)) != Some(false)
            }),
            (Value::Literal(a), Value::Literal(b)) => a == b,
            (Value::Literal(_), Value::Function(..) | Value::Record(..) | Value::Tuple)
            | (Value::Function(..), Value::Tuple) => false,
            (Value::Literal(_), Value::Instance(def)) => def.is_library() && !is_nominal(def),
            (Value::Function(..), Value::Instance(def)) => !is_nominal(def),
            (Value::Function(..) | Value::Record(..) | Value::Tuple, wanted) => !is_plain(wanted),
            (Value::Instance(own), Value::Instance(def)) if is_nominal(own) && is_nominal(def) => {
                self.viewed_as(given, wanted).is_some()
            }
            (Value::Instance(def), Value::Foreign) | (Value::Foreign, Value::Instance(def)) => {
                !matches!(def.kind(), SymbolKind::Struct | SymbolKind::Enum)
            }
            _ => true,
        }
    }
}
