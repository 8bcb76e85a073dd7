//! `engram search|context`.

use clap::{Args, ValueEnum};
use engram_client::types as v1;
use engram_types::text::Excerpts;
use engram_types::text::document::{PAGE, PROPERTY};
use serde_json::{Value, json};

use super::walk::steps_text;
use crate::context::ClientArgs;
use crate::options::period::parse_period;
use crate::options::reads::ReadArgs;
use crate::options::vector::VectorFile;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, decimal, shorten, verbatim};
use crate::terminal::text::escape;

/// Characters of a hit's content that are shown.
const EXCERPT_CHARACTERS: usize = 240;
/// Characters in one line of an excerpt, unless a word is longer.
const LINE_CHARACTERS: usize = 88;
const EPISODES_SHOWN: usize = 8;
const INDENT: &str = "\n    ";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ModeArg {
    /// By the similarity of embeddings
    Vector,
    /// By BM25
    Keyword,
    /// By both
    Fused,
    /// By both, and by the associations of the best hits
    #[default]
    Graph,
}

impl From<ModeArg> for v1::SearchMode {
    fn from(mode: ModeArg) -> Self {
        match mode {
            ModeArg::Vector => Self::Vector,
            ModeArg::Keyword => Self::Keyword,
            ModeArg::Fused => Self::Fused,
            ModeArg::Graph => Self::Graph,
        }
    }
}

// What `search` and `context` share. (A doc comment would become the help of its users.)
#[derive(Clone, Debug, Args)]
struct QuestionArgs {
    /// Name of the space
    space: String,
    /// The question, in words
    question: String,
    /// How memories are found and ranked
    #[arg(long, value_enum, default_value_t)]
    mode: ModeArg,
    /// Find, and follow associations through, only memories that match this filter, for example
    /// 'property.owner = "u1"'
    #[arg(long, value_name = "EXPR")]
    filter: Option<String>,
    /// File containing the question's embedding, used instead of the space's embedder: a JSON array
    /// of numbers, or a .npy file with one row
    #[arg(long, value_name = "FILE")]
    vector_file: Option<VectorFile>,
    /// The model that made that embedding; required once the space has changed its model
    #[arg(long, value_name = "MODEL", requires = "vector_file")]
    embedding_model: Option<String>,
    /// Find what was valid at this time, or with "any" also what is superseded [default: now, and in
    /// the period that the question names]
    #[arg(long, value_name = "TIME")]
    valid_at: Option<String>,
    /// Only memories from this time on, such as 2026-05-01, 2026-05 or "last week"
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only memories up to this time; a date counts to its end
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// When the question is asked; the offset is the time zone of dates [default: the node's clock, in UTC]
    #[arg(long, value_name = "TIME")]
    now: Option<String>,
    /// Prefer recent memories: a score is halved for each such period of age, for example 30d
    #[arg(long, value_name = "DURATION", value_parser = parse_period)]
    half_life: Option<u64>,
    /// Leave out results with a lower relevance, from 0 to 1; 0.25 suits the built-in model
    #[arg(long, value_name = "X")]
    min_relevance: Option<f64>,
    /// Order the best results with a cross-encoder, which is downloaded at first use
    #[arg(long)]
    rerank: bool,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Clone, Debug, Args)]
pub struct SearchArgs {
    #[command(flatten)]
    question: QuestionArgs,
    /// Maximum number of results
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Show each result's vector score, keyword score and activation, and the path that led to it
    #[arg(long)]
    explain: bool,
}

#[derive(Clone, Debug, Args)]
pub struct ContextArgs {
    #[command(flatten)]
    question: QuestionArgs,
    /// Maximum number of tokens
    #[arg(long, value_name = "N", default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(1..))]
    tokens: u32,
    /// Count tokens as this model of the Hugging Face hub does [default: o200k_base]
    #[arg(long, value_name = "MODEL")]
    tokenizer: Option<String>,
}

impl QuestionArgs {
    fn options(&self) -> v1::SearchOptions {
        let text = |option: &Option<String>| option.clone().unwrap_or_default();
        v1::SearchOptions {
            valid_at: text(&self.valid_at),
            since: text(&self.since),
            until: text(&self.until),
            now: text(&self.now),
            half_life_millis: self.half_life.unwrap_or_default(),
            min_relevance: self.min_relevance.unwrap_or_default(),
            rerank: self.rerank,
            embedding_model: text(&self.embedding_model),
        }
    }

    fn vector(&self) -> Result<Vec<f32>, Failure> {
        let file = self.vector_file.as_ref();
        file.map_or(Ok(Vec::new()), VectorFile::read)
    }
}

