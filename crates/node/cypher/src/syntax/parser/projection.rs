//! `WITH`, `RETURN`, and the `YIELD` of `SHOW`.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{Expr, ExprKind, Name, Projection, ProjectionItem, SortItem};

const DIRECTIONS: [(&str, bool); 4] = [
    ("ASC", false),
    ("ASCENDING", false),
    ("DESC", true),
    ("DESCENDING", true),
];

impl Parser<'_> {
    pub(super) fn return_body(&mut self) -> Result<Box<Projection>> {
        let mut body = Box::<Projection>::default();
        body.distinct = self.distinct();
        body.star = self.eat("*");
        if !body.star || self.eat(",") {
            body.items = self.separated(Self::projection_item)?;
        }
        self.modifiers(&mut body)?;
        Ok(body)
    }

    pub(super) fn with_body(&mut self) -> Result<Box<Projection>> {
        let mut body = self.return_body()?;
        body.predicate = self.where_clause()?;
        Ok(body)
    }

    /// `ORDER BY`, `SKIP` and `LIMIT` as a clause of their own, which means `WITH *` before them.
    pub(super) fn bare_modifiers(&mut self) -> Result<Box<Projection>> {
        let mut body = Box::<Projection>::default();
        body.star = true;
        self.modifiers(&mut body)?;
        Ok(body)
    }

    /// What follows `YIELD` in `SHOW`, as the body of a `WITH`.
    pub(super) fn yield_body(&mut self) -> Result<Box<Projection>> {
        let mut body = Box::<Projection>::default();
        body.star = self.eat("*");
        if !body.star {
            let items = self.separated(Self::yield_item)?.into_iter();
            body.items = items
                .map(|item| renaming(item.column, item.variable))
                .collect();
        }
        self.modifiers(&mut body)?;
        body.predicate = self.where_clause()?;
        Ok(body)
    }

    fn modifiers(&mut self, body: &mut Projection) -> Result<()> {
        if self.at("ORDER") {
            self.expect("ORDER BY")?;
            body.order = self.separated(Self::sort_item)?;
        }
        if self.skip("SKIP") || self.skip("OFFSET") {
            body.skip = Some(self.expression()?);
        }
        if self.skip("LIMIT") {
            body.limit = Some(self.expression()?);
        }
        Ok(())
    }

    fn sort_item(&mut self) -> Result<SortItem> {
        let expr = self.expression()?;
        let descending = self.choose(&DIRECTIONS).unwrap_or(false);
        Ok(SortItem { expr, descending })
    }

    fn projection_item(&mut self) -> Result<ProjectionItem> {
        let start = self.span();
        let expr = self.expression()?;
        let span = self.span_from(start);
        let (name, aliased) = if self.eat("AS") {
            (self.name("a name for the column")?, true)
        } else {
            // A map projection takes the name of its variable, as if that were its alias.
            let (text, aliased) = match &expr.kind {
                ExprKind::Variable(name) => (name.as_str(), false),
                ExprKind::MapProjection(target, _) => match &target.kind {
                    ExprKind::Variable(name) => (name.as_str(), true),
                    _ => (self.source(span), false),
                },
                _ => (self.source(span), false),
            };
            let text = text.to_owned();
            (Name { text, span }, aliased)
        };
        Ok(ProjectionItem {
            expr,
            name,
            aliased,
        })
    }
}

/// `variable AS name`
pub(super) fn renaming(variable: Name, name: Name) -> ProjectionItem {
    ProjectionItem {
        expr: Expr {
            kind: ExprKind::Variable(variable.text),
            span: variable.span,
        },
        name,
        aliased: true,
    }
}
