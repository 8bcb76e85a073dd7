//! The crates that a Rust package can name.

use super::configs::{self, Ecosystem};
use super::evaluate::Resolver;
use super::value::Found;
use super::{File, Reason};
use crate::languages::ir::{Name, Space};
use crate::languages::manifests::{Dependency, Source};

const STANDARD_CRATES: [Name; 3] = Name::all(["std", "core", "alloc"]);

impl<'p> Resolver<'p> {
    /// A crate that the package of `file` can name.
    pub(super) fn dependency(&mut self, file: &'p File, name: Name) -> Option<Found<'p>> {
        let name = name.to(Space::Value);
        if STANDARD_CRATES.contains(&name) {
            return Some(Reason::External.into());
        }
        let manifest = self.cargo_manifest(file)?;
        let (config, is_named) = (manifest.config(), |it: &String| Name::of(it) == name);
        if let Some((key, _)) = config.dependencies.iter().find(|(key, _)| is_named(key)) {
            return Some(self.library_of(manifest, key));
        }
        if config.crate_name.as_ref().is_some_and(is_named) {
            return self.library(manifest).map(Found::module);
        }
        let packages = self.files_of(configs::renamed_crate(name)).into_iter();
        let mut keys = packages.filter_map(|it| Some(it.config().name.as_ref()?.replace('-', "_")));
        let key = keys.find(|key| config.dependencies.contains_key(key))?;
        Some(self.library_of(manifest, &key))
    }

    /// Whether `[lib] path` names the file.
    pub(super) fn is_library_root(&mut self, file: &'p File) -> bool {
        let manifest = self.cargo_manifest(file);
        manifest.and_then(|it| self.library(it)) == Some(file)
    }

    fn cargo_manifest(&mut self, file: &'p File) -> Option<&'p File> {
        let place = std::ptr::from_ref(file);
        if let Some(&known) = self.cargo_manifests.get(&place) {
            return known;
        }
        let found = (self.directories_around(file)).find_map(|at| self.file_in(at, "Cargo.toml"));
        self.cargo_manifests.insert(place, found);
        found
    }

    fn library(&mut self, manifest: &File) -> Option<&'p File> {
        self.file_in(manifest.directory(), manifest.config().entries.first()?)
    }

    /// The root of the dependency that `manifest` lists under `key`.
    fn library_of(&mut self, manifest: &'p File, key: &str) -> Found<'p> {
        let mut workspaces = Vec::new();
        for directory in &manifest.config().members {
            workspaces.extend(self.manifest_at(manifest, directory));
        }
        let around = self.configs_around(Ecosystem::Cargo, manifest);
        workspaces.extend(around.iter().map(|(_, it)| *it));
        let mut declared = (manifest.config().dependencies.get(key)).map(|it| (manifest, it));
        if declared.is_some_and(|(_, it)| it.source == Source::Workspace) {
            let shared = |it: &&'p File| Some((*it, it.config().shared_dependencies.get(key)?));
            declared = workspaces.iter().find_map(shared);
        }
        let Some((owner, Dependency { package, source })) = declared else {
            // The workspace is above the tree, and may name a package of it.
            let copies = self.packages(Ecosystem::Cargo, &key.replace('_', "-"));
            let is_here = !copies.is_empty() || !self.packages(Ecosystem::Cargo, key).is_empty();
            return if is_here {
                Reason::NotFound
            } else {
                Reason::External
            }
            .into();
        };
        let patch = workspaces.iter().find_map(|workspace| {
            let mut patches = workspace.config().aliases.iter();
            Some((
                *workspace,
                patches.find(|it| it.pattern == *package)?.targets.first()?,
            ))
        });
        let place = match source {
            Source::Path(directory) => Some((owner, directory)),
            _ => patch,
        };
        let mut found = place.and_then(|(owner, directory)| self.manifest_at(owner, directory));
        if found.is_none() {
            // In its own repository, a package of that name is not the published one.
            let mut copies = self.packages(Ecosystem::Cargo, package);
            copies.retain(|it| self.root_of(it) != self.root_of(manifest));
            if copies.is_empty() && place.is_none() {
                return Reason::External.into();
            }
            found = configs::closest(copies, manifest, &[]);
        }
        let library = found.and_then(|it| self.library(it));
        library.map_or(Reason::NotFound.into(), Found::module)
    }

    fn manifest_at(&mut self, owner: &File, directory: &str) -> Option<&'p File> {
        self.file_in(owner.directory(), &format!("{directory}/Cargo.toml"))
    }
}
