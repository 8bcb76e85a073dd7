//! Exported records as a table. The columns are known only after the last record, so the records
//! wait in a temporary file.
//!
//! A property gets a column if that reads back exactly: it has a plain name, and one scalar type in
//! all records. The others share the column `properties`, as a JSON object.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write as _};
use std::path::Path;

use engram_types::model::Relation;
use serde::Serialize;
use serde_json::{Map, Value};

use super::header::{Role, Type, folded};
use super::records::Kind;
use super::values::{boolean, is_direction, is_missing, is_number, members};

/// Properties that get a column of their own.
const EXPORTED_COLUMNS_MAX: usize = 512;

pub(super) struct Sheet {
    kind: Kind,
    records: BufWriter<File>,
    /// The keys that the records have.
    keys: BTreeSet<String>,
    /// `None` for a property that gets no column.
    properties: BTreeMap<String, Option<Scalar>>,
    has_further_properties: bool,
    /// It has a parallel relationship.
    pub has_ordinals: bool,
}

#[derive(Clone, Copy)]
struct Scalar {
    of: Type,
    is_evident: bool,
}

pub(super) struct SheetColumn {
    pub name: String,
    pub role: Role,
    pub of: Type,
    /// An import finds the type without being told.
    pub is_evident: bool,
}

impl SheetColumn {
    /// The name of the type in GraphML, Neo4j and Gremlin.
    pub fn java_type(&self) -> &'static str {
        match self.of {
            Type::Text | Type::Json => "string",
            Type::Integer => "long",
            Type::Float => "double",
            Type::Boolean => "boolean",
        }
    }
}

impl Sheet {
    pub fn new(kind: Kind, directory: &Path) -> io::Result<Self> {
        Ok(Self {
            kind,
            records: BufWriter::new(tempfile::tempfile_in(directory)?),
            keys: BTreeSet::new(),
            properties: BTreeMap::new(),
            has_further_properties: false,
            has_ordinals: false,
        })
    }

    pub fn add(&mut self, record: &impl Serialize) -> io::Result<()> {
        // Through text, so that a component keeps its short form instead of being widened.
        let text = serde_json::to_string(record)?;
        let mut fields: Map<String, Value> = serde_json::from_str(&text)?;
        if let Some(Value::Object(properties)) = fields.remove(Role::Properties.key()) {
            properties
                .into_iter()
                .for_each(|(name, value)| self.add_property(name, &value));
        }
        let relation = fields.get(Role::Relation.key()).and_then(Value::as_str);
        self.has_ordinals |= relation.and_then(Relation::position_of).is_some();
        self.keys.extend(fields.into_iter().map(|(key, _)| key));
        writeln!(self.records, "{text}")
    }

    fn add_property(&mut self, name: String, value: &Value) {
        let found = scalar(value);
        let merged = match self.properties.get(&name) {
            Some(known) => known
                .zip(found)
                .filter(|(a, b)| a.of == b.of)
                .map(|(a, b)| Scalar {
                    of: a.of,
                    is_evident: a.is_evident && b.is_evident,
                }),
            None if self.properties.len() == EXPORTED_COLUMNS_MAX => {
                self.has_further_properties = true;
                return;
            }
            None => found.filter(|_| self.is_plain(&name)),
        };
        self.has_further_properties |= merged.is_none();
        self.properties.insert(name, merged);
    }

    fn is_plain(&self, name: &str) -> bool {
        let loose = folded(name);
        let mut roles = Role::of(self.kind).iter().map(|role| folded(role.key()));
        name.starts_with(char::is_alphabetic)
            && !name.ends_with(' ')
            && name
                .chars()
                .all(|it| it.is_alphanumeric() || "_-. ".contains(it))
            && !roles.any(|it| it == loose)
            && !Role::Embedding.synonyms().any(|it| it == loose)
    }

    pub fn columns(&self) -> Vec<SheetColumn> {
        let column = |role: Role| {
            let (of, is_optional) = match role {
                Role::Direction
                | Role::Ordinal
                | Role::Properties
                | Role::Property
                | Role::Skip => return None,
                Role::Weight | Role::Confidence => (Type::Float, false),
                Role::Created | Role::Updated => (Type::Integer, false),
                Role::Expires => (Type::Integer, true),
                Role::Embedding | Role::EmbeddingModel => (Type::Text, true),
                Role::Id
                | Role::Content
                | Role::Labels
                | Role::From
                | Role::To
                | Role::Relation => (Type::Text, false),
            };
            (!is_optional || self.keys.contains(role.key())).then_some((role, of))
        };
        let of_role = |(role, of): (Role, Type)| SheetColumn {
            name: role.key().to_owned(),
            role,
            of,
            is_evident: true,
        };
        let fixed = Role::of(self.kind)
            .iter()
            .copied()
            .filter_map(column)
            .map(of_role);
        let own = self.properties.iter().filter_map(|(name, scalar)| {
            let Scalar { of, is_evident } = (*scalar)?;
            let (name, role) = (name.clone(), Role::Property);
            Some(SheetColumn {
                name,
                role,
                of,
                is_evident,
            })
        });
        let further = self
            .has_further_properties
            .then_some((Role::Properties, Type::Json));
        fixed.chain(own).chain(further.map(of_role)).collect()
    }

    /// A value for each of the [`Self::columns`]; null where the record has none.
    pub fn rows<'a>(
        &'a mut self,
        columns: &'a [SheetColumn],
    ) -> io::Result<impl Iterator<Item = io::Result<Vec<Value>>> + 'a> {
        self.records.rewind()?;
        let lines = BufReader::new(self.records.get_ref()).lines();
        Ok(lines.map(move |line| {
            let mut fields: Map<String, Value> = serde_json::from_str(&line?)?;
            let mut properties = match fields.remove(Role::Properties.key()) {
                Some(Value::Object(properties)) => properties,
                _ => Map::new(),
            };
            let value = |column: &SheetColumn| match column.role {
                Role::Property => properties.remove(&column.name),
                Role::Properties if properties.is_empty() => None,
                Role::Properties => Some(std::mem::take(&mut properties).into()),
                _ => fields.remove(&column.name),
            };
            Ok(columns
                .iter()
                .map(value)
                .map(Option::unwrap_or_default)
                .collect())
        }))
    }
}

fn scalar(value: &Value) -> Option<Scalar> {
    let is_unusual = |it: char| it.is_control() && !"\t\n\r".contains(it);
    let (of, is_evident) = match value {
        Value::Bool(_) => (Type::Boolean, true),
        Value::Number(number) if number.is_i64() => (Type::Integer, true),
        Value::Number(number) if number.is_f64() => (Type::Float, true),
        Value::String(text) if is_direction(text) => return None,
        Value::String(text) if !text.trim().is_empty() && !text.contains(is_unusual) => {
            let looks_typed = is_number(text)
                || is_missing(text)
                || boolean(text).is_some()
                || text.starts_with(['[', '{']);
            (Type::Text, !looks_typed)
        }
        _ => return None,
    };
    Some(Scalar { of, is_evident })
}

/// `a;b`, or a JSON list if that would not read back.
pub(super) fn labels_text(labels: Vec<Value>) -> String {
    let texts: Vec<&str> = labels.iter().filter_map(Value::as_str).collect();
    let joined = texts.join(";");
    match members(&joined) == texts && !joined.starts_with(['[', ':']) {
        true => joined,
        false => Value::Array(labels).to_string(),
    }
}
