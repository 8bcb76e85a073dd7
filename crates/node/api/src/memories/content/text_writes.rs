//! What a write to a space with a keyword index needs before the log: terms, and a vector from the
//! space's embedder if the caller brought none.

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::command::{Op, Remember};
use engram_core::conversation::MessageMarks;
use engram_core::text::document::PROPERTY;
use engram_core::text::{BatchAnalyser, NAME_LABEL};
use engram_core::time::normalise_validity;

use super::long_turns::Content;
use super::vectors::Embedder;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::input::require_model_of;
use crate::base::writes::no_text;
use crate::memories::MemoriesRoom;

/// So many operations without content are not worth a switch to a blocking thread.
const FEW_OPS: usize = 64;

/// Operations that are ready for the log.
#[derive(Default)]
pub(crate) struct Prepared {
    /// In the order in which they were given.
    pub ops: Vec<Op>,
    /// Contents of which only the beginning is embedded or indexed.
    pub truncated: u64,
    pub embedded: u64,
    pub cache_hits: u64,
}

impl MemoriesRoom {
    /// Fails as a whole if the embedder does.
    pub(crate) async fn prepare(
        &self,
        space: &SpaceRecord,
        mut ops: Vec<Op>,
        deadline: Deadline,
    ) -> Result<Prepared, Failure> {
        let mut prepared = Prepared::default();
        if space.text.is_none() {
            prepared.ops = ops;
            return Ok(prepared);
        }
        ops.iter().try_for_each(|op| require_model_of(space, op))?;
        ops.iter_mut().try_for_each(read_validity)?;
        let is_trivial = ops.len() <= FEW_OPS && !ops.iter().any(has_content);
        let analyse = move || {
            let mut analyser = BatchAnalyser::default();
            Vec::from_iter(ops.into_iter().map(|op| analysed(op, &mut analyser)))
        };
        let mut ops = match is_trivial {
            true => analyse(),
            false => self.base.seams().blocking(analyse).await,
        };
        let mut truncated: Vec<bool> = ops.iter().map(has_all_terms_it_may).collect();
        if let Some(embedder) = Embedder::of(space) {
            let wanted = ops.iter().enumerate();
            let wanted = wanted.filter_map(|(place, op)| Some((place, text_to_embed(op)?)));
            let (places, mut contents): (Vec<usize>, Vec<Content>) = wanted.unzip();
            let turns = Box::pin(self.updated_long_turns(space, &ops, deadline)).await?;
            for (place, content) in places.iter().zip(&mut contents) {
                content.is_turn |=
                    matches!(&ops[*place], Op::Update(it) if turns.contains(it.id.as_str()));
            }
            let have_parts = Vec::from_iter(contents.iter().map(|it| it.has_parts()));
            let vectors = Box::pin(self.content_vectors(embedder, &contents, deadline)).await?;
            for ((place, found), has_parts) in places.into_iter().zip(vectors).zip(have_parts) {
                truncated[place] |= found.truncated;
                prepared.cache_hits += u64::from(found.is_cached);
                prepared.embedded += u64::from(!found.is_cached);
                let embedding = input::embedding(&space.config, found.vector, embedder.identity)?;
                // A key stands for the vector that the model gives to a whole content.
                let key = (!has_parts).then_some(found.key);
                let (model, text) = match &mut ops[place] {
                    Op::RememberText(memory, text) => {
                        memory.embedding = Some(embedding);
                        (&mut memory.embedding_model, Some(text))
                    }
                    Op::Update(update) => {
                        update.embedding = Some(Some(embedding));
                        (&mut update.embedding_model, update.text.as_mut())
                    }
                    _ => unreachable!("only these have a text to embed"),
                };
                embedder.identity.clone_into(model);
                if let Some(text) = text {
                    text.vector_key = key;
                }
            }
            ops.iter_mut().for_each(drop_outdated_vector);
        }
        prepared.truncated = truncated.into_iter().map(u64::from).sum();
        prepared.ops = ops;
        Ok(prepared)
    }
}

/// What [`MemoriesRoom::prepare`] does to one operation, in a space with keywords.
/// Returns `None` if the operation needs the embedder.
pub(crate) fn with_terms(
    space: &SpaceRecord,
    mut op: Op,
    analyser: &mut BatchAnalyser,
) -> Result<Option<Op>, InputError> {
    require_model_of(space, &op)?;
    read_validity(&mut op)?;
    let op = analysed(op, analyser);
    Ok((space.embedder().is_none() || text_to_embed(&op).is_none()).then_some(op))
}

pub fn has_content(op: &Op) -> bool {
    match op {
        Op::Update(update) => update.content.is_some(),
        _ => op.memory().is_some_and(|it| !it.content.is_empty()),
    }
}

fn is_name(memory: &Remember) -> bool {
    memory.labels.contains(NAME_LABEL)
}

fn analysed(op: Op, analyser: &mut BatchAnalyser) -> Op {
    match op {
        Op::Remember(memory) if is_name(&memory) => Op::RememberText(memory, no_text()),
        Op::Remember(memory) => {
            let text = analyser.text(&memory.content);
            Op::RememberText(memory, text)
        }
        Op::Update(mut update) => {
            update.text = update.content.as_deref().map(|it| analyser.text(it));
            Op::Update(update)
        }
        other => other,
    }
}

fn has_all_terms_it_may(op: &Op) -> bool {
    match op {
        Op::RememberText(_, text) => text.terms.is_full(),
        Op::Update(update) => update.text.as_ref().is_some_and(|it| it.terms.is_full()),
        _ => false,
    }
}

fn read_validity(op: &mut Op) -> Result<(), InputError> {
    let read = match op {
        Op::Remember(memory) => normalise_validity(&mut memory.properties, &mut memory.values),
        Op::Update(update) => {
            normalise_validity(&mut Default::default(), &mut update.set_properties)
        }
        _ => Ok(()),
    };
    read.map_err(InputError::Invalid)
}

fn content(op: &Op) -> Option<&str> {
    match op {
        Op::RememberText(memory, _) => Some(&memory.content),
        Op::Update(update) => update.content.as_deref(),
        _ => None,
    }
}

fn text_to_embed(op: &Op) -> Option<Content<'_>> {
    let properties = match op {
        Op::RememberText(memory, _) if memory.embedding.is_none() && !is_name(memory) => {
            &memory.values
        }
        Op::Update(update) if update.embedding.is_none() => &update.set_properties,
        _ => return None,
    };
    Some(Content {
        text: content(op).filter(|it| !it.trim().is_empty())?,
        is_turn: MessageMarks::of(properties.get(PROPERTY)).is_some(),
    })
}

/// A content that became blank must not keep the vector of the text before.
fn drop_outdated_vector(op: &mut Op) {
    if let Op::Update(update) = op
        && update.content.is_some()
    {
        update.embedding.get_or_insert(None);
    }
}
