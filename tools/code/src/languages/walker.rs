//! What the extractors of all languages do alike as they descend a syntax tree.

use super::builder::{Builder, MAX_LIST_ITEMS, UNKNOWN};
use super::ir::{Expr, ExprId};
use super::kinds::{Field, Kind};
use super::scopes::ScopeKind;
use super::syntax::Node;

pub(super) trait Walker<'t> {
    fn builder(&mut self) -> &mut Builder<'t>;

    /// Reports what a node defines and uses. Returns its value, if that can be followed.
    fn expression(&mut self, node: Node<'t>) -> Option<ExprId>;

    /// As [`Self::visit`], where the context wants a value of the type `expected`.
    fn expecting(&mut self, node: Node<'t>, _expected: ExprId) -> ExprId {
        self.visit(node)
    }

    fn walk(&mut self, node: Node<'t>) {
        // Such a name labels something, as that of a keyword argument does.
        let is_label = |child: Node| {
            child.is_leaf()
                && matches!(child.field(), Field::Name | Field::Alias | Field::Attribute)
        };
        for child in node.children().filter(|&child| !is_label(child)) {
            self.visit(child);
        }
    }

    fn walk_block(&mut self, node: Node<'t>) {
        let outer = self.builder().enter(ScopeKind::Block);
        self.walk(node);
        self.builder().leave(outer);
    }

    fn value(&mut self, node: Option<Node<'t>>) -> ExprId {
        node.map_or(UNKNOWN, |node| self.visit(node))
    }

    fn visit(&mut self, node: Node<'t>) -> ExprId {
        self.expression(node).unwrap_or(UNKNOWN)
    }

    /// As [`Self::visit`], but a literal keeps its text, which can choose an overload or a member.
    fn key(&mut self, node: Node<'t>) -> ExprId {
        let value = self.visit(node);
        match node.kind() {
            Kind::String | Kind::Integer | Kind::Number | Kind::True | Kind::False => {
                self.builder().literal(node.text())
            }
            _ => value,
        }
    }

    /// The list of the arguments of a call, after those in `values`. What a function among them
    /// may expect follows from the callee and from the arguments before it.
    fn arguments(&mut self, callee: ExprId, mut values: Vec<ExprId>, nodes: &[Node<'t>]) -> ExprId {
        let first = values.len();
        for &node in nodes {
            values.push(argument(self.builder(), node, UNKNOWN));
        }
        for (at, &node) in (first..).zip(nodes) {
            let content = match node.kind() {
                Kind::KeywordArgument => node.get(Field::Value).unwrap_or(node),
                _ => node,
            };
            let value = if takes_context(content) && values.len() <= MAX_LIST_ITEMS {
                let b = self.builder();
                let hole = b.add(Expr::Hole);
                values[at] = argument(b, node, hole);
                let list = b.list(&values);
                let expected = b.add(Expr::Expected(callee, list));
                self.expecting(content, expected)
            } else {
                self.key(content)
            };
            values[at] = argument(self.builder(), node, value);
        }
        self.builder().list(&values)
    }
}

/// The children of a list with their positions. An item that is left out, or is `_`, has no node.
pub(super) fn positions(list: Node) -> Vec<(usize, Node)> {
    let (mut position, mut end, mut items) = (0, list.start(), Vec::new());
    for child in list.children_and_comments() {
        position += list.source(end..child.start()).matches(',').count();
        end = child.end();
        if !child.is_comment() {
            items.push((position, child));
        }
    }
    items
}

/// The item of a list of arguments for `node`, whose value is `value`.
fn argument(b: &mut Builder, node: Node, value: ExprId) -> ExprId {
    match node.kind() {
        Kind::KeywordArgument => b.named(node.first().map_or("", Node::text), value),
        Kind::SpreadElement | Kind::ListSplat | Kind::DictionarySplat => b.add(Expr::Rest(UNKNOWN)),
        _ => value,
    }
}

/// Whether a node is, or may hold, a function whose parameters have no declared types.
fn takes_context(node: Node) -> bool {
    matches!(
        node.kind(),
        Kind::ArrowFunction
            | Kind::FunctionExpression
            | Kind::GeneratorFunction
            | Kind::Object
            | Kind::Array
            | Kind::TernaryExpression
            | Kind::ParenthesizedExpression
            | Kind::Lambda
            | Kind::ClosureExpression
            | Kind::ReferenceExpression
    )
}

pub(super) fn unquoted(node: Node<'_>) -> &str {
    node.text().trim_matches(['"', '\'', '`'])
}

/// The operator of a binary expression.
pub(super) fn operator(node: Node<'_>) -> &str {
    let operands = node.get(Field::Left).zip(node.get(Field::Right));
    operands.map_or("", |(left, right)| {
        node.source(left.end()..right.start()).trim()
    })
}

pub(super) fn leaves_block(statement: Node) -> bool {
    match statement.kind() {
        Kind::Block | Kind::StatementBlock => statement.children().last().is_some_and(leaves_block),
        kind => matches!(
            kind,
            Kind::ReturnStatement
                | Kind::RaiseStatement
                | Kind::ThrowStatement
                | Kind::ContinueStatement
                | Kind::BreakStatement
        ),
    }
}
