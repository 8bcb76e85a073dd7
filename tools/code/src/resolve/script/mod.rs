//! Where the imports of TypeScript and JavaScript lead.
//!
//! A specifier is external only if nothing in the tree suggests otherwise.

mod files;
mod packages;
mod tsconfig;

use super::configs::{self, Ecosystem};
use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Found, Value};
use super::{File, How, Key, Reason, paths};
use crate::languages::ir::{Expr, Locator, Name, Owner, Space};
use crate::languages::manifests::{Mapping, Source};
use crate::languages::{FileFacts, SymbolKind, pascal_case};

/// Each script, by the last name in a specifier for it.
const STEMS: Namespace = Namespace::of("<script stems>");
/// Each Vue file, by the name of its tag.
const COMPONENTS: Namespace = Namespace::of("<vue components>");
/// The exports of the scripts in [`AUTO_IMPORTED`] directories.
const AUTO_IMPORTS: Namespace = Namespace::of("<auto imports>");
const AUTO_IMPORTED: [&str; 4] = ["composables", "hooks", "stores", "utils"];
/// The functions, classes and declarations of scripts that are no modules.
const GLOBALS: Namespace = Namespace::of("<script globals>");
/// The scripts for which [`files::is_loader`] holds, by path.
const LOADERS: Namespace = Namespace::of("<loaders>");
const NODE_MODULES: &str = "assert async_hooks buffer child_process cluster console constants crypto \
    dgram dns domain events fs http http2 https inspector module net os path perf_hooks process \
    punycode querystring readline repl stream string_decoder timers tls tty url util v8 vm wasi \
    worker_threads zlib $app $env $service-worker";
const ASSETS: &str = "avif css csv gif gql graphql html ico jpeg jpg json less md mp3 mp4 node otf \
    png sass scss sql styl svg toml ttf txt wasm webm webp woff woff2 xml yaml yml";
/// With one of these packages, code uses the exports of those scripts without imports.
const AUTO_IMPORTERS: [&str; 4] = ["nuxt", "nitropack", "unplugin-auto-import", "wxt"];

#[derive(Clone, Copy)]
struct Import<'p> {
    file: &'p File,
    is_required: bool,
}

/// The keys of a script besides those of its entries.
pub(super) fn keys(path: &str, facts: &FileFacts) -> Vec<Key> {
    let name = match stem(path) {
        "index" => paths::file_name(paths::directory(path)),
        name => name,
    };
    let mut keys = vec![STEMS.key(Name::of(name))];
    if path.ends_with(".vue") {
        keys.push(COMPONENTS.key(Name::of(&pascal_case(name))));
    }
    keys.extend(files::is_loader(path, facts).then(|| LOADERS.key(Name::of(path))));
    let program = &facts.program;
    let is_import = |it: &Expr| matches!(it, Expr::Locate(Locator::Script | Locator::Required, _));
    let is_module = program.entries.iter().any(|it| it.owner == Owner::Exports)
        || program.exprs.iter().any(is_import);
    if !is_module {
        let is_shared = |kind| {
            path.ends_with(".d.ts") || matches!(kind, SymbolKind::Function | SymbolKind::Class)
        };
        let top_level = facts
            .symbols
            .iter()
            .filter(|it| it.parent.is_none() && is_shared(it.kind));
        keys.extend(top_level.map(|it| GLOBALS.key(Name::of(&it.name))));
    }
    if path.split('/').any(|it| AUTO_IMPORTED.contains(&it)) {
        let exports = program
            .entries
            .iter()
            .filter(|it| it.owner == Owner::Exports);
        let names = exports
            .map(|it| it.name)
            .filter(|it| it.is_in(Space::Value));
        keys.extend(names.map(|it| AUTO_IMPORTS.key(it)));
    }
    keys
}

