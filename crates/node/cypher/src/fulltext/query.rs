//! Lucene's classic query syntax, without regular expressions.

use std::ops::Bound;

use crate::error::invalid;
use crate::value::excerpt;
use crate::{Error, ErrorKind, Result};

/// Longest full-text query, in bytes.
const TEXT_QUERY_BYTES_MAX: usize = 64 << 10;
/// Terms, phrases and groups in one full-text query.
const TEXT_QUERY_CLAUSES_MAX: usize = 1_024;
/// Levels of parentheses in a full-text query.
const TEXT_QUERY_DEPTH_MAX: usize = 32;
/// Edits between a fuzzy term and those that it finds.
const EDITS_MAX: usize = 2;

#[derive(Debug)]
pub struct TextQuery(pub(super) Vec<Clause>);

#[derive(Debug)]
pub(super) struct Clause {
    pub need: Need,
    pub test: Test,
    pub boost: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Optional,
    Required,
    Excluded,
}

#[derive(Debug)]
pub(super) enum Test {
    Everything,
    Group(Vec<Clause>),
    /// In the property of this name, or in any.
    Field(Option<String>, Words),
}

#[derive(Debug)]
pub(super) enum Words {
    /// Any of its terms.
    Text(String),
    /// With the positions by which its terms may be out of place.
    Phrase(String, u32),
    Pattern(Vec<Piece>),
    /// With the number of edits.
    Fuzzy(String, usize),
    Range(Bound<String>, Bound<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Piece {
    Character(char),
    /// `?`
    AnyCharacter,
    /// `*`
    AnyText,
}

impl TextQuery {
    /// An empty query finds nothing.
    pub fn parse(text: &str) -> Result<Self> {
        if text.len() > TEXT_QUERY_BYTES_MAX {
            return Err(too_large(TEXT_QUERY_BYTES_MAX, "bytes"));
        }
        let mut parser = Parser {
            text,
            rest: text,
            clauses: 0,
        };
        let clauses = parser.clauses(None, 0)?;
        match parser.rest.is_empty() {
            true => Ok(Self(clauses)),
            false => Err(parser.expected("a term")),
        }
    }
}

fn too_large(limit: usize, unit: &str) -> Error {
    let message = format!("the full-text query has more than {limit} {unit}; shorten it");
    Error::new(ErrorKind::Limit, "TextQueryTooLarge", message)
}

fn ends_term(character: char) -> bool {
    character.is_whitespace() || "!():^[]\"{}~/".contains(character)
}

fn text_of(pieces: &[Piece]) -> Option<String> {
    let characters = pieces.iter().map(|it| match it {
        Piece::Character(character) => Some(*character),
        Piece::AnyCharacter | Piece::AnyText => None,
    });
    characters.collect()
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    clauses: usize,
}

impl Parser<'_> {
    fn expected(&self, what: &str) -> Error {
        let place = self.text[..self.text.len() - self.rest.len()].chars();
        let message = format!(
            "expected {what} at character {} of the full-text query {}; put a backslash before a character that is \
             meant as text",
            place.count() + 1,
            excerpt(self.text)
        );
        invalid(message)
    }

    /// Skips white space first.
    fn eat(&mut self, mark: char) -> bool {
        self.rest = self.rest.trim_start();
        let after = self.rest.strip_prefix(mark);
        after.inspect(|it| self.rest = it).is_some()
    }

    fn eat_word(&mut self, words: &[&str]) -> bool {
        self.rest = self.rest.trim_start();
        let after = (words.iter().filter_map(|it| self.rest.strip_prefix(it)))
            .find(|it| it.chars().next().is_none_or(ends_term));
        after.inspect(|it| self.rest = it).is_some()
    }

    /// `AND` has no precedence: it makes both of its neighbours required.
    fn clauses(&mut self, field: Option<&str>, depth: usize) -> Result<Vec<Clause>> {
        let mut clauses: Vec<Clause> = Vec::new();
        loop {
            self.rest = self.rest.trim_start();
            if self.rest.is_empty() || self.rest.starts_with(')') {
                return Ok(clauses);
            }
            let is_joined = self.eat_word(&["AND", "&&"]);
            if !is_joined {
                self.eat_word(&["OR", "||"]);
            } else if let Some(last) = clauses.last_mut().filter(|it| it.need == Need::Optional) {
                last.need = Need::Required;
            }
            let need = match self.modifier() {
                Need::Optional if is_joined => Need::Required,
                need => need,
            };
            self.clauses += 1;
            if self.clauses > TEXT_QUERY_CLAUSES_MAX {
                return Err(too_large(TEXT_QUERY_CLAUSES_MAX, "clauses"));
            }
            let test = self.test(field, depth)?;
            let boost = match self.eat('^') {
                true => self.number().ok_or_else(|| self.expected("a number"))?,
                false => 1.0,
            };
            clauses.push(Clause { need, test, boost });
        }
    }

    fn modifier(&mut self) -> Need {
        if self.eat_word(&["NOT"]) {
            Need::Excluded
        } else if self.is_at_lone_sign() {
            Need::Optional
        } else if self.eat('-') || self.eat('!') {
            Need::Excluded
        } else if self.eat('+') {
            Need::Required
        } else {
            Need::Optional
        }
    }

    /// A sign before white space is text.
    fn is_at_lone_sign(&self) -> bool {
        let after = self.rest.strip_prefix(['+', '-', '!']);
        after.is_some_and(|it| it.chars().next().is_none_or(char::is_whitespace))
    }

    fn number(&mut self) -> Option<f64> {
        let after = (self.rest).trim_start_matches(|it: char| it.is_ascii_digit() || it == '.');
        let number = self.rest[..self.rest.len() - after.len()]
            .parse::<f32>()
            .ok();
        let number = number.filter(|it| it.is_finite())?;
        self.rest = after;
        Some(number.into())
    }

    fn test(&mut self, field: Option<&str>, depth: usize) -> Result<Test> {
        self.rest = self.rest.trim_start();
        let start = self.rest;
        let name = self.pieces(ends_term)?;
        let field = if !name.is_empty() && self.eat(':') {
            text_of(&name)
        } else {
            self.rest = start;
            field.map(str::to_owned)
        };
        if !self.eat('(') {
            return Ok(match (field, self.words()?) {
                (None, Words::Pattern(pieces)) if pieces == [Piece::AnyText] => Test::Everything,
                (field, words) => Test::Field(field, words),
            });
        }
        if depth == TEXT_QUERY_DEPTH_MAX {
            return Err(too_large(TEXT_QUERY_DEPTH_MAX, "levels of parentheses"));
        }
        let clauses = self.clauses(field.as_deref(), depth + 1)?;
        match self.eat(')') {
            true => Ok(Test::Group(clauses)),
            false => Err(self.expected("')'")),
        }
    }

    fn words(&mut self) -> Result<Words> {
        if self.eat('"') {
            let text = self.literal(|it| it == '"')?;
            if !self.eat('"') {
                return Err(self.expected("'\"'"));
            }
            let slop = self.eat('~').then(|| self.number()).flatten();
            return Ok(Words::Phrase(text, slop.unwrap_or(0.0) as u32));
        }
        if self.rest.starts_with(['[', '{']) {
            return self.range();
        }
        if self.is_at_lone_sign() {
            let sign;
            (sign, self.rest) = self.rest.split_at(1);
            return Ok(Words::Text(sign.to_owned()));
        }
        let pieces = self.pieces(ends_term)?;
        if pieces.is_empty() {
            return Err(self.expected("a term"));
        }
        let edits = self.eat('~').then(|| self.number());
        Ok(match (text_of(&pieces), edits) {
            (None, _) => Words::Pattern(pieces),
            (Some(text), None) => Words::Text(text),
            (Some(text), Some(number)) => {
                // A fraction is the share of characters that must agree.
                let edits = match number {
                    Some(it) if it > 0.0 && it < 1.0 => (1.0 - it) * text.chars().count() as f64,
                    Some(it) => it,
                    None => EDITS_MAX as f64,
                };
                Words::Fuzzy(text, (edits as usize).min(EDITS_MAX))
            }
        })
    }

    fn range(&mut self) -> Result<Words> {
        let bound = |text: String, is_included| match is_included {
            _ if text == "*" => Bound::Unbounded,
            true => Bound::Included(text),
            false => Bound::Excluded(text),
        };
        let is_included = !self.eat('{') && self.eat('[');
        let low = bound(self.range_end()?, is_included);
        if !self.eat_word(&["TO"]) {
            return Err(self.expected("TO"));
        }
        let (high, is_included) = (self.range_end()?, self.eat(']'));
        if !is_included && !self.eat('}') {
            return Err(self.expected("']' or '}'"));
        }
        Ok(Words::Range(low, bound(high, is_included)))
    }

    fn range_end(&mut self) -> Result<String> {
        self.rest = self.rest.trim_start();
        let text = self.literal(|it| it.is_whitespace() || "]}".contains(it))?;
        Ok(text.trim_matches('"').to_owned())
    }

    /// Wildcards are text here.
    fn literal(&mut self, is_end: impl Fn(char) -> bool) -> Result<String> {
        let characters = self.pieces(is_end)?.into_iter().map(|it| match it {
            Piece::Character(character) => character,
            Piece::AnyCharacter => '?',
            Piece::AnyText => '*',
        });
        Ok(characters.collect())
    }

    fn pieces(&mut self, is_end: impl Fn(char) -> bool) -> Result<Vec<Piece>> {
        let (mut pieces, mut characters) = (Vec::new(), self.rest.chars());
        while let Some(character) = characters.next().filter(|it| !is_end(*it)) {
            pieces.push(match character {
                '?' => Piece::AnyCharacter,
                '*' => Piece::AnyText,
                '\\' => Piece::Character(
                    (characters.next()).ok_or_else(|| self.expected("a character after '\\'"))?,
                ),
                other => Piece::Character(other),
            });
            self.rest = characters.as_str();
        }
        Ok(pieces)
    }
}
