//! TypeScript and JavaScript: functions, and the object literals that hold them.

use super::{Script, THIS, is_function, unquoted};
use crate::languages::SymbolKind;
use crate::languages::builder::{Definition, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId, UseKind};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;
use crate::resolve::How;

/// What is gathered from the body of the current function.
#[derive(Default)]
pub(super) struct Body {
    /// The type that it should return.
    pub expected: ExprId,
    pub returns: Vec<ExprId>,
    pub yields: Vec<ExprId>,
}

/// The key and the value of a property of an object literal.
fn key_and_content(property: Node) -> (Node, Node) {
    let key = property.get(Field::Key).or(property.get(Field::Name));
    let content = (property.get(Field::Value)).filter(|_| property.kind() == Kind::Pair);
    (key.unwrap_or(property), content.unwrap_or(property))
}

impl<'t> Script<'_, 't> {
    /// Defines a function or class expression under the name that it is assigned to.
    pub(super) fn named_value(
        &mut self,
        name: &'t str,
        node: Node<'t>,
        whole: Node<'t>,
        expected: ExprId,
    ) -> Option<ExprId> {
        if node.kind() == Kind::Class {
            return self.class(node, whole, name);
        }
        is_function(node).then(|| {
            let definition =
                Definition::new(name, SymbolKind::Function, whole, node.get(Field::Body));
            self.named_function(definition, node, None, expected)
        })
    }

    pub(super) fn named_function(
        &mut self,
        mut definition: Definition<'t>,
        node: Node<'t>,
        this: Option<ExprId>,
        expected: ExprId,
    ) -> ExprId {
        definition.signature = definition.signature.trim_end().trim_end_matches("=>");
        let (symbol, value) = self.b.define(definition);
        self.function(node, Some(symbol), this, expected);
        value
    }

    /// Keeps a signature for the function that follows it.
    pub(super) fn overload(&mut self, node: Node<'t>) -> Option<()> {
        self.mention_types(node);
        let signature = self.signature(node);
        self.overloads.push(signature);
        Some(())
    }

    /// Returns the type of the function. `this` is the receiver of a method.
    pub(super) fn function(
        &mut self,
        node: Node<'t>,
        symbol: Option<SymbolId>,
        this: Option<ExprId>,
        expected: ExprId,
    ) -> ExprId {
        let mut signatures = std::mem::take(&mut self.overloads);
        let (outer, outer_class) = (self.b.enter_symbol(symbol), self.class);
        self.b.enter(ScopeKind::Block);
        if let Some(name) = node.get(Field::Name).filter(|_| is_function(node)) {
            let value = symbol.map_or(UNKNOWN, |symbol| self.b.add(Expr::Def(symbol)));
            self.b.bind(Name::of(name.text()), value);
        }
        self.b.enter(ScopeKind::Function);
        if let Some(this) = this {
            self.b.bind(THIS, this);
        } else if node.kind() != Kind::ArrowFunction {
            self.b.bind(THIS, UNKNOWN);
            self.class = None;
        }
        let generics = self.type_parameters(node);
        let mut parameters = Vec::new();
        for parameter in (node.inside(Field::Parameters)).chain(node.get(Field::Parameter)) {
            let context = self.b.parameter(expected, parameters.len());
            let value = self.parameter(parameter, context);
            parameters.extend(self.listed_parameter(parameter, value));
        }
        let result = self.result(node, expected);
        self.b.leave(outer);
        self.class = outer_class;

        let function = self.b.function(&generics, &parameters, result);
        // Callers do not see the signature of an implementation that has overloads.
        if symbol.is_some() && expected != UNKNOWN && node.get(Field::ReturnType).is_none() {
            signatures.push(self.b.add(Expr::Or(expected, function)));
        } else if signatures.is_empty() || node.get(Field::Body).is_none() {
            signatures.push(function);
        }
        for (symbol, signature) in symbol.into_iter().cycle().zip(signatures) {
            self.b.signature(symbol, signature);
        }
        function
    }

    /// Visits the body of a function, and returns its declared result, or else what it returns.
    fn result(&mut self, node: Node<'t>, expected: ExprId) -> ExprId {
        let declared = node.get(Field::ReturnType).map(|it| self.declared(it));
        let Some(body) = node.get(Field::Body) else {
            return declared.unwrap_or(UNKNOWN);
        };
        let wanted = declared.or_else(|| (expected != UNKNOWN).then(|| self.b.result(expected)));
        let expected = wanted.map_or(UNKNOWN, |it| self.b.add(Expr::Awaited(it)));
        let own = Body {
            expected,
            ..Body::default()
        };
        let outer = std::mem::replace(&mut self.body, own);
        let value = self.expecting(body, expected);
        let mut own = std::mem::replace(&mut self.body, outer);
        if body.kind() != Kind::StatementBlock || own.returns.is_empty() {
            own.returns.push(value);
        }
        let start = node.get(Field::Name).or(node.first()).unwrap_or(body);
        if let Some(declared) = declared {
            declared
        } else if !own.yields.is_empty() {
            let item = self.b.either(&own.yields);
            self.b.library("Iterable", &[item])
        } else if node.has_keyword("async", start) {
            let value = self.b.either(&own.returns);
            let value = self.b.add(Expr::Awaited(value));
            self.b.library("Promise", &[value])
        } else {
            self.b.either(&own.returns)
        }
    }

    /// Binds a parameter and returns its type. `context` is the type that it has if it names none.
    fn parameter(&mut self, node: Node<'t>, context: ExprId) -> ExprId {
        let scope = Some(self.b.scope());
        let pattern = node.get(Field::Pattern).unwrap_or(node);
        node.all(Field::Decorator).for_each(|it| _ = self.visit(it));
        let mut value = match node.get(Field::Type) {
            Some(annotation) => self.declared(annotation),
            None if pattern.kind() == Kind::RestPattern => self.b.library("Array", &[context]),
            None => context,
        };
        if let Some(default) = node.get(Field::Value) {
            let default = self.expecting(default, value);
            if node.get(Field::Type).is_none() {
                value = self.or_default(value, default);
            }
        }
        if pattern.kind() == Kind::This {
            self.b.bind(THIS, value);
        }
        self.pattern(pattern, value, scope);
        let is_field = node.find(Kind::AccessibilityModifier).is_some()
            || node.has_keyword("readonly", pattern);
        if let Some(class) = self.class.filter(|_| is_field) {
            self.b
                .entry(Owner::Symbol(class), Name::of(pattern.text()), value);
        }
        value
    }

    /// The value of a parameter or a pattern with a default, which does not exclude other values.
    pub(super) fn or_default(&mut self, value: ExprId, default: ExprId) -> ExprId {
        let either = self.b.either(&[default, UNKNOWN]);
        self.b.add(Expr::Or(value, either))
    }

    /// An object literal whose functions are no symbols.
    pub(super) fn record(&mut self, object: Node<'t>, expected: ExprId) -> ExprId {
        let members = object.children().map(|it| self.property(it, expected));
        let members: Vec<_> = members.collect();
        self.b.record(&members)
    }

    fn expected_member(&mut self, expected: ExprId, key: Node) -> ExprId {
        if expected == UNKNOWN {
            UNKNOWN
        } else {
            self.b.add(Expr::Member(expected, Name::of(unquoted(key))))
        }
    }

    /// The item of a record for a property of an object literal of the type `expected`.
    fn property(&mut self, property: Node<'t>, expected: ExprId) -> ExprId {
        if property.kind() == Kind::SpreadElement {
            return self.value(property.first());
        }
        let (key, content) = key_and_content(property);
        self.walk(key);
        let wanted = self.expected_member(expected, key);
        let value = if content.kind() != Kind::MethodDefinition {
            self.expecting(content, wanted)
        } else if property.has_keyword("get", key) {
            let getter = self.function(content, None, None, UNKNOWN);
            self.b.result(getter)
        } else {
            self.function(content, None, None, wanted)
        };
        self.b.named(unquoted(key), value)
    }

    /// Makes the properties of an object literal members of `owner`, and returns its value.
    pub(super) fn object(
        &mut self,
        object: Node<'t>,
        owner: Owner,
        this: ExprId,
        expected: ExprId,
    ) -> ExprId {
        let kind = if owner == Owner::Exports {
            SymbolKind::Function
        } else {
            SymbolKind::Method
        };
        let mut members = Vec::new();
        for property in object.children() {
            let (key, content) = key_and_content(property);
            let member = if is_function(content) || content.kind() == Kind::MethodDefinition {
                let definition =
                    Definition::new(unquoted(key), kind, property, content.get(Field::Body));
                let this = (content.kind() != Kind::ArrowFunction)
                    .then(|| self.b.via(How::Receiver, this));
                let (outer_class, wanted) =
                    (self.class.take(), self.expected_member(expected, key));
                let mut value = self.named_function(definition, content, this, wanted);
                self.class = outer_class;
                if wanted != UNKNOWN {
                    let outer = self.b.enter_symbol(self.b.defined(value));
                    self.b.refer(UseKind::Implements, wanted, key.start());
                    self.b.leave(outer);
                }
                if property.has_keyword("get", key) {
                    value = self.b.result(value);
                }
                self.b.named(unquoted(key), value)
            } else {
                self.property(property, expected)
            };
            if key.is_leaf() || key.kind() == Kind::String {
                self.b.entry(owner, Name::of(unquoted(key)), member);
            }
            members.push(member);
        }
        self.b.record(&members)
    }
}
