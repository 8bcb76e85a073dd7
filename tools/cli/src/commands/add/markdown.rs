//! The front matter and the title of a Markdown file.

/// Longest front matter, in bytes. Anything longer is taken for text between two rules.
const FRONT_MATTER_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Markdown {
    pub title: String,
    /// The front matter without its title.
    pub front_matter: String,
    /// With blank lines in place of the front matter, so that line numbers stay those of the file.
    pub body: String,
}

impl Markdown {
    pub fn parse(text: &str) -> Self {
        let (matter, body) = split_front_matter(text).unwrap_or(("", text));
        let skipped = text[..text.len() - body.len()].matches('\n').count();
        let others = matter.lines().filter(|line| title_field(line).is_none());
        let title = matter.lines().find_map(title_field);
        Self {
            title: title.or_else(|| top_heading(body)).unwrap_or_default(),
            front_matter: Vec::from_iter(others).join("\n").trim().to_owned(),
            body: "\n".repeat(skipped) + body,
        }
    }
}

/// YAML between lines of `---`, or TOML between lines of `+++`, and the text after it.
fn split_front_matter(text: &str) -> Option<(&str, &str)> {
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
            let is_matter = length <= FRONT_MATTER_BYTES_MAX && starts_with_field(matter);
            return is_matter.then(|| (matter, &rest[length + line.len()..]));
        }
        length += line.len();
    }
    None
}

fn starts_with_field(matter: &str) -> bool {
    let mut lines = matter.lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
    let key = first.and_then(|line| line.split_once([':', '=']));
    key.is_some_and(|(key, _)| !key.trim().contains(' '))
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
            assert_eq!(Markdown::parse(text).title, title, "{text}");
        }
    }

    #[test]
    fn front_matter_leaves_the_text_and_keeps_its_line_numbers() {
        let parsed = Markdown::parse("---\ntitle: Quay\ntags: [a]\n---\ntext");
        assert_eq!(
            (&*parsed.front_matter, &*parsed.body),
            ("tags: [a]", "\n\n\n\ntext")
        );
        let rules = "---\nThe plan is this: wait.\n---\ntext";
        assert_eq!(Markdown::parse(rules).body, rules);
    }
}
