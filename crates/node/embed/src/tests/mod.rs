//! Tests through the public interface. Those of the built-in model download it once, as a user would.

mod builtin;
mod chunks;
mod download;
mod limits;
mod mock;
mod named;
mod provider;
mod published;
mod tiny;

use std::sync::LazyLock;
use std::time::Duration;

use crate::tokens::{Limit, Tokenizer};
use crate::{AllowedModels, BUILTIN, Embedded, Embedder, Embedders, Error, Options, Purpose};

static EMBEDDERS: LazyLock<Embedders> = LazyLock::new(|| without_hub(Options::from_environment()));

/// Allows no model by name.
fn without_hub(options: Options) -> Embedders {
    Embedders::new(options, AllowedModels::Only(Default::default()))
}

/// Cuts a text as for a provider, with the tokenizer of the model `name`, or in o200k_base.
async fn truncate(embedders: &Embedders, name: &str, text: &str, tokens: usize) -> String {
    let tokenizer = match name {
        "" => Tokenizer::O200K,
        name => embedders.hub.tokenizer(name).await.unwrap(),
    };
    Limit { tokenizer, tokens }
        .truncate(text)
        .unwrap()
        .to_owned()
}

fn builtin() -> &'static Embedder {
    EMBEDDERS.get(BUILTIN).unwrap()
}

fn cosine(a: &[f32], b: &[f32]) -> f32 {
    assert_eq!(a.len(), b.len());
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}

async fn embed(embedder: &Embedder, texts: &[&str]) -> Result<Vec<Embedded>, Error> {
    let texts = texts.iter().map(ToString::to_string).collect();
    let budget = Duration::from_secs(280);
    embedder.embed(texts, Purpose::Document, budget).await
}

#[tokio::test]
async fn calls_can_move_between_threads() {
    let calls = tokio::spawn(async {
        let texts = vec!["tide".to_owned()];
        builtin().model().await?;
        builtin().exceeds_limit(texts.clone()).await?;
        EMBEDDERS.count_tokens_of("", texts).await?;
        assert!(EMBEDDERS.rerank(String::new(), Vec::new()).await.is_err());
        embed(builtin(), &["tide"]).await
    });
    assert_eq!(calls.await.unwrap().unwrap().len(), 1);
}
