//! The value of each kind of expression.

use super::calls::Arguments;
use super::evaluate::Resolver;
use super::types::Args;
use super::value::{Def, Found, Module, Value};
use super::{File, How, Reason};
use crate::languages::ir::{Expr, ExprId, Locator, Name};
use crate::languages::{Language, SymbolKind};

impl<'p> Resolver<'p> {
    pub(super) fn compute(&mut self, file: &'p File, id: ExprId) -> Found<'p> {
        match file.expr(id) {
            Expr::Unknown
            | Expr::Unlinked(_)
            | Expr::Impl(..)
            | Expr::Empty
            | Expr::Both(..)
            | Expr::Hole => Reason::Dynamic.into(),
            Expr::Nothing => Value::Nothing.into(),
            Expr::Foreign => Value::Foreign.into(),
            Expr::Literal(text) => Value::Literal(text).into(),
            Expr::Library(name) => self.library_type(name),
            Expr::External => Reason::External.into(),
            Expr::Def(id) => Value::Def(Def { file, id }).into(),
            Expr::Module(inline) => Value::Module(Module { file, inline }).into(),
            Expr::Global(inline, name) => match self.global(Module { file, inline }, name) {
                // A name that is imported from another package is not the library's.
                found if found.is(Reason::External) && !self.is_bound(file, name) => {
                    self.in_library(name)
                }
                found => found,
            },
            Expr::Locate(locator, text) => self.locate(file, locator, file.string(text)),
            Expr::Fixture(name, is_override) => self.fixture(file, name, is_override),
            Expr::Variable(name, bound) => Value::Variable(name, file, bound).into(),
            Expr::Function(..) => Value::Function(file, id).into(),
            Expr::Record(list) => Value::Record(file, list).into(),
            Expr::Tuple(list) => self.tuple(file, list),
            Expr::Union(list) => {
                let items = file.items(list).into_iter();
                let types = Vec::from_iter(items.map(|item| self.evaluate(file, item)));
                self.union(&types)
            }
            Expr::Or(first, second) => self.first_of(file, first, second),
            expr @ (Expr::Member(operand, _)
            | Expr::Path(operand, _)
            | Expr::Call(operand, _)
            | Expr::New(operand, _)
            | Expr::Instance(operand)
            | Expr::Class(operand)
            | Expr::Receiver(operand)
            | Expr::Super(operand)
            | Expr::Apply(operand, _)
            | Expr::Tested(operand, ..)
            | Expr::Item(operand)
            | Expr::Index(operand, _)
            | Expr::Awaited(operand)
            | Expr::Expected(operand, _)
            | Expr::Parameter(operand, _)
            | Expr::Either(operand, _)
            | Expr::Forward(operand, _)
            | Expr::Named(_, operand)
            | Expr::Optional(operand)
            | Expr::Rest(operand)
            | Expr::Via(_, operand)
            | Expr::Private(operand)
            | Expr::Require(operand)) => {
                let operand = self.evaluate(file, operand);
                self.operate(file, expr, operand)
            }
        }
    }

    /// The value of `expr`, whose first operand has the value `operand`.
    fn operate(&mut self, file: &'p File, expr: Expr, operand: Found<'p>) -> Found<'p> {
        let arguments = |list| Arguments { file, list };
        match expr {
            Expr::Member(base, name)
                if operand.is(Reason::External)
                    && file.is(Language::Python)
                    && !matches!(file.expr(base), Expr::Member(..)) =>
            {
                self.in_library(name)
            }
            Expr::Member(_, name) => self.member(operand, name),
            Expr::Path(_, name) => self.path(file, operand, name),
            Expr::Call(_, list) => self.result(operand, arguments(list)),
            Expr::New(_, list) => match self.content(operand).value {
                Value::Def(def) if def.is_function() => Value::Instance(def).into(),
                Value::Missing(Reason::External) => Value::Foreign.into(),
                _ => self.result(operand, arguments(list)),
            }
            .via(How::InferredType),
            Expr::Instance(_) => self.instance(operand),
            Expr::Class(_) => self.each(operand, |_, instance| match instance.value {
                Value::Instance(class) => instance.with(Value::Def(class)),
                _ => Reason::Dynamic.into(),
            }),
            Expr::Receiver(_) => self.receiver(operand),
            Expr::Super(_) => match self.receiver(operand) {
                own @ Found {
                    value: Value::Instance(class),
                    ..
                } => own.with(Value::Super(class)),
                _ => Reason::Dynamic.into(),
            },
            Expr::Apply(_, list) => self.apply(operand, file, list),
            Expr::Tested(_, class, holds) => {
                let class = self.evaluate(file, class);
                self.tested(operand, class, holds)
            }
            Expr::Item(_) => self.item(operand),
            Expr::Index(_, key) => self.index(operand, arguments(key)),
            Expr::Awaited(_) => self.awaited(operand),
            Expr::Expected(_, list) => self.expected(operand, arguments(list)),
            Expr::Parameter(_, position) => self.parameter(operand, position as usize),
            Expr::Either(_, other) => {
                let other = self.evaluate(file, other);
                self.join(operand, other)
            }
            Expr::Forward(_, other) if !operand.is_known() || operand.is_external() => {
                let other = self.evaluate(file, other);
                if other.is_known() && !other.is_external() {
                    other
                } else {
                    operand
                }
            }
            Expr::Via(how, _) => operand.via(how),
            Expr::Require(_) => self.required(operand),
            _ => operand,
        }
    }

