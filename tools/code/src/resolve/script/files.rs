//! From a path, as an import or a manifest writes it, to a source file.

use super::Import;
use crate::languages::ir::Expr;
use crate::languages::{FileFacts, Language};
use crate::resolve::configs::{Ecosystem, is_tsconfig};
use crate::resolve::evaluate::Resolver;
use crate::resolve::{File, paths};

const TYPESCRIPT_FIRST: [&str; 11] = [
    ".ts", ".tsx", ".js", ".jsx", ".mjs", ".cjs", ".mts", ".cts", ".d.ts", ".vue", ".svelte",
];
const JAVASCRIPT_FIRST: [&str; 11] = [
    ".js", ".jsx", ".mjs", ".cjs", ".ts", ".tsx", ".mts", ".cts", ".d.ts", ".vue", ".svelte",
];
/// The extension of a compiled file, and those of its source.
const SOURCES: [(&str, &str); 5] = [
    (".js", ".ts"),
    (".js", ".tsx"),
    (".jsx", ".tsx"),
    (".mjs", ".mts"),
    (".cjs", ".cts"),
];
const DECLARATIONS: [(&str, &str); 3] = [(".js", ".d.ts"), (".mjs", ".d.mts"), (".cjs", ".d.cts")];
/// Directories that hold nothing but the output of a build.
const OUTPUTS: [&str; 4] = ["dist", "build", "out", "distribution"];
/// Directories that may hold it.
const LIKELY_OUTPUTS: [&str; 7] = ["lib", "es", "esm", "cjs", "umd", "types", "output"];
const SOURCE_DIRECTORIES: [&str; 4] = ["src", "source", "lib", ""];
/// Directories for formats, as in `dist/esm`, that the sources lack.
const OUTPUT_DEPTH_MAX: usize = 3;

impl<'p> Resolver<'p> {
    /// The script at a path, with any extension, or the index of that directory.
    pub(super) fn script_at(&mut self, import: Import, path: &str) -> Option<&'p File> {
        let is_javascript = import.file.is(Language::JavaScript);
        let extensions = match is_javascript {
            true => JAVASCRIPT_FIRST,
            false => TYPESCRIPT_FIRST,
        };
        let replaced =
            |(built, source): &(&str, &str)| Some(format!("{}{source}", path.strip_suffix(built)?));
        let index = paths::join(path, "index")?;
        let stems = [path, &index]
            .into_iter()
            .flat_map(|stem| extensions.iter().map(move |end| format!("{stem}{end}")));
        let mut candidates = (is_javascript.then(|| path.to_owned()).into_iter())
            .chain(SOURCES.iter().filter_map(replaced))
            .chain([path.to_owned()])
            .chain(DECLARATIONS.iter().filter_map(replaced))
            .chain(stems);
        candidates.find_map(|candidate| self.file(&candidate).filter(|file| file.is_script()))
    }

    /// Also the entry of a package in that directory, and the source of a built file.
    pub(super) fn module_in(
        &mut self,
        import: Import,
        directory: &str,
        relative: &str,
    ) -> Option<&'p File> {
        let path = paths::join(directory, relative)?;
        if let Some(file) = self.script_at(import, &path) {
            return Some(file);
        }
        if let Some(manifest) = self.file_in(&path, "package.json") {
            return self.exported_file(import, manifest, "");
        }
        let package =
            paths::ancestors(&path).find(|at| self.file_in(at, "package.json").is_some())?;
        self.source_of(import, package, &path)
    }

    /// The source of a file that a package's manifest names.
    pub(super) fn entry_at(
        &mut self,
        import: Import,
        package: &str,
        entry: &str,
    ) -> Option<&'p File> {
        let path = paths::join(package, entry)?;
        let top = paths::below(&path, package).and_then(|it| it.split('/').next());
        // Output that is committed is still not what people edit.
        if top.is_some_and(|it| OUTPUTS.contains(&it)) {
            (self.source_of(import, package, &path)).or_else(|| self.script_at(import, &path))
        } else {
            (self.script_at(import, &path)).or_else(|| self.source_of(import, package, &path))
        }
    }

    /// The file that a build turns into `path`: by `outDir`, or else by the usual names.
    fn source_of(&mut self, import: Import, package: &str, path: &str) -> Option<&'p File> {
        let usual = SOURCE_DIRECTORIES.iter();
        let usual = Vec::from_iter(usual.filter_map(|it| paths::join(package, it)));
        let mut places = Vec::new();
        for config in self.configs_in(Ecosystem::Script, package) {
            if is_tsconfig(config.name()) {
                let options = self.options(config);
                for rest in options.outputs().filter_map(|it| paths::below(path, &it)) {
                    places.extend(options.sources().chain(usual.clone()).map(|it| (it, rest)));
                }
            }
        }
        let (top, inside) = paths::below(path, package)?.split_once('/').unzip();
        let is_output = |it: &str| {
            let name = it.split('-').next().unwrap_or(it);
            OUTPUTS.contains(&name) || LIKELY_OUTPUTS.contains(&name)
        };
        let inside = inside.filter(|_| top.is_some_and(is_output));
        // `dist/utils/index.js` is not made from `src/index.ts`.
        let deeper = |rest: &&str| rest.split_once('/').is_some_and(|it| is_format(it.0));
        let rests = std::iter::successors(inside, |rest| {
            deeper(rest).then_some(rest.split_once('/')?.1)
        });
        for rest in rests.take(OUTPUT_DEPTH_MAX) {
            places.extend(usual.iter().map(|it| (it.clone(), rest)));
        }
        places.into_iter().find_map(|(directory, rest)| {
            let mut stems = stems(rest).filter_map(|stem| paths::join(&directory, stem));
            stems.find_map(|stem| self.script_at(import, &stem))
        })
    }
}

/// Whether a script only loads built output, or its own twin in another format.
pub(super) fn is_loader(path: &str, facts: &FileFacts) -> bool {
    let program = &facts.program;
    let specifier = |expr: &Expr| match expr {
        Expr::Locate(_, text) => Some(program.strings[*text as usize].as_str()),
        _ => None,
    };
    let is_built = |specifier: &str| match specifier.trim_start_matches("./").split_once('/') {
        Some((top, _)) => OUTPUTS.contains(&top) || is_format(top) && top != "lib",
        None => super::stem(specifier) == super::stem(path),
    };
    let mut specifiers = program.exprs.iter().filter_map(specifier).peekable();
    facts.symbols.is_empty() && specifiers.peek().is_some() && specifiers.all(is_built)
}

fn is_format(directory: &str) -> bool {
    const OTHERS: [&str; 10] = [
        "commonjs", "module", "mjs", "modern", "legacy", "node", "browser", "dts", "prod", "dev",
    ];
    let is_version = |it: &str| {
        it.trim_start_matches(['e', 's', 'm'])
            .parse::<u16>()
            .is_ok()
    };
    LIKELY_OUTPUTS.contains(&directory)
        || OTHERS.contains(&directory)
        || directory == "esnext"
        || is_version(directory)
}

/// `a/b.esm.js`, `a/b.esm` and `a/b`.
fn stems(path: &str) -> impl Iterator<Item = &str> {
    let shorter = |it: &&'_ str| it.rfind('.').filter(|dot| !it[*dot..].contains('/'));
    let all = std::iter::successors(Some(path), move |it| Some(&it[..shorter(it)?]));
    all.filter(|it| !it.ends_with(".d"))
}
