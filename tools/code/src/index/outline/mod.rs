//! What questions need to know of a memory's whole text, of which the content may be only the beginning.

mod shape;
mod tokens;

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};

pub(crate) use self::shape::{BANDS, Shape};
use crate::languages::{Language, Symbol, SymbolKind};
use crate::schema::words;

/// The text above a definition in which its attributes are looked for.
const ABOVE_BYTES_MAX: usize = 2 << 10;
/// Symbols around a function that has a shape. Each function around it reads its text again.
const SHAPE_DEPTH_MAX: usize = 8;
const MORE_WORDS_BYTES_MAX: usize = 32 << 10;
/// The space indexes each. A text with more is mostly data.
const QUOTED_MAX: usize = 64;
/// Decorators and attributes that make nothing call what they are on.
const INERT: [&str; 23] = [
    "abstractmethod",
    "allow",
    "async_trait",
    "cfg",
    "cfg_attr",
    "classmethod",
    "cold",
    "dataclass",
    "deny",
    "deprecated",
    "derive",
    "doc",
    "expect",
    "final",
    "inline",
    "must_use",
    "non_exhaustive",
    "repr",
    "serde",
    "skip",
    "staticmethod",
    "track_caller",
    "warn",
];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outline {
    pub is_decorated: bool,
    pub is_test: bool,
    /// An encoded [`Shape`], or empty.
    pub shape: String,
    /// The words that the content lacks.
    pub more_words: String,
    /// Those of them that end a string without spaces.
    pub quoted: Vec<String>,
}

impl Outline {
    /// `body` is the own text of the symbol, or of the file. `content` is what is stored of it.
    pub fn of(
        (language, file): (Option<Language>, &str),
        symbol: Option<&Symbol>,
        body: &str,
        content: &str,
    ) -> Self {
        let mut outline = Self::default();
        if !content.ends_with(body) {
            outline.more_words = more_words(body, content);
            outline.quoted = quoted(body, &outline.more_words);
        }
        let Some((language, symbol)) = language.zip(symbol) else {
            return outline;
        };
        for name in attributes(language, file, symbol, body) {
            let is_test = language == Language::Rust
                && (name.starts_with("test") || name.ends_with("test") || name == "bench");
            outline.is_test |= is_test;
            outline.is_decorated |= !is_test && !INERT.contains(&name);
        }
        let is_function = matches!(symbol.kind, SymbolKind::Function | SymbolKind::Method);
        if is_function && symbol.qualified.matches('.').count() <= SHAPE_DEPTH_MAX {
            let whole = file.get(symbol.bytes.start as usize..symbol.bytes.end as usize);
            let shape = whole.and_then(|whole| Shape::of(language, whole));
            outline.shape = shape.map_or_else(String::new, |it| it.encode());
        }
        outline
    }
}

fn more_words(body: &str, content: &str) -> String {
    let mut seen = FxHashSet::from_iter(words(content));
    let mut new = Vec::from_iter(words(body).filter(|word| seen.insert(*word)));
    new.sort_unstable();
    let mut more = String::new();
    for word in new {
        if more.len() + word.len() < MORE_WORDS_BYTES_MAX {
            more.extend([if more.is_empty() { "" } else { " " }, word]);
        }
    }
    more
}

/// `more_words` are sorted.
fn quoted(body: &str, more_words: &str) -> Vec<String> {
    let more = Vec::from_iter(more_words.split(' '));
    let strings = body.split(['"', '\'', '`']).skip(1);
    let strings = strings.filter(|it| !it.contains(char::is_whitespace));
    let names = strings.filter_map(|it| words(it).last().filter(|last| it.ends_with(last)));
    let names = BTreeSet::from_iter(names.filter(|it| more.binary_search(it).is_ok()));
    names
        .into_iter()
        .take(QUOTED_MAX)
        .map(str::to_owned)
        .collect()
}

/// The last names of the decorators or attributes of a symbol. Python's are a part of its text, and
/// those of other languages may stand above it.
fn attributes<'t>(
    language: Language,
    file: &'t str,
    symbol: &Symbol,
    body: &'t str,
) -> Vec<&'t str> {
    let opening = match language {
        Language::Rust => "#[",
        // `//export f` and `//go:linkname` are comments, which name the symbol.
        Language::Go => return Vec::new(),
        _ => "@",
    };
    let name = |line: &'t str| {
        let rest = line.trim_start().strip_prefix(opening)?;
        let is_path = |c: char| c.is_alphanumeric() || "_.:".contains(c);
        words(rest.split(|c| !is_path(c)).next()?).last()
    };
    let mut names = Vec::new();
    if body.starts_with(opening) {
        let is_header = |line: &&str| {
            let first = line.split_whitespace().next();
            !matches!(first, Some("def" | "async" | "class" | "export"))
        };
        names.extend(body.lines().take_while(is_header).filter_map(name));
    }
    if language == Language::Python {
        return names;
    }
    let start = symbol.bytes.start as usize;
    let from = file.floor_char_boundary(start.saturating_sub(ABOVE_BYTES_MAX));
    for line in file.get(from..start).unwrap_or_default().rsplit('\n') {
        let line = line.trim();
        // A line may have several.
        let found = line
            .starts_with(opening)
            .then(|| line.match_indices(opening));
        let found = found.into_iter().flatten();
        let is_code = !line.starts_with(['/', '*']);
        if is_code && (line.ends_with([';', '}']) || line.ends_with('{') && !line.ends_with("({")) {
            break;
        }
        names.extend(found.filter_map(|(at, _)| name(&line[at..])));
    }
    names
}

#[cfg(test)]
mod tests {
    use crate::index::SourceFile;

    /// The names of the decorated symbols, and of the tests.
    fn marked(path: &str, text: &str) -> [String; 2] {
        let file = SourceFile::parse(path, text, String::new()).unwrap();
        let symbols = || file.facts.symbols.iter().zip(&file.texts[1..]);
        [false, true].map(|tests| {
            let found = symbols().filter(|(_, text)| match tests {
                true => text.outline.is_test,
                false => text.outline.is_decorated,
            });
            Vec::from_iter(found.map(|(symbol, _)| symbol.name.as_str())).join(" ")
        })
    }

    #[test]
    fn attributes_are_found_where_each_language_has_them() {
        let python = "@app.route(\n  '/')\ndef a(): pass\nclass B:\n  @staticmethod\n  def c():\n    @wraps(c)\n    def _(): pass\n";
        assert!(!marked("a.py", python)[0].contains('c'));
        assert!(marked("a.py", python)[0].starts_with('a'));
        let rust = "#[unsafe(no_mangle)]\n/// Ends in }\nfn a() {}\nfn b() {}\n#[inline] #[tokio::test(\n  x = 1,\n)]\nfn c() {}\n#[test] fn d() {}\n#[derive(Debug)]\nstruct E;\n";
        assert_eq!(marked("a.rs", rust), ["a", "c d"]);
        let script = "@Controller()\nexport class A {\n  b() {}\n  @Get({\n    path: '/',\n  })\n  c() {}\n  d() {}\n}\n";
        assert_eq!(marked("a.ts", script), ["A c", ""]);
    }

    #[test]
    fn the_words_beyond_the_content_are_kept() {
        let text = format!(
            "def f():\n{}    return rare, x\n",
            "    x = 1\n".repeat(400)
        );
        let file = SourceFile::parse("a.py", &text, String::new()).unwrap();
        assert_eq!(file.texts[1].outline.more_words, "rare return");
        assert_eq!(file.texts[0].outline.more_words, "");
    }
}
