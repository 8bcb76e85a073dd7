//! The database under test.

use engram_cypher::value::Map;
use engram_cypher::{Error, ErrorKind, Outcome};

use crate::{Datum, Procedure};

/// Besides the scenarios' statements, it must answer `MATCH` with `elementId`, which is how the
/// runner observes side effects.
pub trait Database {
    /// Starts again with an empty graph and without installed procedures, also after a panic.
    fn reset(&mut self);

    /// Runs a statement in a transaction of its own, which commits unless the statement fails.
    fn run(&mut self, statement: &str, parameters: &Map) -> Result<Table, Failure>;

    /// Makes a procedure callable until the next reset.
    fn install(&mut self, procedure: Procedure);
}

/// The result of a statement.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Table {
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Datum>>,
}

impl Table {
    pub fn new(columns: Vec<String>, rows: Vec<Vec<Datum>>) -> Self {
        Self { columns, rows }
    }
}

impl From<Outcome> for Table {
    fn from(outcome: Outcome) -> Self {
        let rows = outcome
            .rows
            .iter()
            .map(|row| row.iter().map(Datum::from).collect());
        Self::new(outcome.columns, rows.collect())
    }
}

/// The error of a statement.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Failure {
    pub kind: ErrorKind,
    /// The TCK's name for the cause, such as `UndefinedVariable`.
    pub code: String,
    pub message: String,
}

impl Failure {
    pub fn new(kind: ErrorKind, code: &str, message: String) -> Self {
        let code = code.to_owned();
        Self {
            kind,
            code,
            message,
        }
    }

    /// The TCK's name for the kind.
    pub(crate) fn type_name(&self) -> &'static str {
        match self.kind {
            ErrorKind::Syntax => "SyntaxError",
            ErrorKind::Semantic => "SemanticError",
            ErrorKind::ParameterMissing => "ParameterMissing",
            ErrorKind::ConstraintVerificationFailed => "ConstraintVerificationFailed",
            ErrorKind::EntityNotFound => "EntityNotFound",
            ErrorKind::Type => "TypeError",
            ErrorKind::Argument => "ArgumentError",
            ErrorKind::Arithmetic => "ArithmeticError",
            ErrorKind::Procedure => "ProcedureError",
            _ => "an error outside the specification",
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::new(error.kind(), error.code(), error.to_string())
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {} ({})", self.type_name(), self.code, self.message)
    }
}
