//! The part of a file's facts that only resolution reads.
//!
//! Local scopes are gone by the time a file is in this form: a use of a local name has been
//! replaced by the expression that was bound to it. What remains are closed expressions, the
//! [`Entry`]s that other files can look up, and the [`Use`]s to resolve.

use serde::{Deserialize, Serialize};

use crate::resolve::How;

/// An index into [`Program::exprs`].
pub(crate) type ExprId = u32;
/// An index into [`Program::strings`].
pub(crate) type TextId = u32;
/// An index into the symbols of the file.
pub(crate) type SymbolId = u32;

/// Combines two hashes. The result is part of stored keys, so it changes only with `VERSION`.
pub(crate) const fn mix(a: u64, b: u64) -> u64 {
    let mut x = a.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29) ^ b;
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// The hash of an identifier. Its low bits hold the [`Space`], and whether it starts with `_`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Name(#[serde(with = "postcard::fixint::le")] pub u64);

/// Separates the meanings that one identifier can have in one scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Space {
    Value,
    /// Types and modules. As members in Rust: fields, and the items of trait implementations.
    Type,
    Macro,
    /// The names in Python's `__all__`, and the methods of Rust's traits.
    Listed,
}

impl Name {
    /// The value of a variable, or an instance of the type that an alias names.
    pub const VALUE: Self = Self::of("<value>");
    /// A function's type, once for each overload.
    pub const SIGNATURE: Self = Self::of("<signature>");
    /// The list of a type's parameters.
    pub const GENERICS: Self = Self::of("<generics>");
    /// An instance of the type that a Python variable stands for in an annotation.
    pub const ALIAS: Self = Self::of("<alias>");
    /// What a pytest fixture provides. As a role, the name under which it does.
    pub const FIXTURE: Self = Self::of("<fixture>");
    /// The type variable for the type of a method's receiver.
    pub const SELF: Self = Self::of("<self>");
    /// The methods behind calling a value and indexing it. All languages use Python's names.
    pub const CALL: Self = Self::of("__call__");
    pub const INDEX: Self = Self::of("__getitem__");
    /// The value of any member that a script's type does not list.
    pub const ANY_MEMBER: Self = Self::of("<any member>");
    /// The names of the first items of a tuple.
    pub const POSITIONS: [Self; 12] =
        Self::all(["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11"]);
    pub const BASES: Self = Self::of("<bases>");
    /// The modules all of whose names are imported.
    pub const GLOBS: Self = Self::of("<globs>");
    /// The module that contains a Rust module.
    pub const PARENT: Self = Self::of("<parent>");
    /// The target of a Rust type's `Deref`.
    pub const DEREF: Self = Self::of("<deref>");
    /// Present if a Python module has a literal `__all__`.
    pub const EXPORT_LIST: Self = Self::of("<export list>");
    /// `module.exports`.
    pub const MAIN: Self = Self::of("<main>");
    /// The imports of a Go file that have no alias.
    pub const IMPORTS: Self = Self::of("<imports>");

    /// Roles for [`Self::role`]: the methods that run when a property is read and written.
    pub const GETTER: Self = Self::of("<getter>");
    pub const SETTER: Self = Self::of("<setter>");

    /// FNV-1a, which can run at compile time.
    pub const fn of(text: &str) -> Self {
        let bytes = text.as_bytes();
        let mut hash = 0xcbf2_9ce4_8422_2325_u64;
        let mut at = 0;
        while at < bytes.len() {
            hash = (hash ^ bytes[at] as u64).wrapping_mul(0x100_0000_01b3);
            at += 1;
        }
        let underscored = !bytes.is_empty() && bytes[0] == b'_';
        Self((mix(hash, 0) & !7) | ((underscored as u64) << 2))
    }

    pub const fn all<const N: usize>(texts: [&str; N]) -> [Self; N] {
        let mut names = [Self(0); N];
        let mut at = 0;
        while at < N {
            names[at] = Self::of(texts[at]);
            at += 1;
        }
        names
    }

    pub const fn to(self, space: Space) -> Self {
        Self((self.0 & !3) | space as u64)
    }

    /// A second name that belongs to this one, and that no identifier has.
    pub const fn role(self, role: Self) -> Self {
        Self(mix(self.0, role.0) & !7)
    }

