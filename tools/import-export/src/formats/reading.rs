//! How a file was understood, for `--dry-run` and warnings.

use serde::Serialize;

use super::records::Kind;
use super::table::Layout;

#[derive(Debug, Serialize)]
pub struct Reading {
    pub file: String,
    pub format: String,
    pub kind: Kind,
    /// The label of all its memories, or the relation of associations that name none.
    pub name: Option<String>,
    pub columns: Vec<ColumnUse>,
    pub warnings: Vec<String>,
    #[serde(skip)]
    pub(super) ends: Ends,
    /// Neither the file nor the command line names a relation.
    #[serde(skip)]
    pub lacks_relation: bool,
    /// The columns of `--column` that it has.
    #[serde(skip)]
    pub(super) chosen: Vec<String>,
    /// `None` for JSON.
    #[serde(skip)]
    pub(super) layout: Option<Layout>,
}

#[derive(Debug, Serialize)]
pub struct ColumnUse {
    pub column: String,
    #[serde(rename = "use")]
    pub used_as: String,
}

/// Where the memories that a file's associations join come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ends {
    /// The format has records for them.
    Listed,
    /// They are created if the import has no memories.
    Either,
    Implied,
}

impl Reading {
    pub fn new(file: &str, format: &str, kind: Kind) -> Self {
        Self {
            file: file.to_owned(),
            format: format.to_owned(),
            kind,
            name: None,
            columns: Vec::new(),
            warnings: Vec::new(),
            ends: Ends::Listed,
            lacks_relation: false,
            chosen: Vec::new(),
            layout: None,
        }
    }

    /// Whether its records are rows, and not JSON.
    pub fn is_table(&self) -> bool {
        self.layout.is_some()
    }

    /// Whether it is an edge list, in an import with or without files of memories.
    pub(crate) fn is_edge_list(&self, has_memories: bool) -> bool {
        match self.ends {
            Ends::Listed => false,
            Ends::Either => !has_memories,
            Ends::Implied => true,
        }
    }
}
