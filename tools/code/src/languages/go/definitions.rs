//! Go: definitions.

use super::Go;
use crate::languages::SymbolKind;
use crate::languages::builder::{Definition, EMPTY, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

impl<'t> Go<'_, 't> {
    /// The whole declaration if `item` is its only one, so that the keyword and comment belong to it.
    fn whole(&mut self, item: Node<'t>) -> Node<'t> {
        self.declaration.take().unwrap_or(item)
    }

    pub(super) fn variables(&mut self, node: Node<'t>) {
        let whole = self.whole(node);
        let kind = if node.kind() == Kind::ConstSpec {
            SymbolKind::Constant
        } else {
            SymbolKind::Variable
        };
        let body = node.get(Field::Value);
        let mut values = node.inside(Field::Value);
        for name in node.all(Field::Name) {
            let is_symbol = self.b.is_top_level() && name.text() != "_";
            let symbol = is_symbol.then(|| {
                self.b
                    .variable(Definition::new(name.text(), kind, whole, body))
            });
            let outer = self.b.enter_symbol(symbol);
            let assigned = self.value(values.next());
            let declared = node.get(Field::Type);
            let value = declared.map_or(assigned, |_| self.declared(declared));
            self.b.leave(outer);
            match symbol {
                Some(symbol) => self.b.entry(Owner::Symbol(symbol), Name::VALUE, value),
                None if self.b.is_top_level() => {}
                None => self.b.bind_from(Name::of(name.text()), value, node.end()),
            }
        }
    }

    pub(super) fn type_definition(&mut self, node: Node<'t>) -> Option<()> {
        let whole = self.whole(node);
        let (name, content) = (node.get(Field::Name)?, node.get(Field::Type)?);
        let kind = match content.kind() {
            Kind::StructType => SymbolKind::Struct,
            Kind::InterfaceType => SymbolKind::Interface,
            _ => SymbolKind::Type,
        };
        let mut definition = Definition::new(name.text(), kind, whole, None);
        if kind != SymbolKind::Type {
            definition.signature = definition.signature.split('{').next()?;
        }
        let (symbol, value) = self.b.define(definition);
        self.b.bind(Name::of(name.text()), value);
        let outer = self.b.enter_symbol(Some(symbol));
        self.b.enter(ScopeKind::Block);
        let generics = self.type_parameters(node);
        self.b.generics(symbol, &generics);
        match kind {
            SymbolKind::Struct => content
                .children()
                .flat_map(Node::children)
                .for_each(|field| _ = self.field(symbol, field)),
            SymbolKind::Interface => content
                .children()
                .for_each(|item| _ = self.interface_item(symbol, item)),
            _ if node.kind() == Kind::TypeAlias => {
                let instance = self.declared(Some(content));
                self.b.entry(Owner::Symbol(symbol), Name::VALUE, instance);
            }
            // A named slice, map or function can be used like one.
            _ if self.named_type(content).is_none() => {
                let underlying = self.declared(Some(content));
                self.b.entry(Owner::Symbol(symbol), Name::BASES, underlying);
            }
            _ => _ = self.visit(content),
        }
        self.b.leave(outer);
        Some(())
    }

    fn field(&mut self, owner: SymbolId, field: Node<'t>) -> Option<()> {
        let content = field
            .get(Field::Type)
            .filter(|_| field.kind() == Kind::FieldDeclaration)?;
        let value = self.declared(Some(content));
        for name in field.all(Field::Name) {
            self.b
                .entry(Owner::Symbol(owner), Name::of(name.text()), value);
        }
        if field.get(Field::Name).is_none() {
            let (embedded, name) = self.named_type(content)?;
            self.b
                .entry(Owner::Symbol(owner), Name::of(name.text()), value);
            self.b.extends(owner, embedded, EMPTY, name.start());
        }
        Some(())
    }

    fn interface_item(&mut self, owner: SymbolId, item: Node<'t>) -> Option<()> {
        if item.kind() == Kind::MethodElem {
            let name = item.get(Field::Name)?.text();
            let (symbol, value) =
                self.b
                    .define(Definition::new(name, SymbolKind::Method, item, None));
            self.b.entry(Owner::Symbol(owner), Name::of(name), value);
            let outer = self.b.enter_symbol(Some(symbol));
            let signature = self.signature_and_body(item);
            self.b.signature(symbol, signature);
            self.b.leave(outer);
        } else if item.kind() == Kind::TypeElem && item.children().count() == 1 {
            let (embedded, name) = self.named_type(item.first()?)?;
            self.b.extends(owner, embedded, EMPTY, name.start());
        } else {
            self.walk(item);
        }
        Some(())
    }

    pub(super) fn function(&mut self, node: Node<'t>) -> Option<()> {
        let name = node.get(Field::Name)?.text();
        let receiver = node.inside(Field::Receiver).next();
        let class = receiver.and_then(|receiver| self.named_type(receiver.get(Field::Type)?));
        if let Some((_, name)) = class {
            self.b.retract(name);
        }
        let kind = if class.is_some() {
            SymbolKind::Method
        } else {
            SymbolKind::Function
        };
        let (symbol, value) = self.b.define(Definition {
            receiver: class.map(|(_, name)| name.text()),
            ..Definition::new(name, kind, node, node.get(Field::Body))
        });
        let owner = class.map_or(Owner::Module, |(_, name)| {
            Owner::Named(Name::of(name.text()))
        });
        self.b.entry(owner, Name::of(name), value);
        let outer = self.b.enter_symbol(Some(symbol));
        self.b.enter(ScopeKind::Block);
        if let (Some((class, _)), Some(name)) = (class, receiver.and_then(|at| at.get(Field::Name)))
        {
            let value = self.b.receiver(class);
            self.b.bind_from(Name::of(name.text()), value, name.end());
        }
        // The receiver names the type parameters again, usually as the type does.
        let applied = receiver
            .and_then(|it| it.get(Field::Type))
            .map(|it| match it.kind() {
                Kind::PointerType => it.first().unwrap_or(it),
                _ => it,
            });
        for name in applied
            .into_iter()
            .flat_map(|it| it.inside(Field::TypeArguments))
        {
            self.type_variable(name, UNKNOWN);
        }
        let signature = self.signature_and_body(node);
        self.b.signature(symbol, signature);
        self.b.leave(outer);
        Some(())
    }

    fn type_variable(&mut self, name: Node, bound: ExprId) -> ExprId {
        let variable = self.b.add(Expr::Variable(Name::of(name.text()), bound));
        self.b.bind(Name::of(name.text()), variable);
        variable
    }

    fn type_parameters(&mut self, node: Node<'t>) -> Vec<ExprId> {
        let mut variables = Vec::new();
        for group in node.inside(Field::TypeParameters) {
            self.value(group.get(Field::Type));
            let bounds: Vec<_> = group.inside(Field::Type).collect();
            let bound = match bounds[..] {
                [only] => self.instance(only).unwrap_or(UNKNOWN),
                _ => UNKNOWN,
            };
            variables.extend(
                group
                    .all(Field::Name)
                    .map(|it| self.type_variable(it, bound)),
            );
        }
        variables
    }

    /// Binds the names in a list of parameters or results from byte `from` on, and returns the types.
    fn parameters(&mut self, list: Option<Node<'t>>, from: u32) -> Vec<ExprId> {
        let mut types = Vec::new();
        for group in list.into_iter().flat_map(Node::children) {
            let mut value = self.declared(group.get(Field::Type));
            if group.kind() == Kind::VariadicParameterDeclaration {
                let slice = self.b.library("slice", &[value]);
                value = self.b.add(Expr::Rest(slice));
            }
            for name in group.all(Field::Name) {
                self.b.bind_from(Name::of(name.text()), value, from);
            }
            types.extend(std::iter::repeat_n(
                value,
                group.all(Field::Name).count().max(1),
            ));
        }
        types
    }

    /// Returns the type of the function.
    pub(super) fn signature_and_body(&mut self, node: Node<'t>) -> ExprId {
        let outer = self.b.enter(ScopeKind::Function);
        let generics = self.type_parameters(node);
        let body = node.get(Field::Body);
        let from = body.map_or(node.end(), Node::start);
        let parameters = self.parameters(node.get(Field::Parameters), from);
        let result = match node.get(Field::Result) {
            Some(list) if list.kind() == Kind::ParameterList => {
                match &self.parameters(Some(list), from)[..] {
                    &[only] => only,
                    results => self.b.tuple(results),
                }
            }
            single => self.declared(single),
        };
        self.value(body);
        self.b.leave(outer);
        self.b.function(&generics, &parameters, result)
    }

    /// The type behind pointers and type arguments, and its last name.
    pub(super) fn named_type(&mut self, node: Node<'t>) -> Option<(ExprId, Node<'t>)> {
        match node.kind() {
            Kind::PointerType | Kind::ParenthesizedType | Kind::GenericType => {
                self.named_type(node.first()?)
            }
            Kind::TypeIdentifier | Kind::Identifier if !matches!(node.text(), "any" | "error") => {
                Some((self.b.name(node), node))
            }
            Kind::QualifiedType => Some((self.visit(node), node.get(Field::Name)?)),
            _ => None,
        }
    }

    pub(super) fn declared(&mut self, node: Option<Node<'t>>) -> ExprId {
        self.value(node);
        node.and_then(|node| self.instance(node))
            .map_or(UNKNOWN, |value| self.b.declared(value))
    }

    pub(super) fn instance(&mut self, node: Node<'t>) -> Option<ExprId> {
        let mut part = |field| {
            node.get(field)
                .and_then(|it| self.instance(it))
                .unwrap_or(UNKNOWN)
        };
        let (class, arguments) = match node.kind() {
            Kind::SliceType | Kind::ArrayType => ("slice", vec![part(Field::Element)]),
            Kind::ChannelType => ("channel", vec![part(Field::Value)]),
            Kind::MapType => ("mapping", vec![part(Field::Key), part(Field::Value)]),
            Kind::FunctionType => return Some(self.function_type(node)),
            Kind::PointerType | Kind::ParenthesizedType | Kind::TypeElem => {
                return self.instance(node.first()?);
            }
            _ => {
                let (class, _) = self.named_type(node)?;
                let arguments = node.inside(Field::TypeArguments);
                let arguments =
                    Vec::from_iter(arguments.map(|it| self.instance(it).unwrap_or(UNKNOWN)));
                return Some(self.b.instance(class, &arguments));
            }
        };
        Some(self.b.library(class, &arguments))
    }

    /// Only the result of a function type matters, because function literals declare their parameters.
    fn function_type(&mut self, node: Node<'t>) -> ExprId {
        let results: Vec<_> = match node.get(Field::Result) {
            Some(list) if list.kind() == Kind::ParameterList => list
                .children()
                .filter_map(|it| it.get(Field::Type))
                .collect(),
            single => single.into_iter().collect(),
        };
        let results = Vec::from_iter(
            results
                .into_iter()
                .map(|it| self.instance(it).unwrap_or(UNKNOWN)),
        );
        let result = match results[..] {
            [only] => only,
            _ => self.b.tuple(&results),
        };
        self.b.function(&[], &[], result)
    }
}
