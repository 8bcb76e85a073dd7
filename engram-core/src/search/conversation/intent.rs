//! What the wording of a question says about the turns that answer it. The words are English.

use crate::text::tokens;

/// A text with so many sentences is a message of the chat, not a question about the chat.
const MESSAGE_SENTENCES: usize = 3;
const FIRST_PERSON: &str = "i|my|we|our";
const QUESTION_WORDS: &str = "what|which|who|when|where|why|how|does|did|do|can|should|is there";
/// Requests for the course of a matter, whose evidence lies in many sessions.
const OVERVIEW: &str = "summarize|summarise|recap|chronological|chronologically|over time|so far\
    |order in which|what order|which order";
/// These are such requests after "a" or "an". "The summary" is a thing to find.
const OVERVIEW_NOUNS: &str = "summary|overview";
/// Words that say how to answer a request for an overview, not what it is about.
const REQUEST_WORDS: &str = "can|give|tell|show|list|walk|provide|remind|please|summary|summarize|summarise|recap\
    |overview|comprehensive|complete|chronological|chronologically|order|mention|mentioned|brought|up|discussed\
    |talked|aspects|different|various|including|related|across|throughout|conversation|conversations|discussion\
    |discussions|chat|chats|session|sessions|messages|over|time|far|past";
/// The beginnings of verbs that follow "you" in a question about what an assistant said.
const SAYING: &str =
    "recommend|suggest|mention|said|gave|told|advis|propos|wrote|listed|explained|showed|offered";
/// Before "you", these make a request of it.
const REQUESTING: &str = "do|can|could|would";
const OWN_WORDS: &str =
    "did i|have i|had i|was i|am i|do i|i mentioned|i said|i told|i brought|i asked";

/// What a question to a chat with an assistant looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// What the user said. It is also the intent of a text that shows no other.
    User,
    /// What the assistant said.
    Assistant,
    /// The course of a matter over several sessions.
    Overview,
    /// What the user's latest message continues.
    Continuation,
}

/// The words of a text in lower case, each without what follows an apostrophe.
struct Words(Vec<String>);

impl Words {
    fn of(text: &str) -> Self {
        Self(text.split_whitespace().map(letters).collect())
    }

    /// `phrases` are separated by `|`.
    fn has(&self, phrases: &str) -> bool {
        let text = format!(" {} ", self.0.join(" "));
        let mut phrases = phrases.split('|');
        phrases.any(|phrase| text.contains(&format!(" {phrase} ")))
    }

    fn asks_for_overview(&self) -> bool {
        let follows_article = |at: usize| {
            let before = &self.0[at.saturating_sub(2)..at];
            before.iter().any(|it| is_among(it, "a|an"))
        };
        let mut words = self.0.iter().enumerate();
        self.has(OVERVIEW)
            || words.any(|(at, word)| is_among(word, OVERVIEW_NOUNS) && follows_article(at))
    }

    fn asks_what_you_said(&self) -> bool {
        let says = |word: &str| SAYING.split('|').any(|it| word.starts_with(it));
        let is_request = |at: usize| at > 0 && is_among(&self.0[at - 1], REQUESTING);
        let mut pairs = self.0.windows(2).enumerate();
        self.has("did you")
            || pairs.any(|(at, pair)| pair[0] == "you" && says(&pair[1]) && !is_request(at))
    }
}

fn letters(word: &str) -> String {
    let mut runs = word.split(|it: char| !it.is_alphanumeric());
    let first = runs.find(|it| !it.is_empty()).unwrap_or_default();
    first.to_lowercase()
}

fn is_among(word: &str, words: &str) -> bool {
    words.split('|').any(|it| it == word)
}

fn ends_sentence(word: &str) -> bool {
    let is_abbreviation =
        |stem: &str| stem.contains('.') || stem.len() <= 2 && stem.starts_with(char::is_uppercase);
    word.ends_with(['?', '!'])
        || word
            .strip_suffix('.')
            .is_some_and(|it| !is_abbreviation(it))
}

fn sentences(text: &str) -> Vec<String> {
    let words = Vec::from_iter(text.split_whitespace());
    let sentences = words.split_inclusive(|word| ends_sentence(word));
    sentences.map(|it| it.join(" ")).collect()
}

impl Intent {
    #[must_use]
    pub fn of(question: &str) -> Self {
        if sentences(question).len() >= MESSAGE_SENTENCES {
            return Self::Continuation;
        }
        let words = Words::of(question);
        if words.asks_for_overview() {
            Self::Overview
        } else if words.asks_what_you_said()
            || !words.has(FIRST_PERSON) && words.has(QUESTION_WORDS)
        {
            Self::Assistant
        } else {
            Self::User
        }
    }
}

/// Whether a question asks what the user has said or done.
pub(super) fn asks_for_own_words(question: &str) -> bool {
    Words::of(question).has(OWN_WORDS)
}

/// What a request for an overview is about. Its other words would decide its vector. `None` for other questions,
/// and for a request that names no topic.
#[must_use]
pub fn overview_topic(question: &str) -> Option<String> {
    if Intent::of(question) != Intent::Overview {
        return None;
    }
    // Sentences after the request say how to answer.
    let sentences = sentences(question);
    let mut each = sentences.iter();
    let request = each.rposition(|it| Words::of(it).asks_for_overview())?;
    let words = sentences[..=request].iter().flat_map(|it| it.split(' '));
    let words = words.map(|word| word.trim_matches([',', '.', '?', '!', ';', ':']));
    let is_topical = |word: &&str| {
        let letters = letters(word);
        // The analyser keeps a stop word that stands alone.
        let is_stop_word = tokens(&format!("{letters} word")).len() == 1;
        let is_acronym = letters.len() > 1 && !word.contains(char::is_lowercase);
        is_acronym || !is_stop_word && !is_among(&letters, REQUEST_WORDS)
    };
    let topic = Vec::from_iter(words.filter(is_topical)).join(" ");
    (!topic.is_empty()).then_some(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wording_decides_the_intent() {
        for (question, intent) in [
            ("Where do I live?", Intent::User),
            ("Can you suggest a film for my son?", Intent::User),
            ("tortoise name", Intent::User),
            ("Wo wohne ich?", Intent::User),
            ("Did Dr. J. Smith call my office?", Intent::User),
            ("Where is the summary of my trip?", Intent::User),
            ("What did you say about my knee?", Intent::Assistant),
            ("The books you recommended to my aunt", Intent::Assistant),
            ("What's the default port?", Intent::Assistant),
            ("Give me a short summary of my trip", Intent::Overview),
            ("How has the garden changed over time?", Intent::Overview),
            ("I'm back. It went well! What now?", Intent::Continuation),
            ("", Intent::User),
        ] {
            assert_eq!(Intent::of(question), intent, "{question}");
        }
    }

    #[test]
    fn a_request_for_an_overview_is_reduced_to_its_topic() {
        for (question, topic) in [
            (
                "Can you summarize how I've built the C++ parser? Be brief.",
                Some("built C++ parser"),
            ),
            ("We moved to Oslo. Recap that.", Some("moved Oslo")),
            ("Recap the WHO report", Some("WHO report")),
            ("Summarize our conversations", None),
            ("Who built the parser?", None),
        ] {
            assert_eq!(overview_topic(question).as_deref(), topic, "{question}");
        }
    }
}
