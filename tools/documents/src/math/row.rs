//! The notation of equations. Parentheses and spaces stand wherever a line would otherwise mean
//! something else than the layout.

use unicode_normalization::char::is_combining_mark;

use super::Element;
use crate::scripts::is_number;

/// The characters that stand for each accent, its combining form, and its name.
const ACCENTS: [(&str, char, &str); 10] = [
    ("\u{302}^ˆ", '\u{302}', "hat"),
    ("\u{303}~˜", '\u{303}', "tilde"),
    ("\u{304}\u{305}¯‾ˉ―_", '\u{305}', "bar"),
    ("\u{307}˙", '\u{307}', "dot"),
    ("\u{308}¨", '\u{308}', "ddot"),
    ("\u{20d7}\u{20d1}→", '\u{20d7}', "vec"),
    ("\u{30c}ˇ", '\u{30c}', "check"),
    ("\u{306}˘", '\u{306}', "breve"),
    ("\u{301}´", '\u{301}', "acute"),
    ("\u{300}`", '\u{300}', "grave"),
];
/// They only group what they span.
pub(super) const BRACES: [&str; 8] = ["⏞", "⏟", "⏜", "⏝", "⎴", "⎵", "︷", "︸"];

enum Piece {
    Plain(String),
    /// It would swallow a letter or digit after it.
    Open(String),
    /// A name, which no letter or digit may touch.
    Word(String),
    Fraction(String),
    /// Two parts above each other, without a bar.
    Stack(String, String),
}

impl Piece {
    fn start(&self) -> &str {
        match self {
            Self::Plain(text)
            | Self::Open(text)
            | Self::Word(text)
            | Self::Fraction(text)
            | Self::Stack(text, _) => text,
        }
    }
}

/// What stands side by side.
#[derive(Default)]
pub(super) struct Row(Vec<Piece>);

impl Row {
    pub fn text_of(element: Option<&Element>, write: fn(&Element, &mut Self)) -> String {
        let mut row = Self::default();
        if let Some(element) = element {
            write(element, &mut row);
        }
        row.finish()
    }

    pub fn plain(&mut self, text: &str) {
        // The invisible operators: of a function, a product, a list and a mixed number.
        for (at, part) in text.split(['\u{2061}', '\u{2062}']).enumerate() {
            self.0.extend((at > 0).then(|| Piece::Word(String::new())));
            let part = part.replace('\u{2063}', ",");
            let part = part.replace(['\u{2064}', '\u{200b}'], "");
            self.0
                .extend((!part.is_empty()).then_some(Piece::Plain(part)));
        }
    }

    pub fn word(&mut self, text: &str) {
        self.0.push(Piece::Word(text.to_owned()));
    }

    pub fn call(&mut self, name: &str, argument: &str) {
        match argument.starts_with('(') && is_bracketed(argument) {
            true => self.word(&format!("{name}{argument}")),
            false if argument.is_empty() => self.word(name),
            false => self.word(&format!("{name}({argument})")),
        }
    }

    pub fn fraction(&mut self, above: &str, below: &str) {
        if !above.is_empty() || !below.is_empty() {
            let text = format!("{}/{}", operand(above), operand(below));
            self.0.push(Piece::Fraction(text));
        }
    }

    pub fn stack(&mut self, above: String, below: String) {
        self.0.push(Piece::Stack(above, below));
    }

    pub fn scripts(&mut self, base: &str, lower: &str, upper: &str) {
        let mut text = match base.contains(['/', '^', '√']) && !is_bracketed(base) {
            true => format!("({base})"),
            false => base.to_owned(),
        };
        let is_prime = upper.chars().all(|it| "′″‴'°".contains(it));
        if is_prime {
            text += upper;
        }
        for (sign, script) in [("_", lower), ("^", if is_prime { "" } else { upper })] {
            let unsigned = script.strip_prefix(['-', '−']).unwrap_or(script);
            match is_number(unsigned) {
                _ if script.is_empty() => {}
                true => text.extend([sign, script]),
                false => text.extend([sign, operand(script).as_str()]),
            }
        }
        let is_name = base.len() > 2 && base.chars().all(|it| it.is_ascii_lowercase());
        self.0.push(match is_name {
            true => Piece::Word(text),
            false => Piece::Open(text),
        });
    }

