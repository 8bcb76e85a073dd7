//! Prefix, infix and postfix operators, by precedence climbing.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{
    ArithmeticOp, ComparisonOp, Expr, ExprKind, LogicalOp, PredicateOp, Span, UnaryOp,
};
use crate::syntax::lexer::TokenKind;

/// From the loosest to the tightest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    None,
    Or,
    Xor,
    And,
    Not,
    Comparison,
    Predicate,
    Sum,
    Product,
    Power,
    Sign,
    Postfix,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operator {
    Logical(LogicalOp),
    Comparison(ComparisonOp),
    Predicate(PredicateOp),
    Arithmetic(ArithmeticOp),
    /// `IS ..` or `::`
    Test,
    Property,
    Subscript,
    Labels,
}

impl Operator {
    fn precedence(self) -> Precedence {
        use ArithmeticOp::{Add, Concatenate, Divide, Modulo, Multiply, Power, Subtract};
        match self {
            Self::Logical(LogicalOp::Or) => Precedence::Or,
            Self::Logical(LogicalOp::Xor) => Precedence::Xor,
            Self::Logical(LogicalOp::And) => Precedence::And,
            Self::Comparison(_) => Precedence::Comparison,
            Self::Predicate(_) | Self::Test => Precedence::Predicate,
            Self::Arithmetic(Add | Subtract | Concatenate) => Precedence::Sum,
            Self::Arithmetic(Multiply | Divide | Modulo) => Precedence::Product,
            Self::Arithmetic(Power) => Precedence::Power,
            Self::Property | Self::Subscript | Self::Labels => Precedence::Postfix,
        }
    }
}

