//! A recursive-descent parser. It decides by looking ahead, and reads each token once.

mod atom;
mod case;
mod clause;
mod command;
mod cursor;
mod label;
mod load_csv;
mod operator;
mod pattern;
mod projection;
mod show;
mod strings;
mod transactions;
mod types;
mod update;

use self::cursor::Parser;
use super::STATEMENT_BYTES_MAX;
use super::ast::{Body, Mode, Statement};
use super::lexer::{TokenKind, tokenize};
use crate::{Error, ErrorKind, Result};

/// Parses one statement, which may end with a semicolon.
pub fn parse(text: &str) -> Result<Statement> {
    if text.len() > STATEMENT_BYTES_MAX {
        let message = format!(
            "the statement has {} bytes, and the limit is {STATEMENT_BYTES_MAX}; pass large values as parameters",
            text.len()
        );
        return Err(Error::new(ErrorKind::Limit, "StatementTooLong", message));
    }
    Parser::new(text, tokenize(text)?).statement()
}

const ONE_DATABASE: &str = "a statement runs on one database, since there are no composite ones; name it with USE at the very start";

impl Parser<'_> {
    fn statement(&mut self) -> Result<Statement> {
        let (mode, is_row_by_row) = self.prefixes()?;
        self.database = self.use_clause()?;
        let body = if self.at_transactions() {
            Body::Query(self.transactions()?)
        } else if self.at("SHOW") {
            Body::Query(self.show()?)
        } else if self.at_command() {
            Body::Command(Box::new(self.command()?))
        } else {
            Body::Query(self.query()?)
        };
        let mut ended = false;
        while self.skip(";") {
            ended = true;
        }
        match self.kind() {
            TokenKind::End => Ok(Statement {
                mode,
                is_row_by_row,
                database: self.database.take(),
                body,
            }),
            _ if ended => Err(self.error("a second statement starts here; send one at a time")),
            _ => Err(self.expected("the end of the statement")),
        }
    }

    /// The name after `USE`, if that is next.
    fn use_clause(&mut self) -> Result<Option<String>> {
        let start = self.span();
        if !self.skip("USE") {
            return Ok(None);
        }
        let name = self.qualified_name("a database")?.text;
        match self.at("(") {
            true => Err(self.error_at(start, ONE_DATABASE)),
            false => Ok(Some(name)),
        }
    }

    /// A subquery or a part of a union may repeat the statement's `USE`.
    fn repeated_use(&mut self) -> Result<()> {
        let start = self.span();
        match self.use_clause()? {
            Some(name) if self.database.as_ref() != Some(&name) => {
                Err(self.error_at(start, ONE_DATABASE))
            }
            _ => Ok(()),
        }
    }

    /// `EXPLAIN` or `PROFILE`, and `CYPHER 5 runtime=slotted`, where Neo4j's options choose nothing. Also tells whether
    /// it has `batches=off`.
    fn prefixes(&mut self) -> Result<(Mode, bool)> {
        let (mut mode, mut is_row_by_row) = (Mode::Run, false);
        loop {
            if mode == Mode::Run && self.skip("EXPLAIN") {
                mode = Mode::Explain;
            } else if mode == Mode::Run && self.skip("PROFILE") {
                mode = Mode::Profile;
            } else if self.skip("CYPHER") {
                if self.kind() == TokenKind::Number {
                    self.advance();
                }
                while self.kind() == TokenKind::Word && self.at_ahead(1, "=") {
                    is_row_by_row |= self.at("BATCHES") && self.at_ahead(2, "OFF");
                    self.advance();
                    self.advance();
                    self.identifier("the value of the option")?;
                }
            } else {
                return Ok((mode, is_row_by_row));
            }
        }
    }
}
