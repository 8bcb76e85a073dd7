//! The forms of GQL for trimming and normalising strings, as calls of functions.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{Expr, ExprKind, FunctionCall, Literal};

const FORMS: [&str; 4] = ["NFC", "NFD", "NFKC", "NFKD"];
const SIDES: [(&str, &str); 3] = [
    ("BOTH", "btrim"),
    ("LEADING", "ltrim"),
    ("TRAILING", "rtrim"),
];

fn call(name: &str, arguments: Vec<Expr>) -> ExprKind {
    ExprKind::Function(Box::new(FunctionCall {
        name: name.to_owned(),
        distinct: false,
        arguments,
    }))
}

impl Parser<'_> {
    /// Whether `trim(.. FROM text)` is next. A `from` among ordinary arguments is a variable or a key.
    pub(super) fn at_trim_from(&self) -> bool {
        let is_keyword = |at: usize| {
            self.is(at, "FROM")
                && !self.is(at - 1, ".")
                && (self.starts_operand(at + 1) || self.is(at + 1, "("))
        };
        self.at_phrase("TRIM (") && self.siblings(self.index + 2).any(is_keyword)
    }

    pub(super) fn trim_from(&mut self) -> Result<ExprKind> {
        self.expect("TRIM (")?;
        let name = self.choose(&SIDES).unwrap_or("btrim");
        let characters = (!self.at("FROM")).then(|| self.expression()).transpose()?;
        self.expect("FROM")?;
        let text = self.expression()?;
        self.expect(")")?;
        Ok(call(
            name,
            std::iter::once(text).chain(characters).collect(),
        ))
    }

    /// What follows `normalize(`.
    pub(super) fn normalize(&mut self) -> Result<ExprKind> {
        let mut arguments = vec![self.expression()?];
        if self.eat(",") {
            arguments.push(self.normal_form().map_or_else(|| self.expression(), Ok)?);
        }
        self.expect(")")?;
        Ok(call("normalize", arguments))
    }

    pub(super) fn at_normalized(&self) -> bool {
        self.at_ahead(usize::from(self.is_any(self.index, &FORMS)), "NORMALIZED")
    }

    /// What follows `IS` in `text IS NFC NORMALIZED`.
    pub(super) fn normalized(&mut self, text: Expr) -> ExprKind {
        let form = self.normal_form();
        self.advance();
        call("isnormalized", std::iter::once(text).chain(form).collect())
    }

    fn normal_form(&mut self) -> Option<Expr> {
        let start = self.span();
        let form = self.is_any(self.index, &FORMS).then(|| self.advance())?;
        Some(self.expr_from(start, ExprKind::Literal(Literal::String(form.to_owned()))))
    }
}