const WORD_OPERATORS: [(&str, Operator); 8] = [
    ("AND", Operator::Logical(LogicalOp::And)),
    ("OR", Operator::Logical(LogicalOp::Or)),
    ("XOR", Operator::Logical(LogicalOp::Xor)),
    ("IN", Operator::Predicate(PredicateOp::In)),
    ("STARTS", Operator::Predicate(PredicateOp::StartsWith)),
    ("ENDS", Operator::Predicate(PredicateOp::EndsWith)),
    ("CONTAINS", Operator::Predicate(PredicateOp::Contains)),
    ("IS", Operator::Test),
];

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Expr> {
        self.operand(Precedence::None)
    }

    /// An atom with its properties, subscripts and labels, as on the left of `SET .. =`.
    pub(super) fn postfix_expression(&mut self) -> Result<Expr> {
        self.operand(Precedence::Sign)
    }

    /// `WHERE predicate`, if it is next.
    pub(super) fn where_clause(&mut self) -> Result<Option<Expr>> {
        self.eat("WHERE").then(|| self.expression()).transpose()
    }

    /// Whether a token starts an operand, and could not follow one.
    pub(super) fn starts_operand(&self, index: usize) -> bool {
        let follows = self.is(index, "AS")
            || self.is_clause_word(index)
            || WORD_OPERATORS.iter().any(|(word, _)| self.is(index, word));
        !follows && !matches!(self.token(index).kind, TokenKind::Symbol | TokenKind::End)
    }

    /// A comparison whose left side is not in the text, as in `CASE x WHEN > 3`, if one is next.
    pub(super) fn partial_comparison(&mut self, left: Expr) -> Result<Option<Expr>> {
        let compares = |op: &Operator| {
            matches!(
                op.precedence(),
                Precedence::Comparison | Precedence::Predicate
            )
        };
        let Some(operator) = self.operator().filter(compares) else {
            return Ok(None);
        };
        let start = self.span();
        let kind = self.nested(|parser| parser.apply(operator, Box::new(left)))?;
        Ok(Some(self.expr_from(start, kind)))
    }

    pub(super) fn expr_from(&self, start: Span, kind: ExprKind) -> Expr {
        let span = self.span_from(start);
        Expr { kind, span }
    }

    /// An expression whose operators all bind tighter than `outer`.
    fn operand(&mut self, outer: Precedence) -> Result<Expr> {
        self.nested(|parser| {
            let start = parser.span();
            let mut left = parser.prefixed(outer)?;
            while let Some(operator) = parser.operator().filter(|op| op.precedence() > outer) {
                parser.deepen()?;
                let kind = parser.apply(operator, Box::new(left))?;
                left = parser.expr_from(start, kind);
            }
            Ok(left)
        })
    }

    fn prefixed(&mut self, outer: Precedence) -> Result<Expr> {
        let start = self.span();
        let (operator, precedence) = if self.at("NOT") {
            (UnaryOp::Not, outer.max(Precedence::Not))
        } else if self.at("+") {
            (UnaryOp::Plus, Precedence::Sign)
        } else if self.at("-") && self.token(self.index + 1).kind != TokenKind::Number {
            (UnaryOp::Minus, Precedence::Sign)
        } else {
            return self.atom();
        };
        self.advance();
        let operand = Box::new(self.operand(precedence)?);
        Ok(self.expr_from(start, ExprKind::Unary(operator, operand)))
    }

    /// The infix or postfix operator that starts at the current token.
    fn operator(&self) -> Option<Operator> {
        Some(match self.text_at(self.index) {
            "." => Operator::Property,
            "[" => Operator::Subscript,
            ":" => Operator::Labels,
            "::" => Operator::Test,
            "=" => Operator::Comparison(ComparisonOp::Equal),
            "<>" | "!=" => Operator::Comparison(ComparisonOp::NotEqual),
            "<" => Operator::Comparison(ComparisonOp::Less),
            "<=" => Operator::Comparison(ComparisonOp::LessOrEqual),
            ">" => Operator::Comparison(ComparisonOp::Greater),
            ">=" => Operator::Comparison(ComparisonOp::GreaterOrEqual),
            "=~" => Operator::Predicate(PredicateOp::Matches),
            "+" => Operator::Arithmetic(ArithmeticOp::Add),
            "-" => Operator::Arithmetic(ArithmeticOp::Subtract),
            "||" => Operator::Arithmetic(ArithmeticOp::Concatenate),
            "*" => Operator::Arithmetic(ArithmeticOp::Multiply),
            "/" => Operator::Arithmetic(ArithmeticOp::Divide),
            "%" => Operator::Arithmetic(ArithmeticOp::Modulo),
            "^" => Operator::Arithmetic(ArithmeticOp::Power),
            _ if self.kind() != TokenKind::Word => return None,
            _ => WORD_OPERATORS.iter().find(|(word, _)| self.at(word))?.1,
        })
    }

    /// Reads `operator` and all that belongs to it on its right.
    fn apply(&mut self, operator: Operator, left: Box<Expr>) -> Result<ExprKind> {
        match operator {
            Operator::Logical(op) => self.logical(op, *left),
            Operator::Comparison(_) => self.comparison(left),
            Operator::Arithmetic(_) => self.arithmetic(operator.precedence(), left),
            Operator::Predicate(op) => self.predicate(op, left),
            Operator::Test => self.test(left),
            Operator::Subscript => self.subscript(left),
            Operator::Property => {
                self.advance();
                Ok(ExprKind::Property(
                    left,
                    self.identifier("a property name")?,
                ))
            }
            Operator::Labels => {
                self.advance();
                Ok(ExprKind::HasLabels(left, Box::new(self.node_labels()?)))
            }
        }
    }

    fn logical(&mut self, op: LogicalOp, first: Expr) -> Result<ExprKind> {
        let operator = Operator::Logical(op);
        let mut operands = vec![first];
        while self.operator() == Some(operator) {
            self.advance();
            operands.push(self.operand(operator.precedence())?);
        }
        Ok(ExprKind::Logical(op, operands))
    }

    fn comparison(&mut self, first: Box<Expr>) -> Result<ExprKind> {
        let mut rest = Vec::new();
        while let Some(Operator::Comparison(op)) = self.operator() {
            self.advance();
            rest.push((op, self.operand(Precedence::Comparison)?));
        }
        Ok(ExprKind::Comparison(first, rest))
    }

    fn arithmetic(&mut self, precedence: Precedence, first: Box<Expr>) -> Result<ExprKind> {
        let mut rest = Vec::new();
        while let Some(operator @ Operator::Arithmetic(op)) = self.operator()
            && operator.precedence() == precedence
        {
            self.advance();
            rest.push((op, self.operand(precedence)?));
        }
        Ok(ExprKind::Arithmetic(first, rest))
    }

    fn predicate(&mut self, op: PredicateOp, left: Box<Expr>) -> Result<ExprKind> {
        self.advance();
        if matches!(op, PredicateOp::StartsWith | PredicateOp::EndsWith) {
            self.expect("WITH")?;
        }
        let right = self.operand(Precedence::Predicate)?;
        Ok(ExprKind::Predicate(op, left, Box::new(right)))
    }

    /// `IS NULL`, `IS :: TYPE`, `IS NORMALIZED` or `IS Label`; the first three also with `NOT`.
    fn test(&mut self, operand: Box<Expr>) -> Result<ExprKind> {
        let start = operand.span;
        let negated = self.skip("IS") && self.eat("NOT");
        if self.eat("NULL") {
            let op = if negated {
                UnaryOp::IsNotNull
            } else {
                UnaryOp::IsNull
            };
            return Ok(ExprKind::Unary(op, operand));
        }
        let test = if self.at_normalized() {
            self.normalized(*operand)
        } else if self.eat("::") || self.skip("TYPED") {
            ExprKind::IsTyped(operand, self.types()?)
        } else if negated || self.is_any(self.index, &["TRUE", "FALSE"]) {
            return Err(self.expected("NULL"));
        } else {
            return Ok(ExprKind::HasLabels(operand, Box::new(self.node_labels()?)));
        };
        if !negated {
            return Ok(test);
        }
        self.deepen()?;
        Ok(ExprKind::Unary(
            UnaryOp::Not,
            Box::new(self.expr_from(start, test)),
        ))
    }

    /// `[index]` or `[from..to]`
    fn subscript(&mut self, list: Box<Expr>) -> Result<ExprKind> {
        self.advance();
        let from = self.bound_before("..")?;
        let kind = match (from, self.eat("..")) {
            (Some(index), false) => ExprKind::Index(list, index),
            (from, _) => {
                let to = self.bound_before("]")?;
                ExprKind::Slice { list, from, to }
            }
        };
        self.expect("]")?;
        Ok(kind)
    }

    fn bound_before(&mut self, next: &str) -> Result<Option<Box<Expr>>> {
        if self.at(next) {
            return Ok(None);
        }
        Ok(Some(Box::new(self.expression()?)))
    }
}