    fn is_bound(&mut self, file: &'p File, name: Name) -> bool {
        !file.is(Language::Go) && self.has(file.home.module.key(name))
    }

    fn first_of(&mut self, file: &'p File, first: ExprId, second: ExprId) -> Found<'p> {
        let first = self.evaluate(file, first);
        if !matches!(first.value, Value::Missing(reason) if reason != Reason::Ambiguous) {
            return first;
        }
        let second = self.evaluate(file, second);
        if second.exists() { second } else { first }
    }

    fn locate(&mut self, file: &'p File, locator: Locator, text: &str) -> Found<'p> {
        let found = match locator {
            Locator::File | Locator::RustModule => self.rust_module(file, locator, text),
            Locator::RustCrate => Some(self.crate_root(file)),
            Locator::Python => self.python_module(file, text),
            Locator::Script => Some(self.script_module(file, text, false)),
            Locator::Required => Some(self.script_module(file, text, true)),
            Locator::GoPackage => self.go_package(file, text),
            Locator::Link => self.link(file, text),
            Locator::Mention => self.mention(file, text),
        };
        let is_local =
            text.starts_with('.') || matches!(locator, Locator::File | Locator::RustModule);
        found.unwrap_or(
            if is_local {
                Reason::NotFound
            } else {
                Reason::External
            }
            .into(),
        )
    }

    /// The value of a variable, or the instance that a type alias stands for.
    pub fn content(&mut self, found: Found<'p>) -> Found<'p> {
        match found.value {
            Value::Def(def) if def.is_variable() || def.kind() == SymbolKind::Type => {
                self.nested(|resolver| match resolver.get(def.members(), Name::VALUE) {
                    content if content.exists() && def.is_variable() => {
                        resolver.content(content).via(found.how)
                    }
                    content if content.exists() => resolver.applied_alias(content, found),
                    _ if def.is_variable() => Reason::Dynamic.into(),
                    _ => found,
                })
            }
            _ => found,
        }
    }

    /// The type that an alias stands for, with the type arguments of the alias.
    fn applied_alias(&mut self, content: Found<'p>, alias: Found<'p>) -> Found<'p> {
        let bindings = self.bindings(alias.args);
        self.substitute(content, &bindings).via(alias.how)
    }

    pub fn instance(&mut self, class: Found<'p>) -> Found<'p> {
        if let Value::Def(def) = class.value
            && def.is_variable()
            && self.has(def.members().key(Name::ALIAS))
        {
            let content = self.get(def.members(), Name::ALIAS);
            // An alias that is used without arguments may be that of a type variable.
            return match class.args {
                Args::NONE => content.via(class.how),
                _ => self.applied_alias(content, class),
            };
        }
        let class = self.content(class);
        match class.value {
            Value::Def(def) if !def.is_function() || def.file.is_script() => {
                let bindings = self.bindings(class.args).to_vec();
                self.with_args(class.with(Value::Instance(def)), bindings)
            }
            Value::Missing(Reason::External) => Value::Foreign.into(),
            Value::Union => self.each(class, Self::instance),
            Value::Def(_) | Value::Missing(_) | Value::Module(_) => Reason::Dynamic.into(),
            _ => class,
        }
    }

    /// Inside a class, its type parameters stand for themselves.
    fn receiver(&mut self, class: Found<'p>) -> Found<'p> {
        match self.instance(class) {
            own @ Found {
                value: Value::Instance(def),
                args: Args::NONE,
                ..
            } => {
                let generics = self.generics(def);
                self.with_args(own, generics)
            }
            own => own,
        }
    }
}
