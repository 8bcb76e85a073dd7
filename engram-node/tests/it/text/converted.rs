//! PDF, HTML and the other formats that a child process converts. `engram-documents` tests the readers.

use crate::text::{Project, counts};

const PAGE: &str =
    "<!DOCTYPE html><title>Ferry</title><script>track()</script><h2>Times</h2><p>At seven.";

/// Each page has one heading and lines about its topic. A page without a topic is a scan.
fn pdf(topics: &[&str]) -> String {
    let kids = String::from_iter((0..topics.len()).map(|at| format!("{} 0 R ", 10 + 2 * at)));
    let mut file = format!(
        "%PDF-1.4\n1 0 obj <</Type/Catalog/Pages 2 0 R>> endobj\n\
         2 0 obj <</Type/Pages/Kids[{kids}]/Count {}/MediaBox[0 0 600 800]\
         /Resources<</Font<</F 3 0 R>>/XObject<</Im 4 0 R>>>>>> endobj\n\
         3 0 obj <</Type/Font/Subtype/Type1/BaseFont/Helvetica>> endobj\n\
         4 0 obj <</Subtype/Image/Length 1>> stream\n0\nendstream endobj\n",
        topics.len()
    );
    for (topic, id) in topics.iter().zip((10..).step_by(2)) {
        let line = format!("(entry 1 on {topic} was checked and filed at the office.) ' ");
        let content = match topic.is_empty() {
            true => "600 0 0 800 0 0 cm /Im Do".to_owned(),
            false => format!(
                "BT /F 20 Tf 70 650 Td (on {topic}) Tj /F 10 Tf 12 TL T* {} ET",
                line.repeat(13)
            ),
        };
        let (stream, length) = (id + 1, content.len());
        file += &format!(
            "{id} 0 obj <</Type/Page/Parent 2 0 R/Contents {stream} 0 R>> endobj\n\
             {stream} 0 obj <</Length {length}>> stream\n{content}\nendstream endobj\n"
        );
    }
    file + "trailer <</Root 1 0 R>>\n%%EOF\n"
}

/// An archive whose entries are not compressed.
fn zip(entries: &[(&str, &str)]) -> Vec<u8> {
    let (mut file, mut directory) = (Vec::new(), Vec::new());
    for (name, content) in entries {
        let mut checksum = flate2::Crc::new();
        checksum.update(content.as_bytes());
        let (size, offset) = (content.len() as u32, file.len() as u32);
        let numbers = [checksum.sum(), size, size, name.len() as u32].map(u32::to_le_bytes);
        let (header, name) = ([&[0; 10], numbers.as_flattened()].concat(), name.as_bytes());
        file.extend([b"PK\x03\x04", &header[..], name, content.as_bytes()].concat());
        let place = [&[0; 10][..], &offset.to_le_bytes()].concat();
        directory.extend([b"PK\x01\x02\0\0", &header[..], &place, name].concat());
    }
    let count = (entries.len() as u16).to_le_bytes();
    let place = [directory.len(), file.len()].map(|it| (it as u32).to_le_bytes());
    let end = [&count, &count, place.as_flattened(), &[0; 2]].concat();
    [&file[..], &directory, b"PK\x05\x06\0\0\0\0", &end].concat()
}

