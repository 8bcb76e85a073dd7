//! The text of a statement, and its syntax tree.

pub(crate) mod analysis;
pub mod ast;
mod lexer;
mod literal;
mod parser;
mod shape;
mod spelling;
#[cfg(test)]
mod tests;

pub use parser::parse;
pub(crate) use shape::shape;
pub(crate) use spelling::suggestion;

use crate::{Error, ErrorKind, Position};

/// The length of one statement. Large values belong in parameters.
pub(crate) const STATEMENT_BYTES_MAX: usize = 1 << 20;

/// The depth of a syntax tree. Every pass over the tree recurses, and must fit a stack of 2 MiB.
pub const NESTING_MAX: usize = 100;

/// A syntax error at the start of `span`.
#[cold]
pub(crate) fn error_at(
    text: &str,
    span: ast::Span,
    code: &'static str,
    message: impl Into<String>,
) -> Error {
    Error::new(ErrorKind::Syntax, code, message).at(Position::of(text, span.start as usize))
}
