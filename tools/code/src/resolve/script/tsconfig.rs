//! Which `tsconfig.json` applies to a file, and what it inherits.

use crate::languages::manifests::{Compiler, Mapping};
use crate::resolve::configs::{Ecosystem, is_tsconfig};
use crate::resolve::evaluate::Resolver;
use crate::resolve::{File, paths};

/// Of one configuration: those that it extends, and those that it refers to.
const CONFIGS_MAX: usize = 32;
/// Stands for the directory of the configuration that inherits it.
const CONFIG_DIR: &str = "${configDir}";

/// A configuration and those that it extends.
pub(super) struct Options<'p> {
    /// The first that has an option decides.
    chain: Vec<&'p File>,
    /// It extends a file that the tree lacks, such as a generated one.
    pub is_incomplete: bool,
}

impl<'p> Options<'p> {
    /// An option, and the directory of the file that sets it.
    fn get<T>(&self, option: fn(&Compiler) -> &Option<T>) -> Option<(&'p str, &'p T)> {
        self.chain.iter().find_map(|&file| {
            let value = option(file.config().compiler.as_ref()?).as_ref()?;
            Some((file.directory(), value))
        })
    }

    pub fn join(&self, directory: &str, path: &str) -> Option<String> {
        match path.strip_prefix(CONFIG_DIR) {
            Some(rest) => paths::join(self.chain[0].directory(), rest),
            None => paths::join(directory, path),
        }
    }

    fn list(&self, option: fn(&Compiler) -> &Option<Vec<String>>) -> Option<Vec<String>> {
        let (directory, all) = self.get(option)?;
        Some(
            all.iter()
                .filter_map(|it| self.join(directory, it))
                .collect(),
        )
    }

    pub fn base_url(&self) -> Option<String> {
        self.list(|it| &it.base_url)?.pop()
    }

    /// `paths`, and the directory at which its targets start.
    pub fn mappings(&self) -> Option<(String, &'p [Mapping])> {
        let (directory, mappings) = self.get(|it| &it.paths)?;
        let base = self.base_url().unwrap_or_else(|| directory.to_owned());
        Some((base, mappings))
    }

    pub fn root_dirs(&self) -> Vec<String> {
        self.list(|it| &it.root_dirs).unwrap_or_default()
    }

    pub fn outputs(&self) -> impl Iterator<Item = String> + use<> {
        let both = [
            self.list(|it| &it.out_dir),
            self.list(|it| &it.declaration_dir),
        ];
        both.into_iter().flatten().flatten()
    }

    /// The directories that the output may mirror.
    pub fn sources(&self) -> impl Iterator<Item = String> + use<> {
        let literal = |glob: String| {
            let parts = glob.split('/').take_while(|it| !it.contains(['*', '?']));
            Vec::from_iter(parts).join("/")
        };
        let included = self.list(|it| &it.include).into_iter().flatten();
        (self.list(|it| &it.root_dir).into_iter().flatten()).chain(included.map(literal))
    }

    fn covers(&self, path: &str) -> bool {
        // A glob also stands for what is below the directories that it matches.
        let fits = |globs: Vec<String>| {
            let below = |it: &String| it.is_empty() || paths::matches(&format!("{it}/**"), path);
            globs.iter().any(below)
        };
        let files = self.list(|it| &it.files);
        let is_included = match self.list(|it| &it.include) {
            Some(globs) => fits(globs),
            None => files.is_none() && paths::below(path, self.chain[0].directory()).is_some(),
        };
        files.is_some_and(|files| files.iter().any(|it| it == path))
            || is_included && !self.list(|it| &it.exclude).is_some_and(fits)
    }
}

