//! The columns and rows of `SHOW`. Their names are those that Neo4j's clients ask for.

use std::sync::Arc;

use super::{Field, Signature, built_ins};
use crate::error::{Error, ErrorKind, Result};
use crate::functions::{self, Function};
use crate::options::{Databases, Options};
use crate::schema::{ConstraintKind, Definition, DefinitionKind, EntityKind};
use crate::store::Store;
use crate::syntax::ast::Listing;
use crate::value::{Map, Value};

/// Without `all_columns`, only those that appear without a `YIELD`.
pub(crate) fn listing_columns(listing: Listing, all_columns: bool) -> &'static [&'static str] {
    #[rustfmt::skip]
    let (columns, optional): (&[&str], usize) = match listing {
        Listing::Indexes(_) => (
            &["id", "name", "state", "populationPercent", "type", "entityType", "labelsOrTypes", "properties",
              "indexProvider", "owningConstraint", "lastRead", "readCount", "trackedSince", "options",
              "failureMessage", "createStatement"],
            4,
        ),
        Listing::Constraints => (
            &["id", "name", "type", "entityType", "labelsOrTypes", "properties", "ownedIndex", "propertyType",
              "options", "createStatement"],
            2,
        ),
        Listing::Procedures => (
            &["name", "description", "mode", "worksOnSystem", "signature", "argumentDescription", "returnDescription",
              "admin", "rolesExecution", "rolesBoostedExecution", "isDeprecated", "deprecatedBy", "option"],
            9,
        ),
        Listing::Functions => (
            &["name", "category", "description", "isBuiltIn", "signature", "aggregating", "argumentDescription",
              "returnDescription", "rolesExecution", "rolesBoostedExecution", "isDeprecated", "deprecatedBy"],
            8,
        ),
        Listing::Databases => (
            &["name", "type", "access", "currentStatus", "default", "home", "aliases", "address", "role", "writer",
              "requestedStatus", "statusMessage", "constituents", "databaseID", "serverID", "store", "options"],
            4,
        ),
        Listing::Settings => (
            &["name", "value", "isDynamic", "defaultValue", "description", "startupValue", "isExplicitlySet",
              "validValues", "isDeprecated"],
            4,
        ),
        Listing::CurrentUser => (&["user", "roles", "passwordChangeRequired", "suspended", "home"], 0),
    };
    &columns[..columns.len() - if all_columns { 0 } else { optional }]
}

/// One map for each row, in order of names. A column that a map lacks is null.
pub(crate) fn listing_rows(
    listing: Listing,
    graph: &dyn Store,
    supplied: &[Signature],
    options: &Options<'_>,
) -> Result<Vec<Map>> {
    let mut rows: Vec<Map> = match listing {
        Listing::Indexes(kind) => {
            let is_listed = |it: &Definition| {
                it.is_index() && kind.is_none_or(|kind| index_type(it.kind) == index_type(kind))
            };
            definitions(graph, is_listed, index_columns)?
        }
        Listing::Constraints => definitions(graph, Definition::is_constraint, constraint_columns)?,
        Listing::Procedures => {
            let own = built_ins().iter().map(|it| &it.signature);
            let own = own.filter(|it| supplied.iter().all(|other| other.name != it.name));
            own.chain(supplied).map(procedure_row).collect()
        }
        Listing::Functions => {
            let groups = functions::groups();
            groups
                .flat_map(|(category, all)| all.iter().map(move |it| function_row(category, it)))
                .collect()
        }
        Listing::Databases => {
            let databases = required_databases(options.databases)?;
            let current = databases.current();
            databases
                .names()?
                .iter()
                .map(|it| database_row(it, *it == current))
                .collect()
        }
        Listing::Settings => options
            .environment
            .iter()
            .flat_map(|it| it.settings())
            .map(setting_row)
            .collect(),
        Listing::CurrentUser => Vec::from_iter(options.environment.map(|it| user_row(it.user()))),
    };
    rows.sort_by(|a, b| {
        a.get("name")
            .and_then(Value::as_str)
            .cmp(&b.get("name").and_then(Value::as_str))
    });
    Ok(rows)
}

pub(crate) fn required_databases(databases: Option<&dyn Databases>) -> Result<&dyn Databases> {
    databases.ok_or_else(|| {
        let message = "databases cannot be listed, created or dropped from here";
        Error::new(ErrorKind::Semantic, "Unsupported", message)
    })
}

/// A constraint is also listed as the range index that serves it.
pub(crate) fn index_type(kind: DefinitionKind) -> &'static str {
    match kind {
        DefinitionKind::RangeIndex | DefinitionKind::UniqueConstraint => "RANGE",
        DefinitionKind::TextIndex => "TEXT",
        DefinitionKind::PointIndex => "POINT",
        DefinitionKind::LookupIndex => "LOOKUP",
        DefinitionKind::FullTextIndex => "FULLTEXT",
        DefinitionKind::VectorIndex => "VECTOR",
        DefinitionKind::ExistenceConstraint
        | DefinitionKind::TypeConstraint
        | DefinitionKind::GraphProjection => "NONE",
    }
}

