//! What the extractors of all languages do alike as they descend a syntax tree.

use super::builder::UNKNOWN;
use super::ir::ExprId;
use super::kinds::Field;
use super::syntax::Node;

pub(super) trait Walker<'t> {
    /// Reports what a node defines and uses. Returns its value, if that can be followed.
    fn expression(&mut self, node: Node<'t>) -> Option<ExprId>;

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

    fn value(&mut self, node: Option<Node<'t>>) -> ExprId {
        node.map_or(UNKNOWN, |node| self.visit(node))
    }

    fn visit(&mut self, node: Node<'t>) -> ExprId {
        self.expression(node).unwrap_or(UNKNOWN)
    }
}
