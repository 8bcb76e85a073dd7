//! The statement that creates a definition.

use super::{ConstraintKind, Definition, DefinitionKind, EntityKind};
use crate::procedures::index_type;
use crate::value::{Map, Value};

pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

impl Definition {
    pub(crate) fn create_statement(&self) -> String {
        let labels = Vec::from_iter(self.labels.iter().map(|it| quoted(it))).join("|");
        let labels = if labels.is_empty() {
            labels
        } else {
            format!(":{labels}")
        };
        let (pattern, variable, entity, lookup) = match self.entity {
            EntityKind::Node => (format!("(n{labels})"), "n", "NODE", "labels(n)"),
            EntityKind::Relationship => {
                (format!("()-[r{labels}]-()"), "r", "RELATIONSHIP", "type(r)")
            }
        };
        let keys = self
            .properties
            .iter()
            .map(|it| format!("{variable}.{}", quoted(it)));
        let keys = Vec::from_iter(keys).join(", ");
        let ending = match (self.constraint_kind(), self.kind) {
            (Some(ConstraintKind::Unique), _) => format!("REQUIRE ({keys}) IS UNIQUE"),
            (Some(ConstraintKind::Key), _) => format!("REQUIRE ({keys}) IS {entity} KEY"),
            (Some(ConstraintKind::Existence), _) => format!("REQUIRE ({keys}) IS NOT NULL"),
            (Some(ConstraintKind::Type), _) => {
                format!(
                    "REQUIRE ({keys}) IS :: {}",
                    self.declared_type().unwrap_or_default()
                )
            }
            (None, DefinitionKind::LookupIndex) => format!("ON EACH {lookup}"),
            (None, DefinitionKind::FullTextIndex) => format!("ON EACH [{keys}]"),
            (None, _) => format!("ON ({keys})"),
        };
        let noun = match self.is_constraint() {
            true => "CONSTRAINT".to_owned(),
            false => format!("{} INDEX", index_type(self.kind)),
        };
        let options = Map::from_iter(self.given_options());
        let options = match options.is_empty() {
            true => String::new(),
            false => format!(" OPTIONS {}", Value::Map(options)),
        };
        format!(
            "CREATE {noun} {} FOR {pattern} {ending}{options}",
            quoted(&self.name)
        )
    }
}
