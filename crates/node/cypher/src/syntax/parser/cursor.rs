//! The parser's place among the tokens, its errors and its limit on nesting.

use crate::syntax::ast::{Name, Span};
use crate::syntax::lexer::{Token, TokenKind};
use crate::syntax::{NESTING_MAX, error_at, literal, suggestion};
use crate::{Error, ErrorKind, Position, Result};

/// An error quotes no more of a token.
const QUOTED_CHARS_MAX: usize = 40;

/// The words that start a clause or a part of one.
const CLAUSE_WORDS: [&str; 19] = [
    "CALL", "CREATE", "DELETE", "DETACH", "FINISH", "FOREACH", "LIMIT", "MATCH", "MERGE",
    "OPTIONAL", "ORDER", "REMOVE", "RETURN", "SET", "SKIP", "UNION", "UNWIND", "WHERE", "WITH",
];

pub(super) struct Parser<'a> {
    pub text: &'a str,
    tokens: Vec<Token>,
    /// The index of the current token.
    pub index: usize,
    /// What the parser has tried in vain at the current token.
    alternatives: Vec<&'static str>,
    /// How far below the root of the tree the parser is.
    depth: usize,
    /// The greatest depth in the innermost unfinished subtree.
    deepest: usize,
    /// The index of a `|` that belongs to a comprehension, and so not to a label expression.
    pub separator: Option<usize>,
    /// The index of the last word that was read as a variable in an expression.
    pub last_variable: Option<usize>,
    /// The name after `USE`.
    pub database: Option<String>,
}

impl<'a> Parser<'a> {
    pub fn new(text: &'a str, tokens: Vec<Token>) -> Self {
        Self {
            text,
            tokens,
            index: 0,
            alternatives: Vec::new(),
            depth: 0,
            deepest: 0,
            separator: None,
            last_variable: None,
            database: None,
        }
    }

    /// Every index past the last token gives `End`.
    pub fn token(&self, index: usize) -> Token {
        self.tokens[index.min(self.tokens.len() - 1)]
    }

