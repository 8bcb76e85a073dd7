//! Rust: items.

use super::calls::DISPLAY;
use super::paths::{SELF_TYPE, associated, last_name};
use super::{Rust, field_name};
use crate::languages::SymbolKind;
use crate::languages::builder::{Definition, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Locator, Name, Owner, Space, SymbolId, UseKind};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

/// The header of an `impl` block.
#[derive(Clone, Copy)]
struct Impl<'t> {
    /// An instance of the type.
    target: ExprId,
    label: &'t str,
    owner: Owner,
    interface: Option<(ExprId, Node<'t>)>,
}

impl<'t> Rust<'_, 't> {
    pub(super) fn item(&mut self, node: Node<'t>) -> Option<()> {
        match node.kind() {
            Kind::FunctionItem | Kind::FunctionSignatureItem => {
                let (symbol, _) = self.define(node, SymbolKind::Function, &[Space::Value])?;
                self.function(node, symbol);
            }
            Kind::ConstItem | Kind::StaticItem => {
                let kind = if node.kind() == Kind::ConstItem {
                    SymbolKind::Constant
                } else {
                    SymbolKind::Variable
                };
                let (symbol, _) = self.define(node, kind, &[Space::Value])?;
                self.typed_item(node, symbol);
            }
            Kind::TypeItem => {
                let (symbol, _) = self.define(node, SymbolKind::Type, &[Space::Type])?;
                self.typed_item(node, symbol);
            }
            Kind::StructItem | Kind::UnionItem | Kind::EnumItem => self.data_type(node)?,
            Kind::TraitItem => self.interface(node)?,
            Kind::ImplItem => self.implementation(node)?,
            Kind::ModItem => self.module(node)?,
            Kind::UseDeclaration => self.import(node, node.get(Field::Argument)?, None)?,
            Kind::ExternCrateDeclaration => {
                let (name, alias) = (node.get(Field::Name)?, node.get(Field::Alias)?);
                let value = self.segment(None, name, Space::Type);
                self.bind_item(node, Name::of(alias.text()).to(Space::Type), value);
            }
            Kind::MacroDefinition => {
                let name = node.get(Field::Name)?;
                let signature = node.source(node.start()..name.end());
                let definition = Definition::new(name.text(), SymbolKind::Macro, node, None);
                let (symbol, value) = self.b.define(Definition {
                    signature,
                    ..definition
                });
                self.rules(node, symbol);
                let name = Name::of(name.text()).to(Space::Macro);
                self.b.bind(name, value);
                if self.b.is_top_level() {
                    self.b.entry(Owner::Crate, name, value);
                }
            }
            _ => self.walk(node),
        }
        Some(())
    }

    fn define(
        &mut self,
        node: Node<'t>,
        kind: SymbolKind,
        spaces: &[Space],
    ) -> Option<(SymbolId, ExprId)> {
        let definition = definition(node, kind)?;
        let name = Name::of(definition.name);
        let (symbol, value) = self.b.define(definition);
        for &space in spaces {
            self.bind_item(node, name.to(space), value);
        }
        Some((symbol, value))
    }

    fn function(&mut self, node: Node<'t>, symbol: SymbolId) {
        let outer = self.b.enter_symbol(Some(symbol));
        let generics = self.generics(node);
        let mut result = self.declared(node.get(Field::ReturnType));
        let modifiers = node.find(Kind::FunctionModifiers);
        if modifiers.is_some_and(|it| it.text().contains("async")) {
            result = self.b.library("Future", &[result]);
        }
        self.b.enter(ScopeKind::Function);
        let parameters = self.parameters(node, UNKNOWN);
        let signature = self.b.function(&generics, &parameters, result);
        self.b.signature(symbol, signature);
        self.value(node.get(Field::Body));
        self.b.leave(outer);
    }

    /// A constant, a static or an alias.
    fn typed_item(&mut self, node: Node<'t>, symbol: SymbolId) {
        let outer = self.b.enter_symbol(Some(symbol));
        let generics = self.generics(node);
        self.b.generics(symbol, &generics);
        let value = self.declared(node.get(Field::Type));
        self.b.entry(Owner::Symbol(symbol), Name::VALUE, value);
        self.value(node.get(Field::Value));
        self.b.leave(outer);
    }

    fn data_type(&mut self, node: Node<'t>) -> Option<()> {
        let body = node.get(Field::Body);
        let kind = if node.kind() == Kind::EnumItem {
            SymbolKind::Enum
        } else {
            SymbolKind::Struct
        };
        let is_value = body.is_none_or(|body| body.kind() == Kind::OrderedFieldDeclarationList);
        let spaces = [Space::Type, Space::Value];
        let (symbol, value) = self.define(node, kind, &spaces[..1 + usize::from(is_value)])?;
        let outer = self.b.enter_symbol(Some(symbol));
        let generics = self.generics(node);
        self.b.generics(symbol, &generics);
        let own = self.b.instance(value, &generics);
        self.b.bind(SELF_TYPE, own);
        self.fields(symbol, body, "");
        for variant in node
            .inside(Field::Body)
            .filter(|at| at.kind() == Kind::EnumVariant)
        {
            let name = variant.get(Field::Name).map_or("", Node::text);
            // A variant stands for its enum: both construct it, and both have its methods.
            for space in spaces {
                self.b
                    .entry(Owner::Symbol(symbol), Name::of(name).to(space), value);
            }
            self.value(variant.get(Field::Value));
            self.fields(symbol, variant.get(Field::Body), &format!("{name}."));
        }
        self.b.leave(outer);
        Some(())
    }

    fn fields(&mut self, owner: SymbolId, list: Option<Node<'t>>, prefix: &str) {
        let attributes = list.into_iter().flat_map(Node::children);
        for attribute in attributes.filter(|at| at.kind() == Kind::AttributeItem) {
            self.attribute(attribute);
        }
        let is_field = |at: &Node| at.kind() == Kind::FieldDeclaration || at.field() == Field::Type;
        for (index, field) in list
            .into_iter()
            .flat_map(Node::children)
            .filter(is_field)
            .enumerate()
        {
            let (name, content) = match field.get(Field::Name) {
                Some(name) if field.kind() == Kind::FieldDeclaration => {
                    (format!("{prefix}{}", name.text()), field.get(Field::Type))
                }
                _ => (format!("{prefix}{index}"), Some(field)),
            };
            let value = self.declared(content);
            self.b.entry(Owner::Symbol(owner), field_name(&name), value);
        }
    }

    fn interface(&mut self, node: Node<'t>) -> Option<()> {
        let (symbol, value) = self.define(node, SymbolKind::Interface, &[Space::Type])?;
        let outer = self.b.enter_symbol(Some(symbol));
        let mut generics = self.generics(node);
        let own = self.b.receiver(value);
        self.b.bind(SELF_TYPE, own);
        // An associated type is one more type parameter, which is given by name.
        for item in node.inside(Field::Body) {
            if let (Kind::AssociatedType, Some(name)) = (item.kind(), item.get(Field::Name)) {
                let bounds = self.bounds(item);
                let variable = Expr::Variable(Name::of(name.text()), self.b.union(&bounds));
                let variable = self.b.add(variable);
                self.b.bind(associated(name), variable);
                generics.push(variable);
            }
        }
        self.b.generics(symbol, &generics);
        for bound in node
            .inside(Field::Bounds)
            .filter(|&bound| last_name(bound).is_some())
        {
            let (base, arguments) = self.applied_trait(bound);
            let arguments = self.b.list(&arguments);
            self.b.extends(symbol, base, arguments, bound.start());
        }
        for item in node.inside(Field::Body) {
            if !is_function(item) {
                self.walk_member(item);
                continue;
            }
            let Some(definition) = definition(item, SymbolKind::Method) else {
                continue;
            };
            let name = Name::of(definition.name);
            let (method, value) = self.b.define(definition);
            self.b.entry(Owner::Symbol(symbol), name, value);
            self.b.entry(Owner::Crate, name.to(Space::Listed), UNKNOWN);
            self.function(item, method);
        }
        self.b.leave(outer);
        Some(())
    }

    /// A trait and its type arguments.
    fn applied_trait(&mut self, node: Node<'t>) -> (ExprId, Vec<ExprId>) {
        let generic = node
            .get(Field::Type)
            .filter(|_| node.kind() == Kind::GenericType);
        let base = self.path(generic.unwrap_or(node), Space::Type);
        (base, self.type_arguments(node))
    }

    fn implementation(&mut self, node: Node<'t>) -> Option<()> {
        let target = node.get(Field::Type)?;
        let label = last_name(target).map_or("impl", Node::text);
        let outer = self.b.enter(ScopeKind::Block);
        self.generics(node);
        let class = match last_name(target) {
            Some(name) => {
                let class = self.path(target, Space::Type);
                self.b.retract(name);
                class
            }
            None => self.declared(Some(target)),
        };
        let interface = node
            .get(Field::Trait)
            .map(|path| (self.applied_trait(path), path));
        let header = Impl {
            target: self.b.instance(class, &[]),
            label,
            owner: Owner::Impls(Name::of(self.b.original(label))),
            interface: interface.as_ref().map(|&((base, _), path)| (base, path)),
        };
        self.b.enter(ScopeKind::Block);
        self.b.bind_from(SELF_TYPE, class, target.end());
        let mut types = self.associated_types(header, node);
        if let Some(((interface, mut arguments), path)) = interface {
            arguments.append(&mut types);
            let instance = self.b.instance(interface, &arguments);
            self.impl_entry(header, Name::BASES, instance);
            let block = self.b.enter_symbol(self.b.type_named(label));
            self.b.refer(UseKind::Implements, interface, path.start());
            self.b.leave(block);
        }
        for item in node.inside(Field::Body) {
            self.impl_item(header, item);
        }
        self.b.leave(outer);
        Some(())
    }

    /// Binds the associated types of an `impl`, and returns them as arguments for its trait.
    fn associated_types(&mut self, header: Impl, node: Node<'t>) -> Vec<ExprId> {
        let mut types = Vec::new();
        for item in node.inside(Field::Body) {
            if let (Kind::TypeItem, Some(name)) = (item.kind(), item.get(Field::Name)) {
                let value = self.declared(item.get(Field::Type));
                self.b.bind(associated(name), value);
                types.push(self.b.named(name.text(), value));
                if name.text() == "Target" {
                    self.impl_entry(header, Name::DEREF, value);
                }
            }
        }
        types
    }

    /// Records the uses of an item of a trait or an `impl` that is no symbol.
    fn walk_member(&mut self, item: Node<'t>) {
        if item.get(Field::Name).is_some() {
            self.walk(item);
        } else {
            self.visit(item);
        }
    }

    fn impl_entry(&mut self, header: Impl, name: Name, item: ExprId) {
        let value = self.b.add(Expr::Impl(header.target, item));
        self.b.entry(header.owner, name, value);
    }

    fn impl_item(&mut self, header: Impl<'t>, item: Node<'t>) -> Option<()> {
        if item.kind() != Kind::ConstItem && !is_function(item) {
            self.walk_member(item);
        }
        let name = item.get(Field::Name)?;
        let kind = match item.kind() {
            Kind::ConstItem => SymbolKind::Constant,
            _ => is_function(item).then_some(SymbolKind::Method)?,
        };
        let (symbol, value) = self.b.define(Definition {
            receiver: Some(header.label),
            variant: header.interface.map(|(_, path)| path.text()),
            ..definition(item, kind)?
        });
        let space = if header.interface.is_some() {
            Space::Type
        } else {
            Space::Value
        };
        self.impl_entry(header, Name::of(name.text()).to(space), value);
        if let Some((interface, path)) = header.interface {
            if last_name(path).map(Node::text) == Some("Display") {
                self.impl_entry(header, DISPLAY, value);
            }
            let declared = self.b.add(Expr::Path(interface, Name::of(name.text())));
            let block = self.b.enter_symbol(Some(symbol));
            self.b.refer(UseKind::Implements, declared, name.start());
            self.b.leave(block);
        }
        match kind {
            SymbolKind::Method => self.function(item, symbol),
            _ => self.typed_item(item, symbol),
        }
        Some(())
    }

    fn module(&mut self, node: Node<'t>) -> Option<()> {
        let name = node.get(Field::Name)?.text();
        let parent = self.b.add(Expr::Module(self.module));
        let Some(body) = node.get(Field::Body) else {
            let (locator, path) = match path_attribute(node) {
                Some(path) => (Locator::File, path),
                None => (Locator::RustModule, name.trim_start_matches("r#")),
            };
            let path = self.b.intern(&format!("{}{path}", self.module_path));
            let value = self.b.add(Expr::Locate(locator, path));
            self.bind_item(node, Name::of(name).to(Space::Type), value);
            self.b
                .entry(Owner::Child(locator, path), Name::PARENT, parent);
            return Some(());
        };
        let (symbol, _) = self.define(node, SymbolKind::Module, &[])?;
        let value = self.b.add(Expr::Module(Some(symbol)));
        self.bind_item(node, Name::of(name).to(Space::Type), value);
        self.b.entry(Owner::Symbol(symbol), Name::PARENT, parent);

        let outer = self.b.enter_symbol(Some(symbol));
        self.b.enter(ScopeKind::Module(Some(symbol)));
        let (outer_module, length) = (self.module.replace(symbol), self.module_path.len());
        self.module_path.extend([name, "/"]);
        self.walk(body);
        self.module_path.truncate(length);
        self.module = outer_module;
        self.b.leave(outer);
        Some(())
    }
}

fn definition(node: Node, kind: SymbolKind) -> Option<Definition> {
    let body = node.get(Field::Body).or(node.get(Field::Value));
    let body = body.filter(|body| body.kind() != Kind::OrderedFieldDeclarationList);
    Some(Definition::new(
        node.get(Field::Name)?.text(),
        kind,
        node,
        body,
    ))
}

fn is_function(item: Node) -> bool {
    matches!(
        item.kind(),
        Kind::FunctionItem | Kind::FunctionSignatureItem
    )
}

/// The file that `#[path = "…"]` names.
fn path_attribute(item: Node<'_>) -> Option<&str> {
    let above = item
        .preceding()
        .take_while(|at| at.kind() == Kind::AttributeItem || at.is_comment());
    let mut attributes = above.filter_map(|at| at.find(Kind::Attribute));
    let attribute = attributes.find(|at| at.first().is_some_and(|name| name.text() == "path"))?;
    Some(attribute.get(Field::Value)?.text().trim_matches('"'))
}
