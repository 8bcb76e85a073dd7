//! Files that can use indexed code, but are in a language that is not read.

use std::fs::{File, Metadata};
use std::io::Read as _;
use std::path::Path;
use std::sync::LazyLock;

use engram_platform::files::mode;
use regex::bytes::{Regex, RegexBuilder};

use super::FILE_BYTES_MAX;

const PAGES: &str = "the scripts of HTML pages";
const PROGRAMS: &str = "scripts without an extension";
const SHEBANG_BYTES_MAX: u64 = 128;

/// What a file of this name may be, in the plural.
pub(super) fn kind(path: &str) -> Option<&'static str> {
    Some(match path.rsplit('/').next()?.rsplit_once('.')?.1 {
        "astro" => "Astro files",
        "mdx" | "svx" => "Markdown files with components",
        "ipynb" | "qmd" => "notebooks",
        "pyx" | "pxd" | "pxi" => "Cython files",
        "mako" | "wsgi" | "tac" | "sage" | "ipy" => "files with embedded Python",
        "coffee" | "civet" | "es6" | "ets" | "res" | "imba" => "files that compile to JavaScript",
        "gjs" | "gts" | "marko" | "riot" | "ejs" | "pug" => "templates with JavaScript",
        "templ" | "qtpl" => "templates with Go",
        "lalrpop" | "rustpeg" => "grammars with Rust",
        "html" | "htm" | "xhtml" => PAGES,
        _ => return None,
    })
}

/// Why the regular file at `absolute` is reported. `None`: it cannot use indexed code.
pub(super) fn reason(path: &str, absolute: &Path, metadata: &Metadata) -> Option<String> {
    static PATTERNS: LazyLock<[Regex; 3]> =
        LazyLock::new(|| {
            [
            // A script that is inline, a handler, or a binding of Angular.
            r#"<script(?:\s[^>]*)?>\s*[^<\s]|\son[a-z]+\s*=\s*["'][^"']*\(|\s[\[(][\w.]+[\])]="#,
            r"\A#!.*\b(?:python|node|deno|bun|tsx|uv)",
            r"\{\{[^{}]*\(",
        ]
        .map(|it| RegexBuilder::new(it).unicode(false).case_insensitive(true).build())
        .map(|it| it.expect("the pattern is valid"))
        });
    let [script, shebang, interpolation] = &*PATTERNS;
    // A file that cannot be checked counts.
    let has = |pattern: &Regex, bytes_max: u64| {
        let mut start = Vec::new();
        let read = File::open(absolute).and_then(|it| it.take(bytes_max).read_to_end(&mut start));
        read.is_err() || pattern.is_match(&start)
    };
    let kind = kind(path).or(mode(metadata)
        .is_some_and(|it| it & 0o111 != 0)
        .then_some(PROGRAMS))?;
    let counts = match kind {
        PAGES => {
            metadata.len() > FILE_BYTES_MAX
                || has(script, FILE_BYTES_MAX)
                || path.ends_with(".component.html") && has(interpolation, FILE_BYTES_MAX)
        }
        PROGRAMS => has(shebang, SHEBANG_BYTES_MAX),
        _ => true,
    };
    counts.then(|| format!("{kind} are not read"))
}

/// Whether [`reason`] needs to look at a file of this name.
pub(super) fn is_possible(path: &str) -> bool {
    kind(path).is_some() || path.rsplit('/').next().is_some_and(|it| !it.contains('.'))
}
