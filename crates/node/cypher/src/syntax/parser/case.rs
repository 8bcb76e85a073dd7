//! `CASE`, with its lists of values and its partial comparisons.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{
    Case, ComparisonOp, Expr, ExprKind, Iteration, Literal, LogicalOp, Name, Span,
};

/// The variable that holds the subject. The space keeps it apart from those of the statement.
const SUBJECT: &str = " subject";

/// The levels that `bind_subject` and `condition` add to the tree.
const ADDED_LEVELS: usize = 4;

/// One of the operands of a `WHEN`.
enum Operand {
    /// A condition, or a value that the subject is compared with.
    Whole(Expr),
    /// `> 3` or `IS NULL`, with [`SUBJECT`] on its left.
    Partial(Expr),
}

impl Parser<'_> {
    pub(super) fn case(&mut self) -> Result<ExprKind> {
        let start = self.span();
        self.advance();
        let subject = (!self.at("WHEN")).then(|| self.expression()).transpose()?;
        self.expect("WHEN")?;
        let mut branches = Vec::new();
        while branches.is_empty() || self.eat("WHEN") {
            let operands = match subject {
                Some(_) => self.separated(Self::when_operand)?,
                None => vec![Operand::Whole(self.expression()?)],
            };
            self.expect("THEN")?;
            branches.push((operands, self.expression()?));
        }
        let otherwise = self.eat("ELSE").then(|| self.expression()).transpose()?;
        self.expect("END")?;
        self.assemble_case(subject, branches, otherwise, self.span_from(start))
    }

    fn when_operand(&mut self) -> Result<Operand> {
        match self.partial_comparison(subject_at(self.span()))? {
            Some(comparison) => Ok(Operand::Partial(comparison)),
            None => self.expression().map(Operand::Whole),
        }
    }

    fn assemble_case(
        &mut self,
        mut subject: Option<Expr>,
        branches: Vec<(Vec<Operand>, Expr)>,
        otherwise: Option<Expr>,
        span: Span,
    ) -> Result<ExprKind> {
        let is_simple = branches
            .iter()
            .all(|(operands, _)| matches!(operands[..], [Operand::Whole(_)]));
        let bound = subject.take_if(|_| !is_simple);
        let branches = branches
            .into_iter()
            .map(|(operands, then)| (condition(operands, is_simple, span), then));
        let kind = ExprKind::Case(Box::new(Case {
            subject,
            branches: branches.collect(),
            otherwise,
        }));
        let Some(subject) = bound else {
            return Ok(kind);
        };
        (0..ADDED_LEVELS).try_for_each(|_| self.deepen())?;
        Ok(bind_subject(subject, Expr { kind, span }))
    }
}

fn subject_at(span: Span) -> Expr {
    let kind = ExprKind::Variable(SUBJECT.to_owned());
    Expr { kind, span }
}

/// The first expression of a branch: in a simple `CASE` its only operand, or else that any holds.
fn condition(operands: Vec<Operand>, is_simple: bool, span: Span) -> Expr {
    let tests = operands.into_iter().map(|operand| match operand {
        Operand::Whole(value) if !is_simple => {
            let kind = ExprKind::Comparison(
                Box::new(subject_at(span)),
                vec![(ComparisonOp::Equal, value)],
            );
            Expr { kind, span }
        }
        Operand::Whole(expr) | Operand::Partial(expr) => expr,
    });
    match <[Expr; 1]>::try_from(Vec::from_iter(tests)) {
        Ok([only]) => only,
        Err(tests) => Expr {
            kind: ExprKind::Logical(LogicalOp::Or, tests),
            span,
        },
    }
}

/// `[SUBJECT IN [subject] | case][0]`. Copying the subject into each test would compute it again
/// each time, and nested copies would grow exponentially.
fn bind_subject(subject: Expr, case: Expr) -> ExprKind {
    let span = case.span;
    let at_case = |kind| Expr { kind, span };
    let text = SUBJECT.to_owned();
    let iteration = Box::new(Iteration {
        variable: Name { text, span },
        list: at_case(ExprKind::List(vec![subject])),
        predicate: None,
    });
    let results = at_case(ExprKind::ListComprehension(iteration, Some(Box::new(case))));
    let first = at_case(ExprKind::Literal(Literal::Int(0)));
    ExprKind::Index(Box::new(results), Box::new(first))
}
