//! Python: functions, classes and pytest's fixtures.

use super::annotations::Reader;
use super::{Body, Method, Python, last_name};
use crate::languages::builder::{Definition, EMPTY, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::{Flow, ScopeKind};
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;
use crate::languages::{SymbolKind, prose};
use crate::resolve::How;

struct Parameter<'t> {
    node: Node<'t>,
    name: Node<'t>,
    /// Of each item, for `*args` and `**kwargs`.
    value: ExprId,
}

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

/// The decorator with one of these names, which may have arguments.
fn decorator<'t>(whole: Node<'t>, names: &[&str]) -> Option<Node<'t>> {
    decorators(whole).find(|it| {
        last_name(it.get(Field::Function).unwrap_or(*it))
            .is_some_and(|it| names.contains(&it.text()))
    })
}

fn has_decorator(whole: Node, names: &[&str]) -> bool {
    decorator(whole, names).is_some()
}

/// The value of a keyword argument of a call.
pub(super) fn keyword<'t>(call: Node<'t>, name: &str) -> Option<Node<'t>> {
    call.inside(Field::Arguments)
        .find(|it| it.kind() == Kind::KeywordArgument && it.first().map(Node::text) == Some(name))?
        .get(Field::Value)
}

/// Whether `pytest.mark.parametrize` gives the parameter its values.
fn is_parametrized(whole: Node, name: &str) -> bool {
    decorators(whole).any(|it| {
        it.get(Field::Function).and_then(last_name).map(Node::text) == Some("parametrize")
            && it.inside(Field::Arguments).next().is_some_and(|names| {
                let mut words = names
                    .text()
                    .split(|c: char| !c.is_alphanumeric() && c != '_');
                words.any(|word| word == name)
            })
    })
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
                self.b.call(callee, EMPTY, name);
            }
        }
    }

    pub(super) fn class(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<()> {
        let (name, body) = (node.get(Field::Name)?, node.get(Field::Body)?);
        let (class, value) = self.define(node, whole, SymbolKind::Class)?;
        self.bind(name.text(), value, node.end());
        let outer = self.b.enter_symbol(Some(class));
        self.apply_decorators(whole);
        self.b.enter(ScopeKind::Block);
        let mut generics = self.type_parameters(node.get(Field::TypeParameters));
        for base in node.inside(Field::Superclasses) {
            self.base(class, base, &mut generics);
        }
        self.b.generics(class, &generics);
        self.b.enter(ScopeKind::Class(class));
        let outer_class = self.class.replace(class);
        self.walk(body);
        self.class = outer_class;
        self.b.leave(outer);
        Some(())
    }

    /// The type variables in the arguments of a base are added to `generics`.
    fn base(&mut self, class: SymbolId, node: Node<'t>, generics: &mut Vec<ExprId>) {
        let is_applied = node.kind() == Kind::Subscript;
        let base = node
            .get(Field::Value)
            .filter(|_| is_applied)
            .unwrap_or(node);
        let value = self.visit(base);
        let is_empty = last_name(base).is_some_and(|name| EMPTY_BASES.contains(&name.text()));
        let (mut arguments, mut names) = (Vec::new(), Vec::new());
        for argument in node.all(Field::Subscript) {
            let mut reader = Reader::new(argument);
            arguments.push(self.read_type(&mut reader, 0));
            names.append(&mut reader.names);
        }
        // `Generic[…]` decides their order.
        let at = if is_empty { 0 } else { generics.len() };
        generics.splice(at..at, names);
        if base.kind() != Kind::KeywordArgument && !is_empty {
            let arguments = self.b.list(&arguments);
            self.b.extends(class, value, arguments, base.start());
        }
    }

    pub(super) fn function(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<()> {
        let name = node.get(Field::Name)?;
        let class = match self.b.scope_kind() {
            ScopeKind::Class(class) => Some(class),
            _ => None,
        };
        let mut signatures = std::mem::take(&mut self.overloads);
        signatures.retain(|&(own, _)| own == name.text());
        if has_decorator(whole, &["overload"]) {
            signatures.push((name.text(), self.signature(node, whole, class, None)?));
            self.overloads = signatures;
            return Some(());
        }
        let kind = if class.is_some() {
            SymbolKind::Method
        } else {
            SymbolKind::Function
        };
        let (symbol, value) = self.define(node, whole, kind)?;
        if has_decorator(whole, &["property", "cached_property"]) {
            let result = self.b.result(value);
            self.bind(name.text(), result, node.end());
            self.accessor(class, name, Name::GETTER, value);
        } else if has_decorator(whole, &["setter"]) {
            self.accessor(class, name, Name::SETTER, value);
        } else if !has_decorator(whole, &["deleter"]) {
            self.bind(name.text(), value, node.end());
        }
        if let Some(fixture) = decorator(whole, &["fixture"]) {
            let public = keyword(fixture, "name").map(|it| it.text().trim_matches(['"', '\'']));
            let public = Name::of(public.unwrap_or(name.text())).role(Name::FIXTURE);
            self.b.entry(Owner::of(class), public, value);
        }

        let outer = self.b.enter_symbol(Some(symbol));
        self.apply_decorators(whole);
        if let Some(class) = class.filter(|_| !matches!(name.text(), "__init__" | "__new__")) {
            let class = self.b.add(Expr::Def(class));
            self.b.overrides(class, name);
        }
        let own = self.signature(node, whole, class, Some(symbol));
        self.b.leave(outer);
        if signatures.is_empty() {
            signatures.push((name.text(), own?));
        }
        for (_, signature) in signatures {
            self.b.signature(symbol, signature);
        }
        Some(())
    }

    /// Visits the parameters and the body of a function, and returns its type.
    fn signature(
        &mut self,
        node: Node<'t>,
        whole: Node<'t>,
        class: Option<SymbolId>,
        symbol: Option<SymbolId>,
    ) -> Option<ExprId> {
        let (name, body) = (node.get(Field::Name)?, node.get(Field::Body)?);
        let (outer, outer_method) = (self.b.enter(ScopeKind::Block), self.method);
        let generics = self.type_parameters(node.get(Field::TypeParameters));
        let mut parameters = self.parameters(node, UNKNOWN);
        let annotation = node.get(Field::ReturnType);
        let mut declared = annotation.map(|it| self.annotation(it));
        let mut skipped = 0;
        if let Some(class) = class {
            self.method = None;
            if let Some(first) = parameters.first_mut()
                && !has_decorator(whole, &["staticmethod"])
            {
                skipped = 1;
                self.receiver(class, name, whole, first);
                // `def copy(self: T) -> T`
                if annotation.is_some()
                    && annotation.map(Node::text) == first.node.get(Field::Type).map(Node::text)
                {
                    declared = Some(first.value);
                }
            }
        }
        let is_fixture = has_decorator(whole, &["fixture"]);
        if is_fixture || name.text().starts_with("test") {
            for parameter in &mut parameters[skipped..] {
                self.request_fixture(parameter, name, whole, class);
            }
        }
        let own = self.body(&parameters, body);
        let mut result = declared.unwrap_or_else(|| match own.yields[..] {
            [] if own.returns.is_empty() => UNKNOWN,
            [] => self.b.either(&own.returns),
            _ => {
                let item = self.b.either(&own.yields);
                self.b.library("Iterator", &[item])
            }
        });
        if let Some(symbol) = symbol.filter(|_| is_fixture) {
            let value = if own.yields.is_empty() {
                result
            } else {
                self.b.add(Expr::Item(result))
            };
            let value = self.b.via(How::InferredType, value);
            self.b.entry(Owner::Symbol(symbol), Name::FIXTURE, value);
        }
        if own.yields.is_empty() && node.has_keyword("async", name) {
            result = self.b.library("Awaitable", &[result]);
        }
        self.b.leave(outer);
        self.method = outer_method;
        Some(self.function_type(&generics, &parameters[skipped..], result))
    }

    fn accessor(&mut self, class: Option<SymbolId>, name: Node, role: Name, method: ExprId) {
        if let Some(class) = class {
            let name = Name::of(name.text()).role(role);
            self.b.entry(Owner::Symbol(class), name, method);
        }
    }

    /// Makes `first` the `self` or `cls` of a method.
    fn receiver(&mut self, class: SymbolId, name: Node, whole: Node, first: &mut Parameter<'t>) {
        let (value, receiver) = (self.b.add(Expr::Def(class)), first.name.text());
        self.method = Some(Method { class, receiver });
        first.value = if has_decorator(whole, &["classmethod"]) || name.text() == "__new__" {
            self.b.via(How::Receiver, value)
        } else {
            self.b.receiver(value)
        };
    }

    /// pytest passes a test or a fixture the value of the fixture that each parameter names.
    fn request_fixture(
        &mut self,
        parameter: &mut Parameter<'t>,
        function: Node,
        whole: Node,
        class: Option<SymbolId>,
    ) {
        let text = parameter.name.text();
        if parameter.name.kind() != Kind::Identifier
            || parameter.node.get(Field::Value).is_some()
            || is_parametrized(whole, text)
        {
            return;
        }
        let (name, is_own) = (Name::of(text), text == function.text());
        let mut fixture = self.b.add(Expr::Fixture(name, is_own && class.is_none()));
        if let Some(class) = class.filter(|_| !is_own) {
            let class = self.b.add(Expr::Def(class));
            let method = self.b.add(Expr::Member(class, name.role(Name::FIXTURE)));
            fixture = self.b.add(Expr::Or(method, fixture));
        }
        self.b.mention(fixture, parameter.name);
        if parameter.value == UNKNOWN {
            parameter.value = self.b.add(Expr::Member(fixture, Name::FIXTURE));
        }
    }

    pub(super) fn lambda(&mut self, node: Node<'t>, expected: ExprId) -> Option<ExprId> {
        let parameters = self.parameters(node, expected);
        let own = self.body(&parameters, node.get(Field::Body)?);
        let result = self.b.either(&own.returns);
        Some(self.function_type(&[], &parameters, result))
    }

    fn function_type(
        &mut self,
        generics: &[ExprId],
        parameters: &[Parameter],
        result: ExprId,
    ) -> ExprId {
        let mut items = Vec::new();
        for &Parameter { node, name, value } in parameters {
            items.push(match name.kind() {
                Kind::ListSplatPattern => {
                    let rest = self.b.library("list", &[value]);
                    self.b.add(Expr::Rest(rest))
                }
                Kind::Identifier if node.get(Field::Value).is_none() => {
                    self.b.named(name.text(), value)
                }
                Kind::Identifier => {
                    let optional = self.b.add(Expr::Optional(value));
                    self.b.named(name.text(), optional)
                }
                _ => continue,
            });
        }
        self.b.function(generics, &items, result)
    }

    fn body(&mut self, parameters: &[Parameter<'t>], body: Node<'t>) -> Body {
        let outer = self.b.enter(ScopeKind::Function);
        let outer_body = std::mem::take(&mut self.body);
        let outer_position = std::mem::take(&mut self.position);
        for parameter in parameters {
            let value = match parameter.name.kind() {
                Kind::ListSplatPattern => self.b.library("list", &[parameter.value]),
                Kind::DictionarySplatPattern => self.b.library("dict", &[UNKNOWN, parameter.value]),
                _ => parameter.value,
            };
            let (scope, name) = (
                self.b.scope(),
                Name::of(parameter.name.text().trim_start_matches('*')),
            );
            self.b.bind(name, value);
            let bytes = parameter.name.end()..body.end();
            self.b
                .scopes
                .note(scope, name, Flow::Assigned, value, bytes);
        }
        let value = self.visit(body);
        if body.kind() != Kind::Block {
            self.body.returns.push(value);
        }
        self.b.leave(outer);
        self.position = outer_position;
        std::mem::replace(&mut self.body, outer_body)
    }

    /// Defaults and annotations belong to the scope around the function.
    fn parameters(&mut self, function: Node<'t>, expected: ExprId) -> Vec<Parameter<'t>> {
        let mut parameters = Vec::new();
        for node in function.inside(Field::Parameters) {
            self.value(node.get(Field::Value));
            let name = match node.kind() {
                Kind::KeywordSeparator | Kind::PositionalSeparator => continue,
                Kind::TypedParameter | Kind::DefaultParameter | Kind::TypedDefaultParameter => {
                    node.first().unwrap_or(node)
                }
                _ => node,
            };
            let value = match node.get(Field::Type) {
                Some(annotation) => {
                    let instance = self.annotation(annotation);
                    self.b.declared(instance)
                }
                None => self.b.parameter(expected, parameters.len()),
            };
            parameters.push(Parameter { node, name, value });
        }
        parameters
    }
}
