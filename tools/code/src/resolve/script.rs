//! Where the imports of TypeScript and JavaScript lead.

use super::evaluate::{Resolver, Slot};
use super::file::Namespace;
use super::value::{Found, Value};
use super::{File, paths};
use crate::languages::Language;
use crate::languages::ir::Name;

const TYPESCRIPT_FIRST: [&str; 7] = [".ts", ".tsx", ".js", ".jsx", ".mjs", ".cjs", ".d.ts"];
const JAVASCRIPT_FIRST: [&str; 7] = [".js", ".jsx", ".mjs", ".cjs", ".ts", ".tsx", ".d.ts"];
/// The extension of a compiled file, and those of its source.
const SOURCES: [(&str, &str); 5] = [
    (".js", ".ts"),
    (".js", ".tsx"),
    (".jsx", ".tsx"),
    (".mjs", ".mts"),
    (".cjs", ".cts"),
];
const MAX_EXTENDED_CONFIGS: usize = 8;

impl<'p> Resolver<'p> {
    pub(super) fn required(&mut self, module: Found<'p>) -> Found<'p> {
        let Value::Module(source) = module.value else {
            return module;
        };
        let whole = self.get(source.exports(), Name::MAIN);
        if whole.exists() {
            whole.via(module.how)
        } else {
            module
        }
    }

    pub(super) fn script_module(&mut self, file: &'p File, specifier: &str) -> Option<Found<'p>> {
        if specifier.starts_with('.') {
            return self
                .script_at(file, paths::directory(&file.path), specifier)
                .map(Found::module);
        }
        self.mapped(file, specifier)
            .map(Found::module)
            .or_else(|| self.in_package(file, specifier))
    }

    fn script_at(&mut self, importer: &File, directory: &str, relative: &str) -> Option<&'p File> {
        let path = paths::join(directory, relative)?;
        let is_javascript = importer.is(Language::JavaScript);
        let extensions = if is_javascript {
            JAVASCRIPT_FIRST
        } else {
            TYPESCRIPT_FIRST
        };
        let sources = SOURCES
            .iter()
            .filter_map(|(built, source)| Some(format!("{}{source}", path.strip_suffix(built)?)));
        let index = paths::join(&path, "index")?;
        let stems = [&path, &index]
            .into_iter()
            .flat_map(|stem| extensions.iter().map(move |end| format!("{stem}{end}")));
        let exact = is_javascript.then(|| path.clone());
        let mut candidates = exact
            .into_iter()
            .chain(sources)
            .chain([path.clone()])
            .chain(stems);
        candidates.find_map(|candidate| self.file(&candidate).filter(|file| file.is_script()))
    }

    fn texts(&mut self, manifest: &File, name: Name) -> Vec<&'p str> {
        self.slots(manifest.home.module.key(name))
            .into_iter()
            .filter_map(Slot::text)
            .collect()
    }

    /// Applies `paths` and `baseUrl` of the nearest `tsconfig.json`.
    fn mapped(&mut self, file: &'p File, specifier: &str) -> Option<&'p File> {
        let mut config = paths::ancestors(&file.path).find_map(|at| {
            self.file_in(at, "tsconfig.json")
                .or_else(|| self.file_in(at, "jsconfig.json"))
        });
        let (mut base, mut mappings) = (None, None);
        for _ in 0..MAX_EXTENDED_CONFIGS {
            let Some(current) = config else { break };
            let directory = paths::directory(&current.path);
            base = base.or(self
                .texts(current, Name::BASE_URL)
                .first()
                .and_then(|url| paths::join(directory, url)));
            let own = self.texts(current, Name::PATHS);
            mappings = mappings.or((!own.is_empty()).then_some((directory, own)));
            config = self
                .texts(current, Name::BASES)
                .first()
                .and_then(|path| self.file_in(directory, path));
        }
        let (directory, mappings) = mappings.unwrap_or_default();
        let mut targets: Vec<_> = mappings
            .into_iter()
            .filter_map(|mapping| substitute(mapping, specifier))
            .collect();
        targets.sort_by_key(|&(wildcard, _)| wildcard);
        let root = base.as_deref().unwrap_or(directory);
        let mapped = targets
            .iter()
            .find_map(|(_, target)| self.script_at(file, root, target));
        mapped.or_else(|| self.script_at(file, &base?, specifier))
    }

    /// A package of the project, by the name in its `package.json`.
    fn in_package(&mut self, file: &'p File, specifier: &str) -> Option<Found<'p>> {
        let parts = if specifier.starts_with('@') { 2 } else { 1 };
        let end = specifier
            .match_indices('/')
            .nth(parts - 1)
            .map_or(specifier.len(), |(at, _)| at);
        let (name, rest) = specifier.split_at(end);
        let manifests = self.slots(Namespace::manifests(Language::PackageJson).key(Name::of(name)));
        let [manifest] = manifests[..] else {
            return None;
        };
        let source = format!("src{rest}");
        let mut entries = if rest.is_empty() {
            self.texts(manifest.file, Name::MAIN)
        } else {
            Vec::new()
        };
        entries.extend([rest, source.as_str()]);
        let directory = paths::directory(&manifest.file.path);
        let module = entries
            .iter()
            .find_map(|entry| self.script_at(file, directory, entry))?;
        Some(Found::module(module))
    }
}

/// The length that the wildcard matches, and the target of a mapping that fits `specifier`.
fn substitute(mapping: &str, specifier: &str) -> Option<(usize, String)> {
    let (pattern, target) = mapping.split_once('\n')?;
    let matched = match pattern.split_once('*') {
        Some((prefix, suffix)) => specifier.strip_prefix(prefix)?.strip_suffix(suffix)?,
        None => (pattern == specifier).then_some("")?,
    };
    Some((matched.len(), target.replacen('*', matched, 1)))
}
