//! What an expression evaluates to.

use std::hash::{Hash, Hasher};

use super::file::Namespace;
use super::types::Args;
use super::{File, How, Reason};
use crate::languages::ir::{Expr, ExprId, Name, SymbolId};
use crate::languages::{Language, Symbol, SymbolKind};

impl PartialEq for File {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for File {}

impl Hash for File {
    fn hash<H: Hasher>(&self, state: &mut H) {
        std::ptr::hash(self, state);
    }
}

impl File {
    pub(super) fn is(&self, language: Language) -> bool {
        self.home.language == Some(language)
    }

    pub(super) fn is_script(&self) -> bool {
        self.home.language.is_some_and(Language::is_script)
    }

    pub(super) fn is_component(&self) -> bool {
        self.home.language.is_some_and(Language::is_component)
    }

    pub(super) fn expr(&self, id: ExprId) -> Expr {
        self.facts.program.exprs[id as usize]
    }

    /// The items of a list.
    pub(super) fn items(&self, list: ExprId) -> Vec<ExprId> {
        let (mut items, mut pending) = (Vec::new(), vec![list]);
        while let Some(id) = pending.pop() {
            match self.expr(id) {
                Expr::Empty => {}
                Expr::Both(left, right) => pending.extend([right, left]),
                _ => items.push(id),
            }
        }
        items
    }

    pub(super) fn string(&self, id: u32) -> &str {
        &self.facts.program.strings[id as usize]
    }
}

/// A symbol of a file.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Def<'p> {
    pub file: &'p File,
    pub id: SymbolId,
}

impl<'p> Def<'p> {
    /// Only the name, the qualified name and the kind are covered by fingerprints.
    pub fn symbol(self) -> &'p Symbol {
        &self.file.facts.symbols[self.id as usize]
    }

    pub fn kind(self) -> SymbolKind {
        self.symbol().kind
    }

    pub fn is_variable(self) -> bool {
        matches!(self.kind(), SymbolKind::Variable | SymbolKind::Constant)
    }

    pub fn is_function(self) -> bool {
        matches!(
            self.kind(),
            SymbolKind::Function | SymbolKind::Method | SymbolKind::Macro
        )
    }

    pub fn members(self) -> Namespace {
        self.file.home.symbol(&self.file.facts, self.id)
    }
}

/// A file, or an inline Rust module.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Module<'p> {
    pub file: &'p File,
    pub inline: Option<SymbolId>,
}

impl Module<'_> {
    /// The names that code in the module sees.
    pub fn names(self) -> Namespace {
        let home = self.file.home;
        self.inline
            .map_or(home.module, |symbol| home.symbol(&self.file.facts, symbol))
    }

    /// The names that other modules see.
    pub fn exports(self) -> Namespace {
        if self.file.is_script() {
            self.file.home.exports()
        } else {
            self.names()
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Value<'p> {
    Missing(Reason),
    /// `None` or `null`.
    Nothing,
    /// An instance of a type from outside the project.
    Foreign,
    /// Such an instance whose text is known.
    Literal(Name),
    Def(Def<'p>),
    Instance(Def<'p>),
    Super(Def<'p>),
    Module(Module<'p>),
    /// A Python package without an `__init__.py`.
    Directory(Namespace),
    GoPackage(Namespace),
    /// A type variable with its bound, which is evaluated when it is needed.
    Variable(Name, &'p File, ExprId),
    /// An [`Expr::Function`].
    Function(&'p File, ExprId),
    /// The list of an [`Expr::Record`].
    Record(&'p File, ExprId),
    /// The arguments are its items.
    Tuple,
    /// The arguments are the alternatives. One of them may be missing, if it is not known.
    Union,
}

/// A value, and the least certain step on the way to it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Found<'p> {
    pub value: Value<'p>,
    /// What the type variables in a type, a function or a record stand for.
    pub args: Args,
    pub how: How,
}

impl<'p> From<Value<'p>> for Found<'p> {
    fn from(value: Value<'p>) -> Self {
        Self {
            value,
            args: Args::NONE,
            how: How::Scope,
        }
    }
}

impl From<Reason> for Found<'_> {
    fn from(reason: Reason) -> Self {
        Value::Missing(reason).into()
    }
}

impl<'p> Found<'p> {
    pub fn module(file: &'p File) -> Self {
        Self::from(Value::Module(Module { file, inline: None })).via(How::Import)
    }

    pub fn via(self, how: How) -> Self {
        Self {
            how: self.how.max(how),
            ..self
        }
    }

    pub fn with(self, value: Value<'p>) -> Self {
        Self { value, ..self }
    }

    pub fn is(self, reason: Reason) -> bool {
        self.value == Value::Missing(reason)
    }

    pub fn exists(self) -> bool {
        !self.is(Reason::NotFound)
    }

    pub fn is_known(self) -> bool {
        !matches!(self.value, Value::Missing(_) | Value::Nothing)
    }

    /// Whether this is a definition outside the project.
    pub(crate) fn is_external(self) -> bool {
        self.is(Reason::External) || matches!(self.value, Value::Def(def) if def.is_library())
    }

    /// What is known about a name that has either of two values.
    pub fn merge(self, other: Self) -> Self {
        use Value::{Def, Missing, Module, Nothing};
        match (self.value, other.value) {
            (a, b) if a == b => self.via(other.how),
            (Missing(Reason::NotFound), _) => other,
            (_, Missing(Reason::NotFound) | Nothing) => self,
            (Nothing, _) => other,
            // A definition beside an import of the same name is its fallback, or has another role.
            (_, Def(_) | Module(_)) if self.is_external() => other,
            (Def(_) | Module(_), _) if other.is_external() => self,
            (Def(_) | Module(_), Def(_) | Module(_))
            | (Missing(Reason::Ambiguous), _)
            | (_, Missing(Reason::Ambiguous)) => Reason::Ambiguous.into(),
            _ => Reason::Dynamic.into(),
        }
    }
}