    pub fn is_in(self, space: Space) -> bool {
        self == self.to(space)
    }

    pub fn is_underscored(self) -> bool {
        self.0 & 4 != 0
    }
}

/// How a text names something outside its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Locator {
    /// A path from the directory of the file.
    File,
    /// A top-level module, or the leading dots of a relative import.
    Python,
    Script,
    /// The argument of `require`.
    Required,
    GoPackage,
    /// `a/b` for `mod b;` inside `mod a { }`.
    RustModule,
    RustCrate,
    /// The destination of a Markdown link.
    Link,
    /// An item of `relates_to`.
    Mention,
}

/// What is statically known about a value. A type is represented by an instance of it.
///
/// A list is `Empty`, one item, or a balanced tree of `Both`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Expr {
    Unknown,
    /// `None` or `null`: says nothing about the other values of a variable.
    Nothing,
    /// A value of a built-in type.
    Foreign,
    /// A string, number or truth value, by its text.
    Literal(Name),
    /// A type of the language's standard library.
    Library(Name),
    /// A definition outside the project.
    External,
    /// A name that awaits the lookup in its scopes. Finished programs have none.
    Unlinked(u32),
    Def(SymbolId),
    /// The file, or an inline Rust module of it.
    Module(Option<SymbolId>),
    /// A name at the top level of such a module.
    Global(Option<SymbolId>, Name),
    Locate(Locator, TextId),
    /// `value.name`
    Member(ExprId, Name),
    /// A member of a module or a type, never of an instance.
    Path(ExprId, Name),
    /// The result of a call with a list of arguments.
    Call(ExprId, ExprId),
    /// The result of a script's `new`.
    New(ExprId, ExprId),
    Instance(ExprId),
    /// The class of an instance.
    Class(ExprId),
    /// An instance of a class, as its own methods see it.
    Receiver(ExprId),
    /// The members that a class inherits.
    Super(ExprId),
    /// A generic type or function with a list of type arguments.
    Apply(ExprId, ExprId),
    /// A type variable and its bound.
    Variable(Name, ExprId),
    /// A list of type variables, a list of parameters, and the result.
    Function(ExprId, ExprId, ExprId),
    /// An object with a list of members. Items without a name contribute all of theirs.
    Record(ExprId),
    Tuple(ExprId),
    /// A union or an intersection of a list of types, or the overloads of a function.
    Union(ExprId),
    /// The first, which a test has found to be of the type of the second, or not to be.
    Tested(ExprId, ExprId, bool),
    /// What iterating over a value gives.
    Item(ExprId),
    /// `value[key]`
    Index(ExprId, ExprId),
    Awaited(ExprId),
    /// The type that a function wants in the place of the `Hole` among a list of arguments.
    Expected(ExprId, ExprId),
    /// The parameter of a function type at a position.
    Parameter(ExprId, u32),
    /// The pytest fixture of this name. If true, not that of the file itself, which overrides it.
    Fixture(Name, bool),
    Empty,
    Both(ExprId, ExprId),
    /// An item of a list.
    Named(Name, ExprId),
    /// A parameter that a call may leave out.
    Optional(ExprId),
    /// The collection of all remaining parameters, or of arguments that are spread.
    Rest(ExprId),
    Hole,
    /// One of the two, depending on control flow.
    Either(ExprId, ExprId),
    /// The first, or the second if the first does not exist.
    Or(ExprId, ExprId),
    /// The first, unless that is not the project's and the second, which it would call, is.
    Forward(ExprId, ExprId),
    Via(How, ExprId),
    /// A Rust item that only its module and the modules below it can import.
    Private(ExprId),
    /// The type of a Rust `impl`, and one of its items.
    Impl(ExprId, ExprId),
    /// What `require` returns for a module.
    Require(ExprId),
}

