//! The metrics and their help texts, read from the reference page, which a test compares with the code.

const PAGE: &str = include_str!("../../../../../docs/reference/metrics.md");

/// One row of the page.
pub struct Entry {
    pub name: &'static str,
    /// `counter`, `gauge` or `summary`.
    pub kind: &'static str,
    pub has_labels: bool,
    pub help: String,
}

pub fn entries() -> impl Iterator<Item = Entry> {
    PAGE.lines().filter_map(|line| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` |")?;
        let mut cells = rest.split('|').map(str::trim);
        Some(Entry {
            name,
            kind: cells.next()?,
            has_labels: !cells.next()?.is_empty(),
            help: plain_text(cells.next()?),
        })
    })
}

/// Removes emphasis, backticks and the targets of links.
fn plain_text(markdown: &str) -> String {
    let mut parts = markdown.split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text.push_str(part.split_once(')').map_or(part, |(_, rest)| rest));
    }
    text.replace(['`', '*', '['], "")
}
