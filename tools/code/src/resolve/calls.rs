//! The results of calls, and the types that calls expect of their arguments.

use std::rc::Rc;

use super::evaluate::Resolver;
use super::types::{Args, Binding, bound_to};
use super::value::{Def, Found, Value};
use super::{File, How, Reason};
use crate::languages::ir::{Expr, ExprId, Name};

/// The further overloads of a function are not tried.
const MAX_OVERLOADS: usize = 64;

/// One way to call a value.
#[derive(Clone, Copy)]
pub(super) struct Signature<'p> {
    pub file: &'p File,
    generics: ExprId,
    parameters: ExprId,
    pub result: ExprId,
    /// What is known of the type variables before the call.
    pub args: Args,
}

/// The arguments of a call.
#[derive(Clone, Copy)]
pub(super) struct Arguments<'p> {
    pub file: &'p File,
    pub list: ExprId,
}

/// An argument, and the parameter that takes it.
#[derive(Clone, Copy)]
struct Pair {
    argument: ExprId,
    parameter: ExprId,
    /// The argument's position among those that a rest parameter takes.
    offset: Option<usize>,
}

/// An item of a list without its name.
fn unnamed(file: &File, item: ExprId) -> ExprId {
    match file.expr(item) {
        Expr::Named(_, value) => value,
        _ => item,
    }
}

impl Signature<'_> {
    /// The parameter that takes the argument at a position, and its offset if that is the rest.
    fn parameter(self, parameters: &[ExprId], position: usize) -> Option<(ExprId, Option<usize>)> {
        let is_rest = |&it: &ExprId| matches!(self.file.expr(it), Expr::Rest(_));
        match parameters.iter().position(is_rest) {
            Some(rest) if rest <= position => Some((parameters[rest], Some(position - rest))),
            _ => Some((*parameters.get(position)?, None)),
        }
    }

    /// Pairs arguments with parameters, and tells whether their numbers fit.
    fn pairs(self, arguments: Arguments) -> (Vec<Pair>, bool) {
        let parameters = self.file.items(self.parameters);
        let (mut pairs, mut fits, mut is_spread) = (Vec::new(), true, false);
        for (position, argument) in arguments.file.items(arguments.list).into_iter().enumerate() {
            let parameter = match arguments.file.expr(argument) {
                Expr::Named(name, _) => parameters
                    .iter()
                    .find(|&&it| matches!(self.file.expr(it), Expr::Named(own, _) if own == name))
                    .map(|&parameter| (parameter, None)),
                Expr::Rest(_) => {
                    is_spread = true;
                    continue;
                }
                _ if is_spread => continue,
                _ => self.parameter(&parameters, position),
            };
            fits &= parameter.is_some() || unnamed(arguments.file, argument) != argument;
            pairs.extend(parameter.map(|(parameter, offset)| Pair {
                argument: unnamed(arguments.file, argument),
                parameter,
                offset,
            }));
        }
        let is_required = |&&it: &&ExprId| {
            let parameter = self.file.expr(unnamed(self.file, it));
            !matches!(parameter, Expr::Optional(_) | Expr::Rest(_))
        };
        let given = pairs.iter().filter(|it| it.offset.is_none());
        let given = given.filter(|it| is_required(&&it.parameter)).count();
        fits &= is_spread || given >= parameters.iter().filter(is_required).count();
        (pairs, fits)
    }
}

impl<'p> Resolver<'p> {
    pub fn signatures(&mut self, callee: Found<'p>) -> Rc<[Signature<'p>]> {
        if let Some(known) = self.signatures.get(&callee) {
            return known.clone();
        }
        let mut all = Vec::new();
        let ((), is_settled) = self.settled(|it| it.collect_signatures(callee, &mut all));
        let all = Rc::<[_]>::from(all);
        if is_settled {
            self.signatures.insert(callee, all.clone());
        }
        all
    }

