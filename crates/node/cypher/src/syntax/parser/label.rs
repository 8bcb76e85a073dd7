//! Label expressions: `A:B`, `A|B`, `!(A&%)`, `$(x)`.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{Expr, Label, LabelExpr};
use crate::syntax::lexer::TokenKind;

impl Parser<'_> {
    /// What follows the first colon of a node's labels.
    pub(super) fn node_labels(&mut self) -> Result<LabelExpr> {
        let mut terms = vec![self.label_expression()?];
        while self.at(":") {
            let colon = self.span();
            self.advance();
            terms.push(self.label_expression()?);
            let is_plain = |term| matches!(term, &LabelExpr::Label(_) | &LabelExpr::AnyOf(_));
            if !terms.iter().rev().take(2).all(is_plain) {
                let message = "labels cannot mix ':' with '|', '&', '!' or '%'; write '&' for ':'";
                return Err(self.error_at(colon, message));
            }
        }
        Ok(joined(terms, LabelExpr::And))
    }

    pub(super) fn label_expression(&mut self) -> Result<LabelExpr> {
        let mut alternatives = vec![self.label_conjunction()?];
        while self.separator != Some(self.index) && self.skip("|") {
            // The older spelling, `[:A|:B]`.
            self.skip(":");
            alternatives.push(self.label_conjunction()?);
        }
        Ok(joined(alternatives, LabelExpr::Or))
    }

    fn label_conjunction(&mut self) -> Result<LabelExpr> {
        let mut terms = Vec::new();
        while terms.is_empty() || self.skip("&") {
            terms.push(self.nested(Self::label_term)?);
        }
        Ok(joined(terms, LabelExpr::And))
    }

    fn label_term(&mut self) -> Result<LabelExpr> {
        if self.skip("!") {
            Ok(LabelExpr::Not(Box::new(self.nested(Self::label_term)?)))
        } else if self.skip("%") {
            Ok(LabelExpr::Wildcard)
        } else if self.skip("(") {
            let inner = self.nested(Self::label_expression)?;
            self.expect(")")?;
            Ok(inner)
        } else if self.skip("$any (") {
            self.dynamic_label().map(LabelExpr::AnyOf)
        } else {
            self.label().map(LabelExpr::Label)
        }
    }

    pub(super) fn label(&mut self) -> Result<Label> {
        if self.skip("$ (") || self.skip("$all (") {
            return self.dynamic_label().map(Label::Dynamic);
        }
        if self.kind() == TokenKind::Parameter {
            let parameter = self.text_at(self.index);
            return Err(self.error(format!("a parameter as a label is written $({parameter})")));
        }
        self.identifier("a label or a type").map(Label::Static)
    }

    fn dynamic_label(&mut self) -> Result<Box<Expr>> {
        let expr = self.expression()?;
        self.expect(")")?;
        Ok(Box::new(expr))
    }
}

fn joined(terms: Vec<LabelExpr>, join: fn(Vec<LabelExpr>) -> LabelExpr) -> LabelExpr {
    match <[LabelExpr; 1]>::try_from(terms) {
        Ok([only]) => only,
        Err(terms) => join(terms),
    }
}
