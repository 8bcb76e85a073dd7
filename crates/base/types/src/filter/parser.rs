//! From tokens to a filter, by recursive descent of bounded depth.

use super::lexer::{Token, tokens};
use super::times::{TimeField, TimeTest};
use super::{
    Comparison, EdgeTest, Expression, Filter, FilterError, FilterErrorReason, Literal, Test,
};
use crate::limits::{FILTER_BYTES_MAX, FILTER_DEPTH_MAX};
use crate::model::{MemoryId, Relation, Unit, Value};
use crate::scope::Scope;

/// The bytes and the levels that a node may put around a caller's filter.
const ADDED_BYTES_MAX: usize = 1_024;
const ADDED_DEPTH_MAX: usize = 4;

impl Filter {
    /// Parses a filter. An empty text is no filter: callers take it as "all" before this.
    ///
    /// # Errors
    /// When the text is too long, nested too deep, or not of the grammar.
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        Self::parse_within(text, FILTER_BYTES_MAX, FILTER_DEPTH_MAX)
    }

    /// Parses a filter that a node has checked, and to which it may have added conditions.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn parse_extended(text: &str) -> Result<Self, FilterError> {
        let bytes_max = FILTER_BYTES_MAX + ADDED_BYTES_MAX;
        Self::parse_within(text, bytes_max, FILTER_DEPTH_MAX + ADDED_DEPTH_MAX)
    }

    fn parse_within(text: &str, bytes_max: usize, depth_max: usize) -> Result<Self, FilterError> {
        if text.len() > bytes_max {
            let reason = FilterErrorReason::TooLong { bytes: text.len() };
            return Err(FilterError {
                position: FILTER_BYTES_MAX,
                reason,
            });
        }
        let mut parser = Parser {
            tokens: tokens(text)?,
            next: 0,
            depth: 0,
            depth_max,
            is_negated: false,
        };
        let expression = parser.any()?;
        match parser.peek() {
            Token::End => Ok(Self { expression }),
            _ => Err(parser.unexpected("'and', 'or' or the end")),
        }
    }
}

struct Parser {
    /// The last one is [`Token::End`], which is never passed.
    tokens: Vec<(usize, Token)>,
    next: usize,
    depth: usize,
    depth_max: usize,
    /// Under an odd number of `not`.
    is_negated: bool,
}

type Parsed<T> = Result<T, FilterError>;

impl Parser {
    fn peek(&self) -> &Token {
        &self.tokens[self.next].1
    }

    fn take(&mut self) -> Token {
        let token = self.peek().clone();
        if token != Token::End {
            self.next += 1;
        }
        token
    }

    fn error(&self, reason: FilterErrorReason) -> FilterError {
        FilterError {
            position: self.tokens[self.next].0,
            reason,
        }
    }

    fn unexpected(&self, expected: &'static str) -> FilterError {
        let found = self.peek().describe();
        self.error(FilterErrorReason::Unexpected { expected, found })
    }

    /// Keywords are known in any case.
    fn eat_word(&mut self, keyword: &str) -> bool {
        let found = matches!(self.peek(), Token::Word(word) if word.eq_ignore_ascii_case(keyword));
        if found {
            self.next += 1;
        }
        found
    }

    fn expect(&mut self, token: &Token, expected: &'static str) -> Parsed<()> {
        if self.peek() == token {
            self.take();
            Ok(())
        } else {
            Err(self.unexpected(expected))
        }
    }

    fn any(&mut self) -> Parsed<Expression> {
        let mut parts = vec![self.all()?];
        while self.eat_word("or") {
            parts.push(self.all()?);
        }
        Ok(join(parts, Expression::Or, |part| match part {
            Expression::Or(inner) => Ok(inner),
            other => Err(other),
        }))
    }

    fn all(&mut self) -> Parsed<Expression> {
        let mut parts = vec![self.one()?];
        while self.eat_word("and") {
            parts.push(self.one()?);
        }
        Ok(join(parts, Expression::And, |part| match part {
            Expression::And(inner) => Ok(inner),
            other => Err(other),
        }))
    }

    fn one(&mut self) -> Parsed<Expression> {
        if self.depth == self.depth_max {
            return Err(self.error(FilterErrorReason::TooDeep));
        }
        self.depth += 1;
        let expression = if self.eat_word("not") {
            self.is_negated ^= true;
            let inner = self.one()?;
            self.is_negated ^= true;
            Expression::Not(Box::new(inner))
        } else if *self.peek() == Token::Open {
            self.take();
            let inner = self.any()?;
            self.expect(&Token::Close, "')'")?;
            inner
        } else {
            Expression::Test(self.test()?.under(self.is_negated))
        };
        self.depth -= 1;
        Ok(expression)
    }

    fn test(&mut self) -> Parsed<Test> {
        if self.eat_word("label") {
            self.label()
        } else if self.eat_word("confidence") {
            self.confidence()
        } else if self.eat_word("edge") {
            self.edge()
        } else if self.eat_word("scope") {
            self.expect(&Token::Comparison(Comparison::Equal), "'='")?;
            let scope = self.text_as("a scope in quotes", |name| Scope::new(name).ok())?;
            Ok(Test::Scope(scope))
        } else if self.eat_word("exists") {
            self.expect(&Token::Open, "'('")?;
            let key = self.property()?;
            self.expect(&Token::Close, "')'")?;
            Ok(Test::Exists(key))
        } else if matches!(self.peek(), Token::Word(word) if word.eq_ignore_ascii_case("property"))
        {
            self.property_test()
        } else if let Some(field) = TimeField::ALL
            .into_iter()
            .find(|it| self.eat_word(it.name()))
        {
            let comparison = self.comparison("a comparison")?;
            let expected = "a time in quotes, such as \"2026-05-01\" or \"2026-05-01T12:00:00Z\"";
            let millis = self.text_as(expected, |text| crate::time::parse(text).ok())?;
            Ok(Test::Time(TimeTest {
                field,
                comparison,
                millis,
            }))
        } else {
            Err(self.unexpected(
                "'label', 'property', 'confidence', 'edge', 'scope', a time such as 'created', 'exists', 'not' or '('",
            ))
        }
    }

