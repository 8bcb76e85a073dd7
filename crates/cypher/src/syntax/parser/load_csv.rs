//! The clause `LOAD CSV`.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{ClauseKind, ExprKind, Literal, LoadCsv};
use crate::syntax::lexer::TokenKind;

impl Parser<'_> {
    pub(super) fn load_csv(&mut self) -> Result<ClauseKind> {
        let with_headers = self.eat("WITH HEADERS");
        self.expect("FROM")?;
        let url = self.expression()?;
        self.expect("AS")?;
        let variable = self.name("a variable")?;
        let delimiter = self.eat("FIELDTERMINATOR").then(|| self.delimiter());
        Ok(ClauseKind::LoadCsv(Box::new(LoadCsv {
            with_headers,
            url,
            variable,
            delimiter: delimiter.transpose()?,
        })))
    }

    fn delimiter(&mut self) -> Result<char> {
        let start = self.span();
        if self.kind() == TokenKind::String
            && let ExprKind::Literal(Literal::String(text)) = self.atom()?.kind
            && let Ok(delimiter) = text.parse::<char>()
            && !matches!(delimiter, '"' | '\n' | '\r')
        {
            return Ok(delimiter);
        }
        let message = "FIELDTERMINATOR takes one character in quotes, such as ';' or '\\t', but no double quote or line end";
        Err(self.error_at(start, message))
    }
}
