//! The one error type of the crate.

use std::fmt;

use crate::options::WRITE_REFUSED;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The class of an error. The first nine are those of the openCypher specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    Syntax,
    Semantic,
    ParameterMissing,
    ConstraintVerificationFailed,
    EntityNotFound,
    Type,
    Argument,
    Arithmetic,
    Procedure,
    /// A statement about indexes or constraints cannot be carried out.
    Schema,
    /// A named limit was passed.
    Limit,
    /// The caller cancelled the statement, or its deadline passed.
    Interrupted,
    /// The store could not answer.
    Store,
    /// Another write has overtaken a batch; see [`Options::commit_batch`](crate::Options::commit_batch).
    Conflict,
}

/// A place in the text of a statement. Lines and columns count from 1, columns in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Position {
    pub line: u32,
    pub column: u32,
}

impl Position {
    /// The place of a byte offset in `text`.
    pub fn of(text: &str, offset: usize) -> Self {
        let before = &text[..text.floor_char_boundary(offset)];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let from_one = |count: usize| u32::try_from(count + 1).unwrap_or(u32::MAX);
        Self {
            line: from_one(before.matches('\n').count()),
            column: from_one(before[line_start..].chars().count()),
        }
    }
}

/// Boxed, so that a `Result` is no larger than its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Box<Details>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Details {
    kind: ErrorKind,
    code: &'static str,
    message: String,
    position: Option<Position>,
    /// Whether the message names a line of a file.
    has_line: bool,
}

impl Error {
    /// `code` is the specification's name for the cause where it has one, such as `UndefinedVariable`.
    #[cold]
    pub fn new(kind: ErrorKind, code: &'static str, message: impl Into<String>) -> Self {
        Self(Box::new(Details {
            kind,
            code,
            message: message.into(),
            position: None,
            has_line: false,
        }))
    }

    /// Adds the place of the error, unless it has one.
    pub fn at(mut self, position: Position) -> Self {
        self.0.position.get_or_insert(position);
        self
    }

    /// Names the row of `LOAD CSV` that caused the error, unless one is named or the error has another cause.
    pub(crate) fn in_line(mut self, file: &str, line: i64) -> Self {
        if self.is_due_to_values() && !std::mem::replace(&mut self.0.has_line, true) {
            self.0.message = format!("{file}, line {line}: {}", self.0.message);
        }
        self
    }

    /// Whether the values that the statement worked on caused it, so that other rows may succeed.
    pub(crate) fn is_due_to_values(&self) -> bool {
        match self.0.kind {
            ErrorKind::Store => self.0.code == WRITE_REFUSED,
            ErrorKind::Interrupted | ErrorKind::Conflict => false,
            ErrorKind::Limit => self.0.code != "MemoryLimit",
            _ => true,
        }
    }

    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    pub fn code(&self) -> &'static str {
        self.0.code
    }

    pub fn message(&self) -> &str {
        &self.0.message
    }

    pub fn position(&self) -> Option<Position> {
        self.0.position
    }
}

/// An argument has the right type and a wrong value.
pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Argument, "InvalidArgumentValue", message)
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(Position { line, column }) = self.0.position {
            write!(f, "line {line}, column {column}: ")?;
        }
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for Error {}
