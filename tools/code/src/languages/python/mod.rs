//! Python: expressions and assignments.

mod annotations;
mod assignments;
mod definitions;
mod flow;
mod imports;

use rustc_hash::FxHashSet;

use self::flow::{Position, is_conjunction};
use super::builder::{Builder, FOREIGN, NOTHING, UNKNOWN};
use super::ir::{Expr, ExprId, Name, Owner, Space, SymbolId};
use super::kinds::{Field, Kind};
use super::scopes::{ScopeId, ScopeKind};
use super::syntax::Node;
use super::walker::Walker;
use crate::resolve::How;

pub(super) fn extract<'t>(b: &mut Builder<'t>, root: Node<'t>) {
    b.facts.doc = definitions::docstring(root);
    let mut python = Python {
        b,
        class: None,
        method: None,
        body: Body::default(),
        position: Position::default(),
        overloads: Vec::new(),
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

/// What is gathered from the body of the current function.
#[derive(Default)]
struct Body {
    returns: Vec<ExprId>,
    yields: Vec<ExprId>,
}

struct Python<'b, 't> {
    b: &'b mut Builder<'t>,
    class: Option<SymbolId>,
    method: Option<Method<'t>>,
    body: Body,
    position: Position,
    /// The signatures that wait for the function of their name.
    overloads: Vec<(&'t str, ExprId)>,
    /// The names that `global` and `nonlocal` statements list.
    outer_names: FxHashSet<(ScopeId, Name)>,
    all: All,
}

impl<'t> Walker<'t> for Python<'_, 't> {
    fn builder(&mut self) -> &mut Builder<'t> {
        self.b
    }

    fn expecting(&mut self, node: Node<'t>, expected: ExprId) -> ExprId {
        match node.kind() {
            Kind::Lambda => self.lambda(node, expected).unwrap_or(UNKNOWN),
            _ => self.visit(node),
        }
    }

    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::Identifier => return Some(self.b.name(node)),
            Kind::None => return Some(NOTHING),
            Kind::Call => return self.call(node),
            Kind::Assignment => return self.assignment(node),
            Kind::ParenthesizedExpression => return Some(self.value(node.first())),
            Kind::Attribute => {
                let object = self.value(node.get(Field::Object));
                let member = self.b.member(object, node.get(Field::Attribute)?);
                return Some(self.b.narrowed(member, node));
            }
            Kind::Await => Expr::Awaited(self.value(node.first())),
            Kind::Lambda => return self.lambda(node, UNKNOWN),
            Kind::Subscript => {
                let container = self.value(node.get(Field::Value));
                let keys = Vec::from_iter(node.all(Field::Subscript).map(|key| self.key(key)));
                if node.find(Kind::Slice).is_some() {
                    return Some(container);
                }
                Expr::Index(container, *keys.first()?)
            }
            Kind::BooleanOperator => {
                let (left, right) = (node.get(Field::Left)?, node.get(Field::Right)?);
                self.assume(left, is_conjunction(node), right.start()..right.end());
                match (self.visit(left), self.visit(right)) {
                    (_, right) if is_conjunction(node) => return Some(right),
                    (left, right) => Expr::Either(left, right),
                }
            }
            Kind::ConditionalExpression => {
                let then = node.first()?;
                let condition = node.children().nth(1)?;
                self.assume(condition, true, then.start()..then.end());
                self.assume(condition, false, condition.end()..node.end());
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                Expr::Either(*values.first()?, *values.last()?)
            }
            Kind::NamedExpression => {
                let value = self.value(node.get(Field::Value));
                let name = node.get(Field::Name)?;
                match self.b.scopes.function(self.b.scope()) {
                    scope if scope == self.b.scope() => self.bind(name.text(), value, node.end()),
                    scope => self.b.bind_in(scope, Name::of(name.text()), value, 0),
                }
                return Some(value);
            }
            Kind::String | Kind::ConcatenatedString | Kind::Integer => {
                self.walk(node);
                return Some(FOREIGN);
            }
            Kind::List | Kind::Tuple | Kind::ExpressionList | Kind::Set | Kind::Dictionary => {
                return Some(self.collection(node, node.children()));
            }
            Kind::ListComprehension
            | Kind::SetComprehension
            | Kind::DictionaryComprehension
            | Kind::GeneratorExpression => return self.comprehension(node),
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
            Kind::Block => self.block(node),
            Kind::ReturnStatement => {
                let value = self.visit(node.first()?);
                self.body.returns.push(value);
            }
            Kind::Yield => {
                let mut value = self.value(node.first());
                if node.first().is_some_and(|it| node.has_keyword("from", it)) {
                    value = self.b.add(Expr::Item(value));
                }
                self.body.yields.push(value);
            }
            Kind::IfStatement => {
                self.branches(node);
                self.walk(node);
            }
            Kind::AssertStatement => {
                self.assertion(node);
                self.walk(node);
            }
            Kind::WhileStatement => self.repeated(node, node.start()),
            Kind::TypeAliasStatement => self.type_alias(node)?,
            Kind::ImportStatement => node.children().for_each(|item| _ = self.import(item)),
            Kind::ImportFromStatement => self.import_from(node)?,
            Kind::GlobalStatement | Kind::NonlocalStatement => {
                let scope = self.b.scope();
                self.outer_names
                    .extend(node.children().map(|name| (scope, Name::of(name.text()))));
            }
            Kind::ForStatement | Kind::ForInClause => {
                let items = self.value(node.get(Field::Right));
                let (item, end) = (self.b.add(Expr::Item(items)), node.get(Field::Right)?.end());
                self.assign(node.get(Field::Left)?, item, end);
                self.repeated(node, end + 1);
            }
            Kind::WithItem => self.with_item(node.first()?)?,
            Kind::AsPattern => {
                self.value(node.first());
                let (error, target) = (self.instances(node.first()?), node.children().last()?);
                let error = self.b.via(How::InferredType, error);
                self.assign(target.first().unwrap_or(target), error, node.end());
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

    fn call(&mut self, node: Node<'t>) -> Option<ExprId> {
        let function = node.get(Field::Function)?;
        let callee = self.visit(function);
        let list = node.get(Field::Arguments)?;
        let nodes: Vec<_> = match list.kind() {
            Kind::GeneratorExpression => vec![list],
            _ => list.children().collect(),
        };
        let arguments = self.arguments(callee, Vec::new(), &nodes);
        if function.text().starts_with("__all__.") {
            self.all = All::Computed;
        }
        let Some(name) = last_name(function) else {
            return Some(self.b.add(Expr::Call(callee, arguments)));
        };
        let result = self.b.call(callee, arguments, name);
        match (name.text(), &nodes[..]) {
            ("super", _) if function.is_leaf() => self.inherited(nodes.first().copied()),
            ("cast", &[class, _]) => {
                let instance = self.read_type(&mut annotations::Reader::new(class), 0);
                let instance = self.b.via(How::InferredType, instance);
                Some(self.b.add(Expr::Or(result, instance)))
            }
            // An item of a `TypedDict`.
            ("get" | "pop", [key, ..]) if key.kind() == Kind::String && !function.is_leaf() => {
                let (record, key) = (
                    self.b.base(callee).unwrap_or(UNKNOWN),
                    self.b.literal(key.text()),
                );
                let item = self.b.add(Expr::Index(record, key));
                Some(self.b.add(Expr::Or(result, item)))
            }
            _ => Some(result),
        }
    }

    /// `super()` or `super(class, …)`.
    fn inherited(&mut self, class: Option<Node>) -> Option<ExprId> {
        let class = match class {
            Some(class) if class.kind() == Kind::Identifier => self.b.name(class),
            Some(_) => return None,
            None => self.b.add(Expr::Def(self.method?.class)),
        };
        let inherited = self.b.add(Expr::Super(class));
        Some(self.b.via(How::Receiver, inherited))
    }

    /// A literal of the kind of `node`, with these items.
    fn collection(&mut self, node: Node, parts: impl Iterator<Item = Node<'t>>) -> ExprId {
        let (mut keys, mut items) = (Vec::new(), Vec::new());
        for part in parts {
            items.push(match part.kind() {
                Kind::Pair => {
                    keys.push(self.value(part.get(Field::Key)));
                    self.value(part.get(Field::Value))
                }
                Kind::ListSplat => {
                    let spread = self.value(part.first());
                    let item = self.b.add(Expr::Item(spread));
                    self.b.add(Expr::Rest(item))
                }
                _ => self.visit(part),
            });
        }
        if matches!(node.kind(), Kind::Tuple | Kind::ExpressionList) {
            return self.b.tuple(&items);
        }
        let (key, item) = (self.b.either(&keys), self.b.either(&items));
        match node.kind() {
            Kind::Dictionary | Kind::DictionaryComprehension => {
                self.b.library("dict", &[key, item])
            }
            Kind::GeneratorExpression => self.b.library("Iterator", &[item]),
            _ => self.b.library("list", &[item]),
        }
    }

    fn comprehension(&mut self, node: Node<'t>) -> Option<ExprId> {
        let body = node.get(Field::Body)?;
        let outer = self.b.enter(ScopeKind::Block);
        let value = self.collection(node, std::iter::once(body));
        for clause in node.children().skip(1) {
            if let (Kind::IfClause, Some(condition)) = (clause.kind(), clause.first()) {
                self.assume(condition, true, body.start()..body.end());
            }
            self.visit(clause);
        }
        self.b.leave(outer);
        Some(value)
    }
}

fn last_name(node: Node) -> Option<Node> {
    match node.kind() {
        Kind::Identifier => Some(node),
        Kind::Attribute => node.get(Field::Attribute),
        _ => None,
    }
}