impl<'p> Resolver<'p> {
    pub(super) fn options(&mut self, config: &'p File) -> Options<'p> {
        let (mut chain, mut pending, mut is_incomplete) = (Vec::new(), vec![config], false);
        while let Some(next) = pending.pop().filter(|_| chain.len() < CONFIGS_MAX) {
            if chain.contains(&next) {
                continue;
            }
            chain.push(next);
            // The last of several overrules the others, and is taken first.
            for base in next.config().compiler.iter().flat_map(|it| &it.extends) {
                let found = self.extended(next, base);
                is_incomplete |= found.is_none() && base.starts_with('.');
                pending.extend(found);
            }
        }
        Options {
            chain,
            is_incomplete,
        }
    }

    fn extended(&mut self, config: &'p File, base: &str) -> Option<&'p File> {
        // A workspace's packages are linked into `node_modules`.
        let linked = base.rsplit_once("node_modules/").map(|(_, it)| it);
        if base.starts_with('.') && linked.is_none() {
            return self.config_at(config.directory(), base);
        }
        let (name, rest) = super::packages::split(linked.unwrap_or(base));
        let around = self.configs_around(Ecosystem::Script, config);
        let manifest = self.script_package(config, &around, name).ok()??;
        let exported = super::targets(
            &manifest.config().exports,
            &format!(".{rest}"),
            false,
            |_| true,
        );
        let mut places = (exported.into_iter().flatten())
            .chain([rest.to_owned()])
            .chain(
                manifest
                    .config()
                    .entries
                    .iter()
                    .filter(|_| rest.is_empty())
                    .cloned(),
            );
        places.find_map(|it| self.config_at(manifest.directory(), &it))
    }

    fn config_at(&mut self, directory: &str, path: &str) -> Option<&'p File> {
        ["", ".json", "/tsconfig.json"].iter().find_map(|end| {
            let file = self.file_in(directory, &format!("{path}{end}"));
            file.filter(|it| it.config().compiler.is_some())
        })
    }

    /// The options that may apply to `file`, best first: those of the nearest configurations that
    /// include it, and then those of the nearest at all, which is what bundlers take.
    pub(super) fn options_for(
        &mut self,
        file: &'p File,
        around: &[(&'p str, &'p File)],
    ) -> Vec<Options<'p>> {
        let (mut found, mut nearest) = (Vec::new(), None);
        for level in around.chunk_by(|a, b| a.0 == b.0) {
            let configs = level.iter().map(|(_, it)| *it);
            let (mut main, variants): (Vec<_>, Vec<_>) = configs
                .filter(|it| is_tsconfig(it.name()))
                .partition(|it| matches!(it.name(), "tsconfig.json" | "jsconfig.json"));
            main.reverse();
            let mut configs = self.referenced(file, &main);
            configs.extend(main.iter().chain(&variants).take(CONFIGS_MAX));
            for (at, &config) in configs.iter().enumerate() {
                if configs[..at].contains(&config) {
                    continue;
                }
                let options = self.options(config);
                if options.covers(&file.path) {
                    found.push(options);
                } else if main.contains(&config) {
                    nearest = nearest.or(Some(options));
                }
            }
            if !found.is_empty() && !main.is_empty() {
                break;
            }
        }
        // Inside a package, its own configuration is a better guess than one far above.
        let depth = |it: &Options| it.chain[0].directory().len();
        if let Some(nearest) = nearest {
            let place = found.iter().position(|it| depth(it) < depth(&nearest));
            found.insert(place.unwrap_or(found.len()), nearest);
        }
        found
    }

    /// The projects that a solution consists of, without the packages that do not hold `file`.
    fn referenced(&mut self, file: &File, solutions: &[&'p File]) -> Vec<&'p File> {
        let (mut found, mut pending) = (Vec::new(), solutions.to_vec());
        while let Some(solution) = pending.pop() {
            let compiler = solution.config().compiler.iter();
            for path in compiler.flat_map(|it| &it.references) {
                let holds_file = paths::join(solution.directory(), path)
                    .is_some_and(|it| paths::below(&file.path, &it).is_some());
                let is_variant = path.ends_with(".json") && !path.ends_with("/tsconfig.json");
                if (holds_file || is_variant && !path.starts_with(".."))
                    && found.len() < CONFIGS_MAX
                    && let Some(project) = self.config_at(solution.directory(), path)
                    && !found.contains(&project)
                {
                    found.push(project);
                    pending.push(project);
                }
            }
        }
        found
    }
}
