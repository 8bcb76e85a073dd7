//! TypeScript and JavaScript: what a condition says about the types of names.

use std::ops::Range;

use super::Script;
use crate::languages::ir::Expr;
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;
use crate::languages::walker::{leaves_block, operator};

impl<'t> Script<'_, 't> {
    /// Applies the condition of an `if` or a `?:` to its branches.
    pub(super) fn branches(&mut self, node: Node<'t>) -> Option<()> {
        let (condition, then) = (node.get(Field::Condition)?, node.get(Field::Consequence)?);
        self.assume(condition, true, then.start()..then.end());
        let end = if leaves_block(then) {
            u32::MAX
        } else {
            node.end()
        };
        self.assume(condition, false, then.end()..end)
    }

    /// Records what holds within `bytes`, where `condition` has the value `holds`.
    pub(super) fn assume(
        &mut self,
        condition: Node<'t>,
        holds: bool,
        bytes: Range<u32>,
    ) -> Option<()> {
        let (subject, value) = match (condition.kind(), operator(condition), holds) {
            (Kind::ParenthesizedExpression, ..) => {
                return self.assume(condition.first()?, holds, bytes);
            }
            (Kind::UnaryExpression, ..) if condition.text().starts_with('!') => {
                return self.assume(condition.first()?, !holds, bytes);
            }
            (Kind::BinaryExpression, "&&", true) | (Kind::BinaryExpression, "||", false) => {
                self.assume(condition.get(Field::Left)?, holds, bytes.clone());
                return self.assume(condition.get(Field::Right)?, holds, bytes);
            }
            (Kind::BinaryExpression, "instanceof", _) => {
                let subject = condition.get(Field::Left)?;
                let (before, class) = (
                    self.path(subject)?,
                    self.path(condition.get(Field::Right)?)?,
                );
                let instance = self.b.instance(class, &[]);
                (subject, self.b.add(Expr::Tested(before, instance, holds)))
            }
            (Kind::CallExpression, ..) => {
                let subject = condition.inside(Field::Arguments).next()?;
                let (before, guard) = (
                    self.path(subject)?,
                    self.path(condition.get(Field::Function)?)?,
                );
                (subject, self.b.guarded(before, guard, holds))
            }
            _ => return None,
        };
        if matches!(subject.kind(), Kind::Identifier | Kind::MemberExpression) {
            self.b.narrow(subject, value, bytes);
        }
        Some(())
    }
}