pub(crate) async fn search(args: &SearchArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let asked = &args.question;
    let request = v1::SearchRequest {
        options: Some(asked.options()),
        query: asked.question.clone(),
        mode: v1::SearchMode::from(asked.mode).into(),
        limit: args.limit,
        filter: asked.filter.clone().unwrap_or_default(),
        explain: args.explain,
        with_content: true,
        vector: asked.vector()?,
        consistency: asked.read.consistency(),
        ..Default::default()
    };
    let space = asked
        .read
        .past
        .space(&client_args.connect()?, &asked.space)?;
    let answer = space.search(request).await?;
    if answer.truncated {
        let message = "the question exceeds the model's limit; only its beginning was embedded";
        client_args.output.warn(message);
    }
    let value = json!({
        "hits": answer.hits.iter().map(hit_json).collect::<Vec<_>>(),
        "truncated": answer.truncated,
        "nothing_relevant": answer.nothing_relevant,
    });
    client_args
        .output
        .print(&value, || matches_text(&answer.hits, &asked.question))?;
    Ok(Exit::Ok)
}

pub(crate) async fn context(args: &ContextArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let asked = &args.question;
    let request = v1::ContextRequest {
        options: Some(asked.options()),
        tokenizer: args.tokenizer.clone().unwrap_or_default(),
        query: asked.question.clone(),
        tokens: args.tokens,
        mode: v1::SearchMode::from(asked.mode).into(),
        filter: asked.filter.clone().unwrap_or_default(),
        vector: asked.vector()?,
        consistency: asked.read.consistency(),
        ..Default::default()
    };
    let space = asked
        .read
        .past
        .space(&client_args.connect()?, &asked.space)?;
    let answer = space.context(request).await?;
    if answer.passages.is_empty() {
        client_args
            .output
            .warn("nothing was found that fits the budget");
    }
    match client_args.output {
        Output::Json => client_args.output.print(&json!(answer), String::new)?,
        // A final newline or an escape could take a token beyond the budget.
        Output::Table | Output::Dot | Output::Csv => verbatim(&answer.text)?,
    }
    Ok(Exit::Ok)
}

fn hit_json(hit: &v1::SearchHit) -> Value {
    let memory = hit.memory.as_ref().map(v1::Memory::to_json);
    let mut value =
        json!({ "id": hit.id, "score": hit.score, "relevance": hit.relevance, "memory": memory });
    if let Some(marks) = hit.memory.as_ref().and_then(v1::Memory::message_marks) {
        value["message"] = json!({
            "session": marks.session,
            "position": marks.turn.position,
            "time_millis": marks.millis,
            "speaker": marks.speaker,
            "role": marks.role,
        });
    }
    if let Some(why) = &hit.explanation {
        value["explanation"] = json!(why);
        if !hit.signals.is_empty() {
            let signals = hit.signals.iter().map(|it| (it.name.as_str(), it.value));
            value["explanation"]["signals"] = Value::from_iter(signals);
        }
        if why.support > 0 {
            value["explanation"]["episodes"] = json!(why.episodes);
            value["explanation"]["support"] = json!(why.support);
        }
    }
    value
}

/// Hits for people: rank, id and score, then an excerpt and the explanation.
#[must_use]
pub fn hits_text(hits: &[v1::SearchHit]) -> String {
    matches_text(hits, "")
}

fn matches_text(hits: &[v1::SearchHit], question: &str) -> String {
    if hits.is_empty() {
        return "nothing found".to_owned();
    }
    let texts = (1..)
        .zip(hits)
        .map(|(rank, hit)| hit_text(rank, hit, question));
    texts.collect::<Vec<_>>().join("\n\n")
}

fn hit_text(rank: usize, hit: &v1::SearchHit, question: &str) -> String {
    let place = hit.memory.as_ref().map(place).unwrap_or_default();
    let (id, score) = (escape(&hit.id), decimal(hit.score));
    let relevance = hit.relevance.map(|it| format!(", relevance {it:.2}"));
    let times = hit.memory.as_ref().map(times);
    let (relevance, times) = (relevance.unwrap_or_default(), times.unwrap_or_default());
    let mut lines = vec![format!(
        "{rank:>2}. {id}  (score {score}{relevance}{place}{times})"
    )];
    lines.extend(hit.memory.iter().flat_map(|it| quotation(it, question)));
    if let Some(why) = &hit.explanation {
        let legs = [
            ("vector", why.vector),
            ("keyword", why.keyword),
            ("fused", Some(why.relevance)),
            ("activation", Some(why.activation)),
        ];
        let leg = |(name, score): (&str, Option<f64>)| Some(format!("{name} {}", decimal(score?)));
        let legs: Vec<String> = legs.into_iter().filter_map(leg).collect();
        lines.push(format!("scores: {}", legs.join(", ")));
        let signals = Vec::from_iter(
            hit.signals
                .iter()
                .map(|it| format!("{} {:.2}", escape(&it.name), it.value)),
        );
        lines.extend((!signals.is_empty()).then(|| format!("signals: {}", signals.join(", "))));
        lines.extend((!why.path.is_empty()).then(|| format!("path: {}", steps_text(&why.path))));
        lines.extend((why.support > 0).then(|| episodes_text(why)));
    }
    lines.join(INDENT)
}

