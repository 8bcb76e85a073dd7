//! The variables that are visible at a place in a statement.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::function::Aggregates;
use super::{Checker, StaticType, hint};
use crate::syntax::STATEMENT_BYTES_MAX;
use crate::syntax::ast::{Expr, Name, Span};
use crate::{Error, ErrorKind, Result};

/// The length of the columns that all `*` of a statement stand for, if they were written out.
/// Without a limit, a text of repeated `WITH *` takes quadratic time.
const STAR_BYTES_MAX: usize = STATEMENT_BYTES_MAX;

pub(super) type Variables<'a> = BTreeMap<&'a str, StaticType>;

#[derive(Default)]
pub(super) struct Scope<'a> {
    pub variables: Variables<'a>,
    /// Whether the scopes around this one are hidden.
    pub isolated: bool,
    /// Set where rows have been merged, and so only some of `variables` still have one value.
    pub grouping: Option<Grouping<'a>>,
}

/// What is left of the incoming rows after aggregation or `DISTINCT`.
#[derive(Default)]
pub(super) struct Grouping<'a> {
    pub variables: BTreeSet<&'a str>,
    pub expressions: HashMap<&'a Expr, StaticType>,
    /// Whether another variable would stand beside an aggregate, as if it were a grouping key.
    pub beside_aggregate: bool,
}

impl<'a> Scope<'a> {
    pub fn with(variables: impl IntoIterator<Item = (&'a str, StaticType)>) -> Self {
        Self {
            variables: variables.into_iter().collect(),
            ..Self::default()
        }
    }

    pub fn isolated(mut self) -> Self {
        self.isolated = true;
        self
    }
}

impl<'a> Checker<'a> {
    pub(super) fn within<T>(
        &mut self,
        scope: Scope<'a>,
        check: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.scopes.push(scope);
        let result = check(self);
        self.scopes.pop();
        result
    }

    /// The innermost scope. Every clause and expression is checked within one.
    pub(super) fn scope(&mut self) -> &mut Scope<'a> {
        let last = self.scopes.len() - 1;
        &mut self.scopes[last]
    }

    /// From the innermost outwards.
    fn visible_scopes(&self) -> impl Iterator<Item = &Scope<'a>> {
        let outermost = self.scopes.iter().rposition(|scope| scope.isolated);
        self.scopes[outermost.unwrap_or(0)..].iter().rev()
    }

    /// The type of a variable, if it is declared.
    pub(super) fn find(&self, name: &str, span: Span) -> Result<Option<StaticType>> {
        let mut scopes = self.visible_scopes();
        let Some(scope) = scopes.find(|scope| scope.variables.contains_key(name)) else {
            return Ok(None);
        };
        match &scope.grouping {
            Some(grouping) if !grouping.variables.contains(name) => {
                Err(self.not_grouped(name, span, grouping))
            }
            _ => Ok(scope.variables.get(name).copied()),
        }
    }

    fn not_grouped(&self, name: &str, span: Span, grouping: &Grouping<'_>) -> Error {
        if grouping.beside_aggregate && self.aggregates != Aggregates::Inside {
            let message = format!(
                "`{name}` stands beside an aggregate, but is not a grouping key; make it a column of its own, or aggregate in an earlier WITH"
            );
            return self.error(span, "AmbiguousAggregationExpression", message);
        }
        let message = format!(
            "`{name}` is not available after DISTINCT or aggregation; add it to the columns"
        );
        self.error(span, "UndefinedVariable", message)
    }

    pub(super) fn variable(&self, name: &str, span: Span) -> Result<StaticType> {
        self.find(name, span)?.ok_or_else(|| {
            let known = self
                .visible_scopes()
                .flat_map(|scope| scope.variables.keys().copied());
            let hint = hint(
                name,
                known,
                "declare it first, and pass it through every WITH",
            );
            let message = format!("the variable `{name}` is not defined; {hint}");
            self.error(span, "UndefinedVariable", message)
        })
    }

    /// The type of an expression that is a column of the innermost grouping.
    pub(super) fn grouped(&self, expr: &Expr) -> Option<StaticType> {
        let grouping = self
            .visible_scopes()
            .find_map(|scope| scope.grouping.as_ref())?;
        grouping.expressions.get(expr).copied()
    }

    pub(super) fn declare(&mut self, name: &'a Name, of_type: StaticType) -> Result<()> {
        self.declare_at(&name.text, name.span, of_type)
    }

    pub(super) fn declare_at(
        &mut self,
        name: &'a str,
        span: Span,
        of_type: StaticType,
    ) -> Result<()> {
        if self.find(name, span)?.is_some() {
            let message = format!("the variable `{name}` is already declared; choose another name");
            return Err(self.error(span, "VariableAlreadyBound", message));
        }
        self.scope().variables.insert(name, of_type);
        Ok(())
    }

    /// Whether a variable comes from outside the query that is being checked.
    pub(super) fn is_outer(&self, name: &str) -> bool {
        self.visible_scopes()
            .skip(1)
            .any(|scope| scope.variables.contains_key(name))
    }

    /// What `*` stands for: the variables of the innermost scope, or with `outer` of all visible ones.
    pub(super) fn star(&mut self, span: Span, outer: bool) -> Result<Variables<'a>> {
        let mut variables = Variables::new();
        for scope in self
            .visible_scopes()
            .take(if outer { usize::MAX } else { 1 })
        {
            for (name, of_type) in &scope.variables {
                variables.entry(*name).or_insert(*of_type);
            }
        }
        self.star_bytes += variables
            .keys()
            .map(|name| name.len() + ", ".len())
            .sum::<usize>();
        if self.star_bytes > STAR_BYTES_MAX {
            let message = format!(
                "the stars of this statement stand for more than {STAR_BYTES_MAX} bytes of columns; name those that you need"
            );
            return Err(self.error_of(ErrorKind::Limit, span, "TooManyColumns", message));
        }
        Ok(variables)
    }
}
