//! Rust: expressions.

mod calls;
mod items;
mod macros;
mod paths;
mod patterns;
mod types;

use super::builder::{Builder, EMPTY, UNKNOWN};
use super::ir::{Expr, ExprId, Name, Space, SymbolId};
use super::kinds::{Field, Kind};
use super::prose;
use super::scopes::ScopeKind;
use super::syntax::Node;
use super::walker::{Walker, positions};
use crate::resolve::How;

/// The value of a `match` is looked for in this many of its arms.
const MAX_BRANCHES: usize = 4;

pub(super) fn extract<'t>(b: &mut Builder<'t>, root: Node<'t>) {
    let header = root
        .children_and_comments()
        .take_while(|node| node.is_comment() || node.kind() == Kind::InnerAttributeItem);
    b.facts.doc = prose::comments(
        header.filter(|node| node.text().starts_with("//!") || node.text().starts_with("/*!")),
    );
    Rust {
        b,
        module: None,
        module_path: String::new(),
        is_in_rules: false,
        placeholder: UNKNOWN,
    }
    .walk(root);
}

struct Rust<'b, 't> {
    b: &'b mut Builder<'t>,
    /// The inline module around the current place.
    module: Option<SymbolId>,
    /// The names of the inline modules around it, each followed by `/`.
    module_path: String,
    /// In the body of a `macro_rules!`, whose names are looked up where it is used.
    is_in_rules: bool,
    /// What `_` stands for in the type that is being read.
    placeholder: ExprId,
}

impl<'t> Walker<'t> for Rust<'_, 't> {
    fn builder(&mut self) -> &mut Builder<'t> {
        self.b
    }

    fn expecting(&mut self, node: Node<'t>, expected: ExprId) -> ExprId {
        match (node.kind(), node.get(Field::Value)) {
            (Kind::ClosureExpression, _) => self.closure(node, expected),
            (Kind::ReferenceExpression, Some(inner)) => self.expecting(inner, expected),
            (Kind::CallExpression, _) => self.call(node, expected).unwrap_or(UNKNOWN),
            // The conversions that take their type from the context may all fail.
            (Kind::TryExpression, _) => {
                let fallible = node
                    .first()
                    .map_or(UNKNOWN, |it| self.expecting(it, expected));
                self.b.result_of_method(fallible, "unwrap")
            }
            _ => self.visit(node),
        }
    }

    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::Identifier if node.text() == "None" => return None,
            Kind::Identifier | Kind::ScopedIdentifier => {
                return Some(self.path(node, Space::Value));
            }
            Kind::TypeIdentifier | Kind::ScopedTypeIdentifier => {
                return Some(self.path(node, Space::Type));
            }
            Kind::StringLiteral => return Some(self.b.library("str", &[])),
            Kind::CallExpression => return self.call(node, UNKNOWN),
            Kind::MacroInvocation => return self.invocation(node),
            Kind::ParenthesizedExpression | Kind::UnaryExpression | Kind::UnsafeBlock => {
                return Some(self.value(node.first()));
            }
            Kind::ClosureExpression => return Some(self.closure(node, UNKNOWN)),
            Kind::Block | Kind::IfExpression | Kind::MatchExpression => {
                return self.branching(node);
            }
            Kind::ElseClause => return Some(self.value(node.first())),
            Kind::ExpressionStatement => {
                let value = self.value(node.first());
                return (!node.text().ends_with(';')).then_some(value);
            }
            Kind::AsyncBlock => {
                let output = self.value(node.first());
                return Some(self.b.library("Future", &[output]));
            }
            Kind::TupleExpression => {
                let items: Vec<_> = node.children().map(|item| self.visit(item)).collect();
                return Some(self.b.tuple(&items));
            }
            Kind::ArrayExpression => {
                let items: Vec<_> = node.children().map(|item| self.visit(item)).collect();
                return Some(self.b.library("Vec", &items[..items.len().min(1)]));
            }
            Kind::ReferenceExpression => return Some(self.value(node.get(Field::Value))),
            Kind::StructExpression => {
                let path = node.get(Field::Name)?;
                let class = self.path(path, Space::Type);
                let instance = self.b.constructed(class);
                node.inside(Field::Body)
                    .for_each(|it| self.initializer(it, instance));
                self.b.call(class, EMPTY, paths::last_name(path)?);
                return Some(instance);
            }
            Kind::TypeCastExpression => {
                self.value(node.get(Field::Value));
                return Some(self.declared(node.get(Field::Type)));
            }
            Kind::FieldExpression => {
                let base = self.value(node.get(Field::Value));
                Expr::Member(base, field_name(node.get(Field::Field)?.text()))
            }
            Kind::TryExpression => return Some(self.expecting(node, UNKNOWN)),
            Kind::AwaitExpression => Expr::Awaited(self.value(node.first())),
            Kind::IndexExpression => {
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                if node.find(Kind::RangeExpression).is_some() {
                    return values.first().copied();
                }
                return Some(self.b.result_of_method(*values.first()?, "index"));
            }
            _ => {
                self.statement(node);
                return None;
            }
        };
        Some(self.b.add(expr))
    }
}

