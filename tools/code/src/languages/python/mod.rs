//! Python: expressions and assignments.

mod definitions;

use rustc_hash::FxHashSet;

use super::SymbolKind;
use super::builder::{Builder, Definition, FOREIGN, NOTHING, UNKNOWN};
use super::ir::{Expr, ExprId, Locator, Name, Owner, Space, SymbolId, UseKind, Wrapper};
use super::kinds::{Field, Kind};
use super::scopes::{ScopeId, ScopeKind};
use super::syntax::Node;
use super::walker::Walker;
use crate::resolve::How;

pub(super) fn extract<'t>(b: &mut Builder<'t>, root: Node<'t>) {
    b.facts.doc = definitions::docstring(root);
    let mut python = Python {
        b,
        method: None,
        outer_names: FxHashSet::default(),
        all: All::Absent,
    };
    python.walk(root);
    if let All::Literal(names) = python.all {
        b.entry(Owner::Module, Name::EXPORT_LIST, UNKNOWN);
        for name in names {
            b.entry(Owner::Module, name.to(Space::Listed), UNKNOWN);
        }
    }
}

/// What is known of `__all__`.
enum All {
    Absent,
    Literal(Vec<Name>),
    Computed,
}

/// The method around the current place.
#[derive(Clone, Copy)]
struct Method<'t> {
    class: SymbolId,
    /// The name of the first parameter.
    receiver: &'t str,
}

struct Python<'b, 't> {
    b: &'b mut Builder<'t>,
    method: Option<Method<'t>>,
    /// The names that `global` and `nonlocal` statements list.
    outer_names: FxHashSet<(ScopeId, Name)>,
    all: All,
}

impl<'t> Walker<'t> for Python<'_, 't> {
    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::Identifier => return Some(self.name(node)),
            Kind::None => return Some(NOTHING),
            Kind::Call => return self.call(node),
            Kind::Assignment => return self.assignment(node),
            Kind::ParenthesizedExpression => return Some(self.value(node.first())),
            Kind::Attribute => {
                let object = self.value(node.get(Field::Object));
                return Some(self.b.member(object, node.get(Field::Attribute)?));
            }
            Kind::Await => Expr::Unwrap(Wrapper::Future, self.value(node.first())),
            Kind::Subscript => {
                let container = self.value(node.get(Field::Value));
                node.all(Field::Subscript)
                    .for_each(|index| _ = self.visit(index));
                if node.find(Kind::Slice).is_some() {
                    return Some(container);
                }
                Expr::Unwrap(Wrapper::Sequence, container)
            }
            Kind::BooleanOperator | Kind::ConditionalExpression => {
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                Expr::Either(*values.first()?, *values.last()?)
            }
            Kind::String
            | Kind::ConcatenatedString
            | Kind::Integer
            | Kind::List
            | Kind::Tuple
            | Kind::Set
            | Kind::Dictionary => {
                self.walk(node);
                return Some(FOREIGN);
            }
            Kind::ListComprehension
            | Kind::SetComprehension
            | Kind::DictionaryComprehension
            | Kind::GeneratorExpression => {
                let outer = self.b.enter(ScopeKind::Block);
                self.walk(node);
                self.b.leave(outer);
                return Some(FOREIGN);
            }
            _ => {
                self.statement(node);
                return None;
            }
        };
        Some(self.b.add(expr))
    }
}

