//! The keys under which a file publishes its entries.
//!
//! Resolution reads other files only through keys. What it can reach from an entry without another
//! key is covered by the entry's fingerprint, so a key whose fingerprints are equal before and
//! after an edit has the same answer.

use std::hash::{Hash, Hasher};

use super::{Key, configs, go, paths, python, rust, script};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId, TextId, mix};
use crate::languages::{FileFacts, Language};

/// The identity of a set of names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Namespace(u64);

impl Namespace {
    /// Each file, by its path.
    pub const FILES: Self = Self::of("<files>");
    /// Each symbol, by its qualified name.
    pub const SYMBOLS: Self = Self::of("<symbols>");
    pub const METHODS: Self = Self::of("<methods>");

    pub const fn of(text: &str) -> Self {
        Self(Name::of(text).0)
    }

    pub fn child(self, name: Name) -> Self {
        Self(mix(self.0, name.0))
    }

    pub fn named(self, name: &str) -> Self {
        self.child(Name::of(name))
    }

    pub fn key(self, name: Name) -> Key {
        Key(self.child(name).0)
    }
}

/// What a key leads to in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item {
    File,
    Symbol(SymbolId),
    Expr(ExprId),
}

/// The namespaces that follow from a file's path.
#[derive(Clone, Copy, Debug)]
pub(super) struct Home {
    pub language: Option<Language>,
    pub file: Namespace,
    /// The file; in Go, its package.
    pub module: Namespace,
    /// The Rust crate that the file seems to belong to.
    pub group: Namespace,
}

impl Home {
    pub fn new(path: &str, facts: &FileFacts) -> Self {
        let language = Language::of_path(path);
        let file = Namespace::of("<file>").named(path);
        let module = match language {
            Some(Language::Go) => go::package(paths::directory(path), &facts.program.package),
            _ => file,
        };
        Self {
            language,
            file,
            module,
            group: rust::group(path),
        }
    }

    pub fn exports(self) -> Namespace {
        self.file.child(const { Name::of("<exports>") })
    }

    pub fn symbol(self, facts: &FileFacts, symbol: SymbolId) -> Namespace {
        self.module.named(&facts.symbols[symbol as usize].qualified)
    }
}

/// Everything that a file publishes, in source order for each key.
pub(super) fn published(path: &str, facts: &FileFacts) -> Vec<(Key, Item)> {
    let home = Home::new(path, facts);
    let program = &facts.program;
    let mut items = Vec::with_capacity(program.entries.len() + facts.symbols.len() + 4);
    items.push((Namespace::FILES.key(Name::of(path)), Item::File));
    match home.language {
        Some(Language::Python) => {
            items.extend(python::module_keys(path).map(|key| (key, Item::File)))
        }
        Some(Language::Go) => items
            .extend(go::package_keys(home.module, &program.package).map(|key| (key, Item::File))),
        Some(language) if language.is_script() => {
            items.extend(
                script::keys(path, facts)
                    .into_iter()
                    .map(|key| (key, Item::File)),
            );
        }
        _ => {}
    }
    if let Some(language) = home.language {
        let keys = configs::keys(path, language, facts.config.as_deref());
        items.extend(keys.into_iter().map(|key| (key, Item::File)));
    }
    let mut symbols = Vec::with_capacity(facts.symbols.len());
    for (id, symbol) in facts.symbols.iter().enumerate() {
        let name = Name::of(&symbol.qualified);
        items.push((Namespace::SYMBOLS.key(name), Item::Symbol(id as SymbolId)));
        symbols.push(home.module.child(name));
    }
    for entry in &program.entries {
        let item = Item::Expr(entry.value);
        let namespace = match entry.owner {
            Owner::Module => home.module,
            Owner::File => home.file,
            Owner::Symbol(symbol) => symbols[symbol as usize],
            Owner::Named(name) => home.module.child(name),
            Owner::Methods => Namespace::METHODS,
            Owner::Exports => home.exports(),
            Owner::Impls(name) => home.group.child(name),
            Owner::Crate => home.group,
            Owner::Child(locator, text) => {
                let children = rust::module_files(path, locator, &program.strings[text as usize]);
                items.extend(children.iter().map(|child| (child.parent_key(), item)));
                continue;
            }
        };
        items.push((namespace.key(entry.name), item));
    }
    items
}

/// One fingerprint for each key of a file, sorted by key.
pub(super) fn fingerprints(path: &str, facts: &FileFacts) -> Vec<(Key, u64)> {
    let symbol = |id: SymbolId| {
        let symbol = &facts.symbols[id as usize];
        mix(Name::of(&symbol.qualified).0, symbol.kind as u64)
    };
    let text = |id: TextId| Name::of(&facts.program.strings[id as usize]).0;
    let mut exprs = Vec::<u64>::with_capacity(facts.program.exprs.len());
    for &expr in &facts.program.exprs {
        // Indices change with unrelated edits, so each is replaced by a hash of what it points to.
        let (shape, content) = match expr {
            Expr::Def(id) => (Expr::Def(0), symbol(id)),
            Expr::Module(Some(id)) => (Expr::Module(Some(0)), symbol(id)),
            Expr::Global(Some(id), name) => (Expr::Global(Some(0), name), symbol(id)),
            Expr::Locate(locator, id) => (Expr::Locate(locator, 0), text(id)),
            _ => {
                let mut operands = 0;
                let shape = expr.map(|operand| {
                    operands = mix(operands, exprs[operand as usize]);
                    0
                });
                (shape, operands)
            }
        };
        let mut hasher = seahash::SeaHasher::new();
        (shape, content).hash(&mut hasher);
        exprs.push(hasher.finish());
    }
    let mut items = published(path, facts);
    items.sort_by_key(|&(key, _)| key);
    let module = Home::new(path, facts).module.0;
    let mut config = seahash::SeaHasher::new();
    facts.config.hash(&mut config);
    let config = config.finish();
    let fingerprint = |hash, &(_, item): &(Key, Item)| match item {
        Item::File => mix(hash, config),
        Item::Symbol(id) => mix(hash, symbol(id)),
        Item::Expr(id) => mix(hash, exprs[id as usize]),
    };
    let groups = items.chunk_by(|a, b| a.0 == b.0);
    groups
        .map(|group| (group[0].0, group.iter().fold(module, fingerprint)))
        .collect()
}
