//! TypeScript and JavaScript: functions, classes, interfaces and namespaces.

use super::{SUPER, Script, THIS, is_function, unquoted};
use crate::languages::SymbolKind;
use crate::languages::builder::{Definition, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner, Space, SymbolId};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::{ScopeId, ScopeKind};
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;
use crate::resolve::How;

/// A signature that the next declaration of the same name continues.
fn is_overload(node: Node, whole: Node) -> bool {
    let name = |node: Node<'_>| node.get(Field::Name).map(|name| Name::of(name.text()));
    let next = whole
        .following()
        .map(|next| next.get(Field::Declaration).unwrap_or(next));
    let next = next.map(|next| {
        next.first()
            .filter(|_| next.kind() == Kind::AmbientDeclaration)
            .unwrap_or(next)
    });
    node.get(Field::Body).is_none()
        && next
            .is_some_and(|next| next.get(Field::Parameters).is_some() && name(next) == name(node))
}

impl<'t> Script<'_, 't> {
    pub(super) fn declaration(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<()> {
        let name = || node.get(Field::Name).map(Node::text);
        let value = match node.kind() {
            Kind::FunctionSignature if is_overload(node, whole) => return None,
            Kind::FunctionDeclaration
            | Kind::GeneratorFunctionDeclaration
            | Kind::FunctionSignature => {
                let value = self.named_function(
                    Definition::new(name()?, SymbolKind::Function, whole, node.get(Field::Body)),
                    node,
                    None,
                );
                self.b.bind(Name::of(name()?), value);
                return Some(());
            }
            Kind::InterfaceDeclaration | Kind::TypeAliasDeclaration => {
                return self.interface(node, whole);
            }
            Kind::AmbientDeclaration => return self.statement(node.first()?, whole),
            Kind::ClassDeclaration | Kind::AbstractClassDeclaration => {
                self.class(node, whole, name()?)?
            }
            Kind::EnumDeclaration => {
                self.b
                    .define(Definition::new(
                        name()?,
                        SymbolKind::Enum,
                        whole,
                        node.get(Field::Body),
                    ))
                    .1
            }
            Kind::InternalModule | Kind::Module => self.namespace(node, whole)?,
            _ => {
                self.walk(node);
                return Some(());
            }
        };
        self.bind_value_and_type(self.b.scope(), name()?, value);
        Some(())
    }

    pub(super) fn bind_value_and_type(&mut self, scope: ScopeId, name: &str, value: ExprId) {
        self.b.bind_in(scope, Name::of(name), value, 0);
        let is_function = self.b.defined_kind(value) == Some(SymbolKind::Function);
        if !is_function {
            self.b
                .bind_in(scope, Name::of(name).to(Space::Type), value, 0);
        }
    }

    /// Defines a function or class expression under the name that it is assigned to.
    pub(super) fn named_value(
        &mut self,
        name: &'t str,
        node: Node<'t>,
        whole: Node<'t>,
    ) -> Option<ExprId> {
        if node.kind() == Kind::Class {
            return self.class(node, whole, name);
        }
        is_function(node).then(|| {
            self.named_function(
                Definition::new(name, SymbolKind::Function, whole, node.get(Field::Body)),
                node,
                None,
            )
        })
    }

    pub(super) fn named_function(
        &mut self,
        mut definition: Definition<'t>,
        node: Node<'t>,
        this: Option<ExprId>,
    ) -> ExprId {
        definition.signature = definition.signature.trim_end().trim_end_matches("=>");
        let (symbol, value) = self.b.define(definition);
        self.function(node, Some(symbol), this);
        value
    }

    /// `this` is the receiver of a method.
    pub(super) fn function(
        &mut self,
        node: Node<'t>,
        symbol: Option<SymbolId>,
        this: Option<ExprId>,
    ) {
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
        if let (Some(symbol), Some(annotation)) = (symbol, node.get(Field::ReturnType)) {
            let inner = self.b.enter(ScopeKind::Block);
            self.type_parameters(node, false);
            let result = self.declared(annotation);
            self.b.returns(symbol, result, false);
            self.b.leave(inner);
        }
        self.type_parameters(node, true);
        self.value(node.get(Field::ReturnType));
        for parameter in node
            .inside(Field::Parameters)
            .chain(node.get(Field::Parameter))
        {
            self.parameter(parameter);
        }
        self.value(node.get(Field::Body));
        self.b.leave(outer);
        self.class = outer_class;
    }

    fn parameter(&mut self, node: Node<'t>) -> Option<()> {
        let scope = Some(self.b.scope());
        if !matches!(
            node.kind(),
            Kind::RequiredParameter | Kind::OptionalParameter
        ) {
            self.pattern(node, UNKNOWN, scope);
            return Some(());
        }
        let pattern = node.get(Field::Pattern)?;
        node.all(Field::Decorator).for_each(|it| _ = self.visit(it));
        let value = node
            .get(Field::Type)
            .map_or(UNKNOWN, |annotation| self.declared(annotation));
        self.value(node.get(Field::Value));
        self.pattern(pattern, value, scope);
        if node.find(Kind::AccessibilityModifier).is_some() || node.has_keyword("readonly", pattern)
        {
            self.b
                .entry(Owner::Symbol(self.class?), Name::of(pattern.text()), value);
        }
        Some(())
    }

    pub(super) fn class(
        &mut self,
        node: Node<'t>,
        whole: Node<'t>,
        name: &'t str,
    ) -> Option<ExprId> {
        let body = node.get(Field::Body)?;
        let (class, value) =
            self.b
                .define(Definition::new(name, SymbolKind::Class, whole, Some(body)));
        let (outer, outer_class) = (self.b.enter_symbol(Some(class)), self.class.replace(class));
        let exported = whole
            .children()
            .filter(|_| whole.kind() == Kind::ExportStatement);
        for decorator in exported
            .chain(node.children())
            .filter(|at| at.kind() == Kind::Decorator)
        {
            self.visit(decorator);
        }
        self.b.enter(ScopeKind::Block);
        self.type_parameters(node, true);
        if let Some(own) = node.get(Field::Name).filter(|_| node.kind() == Kind::Class) {
            self.b.bind(Name::of(own.text()), value);
        }
        for clause in node
            .find(Kind::ClassHeritage)
            .into_iter()
            .flat_map(Node::children)
        {
            self.heritage(class, clause);
        }
        let (this, inherited) = (self.b.receiver(value), self.b.add(Expr::Super(value)));
        let inherited = self.b.via(How::Receiver, inherited);
        self.b.bind(THIS, this);
        self.b.bind(SUPER, inherited);
        for member in body.children() {
            self.member(class, member, this);
        }
        self.b.leave(outer);
        self.class = outer_class;
        Some(value)
    }

    fn heritage(&mut self, class: SymbolId, clause: Node<'t>) {
        if matches!(
            clause.kind(),
            Kind::ImplementsClause | Kind::ExtendsTypeClause
        ) {
            for base in clause.children() {
                self.mention_types(base);
                let value = self.type_name(base).unwrap_or(UNKNOWN);
                self.b.extends(class, value, base.start());
            }
        } else {
            let base = clause
                .get(Field::Value)
                .filter(|_| clause.kind() == Kind::ExtendsClause)
                .unwrap_or(clause);
            let value = self.visit(base);
            self.value(clause.get(Field::TypeArguments));
            self.b.extends(class, value, base.start());
        }
    }

    fn member(&mut self, class: SymbolId, node: Node<'t>, this: ExprId) -> Option<()> {
        let Some(name) = node.get(Field::Name).or(node.get(Field::Property)) else {
            if node.get(Field::Parameters).is_some() {
                self.function(node, None, None);
            } else {
                self.walk(node);
            }
            return None;
        };
        node.all(Field::Decorator).for_each(|it| _ = self.visit(it));
        if !name.is_leaf() {
            self.walk(name);
        }
        self.value(node.get(Field::Type));
        let initial = node.get(Field::Value);
        let function = match node.kind() {
            Kind::MethodSignature | Kind::AbstractMethodSignature if is_overload(node, node) => {
                return None;
            }
            Kind::MethodDefinition | Kind::MethodSignature | Kind::AbstractMethodSignature => {
                Some(node)
            }
            Kind::PublicFieldDefinition | Kind::FieldDefinition | Kind::PropertySignature => {
                initial.filter(|&initial| is_function(initial))
            }
            _ => return None,
        };
        let value = match function {
            Some(function) => self.method(class, node, name, function, this)?,
            None => {
                let assigned = initial.map_or(NOTHING, |initial| self.visit(initial));
                node.get(Field::Type)
                    .map_or(assigned, |annotation| self.declared(annotation))
            }
        };
        self.b
            .entry(Owner::Symbol(class), Name::of(unquoted(name)), value);
        Some(())
    }

    /// Returns what reading the member gives; a setter gives nothing.
    fn method(
        &mut self,
        class: SymbolId,
        node: Node<'t>,
        name: Node<'t>,
        function: Node<'t>,
        this: ExprId,
    ) -> Option<ExprId> {
        let mut definition = Definition::new(
            unquoted(name),
            SymbolKind::Method,
            node,
            function.get(Field::Body),
        );
        definition.signature = definition.signature.trim_end().trim_end_matches("=>");
        let (symbol, value) = self.b.define(definition);
        if name.text() != "constructor" {
            let (outer, class) = (
                self.b.enter_symbol(Some(symbol)),
                self.b.add(Expr::Def(class)),
            );
            self.b.overrides(class, name);
            self.b.leave(outer);
        }
        self.function(function, Some(symbol), Some(this));
        let is_getter = node.has_keyword("get", name);
        if !is_getter && !node.has_keyword("set", name) {
            return Some(value);
        }
        let role = if is_getter {
            Name::GETTER
        } else {
            Name::SETTER
        };
        let accessor = Name::of(unquoted(name)).role(role);
        self.b.entry(Owner::Symbol(class), accessor, value);
        is_getter.then(|| self.b.add(Expr::Call(value)))
    }

    /// Makes the properties of an object literal members of `owner`.
    pub(super) fn object(&mut self, object: Node<'t>, owner: Owner, this: ExprId) {
        let kind = if owner == Owner::Exports {
            SymbolKind::Function
        } else {
            SymbolKind::Method
        };
        for property in object.children() {
            let key = property
                .get(Field::Key)
                .or(property.get(Field::Name))
                .unwrap_or(property);
            let content = property
                .get(Field::Value)
                .filter(|_| property.kind() == Kind::Pair)
                .unwrap_or(property);
            let value = if is_function(content) || content.kind() == Kind::MethodDefinition {
                let definition =
                    Definition::new(unquoted(key), kind, property, content.get(Field::Body));
                let this = (content.kind() != Kind::ArrowFunction)
                    .then(|| self.b.via(How::Receiver, this));
                let outer_class = self.class.take();
                let function = self.named_function(definition, content, this);
                self.class = outer_class;
                if property.has_keyword("get", key) {
                    self.b.add(Expr::Call(function))
                } else {
                    function
                }
            } else {
                self.visit(content)
            };
            if key.is_leaf() || key.kind() == Kind::String {
                self.b.entry(owner, Name::of(unquoted(key)), value);
            }
        }
    }

    fn interface(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<()> {
        let name = node.get(Field::Name)?.text();
        let aliased = node.get(Field::Value);
        let body = node
            .get(Field::Body)
            .or(aliased.filter(|at| at.kind() == Kind::ObjectType));
        let kind = if aliased.is_some() {
            SymbolKind::Type
        } else {
            SymbolKind::Interface
        };
        let (symbol, value) = self.b.define(Definition::new(name, kind, whole, body));
        self.b.bind(Name::of(name).to(Space::Type), value);
        let outer = self.b.enter_symbol(Some(symbol));
        self.b.enter(ScopeKind::Block);
        self.type_parameters(node, true);
        if let Some(clause) = node.find(Kind::ExtendsTypeClause) {
            self.heritage(symbol, clause);
        }
        if let (Some(aliased), None) = (aliased, body) {
            let instance = self.declared(aliased);
            self.b.entry(Owner::Symbol(symbol), Name::VALUE, instance);
        }
        for member in body.into_iter().flat_map(Node::children) {
            self.member(symbol, member, UNKNOWN);
        }
        self.b.leave(outer);
        Some(())
    }

    fn namespace(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<ExprId> {
        let body = node.get(Field::Body)?;
        let name = unquoted(node.get(Field::Name)?);
        let (symbol, value) =
            self.b
                .define(Definition::new(name, SymbolKind::Module, whole, Some(body)));
        let outer = self.b.enter_symbol(Some(symbol));
        self.b.enter(ScopeKind::Function);
        let outer_exports = std::mem::replace(&mut self.exports, Owner::Symbol(symbol));
        self.walk(body);
        self.exports = outer_exports;
        self.b.leave(outer);
        Some(value)
    }
}
