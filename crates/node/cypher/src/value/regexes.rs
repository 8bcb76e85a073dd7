//! The `=~` operator, with a cache of compiled expressions.
//!
//! It steps a lazy automaton through the text itself. So matching takes linear time and can be cancelled, and there
//! are no backreferences and no lookaround.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use regex::{Regex, RegexBuilder};
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson;
use regex_automata::{Anchored, Input, MatchKind};

use super::{Value, excerpt};
use crate::error::invalid;
use crate::{Error, ErrorKind, Result};

const PATTERN_BYTES_MAX: usize = 64 << 10;
/// For the compiled expression, and again for the states that matching discovers.
const COMPILED_BYTES_MAX: usize = 2 << 20;
const CACHED_PATTERNS_MAX: usize = 32;
/// How much text passes between two reports of work.
const CHUNK_BYTES: usize = 256;

type Work<'a> = &'a dyn Fn(usize) -> Result<()>;

/// The regular expressions of one statement.
#[derive(Default)]
pub struct Regexes(
    RefCell<HashMap<Arc<str>, Matcher>>,
    RefCell<HashMap<String, Arc<Regex>>>,
);

impl Regexes {
    /// The pattern for searches with groups, as APOC's functions make them.
    pub(crate) fn searcher(&self, pattern: &str) -> Result<Arc<Regex>> {
        let mut cache = self.1.borrow_mut();
        if let Some(known) = cache.get(pattern) {
            return Ok(Arc::clone(known));
        }
        if cache.len() == CACHED_PATTERNS_MAX {
            cache.clear();
        }
        check_length(pattern)?;
        let compiled = RegexBuilder::new(&from_java_dialect(pattern))
            .size_limit(COMPILED_BYTES_MAX)
            .build();
        let compiled = compiled.map_err(|it| {
            failure(
                &format!("invalid regular expression {}", excerpt(pattern)),
                &it,
            )
        })?;
        Ok(Arc::clone(
            cache
                .entry(pattern.to_owned())
                .or_insert(Arc::new(compiled)),
        ))
    }

    /// `text =~ pattern`: whether the pattern matches the whole text. `None` unless both are strings. `work` takes
    /// units of about one row's cost, and its error ends the match.
    pub fn matches(&self, text: &Value, pattern: &Value, work: Work<'_>) -> Result<Option<bool>> {
        let (Value::String(text), Value::String(pattern)) = (text, pattern) else {
            return Ok(None);
        };
        let mut cache = self.0.borrow_mut();
        if let Some(matcher) = cache.get_mut(pattern) {
            return matcher.matches(text, work).map(Some);
        }
        if cache.len() == CACHED_PATTERNS_MAX {
            cache.clear();
        }
        let matcher = Matcher::compile(pattern)?;
        work(pattern.len() + matcher.state_count())?;
        cache
            .entry(Arc::clone(pattern))
            .or_insert(matcher)
            .matches(text, work)
            .map(Some)
    }
}

struct Matcher {
    automaton: DFA,
    states: Cache,
}

impl Matcher {
    fn compile(pattern: &str) -> Result<Self> {
        check_length(pattern)?;
        // The first alternative that matches may be too short, so all are followed.
        let config = DFA::config()
            .match_kind(MatchKind::All)
            .cache_capacity(COMPILED_BYTES_MAX)
            .skip_cache_capacity_check(true);
        let automaton = DFA::builder()
            .configure(config)
            .thompson(thompson::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX)))
            .build(&from_java_dialect(pattern))
            .map_err(|error| {
                failure(
                    &format!("invalid regular expression {}", excerpt(pattern)),
                    &error,
                )
            })?;
        Ok(Self {
            states: automaton.create_cache(),
            automaton,
        })
    }

    /// The most that one byte of text can cost.
    fn state_count(&self) -> usize {
        self.automaton.get_nfa().states().len()
    }

    fn matches(&mut self, text: &str, work: Work<'_>) -> Result<bool> {
        let gave_up =
            |error: &dyn std::error::Error| failure("cannot match the regular expression", error);
        let state_count = self.state_count();
        let Self { automaton, states } = self;
        let input = Input::new(text).anchored(Anchored::Yes);
        let mut state = automaton
            .start_state_forward(states, &input)
            .map_err(|error| gave_up(&error))?;
        for chunk in text.as_bytes().chunks(CHUNK_BYTES) {
            work(chunk.len() * state_count / CHUNK_BYTES)?;
            for byte in chunk {
                state = automaton
                    .next_state(states, state, *byte)
                    .map_err(|error| gave_up(&error))?;
                if state.is_dead() {
                    return Ok(false);
                }
            }
        }
        Ok(automaton
            .next_eoi_state(states, state)
            .map_err(|error| gave_up(&error))?
            .is_match())
    }
}

fn check_length(pattern: &str) -> Result<()> {
    if pattern.len() <= PATTERN_BYTES_MAX {
        return Ok(());
    }
    let message =
        format!("a regular expression may have at most {PATTERN_BYTES_MAX} bytes; shorten it");
    Err(Error::new(ErrorKind::Limit, "PatternTooLong", message))
}

fn failure(action: &str, mut error: &dyn std::error::Error) -> Error {
    while let Some(source) = error.source() {
        error = source;
    }
    // A syntax error draws the pattern first, and names the cause on its last line.
    let text = error.to_string();
    let cause = text
        .lines()
        .last()
        .unwrap_or_default()
        .trim_start_matches("error: ");
    invalid(format!("{action}: {cause}"))
}

/// Cypher's expressions are Java's, which quote between `\Q` and `\E`, and whose short classes hold only ASCII unless
/// the pattern starts with `(?U)`.
fn from_java_dialect(pattern: &str) -> String {
    let is_unicode = pattern.starts_with("(?U)");
    let (mut translated, mut rest) = (String::new(), pattern);
    while let Some((plain, escaped)) = rest.split_once('\\') {
        translated.push_str(plain);
        let (letter, after) = escaped.split_at(escaped.ceil_char_boundary(1));
        rest = after;
        match (letter, ascii_form(letter)) {
            ("Q", _) => {
                let (quoted, after) = rest.split_once("\\E").unwrap_or((rest, ""));
                translated.extend(
                    quoted
                        .chars()
                        .map(|it| format!("\\x{{{:X}}}", u32::from(it))),
                );
                rest = after;
            }
            (_, Some(ascii)) if !is_unicode => translated.push_str(ascii),
            _ => translated.extend(["\\", letter]),
        }
    }
    translated + rest
}

fn ascii_form(letter: &str) -> Option<&'static str> {
    Some(match letter {
        "d" => "[[:digit:]]",
        "D" => "[[:^digit:]]",
        "s" => "[[:space:]]",
        "S" => "[[:^space:]]",
        "w" => "[[:word:]]",
        "W" => "[[:^word:]]",
        "b" => r"(?-u:\b)",
        "B" => r"(?-u:\B)",
        // Plain characters in Java, and the edges of a word here.
        "<" => "<",
        ">" => ">",
        _ => return None,
    })
}
