//! Where Go's imports lead.

use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Found, Value};
use super::{File, How, Key, Reason, paths};
use crate::languages::Language;
use crate::languages::ir::{Name, Space};

const EXISTS: Name = Name::of("<package>");

/// A directory has one package that can be imported, and perhaps a program and external tests.
pub(super) fn package(directory: &str, name: &str) -> Namespace {
    let role = if name == "main" || name.ends_with("_test") {
        name
    } else {
        ""
    };
    Namespace::of("<go>").named(directory).named(role)
}

pub(super) fn package_keys(package: Namespace, name: &str) -> impl Iterator<Item = Key> {
    [
        package.key(EXISTS),
        package.key(Name::of(name).to(Space::Listed)),
    ]
    .into_iter()
}

impl<'p> Resolver<'p> {
    pub(super) fn go_global(&mut self, file: &'p File, name: Name) -> Found<'p> {
        for namespace in [file.home.file, file.home.module] {
            let found = self.get(namespace, name);
            if found.exists() {
                return found;
            }
        }
        // A package need not have the name of its directory.
        for import in self.slots(file.home.file.key(Name::IMPORTS)) {
            let found = self.slot(import);
            if matches!(found.value, Value::GoPackage(at) if self.has(at.key(name.to(Space::Listed))))
            {
                return found;
            }
        }
        let found = self.globbed(file.home.file, None, name);
        if found.exists() {
            found
        } else {
            Reason::External.into()
        }
    }

    pub(super) fn go_package(&mut self, file: &'p File, import: &str) -> Option<Found<'p>> {
        let directory = self.go_directory(file, import)?;
        let package = package(&directory, "");
        self.has(package.key(EXISTS))
            .then(|| Found::from(Value::GoPackage(package)).via(How::Import))
    }

    /// The module with the longest matching path. Of copies of a module, the one around `file`.
    fn go_directory(&mut self, file: &'p File, import: &str) -> Option<String> {
        let manifests = Namespace::manifests(Language::GoModule);
        for prefix in std::iter::once(import).chain(paths::ancestors(import)) {
            let slots = self.slots(manifests.key(Name::of(prefix)));
            let roots: Vec<_> = slots
                .iter()
                .map(|slot| paths::directory(&slot.file.path))
                .collect();
            let root = match roots[..] {
                [] => continue,
                [only] => only,
                _ => paths::ancestors(&file.path).find(|at| roots.contains(at))?,
            };
            return paths::join(root, &import[prefix.len()..]);
        }
        None
    }
}
