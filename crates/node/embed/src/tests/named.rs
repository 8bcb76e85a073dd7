//! Models by name, on the tiny model.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use serde_json::{Value, json};

use super::tiny::{self, COMMIT, POSITIONS, Repository, Site, WIDTH};
use super::{cosine, embed, truncate, without_hub};
use crate::{AllowedModels, Embedders, Error, ErrorKind, Purpose, RERANKER};

const NAME: &str = "owner/tiny";
const FOLDER: &str = "hub/owner/tiny";
const TEXT: &str = "Tide harbour ferry dawn";
const POOLING: &str = "1_Pooling/config.json";
const PROMPTS: &str = "config_sentence_transformers.json";
const INPUT: &str = "sentence_bert_config.json";

async fn identity(embedders: &Embedders) -> Result<String, Error> {
    Ok(embedders.embedder(NAME)?.model().await?.identity)
}

async fn vector(embedders: &Embedders, name: &str, text: &str, purpose: Purpose) -> Vec<f32> {
    let embedder = embedders.embedder(name).unwrap();
    let embedding = embedder.embed(vec![text.to_owned()], purpose, Duration::MAX);
    embedding.await.unwrap().remove(0).vector
}

/// The identity, and the vector of [`TEXT`].
async fn outcome(repository: Repository) -> (String, Vec<f32>) {
    let site = Site::start(repository).await;
    let embedders = site.embedders();
    let vector = vector(&embedders, NAME, TEXT, Purpose::Query).await;
    (identity(&embedders).await.unwrap(), vector)
}

fn with(path: &str, value: &Value) -> Repository {
    Repository::new().with(path, value)
}

#[tokio::test]
async fn the_identity_changes_with_whatever_changes_vectors() {
    let variants = [
        Repository::new(),
        Repository::new().with_weights(&tiny::weights(2)),
        with("config.json", &json!({"num_attention_heads": 2})),
        with("config.json", &json!({"num_hidden_layers": 1})),
        with("config.json", &json!({"hidden_act": "relu"})),
        with("config.json", &json!({"layer_norm_eps": 0.1})),
        with("config.json", &json!({"model_type": "xlm-roberta"})),
        with("tokenizer.json", &json!({"pre_tokenizer": null})),
        with(POOLING, &json!({"pooling_mode_cls_token": true})),
        with(PROMPTS, &json!({"prompts": {"query": "query: "}})),
        with(INPUT, &json!({"do_lower_case": true})),
    ];
    let mut seen: Vec<(String, Vec<f32>)> = Vec::new();
    for (number, variant) in variants.into_iter().enumerate() {
        let (identity, vector) = outcome(variant).await;
        assert_eq!(vector.len(), WIDTH);
        let is_new = seen.iter().all(|it| it.0 != identity && it.1 != vector);
        assert!(is_new, "variant {number}");
        seen.push((identity, vector));
    }
    let edited = with("config.json", &json!({"transformers_version": "9"}));
    let edited = edited.with(POOLING, &json!({"pooling_mode": "mean"}));
    assert_eq!(outcome(edited).await, seen[0]);
}

#[tokio::test]
async fn checkpoints_of_other_layouts_give_the_same_vectors() {
    let (_, expected) = outcome(Repository::new()).await;
    let rename = |name: String| format!("roberta.{}", name.replace("Norm.weight", "Norm.gamma"));
    let mut weights = tiny::weights(1);
    let positions = weights.get_mut("embeddings.position_embeddings.weight");
    positions.unwrap().1.rotate_right(2 * WIDTH);
    let weights = weights.into_iter().map(|(name, it)| (rename(name), it));
    let roberta = with("config.json", &json!({"model_type": "roberta"}));
    let (_, found) = outcome(roberta.with_weights(&weights.collect())).await;
    assert_eq!(found, expected);

    let half = |it| rten_simd::float16::f32_to_f16(it).to_le_bytes().to_vec();
    for bytes in [
        tiny::safetensors(&tiny::weights(1), "F16", half),
        tiny::safetensors(&tiny::weights(1), "BF16", |it| {
            it.to_le_bytes()[2..].to_vec()
        }),
    ] {
        let (_, found) = outcome(Repository::new().with_bytes("model.safetensors", bytes)).await;
        assert!(cosine(&found, &expected) > 0.999);
    }
}

