//! What resolution knows of each language's standard library.
//!
//! The texts beside this file declare the collections, futures and pointers through which values
//! of a project pass. They are read like any source file, and calls of them are external. Methods
//! such as `__item__` and `__awaited__` stand for the language's own syntax.

use std::sync::{Arc, LazyLock};

use super::evaluate::Resolver;
use super::file::{Item, Namespace};
use super::items::Items;
use super::value::{Def, Found, Value};
use super::{File, Key, Project, Reason};
use crate::languages::ir::{Name, Space};
use crate::languages::{Language, extract};

/// No path of a project starts like this.
const DIRECTORY: &str = "/library/";

pub(super) struct Library {
    /// Has only the entries, so that no import and no document can name the file.
    project: Project,
    file: Arc<File>,
    /// The type of a list or an array.
    sequence: Name,
}

impl Library {
    fn new(name: &str, text: &str, sequence: &str) -> Self {
        let (mut project, path) = (Project::new(), format!("{DIRECTORY}{name}"));
        let facts = extract(&path, text);
        debug_assert!(!facts.has_syntax_errors, "{path}");
        project.add(&path, Arc::new(facts));
        let file = project.files[&path].clone();
        for symbol in &file.facts.symbols {
            let key = Namespace::METHODS.key(Name::of(&symbol.name));
            project.table.remove(&key);
        }
        (project.table).retain(|_, items| matches!(items.as_slice()[0].1, Item::Expr(_)));
        Self {
            project,
            file,
            sequence: Name::of(sequence),
        }
    }

    pub fn of(file: &File) -> Option<&'static Self> {
        static PYTHON: LazyLock<Library> =
            LazyLock::new(|| Library::new("lib.py", include_str!("python.txt"), "list"));
        static SCRIPT: LazyLock<Library> =
            LazyLock::new(|| Library::new("lib.ts", include_str!("script.txt"), "Array"));
        static RUST: LazyLock<Library> =
            LazyLock::new(|| Library::new("src/lib.rs", include_str!("rust.txt"), "Vec"));
        static GO: LazyLock<Library> =
            LazyLock::new(|| Library::new("lib.go", include_str!("go.txt"), "slice"));
        match file.home.language? {
            Language::Python => Some(&PYTHON),
            Language::Rust => Some(&RUST),
            Language::Go => Some(&GO),
            _ => file.is_script().then(|| &*SCRIPT),
        }
    }
}

impl File {
    pub(super) fn is_library(&self) -> bool {
        self.path.starts_with(DIRECTORY)
    }
}

impl Def<'_> {
    pub fn is_library(self) -> bool {
        self.file.is_library()
    }
}

impl<'p> Resolver<'p> {
    pub fn library_items(&self, key: Key) -> Option<&'p [(Arc<File>, Item)]> {
        self.library?.project.table.get(&key).map(Items::as_slice)
    }

    /// The definition that a name from outside the project is taken for.
    pub fn in_library(&mut self, name: Name) -> Found<'p> {
        let names = self.library.map(|library| library.file.home.module);
        match names.filter(|names| self.library_items(names.key(name)).is_some()) {
            Some(names) => self.get(names, name),
            None => Reason::External.into(),
        }
    }

    pub fn library_type(&mut self, name: Name) -> Found<'p> {
        match self.in_library(name.to(Space::Type)) {
            found if found.is_known() => found,
            _ => self.in_library(name),
        }
    }

    /// A list or an array of `item`.
    pub fn sequence(&mut self, item: Found<'p>) -> Found<'p> {
        let class = self
            .library
            .map(|library| self.library_type(library.sequence));
        let Some(Value::Def(class)) = class.map(|it| it.value) else {
            return Reason::Dynamic.into();
        };
        let generics = self.generics(class).into_iter();
        let list = generics.map(|(name, _)| (name, item)).collect();
        self.with_args(Value::Instance(class).into(), list)
    }
}
