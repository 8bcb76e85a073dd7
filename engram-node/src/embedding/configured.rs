//! The embedders of a real node.

use std::time::Duration;

use async_trait::async_trait;

use super::{Chunk, EmbedError, Embedded, Embedders, Format, Model, Purpose};
use crate::config::Config;

/// The embedders that a node's configuration defines: none so far.
pub struct Configured;

impl Configured {
    #[must_use]
    pub fn new(_: &Config) -> Self {
        Self
    }
}

#[async_trait]
impl Embedders for Configured {
    async fn model(&self, name: &str) -> Result<Model, EmbedError> {
        Err(EmbedError::unknown(name, "none"))
    }

    async fn embed(
        &self,
        name: &str,
        _: &str,
        _: Vec<String>,
        _: Purpose,
        _: Duration,
    ) -> Result<Vec<Embedded>, EmbedError> {
        Err(EmbedError::unknown(name, "none"))
    }

    async fn exceeds_limit(&self, name: &str, _: Vec<String>) -> Result<Vec<bool>, EmbedError> {
        Err(EmbedError::unknown(name, "none"))
    }

    async fn chunk(
        &self,
        name: Option<&str>,
        _: String,
        _: String,
        _: Format,
    ) -> Result<Vec<Chunk>, EmbedError> {
        Err(EmbedError::unknown(name.unwrap_or_default(), "none"))
    }

    async fn count_tokens(&self, _: Vec<String>) -> Result<Vec<usize>, EmbedError> {
        Err(EmbedError::unknown("o200k_base", "none"))
    }

    async fn truncate(&self, _: String, _: usize) -> Result<String, EmbedError> {
        Err(EmbedError::unknown("o200k_base", "none"))
    }
}