#[tokio::test]
async fn a_vector_does_not_depend_on_its_batch() {
    let site = Site::start(Repository::new()).await;
    let words = ["tide ", "ferry dawn ", "budget "];
    let texts: Vec<String> = (0..40).map(|n| words[n % 3].repeat(n * 7 % 50)).collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    let (embedders, mut found) = (site.embedders(), Vec::new());
    for name in [NAME, "owner/tiny:int8"] {
        let embedder = embedders.embedder(name).unwrap();
        let together = embed(&embedder, &texts).await.unwrap();
        for (text, together) in texts.iter().zip(&together) {
            assert_eq!(&embed(&embedder, &[text]).await.unwrap()[0], together);
        }
        found.push((embedder.model().await.unwrap().identity, together));
    }
    assert_ne!(found[0].0, found[1].0);
    for (float, int8) in found[0].1.iter().zip(&found[1].1) {
        assert!(float != int8 && cosine(&float.vector, &int8.vector) > 0.999);
    }
}

#[tokio::test]
async fn prefixes_come_from_the_settings_or_the_family() {
    let stated = json!({"prompts": {"query": "ferry ", "passage": "dawn "}});
    let blank = json!({"prompts": {"query": "", "document": ""}});
    let default = json!({"prompts": {"any": "dawn "}, "default_prompt_name": "any"});
    let of_queries =
        json!({"prompts": {"query": "ferry ", "document": ""}, "default_prompt_name": "query"});
    let null = json!({"prompts": {"query": null, "document": "dawn "}, "truncate_dim": null});
    let plain = Site::start(Repository::new()).await;
    let without = plain.embedders();
    for (name, settings, prefixes) in [
        ("intfloat/e5-tiny", &stated, ["ferry ", "dawn "]),
        ("intfloat/e5-tiny", &blank, ["query: ", "passage: "]),
        ("intfloat/e5-tiny-instruct", &blank, ["", ""]),
        (NAME, &default, ["", ""]),
        (NAME, &of_queries, ["ferry ", ""]),
        (NAME, &null, ["", "dawn "]),
    ] {
        let site = Site::start(with(PROMPTS, settings)).await;
        for (purpose, prefix) in [Purpose::Query, Purpose::Document]
            .into_iter()
            .zip(prefixes)
        {
            let expected = vector(&without, NAME, &format!("{prefix}tide"), purpose).await;
            let found = vector(&site.embedders(), name, "tide", purpose).await;
            assert_eq!(found, expected, "{name} {settings}");
        }
    }
}

#[tokio::test]
async fn truncate_dim_keeps_the_first_components_at_unit_length() {
    let (_, whole) = outcome(Repository::new()).await;
    for (stated, dimension) in [(1, 1), (8, 8), (WIDTH, WIDTH), (999, WIDTH), (0, WIDTH)] {
        let (identity, vector) = outcome(with(PROMPTS, &json!({"truncate_dim": stated}))).await;
        assert!(identity.starts_with(&format!("tiny/{dimension}@")));
        let first = &whole[..dimension];
        assert!((cosine(&vector, &vector) - 1.0).abs() < 1e-5);
        assert!((cosine(&vector, first) - cosine(first, first).sqrt()).abs() < 1e-5);
    }
}

#[tokio::test]
async fn the_earlier_form_has_the_default_prompt_and_every_dimension() {
    let spelt_out = json!({"prompts": {"query": "ferry ", "document": "ferry "}});
    let site = Site::start(with(PROMPTS, &spelt_out)).await;
    let expected = site.embedders().embedder(NAME).unwrap();
    assert!(expected.earlier().await.unwrap().is_none());
    for settings in [
        json!({"prompts": {"query": "ferry "}, "default_prompt_name": "query"}),
        json!({"prompts": spelt_out["prompts"], "truncate_dim": 8}),
    ] {
        let site = Site::start(with(PROMPTS, &settings)).await;
        let current = site.embedders().embedder(NAME).unwrap();
        let earlier = current.earlier().await.unwrap().unwrap();
        assert_ne!(current.model().await, expected.model().await);
        assert_eq!(earlier.model().await, expected.model().await);
        assert_eq!(
            embed(&earlier, &[TEXT]).await,
            embed(&expected, &[TEXT]).await
        );
    }
}

