//! The clause `LOAD CSV`.

use engram_encoding::text::{Encoding, encoding_named};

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
        let (mut delimiter, mut encoding) = (None, None);
        loop {
            if delimiter.is_none() && self.eat("FIELDTERMINATOR") {
                delimiter = Some(self.delimiter()?);
            } else if encoding.is_none() && self.eat("ENCODING") {
                encoding = Some(self.encoding()?);
            } else {
                break;
            }
        }
        Ok(ClauseKind::LoadCsv(Box::new(LoadCsv {
            with_headers,
            url,
            variable,
            delimiter,
            encoding,
        })))
    }

    fn encoding(&mut self) -> Result<&'static Encoding> {
        let start = self.span();
        if self.kind() == TokenKind::String
            && let ExprKind::Literal(Literal::String(name)) = self.atom()?.kind
            && let Ok(encoding) = encoding_named(&name)
        {
            return Ok(encoding);
        }
        let message = "ENCODING takes the name of an encoding in quotes, such as 'windows-1252' or 'shift_jis'";
        Err(self.error_at(start, message))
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
