//! The clauses that write.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{
    ClauseKind, Expr, ExprKind, Foreach, Label, Literal, Merge, RemoveItem, SetItem,
};

impl Parser<'_> {
    pub(super) fn update_clause(&mut self) -> Result<Option<ClauseKind>> {
        let kind = if self.skip("CREATE") || self.skip("INSERT") {
            self.separated(Self::path_pattern).map(ClauseKind::Create)
        } else if self.skip("MERGE") {
            self.merge()
        } else if self.skip("SET") {
            self.separated(Self::set_item).map(ClauseKind::Set)
        } else if self.skip("REMOVE") {
            self.separated(Self::remove_item).map(ClauseKind::Remove)
        } else if self.is_any(self.index, &["DELETE", "DETACH", "NODETACH"]) {
            self.delete()
        } else if self.skip("FOREACH") {
            self.nested(Self::foreach)
        } else {
            self.note("a clause");
            return Ok(None);
        };
        kind.map(Some)
    }

    fn merge(&mut self) -> Result<ClauseKind> {
        let mut merge = Box::new(Merge {
            pattern: self.path_pattern()?,
            on_create: Vec::new(),
            on_match: Vec::new(),
        });
        while self.skip("ON") {
            let actions = if self.eat("CREATE") {
                &mut merge.on_create
            } else {
                self.expect("MATCH")?;
                &mut merge.on_match
            };
            self.expect("SET")?;
            actions.push(self.separated(Self::set_item)?);
        }
        Ok(ClauseKind::Merge(merge))
    }

    fn set_item(&mut self) -> Result<SetItem> {
        if let Some((target, labels)) = self.labels_item()? {
            return Ok(SetItem::Labels { target, labels });
        }
        let target = self.postfix_expression()?;
        if !matches!(target.kind, ExprKind::Variable(_)) {
            let (target, key) = self.property_of(target)?;
            self.expect("=")?;
            let value = self.expression()?;
            return Ok(SetItem::Property { target, key, value });
        }
        if self.eat("+=") {
            let value = self.expression()?;
            return Ok(SetItem::Extend { target, value });
        }
        self.expect("=")?;
        let value = self.expression()?;
        Ok(SetItem::Replace { target, value })
    }

    fn remove_item(&mut self) -> Result<RemoveItem> {
        if let Some((target, labels)) = self.labels_item()? {
            return Ok(RemoveItem::Labels { target, labels });
        }
        let property = self.postfix_expression()?;
        let (target, key) = self.property_of(property)?;
        Ok(RemoveItem::Property { target, key })
    }

    /// `n:A:B`, if it is next.
    fn labels_item(&mut self) -> Result<Option<(Expr, Vec<Label>)>> {
        if !self.is_any(self.index + 1, &[":", "IS"]) {
            return Ok(None);
        }
        let target = self.variable()?;
        self.advance();
        let mut labels = vec![self.label()?];
        while self.eat(":") {
            labels.push(self.label()?);
        }
        Ok(Some((target, labels)))
    }

    /// The entity and the key of `n.key` or `n[key]`.
    fn property_of(&self, Expr { kind, span }: Expr) -> Result<(Expr, Expr)> {
        match kind {
            ExprKind::Property(target, key) => {
                let kind = ExprKind::Literal(Literal::String(key));
                Ok((*target, Expr { kind, span }))
            }
            ExprKind::Index(target, key) => Ok((*target, *key)),
            _ => Err(self.error_at(
                span,
                "expected a property or labels, as in n.name or n:Label",
            )),
        }
    }

    fn delete(&mut self) -> Result<ClauseKind> {
        let detach = !self.skip("NODETACH") && self.skip("DETACH");
        self.expect("DELETE")?;
        let targets = self.separated(Self::expression)?;
        Ok(ClauseKind::Delete { detach, targets })
    }

    fn foreach(&mut self) -> Result<ClauseKind> {
        self.expect("(")?;
        let variable = self.name("a variable")?;
        self.expect("IN")?;
        let list = self.expression()?;
        self.expect("|")?;
        let clauses = self.nested(Self::clauses)?;
        self.expect(")")?;
        Ok(ClauseKind::Foreach(Box::new(Foreach {
            variable,
            list,
            clauses,
        })))
    }
}
