//! Once the faults are over, a keyword search finds exactly the memories that hold the word, every
//! content has the vector of the space's model, and notes and documents are as they were last
//! written. At no time does a search compare vectors of two models.
//!
//! Broken by: postings that do not follow a write or a backfill; a switch to a vector of an earlier
//! content; a write or a search that was prepared for the model before; an `Add` that leaves old chunks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engram_api::embedding::Embedders as _;
use engram_api::embedding::Format;
use engram_api::embedding::Purpose;
use engram_server::embedding::Hashed;
use futures::FutureExt as _;

use super::{Ended, Findings};
use crate::history::{Answer, Op, Outcome, Record};
use crate::text::{Survey, TextAnswer, TextCall, TextMemory};

const TOLERANCE: f64 = 1e-4;
/// An `Add` that took longer may have been repeated, and its first attempt may still write.
const ONE_ATTEMPT: Duration = Duration::from_secs(2);

/// The contents under each note or document; `None` once a write to it may still happen.
type Written<'a> = BTreeMap<&'a str, Option<BTreeSet<String>>>;

/// Every content that was ever sent for each note or document.
type Sent<'a> = BTreeMap<&'a str, BTreeSet<String>>;

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let mut written = Written::new();
    let sent = sent(ended.records);
    for record in ended.records {
        let Op::Text(call) = &record.op else {
            continue;
        };
        follow(&mut written, call, record);
        let checked = match (call, &record.outcome) {
            (_, Outcome::Refused(code))
                if code.starts_with("INVALID") || code.starts_with("WRONG") =>
            {
                Err(format!("a valid call was refused with {code}"))
            }
            (
                TextCall::Search { question, .. },
                Outcome::Acked {
                    answer: Answer::Text(TextAnswer::Found(hits)),
                    ..
                },
            ) => check_search(question, hits, &sent),
            (
                _,
                Outcome::Acked {
                    answer: Answer::Text(TextAnswer::Surveyed(survey)),
                    ..
                },
            ) => check_keywords(survey)
                .and_then(|()| check_vectors(survey))
                .and_then(|()| check_contents(survey, &written)),
            _ => Ok(()),
        };
        if let Err(what) = checked {
            findings.report_at(record.completed_at, format!("{what}, in {call:?}"));
        }
    }
}

fn sent(records: &[Record]) -> Sent<'_> {
    let mut sent = Sent::new();
    for record in records {
        let (id, contents) = match &record.op {
            Op::Text(TextCall::Add { id, text }) => (id, chunks(text)),
            Op::Text(TextCall::Remember { id, content } | TextCall::Update { id, content }) => {
                (id, [content.clone()].into())
            }
            _ => continue,
        };
        sent.entry(id.as_str()).or_default().extend(contents);
    }
    sent
}

fn follow<'a>(written: &mut Written<'a>, call: &'a TextCall, record: &Record) {
    let (id, contents, is_known) = match call {
        TextCall::Add { id, text } => {
            let is_known =
                record.is_acked() && record.completed_at - record.invoked_at < ONE_ATTEMPT;
            (id, chunks(text), is_known)
        }
        _ if !record.may_have_happened() => return,
        TextCall::Remember { id, content } | TextCall::Update { id, content } => {
            (id, [content.clone()].into(), record.is_acked())
        }
        TextCall::Forget { id } => (id, BTreeSet::new(), record.is_acked()),
        _ => return,
    };
    let known = written.entry(id).or_insert_with(|| Some(BTreeSet::new()));
    *known = (is_known && known.is_some()).then_some(contents);
}

fn chunks(text: &str) -> BTreeSet<String> {
    let chunks = Hashed.chunk(None, String::new(), text.to_owned(), Format::Text);
    let chunks = chunks
        .now_or_never()
        .and_then(Result::ok)
        .unwrap_or_default();
    chunks.into_iter().map(|chunk| chunk.text).collect()
}

/// Empty if there is no such model.
fn vector(model: &str, text: &str) -> Vec<f32> {
    let embedded = Hashed.embed(
        model,
        model,
        vec![text.to_owned()],
        Purpose::Query,
        Duration::ZERO,
    );
    let embedded = embedded.now_or_never().and_then(Result::ok);
    embedded
        .into_iter()
        .flatten()
        .flat_map(|it| it.vector)
        .collect()
}

fn dot(one: &[f32], other: &[f32]) -> f64 {
    one.iter().zip(other).map(|(a, b)| f64::from(a * b)).sum()
}

