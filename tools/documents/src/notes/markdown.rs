//! The front matter and the title of a Markdown file.

/// Longest front matter, in bytes. Anything longer is taken for text between two rules.
const FRONT_MATTER_BYTES_MAX: usize = 16 << 10;
/// The property with the front matter of a Markdown file.
pub const FRONT_MATTER: &str = "front_matter";

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Markdown {
    pub title: String,
    /// The front matter without its title.
    pub front_matter: String,
    /// With blank lines in place of the front matter, so that line numbers stay those of the file.
    pub body: String,
    /// The offset in the file of the text after the front matter.
    pub body_start: usize,
    /// The lines before that.
    skipped: usize,
}

impl Markdown {
    /// In a note, the first key may have spaces, as in `date created`. Elsewhere that is taken for prose.
    pub fn parse(text: &str, is_note: bool) -> Self {
        let (matter, body) = split_front_matter(text, is_note).unwrap_or(("", text));
        let body_start = text.len() - body.len();
        let skipped = text[..body_start].matches('\n').count();
        let others = matter.lines().filter(|line| title_field(line).is_none());
        let title = matter.lines().find_map(title_field);
        Self {
            title: title.or_else(|| top_heading(body)).unwrap_or_default(),
            front_matter: Vec::from_iter(others).join("\n").trim().to_owned(),
            body: "\n".repeat(skipped) + body,
            body_start,
            skipped,
        }
    }

    /// Writes lines into the place of the front matter, which had at least two more.
    pub fn begin_with(&mut self, lines: &[String]) {
        if !lines.is_empty() {
            let blank = self.skipped.saturating_sub(lines.len() + 1);
            let lead = "\n".repeat(blank) + &lines.join("\n") + "\n\n";
            self.body.replace_range(..self.skipped, &lead);
        }
    }
}

/// YAML between lines of `---`, or TOML between lines of `+++`, and the text after it.
fn split_front_matter(text: &str, is_note: bool) -> Option<(&str, &str)> {
    let (first, rest) = text.trim_start().split_once('\n')?;
    let ends: &[&str] = match first.trim_end() {
        "---" => &["---", "..."],
        "+++" => &["+++"],
        _ => return None,
    };
    let mut length = 0;
    for line in rest.split_inclusive('\n') {
        if ends.contains(&line.trim_end()) {
            let matter = &rest[..length];
            let is_matter = length <= FRONT_MATTER_BYTES_MAX && starts_with_field(matter, is_note);
            return is_matter.then(|| (matter, &rest[length + line.len()..]));
        }
        length += line.len();
    }
    None
}

fn starts_with_field(matter: &str, is_note: bool) -> bool {
    let mut lines = matter.lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
    let key = first.and_then(|line| line.split_once([':', '=']));
    // Prose between two rules may have a colon too.
    let is_field =
        |line: &str| line.is_empty() || line.starts_with([' ', '\t', '-']) || line.contains(':');
    let allows_spaces = is_note && matter.lines().all(is_field);
    key.is_some_and(|(key, _)| allows_spaces || !key.trim().contains(' '))
}

/// The value of a `title` field that stands on one line.
fn title_field(line: &str) -> Option<String> {
    let (key, value) = line.split_once([':', '='])?;
    let value = value.trim();
    if !key.trim_end().eq_ignore_ascii_case("title") || value.starts_with(['>', '|']) {
        return None;
    }
    let inside = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
    let title = match (inside('"'), inside('\'')) {
        (Some(text), _) => serde_json::from_str(value).unwrap_or_else(|_| text.to_owned()),
        (_, Some(text)) => text.replace("''", "'"),
        _ => value.to_owned(),
    };
    Some(title).filter(|title| !title.is_empty())
}

/// The first heading of level 1 outside of code.
fn top_heading(body: &str) -> Option<String> {
    let (mut fence, mut previous) = (None, "");
    for line in body.lines() {
        let is_indented = line.starts_with("    ") || line.starts_with('\t');
        let line = line.trim();
        let marker = ["```", "~~~"].into_iter().find(|it| line.starts_with(it));
        if fence.is_some() || marker.is_some() || is_indented {
            fence = if fence == marker {
                None
            } else {
                fence.or(marker)
            };
            previous = "";
        } else if let Some(heading) = line.strip_prefix("# ").or(line.strip_prefix("#\t")) {
            let unclosed = heading.trim_end_matches('#').strip_suffix(' ');
            return Some(unclosed.unwrap_or(heading).trim().to_owned());
        } else if !previous.is_empty() && !line.is_empty() && line.bytes().all(|it| it == b'=') {
            return Some(previous.to_owned());
        } else {
            previous = line;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_title_is_that_of_the_front_matter_or_the_first_top_heading() {
        for (text, title) in [
            (
                "---\ntitle: \"Quay: a \\\"plan\\\"\"\n---\n# Other",
                "Quay: a \"plan\"",
            ),
            ("+++\ntitle = 'Quay'\n+++", "Quay"),
            ("---\ntags: [a]\n---\n\n# Quay ##\n", "Quay"),
            ("```sh\n# comment\n~~~\n```\n## Part\n# C#", "C#"),
            ("Quay\n====\ntext", "Quay"),
            ("    # code\n#hashtag", ""),
        ] {
            assert_eq!(Markdown::parse(text, false).title, title, "{text}");
        }
    }

    #[test]
    fn front_matter_leaves_the_text_and_keeps_its_line_numbers() {
        let parsed = Markdown::parse("---\ntitle: Quay\ntags: [a]\n---\ntext", false);
        assert_eq!(
            (&*parsed.front_matter, &*parsed.body),
            ("tags: [a]", "\n\n\n\ntext")
        );
        let rules = "---\nThe plan is this: wait.\n---\ntext";
        assert_eq!(Markdown::parse(rules, false).body, rules);
    }
}
