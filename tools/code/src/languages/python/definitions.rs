//! Python: functions, classes and annotations.

use super::{Method, Python, last_name};
use crate::languages::builder::{Definition, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId, Wrapper};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;
use crate::languages::{SymbolKind, prose};
use crate::resolve::How;

/// Bases that define no method that a later base could define, too.
const EMPTY_BASES: [&str; 4] = ["object", "Generic", "Protocol", "ABC"];

pub(super) fn docstring(body: Node) -> String {
    let statement = body
        .first()
        .filter(|node| node.kind() == Kind::ExpressionStatement);
    let string = statement
        .and_then(Node::first)
        .filter(|node| node.kind() == Kind::String);
    let content = string.and_then(|string| string.find(Kind::StringContent));
    content
        .map(|content| prose::doc(content.text().lines()))
        .unwrap_or_default()
}

fn decorators(whole: Node) -> impl Iterator<Item = Node> {
    whole
        .children()
        .filter(|node| node.kind() == Kind::Decorator)
        .filter_map(Node::first)
}

fn has_decorator(whole: Node, names: &[&str]) -> bool {
    decorators(whole)
        .filter_map(last_name)
        .any(|name| names.contains(&name.text()))
}

impl<'t> Python<'_, 't> {
    fn define(
        &mut self,
        node: Node<'t>,
        whole: Node<'t>,
        kind: SymbolKind,
    ) -> Option<(SymbolId, ExprId)> {
        let body = node.get(Field::Body)?;
        // Comments before the first statement are outside the body.
        let header = node
            .children()
            .take_while(|child| child.field() != Field::Body)
            .last()?;
        Some(self.b.define(Definition {
            signature: node.source(node.start()..header.end()),
            doc: docstring(body),
            ..Definition::new(node.get(Field::Name)?.text(), kind, whole, None)
        }))
    }

    fn apply_decorators(&mut self, whole: Node<'t>) {
        for decorator in decorators(whole) {
            let callee = self.visit(decorator);
            if let Some(name) = last_name(decorator) {
                self.b.call(callee, name);
            }
        }
    }

    pub(super) fn class(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<()> {
        let (name, body) = (node.get(Field::Name)?, node.get(Field::Body)?);
        let (class, value) = self.define(node, whole, SymbolKind::Class)?;
        self.bind(name.text(), value, node.end());
        let outer = self.b.enter_symbol(Some(class));
        self.apply_decorators(whole);
        self.value(node.get(Field::TypeParameters));
        for base in node.inside(Field::Superclasses) {
            base.all(Field::Subscript)
                .for_each(|argument| self.mention_types(argument));
            let base = base
                .get(Field::Value)
                .filter(|_| base.kind() == Kind::Subscript)
                .unwrap_or(base);
            let value = self.visit(base);
            let is_empty = last_name(base).is_some_and(|name| EMPTY_BASES.contains(&name.text()));
            if base.kind() != Kind::KeywordArgument && !is_empty {
                self.b.extends(class, value, base.start());
            }
        }
        self.b.enter(ScopeKind::Class(class));
        self.walk(body);
        self.b.leave(outer);
        Some(())
    }

    pub(super) fn function(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<()> {
        let (name, body) = (node.get(Field::Name)?, node.get(Field::Body)?);
        if has_decorator(whole, &["overload"]) {
            return Some(());
        }
        let class = match self.b.scope_kind() {
            ScopeKind::Class(class) => Some(class),
            _ => None,
        };
        let kind = if class.is_some() {
            SymbolKind::Method
        } else {
            SymbolKind::Function
        };
        let (symbol, value) = self.define(node, whole, kind)?;
        if has_decorator(whole, &["property", "cached_property"]) {
            let result = self.b.add(Expr::Call(value));
            self.bind(name.text(), result, node.end());
            self.accessor(class, name, Name::GETTER, value);
        } else if has_decorator(whole, &["setter"]) {
            self.accessor(class, name, Name::SETTER, value);
        } else if !has_decorator(whole, &["deleter"]) {
            self.bind(name.text(), value, node.end());
        }

        let (outer, outer_method) = (self.b.enter_symbol(Some(symbol)), self.method);
        self.apply_decorators(whole);
        self.value(node.get(Field::TypeParameters));
        let mut parameters = self.parameters(node);
        if let Some(class) = class {
            self.method(class, name, whole, parameters.first_mut());
        }
        if let Some(annotation) = node.get(Field::ReturnType) {
            let result = self.annotation(annotation);
            self.b
                .returns(symbol, result, node.has_keyword("async", name));
        }
        self.body(parameters, body);
        self.b.leave(outer);
        self.method = outer_method;
        Some(())
    }

    fn accessor(&mut self, class: Option<SymbolId>, name: Node, role: Name, method: ExprId) {
        if let Some(class) = class {
            let name = Name::of(name.text()).role(role);
            self.b.entry(Owner::Symbol(class), name, method);
        }
    }

    fn method(
        &mut self,
        class: SymbolId,
        name: Node,
        whole: Node,
        first: Option<&mut (&'t str, ExprId)>,
    ) {
        let value = self.b.add(Expr::Def(class));
        if !matches!(name.text(), "__init__" | "__new__") {
            self.b.overrides(value, name);
        }
        self.method = None;
        if let Some((receiver, bound)) = first.filter(|_| !has_decorator(whole, &["staticmethod"]))
        {
            self.method = Some(Method { class, receiver });
            *bound = if has_decorator(whole, &["classmethod"]) || name.text() == "__new__" {
                self.b.via(How::Receiver, value)
            } else {
                self.b.receiver(value)
            };
        }
    }

    pub(super) fn lambda(&mut self, node: Node<'t>) {
        let parameters = self.parameters(node);
        if let Some(body) = node.get(Field::Body) {
            self.body(parameters, body);
        }
    }

    fn body(&mut self, parameters: Vec<(&'t str, ExprId)>, body: Node<'t>) {
        let outer = self.b.enter(ScopeKind::Function);
        for (name, value) in parameters {
            self.b.bind(Name::of(name), value);
        }
        self.visit(body);
        self.b.leave(outer);
    }

    /// Defaults and annotations belong to the scope around the function.
    fn parameters(&mut self, function: Node<'t>) -> Vec<(&'t str, ExprId)> {
        let mut parameters = Vec::new();
        for parameter in function.inside(Field::Parameters) {
            self.value(parameter.get(Field::Value));
            let name = match parameter.kind() {
                Kind::TypedParameter | Kind::DefaultParameter | Kind::TypedDefaultParameter => {
                    parameter.first().unwrap_or(parameter)
                }
                _ => parameter,
            };
            let value = match parameter.get(Field::Type) {
                Some(annotation) if name.kind() == Kind::Identifier => {
                    let instance = self.annotation(annotation);
                    self.b.declared(instance)
                }
                annotation => {
                    annotation.inspect(|&it| self.mention_types(it));
                    UNKNOWN
                }
            };
            parameters.push((name.text().trim_start_matches('*'), value));
        }
        parameters
    }

    /// An instance of the annotated type.
    pub(super) fn annotation(&mut self, node: Node<'t>) -> ExprId {
        self.mention_types(node);
        self.instance(node).unwrap_or(UNKNOWN)
    }

    /// Records the names in an annotation, also those in quotes.
    fn mention_types(&mut self, node: Node<'t>) {
        match node.kind() {
            Kind::Identifier | Kind::Attribute | Kind::Call => _ = self.visit(node),
            Kind::StringContent => {
                let mut at = node.start();
                let is_separator = |c: char| c.is_ascii() && !c.is_alphanumeric() && c != '_';
                let mut base = None;
                for part in node.text().split_inclusive(is_separator) {
                    let word = part.trim_end_matches(is_separator);
                    let value = (!word.is_empty()).then(|| match base {
                        Some(base) => self.b.add(Expr::Member(base, Name::of(word))),
                        None => self.b.lookup(Name::of(word), at),
                    });
                    base = value
                        .map(|value| self.b.mention_at(value, word, at))
                        .filter(|_| part.ends_with('.'));
                    at += part.len() as u32;
                }
            }
            _ if node.first().and_then(last_name).map(Node::text) == Some("Literal") => {
                self.walk(node);
            }
            _ => node.children().for_each(|part| self.mention_types(part)),
        }
    }

    fn instance(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::Type | Kind::ParenthesizedExpression => return self.instance(node.first()?),
            Kind::None => return Some(NOTHING),
            Kind::Identifier | Kind::Attribute => match last_name(node)?.text() {
                "Any" | "object" => return None,
                "Self" => Expr::Instance(self.b.add(Expr::Def(self.method?.class))),
                _ => Expr::Instance(self.visit(node)),
            },
            Kind::String => Expr::Instance(self.quoted_name(node.find(Kind::StringContent)?)?),
            Kind::UnionType | Kind::BinaryOperator => Expr::Either(
                self.annotation(node.first()?),
                self.annotation(node.children().last()?),
            ),
            Kind::GenericType => {
                let arguments: Vec<_> = node.find(Kind::TypeParameter)?.children().collect();
                return self.applied(node.first()?, &arguments);
            }
            Kind::Subscript => {
                let arguments: Vec<_> = node.all(Field::Subscript).collect();
                return self.applied(node.get(Field::Value)?, &arguments);
            }
            _ => return None,
        };
        Some(self.b.add(expr))
    }

    fn quoted_name(&mut self, content: Node) -> Option<ExprId> {
        let text = content.text().trim_end_matches(" | None");
        text.chars()
            .all(|c| c.is_alphanumeric() || matches!(c, '_' | '.'))
            .then_some(())?;
        let mut parts = text.split('.').map(Name::of);
        let first = self.b.lookup(parts.next()?, content.start());
        Some(parts.fold(first, |base, name| self.b.add(Expr::Member(base, name))))
    }

    fn applied(&mut self, base: Node<'t>, arguments: &[Node<'t>]) -> Option<ExprId> {
        let first = *arguments.first()?;
        match last_name(base)?.text() {
            "Optional" | "Annotated" | "Final" | "ClassVar" => self.instance(first),
            "Union" => {
                let options: Vec<_> = arguments
                    .iter()
                    .map(|&node| self.annotation(node))
                    .collect();
                options
                    .into_iter()
                    .reduce(|a, b| self.b.add(Expr::Either(a, b)))
            }
            "type" | "Type" => None,
            "list" | "List" | "set" | "Set" | "frozenset" | "Sequence" | "Iterable"
            | "Iterator" => {
                let (base, item) = (self.visit(base), self.annotation(first));
                Some(self.b.generic(base, Wrapper::Sequence, item))
            }
            _ => self.instance(base),
        }
    }
}