pub(crate) fn constraint_type(kind: ConstraintKind, entity: EntityKind) -> &'static str {
    let (on_nodes, on_relationships) = match kind {
        ConstraintKind::Unique => ("UNIQUENESS", "RELATIONSHIP_UNIQUENESS"),
        ConstraintKind::Key => ("NODE_KEY", "RELATIONSHIP_KEY"),
        ConstraintKind::Existence => ("NODE_PROPERTY_EXISTENCE", "RELATIONSHIP_PROPERTY_EXISTENCE"),
        ConstraintKind::Type => ("NODE_PROPERTY_TYPE", "RELATIONSHIP_PROPERTY_TYPE"),
    };
    match entity {
        EntityKind::Node => on_nodes,
        EntityKind::Relationship => on_relationships,
    }
}

fn no_items() -> Value {
    Value::List(Default::default())
}

type Columns = Vec<(&'static str, Value)>;

fn definitions(
    graph: &dyn Store,
    is_listed: impl Fn(&Definition) -> bool,
    own_columns: fn(&Definition) -> Columns,
) -> Result<Vec<Map>> {
    let schema = graph.usable_schema()?;
    let names = |names: &[Arc<str>]| Value::List(names.iter().cloned().collect());
    let listed = schema.iter().zip(1_i64..).filter(|it| is_listed(it.0));
    let rows = listed.map(|(definition, id)| {
        let entity = match definition.entity {
            EntityKind::Node => "NODE",
            EntityKind::Relationship => "RELATIONSHIP",
        };
        let shared = [
            ("id", id.into()),
            ("name", definition.name.clone().into()),
            ("entityType", entity.into()),
            ("labelsOrTypes", names(&definition.labels)),
            ("properties", names(&definition.properties)),
            ("options", definition.shown_options().into()),
            ("createStatement", definition.create_statement().into()),
        ];
        shared.into_iter().chain(own_columns(definition)).collect()
    });
    Ok(rows.collect())
}

fn index_columns(definition: &Definition) -> Columns {
    let owner = definition.is_constraint().then(|| definition.name.clone());
    vec![
        ("state", "ONLINE".into()),
        ("populationPercent", 100.0.into()),
        ("type", index_type(definition.kind).into()),
        ("indexProvider", "engram".into()),
        ("owningConstraint", owner.into()),
        ("failureMessage", "".into()),
    ]
}

fn constraint_columns(definition: &Definition) -> Columns {
    let kind = definition
        .constraint_kind()
        .map(|it| constraint_type(it, definition.entity));
    vec![
        ("type", kind.into()),
        (
            "ownedIndex",
            definition
                .is_unique()
                .then(|| definition.name.clone())
                .into(),
        ),
        ("propertyType", definition.declared_type().into()),
    ]
}

fn procedure_row(signature: &Signature) -> Map {
    let fields = |fields: &[Field]| {
        let fields = fields.iter().map(|it| match &it.default {
            Some(default) => format!("{} = {default} :: {}", it.name, it.kind.name()),
            None => format!("{} :: {}", it.name, it.kind.name()),
        });
        Vec::from_iter(fields).join(", ")
    };
    let described = |fields: &[Field]| {
        let field = |it: &Field| {
            Map::from_iter([
                ("name", it.name.as_str().into()),
                ("type", Value::from(it.kind.name())),
            ])
        };
        Value::List(fields.iter().map(field).collect())
    };
    let text = format!(
        "{}({}) :: ({})",
        signature.name,
        fields(&signature.inputs),
        fields(&signature.outputs)
    );
    Map::from_iter([
        ("name", signature.name.as_str().into()),
        ("description", signature.description.as_str().into()),
        (
            "mode",
            if signature.writes { "WRITE" } else { "READ" }.into(),
        ),
        ("signature", text.into()),
        ("argumentDescription", described(&signature.inputs)),
        ("returnDescription", described(&signature.outputs)),
        ("worksOnSystem", false.into()),
        ("admin", false.into()),
        ("isDeprecated", false.into()),
    ])
}

fn function_row(category: &str, function: &Function) -> Map {
    Map::from_iter([
        ("name", function.name.into()),
        ("category", category.into()),
        ("description", function.description.into()),
        ("signature", function.signature().into()),
        ("aggregating", function.is_aggregate().into()),
        ("isBuiltIn", (!function.is_of_library()).into()),
        ("isDeprecated", false.into()),
    ])
}

fn database_row(name: &str, is_current: bool) -> Map {
    Map::from_iter([
        ("name", name.into()),
        ("type", "standard".into()),
        ("access", "read-write".into()),
        ("currentStatus", "online".into()),
        ("default", is_current.into()),
        ("home", is_current.into()),
        ("aliases", no_items()),
        ("role", "primary".into()),
        ("writer", true.into()),
        ("requestedStatus", "online".into()),
        ("statusMessage", "".into()),
        ("constituents", no_items()),
    ])
}

fn setting_row((name, value, description): (&str, Value, &str)) -> Map {
    let value = Value::from(
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned),
    );
    Map::from_iter([
        ("name", name.into()),
        ("value", value.clone()),
        ("startupValue", value),
        ("isDynamic", false.into()),
        ("isDeprecated", false.into()),
        ("description", description.into()),
    ])
}

fn user_row((name, role): (String, String)) -> Map {
    Map::from_iter([
        ("user", name.into()),
        ("roles", vec![Value::from(role)].into()),
        ("flags", no_items()),
        ("passwordChangeRequired", false.into()),
        ("suspended", false.into()),
    ])
}
