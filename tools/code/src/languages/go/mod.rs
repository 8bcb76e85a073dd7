//! Go: expressions and statements.

mod definitions;

use rustc_hash::FxHashSet;

use super::builder::{Builder, EMPTY, FOREIGN, UNKNOWN};
use super::ir::{Expr, ExprId, Locator, Name, Owner, UseKind};
use super::kinds::{Field, Kind};
use super::prose;
use super::scopes::ScopeKind;
use super::syntax::Node;
use super::walker::Walker;
use crate::resolve::How;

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
    fn builder(&mut self) -> &mut Builder<'t> {
        self.b
    }

    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        Some(match node.kind() {
            Kind::Identifier | Kind::TypeIdentifier => self.b.name(node),
            Kind::InterpretedStringLiteral => FOREIGN,
            Kind::UnaryExpression if node.text().starts_with("<-") => {
                let channel = self.value(node.first());
                self.b.add(Expr::Item(channel))
            }
            Kind::ParenthesizedExpression | Kind::UnaryExpression => self.value(node.first()),
            Kind::FuncLiteral => self.signature_and_body(node),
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
                if let Some((class, name)) = named {
                    self.b.call(class, EMPTY, name);
                }
                let instance = self.instance(literal)?;
                self.b.via(How::InferredType, instance)
            }
            Kind::TypeAssertionExpression => {
                self.value(node.get(Field::Operand));
                self.declared(node.get(Field::Type))
            }
            Kind::IndexExpression | Kind::SliceExpression => {
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                match node.kind() {
                    Kind::SliceExpression => *values.first()?,
                    _ => self.b.add(Expr::Index(*values.first()?, UNKNOWN)),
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
                let values =
                    self.values(node.inside(Field::Right), node.inside(Field::Left).count());
                self.bind_all(node, Field::Left, &values, node.end());
            }
            Kind::RangeClause | Kind::ReceiveStatement => {
                let right = node.get(Field::Right)?;
                let items = self.visit(right);
                let values = match node.kind() {
                    Kind::RangeClause => [
                        self.b.result_of_method(items, "__key__"),
                        self.b.add(Expr::Item(items)),
                    ],
                    _ => [items, UNKNOWN],
                };
                if node.source(node.start()..right.start()).contains(":=") {
                    self.bind_all(node, Field::Left, &values, node.end());
                }
            }
            Kind::TypeSwitchStatement => self.type_switch(node),
            Kind::Block
            | Kind::IfStatement
            | Kind::ForStatement
            | Kind::ExpressionSwitchStatement
            | Kind::ExpressionCase
            | Kind::DefaultCase
            | Kind::CommunicationCase => self.walk_block(node),
            _ => self.walk(node),
        }
        Some(())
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
            self.b.name(operand)
        } else {
            self.visit(operand)
        };
        if operand.is_leaf() && self.packages.contains(operand.text()) {
            let imported = self.b.add(Expr::Path(base, name));
            let outer = self.b.enter_file();
            // At the place of the member, it would stand in for the use of that.
            self.b.refer(UseKind::Import, imported, operand.start());
            self.b.leave(outer);
        }
        self.b.member(base, member)
    }

    fn call(&mut self, node: Node<'t>) -> Option<ExprId> {
        let function = node.get(Field::Function)?;
        let callee = self.visit(function);
        let types = Vec::from_iter(
            node.inside(Field::TypeArguments)
                .map(|it| self.declared(it.first())),
        );
        let types = self.b.list(&types);
        let nodes: Vec<_> = node.inside(Field::Arguments).collect();
        let arguments = self.arguments(callee, Vec::new(), &nodes);
        let name = function
            .get(Field::Field)
            .or(function.is_leaf().then_some(function));
        if let Some(name) = name {
            self.b.call(callee, arguments, name);
        }
        match (function.text(), &nodes[..]) {
            // `new` takes a type, or a value that it points to.
            ("new", [it]) if matches!(it.kind(), Kind::CallExpression | Kind::CompositeLiteral) => {
                Some(arguments)
            }
            ("new" | "make", [class, ..]) => Some(self.declared(Some(*class))),
            _ => {
                let applied = self.b.apply(callee, types);
                Some(self.b.add(Expr::Call(applied, arguments)))
            }
        }
    }

    /// The values for `count` names. One call may give them all.
    fn values(&mut self, nodes: impl Iterator<Item = Node<'t>>, count: usize) -> Vec<ExprId> {
        let values: Vec<_> = nodes.map(|node| (node.kind(), self.visit(node))).collect();
        match values[..] {
            [(Kind::CallExpression, tuple)] if count > 1 => {
                (0..count).map(|at| self.b.at(tuple, at)).collect()
            }
            _ => values.into_iter().map(|(_, value)| value).collect(),
        }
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
