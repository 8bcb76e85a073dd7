//! Rust's tree of modules and crates.

mod methods;

use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Found, Module, Value};
use super::{File, How, Key, Reason, paths};
use crate::languages::ir::{Locator, Name, Space};

/// Declarations can form a loop through `#[path]`.
const MAX_MODULE_DEPTH: usize = 64;
/// A macro of such a name in another module does not hide the standard one.
const STANDARD_MACROS: [Name; 20] = Name::all([
    "assert",
    "assert_eq",
    "assert_ne",
    "dbg",
    "debug_assert",
    "debug_assert_eq",
    "debug_assert_ne",
    "eprint",
    "eprintln",
    "format",
    "matches",
    "panic",
    "print",
    "println",
    "todo",
    "unimplemented",
    "unreachable",
    "vec",
    "write",
    "writeln",
]);

/// The namespace of a package's `impl` blocks and macros. It follows from the path alone, so that
/// the keys of a file do not depend on other files.
pub(super) fn group(path: &str) -> Namespace {
    let named = |names: &[&str]| {
        paths::ancestors(path)
            .filter(|at| names.contains(&paths::file_name(at)))
            .collect::<Vec<_>>()
    };
    let (sources, others) = (named(&["src"]), named(&["tests", "examples", "benches"]));
    Namespace::of("<crate>").named(
        sources
            .first()
            .or(others.first())
            .map_or("", |at| paths::directory(at)),
    )
}

/// A file that a `mod` declaration may name.
pub(super) struct ModuleFile {
    path: String,
    /// Only if the declaring file is the root of a crate, which its name does not tell.
    is_beside_root: bool,
}

impl ModuleFile {
    pub fn parent_key(&self) -> Key {
        parent_key(&self.path, self.is_beside_root)
    }
}

fn parent_key(path: &str, is_beside_root: bool) -> Key {
    Namespace::of(if is_beside_root {
        "<beside root>"
    } else {
        "<declared>"
    })
    .key(Name::of(path))
}

pub(super) fn module_files(parent: &str, locator: Locator, text: &str) -> Vec<ModuleFile> {
    let directory = paths::directory(parent);
    let file = |directory: &str, relative: &str, is_beside_root| {
        Some(ModuleFile {
            path: paths::join(directory, relative)?,
            is_beside_root,
        })
    };
    if locator == Locator::File {
        return file(directory, text, false).into_iter().collect();
    }
    let directories = match paths::file_name(parent) {
        "mod.rs" | "lib.rs" | "main.rs" => vec![(directory, false)],
        _ => vec![(parent.trim_end_matches(".rs"), false), (directory, true)],
    };
    let names = [format!("{text}.rs"), format!("{text}/mod.rs")];
    let pairs = directories
        .into_iter()
        .flat_map(|at| names.iter().map(move |name| (at, name)));
    pairs
        .filter_map(|((directory, is_beside_root), name)| file(directory, name, is_beside_root))
        .collect()
}

impl<'p> Resolver<'p> {
    pub(super) fn rust_module(
        &mut self,
        file: &'p File,
        locator: Locator,
        text: &str,
    ) -> Option<Found<'p>> {
        let candidates = module_files(&file.path, locator, text);
        candidates
            .iter()
            .find_map(|at| self.file(&at.path).filter(|&found| found != file))
            .map(Found::module)
    }

    pub(super) fn parent(&mut self, module: Module<'p>) -> Option<Module<'p>> {
        let path = &module.file.path;
        let keys = match module.inline {
            Some(_) => vec![module.names().key(Name::PARENT)],
            None => vec![parent_key(path, false), parent_key(path, true)],
        };
        for key in keys {
            let mut slots = self.slots(key).into_iter();
            if let Some(slot) =
                slots.find(|slot| module.inline.is_some() || slot.file != module.file)
                && let Value::Module(parent) = self.slot(slot).value
            {
                return Some(parent);
            }
        }
        self.conventional_parent(path)
            .filter(|_| !self.is_library_root(module.file))
            .map(|file| Module { file, inline: None })
    }

    /// For a file below `src` whose `mod` declaration is inside a macro.
    fn conventional_parent(&mut self, path: &str) -> Option<&'p File> {
        let directory = paths::directory(path.strip_suffix("/mod.rs").unwrap_or(path));
        let is_root = matches!(paths::file_name(path), "lib.rs" | "main.rs")
            || paths::file_name(directory) == "bin";
        if is_root || !directory.split('/').any(|part| part == "src") {
            return None;
        }
        ["/mod.rs", ".rs", "/lib.rs", "/main.rs"]
            .iter()
            .find_map(|end| self.file(&format!("{directory}{end}")))
    }

    /// `module` and the modules around it, up to the root of its crate.
    pub(super) fn enclosing_modules(&mut self, module: Module<'p>) -> Vec<Module<'p>> {
        std::iter::successors(Some(module), |&at| self.parent(at))
            .take(MAX_MODULE_DEPTH)
            .collect()
    }

    pub(super) fn crate_root(&mut self, file: &'p File) -> Found<'p> {
        let modules = self.enclosing_modules(Module { file, inline: None });
        Found::module(modules.last().map_or(file, |root| root.file))
    }

    /// `macro_rules!` follows the order of the text and `#[macro_use]`, which we do not track.
    pub(super) fn crate_macro(&mut self, file: &'p File, name: Name) -> Found<'p> {
        if STANDARD_MACROS
            .iter()
            .any(|standard| standard.to(Space::Macro) == name)
        {
            return Reason::External.into();
        }
        self.get(file.home.group, name).via(How::UniqueName)
    }
}
