use std::collections::BTreeSet;

use super::{EMBEDDERS, builtin};
use crate::pool::Caller;
use crate::tokens::{Limit, Tokenizer};
use crate::{Chunk, Format};

/// Different for each number, and of 1 to 4 sentences.
fn paragraph(number: usize) -> String {
    let byte = |index: usize| blake3::hash(&number.to_le_bytes()).as_bytes()[index];
    let sentence = |n| format!("Ship {} docked at pier {number} with grain.", byte(n));
    let sentences: Vec<String> = (0..=usize::from(byte(9) % 4)).map(sentence).collect();
    sentences.join(" ")
}

fn paragraphs(count: usize) -> Vec<String> {
    (0..count).map(paragraph).collect()
}

fn without_space(text: &str) -> String {
    text.split_whitespace().collect()
}

/// Also checks that no text is lost, and that each chunk fits and knows its line.
async fn chunks(title: &str, text: &str, format: Format) -> Vec<Chunk> {
    let chunks = builtin().chunk(title.into(), text.into(), format).await;
    let chunks = chunks.unwrap();
    let joined: String = chunks.iter().map(|it| without_space(&it.text)).collect();
    assert!(joined == without_space(text.trim_start_matches('\u{feff}')));
    let titled = chunks.iter().map(|it| format!("{title}\n{}", it.text));
    let exceeds = builtin().exceeds_limit(titled.collect()).await.unwrap();
    assert!(!exceeds.contains(&true));
    let lines: Vec<&str> = text.lines().collect();
    for chunk in &chunks {
        let first = chunk.text.lines().next().unwrap();
        assert!(lines[chunk.line as usize - 1].contains(first), "{chunk:?}");
    }
    chunks
}

#[tokio::test]
async fn a_text_that_fits_stays_unchanged() {
    let text = "\n# Harbour\r\n\r\n  The budget.  \n\n";
    let found = chunks("title", text, Format::Markdown).await;
    assert_eq!(found.len(), 1);
    assert_eq!((&*found[0].text, &*found[0].heading), (text, "Harbour"));
    assert_eq!(chunks("title", " \n", Format::Text).await, []);
}

#[tokio::test]
async fn the_title_takes_room() {
    let text = "tide ".repeat(250);
    assert_eq!(chunks("", &text, Format::Text).await.len(), 1);
    assert_eq!(chunks("a b c d e", &text, Format::Text).await.len(), 2);
    let title = "title ".repeat(100_000);
    let found = builtin().chunk(title, text.repeat(2), Format::Text).await;
    assert_eq!(found.unwrap().len(), 2);
}

#[tokio::test]
async fn markdown_chunks_know_their_headings() {
    let long = paragraphs(30).join(" ");
    let text = format!(
        "\u{feff}---\ntitle: front matter\n---\n\n# The *port*\n\n## Budget\n\n{long}\n\n\
         ```sh\n# a comment\n```\n\n{long}\n\nStaff\n-----\n\n{long}\n\n# Annex\n\n{long}\n"
    );
    for text in [text.clone(), text.replace('\n', "\r\n")] {
        let found = chunks("notes", &text, Format::Markdown).await;
        let mut headings: Vec<&str> = found.iter().map(|it| it.heading.as_str()).collect();
        headings.dedup();
        let below = ["The port > Budget", "The port > Staff", "Annex"];
        assert!(headings.ends_with(&below), "{headings:?}");
        for heading in ["## Budget", "Staff", "# Annex"] {
            let chunk = found.iter().find(|it| it.text.contains(heading)).unwrap();
            assert!(chunk.text.contains("Ship"), "{chunk:?}");
        }
    }
}

#[tokio::test]
async fn an_edit_moves_few_boundaries() {
    let texts = |chunks: Vec<Chunk>| chunks.into_iter().map(|it| it.text).collect();
    for separator in ["\n\n", " "] {
        let original = paragraphs(800);
        let before = chunks("log", &original.join(separator), Format::Text).await;
        let before: BTreeSet<String> = texts(before);
        assert!((80..125).contains(&before.len()), "{}", before.len());
        for place in (0..800).step_by(97) {
            let mut edited = original.clone();
            edited.insert(place, "An inspector came aboard. ".repeat(9));
            let after = chunks("log", &edited.join(separator), Format::Text).await;
            let new = texts(after).difference(&before).count();
            assert!((1..=12).contains(&new), "{new} new chunks at {place}");
        }
    }
}

#[tokio::test]
async fn huge_texts_without_spaces_are_split() {
    for unit in ["a", "港の予算", "x,", "[*", "e\u{301}", "# a\n"] {
        let text = unit.repeat(300_000 / unit.len());
        for format in [Format::Text, Format::Markdown] {
            assert!(chunks("t", &text, format).await.len() > 1, "{unit}");
        }
    }
}

#[test]
fn chunks_fit_a_tokenizer_whose_counts_do_not_add_up() {
    let (limit, caller) = (Limit::new(Tokenizer::CL100K, 24), Caller(&|| true));
    let text = format!("{}{}", paragraphs(20).join("\n"), "🦀𠜎予算".repeat(200));
    let found = crate::chunk::split(&limit, "passage: ", "t", &text, Format::Text, &caller);
    let found = found.unwrap();
    for chunk in &found {
        let input = format!("passage: t\n{}", chunk.text);
        assert!(limit.tokenizer.count(&input).unwrap() <= 24, "{input}");
    }
    let joined: String = found.iter().map(|it| without_space(&it.text)).collect();
    assert_eq!(joined, without_space(&text));
}

#[tokio::test]
async fn without_a_model_chunks_have_about_a_kibibyte() {
    let found = EMBEDDERS.chunk(paragraphs(100).join("\n\n"), Format::Text);
    let sizes: Vec<usize> = found
        .await
        .unwrap()
        .iter()
        .map(|it| it.text.len())
        .collect();
    assert!(
        (800..=1024).contains(sizes.iter().max().unwrap()),
        "{sizes:?}"
    );
}
