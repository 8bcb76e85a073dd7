//! The keys under which configurations are found: by directory, and by the name of their package.

use std::sync::LazyLock;

use super::evaluate::Resolver;
use super::file::Namespace;
use super::{File, Key, paths};
use crate::languages::Language;
use crate::languages::ir::Name;
use crate::languages::manifests::Config;

/// A bundler's configuration in a directory of such a name is that of the directory above.
const TOOL_DIRECTORIES: [&str; 7] = [
    "build", "config", "configs", "scripts", "tools", "webpack", ".config",
];
const TOOLS: [&str; 18] = [
    "astro", "babel", "babelrc", "craco", "electron", "farm", "jest", "metro", "next", "nuxt",
    "quasar", "rolldown", "rollup", "rsbuild", "rspack", "svelte", "vite", "vitest",
];

/// Packages that can import each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ecosystem {
    Script,
    Python,
    Cargo,
    Go,
}

impl Ecosystem {
    fn namespace(self) -> Namespace {
        Namespace::of("<configs>").child(Name(self as u64))
    }

    fn directory_key(self, directory: &str) -> Key {
        self.namespace().named("in").key(Name::of(directory))
    }

    fn package_key(self, name: Name) -> Key {
        self.namespace().named("named").key(name)
    }
}

/// Each Python project.
pub(super) fn python_projects() -> Key {
    Ecosystem::Python.namespace().key(Name::of("all"))
}

/// Each Python project that keeps a package in a directory of another name, by the package.
pub(super) fn renamed_package(name: &str) -> Key {
    Ecosystem::Python.package_key(Name::of(name))
}

/// Each crate that is not named like its package, by the crate's name.
pub(super) fn renamed_crate(name: Name) -> Key {
    Ecosystem::Cargo.namespace().named("crate").key(name)
}

pub(super) fn is_package_file(name: &str) -> bool {
    matches!(
        name,
        "package.json" | "deno.json" | "deno.jsonc" | "jsr.json"
    )
}

pub(super) fn is_tsconfig(name: &str) -> bool {
    (name.starts_with("tsconfig") || name.starts_with("jsconfig")) && name.ends_with(".json")
}

fn is_tool_config(name: &str) -> bool {
    let mut words = name.split(['.', '-']).filter(|it| !it.is_empty());
    match words.next().unwrap_or_default() {
        "webpack" | "babelrc" => true,
        tool => (tool == "vue" || TOOLS.contains(&tool)) && words.any(|it| it.starts_with("conf")),
    }
}

pub(super) fn keys(path: &str, language: Language, config: Option<&Config>) -> Vec<Key> {
    let (directory, name) = (paths::directory(path), paths::file_name(path));
    let ecosystem = match language {
        Language::PyProject | Language::PythonIni => Ecosystem::Python,
        Language::Python if name == "setup.py" => Ecosystem::Python,
        _ if config.is_none() => return Vec::new(),
        Language::CargoManifest => Ecosystem::Cargo,
        Language::GoModule | Language::GoWorkspace => Ecosystem::Go,
        _ if is_package_file(name) || is_tsconfig(name) || is_tool_config(name) => {
            Ecosystem::Script
        }
        _ => return Vec::new(),
    };
    let mut keys = vec![ecosystem.directory_key(directory)];
    let package = config.and_then(|it| it.name.as_deref());
    match ecosystem {
        Ecosystem::Python => {
            let aliases = config.into_iter().flat_map(|it| &it.aliases);
            keys.extend(aliases.map(|it| renamed_package(&it.pattern)));
            keys.push(python_projects());
        }
        Ecosystem::Script if !is_package_file(name) => {
            if is_tool_config(name) && TOOL_DIRECTORIES.contains(&paths::file_name(directory)) {
                keys.push(ecosystem.directory_key(paths::directory(directory)));
            }
        }
        _ => keys.extend(package.map(|it| ecosystem.package_key(Name::of(it)))),
    }
    let crate_name = config.and_then(|it| it.crate_name.as_deref());
    let renamed = crate_name.filter(|it| package.is_some_and(|own| own.replace('-', "_") != *it));
    keys.extend(renamed.map(|it| renamed_crate(Name::of(it))));
    keys
}

impl File {
    /// The fingerprint of each key that leads to the file itself covers this.
    pub(super) fn config(&self) -> &Config {
        static EMPTY: LazyLock<Config> = LazyLock::new(Config::default);
        self.facts.config.as_deref().unwrap_or(&EMPTY)
    }

    pub(super) fn directory(&self) -> &str {
        paths::directory(&self.path)
    }

    pub(super) fn name(&self) -> &str {
        paths::file_name(&self.path)
    }
}

impl<'p> Resolver<'p> {
    /// The top directory of the repository that has `file`.
    pub fn root_of(&self, file: &'p File) -> &'p str {
        match self.project.has_repositories {
            true => file.path.split('/').next().unwrap_or_default(),
            false => "",
        }
    }

    /// The directories around `file` in its repository, innermost first.
    pub fn directories_around(&self, file: &'p File) -> impl Iterator<Item = &'p str> + use<'p> {
        let root = self.root_of(file);
        paths::ancestors(&file.path).filter(move |at| at.len() >= root.len())
    }

    /// The files that publish a key, by path.
    pub fn files_of(&mut self, key: Key) -> Vec<&'p File> {
        self.slots(key).into_iter().map(|it| it.file).collect()
    }

    pub fn configs_in(&mut self, ecosystem: Ecosystem, directory: &str) -> Vec<&'p File> {
        self.files_of(ecosystem.directory_key(directory))
    }

    /// The configurations that may apply to `file`, innermost first, each with its directory.
    pub fn configs_around(
        &mut self,
        ecosystem: Ecosystem,
        file: &'p File,
    ) -> Vec<(&'p str, &'p File)> {
        let mut all = Vec::new();
        for directory in self.directories_around(file) {
            let configs = self.configs_in(ecosystem, directory);
            all.extend(configs.into_iter().map(|config| (directory, config)));
        }
        all
    }

    /// The manifests of the packages of this name.
    pub fn packages(&mut self, ecosystem: Ecosystem, name: &str) -> Vec<&'p File> {
        self.files_of(ecosystem.package_key(Name::of(name)))
    }
}

/// Of the copies of a package, the one around `file`, or else one that a workspace lists, or else
/// the nearest. `None` if several are as good.
pub(super) fn closest<'p>(
    mut copies: Vec<&'p File>,
    file: &File,
    around: &[(&str, &File)],
) -> Option<&'p File> {
    let is_listed = |copy: &File| {
        let mut globs = around.iter().flat_map(|(directory, workspace)| {
            let members = workspace.config().members.iter();
            members.filter_map(|member| paths::join(directory, member))
        });
        globs.any(|glob| paths::matches(&glob, copy.directory()))
    };
    let rank = |copy: &File| {
        let directory = copy.directory();
        let shared = directory.split('/').zip(file.path.split('/'));
        let is_around = paths::below(&file.path, directory).is_some();
        (
            is_around,
            !is_around && is_listed(copy),
            shared.take_while(|(a, b)| a == b).count(),
        )
    };
    // A directory may have a `package.json` and a `deno.json`.
    copies.dedup_by(|a, b| a == b || a.directory() == b.directory() && is_package_file(a.name()));
    if copies.len() > 1 {
        let best = copies.iter().map(|it| rank(it)).max()?;
        copies.retain(|it| rank(it) == best);
    }
    copies.pop().filter(|_| copies.is_empty())
}