#[tokio::test]
async fn the_limit_comes_from_the_settings_and_never_exceeds_the_positions() {
    for (path, settings, tokens) in [
        (INPUT, json!({"max_seq_length": 16}), 16),
        (INPUT, json!({"max_seq_length": 9_999}), POSITIONS),
        ("tokenizer_config.json", json!({"model_max_length": 20}), 20),
        (
            "tokenizer_config.json",
            json!({"model_max_length": 1e30}),
            POSITIONS,
        ),
        (
            "config.json",
            json!({"model_type": "roberta"}),
            POSITIONS - 2,
        ),
    ] {
        let site = Site::start(with(path, &settings)).await;
        let embedder = site.embedders().embedder(NAME).unwrap();
        let (fits, exceeds) = ("tide ".repeat(tokens - 2), "tide ".repeat(tokens - 1));
        let embedded = embed(&embedder, &[&fits, &exceeds]).await.unwrap();
        assert!(
            !embedded[0].truncated && embedded[1].truncated,
            "{settings}"
        );
        assert_eq!(embedded[0].vector, embedded[1].vector);
    }
}

#[tokio::test]
async fn first_use_pins_the_files() {
    let site = Site::start(Repository::new()).await;
    let processes = [site.embedders(), site.embedders()];
    let (first, second) = tokio::join!(identity(&processes[0]), identity(&processes[1]));
    assert!(first.is_ok() && first == second);
    let paths: Vec<String> = site.hub.requests().into_iter().map(|it| it.path).collect();
    assert_eq!(paths.iter().collect::<BTreeSet<_>>().len(), paths.len());
    let weights_path = format!("/{NAME}/resolve/{COMMIT}/model.safetensors");
    assert_eq!(paths.last(), Some(&weights_path));

    let folder = site.cache.path().join(FOLDER);
    assert_eq!(identity(&site.embedders()).await, first);
    assert_eq!(site.hub.requests().len(), paths.len());
    fs::write(folder.join("model.safetensors"), "damaged").unwrap();
    assert_eq!(identity(&site.embedders()).await, first);

    *site.served.lock() = Repository::new().with_weights(&tiny::weights(2));
    assert_eq!(identity(&site.embedders()).await, first);
    fs::remove_file(folder.join("model.safetensors")).unwrap();
    let error = identity(&site.embedders()).await.unwrap_err();
    assert!(error.message.contains("changed on the hub"), "{error}");
    fs::remove_dir_all(folder).unwrap();
    assert_ne!(identity(&site.embedders()).await.unwrap(), first.unwrap());
}

#[tokio::test]
async fn a_file_that_did_not_load_is_not_pinned() {
    let page = b"<html>Please log in</html>".to_vec();
    let site = Site::start(Repository::new().with_bytes("model.safetensors", page)).await;
    let embedders = site.embedders();
    assert!(identity(&embedders).await.is_err());
    *site.served.lock() = Repository::new();
    assert!(identity(&embedders).await.is_ok());
}

#[tokio::test]
async fn a_first_download_is_continued_only_for_the_same_version() {
    for seed in [1, 2] {
        let repository = Repository::new().with_weights(&tiny::weights(seed));
        // Fails after the download, and so leaves the files of seed 1 partial.
        let site = Site::start(with("config.json", &json!({"vocab_size": 13}))).await;
        assert!(identity(&site.embedders()).await.is_err());
        let partial = site.cache.path().join(FOLDER);
        let partial = partial.join("model.safetensors.partial");
        fs::write(&partial, &fs::read(&partial).unwrap()[..9_000]).unwrap();
        *site.served.lock() = repository.clone();
        let found = identity(&site.embedders()).await.unwrap();
        assert_eq!(found, outcome(repository).await.0);
        let last = site.hub.requests().pop().unwrap();
        assert_eq!(last.headers.contains_key("range"), seed == 1);
    }
}

