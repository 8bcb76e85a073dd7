//! Python: what assignments and conditions say about a name at each place of a function.

use std::ops::Range;

use super::Python;
use crate::languages::ir::{Expr, ExprId, Name};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::Flow;
use crate::languages::syntax::Node;
use crate::languages::walker::{Walker as _, leaves_block, operator};

/// Where in the current function the walk is.
#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    block_end: u32,
    /// Of the outermost loop.
    loop_start: Option<u32>,
}

impl<'t> Python<'_, 't> {
    pub(super) fn block(&mut self, node: Node<'t>) {
        let outer = std::mem::replace(&mut self.position.block_end, node.end());
        self.walk(node);
        self.position.block_end = outer;
    }

    /// Visits the parts of a loop that run again and again.
    pub(super) fn repeated(&mut self, node: Node<'t>, start: u32) {
        let outer = self.position.loop_start;
        self.position.loop_start = outer.or(Some(start));
        let is_part = |child: &Node| !matches!(child.field(), Field::Left | Field::Right);
        for part in node.children().filter(is_part) {
            self.visit(part);
        }
        self.position.loop_start = outer;
    }

    /// Records an assignment to a local name that ends at byte `end`. One that says little, as
    /// that of `None` does, hides no other.
    pub(super) fn assigned(&mut self, name: Name, value: ExprId, end: u32, hides: bool) {
        let scope = self.b.scope();
        let until = if hides { self.position.block_end } else { end };
        let again = self.position.loop_start.map(|start| start..start);
        for bytes in again.into_iter().chain(std::iter::once(end..until)) {
            self.b
                .scopes
                .note(scope, name, Flow::Assigned, value, bytes);
        }
    }

    /// Applies the conditions of an `if` and of its `elif`s to what follows them.
    pub(super) fn branches(&mut self, node: Node<'t>) {
        let mut all_leave = true;
        for branch in std::iter::once(node).chain(node.all(Field::Alternative)) {
            let Some((condition, then)) = branch
                .get(Field::Condition)
                .zip(branch.get(Field::Consequence))
            else {
                continue;
            };
            self.assume(condition, true, then.start()..then.end());
            all_leave &= leaves_block(then);
            let end = if all_leave {
                self.position.block_end
            } else {
                node.end()
            };
            self.assume(condition, false, then.end()..end);
        }
    }

    pub(super) fn assertion(&mut self, node: Node<'t>) -> Option<()> {
        self.assume(node.first()?, true, node.end()..self.position.block_end)
    }

    /// Records what holds within `bytes`, where `condition` has the value `holds`.
    pub(super) fn assume(
        &mut self,
        condition: Node<'t>,
        holds: bool,
        bytes: Range<u32>,
    ) -> Option<()> {
        match condition.kind() {
            Kind::ParenthesizedExpression => self.assume(condition.first()?, holds, bytes),
            Kind::NotOperator => self.assume(condition.first()?, !holds, bytes),
            Kind::BooleanOperator if is_conjunction(condition) == holds => {
                self.assume(condition.get(Field::Left)?, holds, bytes.clone());
                self.assume(condition.get(Field::Right)?, holds, bytes)
            }
            Kind::Call => {
                let (function, mut arguments) = (
                    condition.get(Field::Function)?,
                    condition.inside(Field::Arguments),
                );
                let subject = arguments.next()?;
                let before = self.path(subject)?;
                let value = if function.text() == "isinstance" {
                    let instance = self.instances(arguments.next()?);
                    self.b.add(Expr::Tested(before, instance, holds))
                } else {
                    let guard = self.path(function).filter(|_| holds)?;
                    self.b.guarded(before, guard, true)
                };
                self.b.narrow(subject, value, bytes);
                Some(())
            }
            _ => None,
        }
    }

    /// An instance of a class, or of one of several, as `isinstance` and `except` name them.
    pub(super) fn instances(&mut self, classes: Node<'t>) -> ExprId {
        if let Some(class) = self.path(classes) {
            return self.b.instance(class, &[]);
        }
        let is_list = matches!(classes.kind(), Kind::Tuple | Kind::BinaryOperator);
        let options = classes.children().filter(|_| is_list);
        let options = Vec::from_iter(options.map(|class| self.instances(class)));
        self.b.union(&options)
    }

    /// The value of a chain of names, which is not recorded as a use.
    fn path(&mut self, node: Node<'t>) -> Option<ExprId> {
        if node.kind() == Kind::Identifier {
            return Some(self.b.lookup(Name::of(node.text()), node.start()));
        }
        let name = Name::of(node.get(Field::Attribute)?.text());
        let object = self.path(node.get(Field::Object)?)?;
        let member = self.b.add(Expr::Member(object, name));
        Some(self.b.narrowed(member, node))
    }
}

pub(super) fn is_conjunction(node: Node) -> bool {
    operator(node) == "and"
}