impl Expr {
    /// Replaces each operand.
    pub fn map(self, mut f: impl FnMut(ExprId) -> ExprId) -> Self {
        match self {
            Self::Unknown
            | Self::Nothing
            | Self::Foreign
            | Self::Literal(_)
            | Self::Library(_)
            | Self::Fixture(..)
            | Self::Empty
            | Self::Hole
            | Self::External
            | Self::Unlinked(_)
            | Self::Def(_)
            | Self::Module(_)
            | Self::Global(..)
            | Self::Locate(..) => self,
            Self::Member(a, name) => Self::Member(f(a), name),
            Self::Path(a, name) => Self::Path(f(a), name),
            Self::Call(a, b) => Self::Call(f(a), f(b)),
            Self::New(a, b) => Self::New(f(a), f(b)),
            Self::Instance(a) => Self::Instance(f(a)),
            Self::Class(a) => Self::Class(f(a)),
            Self::Receiver(a) => Self::Receiver(f(a)),
            Self::Super(a) => Self::Super(f(a)),
            Self::Apply(a, b) => Self::Apply(f(a), f(b)),
            Self::Variable(name, a) => Self::Variable(name, f(a)),
            Self::Function(a, b, c) => Self::Function(f(a), f(b), f(c)),
            Self::Record(a) => Self::Record(f(a)),
            Self::Tuple(a) => Self::Tuple(f(a)),
            Self::Union(a) => Self::Union(f(a)),
            Self::Tested(a, b, holds) => Self::Tested(f(a), f(b), holds),
            Self::Item(a) => Self::Item(f(a)),
            Self::Index(a, b) => Self::Index(f(a), f(b)),
            Self::Awaited(a) => Self::Awaited(f(a)),
            Self::Expected(a, b) => Self::Expected(f(a), f(b)),
            Self::Parameter(a, position) => Self::Parameter(f(a), position),
            Self::Both(a, b) => Self::Both(f(a), f(b)),
            Self::Named(name, a) => Self::Named(name, f(a)),
            Self::Optional(a) => Self::Optional(f(a)),
            Self::Rest(a) => Self::Rest(f(a)),
            Self::Either(a, b) => Self::Either(f(a), f(b)),
            Self::Or(a, b) => Self::Or(f(a), f(b)),
            Self::Forward(a, b) => Self::Forward(f(a), f(b)),
            Self::Via(how, a) => Self::Via(how, f(a)),
            Self::Private(a) => Self::Private(f(a)),
            Self::Impl(a, b) => Self::Impl(f(a), f(b)),
            Self::Require(a) => Self::Require(f(a)),
        }
    }

    /// A declared type overrules whatever is assigned to the same name.
    pub fn is_declared(self) -> bool {
        matches!(self, Self::Via(How::DeclaredType, _))
    }
}

/// The namespace of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Owner {
    /// The top level of the file; in Go, of its package.
    Module,
    /// This file alone, also in Go.
    File,
    Symbol(SymbolId),
    /// The top-level symbol of this name, which in Go may be in another file.
    Named(Name),
    /// The names of all methods of the project.
    Methods,
    /// The exports of a script.
    Exports,
    /// The `impl` blocks of the crate for types of this name.
    Impls(Name),
    /// The macros and the trait methods of the crate.
    Crate,
    /// The file that a Rust `mod` declaration names.
    Child(Locator, TextId),
}

impl Owner {
    pub fn of(module: Option<SymbolId>) -> Self {
        module.map_or(Self::Module, Self::Symbol)
    }
}

/// A binding that other files can look up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub owner: Owner,
    pub name: Name,
    pub value: ExprId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum UseKind {
    /// With the last name of the callee.
    Call(TextId),
    /// A name that is not called, with its text.
    Reference(TextId),
    /// A member that is assigned to, with its name.
    Write(TextId),
    /// An import of a module.
    Import,
    /// An import of an item, with the name that it has in its module.
    ImportItem(TextId),
    Implements,
    Describes,
}

/// A place in the text that refers to something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Use {
    pub kind: UseKind,
    pub from: Option<SymbolId>,
    pub target: ExprId,
    /// The list of a call's arguments, if they may choose its target.
    pub arguments: Option<ExprId>,
    /// If the name is the alias of an import, the name that was imported.
    pub original: Option<TextId>,
    pub line: u32,
    pub column: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Program {
    /// Distinct, and each after its operands.
    pub exprs: Vec<Expr>,
    pub strings: Vec<String>,
    pub entries: Vec<Entry>,
    pub uses: Vec<Use>,
    /// The name in the package clause of a Go file.
    pub package: String,
}
