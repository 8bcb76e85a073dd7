//! The formats, and how their first bytes tell them apart.

use engram_encoding::text::Charset;
use engram_encoding::zip::ZIP_MAGIC;
use memchr::memmem::find;
use serde::{Deserialize, Serialize};

/// How many bytes [`Format::of_content`] looks at.
pub const SNIFFED_BYTES: usize = 4 << 10;
/// The container of Office 97-2003, and of every encrypted Office file.
pub(crate) const COMPOUND_MAGIC: &[u8] = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Format {
    Pdf,
    Word,
    Html,
    Rtf,
    Epub,
    Notebook,
    /// Excel or OpenDocument.
    Spreadsheet,
    /// PowerPoint or OpenDocument.
    Slides,
    Csv,
}

impl Format {
    /// The format of a file that begins with these bytes. A fragment of HTML is not recognised.
    #[must_use]
    pub fn of_content(bytes: &[u8]) -> Option<Self> {
        let head = &bytes[..bytes.len().min(SNIFFED_BYTES)];
        let has = |text: &str| find(head, text.as_bytes()).is_some();
        if head.starts_with(ZIP_MAGIC) {
            let signs = [
                ("application/epub+zip", Self::Epub),
                ("META-INF/container.xml", Self::Epub),
                ("opendocument.spreadsheet", Self::Spreadsheet),
                ("opendocument.presentation", Self::Slides),
                ("word/", Self::Word),
                ("xl/work", Self::Spreadsheet),
                ("ppt/slide", Self::Slides),
                // Every Office file has it. The conversion looks at the whole archive.
                ("[Content_Types].xml", Self::Word),
            ];
            return signs.into_iter().find(|it| has(it.0)).map(|it| it.1);
        }
        if head.starts_with(COMPOUND_MAGIC) {
            return Some(Self::Word);
        }
        let text = Charset::default().preview(head);
        let text = text.trim_start();
        if text.starts_with("%PDF-") {
            Some(Self::Pdf)
        } else if text.starts_with("{\\rtf") {
            Some(Self::Rtf)
        } else if is_notebook(text) {
            Some(Self::Notebook)
        } else {
            is_html(&text.to_ascii_lowercase()).then_some(Self::Html)
        }
    }

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Pdf => "a PDF file",
            Self::Word => "a Word document",
            Self::Html => "an HTML page",
            Self::Rtf => "an RTF document",
            Self::Epub => "an EPUB book",
            Self::Notebook => "a Jupyter notebook",
            Self::Spreadsheet => "a spreadsheet",
            Self::Slides => "a presentation",
            Self::Csv => "a CSV file",
        }
    }
}

fn is_notebook(text: &str) -> bool {
    let Some(fields) = text.strip_prefix('{') else {
        return false;
    };
    let is_first = |key| fields.trim_start().starts_with(key);
    let keys = ["\"cells\"", "\"metadata\"", "\"nbformat"];
    keys.into_iter().any(is_first)
        && (fields.contains("\"cell_type\"") || fields.contains("\"nbformat\""))
}

fn is_html(mut text: &str) -> bool {
    let after = |text: &'_ str, start, end: &str| {
        let found = text.starts_with(start).then(|| text.find(end))??;
        Some(found + end.len())
    };
    while let Some(end) = after(text, "<!--", "-->").or(after(text, "<?xml", "?>")) {
        text = text[end..].trim_start();
    }
    let starts = ["<!doctype html", "<html", "<head>", "<body"];
    starts.iter().any(|start| text.starts_with(start))
}