impl<'t> Python<'_, 't> {
    fn statement(&mut self, node: Node<'t>) -> Option<()> {
        match node.kind() {
            Kind::FunctionDefinition => self.function(node, node)?,
            Kind::ClassDefinition => self.class(node, node)?,
            Kind::DecoratedDefinition => match node.get(Field::Definition)? {
                class if class.kind() == Kind::ClassDefinition => self.class(class, node)?,
                function => self.function(function, node)?,
            },
            Kind::Lambda => self.lambda(node),
            Kind::ImportStatement => node.children().for_each(|item| _ = self.import(item)),
            Kind::ImportFromStatement => self.import_from(node)?,
            Kind::GlobalStatement | Kind::NonlocalStatement => {
                let scope = self.b.scope();
                self.outer_names
                    .extend(node.children().map(|name| (scope, Name::of(name.text()))));
            }
            Kind::ForStatement | Kind::ForInClause => {
                let items = self.value(node.get(Field::Right));
                let item = self.b.add(Expr::Unwrap(Wrapper::Sequence, items));
                self.assign(node.get(Field::Left)?, item);
                let is_rest = |child: &Node| !matches!(child.field(), Field::Left | Field::Right);
                node.children()
                    .filter(is_rest)
                    .for_each(|child| _ = self.visit(child));
            }
            Kind::WithItem => self.with_item(node.first()?)?,
            Kind::AsPattern => {
                self.value(node.first());
                self.assign(node.children().last()?, UNKNOWN);
            }
            Kind::NamedExpression => {
                let value = self.value(node.get(Field::Value));
                let scope = self.b.scopes.function(self.b.scope());
                self.b
                    .bind_in(scope, Name::of(node.get(Field::Name)?.text()), value, 0);
            }
            Kind::AugmentedAssignment => {
                if node.get(Field::Left)?.text() == "__all__" {
                    self.all = All::Computed;
                }
                self.walk(node);
            }
            Kind::FutureImportStatement => {}
            Kind::CasePattern => self.case_pattern(node),
            _ => self.walk(node),
        }
        Some(())
    }

    fn name(&mut self, node: Node) -> ExprId {
        let value = self.b.lookup(Name::of(node.text()), node.start());
        self.b.mention(value, node)
    }

    fn call(&mut self, node: Node<'t>) -> Option<ExprId> {
        let function = node.get(Field::Function)?;
        let callee = self.visit(function);
        let arguments = node.get(Field::Arguments);
        self.value(arguments);
        if function.text().starts_with("__all__.") {
            self.all = All::Computed;
        }
        let result = self.b.call(callee, last_name(function)?);
        if function.text() != "super" {
            return Some(result);
        }
        let class = match arguments.and_then(Node::first) {
            Some(class) if class.kind() == Kind::Identifier => self.name(class),
            Some(_) => return None,
            None => self.b.add(Expr::Def(self.method?.class)),
        };
        let inherited = self.b.add(Expr::Super(class));
        Some(self.b.via(How::Receiver, inherited))
    }

    fn assignment(&mut self, node: Node<'t>) -> Option<ExprId> {
        let (left, right) = (node.get(Field::Left)?, node.get(Field::Right));
        let is_variable = self.b.is_top_level() && left.kind() == Kind::Identifier;
        let symbol = is_variable
            .then(|| self.variable(node, left, right))
            .flatten();
        let outer = self.b.enter_symbol(symbol);
        let mut value = self.value(right);
        if let Some(annotation) = node
            .get(Field::Type)
            .filter(|node| !is_qualifier(node.text()))
        {
            let instance = self.annotation(annotation);
            value = self.b.declared(instance);
        }
        self.b.leave(outer);
        match symbol {
            Some(symbol) => self.b.entry(Owner::Symbol(symbol), Name::VALUE, value),
            None if self.b.scope_kind() == ScopeKind::Function => self.assign(left, value),
            None if left.kind() == Kind::Identifier => self.bind(left.text(), value, node.end()),
            None => self.assign(left, value),
        }
        Some(value)
    }

    fn variable(
        &mut self,
        node: Node<'t>,
        name: Node<'t>,
        value: Option<Node<'t>>,
    ) -> Option<SymbolId> {
        if name.text() == "__all__" {
            self.all = match (&self.all, value.and_then(literal_names)) {
                (All::Absent, Some(names)) => All::Literal(names),
                _ => All::Computed,
            };
            return None;
        }
        let is_constant = !name.text().chars().any(char::is_lowercase);
        let kind = if is_constant {
            SymbolKind::Constant
        } else {
            SymbolKind::Variable
        };
        Some(
            self.b
                .variable(Definition::new(name.text(), kind, node, value)),
        )
    }

    /// Binds a name. In a class body, it is visible after byte `end`.
    fn bind(&mut self, name: &str, value: ExprId, end: u32) {
        let name = Name::of(name);
        match self.b.scope_kind() {
            ScopeKind::Class(_) => self.b.bind_from(name, value, end),
            ScopeKind::Function if self.outer_names.contains(&(self.b.scope(), name)) => {
                self.b.reassign(name, value);
            }
            _ => self.b.bind(name, value),
        }
    }

    fn assign(&mut self, target: Node<'t>, value: ExprId) {
        match target.kind() {
            Kind::Identifier => self.bind(target.text(), value, target.end()),
            Kind::Attribute => {
                let (object, Some(name)) =
                    (target.get(Field::Object), target.get(Field::Attribute))
                else {
                    return;
                };
                let base = self.value(object);
                self.b.written_member(base, name);
                if let Some(method) = self.method
                    && object.map(Node::text) == Some(method.receiver)
                {
                    self.b
                        .entry(Owner::Symbol(method.class), Name::of(name.text()), value);
                }
            }
            Kind::Subscript => self.walk(target),
            _ => target
                .children()
                .for_each(|part| self.assign(part, UNKNOWN)),
        }
    }

    fn with_item(&mut self, item: Node<'t>) -> Option<()> {
        if item.kind() != Kind::AsPattern {
            self.visit(item);
            return Some(());
        }
        let manager = self.value(item.first());
        let enter = self.b.add(Expr::Member(manager, Name::of("__enter__")));
        let value = self.b.add(Expr::Call(enter));
        self.assign(item.get(Field::Alias)?.first()?, value);
        Some(())
    }

    /// Binds the names that a `case` captures.
    fn case_pattern(&mut self, node: Node<'t>) {
        match node.kind() {
            Kind::DottedName if node.children().count() > 1 => _ = self.dotted(node),
            Kind::Identifier => self.bind(node.text(), UNKNOWN, node.end()),
            kind => {
                let is_label = matches!(kind, Kind::ClassPattern | Kind::KeywordPattern);
                if let (Kind::ClassPattern, Some(class)) = (kind, node.first()) {
                    self.dotted(class);
                }
                node.children()
                    .skip(is_label.into())
                    .for_each(|part| self.case_pattern(part));
            }
        }
    }

    fn dotted(&mut self, path: Node) -> Option<ExprId> {
        let first = self.name(path.first()?);
        let rest = path.children().skip(1);
        Some(rest.fold(first, |base, name| self.b.member(base, name)))
    }

    /// The module that the names in `path` reach from `module`, or from the top level.
    fn module(&mut self, mut module: Option<ExprId>, path: Node) -> Option<ExprId> {
        for part in path.children() {
            module = Some(match module {
                Some(parent) => self.b.add(Expr::Path(parent, Name::of(part.text()))),
                None => self.b.locate(Locator::Python, part.text()),
            });
        }
        module
    }

    fn import(&mut self, item: Node<'t>) -> Option<()> {
        let path = if item.kind() == Kind::AliasedImport {
            item.get(Field::Name)?
        } else {
            item
        };
        let module = self.module(None, path)?;
        self.b.refer(UseKind::Import, module, path.start());
        let (name, value) = match item.get(Field::Alias) {
            Some(alias) => (alias, module),
            None => (
                path.first()?,
                self.b.locate(Locator::Python, path.first()?.text()),
            ),
        };
        self.bind(name.text(), value, item.end());
        Some(())
    }

    fn import_from(&mut self, node: Node<'t>) -> Option<()> {
        let source = node.get(Field::ModuleName)?;
        let path = source.find(Kind::DottedName);
        let module = if source.kind() == Kind::RelativeImport {
            let package = self.b.locate(Locator::Python, source.first()?.text());
            path.map_or(Some(package), |path| self.module(Some(package), path))?
        } else {
            self.module(None, source)?
        };
        // `from . import x` depends on `x`; an edge to the package would make a cycle of most.
        if source.kind() != Kind::RelativeImport || path.is_some() {
            self.b.refer(UseKind::Import, module, source.start());
        }
        if node.find(Kind::WildcardImport).is_some() {
            self.b.bind_glob(module);
        }
        for item in node.all(Field::Name) {
            let name = item.get(Field::Name).unwrap_or(item);
            let value = self.b.add(Expr::Member(module, Name::of(name.text())));
            let local = item.get(Field::Alias).unwrap_or(name).text();
            self.b.import(value, name.text(), local, name.start());
            self.bind(local, value, node.end());
        }
        Some(())
    }
}

fn last_name(node: Node) -> Option<Node> {
    match node.kind() {
        Kind::Identifier => Some(node),
        Kind::Attribute => node.get(Field::Attribute),
        _ => None,
    }
}

/// Annotations that leave the type to the assigned value.
fn is_qualifier(annotation: &str) -> bool {
    matches!(
        annotation.rsplit('.').next(),
        Some("Final" | "ClassVar" | "TypeAlias")
    )
}

fn literal_names(list: Node) -> Option<Vec<Name>> {
    matches!(list.kind(), Kind::List | Kind::Tuple).then_some(())?;
    list.children()
        .map(|item| Some(Name::of(item.find(Kind::StringContent)?.text())))
        .collect()
}
