//! The kinds of definition that the code graph stores.

use serde::{Deserialize, Serialize};

use crate::schema::named::named;

named! {
    /// What a symbol defines.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[non_exhaustive]
    pub enum SymbolKind {
        Function = "function",
        Method = "method",
        Class = "class",
        Struct = "struct",
        Enum = "enum",
        /// An interface or a trait.
        Interface = "interface",
        /// A type alias, or a named type of Go.
        Type = "type",
        /// An inline module or a namespace.
        Module = "module",
        Constant = "constant",
        Variable = "variable",
        Macro = "macro",
    }
}
