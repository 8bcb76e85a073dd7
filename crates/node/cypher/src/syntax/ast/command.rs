//! Statements that change the schema or the set of databases.

use super::{Expr, Span};
use crate::schema::{DefinitionKind, EntityKind};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Command {
    pub kind: CommandKind,
    pub span: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CommandKind {
    CreateIndex {
        kind: DefinitionKind,
        definition: Definition,
    },
    DropIndex {
        name: ObjectName,
        if_exists: bool,
    },
    CreateConstraint(Definition, Requirement),
    DropConstraint {
        name: ObjectName,
        if_exists: bool,
    },
    CreateDatabase {
        name: ObjectName,
        if_not_exists: bool,
        or_replace: bool,
    },
    DropDatabase {
        name: ObjectName,
        if_exists: bool,
    },
}

/// What a constraint demands of its properties.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Requirement {
    Unique,
    Key,
    NotNull,
    /// The allowed types, in their stored form.
    Typed(String),
}

/// What an index or a constraint covers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Definition {
    pub name: Option<ObjectName>,
    pub if_not_exists: bool,
    pub entity: EntityKind,
    /// Labels or relationship types. Only a full-text index has more than one.
    pub labels: Vec<String>,
    pub properties: Vec<String>,
    /// A map or a parameter.
    pub options: Option<Expr>,
}

/// The name of an index, a constraint or a database.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ObjectName {
    Literal(String),
    Parameter(String),
}
