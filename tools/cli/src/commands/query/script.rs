//! Splits a script into statements at its semicolons, without parsing them.

/// Statements, and commands such as `:begin`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Script<'a> {
    /// The file that it came from.
    pub name: Option<&'a str>,
    pub text: &'a str,
}

/// A statement or command, without its semicolon and the blanks and comments around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub text: &'a str,
    /// Where `text` starts in the script, in bytes.
    pub offset: usize,
    /// False for a last statement without a semicolon. A shell then reads another line; at the end of a file, the
    /// statement can run as it is.
    pub is_complete: bool,
}

impl<'a> Script<'a> {
    pub fn new(name: Option<&'a str>, text: &'a str) -> Self {
        Self { name, text }
    }

    /// Empty statements are left out. Semicolons inside strings, quoted names and comments end none.
    pub fn entries(self) -> impl Iterator<Item = Entry<'a>> {
        let mut offset = 0;
        std::iter::from_fn(move || next_entry(self.text, &mut offset))
    }
}

fn next_entry<'a>(script: &'a str, offset: &mut usize) -> Option<Entry<'a>> {
    let mut entry: Option<Entry<'a>> = None;
    while let Some((piece, length)) = next_piece(&script[*offset..]) {
        let start = *offset;
        *offset += length;
        match (piece, entry) {
            (Piece::Blank, _) | (Piece::Semicolon, None) => {}
            (Piece::Semicolon, Some(entry)) => return Some(entry.completed()),
            // No statement begins with a colon. A command ends with its line.
            (Piece::Code, None) if script[start..].starts_with(':') => {
                let line = script[start..].lines().next().unwrap_or_default();
                *offset = start + line.len();
                let text = line.trim_end().trim_end_matches(';');
                return Some(Entry::open(text, start).completed());
            }
            (Piece::Code, _) => {
                let start = entry.map_or(start, |it| it.offset);
                entry = Some(Entry::open(&script[start..*offset], start));
            }
        }
    }
    entry
}

impl<'a> Entry<'a> {
    fn open(text: &'a str, offset: usize) -> Self {
        Self {
            text,
            offset,
            is_complete: false,
        }
    }

    fn completed(mut self) -> Self {
        self.is_complete = true;
        self
    }
}

enum Piece {
    Blank,
    Semicolon,
    Code,
}

/// What `rest` starts with, and its length. An unclosed comment is code, so the parser reports it.
fn next_piece(rest: &str) -> Option<(Piece, usize)> {
    let first = rest.chars().next()?;
    Some(match first {
        ';' => (Piece::Semicolon, 1),
        '\'' | '"' | '`' => (Piece::Code, quoted_length(rest.as_bytes())),
        '/' if rest.starts_with("//") => {
            (Piece::Blank, rest.find(['\n', '\r']).unwrap_or(rest.len()))
        }
        '/' if rest.starts_with("/*") => match rest[2..].find("*/") {
            Some(length) => (Piece::Blank, length + 4),
            None => (Piece::Code, rest.len()),
        },
        _ if first.is_whitespace() || first == '\u{feff}' => (Piece::Blank, first.len_utf8()),
        _ => (Piece::Code, first.len_utf8()),
    })
}

fn quoted_length(rest: &[u8]) -> usize {
    let quote = rest[0];
    let mut length = 1;
    while let Some(&byte) = rest.get(length) {
        if byte == quote {
            return length + 1;
        }
        length += if byte == b'\\' && quote != b'`' { 2 } else { 1 };
    }
    rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(script: &str) -> (Vec<&str>, bool) {
        let entries = || Script::new(None, script).entries();
        let texts = entries().map(|entry| entry.text);
        (texts.collect(), entries().all(|entry| entry.is_complete))
    }

    #[test]
    fn only_semicolons_in_code_end_a_statement() {
        let first = r#"RETURN ';\';', ";" /* ; */ AS `;\`"#;
        let script = format!("{first}; // ;\n;; RETURN 2 ;\n// the end");
        assert_eq!(texts(&script), (vec![first, "RETURN 2"], true));
    }

    #[test]
    fn a_statement_without_its_semicolon_is_incomplete() {
        for open in [
            "RETURN 1",
            "RETURN 'é;",
            "RETURN 'é\\",
            "RETURN `a;",
            "/* a;",
        ] {
            let script = format!("RETURN 0; {open}");
            assert_eq!(texts(&script), (vec!["RETURN 0", open], false));
        }
        assert_eq!(texts(" \n"), (vec![], true));
    }

    #[test]
    fn a_command_ends_with_its_line_and_never_begins_inside_a_statement() {
        let script = ":param a=it's; fine\r\nMATCH (n\n:Label) RETURN n;\n :commit; ";
        let expected = [
            ":param a=it's; fine",
            "MATCH (n\n:Label) RETURN n",
            ":commit",
        ];
        assert_eq!(texts(script), (expected.to_vec(), true));
    }

    #[test]
    fn entries_know_where_they_start() {
        let script = Script::new(None, "\u{feff}RETURN 'a\r\nb';\r\n/*\n*/ RETURN 2");
        let starts = script.entries().map(|entry| entry.offset);
        assert_eq!(Vec::from_iter(starts), [3, 25]);
    }
}
