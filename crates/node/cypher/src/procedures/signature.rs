//! What a procedure takes and yields.

use crate::value::{Types, Value};

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Signature {
    /// With its namespace, as in `db.labels`.
    pub name: String,
    pub description: String,
    pub inputs: Vec<Field>,
    /// A procedure without outputs passes each incoming row on once.
    pub outputs: Vec<Field>,
    pub writes: bool,
}

/// An argument or a column. Each may be null.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Field {
    pub name: String,
    pub kind: FieldType,
    /// The value of an argument that is left out.
    pub default: Option<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldType {
    Any,
    Boolean,
    Integer,
    /// An integer argument is converted.
    Float,
    Number,
    String,
    List,
    Map,
    Node,
    Relationship,
    Path,
}

impl Signature {
    /// A procedure that only reads, and has no inputs or outputs yet.
    pub fn new(name: &str, description: &str) -> Self {
        Self {
            name: name.to_owned(),
            description: description.to_owned(),
            inputs: Vec::new(),
            outputs: Vec::new(),
            writes: false,
        }
    }

    pub fn input(mut self, name: &str, kind: FieldType) -> Self {
        self.inputs.push(Field::new(name, kind, None));
        self
    }

    /// Optional inputs come after the required ones.
    pub fn optional_input(mut self, name: &str, kind: FieldType, default: Value) -> Self {
        self.inputs.push(Field::new(name, kind, Some(default)));
        self
    }

    pub fn output(mut self, name: &str, kind: FieldType) -> Self {
        self.outputs.push(Field::new(name, kind, None));
        self
    }

    pub fn writing(mut self) -> Self {
        self.writes = true;
        self
    }
}

impl Field {
    fn new(name: &str, kind: FieldType, default: Option<Value>) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            default,
        }
    }
}

impl FieldType {
    /// The types that an argument may have before it is converted.
    pub(crate) fn types(self) -> Types {
        match self {
            Self::Any => Types::ANY,
            Self::Boolean => Types::BOOLEAN,
            Self::Integer => Types::INTEGER,
            Self::Float | Self::Number => Types::NUMBER,
            Self::String => Types::STRING,
            Self::List => Types::LIST,
            Self::Map => Types::MAP,
            Self::Node => Types::NODE,
            Self::Relationship => Types::RELATIONSHIP,
            Self::Path => Types::PATH,
        }
    }

    /// The name of the type in Cypher.
    pub fn name(self) -> &'static str {
        match self {
            Self::Any => "ANY",
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Float => "FLOAT",
            Self::Number => "NUMBER",
            Self::String => "STRING",
            Self::List => "LIST",
            Self::Map => "MAP",
            Self::Node => "NODE",
            Self::Relationship => "RELATIONSHIP",
            Self::Path => "PATH",
        }
    }
}
