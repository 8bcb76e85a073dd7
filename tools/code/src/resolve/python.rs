//! Where Python's imports lead.

use super::configs::{self, Ecosystem};
use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Found, Value};
use super::{File, How, Key, Reason, paths};
use crate::languages::ir::Name;

const MODULE: Name = Name::of("<module>");
const DIRECTORY: Name = Name::of("<directory>");
/// Each `__init__.py`, by the name of its directory.
const PACKAGES: Namespace = Namespace::of("<python packages>");
/// Each file, by its own name and by those of the directories around it.
const NAMES: Namespace = Namespace::of("<python names>");
/// A file of such a name elsewhere in the tree is not what an import means.
const STANDARD_MODULES: &str = "abc argparse array ast asyncio base64 binascii bisect builtins bz2 \
    calendar cmd code codecs collections concurrent configparser contextlib contextvars copy csv \
    ctypes dataclasses datetime decimal difflib dis email enum errno fnmatch fractions functools gc \
    getpass gettext glob gzip hashlib heapq hmac html http importlib inspect io ipaddress itertools \
    json keyword locale logging math mimetypes mmap multiprocessing numbers operator os pathlib \
    pickle pkgutil platform pprint profile queue random re resource sched secrets select selectors \
    shlex shutil signal site socket sqlite3 ssl stat statistics string struct subprocess sys tarfile \
    tempfile textwrap threading time timeit token tokenize tomllib trace traceback types typing \
    unicodedata unittest urllib uuid venv warnings weakref wsgiref xml zipfile zlib zoneinfo";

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
    let name = |path: &str| NAMES.key(Name::of(paths::file_name(path)));
    directories
        .flat_map(move |at| [place(at).key(DIRECTORY), name(at)])
        .chain([module, name(stem)])
        .chain(by_name)
}

