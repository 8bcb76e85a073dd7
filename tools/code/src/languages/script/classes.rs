//! TypeScript and JavaScript: declarations, classes, interfaces and namespaces.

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
            Kind::FunctionSignature if is_overload(node, whole) => return self.overload(node),
            Kind::FunctionDeclaration
            | Kind::GeneratorFunctionDeclaration
            | Kind::FunctionSignature => {
                let value = self.named_function(
                    Definition::new(name()?, SymbolKind::Function, whole, node.get(Field::Body)),
                    node,
                    None,
                    UNKNOWN,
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
        let generics = self.type_parameters(node);
        self.b.generics(class, &generics);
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
        self.members(class, body, this);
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
                let arguments = self.type_arguments(base);
                if matches!(base.get(Field::Name).map(Node::text), Some("Pick" | "Omit")) {
                    // The type has members of its argument, but overrides none of them.
                    let instance = self.annotated(base);
                    let members = self.b.record(&[instance]);
                    self.b.entry(Owner::Symbol(class), Name::BASES, members);
                    continue;
                }
                self.b.extends(class, value, arguments, base.start());
            }
        } else {
            let base = clause
                .get(Field::Value)
                .filter(|_| clause.kind() == Kind::ExtendsClause)
                .unwrap_or(clause);
            let value = self.visit(base);
            let arguments = self.type_arguments(clause);
            self.b.extends(class, value, arguments, base.start());
        }
    }

    fn members(&mut self, class: SymbolId, body: Node<'t>, this: ExprId) {
        for (name, value) in self.special_members(body) {
            self.b.entry(Owner::Symbol(class), name, value);
        }
        for member in body.children() {
            self.member(class, member, this);
        }
    }

    fn member(&mut self, class: SymbolId, node: Node<'t>, this: ExprId) -> Option<()> {
        if matches!(
            node.kind(),
            Kind::CallSignature | Kind::ConstructSignature | Kind::IndexSignature
        ) {
            self.mention_types(node);
            return None;
        }
        let Some(name) = node.get(Field::Name).or(node.get(Field::Property)) else {
            self.visit(node);
            return None;
        };
        node.all(Field::Decorator).for_each(|it| _ = self.visit(it));
        if !name.is_leaf() {
            self.walk(name);
        }
        let declared = node
            .get(Field::Type)
            .map(|annotation| self.declared(annotation));
        let expected = declared.unwrap_or(UNKNOWN);
        let initial = node.get(Field::Value);
        let function = match node.kind() {
            Kind::MethodSignature | Kind::AbstractMethodSignature if is_overload(node, node) => {
                return self.overload(node);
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
            Some(function) => self.method(class, node, function, this, expected)?,
            None => {
                let assigned = initial.map_or(NOTHING, |it| self.expecting(it, expected));
                declared.unwrap_or(assigned)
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
        function: Node<'t>,
        this: ExprId,
        expected: ExprId,
    ) -> Option<ExprId> {
        let name = node.get(Field::Name).or(node.get(Field::Property))?;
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
        self.function(function, Some(symbol), Some(this), expected);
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
        is_getter.then(|| self.b.result(value))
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
        let generics = self.type_parameters(node);
        self.b.generics(symbol, &generics);
        let this = self.b.receiver(value);
        self.b.bind(THIS, this);
        if let Some(clause) = node.find(Kind::ExtendsTypeClause) {
            self.heritage(symbol, clause);
        }
        if let (Some(aliased), None) = (aliased, body) {
            let instance = self.declared(aliased);
            self.b.entry(Owner::Symbol(symbol), Name::VALUE, instance);
        }
        if let Some(body) = body {
            self.members(symbol, body, this);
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
