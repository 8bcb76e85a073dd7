//! Copies indexes and constraints. Their statements are built from the documented columns of `SHOW`, because a
//! `createStatement` may name providers that only its server has.

use engram_client::{ErrorKind, SpaceClient};
use engram_cypher::{Map, Value};
use serde::Serialize;

use super::database::Database;
use crate::Error;

#[derive(Debug, Serialize)]
pub struct Definition {
    pub name: String,
    pub is_constraint: bool,
    pub statement: Option<String>,
    /// Why it was not copied.
    pub error: Option<String>,
}

pub fn quoted(name: &str) -> String {
    // Neo4j reads this escape as a backtick, even inside a name.
    format!("`{}`", name.replace("\\u0060", "`").replace('`', "``"))
}

/// The constraints, and then the indexes that do not belong to one.
pub async fn read(database: &mut Database) -> Result<Vec<Definition>, Error> {
    let mut definitions = Vec::new();
    for (listing, is_constraint) in [
        (database.product.constraints, true),
        (database.product.indexes, false),
    ] {
        let definition = |name: &str, statement: Result<String, String>| Definition {
            name: name.to_owned(),
            is_constraint,
            statement: statement.clone().ok(),
            error: statement.err(),
        };
        let rows = match database.rows(listing).await {
            // A user may be allowed to read the data alone.
            Err(Error::Refused { message, .. }) => {
                definitions.push(definition("*", Err(message)));
                continue;
            }
            rows => rows?,
        };
        for row in rows.into_iter().map(database.product.definition) {
            let row = &row;
            let (name, kind) = (text(row, "name"), text(row, "type"));
            let statement = match is_constraint {
                true => constraint(row),
                // Engram finds labels and types without being asked.
                false if kind == "LOOKUP" || !text(row, "owningConstraint").is_empty() => continue,
                false => index(row),
            };
            let unknown = || format!("Engram has nothing like its type {kind}");
            definitions.push(definition(name, statement.ok_or_else(unknown)));
        }
    }
    Ok(definitions)
}

/// Notes the error of each definition that the space refuses.
pub async fn create(definitions: &mut [Definition], space: &SpaceClient) -> Result<(), Error> {
    for definition in definitions {
        let Some(statement) = &definition.statement else {
            continue;
        };
        match Box::pin(space.query(statement.as_str())).await {
            Ok(_) => {}
            Err(error)
                if matches!(
                    error.kind,
                    ErrorKind::Unavailable | ErrorKind::DeadlineExceeded
                ) =>
            {
                return Err(error.into());
            }
            Err(error) => definition.error = Some(error.message),
        }
    }
    Ok(())
}

fn text<'a>(row: &'a Map, column: &str) -> &'a str {
    row.get(column).and_then(Value::as_str).unwrap_or_default()
}

/// The pattern after `FOR`, and the list of properties.
fn subject(row: &Map) -> Option<(String, String)> {
    let names = |column: &str, prefix: &str| -> Option<Vec<String>> {
        let names = row.get(column)?.as_list()?.iter();
        names
            .map(|it| Some(format!("{prefix}{}", quoted(it.as_str()?))))
            .collect()
    };
    let labels = names("labelsOrTypes", "")?.join("|");
    let pattern = match text(row, "entityType") {
        "NODE" => format!("(e:{labels})"),
        "RELATIONSHIP" => format!("()-[e:{labels}]-()"),
        _ => return None,
    };
    Some((pattern, names("properties", "e.")?.join(", ")))
}

fn constraint(row: &Map) -> Option<String> {
    let ((pattern, properties), kind) = (subject(row)?, text(row, "type"));
    let is_type = |it: &&str| {
        !it.is_empty()
            && it
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || " <>|".contains(it))
    };
    let requirement = match kind {
        "NODE_KEY" => format!("({properties}) IS NODE KEY"),
        "RELATIONSHIP_KEY" => format!("({properties}) IS RELATIONSHIP KEY"),
        _ if kind.ends_with("UNIQUENESS") => format!("({properties}) IS UNIQUE"),
        _ if kind.ends_with("_PROPERTY_EXISTENCE") => format!("{properties} IS NOT NULL"),
        _ if kind.ends_with("_PROPERTY_TYPE") => {
            format!(
                "{properties} IS :: {}",
                Some(text(row, "propertyType")).filter(is_type)?
            )
        }
        _ => return None,
    };
    let name = quoted(text(row, "name"));
    Some(format!(
        "CREATE CONSTRAINT {name} IF NOT EXISTS FOR {pattern} REQUIRE {requirement}"
    ))
}

