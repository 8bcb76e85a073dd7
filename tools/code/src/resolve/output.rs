//! The result of resolving one file.

use serde::{Deserialize, Serialize};

use crate::schema::named::named;

/// The hash of one question that resolution asked about the project. Stable across processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Key(pub u64);

/// The references of one file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Resolved {
    /// One for each place in the text, so a pair of symbols can occur several times.
    pub references: Vec<Reference>,
    /// The calls that have no known target, one for each place in the text.
    pub unresolved: Vec<Unresolved>,
    /// The imports, and the uses other than calls, that may name something of the project but have
    /// no known target. An import is listed under the name that it has in the module that it names.
    pub unresolved_references: Vec<Unresolved>,
    /// Every lookup that the result depends on, including failed ones. Sorted and distinct.
    pub keys: Vec<Key>,
}

/// A reference whose target is in the project.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reference {
    /// The qualified name of a symbol of the resolved file, or `None` for the file itself.
    pub from: Option<String>,
    pub to: Target,
    pub relation: Relation,
    pub how: How,
    /// In `(0, 1]`.
    pub confidence: f32,
    /// Counted from 1.
    pub line: u32,
    /// The byte offset of the name in its line.
    pub column: u32,
}

/// A file, or a symbol of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Target {
    pub path: String,
    /// The qualified name.
    pub symbol: Option<String>,
}

/// A call or another use without a known target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Unresolved {
    /// The qualified name of the calling symbol, or `None` for the file itself.
    pub from: Option<String>,
    /// The last name of the callee: `login` for `user.session.login()`.
    pub name: String,
    pub reason: Reason,
    /// Counted from 1.
    pub line: u32,
}

named! {
    /// What a reference does with its target.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[non_exhaustive]
    pub enum Relation {
        Imports = "IMPORTS",
        /// Calls a function, or constructs a type.
        Calls = "CALLS",
        /// Extends or implements a type, or overrides a method.
        Implements = "IMPLEMENTS",
        Describes = "DESCRIBES",
        /// Names a function, type or constant without calling it.
        References = "REFERENCES",
    }
}

named! {
    /// The least certain step on the way to a target. Ordered from most to least certain.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[non_exhaustive]
    pub enum How {
        /// Defined in an enclosing scope, or in the same Go package.
        Scope = "scope",
        /// Named by an import or by a module path.
        Import = "import",
        /// A path in a Markdown link or in front matter.
        Link = "link",
        /// Brought into scope by an import of all names of a module.
        GlobImport = "glob_import",
        /// A member of `self`, `this`, `super` or a Go receiver.
        Receiver = "receiver",
        /// A member of a value whose type is declared.
        DeclaredType = "declared_type",
        /// A member of a value whose type follows from a constructor or from a return type.
        InferredType = "inferred_type",
        /// The only definition of that name in the project.
        UniqueName = "unique_name",
        /// Taken from a compiler's index. It replaces a whole resolution, so its rank is never compared.
        Compiler = "compiler",
    }
}

impl How {
    /// A fixed rank of the evidence, not a measured probability.
    pub fn confidence(self) -> f32 {
        match self {
            Self::Scope | Self::Import | Self::Link | Self::Compiler => 1.0,
            Self::GlobImport | Self::Receiver => 0.95,
            Self::DeclaredType => 0.9,
            Self::InferredType => 0.8,
            Self::UniqueName => 0.5,
        }
    }
}

named! {
    /// Why a call has no known target.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[non_exhaustive]
    pub enum Reason {
        /// A builtin, or something imported from outside the project.
        External = "external",
        /// A method of a value whose type is not known.
        UnknownReceiver = "unknown_receiver",
        /// Several definitions fit.
        Ambiguous = "ambiguous",
        /// A parameter, a variable or a field that holds a function.
        Dynamic = "dynamic",
        /// The module or type is in the project, but has no definition of that name.
        NotFound = "not_found",
    }
}

impl Reason {
    /// Whether the call may reach a symbol of the project, whose callers are then incomplete.
    pub fn may_be_internal(self) -> bool {
        self != Self::External
    }
}