#[tokio::test]
async fn a_folder_gives_the_same_identity_and_nothing_is_downloaded() {
    let repository = with(POOLING, &json!({"pooling_mode_cls_token": true}));
    let site = Site::start(repository.clone()).await;
    let mut options = site.options();
    options.model_dir = Some(site.cache.path().to_owned());
    let embedders = Embedders::new(options, AllowedModels::Any);
    let error = identity(&embedders).await.unwrap_err();
    assert!(error.message.contains("lacks config.json"), "{error}");
    let folder = site.cache.path().join(NAME);
    fs::create_dir_all(folder.join("1_Pooling")).unwrap();
    for (path, bytes) in &repository.0 {
        fs::write(folder.join(path), bytes).unwrap();
    }
    assert_eq!(
        identity(&embedders).await.unwrap(),
        outcome(repository).await.0
    );
    assert!(site.hub.requests().is_empty());
}

#[tokio::test]
async fn only_allowed_and_well_formed_names_reach_the_hub_or_the_disk() {
    let site = Site::start(Repository::new()).await;
    let long = format!("a/{}", "b".repeat(97));
    let any = site.embedders();
    for name in [
        "",
        "tiny",
        "/tiny",
        "a/",
        "../a",
        "a/..",
        "a/.",
        "a/b/c",
        "a/../../b",
        "a\\b/c",
        "a/b?c",
        "a/%2e%2e",
        "a/b c",
        "a/b\0",
        "a/b:int4",
        "a/b:int8:int8",
        &long,
    ] {
        let error = any.embedder(name).err().unwrap();
        assert!(error.message.contains("OWNER/MODEL"), "{name}: {error}");
    }
    let allowed = AllowedModels::Only([NAME.to_owned()].into());
    let listed = Embedders::new(site.options(), allowed);
    assert!(listed.embedder(NAME).is_ok() && listed.embedder("owner/tiny:int8").is_ok());
    let text = || "tide".to_owned();
    for error in [
        without_hub(site.options()).embedder(NAME).err(),
        listed.embedder("owner/other").err(),
        listed.count_tokens_of("a/b", vec![text()]).await.err(),
        listed.rerank(text(), vec![text()]).await.err(),
    ] {
        let error = error.unwrap();
        assert_eq!(error.kind, ErrorKind::Input);
        assert!(error.message.contains("allowed_models"), "{error}");
    }
    assert!((0..200).all(|number| any.embedder(&format!("a/{number}")).is_ok()));
    assert!(site.hub.requests().is_empty());
    assert_eq!(fs::read_dir(site.cache.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_model_that_cannot_run_is_refused_before_its_weights_are_fetched() {
    let config = |value| with("config.json", &value);
    let dense = json!([{"path": "2_Dense", "type": "sentence_transformers.models.Dense"}]);
    let both = json!({"pooling_mode_cls_token": true, "pooling_mode_mean_tokens": true});
    let prompted = with(PROMPTS, &json!({"prompts": {"query": "q"}}));
    let pooled = json!([{"path": "1_Pooling", "type": "sentence_transformers.models.Pooling"}]);
    let huge = vec![b' '; (1 << 20) + 1];
    for (repository, cause) in [
        (Repository(Default::default()), "check the name"),
        (config(json!({"model_type": "mpnet"})), "\"mpnet\""),
        (config(json!({"position_embedding_type": "alibi"})), "alibi"),
        (config(json!({"hidden_act": "swish"})), "swish"),
        (config(json!({"hidden_size": 1_u64 << 40})), "not 1 to 4096"),
        (config(json!({"num_attention_heads": 0})), "not 1 to 20"),
        (config(json!({"num_attention_heads": 3})), "does not divide"),
        (config(json!({"vocab_size": -1})), "config.json"),
        (with("modules.json", &dense), "2_Dense"),
        (with("modules.json", &pooled), POOLING),
        (with(POOLING, &json!({"pooling_mode": "max"})), "max"),
        (with(POOLING, &both), "cls_token"),
        (
            prompted.with(POOLING, &json!({"include_prompt": false})),
            "leaves out",
        ),
        (
            with(PROMPTS, &json!({"prompts": {"query": "q".repeat(2_000)}})),
            "longer",
        ),
        (with(INPUT, &json!({"max_seq_length": 2})), "fewer than"),
        (
            with("tokenizer.json", &json!({"model": 1})),
            "tokenizer.json",
        ),
        (
            Repository::new().with_bytes("config.json", huge),
            "longer than 1048576",
        ),
    ] {
        let site = Site::start(repository).await;
        let error = identity(&site.embedders()).await.unwrap_err();
        assert!(error.message.contains(cause), "{cause}: {error}");
        let requests = site.hub.requests();
        assert!(!requests.iter().any(|it| it.path.ends_with("safetensors")));
    }
}

#[tokio::test]
async fn wrong_weights_are_refused_with_the_cause() {
    let file = |bytes| Repository::new().with_bytes("model.safetensors", bytes);
    let whole = Repository::new().0.remove("model.safetensors").unwrap();
    let encoded = |dtype, encode| file(tiny::safetensors(&tiny::weights(1), dtype, encode));
    let config = |value| with("config.json", &value);
    let vocabulary = json!({"type": "WordLevel", "vocab": {"x": 99}, "unk_token": "x"});
    for (repository, cause) in [
        (file(Vec::new()), "malformed"),
        (file(vec![0xff; 64]), "header is longer"),
        (file(whole[..whole.len() - 1].to_vec()), "contradicts"),
        (encoded("F32", |_| vec![0]), "malformed"),
        (encoded("I8", |_| vec![0]), "is I8"),
        (
            encoded("F32", |_| f32::NAN.to_le_bytes().to_vec()),
            "not finite",
        ),
        (config(json!({"vocab_size": 1_000_000})), "shape"),
        (
            config(json!({"num_hidden_layers": 3})),
            "lack the tensor encoder.layer.2",
        ),
        (
            with("tokenizer.json", &json!({"model": vocabulary})),
            "weights lack",
        ),
    ] {
        let site = Site::start(repository).await;
        let embedder = site.embedders().embedder(NAME).unwrap();
        let error = embed(&embedder, &[TEXT]).await.unwrap_err();
        assert!(error.message.contains(cause), "{cause}: {error}");
    }
}

#[tokio::test]
async fn a_named_tokenizer_counts_and_cuts_without_the_weights() {
    let site = Site::start(Repository::new()).await;
    let embedders = site.embedders();
    let texts = ["", "tide: ferry", "[SEP]"].map(String::from).to_vec();
    let counts = embedders.count_tokens_of(NAME, texts).await;
    assert_eq!(counts.unwrap(), [0, 3, 3]);
    for (tokens, head) in [(0, ""), (2, "Tide harbour"), (usize::MAX, TEXT)] {
        let cut = truncate(&embedders, NAME, TEXT, tokens).await;
        assert_eq!(cut, head);
    }
    assert_eq!(site.hub.requests().len(), 1);
    assert!(identity(&embedders).await.is_ok());
}

#[tokio::test]
async fn each_passage_gets_a_probability_of_its_own() {
    let site = Site::start(Repository::new()).await;
    let allowed = AllowedModels::Only([RERANKER.to_owned()].into());
    let embedders = Embedders::new(site.options(), allowed);
    let (fits, exceeds) = ("dawn ".repeat(POSITIONS - 4), "dawn ".repeat(9_999));
    let passages = ["", "ferry", &fits, &exceeds].map(String::from).to_vec();
    let scores = embedders.rerank("tide".into(), passages.clone()).await;
    let scores = scores.unwrap();
    assert!(scores.iter().all(|score| (0.0..=1.0).contains(score)));
    assert!(
        scores[0] != scores[1] && scores[2] == scores[3],
        "{scores:?}"
    );
    for (passage, score) in passages.iter().zip(scores) {
        let alone = embedders.rerank("tide".into(), vec![passage.clone()]).await;
        assert_eq!(alone.unwrap(), [score]);
    }
    assert_eq!(embedders.rerank(exceeds, passages).await.unwrap().len(), 4);
    assert_eq!(embedders.rerank(fits, Vec::new()).await, Ok(Vec::new()));
    let many = embedders.rerank("tide".into(), vec![String::new(); 1_025]);
    assert_eq!(many.await.unwrap_err().kind, ErrorKind::Input);
}