/// The episodes of a semantic memory.
fn episodes_text(why: &v1::SearchExplanation) -> String {
    let listed = why.episodes.iter().take(EPISODES_SHOWN);
    let mut parts = Vec::from_iter(listed.map(|id| escape(id).to_string()));
    let more = why.episodes.len() - parts.len();
    let forgotten = (why.support as usize).saturating_sub(why.episodes.len());
    parts.extend((more > 0).then(|| format!("{more} more")));
    parts.extend((forgotten > 0).then(|| format!("{forgotten} forgotten")));
    format!("episodes: {}", parts.join(", "))
}

/// Where a chunk is in its document. Of the first one, only a page is worth saying.
fn place(memory: &v1::Memory) -> String {
    let properties = memory.json_properties();
    let is_cited = |marks: &&Value| marks["chunk"] != 0 || marks[PAGE].is_u64();
    let Some(marks) = properties.get(PROPERTY).filter(is_cited) else {
        return String::new();
    };
    let line = marks["line"].as_u64().map(|line| format!(", line {line}"));
    let page = marks[PAGE].as_u64().map(|page| format!(", page {page}"));
    let heading = marks["heading"].as_str();
    let heading = heading.map(|heading| format!(", {}", shorten(heading, LINE_CHARACTERS / 2)));
    page.or(line).into_iter().chain(heading).collect()
}

/// When a note was stored, when a message was said and in which role, and when a memory is valid.
fn times(memory: &v1::Memory) -> String {
    let notes = [memory.storage_notes(), memory.time_notes()].concat();
    String::from_iter(
        notes
            .iter()
            .map(|note| format!(", {}", shorten(note, LINE_CHARACTERS / 2))),
    )
}

pub(super) fn on_one_line(text: &str) -> String {
    let lines = text
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
    Vec::from_iter(lines.filter(|line| !line.is_empty())).join(" ¦ ")
}

/// The excerpt of a memory. That of a message begins with its speaker, whichever part of it matches.
fn quotation(memory: &v1::Memory, question: &str) -> Vec<String> {
    let mut lines = excerpt(&memory.content, question);
    let marks = memory.message_marks();
    if let Some(name) = marks.as_ref().and_then(|it| it.name())
        && let Some(first) = lines.first_mut()
    {
        let name = shorten(&on_one_line(name), LINE_CHARACTERS / 2);
        if !first.starts_with(name.trim_end_matches('…')) {
            *first = format!("{name}: {first}");
        }
    }
    lines
}

/// What matches the question in a text, or else its beginning, in short lines.
fn excerpt(content: &str, question: &str) -> Vec<String> {
    let excerpts = Excerpts::new(content, question);
    let is_short = |text: &str| on_one_line(text).chars().count() <= EXCERPT_CHARACTERS;
    let shown = match excerpts.has_match() && !is_short(content) {
        true => on_one_line(&excerpts.fitting(EXCERPT_CHARACTERS * size_of::<char>(), is_short)),
        false => on_one_line(content),
    };
    let mut wrapped: Vec<String> = Vec::new();
    for word in shorten(&shown, EXCERPT_CHARACTERS).split_whitespace() {
        let fits = |line: &&mut String| line.chars().chain(word.chars()).count() < LINE_CHARACTERS;
        match wrapped.last_mut().filter(fits) {
            Some(line) => line.extend([" ", word]),
            None => wrapped.push(word.to_owned()),
        }
    }
    wrapped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_is_short_wrapped_and_harmless() {
        assert_eq!(excerpt("A\n\n b\tc\u{1b}[2J", "b"), [r"A ¦ b c\u{1b}[2J"]);
        let lines = excerpt(&"harbour ".repeat(100), "");
        assert_eq!(lines.len(), 3);
        assert!(lines.iter().all(|line| line.len() <= LINE_CHARACTERS));
        assert!(lines[2].ends_with('…'));
    }

    #[test]
    fn an_explained_hit_shows_one_relevance_and_keeps_its_json_keys() {
        let hit = v1::SearchHit {
            relevance: Some(0.25),
            explanation: Some(v1::SearchExplanation {
                relevance: 0.5,
                ..Default::default()
            }),
            ..Default::default()
        };
        let text = hit_text(1, &hit, "");
        assert_eq!(text.matches("relevance").count(), 1, "{text}");
        assert!(text.contains("scores: fused 0.5000"), "{text}");
        let value = hit_json(&hit);
        assert_eq!(value["relevance"], json!(0.25));
        assert_eq!(value["explanation"]["relevance"], json!(0.5));
    }

    #[test]
    fn an_excerpt_shows_what_matched() {
        let content = "- Walked the dog\n".repeat(200) + "- Is allergic to walnuts";
        let shown = excerpt(&content, "walnuts").join(" ");
        assert!(shown.ends_with("¦ - Is allergic to walnuts"), "{shown}");
    }
}