    pub fn source(&self, span: Span) -> &'a str {
        &self.text[span.start as usize..span.end as usize]
    }

    pub fn text_at(&self, index: usize) -> &'a str {
        self.source(self.token(index).span)
    }

    pub fn kind(&self) -> TokenKind {
        self.token(self.index).kind
    }

    pub fn span(&self) -> Span {
        self.token(self.index).span
    }

    /// From `start` to the last token that was read.
    pub fn span_from(&self, start: Span) -> Span {
        start.to(self.token(self.index.saturating_sub(1)).span)
    }

    /// The index that follows a token, or the whole group that a bracket opens.
    pub fn after(&self, index: usize) -> usize {
        self.token(index).after as usize
    }

    /// The tokens from `index` to the end of the enclosing brackets, without those of inner brackets.
    pub fn siblings(&self, index: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(index), |&index| Some(self.after(index)))
            .take_while(|&index| !matches!(self.text_at(index), ")" | "]" | "}" | ""))
    }

    /// Whether a token is this keyword or symbol.
    pub fn is(&self, index: usize, word: &str) -> bool {
        self.text_at(index).eq_ignore_ascii_case(word)
    }

    pub fn is_any(&self, index: usize, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(index, word))
    }

    pub fn is_name(&self, index: usize) -> bool {
        matches!(
            self.token(index).kind,
            TokenKind::Word | TokenKind::QuotedName
        )
    }

    pub fn at(&self, word: &str) -> bool {
        self.is(self.index, word)
    }

    pub fn at_ahead(&self, distance: usize, word: &str) -> bool {
        self.is(self.index + distance, word)
    }

    /// Whether the next tokens are the words of `phrase`, which spaces separate.
    pub fn at_phrase(&self, phrase: &str) -> bool {
        // Most tries fail, and the first byte shows that.
        let initial = |text: &str| text.bytes().next().map(|byte| byte.to_ascii_uppercase());
        if initial(self.text_at(self.index)) != initial(phrase) {
            return false;
        }
        let mut words = phrase.split(' ').enumerate();
        words.all(|(distance, word)| self.at_ahead(distance, word))
    }

    pub fn is_clause_word(&self, index: usize) -> bool {
        self.is_any(index, &CLAUSE_WORDS)
    }

    /// Moves to the next token, and returns the text of the current one.
    pub fn advance(&mut self) -> &'a str {
        let text = self.text_at(self.index);
        self.index += 1;
        self.alternatives.clear();
        text
    }

    /// Reads `phrase` if it is next.
    pub fn skip(&mut self, phrase: &str) -> bool {
        let found = self.at_phrase(phrase);
        if found {
            self.index += phrase.split(' ').count();
            self.alternatives.clear();
        }
        found
    }

    /// Like `skip`, and an error at this token names `phrase` among what was expected.
    pub fn eat(&mut self, phrase: &'static str) -> bool {
        let found = self.skip(phrase);
        if !found {
            self.note(phrase);
        }
        found
    }

    /// Reads the first of the phrases that is next, and returns its value.
    pub fn choose<T: Clone>(&mut self, choices: &[(&'static str, T)]) -> Option<T> {
        let (_, value) = choices.iter().find(|(phrase, _)| self.skip(phrase))?;
        Some(value.clone())
    }

    pub fn expect(&mut self, phrase: &'static str) -> Result<()> {
        for word in phrase.split(' ') {
            if !self.skip(word) {
                return Err(self.expected(word));
            }
        }
        Ok(())
    }

    /// Records that `what` could have stood here.
    pub fn note(&mut self, what: &'static str) {
        if !self.alternatives.contains(&what) {
            self.alternatives.push(what);
        }
    }

    pub fn identifier(&mut self, what: &'static str) -> Result<String> {
        if !self.is_name(self.index) {
            return Err(self.expected(what));
        }
        Ok(literal::name(self.advance()))
    }

    pub fn name(&mut self, what: &'static str) -> Result<Name> {
        let span = self.span();
        let text = self.identifier(what)?;
        Ok(Name { text, span })
    }

    /// `a.b.c`
    pub fn qualified_name(&mut self, what: &'static str) -> Result<Name> {
        let mut name = self.name(what)?;
        while self.skip(".") {
            name.text.push('.');
            name.text.push_str(&self.identifier(what)?);
        }
        name.span = self.span_from(name.span);
        Ok(name)
    }

    /// One or more items with commas between them.
    pub fn separated<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = Vec::new();
        loop {
            items.push(item(self)?);
            if !self.eat(",") {
                return Ok(items);
            }
        }
    }

    /// Any number of items with commas between them, and the closing bracket.
    pub fn separated_until<T>(
        &mut self,
        closing: &'static str,
        item: fn(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        if self.eat(closing) {
            return Ok(Vec::new());
        }
        let items = self.separated(item)?;
        self.expect(closing)?;
        Ok(items)
    }

    /// Parses a subtree one level further down. Every cycle of calls in the parser passes here.
    pub fn nested<T>(&mut self, subtree: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outer = std::mem::replace(&mut self.deepest, self.depth);
        self.deepen()?;
        self.depth += 1;
        let result = subtree(self);
        self.depth -= 1;
        self.deepest = self.deepest.max(outer);
        result
    }

    /// Accounts for a new node above all of the current subtree, as in `a.b.c`.
    pub fn deepen(&mut self) -> Result<()> {
        self.deepest += 1;
        if self.deepest <= NESTING_MAX {
            return Ok(());
        }
        let message = format!(
            "the statement nests more than {NESTING_MAX} levels deep; name its parts with WITH"
        );
        let position = Position::of(self.text, self.span().start as usize);
        Err(Error::new(ErrorKind::Limit, "NestingTooDeep", message).at(position))
    }

    /// An error at the current token.
    pub fn error(&self, message: impl Into<String>) -> Error {
        self.error_at(self.span(), message)
    }

    pub fn error_at(&self, span: Span, message: impl Into<String>) -> Error {
        error_at(self.text, span, "UnexpectedSyntax", message)
    }

    /// An error that lists what could have stood at the current token, `what` last.
    #[cold]
    pub fn expected(&mut self, what: &'static str) -> Error {
        let found = self.text_at(self.index);
        if self.kind() == TokenKind::Symbol && !found.is_ascii() {
            let code = found.chars().next().map_or(0, u32::from);
            let message = format!(
                "the character '{found}' (U+{code:04X}) is valid only in strings and in backticks"
            );
            return error_at(self.text, self.span(), "InvalidUnicodeCharacter", message);
        }
        // In `WHERE RETURN n`, the mistake is the missing expression, not `n`.
        let keyword = self.last_variable.filter(|&index| {
            index + 1 == self.index && self.is_clause_word(index) && self.is_name(self.index)
        });
        if let Some(index) = keyword {
            let message = format!("expected an expression, found '{}'", self.text_at(index));
            return self.error_at(self.token(index).span, message);
        }
        self.note(what);
        let message = format!(
            "expected {}, found {}",
            self.list_alternatives(),
            self.found()
        );
        self.error(message)
    }

    fn list_alternatives(&self) -> String {
        let mut list = String::new();
        for (index, alternative) in self.alternatives.iter().enumerate() {
            if index > 0 {
                let last = index + 1 == self.alternatives.len();
                list.push_str(if last { " or " } else { ", " });
            }
            let is_symbol = !alternative.starts_with(char::is_alphabetic);
            let quote = if is_symbol { "'" } else { "" };
            list.extend([quote, alternative, quote]);
        }
        list
    }

    fn found(&self) -> String {
        let text = self.text_at(self.index);
        match self.kind() {
            TokenKind::End => return "the end of the statement".to_owned(),
            TokenKind::String => return "a string".to_owned(),
            _ => {}
        }
        let shown: String = text.chars().take(QUOTED_CHARS_MAX).collect();
        let clauses = self
            .alternatives
            .contains(&"a clause")
            .then_some(CLAUSE_WORDS);
        let known = clauses
            .into_iter()
            .flatten()
            .chain(self.alternatives.iter().copied());
        match suggestion(text, known)
            .filter(|known| !self.is_clause_word(self.index) && !self.at(known))
        {
            Some(known) => format!("'{shown}'; did you mean {known}?"),
            None => format!("'{}'", shown.escape_debug()),
        }
    }
}