    fn label(&mut self) -> Parsed<Test> {
        if self.eat_word("in") {
            return Ok(Test::Label(self.list(Self::text)?));
        }
        self.expect(&Token::Comparison(Comparison::Equal), "'=' or 'in'")?;
        Ok(Test::Label(vec![self.text()?]))
    }

    fn confidence(&mut self) -> Parsed<Test> {
        let comparison = self.comparison("a comparison")?;
        let number = match *self.peek() {
            Token::Number(number) => number,
            Token::Integer(integer) => integer as f64,
            _ => return Err(self.unexpected("a number")),
        };
        let value =
            Unit::from_f64(number).map_err(|_| self.error(FilterErrorReason::Confidence))?;
        self.take();
        Ok(Test::Confidence { comparison, value })
    }

    /// `edge("relation")`, or `edge("relation") = "id"`.
    fn edge(&mut self) -> Parsed<Test> {
        self.expect(&Token::Open, "'('")?;
        let relation = self.text_as("a relation name in quotes", Relation::new)?;
        self.expect(&Token::Close, "')'")?;
        let mut to = None;
        if *self.peek() == Token::Comparison(Comparison::Equal) {
            self.take();
            to = Some(self.text_as("a memory id in quotes", |id| MemoryId::new(id).ok())?);
        }
        Ok(Test::Edge(EdgeTest { relation, to }))
    }

    fn text_as<T>(&mut self, expected: &'static str, make: fn(&str) -> Option<T>) -> Parsed<T> {
        let made = match self.peek() {
            Token::Text(text) => make(text),
            _ => None,
        };
        let made = made.ok_or_else(|| self.unexpected(expected))?;
        self.take();
        Ok(made)
    }

    fn property_test(&mut self) -> Parsed<Test> {
        let key = self.property()?;
        if self.eat_word("has") {
            return Ok(Test::Has {
                key,
                item: self.literal()?,
            });
        }
        if self.eat_word("in") {
            return Ok(Test::In {
                key,
                values: self.list(Self::literal)?,
            });
        }
        let comparison = self.comparison("a comparison, 'in' or 'has'")?;
        Ok(Test::Compare {
            key,
            comparison,
            value: self.literal()?,
        })
    }

    /// `property.name`, `property.nested.name` or `property."any name".inner`.
    fn property(&mut self) -> Parsed<String> {
        if !self.eat_word("property") {
            return Err(self.unexpected("'property'"));
        }
        self.expect(&Token::Dot, "'.'")?;
        let mut key = self.name()?;
        while *self.peek() == Token::Dot {
            self.take();
            key.push('.');
            key.push_str(&self.name()?);
        }
        Ok(key)
    }

    fn name(&mut self) -> Parsed<String> {
        match self.peek() {
            Token::Word(word) | Token::Text(word) => {
                let word = word.clone();
                self.take();
                Ok(word)
            }
            _ => Err(self.unexpected("a property name")),
        }
    }

    fn comparison(&mut self, expected: &'static str) -> Parsed<Comparison> {
        match *self.peek() {
            Token::Comparison(comparison) => {
                self.take();
                Ok(comparison)
            }
            _ => Err(self.unexpected(expected)),
        }
    }

    fn text(&mut self) -> Parsed<String> {
        match self.peek() {
            Token::Text(text) => {
                let text = text.clone();
                self.take();
                Ok(text)
            }
            _ => Err(self.unexpected("text in quotes")),
        }
    }

    fn literal(&mut self) -> Parsed<Literal> {
        let literal = match self.peek() {
            Token::Text(text) => Literal::Text(text.clone()),
            Token::Number(number) => Literal::Plain(Value::Float(*number)),
            Token::Integer(integer) => Literal::Plain(Value::Integer(*integer)),
            Token::Word(word) if word.eq_ignore_ascii_case("null") => Literal::Plain(Value::Null),
            Token::Word(word) if word.eq_ignore_ascii_case("true") => {
                Literal::Plain(Value::Boolean(true))
            }
            Token::Word(word) if word.eq_ignore_ascii_case("false") => {
                Literal::Plain(Value::Boolean(false))
            }
            _ => return Err(self.unexpected("text in quotes, a number, true, false or null")),
        };
        self.take();
        Ok(literal)
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        self.expect(&Token::Open, "'('")?;
        let mut items = vec![item(self)?];
        while *self.peek() == Token::Comma {
            self.take();
            items.push(item(self)?);
        }
        self.expect(&Token::Close, "',' or ')'")?;
        Ok(items)
    }
}

/// One part stays itself; parts of the same kind, which came in parentheses, are taken in.
fn join(
    mut parts: Vec<Expression>,
    make: fn(Vec<Expression>) -> Expression,
    open: fn(Expression) -> Result<Vec<Expression>, Expression>,
) -> Expression {
    if parts.len() == 1
        && let Some(only) = parts.pop()
    {
        return only;
    }
    let mut flat = Vec::new();
    for part in parts {
        match open(part) {
            Ok(inner) => flat.extend(inner),
            Err(other) => flat.push(other),
        }
    }
    make(flat)
}
