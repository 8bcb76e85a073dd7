//! Rust: expressions and patterns.

mod items;
mod macros;
mod paths;

use super::builder::{Builder, FOREIGN, UNKNOWN};
use super::ir::{Expr, ExprId, Name, Space, SymbolId, Wrapper};
use super::kinds::{Field, Kind};
use super::prose;
use super::scopes::ScopeKind;
use super::syntax::Node;
use super::walker::Walker;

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
}

impl<'t> Walker<'t> for Rust<'_, 't> {
    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::Identifier | Kind::ScopedIdentifier => {
                return Some(self.path(node, Space::Value));
            }
            Kind::TypeIdentifier | Kind::ScopedTypeIdentifier => {
                return Some(self.path(node, Space::Type));
            }
            Kind::StringLiteral => return Some(FOREIGN),
            Kind::CallExpression => return self.call(node),
            Kind::MacroInvocation => return self.invocation(node),
            Kind::ParenthesizedExpression => return Some(self.value(node.first())),
            Kind::ReferenceExpression => return Some(self.value(node.get(Field::Value))),
            Kind::StructExpression => {
                let path = node.get(Field::Name)?;
                let class = self.path(path, Space::Type);
                self.value(node.get(Field::Body));
                self.b.call(class, paths::last_name(path)?);
                return Some(self.b.constructed(class));
            }
            Kind::TypeCastExpression => {
                self.value(node.get(Field::Value));
                return Some(self.declared(node.get(Field::Type)));
            }
            Kind::FieldExpression => {
                let base = self.value(node.get(Field::Value));
                Expr::Member(base, field_name(node.get(Field::Field)?.text()))
            }
            Kind::TryExpression => Expr::Unwrap(Wrapper::Optional, self.value(node.first())),
            Kind::AwaitExpression => Expr::Unwrap(Wrapper::Future, self.value(node.first())),
            Kind::IndexExpression => {
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                if node.find(Kind::RangeExpression).is_some() {
                    return values.first().copied();
                }
                Expr::Unwrap(Wrapper::Sequence, *values.first()?)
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
                let mut value = self.value(node.get(Field::Value));
                self.value(node.get(Field::Alternative));
                if let Some(declared) = node.get(Field::Type) {
                    value = self.declared(Some(declared));
                }
                self.pattern(node.get(Field::Pattern)?, value, node.end());
            }
            Kind::Block | Kind::WhileExpression => {
                let outer = self.b.enter(ScopeKind::Block);
                self.walk(node);
                self.b.leave(outer);
            }
            Kind::IfExpression => {
                let outer = self.b.enter(ScopeKind::Block);
                self.value(node.get(Field::Condition));
                self.value(node.get(Field::Consequence));
                self.b.leave(outer);
                self.value(node.get(Field::Alternative));
            }
            Kind::ForExpression => {
                let items = self.value(node.get(Field::Value));
                let item = self.b.add(Expr::Unwrap(Wrapper::Sequence, items));
                self.branch(node.get(Field::Pattern), item, [node.get(Field::Body)]);
            }
            Kind::MatchExpression => {
                let subject = self.value(node.get(Field::Value));
                for arm in node.inside(Field::Body) {
                    let pattern = arm.get(Field::Pattern);
                    let guard = pattern.and_then(|pattern| pattern.get(Field::Condition));
                    let pattern = pattern
                        .and_then(Node::first)
                        .filter(|at| at.field() != Field::Condition);
                    self.branch(pattern, subject, [guard, arm.get(Field::Value)]);
                }
            }
            Kind::ClosureExpression => {
                let outer = self.b.enter(ScopeKind::Block);
                self.parameters(node);
                self.value(node.get(Field::ReturnType));
                self.value(node.get(Field::Body));
                self.b.leave(outer);
            }
            Kind::AttributeItem => self.attribute(node)?,
            Kind::InnerAttributeItem | Kind::Lifetime | Kind::Label => {}
            _ => self.item(node)?,
        }
        Some(())
    }

    /// Visits `parts` in a scope where `pattern` matches `value`.
    fn branch<const N: usize>(
        &mut self,
        pattern: Option<Node<'t>>,
        value: ExprId,
        parts: [Option<Node<'t>>; N],
    ) {
        let outer = self.b.enter(ScopeKind::Block);
        if let Some(pattern) = pattern {
            self.pattern(pattern, value, pattern.end());
        }
        for part in parts {
            self.value(part);
        }
        self.b.leave(outer);
    }

    fn parameters(&mut self, function: Node<'t>) {
        for parameter in function.inside(Field::Parameters) {
            let pattern = parameter
                .get(Field::Pattern)
                .filter(|_| parameter.kind() == Kind::Parameter);
            if parameter.kind() == Kind::SelfParameter
                || pattern.is_some_and(|at| at.text() == "self")
            {
                let class = self.b.lookup(paths::SELF_TYPE, parameter.start());
                let receiver = self.b.receiver(class);
                self.b.bind(Name::of("self"), receiver);
            } else if let Some(pattern) = pattern {
                let value = self.declared(parameter.get(Field::Type));
                self.pattern(pattern, value, parameter.end());
            } else if parameter.kind() != Kind::AttributeItem {
                self.pattern(parameter, UNKNOWN, parameter.end());
            }
        }
    }

    fn call(&mut self, node: Node<'t>) -> Option<ExprId> {
        let mut function = node.get(Field::Function)?;
        if function.kind() == Kind::GenericFunction {
            self.value(function.get(Field::TypeArguments));
            function = function.get(Field::Function)?;
        }
        let (callee, name) = if function.kind() == Kind::FieldExpression {
            let (base, name) = (
                self.value(function.get(Field::Value)),
                function.get(Field::Field)?,
            );
            (
                self.b.add(Expr::Member(base, Name::of(name.text()))),
                Some(name),
            )
        } else {
            (self.visit(function), paths::last_name(function))
        };
        let wrapper = match function.text() {
            "Some" | "Ok" => Some(Wrapper::Optional),
            "Box::new" | "Arc::new" | "Rc::new" => Some(Wrapper::Pointer),
            "Mutex::new" | "RwLock::new" | "RefCell::new" => Some(Wrapper::Lock),
            _ => None,
        };
        let arguments = node.get(Field::Arguments)?;
        let Some(wrapper) = wrapper else {
            self.walk(arguments);
            return Some(self.b.call(callee, name?));
        };
        let contents: Vec<_> = arguments
            .children()
            .map(|child| self.visit(child))
            .collect();
        let result = self.b.call(callee, name?);
        let wrapped = self.b.add(Expr::Wrap(wrapper, *contents.first()?));
        Some(self.b.add(Expr::Or(result, wrapped)))
    }

    fn pattern(&mut self, node: Node<'t>, value: ExprId, from: u32) -> Option<()> {
        match node.kind() {
            // A name in upper case is a constant or a variant.
            Kind::Identifier if node.text().starts_with(char::is_uppercase) => _ = self.visit(node),
            Kind::Identifier => self.b.bind_from(Name::of(node.text()), value, from),
            Kind::ScopedIdentifier | Kind::MacroInvocation => _ = self.visit(node),
            Kind::MutPattern | Kind::RefPattern | Kind::ReferencePattern => {
                self.pattern(node.children().last()?, value, from);
            }
            Kind::TupleStructPattern if matches!(node.first()?.text(), "Some" | "Ok") => {
                let content = self.b.add(Expr::Unwrap(Wrapper::Optional, value));
                self.pattern(node.children().nth(1)?, content, from);
            }
            Kind::TupleStructPattern => {
                let path = node.first()?;
                self.visit(path);
                // `_` and `..` have no node that would keep the count.
                let is_counted = node.children().count() == 2 && !node.text().contains(',');
                for part in node.children().skip(1) {
                    let value = is_counted
                        .then(|| self.payload(path, Space::Value, "0"))
                        .flatten();
                    self.pattern(part, value.unwrap_or(UNKNOWN), from);
                }
            }
            Kind::StructPattern => {
                self.value(node.first());
                for field in node
                    .children()
                    .filter(|child| child.kind() == Kind::FieldPattern)
                {
                    let name = field.get(Field::Name)?.text();
                    let value = self
                        .payload(node.first()?, Space::Type, name)
                        .unwrap_or(UNKNOWN);
                    match field.get(Field::Pattern) {
                        Some(pattern) => _ = self.pattern(pattern, value, from),
                        None => self.b.bind_from(Name::of(name), value, from),
                    }
                }
            }
            _ => node
                .children()
                .for_each(|part| _ = self.pattern(part, UNKNOWN, from)),
        }
        Some(())
    }

    /// A field of the struct or variant that a pattern names.
    fn payload(&mut self, path: Node<'t>, space: Space, field: &str) -> Option<ExprId> {
        let class = self.path(path, space);
        let instance = self.b.add(Expr::Instance(class));
        let variant = paths::last_name(path)?.text();
        let of_variant = self.b.add(Expr::Member(
            instance,
            field_name(&format!("{variant}.{field}")),
        ));
        let of_struct = self.b.add(Expr::Member(instance, field_name(field)));
        Some(self.b.add(Expr::Or(of_variant, of_struct)))
    }
}

/// A field and a method can have the same name.
fn field_name(name: &str) -> Name {
    Name::of(name).to(Space::Type)
}