#[test]
fn word_and_epub_files_are_read_although_other_archives_are_not() {
    let project = Project::new();
    let body = "<document><body><p><r><t>At seven.</t></r></p></body></document>";
    let word = zip(&[("word/document.xml", body)]);
    let package = r#"<package><item id="a" href="a.html"/><itemref idref="a"/></package>"#;
    let book = zip(&[
        ("META-INF/container.xml", r#"<rootfile full-path="b.opf"/>"#),
        ("b.opf", package),
        ("a.html", "<p>At seven."),
    ]);
    for (name, bytes) in [("a.docx", &word), ("download", &word), ("b.epub", &book)] {
        project.write(name, bytes);
        project.add(&[name]);
        let stored = project.json(&["get", "s", name]);
        assert_eq!(stored["memories"][0]["content"], "At seven.", "{name}");
    }
    project.write("notes.zip", zip(&[("notes.txt", "At seven.")]));
    let message = project.error(&["add", "s", "notes.zip"], 2);
    assert!(message.contains("extract the file"), "{message}");
}

#[test]
fn search_and_context_cite_the_page() {
    let project = Project::new();
    project.write("log.pdf", pdf(&["ships", "", "tides", "locks"]));
    let summary = project.add(&["log.pdf"]);
    let warnings = summary["warnings"].to_string();
    assert!(
        warnings.contains("log.pdf: page 2 is an image"),
        "{summary}"
    );

    let hits = project.hits("s", "tides", &["--mode", "keyword"]);
    let properties = &hits[0]["memory"]["properties"];
    assert_eq!(properties["engram"]["page"], 3, "{hits}");
    assert!(properties["engram_pages"].is_null(), "{hits}");
    let (found, _) = project.text(&["search", "s", "tides", "--mode", "keyword"]);
    assert!(found.contains(", page 3, on tides)"), "{found}");
    let (context, _) = project.text(&["context", "s", "ships", "--mode", "keyword"]);
    assert!(context.starts_with("[log.pdf] page 1\n"), "{context}");
    assert_eq!(counts(&project.add(&["log.pdf"])), [0, 1, 0, 0]);
}

#[test]
fn every_chunk_of_a_long_table_names_its_columns() {
    let project = Project::new();
    let rows = |row: fn(u32) -> String| String::from_iter((0..150).map(row));
    let csv = rows(|at| format!("ship{at},,{at}.50\n"));
    project.write("dues.csv", format!("Ship,Debit,Credit\n{csv}"));
    let markdown = rows(|at| format!("| boat{at} | {at}.50 | |\n"));
    project.write(
        "dues.md",
        format!("| Ship | Debit | Credit |\n|-|-|-|\n{markdown}"),
    );
    project.add(&["dues.csv", "dues.md"]);
    for (word, row) in [
        ("ship140", "Ship: ship140 | Credit: 140.50"),
        ("boat140", "| Ship: boat140 | Debit: 140.50 | |"),
    ] {
        let hits = project.hits("s", word, &["--mode", "keyword"]);
        let memory = &hits[0]["memory"];
        assert_ne!(memory["properties"]["engram"]["chunk"], 0, "{hits}");
        assert!(memory["content"].as_str().unwrap().contains(row), "{hits}");
    }
    assert_eq!(counts(&project.add(&["dues.csv", "dues.md"])), [0, 2, 0, 0]);
}

#[test]
fn a_csv_file_that_is_too_long_with_the_names_of_its_columns_is_added_as_text() {
    let project = Project::new();
    let names = Vec::from_iter((0..40).map(|at| format!("{} {at}", "Column".repeat(16))));
    let rows = format!("{}\n", ["1"; 40].join(",")).repeat(2_200);
    project.write(
        "wide.csv",
        format!("{}\n{rows}tortoise,2\n", names.join(",")),
    );
    let summary = project.add(&["wide.csv"]);
    assert_eq!(counts(&summary), [1, 0, 0, 0]);
    let warnings = summary["warnings"].to_string();
    assert!(
        warnings.contains("wide.csv: it is added as plain text"),
        "{warnings}"
    );
    let hits = project.hits("s", "tortoise", &[]);
    let content = hits[0]["memory"]["content"].as_str().unwrap();
    assert!(content.contains("tortoise,2"), "{content}");
}

#[test]
fn a_bad_file_is_named_and_does_not_stop_a_directory() {
    let project = Project::new();
    project.write("docs/cut.docx", b"PK\x03\x04");
    project.write("docs/ferry.html", PAGE);
    project.write("docs/plain.doc", "Only text.");
    project.write("docs/scan.pdf", pdf(&[""]));
    let summary = project.add(&["docs"]);
    assert_eq!(counts(&summary), [2, 0, 0, 2], "{summary}");
    assert_eq!(project.documents(), ["docs/ferry.html", "docs/plain.doc"]);
    let message = project.error(&["add", "s", "docs/scan.pdf"], 2);
    assert!(
        message.contains("scanned") && message.contains("OCR"),
        "{message}"
    );
}

#[test]
fn a_pipe_is_recognised_unless_its_format_is_named() {
    let project = Project::new();
    let content = |options: &[&str]| {
        let add = ["add", "s", "--embedder", "none", "--id", "page"];
        project.json_with(&[&add[..], options].concat(), PAGE);
        project.json(&["get", "s", "page"])["memories"][0]["content"].take()
    };
    assert_eq!(content(&[]), "Ferry\n## Times\n\nAt seven.");
    assert_eq!(content(&["--format", "text"]), PAGE);
}
