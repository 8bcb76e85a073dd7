//! Finds the errors of a statement that need no data: in scopes, types, aggregation and patterns.
//!
//! It changes nothing in the tree. A type is refused only if no value could make it right; the
//! executor checks the rest.

mod call;
#[cfg(test)]
mod corpus_tests;
mod expression;
mod function;
mod operator;
mod pattern;
mod projection;
mod query;
mod scope;
mod static_type;
#[cfg(test)]
mod tests;
mod update;

use std::collections::BTreeSet;

use self::function::Aggregates;
use self::query::Role;
use self::scope::Scope;
use self::static_type::StaticType;
use crate::procedures::Signature;
use crate::syntax::ast::{Body, Command, CommandKind, ObjectName, Span, Statement};
use crate::syntax::error_at;
use crate::value::Types;
use crate::{Error, ErrorKind, Position, Result};

/// What a valid statement needs and does.
#[derive(Debug)]
pub(crate) struct Checked {
    /// Whether it may change the graph, the schema or the databases, also through a procedure.
    pub writes: bool,
    /// The parameters that it cannot run without, in order of their names.
    pub parameters: Vec<String>,
}

/// Finds the signature of a procedure by its name.
type Procedures<'a, 's> = &'a dyn Fn(&str) -> Option<&'s Signature>;

/// `text` is the source of `statement`, for the positions of errors.
pub(crate) fn check(
    statement: &Statement,
    text: &str,
    procedures: Procedures<'_, '_>,
) -> Result<Checked> {
    let procedures = |name: &str| procedures(name);
    let mut checker = Checker {
        text,
        procedures: &procedures,
        scopes: Vec::new(),
        aggregates: Aggregates::Forbidden,
        read_only: false,
        star_bytes: 0,
        writes: false,
        parameters: BTreeSet::new(),
    };
    match &statement.body {
        Body::Query(query) => checker.query(query, Role::Statement).map(drop)?,
        Body::Command(command) => checker.command(command)?,
    }
    Ok(Checked {
        writes: checker.writes,
        parameters: checker.parameters.into_iter().map(str::to_owned).collect(),
    })
}

struct Checker<'a> {
    text: &'a str,
    procedures: Procedures<'a, 'a>,
    /// The innermost is last.
    scopes: Vec<Scope<'a>>,
    aggregates: Aggregates,
    /// Inside the subquery of an expression.
    read_only: bool,
    /// The length of the columns that all `*` so far stand for.
    star_bytes: usize,
    writes: bool,
    parameters: BTreeSet<&'a str>,
}

impl<'a> Checker<'a> {
    fn command(&mut self, command: &'a Command) -> Result<()> {
        self.writes = true;
        let (name, options) = match &command.kind {
            CommandKind::CreateIndex { definition, .. }
            | CommandKind::CreateConstraint(definition, _) => {
                (definition.name.as_ref(), definition.options.as_ref())
            }
            CommandKind::DropIndex { name, .. }
            | CommandKind::DropConstraint { name, .. }
            | CommandKind::CreateDatabase { name, .. }
            | CommandKind::DropDatabase { name, .. } => (Some(name), None),
        };
        if let Some(ObjectName::Parameter(name)) = name {
            self.parameters.insert(name);
        }
        options.map_or(Ok(()), |options| {
            self.constant(options, Types::MAP, "OPTIONS")
        })
    }

    /// A `SyntaxError`, which is the specification's type for nearly all errors at compile time.
    fn error(&self, span: Span, code: &'static str, message: impl Into<String>) -> Error {
        error_at(self.text, span, code, message)
    }

    fn error_of(&self, kind: ErrorKind, span: Span, code: &'static str, message: String) -> Error {
        Error::new(kind, code, message).at(Position::of(self.text, span.start as usize))
    }

    /// Refuses a value that cannot have any of the types that `user` needs.
    fn require(&self, span: Span, actual: StaticType, expected: Types, user: &str) -> Result<()> {
        if actual.may_be(expected) {
            return Ok(());
        }
        let message = format!("{user} needs {expected}, but this is {}", actual.types);
        Err(self.error(span, "InvalidArgumentType", message))
    }
}

/// The end of a message about an unknown name: the closest of `known`, or else `advice`.
fn hint<'k>(name: &str, known: impl IntoIterator<Item = &'k str>, advice: &str) -> String {
    match crate::syntax::suggestion(name, known) {
        Some(known) => format!("did you mean `{known}`?"),
        None => advice.to_owned(),
    }
}
