//! Jupyter notebooks, in formats 3 and 4: Markdown cells, code, and the beginning of each text output.

use serde_json::Value;

use engram_encoding::text::Charset;

use crate::markdown::Writer;
use crate::{Converted, Error, Format, html, label_tables};

/// Bytes of the output of a notebook's cell that `add` keeps. Logs would otherwise drown the text.
const CELL_OUTPUT_BYTES_MAX: usize = 2 << 10;

pub(crate) fn convert(bytes: &[u8], charset: Charset) -> Result<Converted, Error> {
    let json = crate::text(bytes, charset, Format::Notebook)?;
    if !json.trim_start().starts_with('{') {
        return Err(Error::OtherFormat(Format::Notebook));
    }
    let notebook: Value = serde_json::from_str(&json).map_err(Error::damaged)?;
    let cells = notebook["cells"].as_array();
    let cells = cells.or(notebook["worksheets"][0]["cells"].as_array());
    let metadata = &notebook["metadata"];
    let language = metadata["language_info"]["name"].as_str();
    let language = language.or(metadata["kernelspec"]["language"].as_str());
    let language = language.filter(|it| it.chars().all(|it| it.is_ascii_graphic() && it != '`'));

    let mut writer = Writer::default();
    let mut title = metadata["title"].as_str().map(str::to_owned);
    for cell in cells.ok_or(Error::OtherFormat(Format::Notebook))? {
        let source = joined(&cell["source"]) + &joined(&cell["input"]);
        match cell["cell_type"].as_str() {
            Some("markdown") => {
                let first = source.trim_start().lines().next();
                title = title.or(first
                    .and_then(|it| it.strip_prefix("# "))
                    .map(str::to_owned));
                writer.markdown(&label_tables(without_data(&source)));
            }
            Some("heading") => {
                writer.heading(cell["level"].as_u64().unwrap_or(1) as usize, &source)
            }
            Some("code") => {
                writer.code(language.unwrap_or_default(), &source);
                writer.code("output", &output(cell));
            }
            _ => writer.paragraph(&source),
        }
    }
    writer.finish(&title.unwrap_or_default())
}

/// A text is stored as a string, or as a list of its lines.
fn joined(text: &Value) -> String {
    match text.as_array() {
        Some(lines) => lines.iter().filter_map(Value::as_str).collect(),
        None => text.as_str().unwrap_or_default().to_owned(),
    }
}

fn output(cell: &Value) -> String {
    let mut text = String::new();
    for output in cell["outputs"].as_array().into_iter().flatten() {
        // The text of an image is only its type and size.
        let mut kinds = output["data"]
            .as_object()
            .into_iter()
            .flat_map(|it| it.keys());
        if kinds.any(|kind| kind.starts_with("image/")) {
            continue;
        }
        text += &match output["ename"].as_str() {
            Some(name) => format!("{name}: {}", joined(&output["evalue"])),
            None => table(output).unwrap_or_else(|| {
                joined(&output["text"]) + &joined(&output["data"]["text/plain"])
            }),
        };
        text.extend((!text.ends_with('\n')).then_some('\n'));
    }
    // A progress bar overwrites its line.
    let lines = text
        .lines()
        .filter_map(|line| line.rsplit('\r').find(|it| !it.is_empty()));
    let mut text = Vec::from_iter(lines).join("\n");
    if text.len() > CELL_OUTPUT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(CELL_OUTPUT_BYTES_MAX));
        text.push('…');
    }
    text
}

/// A data frame from its HTML. Its plain text aligns values by spaces, and wraps wide rows.
fn table(output: &Value) -> Option<String> {
    let page = Some(joined(&output["data"]["text/html"])).filter(|it| it.contains("<table"))?;
    let mut writer = Writer::default();
    html::write(&page, &mut writer);
    let text = writer.finish("").ok()?.text.replace("\n\n", "\n");
    Some(text).filter(|it| !it.is_empty())
}

/// Without the bytes of pasted images.
fn without_data(markdown: &str) -> String {
    let is_base64 = |it: char| it.is_ascii_alphanumeric() || matches!(it, '+' | '/' | '=');
    let mut parts = markdown.split(";base64,");
    let first = parts.next().into_iter();
    first
        .chain(parts.map(|it| it.trim_start_matches(is_base64)))
        .collect()
}
