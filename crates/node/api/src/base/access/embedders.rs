//! Keeps an API key from causing the use of an embedder that the operator has reserved for others.

use engram_cluster::control::tenancy::Key;
use engram_proto::v1;

use super::AccessFailure;
use super::rules::Need;
use crate::WAIT_DEFAULT;
use crate::base::Base;
use crate::base::failure::Failure;
use crate::base::past::POINT_SEPARATOR;

/// What a request gives to embedders.
#[derive(Clone, Copy, Default)]
pub(super) struct Texts<'a> {
    /// The embedder that it gives to its space; empty for none.
    pub names: &'a str,
    /// It has a text without a vector, for the space's embedder.
    pub embeds: bool,
    /// It stores a text, which a running change of model embeds whatever its vector.
    pub stores: bool,
}

impl Texts<'_> {
    pub fn with(self, content: &str, needs_vector: bool) -> Self {
        let has_text = !content.trim().is_empty();
        Self {
            embeds: self.embeds || (has_text && needs_vector),
            stores: self.stores || has_text,
            ..self
        }
    }

    pub fn of_memories(memories: &[v1::Memory]) -> Self {
        (memories.iter()).fold(Self::default(), |texts, it| {
            texts.with(&it.content, it.embedding.is_empty())
        })
    }

    pub fn of_updates(updates: &[v1::UpdateRequest]) -> Self {
        (updates.iter()).fold(Self::default(), |texts, it| {
            texts.with(it.content(), it.embedding.is_empty())
        })
    }
}

impl Base {
    pub(super) async fn check_embedder(&self, key: &Key, need: &Need<'_>) -> Result<(), Failure> {
        let forbidden = self.embedders().forbidden_to(&key.name);
        let check = |embedder: Option<&str>| match embedder.filter(|it| forbidden.contains(it)) {
            None => Ok(()),
            Some(embedder) => Err(AccessFailure::Embedder {
                key: key.name.clone(),
                embedder: embedder.to_owned(),
            }),
        };
        let Texts {
            names,
            embeds,
            stores,
        } = need.texts;
        check(Some(names))?;
        let Some(revision) = need
            .space()
            .filter(|_| (embeds || stores) && !forbidden.is_empty())
        else {
            return Ok(());
        };
        let name = revision.split(POINT_SEPARATOR).next().unwrap_or(revision);
        // Waits for a new space as the operation would, which otherwise would find it unchecked.
        let deadline = self.router().deadline(WAIT_DEFAULT);
        let space = Box::pin(self.space(name, deadline)).await?;
        let target = space.reembedding().map(|job| job.target.embedder.as_str());
        check(space.embedder().filter(|_| embeds))?;
        Ok(check(target.filter(|_| stores))?)
    }
}
