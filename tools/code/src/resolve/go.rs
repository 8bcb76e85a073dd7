//! Where Go's imports lead.

use super::configs::{self, Ecosystem};
use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Found, Value};
use super::{File, How, Key, Reason, paths};
use crate::languages::Language;
use crate::languages::ir::{Expr, Name, Space};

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
            if let (Value::Missing(reason), Some(Expr::Locate(_, path))) =
                (found.value, import.expr())
                && reason.may_be_internal()
                && Name::of(paths::file_name(file.string(path))) == name.to(Space::Value)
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
        let around = self.configs_around(Ecosystem::Go, file);
        let reason = match self.go_directory(file, &around, import) {
            Ok(directory) => match self.go_package_in(&directory) {
                Some(found) => return Some(found),
                None => Reason::NotFound,
            },
            Err(reason) => reason,
        };
        let mut vendored = around
            .iter()
            .filter_map(|(at, _)| paths::join(at, &format!("vendor/{import}")));
        if let Some(found) = vendored.find_map(|it| self.go_package_in(&it)) {
            return Some(found);
        }
        // Without a `go.mod`, the tree may be anywhere below a host name.
        let is_hosted = import.split('/').next().is_some_and(|it| it.contains('.'));
        let root = self.root_of(file);
        let mut tails = import
            .match_indices('/')
            .filter_map(|(at, _)| paths::join(root, &import[at..]));
        let is_suspect =
            around.is_empty() && is_hosted && tails.any(|it| self.go_package_in(&it).is_some());
        Some(if is_suspect { Reason::NotFound } else { reason }.into())
    }

    fn go_package_in(&mut self, directory: &str) -> Option<Found<'p>> {
        let package = package(directory, "");
        self.has(package.key(EXISTS))
            .then(|| Found::from(Value::GoPackage(package)).via(How::Import))
    }

    /// The directory in the module with the longest matching path.
    fn go_directory(
        &mut self,
        file: &'p File,
        around: &[(&'p str, &'p File)],
        import: &str,
    ) -> Result<String, Reason> {
        // A workspace's replacements overrule those of the module.
        let nearest = |language| around.iter().find(|(_, it)| it.is(language));
        let owners = [Language::GoWorkspace, Language::GoModule].map(nearest);
        for module in std::iter::once(import).chain(paths::ancestors(import)) {
            let replaced = owners.iter().flatten().find_map(|(directory, owner)| {
                let mut all = owner.config().aliases.iter();
                Some((
                    *directory,
                    all.find(|it| it.pattern == module)?.targets.first()?,
                ))
            });
            let rest = &import[module.len()..];
            let mut name = module;
            match replaced {
                Some((directory, target)) if target.starts_with('.') => {
                    let root = paths::join(directory, target);
                    if let Some(root) = root.filter(|it| self.file_in(it, "go.mod").is_some()) {
                        return paths::join(&root, rest).ok_or(Reason::NotFound);
                    }
                }
                Some((_, other)) if !self.packages(Ecosystem::Go, other).is_empty() => name = other,
                _ => {}
            }
            let copies = self.packages(Ecosystem::Go, name);
            if !copies.is_empty() {
                let manifest = configs::closest(copies, file, around).ok_or(Reason::Ambiguous)?;
                return paths::join(manifest.directory(), rest).ok_or(Reason::NotFound);
            }
            if replaced.is_some_and(|(_, target)| target.starts_with('.')) {
                return Err(Reason::NotFound);
            }
        }
        Err(Reason::External)
    }
}