fn index(row: &Map) -> Option<String> {
    let ((pattern, properties), kind) = (subject(row)?, text(row, "type"));
    let on = match kind {
        "RANGE" | "TEXT" | "POINT" | "VECTOR" => format!("({properties})"),
        "FULLTEXT" => format!("EACH [{properties}]"),
        _ => return None,
    };
    let config = row
        .get("options")
        .and_then(|it| it.as_map()?.get("indexConfig")?.as_map());
    let settings = config.into_iter().flatten().filter(|it| !it.1.is_null());
    let settings =
        Vec::from_iter(settings.map(|(key, it)| format!("{}: {}", quoted(key), literal(it))));
    let options = match settings.is_empty() {
        true => String::new(),
        false => format!(" OPTIONS {{indexConfig: {{{}}}}}", settings.join(", ")),
    };
    let name = quoted(text(row, "name"));
    Some(format!(
        "CREATE {kind} INDEX {name} IF NOT EXISTS FOR {pattern} ON {on}{options}"
    ))
}

/// Settings are strings, numbers, booleans and lists of numbers, which Cypher writes as JSON does.
fn literal(value: &Value) -> String {
    crate::formats::stored_json(value).to_string()
}

#[cfg(test)]
mod tests {
    use super::super::connection::map;
    use super::*;

    fn row(kind: &str, entity: &str, more: (&str, Value)) -> Map {
        map([
            ("name", "a`b".into()),
            ("type", kind.into()),
            ("entityType", entity.into()),
            ("labelsOrTypes", vec![Value::from("L 1")].into()),
            ("properties", vec![Value::from("p")].into()),
            more,
        ])
    }

    #[test]
    fn each_documented_type_of_constraint_gets_its_statement() {
        let of_type = || ("propertyType", Value::from("LIST<STRING NOT NULL> | DATE"));
        for (kind, entity, expected) in [
            ("UNIQUENESS", "NODE", "(e:`L 1`) REQUIRE (e.`p`) IS UNIQUE"),
            (
                "RELATIONSHIP_PROPERTY_UNIQUENESS",
                "RELATIONSHIP",
                "()-[e:`L 1`]-() REQUIRE (e.`p`) IS UNIQUE",
            ),
            ("NODE_KEY", "NODE", "(e:`L 1`) REQUIRE (e.`p`) IS NODE KEY"),
            (
                "RELATIONSHIP_KEY",
                "RELATIONSHIP",
                "()-[e:`L 1`]-() REQUIRE (e.`p`) IS RELATIONSHIP KEY",
            ),
            (
                "NODE_PROPERTY_EXISTENCE",
                "NODE",
                "(e:`L 1`) REQUIRE e.`p` IS NOT NULL",
            ),
            (
                "NODE_PROPERTY_TYPE",
                "NODE",
                "(e:`L 1`) REQUIRE e.`p` IS :: LIST<STRING NOT NULL> | DATE",
            ),
        ] {
            let expected = format!("CREATE CONSTRAINT `a``b` IF NOT EXISTS FOR {expected}");
            assert_eq!(constraint(&row(kind, entity, of_type())), Some(expected));
        }
        assert_eq!(
            constraint(&row("NODE_LABEL_EXISTENCE", "NODE", of_type())),
            None
        );
        let no_type = ("propertyType", Value::from("STRING OPTIONS {}"));
        assert_eq!(
            constraint(&row("NODE_PROPERTY_TYPE", "NODE", no_type)),
            None
        );
    }

    #[test]
    fn an_index_keeps_its_settings_but_not_its_provider() {
        let config = map([("spatial.cartesian.min", vec![Value::from(-1.5)].into())]);
        let options = map([
            ("indexProvider", "point-1.0".into()),
            ("indexConfig", config.into()),
        ]);
        let expected = "CREATE POINT INDEX `a``b` IF NOT EXISTS FOR (e:`L 1`) ON (e.`p`) \
                        OPTIONS {indexConfig: {`spatial.cartesian.min`: [-1.5]}}";
        assert_eq!(
            index(&row("POINT", "NODE", ("options", options.into()))).unwrap(),
            expected
        );
    }
}
