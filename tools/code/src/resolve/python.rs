//! Where Python's imports lead.

use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Found, Value};
use super::{File, How, Key, paths};
use crate::languages::ir::Name;

const MODULE: Name = Name::of("<module>");
const DIRECTORY: Name = Name::of("<directory>");
/// Each `__init__.py`, by the name of its directory.
const PACKAGES: Namespace = Namespace::of("<python packages>");

/// The place of a directory, or of a module without its extension.
fn place(path: &str) -> Namespace {
    let parts = path.split('/').filter(|part| !part.is_empty());
    parts.fold(Namespace::of("<python>"), Namespace::named)
}

/// The directory that `path` makes a package.
fn package_of(path: &str) -> Option<&str> {
    matches!(paths::file_name(path), "__init__.py" | "__init__.pyi").then(|| paths::directory(path))
}

pub(super) fn module_keys(path: &str) -> impl Iterator<Item = Key> {
    let package = package_of(path);
    let stem = path.rsplit_once('.').map_or(path, |(stem, _)| stem);
    let module = place(package.unwrap_or(stem)).key(MODULE);
    let by_name = package.map(|package| PACKAGES.key(Name::of(paths::file_name(package))));
    let directories = paths::ancestors(path).filter(|at| !at.is_empty());
    directories
        .map(|at| place(at).key(DIRECTORY))
        .chain([module])
        .chain(by_name)
}

impl<'p> Resolver<'p> {
    /// A package comes before a module of the same name, and source before a stub.
    fn module_at(&mut self, place: Namespace) -> Option<&'p File> {
        let files = self
            .slots(place.key(MODULE))
            .into_iter()
            .map(|slot| slot.file);
        files.min_by_key(|file| {
            (
                package_of(&file.path).is_none(),
                file.path.ends_with(".pyi"),
            )
        })
    }

    fn directory_at(&mut self, place: Namespace) -> Option<Found<'p>> {
        self.has(place.key(DIRECTORY))
            .then(|| Found::from(Value::Directory(place)).via(How::Import))
    }

    fn package_at(&mut self, directory: &str) -> Option<&'p File> {
        self.module_at(place(directory))
            .filter(|file| package_of(&file.path).is_some())
    }

    pub(super) fn submodule(&mut self, package: Value<'p>, name: Name) -> Option<Found<'p>> {
        let place = match package {
            Value::Module(module) => place(package_of(&module.file.path)?),
            Value::Directory(place) => place,
            _ => return None,
        }
        .child(name);
        self.module_at(place)
            .map(Found::module)
            .or_else(|| self.directory_at(place))
    }

    /// `text` is a top-level name, or only dots.
    pub(super) fn python_module(&mut self, file: &'p File, text: &str) -> Option<Found<'p>> {
        if text.starts_with('.') {
            let directory = paths::ancestors(&file.path).nth(text.matches('.').count() - 1)?;
            let plain = Found::from(Value::Directory(place(directory))).via(How::Import);
            return Some(self.package_at(directory).map_or(plain, Found::module));
        }
        // The search path is not known. Any directory above the file that is no package may be on it.
        let roots: Vec<_> = paths::ancestors(&file.path)
            .filter(|at| self.package_at(at).is_none())
            .flat_map(|at| [place(at).named(text), place(at).named("src").named(text)])
            .collect();
        let mut modules = roots.iter().filter_map(|&at| self.module_at(at));
        if let Some(module) =
            modules.find(|&module| module != file || package_of(&file.path).is_some())
        {
            return Some(Found::module(module));
        }
        self.only_package(text)
            .or_else(|| roots.iter().find_map(|&at| self.directory_at(at)))
    }

    /// The only top-level package of this name, such as another project of a monorepo.
    fn only_package(&mut self, name: &str) -> Option<Found<'p>> {
        let mut packages = self.slots(PACKAGES.key(Name::of(name)));
        packages.retain(|slot| {
            self.package_at(paths::directory(paths::directory(&slot.file.path)))
                .is_none()
        });
        let [only] = packages[..] else { return None };
        Some(Found::module(only.file).via(How::UniqueName))
    }
}
