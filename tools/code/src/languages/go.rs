//! Go.

use rustc_hash::FxHashSet;

use super::builder::{Builder, Definition, FOREIGN, UNKNOWN};
use super::ir::{Expr, ExprId, Locator, Name, Owner, SymbolId, UseKind, Wrapper};
use super::kinds::{Field, Kind};
use super::scopes::ScopeKind;
use super::syntax::Node;
use super::walker::Walker;
use super::{SymbolKind, prose};

pub(super) fn extract<'t>(b: &mut Builder<'t>, root: Node<'t>) {
    Go {
        b,
        packages: FxHashSet::default(),
        declaration: None,
    }
    .walk(root);
}

struct Go<'b, 't> {
    b: &'b mut Builder<'t>,
    /// The local names of imported packages.
    packages: FxHashSet<&'t str>,
    /// The latest `type`, `var` or `const` declaration that has only one item.
    declaration: Option<Node<'t>>,
}

impl<'t> Walker<'t> for Go<'_, 't> {
    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        Some(match node.kind() {
            Kind::Identifier | Kind::TypeIdentifier => self.name(node),
            Kind::InterpretedStringLiteral => FOREIGN,
            Kind::ParenthesizedExpression | Kind::UnaryExpression => self.value(node.first()),
            Kind::SelectorExpression => {
                self.select(node.get(Field::Operand)?, node.get(Field::Field)?)
            }
            Kind::QualifiedType => self.select(node.get(Field::Package)?, node.get(Field::Name)?),
            Kind::CallExpression => self.call(node)?,
            Kind::CompositeLiteral => {
                let literal = node.get(Field::Type)?;
                self.visit(literal);
                let named = self.named_type(literal);
                self.elements(node.get(Field::Body)?, named.is_none());
                let Some((class, name)) = named else {
                    return self.instance(literal);
                };
                self.b.call(class, name);
                self.b.constructed(class)
            }
            Kind::TypeAssertionExpression => {
                self.value(node.get(Field::Operand));
                self.declared(node.get(Field::Type))
            }
            Kind::IndexExpression | Kind::SliceExpression => {
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                match node.kind() {
                    Kind::SliceExpression => *values.first()?,
                    _ => self
                        .b
                        .add(Expr::Unwrap(Wrapper::Sequence, *values.first()?)),
                }
            }
            _ => {
                self.statement(node);
                UNKNOWN
            }
        })
    }
}