    /// Scripts before their base, as of an isotope.
    pub fn prescripts(&mut self, base: &str, lower: &str, upper: &str) {
        let mut scripts = Self::default();
        scripts.scripts("", lower, upper);
        self.plain(&format!("({} {base})", scripts.finish()));
    }

    pub fn root(&mut self, degree: &str, radicand: &str) {
        match degree {
            "" | "2" if radicand.is_empty() => {}
            "" | "2" => self.0.push(Piece::Open(format!("√{}", operand(radicand)))),
            _ => self.0.push(Piece::Fraction(format!(
                "{}^(1/{})",
                operand(radicand),
                operand(degree)
            ))),
        }
    }

    /// An accent, or else anything that stands above its base.
    pub fn over(&mut self, base: &str, above: &str) {
        let is_it = |signs: &str| above.chars().count() == 1 && signs.contains(above);
        match ACCENTS.iter().find(|it| is_it(it.0)) {
            Some((_, mark, _)) if is_one_character(base) && !is_number(base) => {
                self.plain(&format!("{base}{mark}"));
            }
            Some((.., name)) => self.call(name, base),
            None if BRACES.contains(&above) => self.plain(&operand(base)),
            None => self.scripts(base, "", above),
        }
    }

    pub fn under(&mut self, base: &str, below: &str) {
        match below {
            "_" | "\u{332}" | "¯" | "‾" | "―" => self.call("underline", base),
            _ if BRACES.contains(&below) => self.plain(&operand(base)),
            _ => self.scripts(base, below, ""),
        }
    }

    pub fn matrix(&mut self, rows: impl Iterator<Item = Vec<String>>) {
        let rows = Vec::from_iter(rows.map(|cells| cells.join(", ")));
        self.plain(&format!("[{}]", rows.join("; ")));
    }

    pub fn finish(self) -> String {
        let (mut line, mut is_open) = (String::new(), false);
        for (at, piece) in self.0.iter().enumerate() {
            let mut following = self.0[at + 1..].iter().map(|it| it.start().trim_start());
            let mut next = || following.find(|it| !it.is_empty()).unwrap_or_default();
            let text = match piece {
                Piece::Fraction(text) if binds_fraction(&line, is_open, text, next()) => {
                    format!("({text})")
                }
                Piece::Stack(n, k) if line.ends_with('(') && next().starts_with(')') => {
                    format!("{} choose {}", operand(n), operand(k))
                }
                Piece::Stack(above, below) => format!("[{above}; {below}]"),
                other => other.start().to_owned(),
            };
            let is_apart = is_open || matches!(piece, Piece::Word(_) | Piece::Fraction(_));
            if is_apart && line.ends_with(is_operand) && text.starts_with(is_operand) {
                line.push(' ');
            }
            line += &text;
            is_open = !matches!(piece, Piece::Plain(_));
        }
        line.trim().to_owned()
    }
}

fn is_operand(character: char) -> bool {
    character.is_alphanumeric() || is_combining_mark(character) || "√∞∂∑∏∫".contains(character)
}

/// Whether a neighbour would seem to be a part of the fraction. A mixed number needs only a space.
fn binds_fraction(before: &str, is_before_open: bool, fraction: &str, after: &str) -> bool {
    let is_mixed_number =
        !is_before_open && before.ends_with(char::is_numeric) && fraction.split('/').all(is_number);
    (before.ends_with(is_operand) && !is_mixed_number)
        || before.trim_end().ends_with(['/', '÷'])
        || after.starts_with(is_operand)
        || after.starts_with(['(', '[', '^', '_', '!', '/'])
}

fn is_one_character(text: &str) -> bool {
    text.chars().filter(|it| !is_combining_mark(*it)).count() == 1
}

/// Whether one pair of brackets encloses all of the text.
fn is_bracketed(text: &str) -> bool {
    let mut depth = 0_i64;
    let end = text.find(|it: char| {
        depth += i64::from("([{".contains(it)) - i64::from(")]}".contains(it));
        depth <= 0
    });
    text.starts_with(['(', '[', '{']) && end == Some(text.len() - 1)
}

fn operand(text: &str) -> String {
    match is_number(text) || is_one_character(text) || is_bracketed(text) {
        true => text.to_owned(),
        false => format!("({text})"),
    }
}