/// The directories that a configuration puts on the search path, and the usual ones beside it.
fn roots_of(config: &File) -> impl Iterator<Item = String> {
    let declared = config.config().roots.iter().map(String::as_str);
    let all = declared.chain(["", "src"]);
    all.filter_map(|it| paths::join(config.directory(), it))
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
        let own = match package {
            Value::Module(module) => place(package_of(&module.file.path)?),
            Value::Directory(place) => place,
            _ => return None,
        };
        let mut module = self.module_at(own.child(name));
        let mut places = vec![own];
        if module.is_none() && package == Value::Directory(own) {
            places.extend(self.other_portions(own, name));
            module = places.iter().find_map(|at| self.module_at(at.child(name)));
        }
        let mut places = places.into_iter();
        (module.map(Found::module))
            .or_else(|| places.find_map(|at| self.directory_at(at.child(name))))
    }

    /// The other directories of a namespace package that have something called `name`.
    fn other_portions(&mut self, portion: Namespace, name: Name) -> Vec<Namespace> {
        // Any file below the directory tells its path.
        let inside = self.all_files_of(portion.key(DIRECTORY)).next();
        let directory =
            inside.and_then(|it| paths::ancestors(&it.path).find(|at| place(at) == portion));
        let Some(directory) = directory.filter(|_| self.has(NAMES.key(name))) else {
            return Vec::new();
        };
        let mut roots = self.search_path(self.origin);
        roots.extend(self.python_projects().into_iter().flat_map(roots_of));
        let packages = roots
            .iter()
            .filter_map(|root| paths::below(directory, root));
        let Some(package) = packages
            .filter(|it| !it.is_empty())
            .min_by_key(|it| it.len())
        else {
            return Vec::new();
        };
        let places = roots.iter().map(|root| place(&format!("{root}/{package}")));
        places
            .filter(|at| self.is_occupied(at.child(name)))
            .collect()
    }

    /// Records no key: the caller has asked for that of the name in [`NAMES`], which covers it.
    fn is_occupied(&self, place: Namespace) -> bool {
        let keys = [place.key(MODULE), place.key(DIRECTORY)];
        keys.iter().any(|key| self.project.table.contains_key(key))
    }

    /// Unlike [`Self::files_of`], in no order and however many there are.
    fn all_files_of(&mut self, key: Key) -> impl Iterator<Item = &'p File> + use<'p> {
        self.has(key);
        let slots = self
            .project
            .table
            .get(&key)
            .into_iter()
            .flat_map(|it| it.as_slice());
        slots.map(|(file, _)| &**file)
    }

    fn python_projects(&mut self) -> Vec<&'p File> {
        let mut projects = Vec::from_iter(self.all_files_of(configs::python_projects()));
        projects.sort_by_key(|it| &it.path);
        projects
    }

    /// Besides the declared directories, any above the file that is no package may be on the path.
    fn search_path(&mut self, file: &'p File) -> Vec<String> {
        let mut roots = Vec::new();
        for directory in self.directories_around(file) {
            if self.package_at(directory).is_none() {
                roots.extend(
                    ["", "src"]
                        .iter()
                        .filter_map(|it| paths::join(directory, it)),
                );
            }
            for config in self.configs_in(Ecosystem::Python, directory) {
                let declared = config.config().roots.iter();
                roots.extend(declared.filter_map(|it| paths::join(directory, it)));
            }
        }
        roots
    }

    /// `text` is a top-level name, or only dots.
    pub(super) fn python_module(&mut self, file: &'p File, text: &str) -> Option<Found<'p>> {
        if text.starts_with('.') {
            let directory = paths::ancestors(&file.path).nth(text.matches('.').count() - 1)?;
            let plain = Found::from(Value::Directory(place(directory))).via(How::Import);
            return Some(self.package_at(directory).map_or(plain, Found::module));
        }
        let roots = self.search_path(file);
        let places = Vec::from_iter(roots.iter().map(|root| place(root).named(text)));
        let mut modules = places.iter().filter_map(|&at| self.module_at(at));
        if let Some(module) =
            modules.find(|&module| module != file || package_of(&file.path).is_some())
        {
            return Some(Found::module(module));
        }
        if STANDARD_MODULES.split(' ').any(|it| it == text) {
            return None;
        }
        if let Some(found) = self.renamed_package(text) {
            return Some(found);
        }
        self.has(NAMES.key(Name::of(text))).then_some(())?;
        let elsewhere = self.in_other_project(file, text);
        let is_directory = |it: &Found| matches!(it.value, Value::Directory(_));
        (elsewhere.filter(|it| !is_directory(it)))
            .or_else(|| self.only_package(text))
            .or_else(|| places.iter().find_map(|&at| self.directory_at(at)))
            .or(elsewhere)
            .or_else(|| {
                self.may_be_on_path(file, text)
                    .then(|| Reason::NotFound.into())
            })
    }

    /// A package whose directory has another name.
    fn renamed_package(&mut self, name: &str) -> Option<Found<'p>> {
        let project = *self.files_of(configs::renamed_package(name)).first()?;
        let mut aliases = project.config().aliases.iter();
        let target = aliases.find_map(|it| it.targets.first().filter(|_| it.pattern == name));
        let directory = target.and_then(|it| paths::join(project.directory(), it));
        let found = directory.and_then(|it| self.module_or_directory(place(&it)));
        Some(found.unwrap_or(Reason::NotFound.into()))
    }

    fn module_or_directory(&mut self, place: Namespace) -> Option<Found<'p>> {
        (self.module_at(place).map(Found::module)).or_else(|| self.directory_at(place))
    }

    /// A top-level name of another project. It is certain only if the project is named after it.
    fn in_other_project(&mut self, file: &'p File, name: &str) -> Option<Found<'p>> {
        let mut found = Vec::new();
        for project in self.python_projects() {
            let own = project.config().name.as_deref().unwrap_or_default();
            let own = own.to_lowercase().replace(['-', '.'], "_");
            let how = match own == name.to_lowercase() || own.starts_with(&format!("{name}_")) {
                true => How::Import,
                false => How::UniqueName,
            };
            for at in roots_of(project).map(|root| place(&root).named(name)) {
                if self.is_occupied(at) {
                    found.extend(self.module_or_directory(at).map(|it| it.via(how)));
                }
            }
        }
        // A directory is a namespace package only if there is no module. One portion leads to all.
        let is_directory = |it: &Found| matches!(it.value, Value::Directory(_));
        found.retain(|it| it.value != Found::module(file).value);
        found.sort_by_key(|it| (is_directory(it), it.how));
        let best = *found.first()?;
        let is_rival =
            |it: &Found| it.how == best.how && it.value != best.value && !is_directory(it);
        Some(if found.iter().any(is_rival) {
            Reason::Ambiguous.into()
        } else {
            best
        })
    }

    /// Whether a directory that is no package has the name, so that `sys.path` could lead to it.
    fn may_be_on_path(&mut self, importer: &File, name: &str) -> bool {
        let Some(slots) = self.candidates(NAMES.key(Name::of(name))) else {
            return true;
        };
        slots.iter().filter(|it| it.file != importer).any(|slot| {
            let stem = slot.file.path.rsplit_once('.').map_or("", |(stem, _)| stem);
            let places = std::iter::once(stem).chain(paths::ancestors(stem));
            let mut named = places.filter(|at| paths::file_name(at) == name);
            named.any(|at| self.package_at(paths::directory(at)).is_none())
        })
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