/// A search scores a memory before it reads the content, so the two may be of different writes.
fn check_search(question: &str, hits: &[(TextMemory, f64)], sent: &Sent<'_>) -> Result<(), String> {
    let Some((TextMemory { model, .. }, _)) = hits.first() else {
        return Ok(());
    };
    let question = vector(model, question);
    for (memory, similarity) in hits {
        let fits = |content: &String| {
            (similarity - dot(&question, &vector(model, content))).abs() <= TOLERANCE
        };
        let mut others = sent.get(memory.id.as_str()).into_iter().flatten();
        if memory.model != *model || !(fits(&memory.content) || others.any(fits)) {
            return Err(format!(
                "{memory:?} has the similarity {similarity}, which {model} gives to none of its contents"
            ));
        }
    }
    Ok(())
}

fn check_keywords(survey: &Survey) -> Result<(), String> {
    for (word, found) in &survey.matches {
        let holds = |memory: &&TextMemory| memory.content.split_whitespace().any(|it| it == word);
        let holders = BTreeSet::from_iter(survey.memories.iter().filter(holds).map(|it| &it.id));
        if holders != BTreeSet::from_iter(found) || holders.len() != found.len() {
            return Err(format!(
                "{word:?} is in {holders:?}, but a search finds {found:?}"
            ));
        }
    }
    Ok(())
}

fn check_vectors(
    Survey {
        embedder, memories, ..
    }: &Survey,
) -> Result<(), String> {
    let is_wrong = |memory: &&TextMemory| {
        let expected = vector(embedder, &memory.content);
        let differs = |(a, b): (&f32, &f32)| f64::from(a - b).abs() > TOLERANCE;
        memory.model != *embedder
            || expected.len() != memory.vector.len()
            || expected.iter().zip(&memory.vector).any(differs)
    };
    match memories
        .iter()
        .filter(|_| !embedder.is_empty())
        .find(is_wrong)
    {
        Some(memory) => Err(format!("{memory:?} is not embedded with {embedder}")),
        None => Ok(()),
    }
}

fn check_contents(survey: &Survey, written: &Written<'_>) -> Result<(), String> {
    for (id, expected) in written {
        let is_part = |memory: &&TextMemory| memory.id.split('#').next() == Some(id);
        let mut found =
            Vec::from_iter(survey.memories.iter().filter(is_part).map(|it| &it.content));
        found.sort();
        if expected
            .as_ref()
            .is_some_and(|it| !it.iter().eq(found.iter().copied()))
        {
            return Err(format!(
                "{id} was written as {expected:?}, but holds {found:?}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::trial::judged;
    use super::*;
    use crate::history::{Level, build};

    const MODEL: &str = "hashed-8";

    fn memory(id: &str, content: &str) -> TextMemory {
        TextMemory {
            id: id.into(),
            content: content.into(),
            model: MODEL.into(),
            vector: vector(MODEL, content),
        }
    }

    fn is_accepted(call: TextCall, answer: TextAnswer) -> bool {
        let add = TextCall::Add {
            id: "d".into(),
            text: "kettle".into(),
        };
        let calls = [(add, TextAnswer::Done), (call, answer)];
        let record =
            |(call, answer)| build::acked(0, (1, 2), Op::Text(call), Answer::Text(answer), 1);
        judged(judge, &calls.map(record)).is_empty()
    }

    #[test]
    fn a_survey_shows_stale_postings_vectors_and_chunks() {
        let accepts = |memories: Vec<TextMemory>, found: &[&str]| {
            let matches = vec![(
                "kettle".into(),
                found.iter().map(ToString::to_string).collect(),
            )];
            let survey = Survey {
                embedder: MODEL.into(),
                memories,
                matches,
            };
            is_accepted(TextCall::Survey, TextAnswer::Surveyed(survey))
        };
        let right = || memory("d", "kettle");
        assert!(accepts(vec![right()], &["d"]));
        assert!(!accepts(vec![right()], &[]));
        assert!(!accepts(vec![right(), memory("d#1", "budget")], &["d"]));
        let vector = vector("hashed-8@3", "kettle");
        assert!(!accepts(vec![TextMemory { vector, ..right() }], &["d"]));
    }

    #[test]
    fn a_question_of_another_model_is_found() {
        let accepts = |model: &str| {
            let hit = memory("d", "kettle");
            let similarity = dot(&vector(model, "kettle"), &hit.vector);
            let search = TextCall::Search {
                question: "kettle".into(),
                level: Level::Stale,
            };
            is_accepted(search, TextAnswer::Found(vec![(hit, similarity)]))
        };
        assert!(accepts(MODEL) && !accepts("hashed-8@3"));
    }
}
