//! `SHOW`, as the clauses that [`Show`] describes. Words that narrow a listing become a `WHERE` on one of its columns.

use super::Parser;
use super::projection::renaming;
use crate::Result;
use crate::procedures::constraint_type;
use crate::schema::{ConstraintKind, EntityKind};
use crate::syntax::ast::{
    ArithmeticOp, Clause, ClauseKind, Expr, ExprKind, Listing, Literal, ObjectName, PredicateOp,
    Projection, Query, Show, SingleQuery,
};
use crate::syntax::lexer::TokenKind;

const CONSTRAINT_KINDS: [(&str, ConstraintKind); 10] = [
    ("UNIQUE", ConstraintKind::Unique),
    ("UNIQUENESS", ConstraintKind::Unique),
    ("PROPERTY UNIQUE", ConstraintKind::Unique),
    ("PROPERTY UNIQUENESS", ConstraintKind::Unique),
    ("KEY", ConstraintKind::Key),
    ("EXIST", ConstraintKind::Existence),
    ("EXISTENCE", ConstraintKind::Existence),
    ("PROPERTY EXIST", ConstraintKind::Existence),
    ("PROPERTY EXISTENCE", ConstraintKind::Existence),
    ("PROPERTY TYPE", ConstraintKind::Type),
];

/// A column, and its allowed values or lists of them.
type Restriction = (&'static str, Vec<ExprKind>);

fn text(text: &str) -> ExprKind {
    ExprKind::Literal(Literal::String(text.to_owned()))
}

fn filtering(predicate: Expr) -> ClauseKind {
    ClauseKind::With(Box::new(Projection {
        star: true,
        predicate: Some(predicate),
        ..Projection::default()
    }))
}

impl Parser<'_> {
    pub(super) fn show(&mut self) -> Result<Query> {
        let start = self.span();
        self.advance();
        let (listing, restriction) = self.listing()?;
        let span = self.span_from(start);
        let all_columns = self.eat("YIELD");
        let mut kinds = vec![ClauseKind::Show(Box::new(Show {
            listing,
            all_columns,
        }))];
        if let Some((column, allowed)) = restriction {
            let expr = |kind| Expr { kind, span };
            let operands = allowed.into_iter().map(|it| (ArithmeticOp::Add, expr(it)));
            let list = ExprKind::Arithmetic(
                Box::new(expr(ExprKind::List(Vec::new()))),
                operands.collect(),
            );
            let [column, list] =
                [ExprKind::Variable(column.to_owned()), list].map(|it| Box::new(expr(it)));
            kinds.push(filtering(expr(ExprKind::Predicate(
                PredicateOp::In,
                column,
                list,
            ))));
        }
        if all_columns {
            let yields = self.yield_body()?;
            let result = self.show_result(&yields)?;
            kinds.push(ClauseKind::With(yields));
            kinds.extend(result.map(ClauseKind::Return));
        } else {
            kinds.extend(self.where_clause()?.map(filtering));
        }
        let span = self.span_from(start);
        let clauses = kinds
            .into_iter()
            .map(|kind| Clause { kind, span })
            .collect();
        Ok(Query {
            parts: vec![SingleQuery { clauses, span }],
            all: false,
        })
    }

    fn show_result(&mut self, yields: &Projection) -> Result<Option<Box<Projection>>> {
        if self.eat("RETURN") {
            return self.return_body().map(Some);
        }
        let names = yields.items.iter().map(|item| &item.name);
        let result = Projection {
            items: names
                .map(|name| renaming(name.clone(), name.clone()))
                .collect(),
            ..Projection::default()
        };
        Ok((!yields.star).then(|| Box::new(result)))
    }

    fn listing(&mut self) -> Result<(Listing, Option<Restriction>)> {
        let kind = if self.skip("ALL") {
            None
        } else {
            self.index_kind()
        };
        if self.plural("INDEXES", "INDEX") {
            return Ok((Listing::Indexes(kind), None));
        }
        if kind.is_some() {
            return Err(self.expected("INDEXES"));
        }
        let (entity, kind) = (self.entity_kind(), self.choose(&CONSTRAINT_KINDS));
        if self.plural("CONSTRAINTS", "CONSTRAINT") && (kind.is_some() || entity.is_none()) {
            let entities = [EntityKind::Node, EntityKind::Relationship].into_iter();
            let entities = entities.filter(|it| entity.is_none_or(|own| own == *it));
            let types =
                kind.map(|kind| entities.map(|it| text(constraint_type(kind, it))).collect());
            return Ok((Listing::Constraints, types.map(|it| ("type", it))));
        }
        if entity.is_some() || kind.is_some() {
            return Err(self.expected("a kind of constraint, and CONSTRAINTS"));
        }
        let is_built_in = self.choose(&[("BUILT IN", true), ("USER DEFINED", false)]);
        if self.plural("FUNCTIONS", "FUNCTION") {
            let categories =
                is_built_in.map(|it| ("isBuiltIn", vec![ExprKind::Literal(Literal::Bool(it))]));
            return self.executable().map(|()| (Listing::Functions, categories));
        }
        if is_built_in.is_some() {
            return Err(self.expected("FUNCTIONS"));
        }
        self.other_listing()
    }

    fn other_listing(&mut self) -> Result<(Listing, Option<Restriction>)> {
        if self.plural("PROCEDURES", "PROCEDURE") {
            self.executable().map(|()| (Listing::Procedures, None))
        } else if self.eat("CURRENT USER") {
            Ok((Listing::CurrentUser, None))
        } else if self.plural("SETTINGS", "SETTING") {
            let names = self
                .has_names()
                .then(|| self.separated(Self::expression))
                .transpose()?;
            let names = names.map(|it| ("name", it.into_iter().map(|it| it.kind).collect()));
            Ok((Listing::Settings, names))
        } else if self.skip("DEFAULT DATABASE") || self.skip("HOME DATABASE") {
            Ok((
                Listing::Databases,
                Some(("default", vec![ExprKind::Literal(Literal::Bool(true))])),
            ))
        } else if self.plural("DATABASES", "DATABASE") {
            let name = self.has_names().then(|| self.object_name()).transpose()?;
            let name = name.map(|it| match it {
                ObjectName::Literal(name) => text(&name),
                ObjectName::Parameter(name) => ExprKind::Parameter(name),
            });
            Ok((Listing::Databases, name.map(|it| ("name", vec![it]))))
        } else {
            Err(self.expected("TRANSACTIONS"))
        }
    }

    fn plural(&mut self, plural: &'static str, singular: &str) -> bool {
        self.eat(plural) || self.skip(singular)
    }

    fn has_names(&self) -> bool {
        self.kind() != TokenKind::End && !self.is_any(self.index, &[";", "YIELD", "WHERE"])
    }

    /// Reads `EXECUTABLE BY ..`. Functions and procedures have no privileges of their own, so it narrows nothing.
    fn executable(&mut self) -> Result<()> {
        if self.skip("EXECUTABLE") && self.skip("BY") && !self.skip("CURRENT USER") {
            self.identifier("a user")?;
        }
        Ok(())
    }
}