impl<'t> Rust<'_, 't> {
    fn statement(&mut self, node: Node<'t>) -> Option<()> {
        match node.kind() {
            Kind::LetDeclaration | Kind::LetCondition => {
                let annotation = node.get(Field::Type);
                let expected = self.declared(annotation);
                let initial = node.get(Field::Value);
                let mut value = initial.map_or(UNKNOWN, |it| self.expecting(it, expected));
                self.value(node.get(Field::Alternative));
                if let Some(annotation) = annotation {
                    value = self.collection_type(annotation, value);
                }
                self.pattern(node.get(Field::Pattern)?, value, node.end());
            }
            Kind::WhileExpression => self.walk_block(node),
            Kind::ForExpression => {
                let items = self.value(node.get(Field::Value));
                let item = self.b.add(Expr::Item(items));
                self.branch(node.get(Field::Pattern), item, [node.get(Field::Body)]);
            }
            Kind::AttributeItem => self.attribute(node)?,
            Kind::InnerAttributeItem | Kind::Lifetime | Kind::Label => {}
            _ => self.item(node)?,
        }
        Some(())
    }

    /// A field in a literal of the struct `instance`, or the base after `..`.
    fn initializer(&mut self, node: Node<'t>, instance: ExprId) {
        let expected = match node.get(Field::Field) {
            Some(name) => self.b.add(Expr::Member(instance, field_name(name.text()))),
            None => instance,
        };
        for part in node.children().filter(|it| it.field() != Field::Field) {
            self.expecting(part, expected);
        }
    }

    /// The value of a block, an `if` or a `match`. All branches have one type, so any will do.
    fn branching(&mut self, node: Node<'t>) -> Option<ExprId> {
        let outer = self.b.enter(ScopeKind::Block);
        let mut values = Vec::new();
        if node.kind() == Kind::MatchExpression {
            let subject = self.value(node.get(Field::Value));
            for arm in node.inside(Field::Body) {
                let pattern = arm.get(Field::Pattern);
                let guard = pattern.and_then(|pattern| pattern.get(Field::Condition));
                let pattern = pattern
                    .and_then(Node::first)
                    .filter(|at| at.field() != Field::Condition);
                values.push(self.branch(pattern, subject, [guard, arm.get(Field::Value)]));
            }
        } else {
            let parts = node
                .children()
                .filter(|it| it.field() != Field::Alternative);
            values.extend(parts.fold(None, |_, part| Some(self.visit(part))));
        }
        self.b.leave(outer);
        values.push(self.value(node.get(Field::Alternative)));
        values.retain(|&value| value != UNKNOWN);
        let values = values.into_iter().take(MAX_BRANCHES);
        values.reduce(|first, second| self.b.add(Expr::Or(first, second)))
    }

    /// Visits `parts` in a scope where `pattern` matches `value`, and returns the last value.
    fn branch<const N: usize>(
        &mut self,
        pattern: Option<Node<'t>>,
        value: ExprId,
        parts: [Option<Node<'t>>; N],
    ) -> ExprId {
        let outer = self.b.enter(ScopeKind::Block);
        if let Some(pattern) = pattern {
            self.pattern(pattern, value, pattern.end());
        }
        let last = parts.into_iter().fold(UNKNOWN, |_, part| self.value(part));
        self.b.leave(outer);
        last
    }

    fn closure(&mut self, node: Node<'t>, expected: ExprId) -> ExprId {
        let outer = self.b.enter(ScopeKind::Block);
        let parameters = self.parameters(node, expected);
        let declared = node
            .get(Field::ReturnType)
            .map(|it| self.declared(Some(it)));
        let value = self.value(node.get(Field::Body));
        self.b.leave(outer);
        self.b.function(&[], &parameters, declared.unwrap_or(value))
    }

    /// Binds the parameters of a function or a closure, and returns their types.
    fn parameters(&mut self, function: Node<'t>, expected: ExprId) -> Vec<ExprId> {
        let mut types = Vec::new();
        for (position, parameter) in function
            .get(Field::Parameters)
            .map(positions)
            .unwrap_or_default()
        {
            let pattern = parameter
                .get(Field::Pattern)
                .filter(|_| parameter.kind() == Kind::Parameter);
            types.resize(position, UNKNOWN);
            if parameter.kind() == Kind::SelfParameter
                || pattern.is_some_and(|at| at.text() == "self")
            {
                let class = self.b.lookup(paths::SELF_TYPE, parameter.start());
                let instance = self.b.instance(class, &[]);
                let receiver = self.b.via(How::Receiver, instance);
                self.b.bind(Name::of("self"), receiver);
                types.push(UNKNOWN);
            } else if parameter.kind() == Kind::Parameter {
                let value = self.declared(parameter.get(Field::Type));
                pattern.inspect(|&pattern| _ = self.pattern(pattern, value, parameter.end()));
                types.push(value);
            } else if parameter.kind() != Kind::AttributeItem {
                let value = self.b.parameter(expected, position);
                self.pattern(parameter, value, parameter.end());
                types.push(UNKNOWN);
            }
        }
        types
    }
}

/// A field and a method can have the same name.
fn field_name(name: &str) -> Name {
    Name::of(name).to(Space::Type)
}
