use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::{EMBEDDERS, builtin, cosine, embed, without_hub};
use crate::builtin::CACHE_FOLDER;
use crate::{BUILTIN, BUILTIN_INT8, Definition, Embedders, ErrorKind, Options, Pooling, Source};

/// Made by `benches/embed/golden.py`, with onnxruntime.
#[derive(Deserialize)]
struct Golden {
    text: String,
    vector: Vec<f32>,
}

fn golden() -> Vec<Golden> {
    let lines = include_str!("golden.jsonl").lines();
    lines.map(|it| serde_json::from_str(it).unwrap()).collect()
}

async fn downloaded() -> PathBuf {
    builtin().model().await.unwrap();
    let cache = Options::from_environment().cache_dir.unwrap();
    cache.join(CACHE_FOLDER)
}

fn from_folder(folder: &Path) -> Embedders {
    let mut options = Options::from_environment();
    (options.model_dir, options.cache_dir) = (Some(folder.to_owned()), None);
    without_hub(options)
}

#[tokio::test]
async fn vectors_are_those_of_the_reference() {
    let golden = golden();
    let texts: Vec<&str> = golden.iter().map(|it| it.text.as_str()).collect();
    let embedded = embed(builtin(), &texts).await.unwrap();
    for (found, expected) in embedded.iter().zip(&golden) {
        let cosine = cosine(&found.vector, &expected.vector);
        assert!((cosine - 1.0).abs() <= 1e-4, "{cosine}: {}", expected.text);
    }
    let truncated: Vec<bool> = embedded.iter().map(|it| it.truncated).collect();
    assert_eq!(truncated, [false, false, false, false, true]);
}

#[tokio::test]
async fn int8_vectors_are_near_the_reference_and_the_same_in_any_batch() {
    let embedders = from_folder(&downloaded().await);
    let (int8, golden) = (embedders.embedder(BUILTIN_INT8).unwrap(), golden());
    let texts: Vec<&str> = golden.iter().map(|it| it.text.as_str()).collect();
    let embedded = embed(&int8, &texts).await.unwrap();
    for (found, expected) in embedded.iter().zip(&golden) {
        let cosine = cosine(&found.vector, &expected.vector);
        // The empty text has only the special tokens, whose states have the largest outliers.
        let least = if expected.text.is_empty() {
            0.98
        } else {
            0.995
        };
        assert!(cosine >= least, "{cosine}: {}", expected.text);
        assert_eq!(found, &embed(&int8, &[&expected.text]).await.unwrap()[0]);
    }
    let identity = int8.model().await.unwrap().identity;
    assert_eq!(identity, "all-MiniLM-L6-v2:int8/384@60ffc732bc462dde");
}

#[tokio::test]
async fn a_vector_does_not_depend_on_its_batch() {
    let texts: Vec<String> = (0..40).map(|n| "tide ".repeat(n * 7 % 40)).collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    let together = embed(builtin(), &texts).await.unwrap();
    for (text, together) in texts.iter().zip(together) {
        let alone = embed(builtin(), &[text]).await.unwrap().remove(0);
        let mut pairs = alone.vector.iter().zip(&together.vector);
        assert!(pairs.all(|(a, b)| (a - b).abs() < 1e-6), "{text}");
    }
    assert_eq!(embed(builtin(), &[]).await, Ok(Vec::new()));
}

#[tokio::test]
async fn the_limit_is_256_tokens_with_the_two_special_ones() {
    let padded = format!("{}{}", " ".repeat(100_000), "tide ".repeat(255));
    let texts = ["tide ".repeat(254), "tide ".repeat(255), padded];
    let exceeds = builtin().exceeds_limit(texts.to_vec()).await.unwrap();
    assert_eq!(exceeds, [false, true, true]);
    let embedded = embed(builtin(), &[&texts[0], &texts[2]]).await.unwrap();
    assert_eq!(embedded[0].vector, embedded[1].vector);
    assert!(!embedded[0].truncated && embedded[1].truncated);
}

#[tokio::test]
async fn a_folder_gives_the_same_identity() {
    let embedders = from_folder(&downloaded().await);
    let model = embedders.get(BUILTIN).unwrap().model().await.unwrap();
    assert_eq!(model, builtin().model().await.unwrap());
    assert_eq!(model.identity, "all-MiniLM-L6-v2/384@60ffc732bc462dde");
}

#[tokio::test]
async fn a_folder_with_other_weights_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("model.onnx"), "other weights").unwrap();
    let embedders = from_folder(folder.path());
    let error = embedders.get(BUILTIN).unwrap().model().await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable);
    assert!(error.message.contains("expected hash"), "{error}");
}

#[tokio::test]
async fn a_named_folder_has_its_own_pooling_and_identity() {
    let mut options = Options::from_environment();
    for (name, pooling) in [("mean", Pooling::Mean), ("cls", Pooling::Cls)] {
        let path = downloaded().await;
        let definition = Definition::new(Source::Folder { path, pooling });
        options.embedders.insert(name.to_owned(), definition);
    }
    let (embedders, golden) = (without_hub(options), golden().remove(0));
    let mut found = Vec::new();
    for name in ["mean", "cls"] {
        let embedder = embedders.get(name).unwrap();
        let vector = embed(embedder, &[&golden.text]).await.unwrap().remove(0);
        let model = embedder.model().await.unwrap();
        assert_eq!(model.dimension, 384);
        found.push((model.identity, cosine(&vector.vector, &golden.vector)));
    }
    assert_ne!(found[0].0, found[1].0);
    assert!(found[0].1 > 0.9999 && found[1].1 < 0.99, "{found:?}");
}

#[tokio::test]
async fn tokens_of_a_context_are_counted_as_plain_text() {
    let long = "tide ".repeat(60_000);
    let texts = ["", "hello world", "<|endoftext|>", long.trim_end()];
    let counts = EMBEDDERS.count_tokens_of("", texts.map(String::from).to_vec());
    let whole = tiktoken_rs::o200k_base_singleton().count_ordinary(texts[3]);
    assert_eq!(counts.await.unwrap(), [0, 2, 7, whole]);
    let blank = EMBEDDERS
        .count_tokens_of("", vec![" ".repeat(1 << 20)])
        .await;
    assert!(blank.unwrap()[0] > 0);
}

#[tokio::test]
async fn truncation_keeps_whole_words_within_the_budget() {
    let truncate = async |text: &str, tokens| super::truncate(&EMBEDDERS, "", text, tokens).await;
    let text = "the antidisestablishmentarian budget";
    assert_eq!(truncate(text, 0).await, "");
    assert_eq!(truncate(text, 3).await, "the");
    assert_eq!(truncate(text, usize::MAX).await, text);
    assert_eq!(truncate("one two three", 2).await, "one two");
    let dense = "港の予算🦀𠜎".repeat(20);
    for tokens in 0..60 {
        let head = truncate(&dense, tokens).await;
        assert!(dense.starts_with(&head));
        let count = EMBEDDERS.count_tokens_of("", vec![head]).await.unwrap()[0];
        assert!(count <= tokens && count + 4 > tokens, "{count} of {tokens}");
    }
}
