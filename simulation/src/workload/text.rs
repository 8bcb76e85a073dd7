//! Notes, documents and searches in a space whose first client also gives it a keyword index and
//! changes its model ([`crate::text`]).

use rand::RngExt as _;

use super::{Actor, Task};
use crate::text::{TextCall, WORDS};

/// Of each client.
const NOTES: u32 = 4;
const DOCUMENTS: u32 = 2;
/// The dimension with which the space is created with an embedder. With any other it has neither
/// that nor a keyword index.
pub const EMBEDDED_DIMENSION: u32 = 8;
/// The space is created with the first. The second has the same dimension and other vectors.
pub const EMBEDDERS: [&str; 3] = ["hashed-8", "hashed-8@3", "hashed-13"];
/// Turns of the first client from one administrative call to the next.
const ADMINISTERS_EVERY: u32 = 8;
/// Of the simulation's embedders, so that each paragraph is one chunk.
const CHUNK_WORDS: usize = engram_server::embedding::Hashed::TOKENS_MAX;

pub async fn turn(actor: &mut Actor, task: &Task, turn: u32) {
    let administers = task.place == 0 && turn % ADMINISTERS_EVERY == ADMINISTERS_EVERY - 1;
    let call = match administers {
        true => draw_administration(actor, turn / ADMINISTERS_EVERY),
        false => draw_use(actor),
    };
    actor.text(&task.space.name, call).await;
}

fn draw_administration(actor: &mut Actor, earlier: u32) -> TextCall {
    match (earlier, actor.rng.random_range(0..5)) {
        (0, 0..=2) => TextCall::IndexKeywords,
        (_, 0) => TextCall::CancelReembed,
        _ => TextCall::Reembed {
            embedder: EMBEDDERS[actor.rng.random_range(0..EMBEDDERS.len())].into(),
        },
    }
}

fn draw_use(actor: &mut Actor) -> TextCall {
    let id = format!(
        "note-{}-{}",
        actor.number.0,
        actor.rng.random_range(0..NOTES)
    );
    let content = draw_words(actor, 3);
    match actor.rng.random_range(0..100) {
        0..=29 => TextCall::Remember { id, content },
        30..=49 => TextCall::Update { id, content },
        50..=54 => TextCall::Forget { id },
        55..=64 => draw_add(actor),
        _ => TextCall::Search {
            question: content,
            level: actor.draw_level(),
        },
    }
}

/// Paragraphs come from a small stock, so that some chunks stay when a document is added again.
fn draw_add(actor: &mut Actor) -> TextCall {
    let id = format!(
        "document-{}-{}",
        actor.number.0,
        actor.rng.random_range(0..DOCUMENTS)
    );
    let paragraph = |word: &str| {
        format!(
            "{}by Ada Byron\n\n",
            format!("{word} ").repeat(CHUNK_WORDS - 3)
        )
    };
    let count = actor.rng.random_range(1..=3);
    let words = (0..count).map(|_| WORDS[actor.rng.random_range(0..5)]);
    let text = words.map(paragraph).collect();
    TextCall::Add { id, text }
}

fn draw_words(actor: &mut Actor, count: usize) -> String {
    let words = (0..count).map(|_| WORDS[actor.rng.random_range(0..WORDS.len())]);
    Vec::from_iter(words).join(" ")
}
