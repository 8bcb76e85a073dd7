//! The packages of the project, by the names in their `package.json` or `deno.json`.

use super::{Import, LOADERS};
use crate::languages::ir::Name;
use crate::languages::manifests::{Dependency, Source};
use crate::resolve::configs::{self, Ecosystem};
use crate::resolve::evaluate::Resolver;
use crate::resolve::value::Found;
use crate::resolve::{File, Reason, paths};

/// Where a package begins if its manifest leads to no source.
const USUAL_ENTRIES: [&str; 7] = [
    "src/index",
    "index",
    "source/index",
    "lib/index",
    "src/lib/index",
    "src/main",
    "mod",
];

/// The name of the package, and the rest with its `/`.
pub(super) fn split(specifier: &str) -> (&str, &str) {
    let slashes = usize::from(specifier.starts_with('@'));
    let end = specifier.match_indices('/').nth(slashes);
    specifier.split_at(end.map_or(specifier.len(), |(at, _)| at))
}

/// The nearest declaration of a dependency, and the manifest that has it.
pub(super) fn declared<'p>(
    around: &[(&str, &'p File)],
    name: &str,
) -> Option<(&'p File, &'p Dependency)> {
    let of = |file: &'p File| Some((file, file.config().dependencies.get(name)?));
    around.iter().find_map(|(_, file)| of(file))
}

impl<'p> Resolver<'p> {
    /// The manifest of a package. `None`: the project has none of this name.
    pub(super) fn script_package(
        &mut self,
        file: &'p File,
        around: &[(&'p str, &'p File)],
        name: &str,
    ) -> Result<Option<&'p File>, Reason> {
        let declared = declared(around, name);
        if let Some((
            owner,
            Dependency {
                source: Source::Path(path),
                ..
            },
        )) = declared
            && let Some(manifest) = self.file_in(owner.directory(), &format!("{path}/package.json"))
        {
            return Ok(Some(manifest));
        }
        let name = declared.map_or(name, |(_, it)| &it.package);
        let mut copies = self.packages(Ecosystem::Script, name);
        // Test data often imitates a published package.
        copies.retain(|copy| {
            let mut foreign = paths::ancestors(&copy.path)
                .take_while(|at| paths::below(&file.path, at).is_none());
            let is_published = declared.is_some_and(|(_, it)| it.source == Source::Remote);
            !is_published || !foreign.any(|at| paths::file_name(at).contains("fixture"))
        });
        if copies.is_empty() {
            return Ok(None);
        }
        let closest = configs::closest(copies, file, around);
        closest.map(Some).ok_or(Reason::Ambiguous)
    }

    /// `None` if the specifier names no package of the project.
    pub(super) fn in_package(
        &mut self,
        import: Import<'p>,
        around: &[(&'p str, &'p File)],
        specifier: &str,
    ) -> Option<Found<'p>> {
        // Deno writes `npm:name@1/path` and `jsr:@scope/name@1/path`.
        let remote = (specifier.strip_prefix("npm:")).or(specifier.strip_prefix("jsr:"));
        let (name, rest) = split(remote.unwrap_or(specifier).trim_start_matches('/'));
        let name = &name[..name.rfind('@').filter(|at| *at > 0).unwrap_or(name.len())];
        let module = match self.script_package(import.file, around, name) {
            Ok(manifest) => self.exported_file(import, manifest?, rest),
            Err(reason) => return Some(reason.into()),
        };
        Some(module.map_or(Reason::NotFound.into(), Found::module))
    }

    /// The source of a package's path. `rest` is empty, or begins with `/`.
    pub(super) fn exported_file(
        &mut self,
        import: Import,
        manifest: &File,
        rest: &str,
    ) -> Option<&'p File> {
        let (config, rest) = (manifest.config(), rest.trim_end_matches('/'));
        let exported = super::targets(
            &config.exports,
            &format!(".{rest}"),
            import.is_required,
            |_| true,
        );
        let mut entries = exported.unwrap_or_default();
        if rest.is_empty() {
            entries.extend(config.entries.iter().cloned());
            entries.extend(USUAL_ENTRIES.map(str::to_owned));
        } else {
            entries.extend([rest.to_owned(), format!("src{rest}")]);
        }
        let mut fallback = None;
        for entry in &entries {
            let Some(module) = self.entry_at(import, manifest.directory(), entry) else {
                continue;
            };
            // A declaration or a loader says less than the source that it stands for.
            if !module.path.ends_with(".d.ts") && !self.has(LOADERS.key(Name::of(&module.path))) {
                return Some(module);
            }
            fallback = fallback.or(Some(module));
        }
        fallback
    }
}
