//! The kinds of definition that the code graph stores.

use serde::{Deserialize, Serialize};

/// What a symbol defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SymbolKind {
    Function,
    Method,
    Class,
    Struct,
    Enum,
    /// An interface or a trait.
    Interface,
    /// A type alias, or a named type of Go.
    Type,
    /// An inline module or a namespace.
    Module,
    Constant,
    Variable,
    Macro,
}

impl SymbolKind {
    /// A stable name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Function => "function",
            Self::Method => "method",
            Self::Class => "class",
            Self::Struct => "struct",
            Self::Enum => "enum",
            Self::Interface => "interface",
            Self::Type => "type",
            Self::Module => "module",
            Self::Constant => "constant",
            Self::Variable => "variable",
            Self::Macro => "macro",
        }
    }
}