fn stem(path: &str) -> &str {
    paths::file_name(path).split('.').next().unwrap_or_default()
}

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|it| it == word)
}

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

    /// A name that a script neither defines nor imports. In [`Space::Macro`], a tag of a template.
    pub(super) fn unbound(&mut self, file: &'p File, name: Name) -> Found<'p> {
        if name.is_in(Space::Macro) {
            let copies = self.files_of(COMPONENTS.key(name.to(Space::Value)));
            let reason = if copies.is_empty() {
                Reason::NotFound
            } else {
                Reason::Ambiguous
            };
            let component = configs::closest(copies, file, &[]);
            return component.map_or(reason.into(), |it| Found::module(it).via(How::UniqueName));
        }
        let plain = name.to(Space::Value);
        if self.has(AUTO_IMPORTS.key(plain)) {
            let around = self.configs_around(Ecosystem::Script, file);
            if (AUTO_IMPORTERS.iter()).any(|it| packages::declared(&around, it).is_some()) {
                let copies = self.files_of(AUTO_IMPORTS.key(plain));
                return match configs::closest(copies, file, &[]) {
                    Some(module) => self.get(module.home.exports(), name).via(How::UniqueName),
                    None => Reason::Ambiguous.into(),
                };
            }
        }
        match self.has(GLOBALS.key(plain)) {
            true => Reason::NotFound.into(),
            false => Reason::External.into(),
        }
    }

    pub(super) fn script_module(
        &mut self,
        file: &'p File,
        specifier: &str,
        is_required: bool,
    ) -> Found<'p> {
        let is_required = is_required || file.path.ends_with(".cts");
        let import = Import { file, is_required };
        // Bundlers take options after a `?`.
        let specifier = specifier.split('?').next().unwrap_or(specifier);
        let found = match specifier.split('/').next() {
            Some("." | "..") => self.relative(import, specifier),
            _ => self.bare(import, specifier),
        };
        let extension = paths::file_name(specifier).rsplit_once('.');
        match !found.exists() && extension.is_some_and(|(_, it)| is_among(ASSETS, it)) {
            true => Reason::External.into(),
            false => found,
        }
    }

    fn relative(&mut self, import: Import<'p>, specifier: &str) -> Found<'p> {
        let directory = import.file.directory();
        let module = self.module_in(import, directory, specifier).or_else(|| {
            // `rootDirs` lays several directories over each other.
            let path = paths::join(directory, specifier)?;
            let around = self.configs_around(Ecosystem::Script, import.file);
            self.options_for(import.file, &around)
                .iter()
                .find_map(|options| {
                    let roots = options.root_dirs();
                    let rests = roots.iter().filter_map(|it| paths::below(&path, it));
                    let rest = rests.min_by_key(|it| it.len())?;
                    roots.iter().find_map(|it| self.module_in(import, it, rest))
                })
        });
        module.map_or(Reason::NotFound.into(), Found::module)
    }

    fn bare(&mut self, import: Import<'p>, specifier: &str) -> Found<'p> {
        let around = self.configs_around(Ecosystem::Script, import.file);
        let (mut roots, mut is_claimed, mut is_incomplete) = (Vec::new(), false, false);
        for options in self.options_for(import.file, &around) {
            if let Some((base, mappings)) = options.mappings()
                && let Some(targets) = targets(mappings, specifier, false, |_| true)
            {
                let mut paths = targets.iter().filter_map(|it| options.join(&base, it));
                if let Some(module) = paths.find_map(|it| self.module_in(import, "", &it)) {
                    return Found::module(module);
                }
                // A pattern that takes every specifier also takes those of packages.
                let is_specific = |it: &Mapping| !it.pattern.starts_with('*');
                is_claimed = self::targets(mappings, specifier, false, is_specific).is_some()
                    && !targets.iter().all(|it| it.contains("node_modules"));
                if is_claimed {
                    break;
                }
            }
            roots.extend(options.base_url());
            is_incomplete |= options.is_incomplete;
        }
        match self.aliased(import, &around, specifier) {
            Some(found) if found.exists() => return found,
            aliased => is_claimed |= aliased.is_some(),
        }
        for (_, config) in &around {
            let own = config.config().roots.iter();
            roots.extend(own.filter_map(|it| paths::join(config.directory(), it)));
        }
        let mut module = roots
            .iter()
            .find_map(|it| self.module_in(import, it, specifier));
        // SvelteKit's alias, and a path from the root of a site.
        let fixed = match specifier.split('/').next() {
            Some("$lib") => Some(specifier.replacen("$lib", "src/lib", 1)),
            Some("") => Some(specifier.to_owned()),
            _ => None,
        };
        if let (None, Some(path)) = (module, fixed) {
            let mut directories = self.directories_around(import.file);
            module = directories.find_map(|it| self.module_in(import, it, &path));
        }
        match module {
            Some(module) => Found::module(module),
            None => self.package_or_reason(import, &around, specifier, is_claimed || is_incomplete),
        }
    }

    /// Applies import maps and the aliases of tools. `None` if none of them fits.
    fn aliased(
        &mut self,
        import: Import<'p>,
        around: &[(&'p str, &'p File)],
        specifier: &str,
    ) -> Option<Found<'p>> {
        let mut result = None;
        for level in around.chunk_by(|a, b| a.0 == b.0) {
            for &(directory, config) in level {
                let map = config.config().import_map.as_ref();
                let map = map.and_then(|it| self.file_in(directory, it));
                for owner in [config].into_iter().chain(map) {
                    let applies = |it: &Mapping| {
                        let scope = paths::join(owner.directory(), &it.scope);
                        it.scope.is_empty()
                            || scope
                                .is_some_and(|it| paths::below(&import.file.path, &it).is_some())
                    };
                    let aliases = &owner.config().aliases;
                    let Some(targets) = targets(aliases, specifier, import.is_required, applies)
                    else {
                        continue;
                    };
                    result = result.or(Some(Reason::NotFound.into()));
                    for target in targets {
                        let found = self.alias_target(
                            import,
                            around,
                            [owner.directory(), directory],
                            &target,
                        );
                        match found.value {
                            Value::Module(_) => return Some(found),
                            _ if found.exists() => result = Some(found),
                            _ => {}
                        }
                    }
                }
            }
            // An alias hides those of the same name further out.
            if result.is_some() {
                break;
            }
        }
        result
    }

    fn alias_target(
        &mut self,
        import: Import<'p>,
        around: &[(&'p str, &'p File)],
        directories: [&str; 2],
        target: &str,
    ) -> Found<'p> {
        let module = directories
            .iter()
            .find_map(|it| self.module_in(import, it, target));
        match (module, target.rsplit_once("node_modules/")) {
            (Some(module), _) => Found::module(module),
            (None, Some((_, package))) => self.package_or_reason(import, around, package, false),
            (None, None) if target.starts_with(['.', '/']) => Reason::NotFound.into(),
            (None, None) => self.package_or_reason(import, around, target, true),
        }
    }

    /// `is_suspect`: a configuration maps the specifier into the tree, or might.
    fn package_or_reason(
        &mut self,
        import: Import<'p>,
        around: &[(&'p str, &'p File)],
        specifier: &str,
        is_suspect: bool,
    ) -> Found<'p> {
        let (name, _) = packages::split(specifier);
        let declared = packages::declared(around, name);
        if declared.is_none() && is_among(NODE_MODULES, name) {
            return Reason::External.into();
        }
        if let Some(found) = self.in_package(import, around, specifier) {
            return found;
        }
        let may_be_internal = match declared {
            Some((_, dependency)) => dependency.source != Source::Remote,
            None if name.contains(':') => false,
            // No package can have such a name.
            None if specifier.starts_with(['~', '#', '$', '/']) || specifier.starts_with("@/") => {
                true
            }
            None => {
                let last = stem(specifier.trim_end_matches("/index")).trim_start_matches('@');
                is_suspect || self.has(STEMS.key(Name::of(last)))
            }
        };
        if may_be_internal {
            Reason::NotFound
        } else {
            Reason::External
        }
        .into()
    }
}

/// The targets of the mapping that fits `specifier` best, among those that apply.
fn targets(
    mappings: &[Mapping],
    specifier: &str,
    is_required: bool,
    applies: impl Fn(&Mapping) -> bool,
) -> Option<Vec<String>> {
    let fitting = mappings.iter().rev().filter_map(|mapping| {
        let (matched, fixed) = match mapping.pattern.split_once('*') {
            Some((start, end)) => (
                specifier.strip_prefix(start)?.strip_suffix(end)?,
                start.len(),
            ),
            None => (mapping.pattern == specifier).then_some(("", usize::MAX))?,
        };
        let rank = (mapping.scope.len(), fixed, mapping.pattern.len());
        applies(mapping).then_some((rank, mapping, matched))
    });
    let (_, mapping, matched) = fitting.max_by_key(|(rank, ..)| *rank)?;
    let targets = match is_required && !mapping.required.is_empty() {
        true => &mapping.required,
        false => &mapping.targets,
    };
    Some(targets.iter().map(|it| it.replace('*', matched)).collect())
}