impl<'t> Go<'_, 't> {
    fn statement(&mut self, node: Node<'t>) -> Option<()> {
        match node.kind() {
            Kind::PackageClause => {
                self.b.set_package(node.first()?.text());
                self.b.facts.doc = prose::comments_above(node);
            }
            Kind::LiteralValue => self.elements(node, false),
            Kind::ImportSpec => self.import(node)?,
            Kind::FunctionDeclaration | Kind::MethodDeclaration => self.function(node)?,
            Kind::FuncLiteral => self.signature_and_body(node, None),
            Kind::TypeDeclaration | Kind::VarDeclaration | Kind::ConstDeclaration => {
                let is_single = node.first().is_some_and(|item| {
                    item.get(Field::Name).is_some() && item.end() == node.end()
                });
                self.declaration = is_single.then_some(node);
                self.walk(node);
            }
            Kind::TypeSpec | Kind::TypeAlias => self.type_definition(node)?,
            Kind::VarSpec | Kind::ConstSpec => self.variables(node),
            Kind::ShortVarDeclaration => {
                let values: Vec<_> = node
                    .inside(Field::Right)
                    .map(|value| self.visit(value))
                    .collect();
                self.bind_all(node, Field::Left, &values, node.end());
            }
            Kind::RangeClause | Kind::ReceiveStatement => {
                let right = node.get(Field::Right)?;
                let items = self.visit(right);
                let item = self.b.add(Expr::Unwrap(Wrapper::Sequence, items));
                if node.source(node.start()..right.start()).contains(":=") {
                    self.bind_all(node, Field::Left, &[UNKNOWN, item], node.end());
                }
            }
            Kind::TypeSwitchStatement => self.type_switch(node),
            Kind::Block
            | Kind::IfStatement
            | Kind::ForStatement
            | Kind::ExpressionSwitchStatement
            | Kind::ExpressionCase
            | Kind::DefaultCase
            | Kind::CommunicationCase => {
                let outer = self.b.enter(ScopeKind::Block);
                self.walk(node);
                self.b.leave(outer);
            }
            _ => self.walk(node),
        }
        Some(())
    }

    fn name(&mut self, node: Node) -> ExprId {
        let value = self.b.lookup(Name::of(node.text()), node.start());
        self.b.mention(value, node)
    }

    /// Unless the literal is that of a collection, a key that is one name is taken for a field.
    fn elements(&mut self, literal: Node<'t>, is_collection: bool) {
        for element in literal.children() {
            let has_field = !is_collection
                && element.kind() == Kind::KeyedElement
                && element
                    .first()
                    .and_then(Node::first)
                    .is_some_and(Node::is_leaf);
            for part in element.children().skip(has_field.into()) {
                self.visit(part);
            }
        }
    }

    /// A package has no single file, so the import edges lead to the symbols that are used.
    fn select(&mut self, operand: Node<'t>, member: Node) -> ExprId {
        let name = Name::of(member.text());
        let base = if operand.is_leaf() {
            self.name(operand)
        } else {
            self.visit(operand)
        };
        if operand.is_leaf() && self.packages.contains(operand.text()) {
            let imported = self.b.add(Expr::Path(base, name));
            let outer = self.b.enter_file();
            self.b.refer(UseKind::Import, imported, member.start());
            self.b.leave(outer);
        }
        self.b.member(base, member)
    }

    fn call(&mut self, node: Node<'t>) -> Option<ExprId> {
        let function = node.get(Field::Function)?;
        let callee = self.visit(function);
        self.value(node.get(Field::TypeArguments));
        let mut arguments = node.inside(Field::Arguments);
        // `new` takes a type, or a value that it points to.
        let pointee = arguments.next().filter(|it| {
            function.text() == "new"
                && matches!(it.kind(), Kind::CallExpression | Kind::CompositeLiteral)
                && arguments.next().is_none()
        });
        let value = self.value(pointee.or_else(|| node.get(Field::Arguments)));
        let name = match function.kind() {
            Kind::Identifier => function,
            _ => function.get(Field::Field)?,
        };
        let result = self.b.call(callee, name);
        if pointee.is_some() {
            return Some(value);
        }
        if matches!(function.text(), "new" | "make") {
            return Some(self.declared(node.inside(Field::Arguments).next()));
        }
        Some(result)
    }

    fn bind_all(&mut self, node: Node, field: Field, values: &[ExprId], from: u32) {
        for (at, name) in node.inside(field).enumerate() {
            self.b.bind_from(
                Name::of(name.text()),
                values.get(at).copied().unwrap_or(UNKNOWN),
                from,
            );
        }
    }

    fn type_switch(&mut self, node: Node<'t>) {
        let outer = self.b.enter(ScopeKind::Block);
        let alias = node.get(Field::Alias);
        for child in node.children() {
            if !matches!(child.kind(), Kind::TypeCase | Kind::DefaultCase) {
                self.visit(child);
                continue;
            }
            let switch = self.b.enter(ScopeKind::Block);
            let only = child
                .get(Field::Type)
                .filter(|_| child.all(Field::Type).count() == 1);
            let value = self.declared(only);
            if let Some(alias) = alias {
                self.b
                    .bind_from(Name::of(alias.text()), value, child.start());
            }
            self.walk(child);
            self.b.leave(switch);
        }
        self.b.leave(outer);
    }

    fn import(&mut self, node: Node<'t>) -> Option<()> {
        let path = node.get(Field::Path)?.text().trim_matches(['"', '`']);
        let package = self.b.locate(Locator::GoPackage, path);
        match node.get(Field::Name).map(Node::text) {
            Some("_") => {}
            Some(".") => self.b.entry(Owner::File, Name::GLOBS, package),
            alias => {
                let name = alias.unwrap_or_else(|| conventional_name(path));
                self.packages.insert(name);
                self.b.entry(Owner::File, Name::of(name), package);
                if alias.is_none() {
                    self.b.entry(Owner::File, Name::IMPORTS, package);
                }
            }
        }
        Some(())
    }

    /// The whole declaration if `item` is its only one, so that the keyword and comment belong to it.
    fn whole(&mut self, item: Node<'t>) -> Node<'t> {
        self.declaration.take().unwrap_or(item)
    }

    fn variables(&mut self, node: Node<'t>) {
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

    fn type_definition(&mut self, node: Node<'t>) -> Option<()> {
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
        self.type_parameters(node);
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
            self.b.extends(owner, embedded, name.start());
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
            self.signature_and_body(item, Some(symbol));
        } else if item.kind() == Kind::TypeElem && item.children().count() == 1 {
            let (embedded, name) = self.named_type(item.first()?)?;
            self.b.extends(owner, embedded, name.start());
        } else {
            self.walk(item);
        }
        Some(())
    }

    fn function(&mut self, node: Node<'t>) -> Option<()> {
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
        self.signature_and_body(node, Some(symbol));
        self.b.leave(outer);
        Some(())
    }

    fn type_parameters(&mut self, node: Node<'t>) {
        self.value(node.get(Field::TypeParameters));
        for name in node
            .inside(Field::TypeParameters)
            .flat_map(|group| group.all(Field::Name))
        {
            self.b.bind(Name::of(name.text()), UNKNOWN);
        }
    }

    fn signature_and_body(&mut self, node: Node<'t>, symbol: Option<SymbolId>) {
        let outer = self.b.enter(ScopeKind::Function);
        self.type_parameters(node);
        let body = node.get(Field::Body);
        let from = body.map_or(node.end(), Node::start);
        let results = node
            .get(Field::Result)
            .filter(|result| result.text().starts_with('('));
        let groups = node
            .inside(Field::Parameters)
            .chain(results.into_iter().flat_map(Node::children));
        for group in groups {
            let mut value = self.declared(group.get(Field::Type));
            if group.kind() == Kind::VariadicParameterDeclaration {
                value = self.b.add(Expr::Wrap(Wrapper::Sequence, value));
            }
            for name in group.all(Field::Name) {
                self.b.bind_from(Name::of(name.text()), value, from);
            }
        }
        let first = results.map_or(node.get(Field::Result), |list| {
            list.first()?.get(Field::Type)
        });
        let result = self.declared(first);
        if let (Some(symbol), Some(_)) = (symbol, first) {
            self.b.returns(symbol, result, false);
        }
        self.value(body);
        self.b.leave(outer);
    }

    /// The type behind pointers and type arguments, and its last name.
    fn named_type(&mut self, node: Node<'t>) -> Option<(ExprId, Node<'t>)> {
        match node.kind() {
            Kind::PointerType | Kind::ParenthesizedType | Kind::GenericType => {
                self.named_type(node.first()?)
            }
            Kind::TypeIdentifier | Kind::Identifier if node.text() != "any" => {
                Some((self.name(node), node))
            }
            Kind::QualifiedType => Some((self.visit(node), node.get(Field::Name)?)),
            _ => None,
        }
    }

    fn declared(&mut self, node: Option<Node<'t>>) -> ExprId {
        self.value(node);
        node.and_then(|node| self.instance(node))
            .map_or(UNKNOWN, |value| self.b.declared(value))
    }

    fn instance(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::SliceType | Kind::ArrayType => {
                Expr::Wrap(Wrapper::Sequence, self.declared(node.get(Field::Element)))
            }
            Kind::MapType => Expr::Wrap(Wrapper::Sequence, self.declared(node.get(Field::Value))),
            _ => Expr::Instance(self.named_type(node)?.0),
        };
        Some(self.b.add(expr))
    }
}

/// `yaml` for `gopkg.in/yaml.v3`, and `redis` for `example.com/go-redis/v9`.
fn conventional_name(path: &str) -> &str {
    let is_version = |part: &str| {
        part.strip_prefix('v')
            .is_some_and(|rest| rest.parse::<u32>().is_ok())
    };
    let last = path
        .rsplit('/')
        .find(|part| !is_version(part))
        .unwrap_or(path);
    last.split('.')
        .next()
        .unwrap_or(last)
        .trim_start_matches("go-")
}