    fn collect_signatures(&mut self, callee: Found<'p>, all: &mut Vec<Signature<'p>>) {
        let callee = self.concrete(callee);
        let mut add = |file: &'p File, id| {
            if let Expr::Function(generics, parameters, result) = file.expr(id)
                && all.len() < MAX_OVERLOADS
            {
                all.push(Signature {
                    file,
                    generics,
                    parameters,
                    result,
                    args: callee.args,
                });
            }
        };
        let others = match callee.value {
            Value::Function(file, id) => return add(file, id),
            Value::Def(def) if def.is_function() => {
                let slots = self.slots(def.members().key(Name::SIGNATURE));
                let own = slots.into_iter().filter(|slot| slot.file == def.file);
                // The variable that holds a function may declare its type.
                let mut declared = Vec::new();
                for slot in own {
                    match (slot.id(), slot.expr()) {
                        (Some(id), Some(Expr::Function(..))) => add(def.file, id),
                        _ => {
                            let (function, known) = (self.slot(slot), self.bindings(callee.args));
                            declared.push(self.substitute(function, &known));
                        }
                    }
                }
                declared
            }
            Value::Def(_) => vec![self.constructor(callee)],
            Value::Instance(_) | Value::Record(..) => vec![self.member(callee, Name::CALL)],
            Value::Union => self.alternatives(callee),
            _ => return,
        };
        for other in others.into_iter().filter(|it| it.is_known()) {
            self.bounded(|resolver| resolver.collect_signatures(other, all));
        }
    }

    /// The signatures that may be meant, each with its arguments. A single one always is.
    fn overloads(
        &mut self,
        callee: Found<'p>,
        arguments: Arguments<'p>,
    ) -> Vec<(Signature<'p>, Vec<Pair>)> {
        let signatures = self.signatures(callee);
        let is_single = signatures.len() == 1;
        let mut fitting = Vec::new();
        for &signature in signatures.iter() {
            let (pairs, fits) = signature.pairs(arguments);
            let is_accepted = |pair: &Pair| {
                let wanted = self.wanted(signature, *pair);
                let given = self.evaluate(arguments.file, pair.argument);
                wanted.exists() && self.may_be(given, wanted)
            };
            if is_single || fits && pairs.iter().all(is_accepted) {
                fitting.push((signature, pairs));
            }
        }
        fitting
    }

    /// Whether `function` may be meant by a call with these arguments.
    pub fn accepts(&mut self, function: Found<'p>, arguments: Arguments<'p>) -> bool {
        self.signatures(function).iter().any(|&signature| {
            signature.pairs(arguments).0.into_iter().all(|pair| {
                let wanted = self.wanted(signature, pair);
                let given = self.evaluate(arguments.file, pair.argument);
                self.may_be(given, wanted)
            })
        })
    }

    /// The declared type of a parameter. It does not exist beyond the end of a tuple.
    fn wanted(&mut self, signature: Signature<'p>, pair: Pair) -> Found<'p> {
        let declared = self.evaluate(signature.file, pair.parameter);
        let Some(offset) = pair.offset else {
            return if declared.exists() {
                declared
            } else {
                Reason::Dynamic.into()
            };
        };
        let mut rest = declared;
        if let Value::Variable(..) = declared.value {
            let known = self.bindings(signature.args);
            rest = self.substitute(declared, &known);
        }
        if rest.value != Value::Tuple {
            return self.item(rest);
        }
        let items = self.bindings(rest.args);
        items.get(offset).map_or(Reason::NotFound.into(), |it| it.1)
    }

    /// The type variables of a call: those of the receiver, those that it names, and the rest as
    /// they follow from its arguments.
    fn call_bindings(
        &mut self,
        signature: Signature<'p>,
        pairs: &[Pair],
        file: &'p File,
    ) -> Vec<Binding<'p>> {
        let known = self.bindings(signature.args);
        let own = self.variables(signature.file, signature.generics);
        let named = (own.iter().zip(Name::POSITIONS))
            .filter_map(|(&(name, _), position)| Some((name, bound_to(&known, position)?)));
        let outer = known.iter().copied().filter(|&(name, _)| {
            bound_to(&own, name).is_none() && !Name::POSITIONS.contains(&name)
        });
        let mut bindings: Vec<_> = named.filter(|it| it.1.is_known()).chain(outer).collect();
        for &pair in pairs {
            let wanted = self.wanted(signature, pair);
            if self.is_open(wanted) {
                let given = self.evaluate(file, pair.argument);
                self.infer(wanted, given, &mut bindings);
            }
        }
        bindings
    }

    pub fn result(&mut self, callee: Found<'p>, arguments: Arguments<'p>) -> Found<'p> {
        let result = self.each(callee, |resolver, callee| match callee.value {
            Value::Def(class) if !class.is_function() => {
                resolver.construct(callee, class, arguments)
            }
            _ => resolver.returned(callee, arguments).via(callee.how),
        });
        if result.exists() && !result.is(Reason::External) {
            result.via(How::InferredType)
        } else {
            Reason::Dynamic.into()
        }
    }

    /// The result on which all overloads that may be meant agree.
    fn returned(&mut self, callee: Found<'p>, arguments: Arguments<'p>) -> Found<'p> {
        let mut agreed: Option<Found> = None;
        for (signature, pairs) in self.overloads(callee, arguments) {
            let mut result = self.evaluate(signature.file, signature.result);
            if self.is_open(result) {
                let bindings = self.call_bindings(signature, &pairs, arguments.file);
                result = self.substitute(result, &bindings);
            }
            match agreed {
                Some(first) if first.value != result.value => {
                    return self.union(&[first, Reason::Dynamic.into()]);
                }
                Some(_) => {}
                None => agreed = Some(result),
            }
        }
        agreed.unwrap_or(Reason::Dynamic.into())
    }

    pub fn construct(
        &mut self,
        callee: Found<'p>,
        class: Def<'p>,
        arguments: Arguments<'p>,
    ) -> Found<'p> {
        let instance = callee.with(Value::Instance(class));
        let generics = self.generics(class);
        if generics.is_empty() || callee.args != Args::NONE {
            return instance;
        }
        let mut bindings = match &self.overloads(callee, arguments)[..] {
            [(signature, pairs), ..] => self.call_bindings(*signature, pairs, arguments.file),
            [] => Vec::new(),
        };
        bindings.retain(|&(name, _)| bound_to(&generics, name).is_some());
        self.with_args(instance, bindings)
    }

    /// The types that a call may want in the place of the hole among its arguments.
    pub fn expected(&mut self, callee: Found<'p>, arguments: Arguments<'p>) -> Found<'p> {
        let mut types = Vec::new();
        for (signature, pairs) in self.overloads(callee, arguments) {
            let is_hole = |it: &Pair| arguments.file.expr(it.argument) == Expr::Hole;
            if let Some(at) = pairs.iter().position(is_hole) {
                let wanted = self.wanted(signature, pairs[at]);
                let bindings = self.call_bindings(signature, &pairs[..at], arguments.file);
                types.push(self.substitute(wanted, &bindings));
            }
        }
        types.retain(|it| it.is_known());
        if types.is_empty() {
            return Reason::Dynamic.into();
        }
        self.union(&types)
    }

    /// The parameter at a position of the functions that `function` may be.
    pub fn parameter(&mut self, function: Found<'p>, position: usize) -> Found<'p> {
        let mut types = Vec::<Found>::new();
        for &signature in self.signatures(function).iter() {
            let parameters = signature.file.items(signature.parameters);
            let Some((parameter, offset)) = signature.parameter(&parameters, position) else {
                continue;
            };
            let pair = Pair {
                argument: 0,
                parameter,
                offset,
            };
            let (wanted, known) = (self.wanted(signature, pair), self.bindings(signature.args));
            let wanted = self.substitute(wanted, &known);
            if wanted.is_known() && types.iter().all(|it| it.value != wanted.value) {
                types.push(wanted);
            }
        }
        // Of overloads that differ here, the arguments did not tell which one is meant.
        match types[..] {
            [only] => only.via(function.how).via(How::InferredType),
            _ => Reason::Dynamic.into(),
        }
    }
}
