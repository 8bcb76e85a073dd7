//! Superscripts and subscripts as plain text. Without a sign, 10 with a raised 2 would read as 102.
//!
//! Readers enclose them in noncharacters, because whether one needs a sign depends on the text around
//! it. [`resolved`] replaces these when the block is complete.

/// Scripts within scripts that `add` tells apart.
pub(crate) const SCRIPT_DEPTH_MAX: usize = 8;
/// Becomes a space if it stands between two letters or digits.
pub(crate) const APART: char = '\u{fdd4}';
const ORDINALS: [&str; 8] = ["st", "nd", "rd", "th", "er", "re", "ère", "ème"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Script {
    Raised,
    Lowered,
}

impl Script {
    /// The characters that begin and end it.
    fn marks(self) -> [char; 2] {
        match self {
            Self::Raised => ['\u{fdd0}', '\u{fdd1}'],
            Self::Lowered => ['\u{fdd2}', '\u{fdd3}'],
        }
    }

    /// Of text that is moved up by this many half points. A slight shift only aligns it.
    pub fn of_shift(half_points: i32) -> Option<Self> {
        match half_points {
            4.. => Some(Self::Raised),
            ..=-4 => Some(Self::Lowered),
            _ => None,
        }
    }
}

fn is_mark(character: char) -> bool {
    matches!(character, '\u{fdd0}'..=APART)
}

/// Appends `piece` within `scripts`, the outermost first. It continues a script that `text` ends with.
pub(crate) fn push(text: &mut String, scripts: &[Script], piece: &str) {
    let continues = scripts
        .first()
        .is_some_and(|it| text.ends_with(it.marks()[1]));
    if piece.trim().is_empty() && !(continues && piece == " ") {
        return text.push_str(piece);
    }
    for [start, end] in scripts.iter().map(|it| it.marks()) {
        match text.ends_with(end) {
            true => text.truncate(text.len() - end.len_utf8()),
            false => text.push(start),
        }
    }
    text.push_str(piece);
    text.extend(scripts.iter().rev().map(|it| it.marks()[1]));
}

/// Writes `x^2`, `2^(n+1)` and `101_2`, but `1st` and `H2O`, as a question would spell them.
pub(crate) fn resolved(marked: String) -> String {
    if !marked.contains(is_mark) {
        return marked;
    }
    let (mut text, mut open) = (String::new(), Vec::new());
    // The test for a next character that must not touch the text.
    let mut fuses: Option<fn(char) -> bool> = None;
    // Where the last script begins, with its sign.
    let mut last_script = None;
    for character in marked.chars() {
        let mut scripts = [Script::Raised, Script::Lowered].into_iter();
        match scripts.find(|it| it.marks().contains(&character)) {
            Some(script) if character == script.marks()[0] => {
                open.extend((open.len() < SCRIPT_DEPTH_MAX).then_some(text.len()));
                fuses = None;
            }
            Some(script) => {
                let Some(start) = open.pop().filter(|it| text.is_char_boundary(*it)) else {
                    continue;
                };
                let content = text.split_off(start);
                let has_sign = write_script(&mut text, script, &content, last_script);
                last_script = has_sign.then_some(start);
                fuses = match has_sign {
                    true => Some(char::is_alphanumeric),
                    false if text.ends_with(char::is_numeric) => Some(char::is_numeric),
                    false => None,
                };
            }
            None if character == APART => fuses = Some(char::is_alphanumeric),
            None => {
                let would_fuse = fuses.take().is_some_and(|it| it(character));
                if would_fuse && text.ends_with(char::is_alphanumeric) {
                    text.push(' ');
                }
                text.push(character);
            }
        }
    }
    text
}

/// Returns whether the script needed a sign.
fn write_script(text: &mut String, script: Script, content: &str, last: Option<usize>) -> bool {
    let body = content.trim();
    // A raised 1, a slash and a lowered 2 are a fraction, which may follow a whole number.
    if script == Script::Lowered
        && is_number(body)
        && let Some(start) = last
        && let Some(raised) = text.get(start..).and_then(|it| it.strip_prefix('^'))
        && raised.strip_suffix(['/', '⁄']).is_some_and(is_number)
    {
        text.replace_range(start..=start, " ");
    }
    if content.starts_with(char::is_whitespace) || !needs_sign(text, script, body) {
        text.push_str(content);
        return false;
    }
    text.push(if script == Script::Raised { '^' } else { '_' });
    let unsigned = body.strip_prefix(['-', '−', '–', '+']).unwrap_or(body);
    match is_number(unsigned) || unsigned.chars().all(char::is_alphabetic) {
        true => text.push_str(body),
        false => text.extend(["(", body, ")"]),
    }
    text.push_str(&content[body.len()..]);
    true
}

fn needs_sign(before: &str, script: Script, body: &str) -> bool {
    let mut base = before.chars().rev();
    let Some(last) = base.next().filter(|it| !it.is_whitespace()) else {
        return false;
    };
    let second = base.next().unwrap_or(' ');
    let unsigned = body.trim_start_matches(['-', '−', '–', '+', '(']);
    if !unsigned.starts_with(char::is_alphanumeric) {
        return false;
    }
    let has_number = unsigned.starts_with(char::is_numeric);
    let is_variable = last.is_alphabetic() && !second.is_alphabetic();
    let is_in_number = last.is_numeric() || (matches!(last, '.' | ',') && second.is_numeric());
    match script {
        Script::Raised if ORDINALS.contains(&body) => false,
        Script::Raised => has_number || is_in_number || is_variable || last == ')',
        Script::Lowered => is_in_number || (last.is_alphabetic() && !is_number(body)),
    }
}

pub(crate) fn is_number(text: &str) -> bool {
    (text.split(['.', ','])).all(|it| !it.is_empty() && it.chars().all(char::is_numeric))
}
