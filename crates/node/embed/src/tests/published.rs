//! Published models against `benches/embed/golden_named.py`. They download about 800 MB.

use std::time::Duration;

use serde::Deserialize;

use super::cosine;
use crate::{AllowedModels, Embedders, Options, Purpose};

#[derive(Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
enum Golden {
    Vector {
        model: String,
        is_query: bool,
        text: String,
        vector: Vec<f32>,
    },
    Score {
        query: String,
        passage: String,
        score: f32,
    },
    Count {
        model: String,
        text: String,
        tokens: usize,
    },
}

fn golden() -> impl Iterator<Item = Golden> {
    let lines = include_str!("published.jsonl").lines();
    lines.map(|it| serde_json::from_str(it).unwrap())
}

fn embedders() -> Embedders {
    Embedders::new(Options::from_environment(), AllowedModels::Any)
}

#[tokio::test]
#[ignore = "downloads models: make test-models"]
async fn vectors_are_those_of_the_reference() {
    let embedders = embedders();
    for golden in golden() {
        let Golden::Vector {
            model,
            is_query,
            text,
            vector,
        } = golden
        else {
            continue;
        };
        let purpose = match is_query {
            true => Purpose::Query,
            false => Purpose::Document,
        };
        for (suffix, least) in [("", 0.999_99), (":int8", 0.99)] {
            let embedder = embedders.embedder(&format!("{model}{suffix}")).unwrap();
            let embedded = embedder.embed(vec![text.clone()], purpose, Duration::MAX);
            let cosine = cosine(&embedded.await.unwrap()[0].vector, &vector);
            println!("{model}{suffix}: {cosine}");
            assert!(cosine >= least, "{model}{suffix}: {cosine}: {text}");
        }
    }
}

/// Spaces store identities, so this changes only if the repository does.
#[tokio::test]
#[ignore = "downloads models: make test-models"]
async fn an_identity_stays_the_same() {
    let embedder = embedders().embedder("intfloat/e5-small-v2").unwrap();
    let identity = embedder.model().await.unwrap().identity;
    assert_eq!(identity, "e5-small-v2/384@f0ec31d89f905a4f");
}

#[tokio::test]
#[ignore = "downloads models: make test-models"]
async fn scores_are_those_of_the_reference() {
    let embedders = embedders();
    for golden in golden() {
        if let Golden::Score {
            query,
            passage,
            score,
        } = golden
        {
            let found = embedders.rerank(query, vec![passage]).await.unwrap()[0];
            assert!((found / score - 1.0).abs() < 1e-3, "{found}, not {score}");
        }
    }
}

#[tokio::test]
#[ignore = "downloads models: make test-models"]
async fn counts_are_those_of_the_reference_and_cuts_respect_them() {
    let embedders = embedders();
    for golden in golden() {
        let Golden::Count {
            model,
            text,
            tokens,
        } = golden
        else {
            continue;
        };
        let count = async |text| embedders.count_tokens_of(&model, vec![text]).await.unwrap()[0];
        assert_eq!(count(text.clone()).await, tokens);
        for room in 0..=tokens {
            let head = super::truncate(&embedders, &model, &text, room).await;
            assert!(text.starts_with(&head) && (head == text) == (room == tokens));
            assert!(count(head).await <= room);
        }
    }
}
