//! Procedures that describe the graph and the server, and that store vectors.

use super::{BuiltIn, Context, FieldType, Rows, Signature, listing_rows};
use crate::error::{Error, ErrorKind, Result, invalid};
use crate::schema::{Definition, DefinitionKind, EntityKind};
use crate::store::NameKind;
use crate::syntax::ast::Listing;
use crate::value::{List, Map, Value};

/// The version of Neo4j whose dialect this crate speaks. Clients choose their statements by it.
pub(crate) const DIALECT_VERSION: &str = "5.26.0";

const KERNEL: &str = "Neo4j Kernel";

const INDEX_COLUMNS: [&str; 8] = [
    "id",
    "name",
    "state",
    "populationPercent",
    "type",
    "entityType",
    "labelsOrTypes",
    "properties",
];

pub(super) fn procedures() -> Vec<BuiltIn> {
    let listing = |name, description, column| {
        Signature::new(name, description).output(column, FieldType::String)
    };
    let vector_setter = |name, entity, kind| {
        Signature::new(
            name,
            "Stores a list of numbers as a packed vector of 32-bit floats.",
        )
        .input(entity, kind)
        .input("key", FieldType::String)
        .input("vector", FieldType::List)
        .writing()
    };
    vec![
        BuiltIn {
            signature: listing("db.labels", "Lists the labels in use.", "label"),
            call: |_, context| names(context, NameKind::Label),
        },
        BuiltIn {
            signature: listing(
                "db.relationshipTypes",
                "Lists the relationship types in use.",
                "relationshipType",
            ),
            call: |_, context| names(context, NameKind::RelationshipType),
        },
        BuiltIn {
            signature: listing(
                "db.propertyKeys",
                "Lists the property keys in use.",
                "propertyKey",
            ),
            call: |_, context| names(context, NameKind::PropertyKey),
        },
        BuiltIn {
            signature: listing("dbms.components", "Names the dialect of Cypher.", "name")
                .output("versions", FieldType::List)
                .output("edition", FieldType::String),
            call: |_, context| {
                // Health checks select the row by Neo4j's name. Other clients, and programs for 0.3, expect a single row.
                let is_sought = context.caller.text.contains(KERNEL);
                let row = |name: &str| {
                    vec![
                        name.into(),
                        vec![Value::from(DIALECT_VERSION)].into(),
                        "community".into(),
                    ]
                };
                Ok(["Engram"]
                    .into_iter()
                    .chain(is_sought.then_some(KERNEL))
                    .map(row)
                    .collect())
            },
        },
        BuiltIn {
            signature: Signature::new("db.ping", "Succeeds if the database answers.")
                .output("success", FieldType::Boolean),
            call: |_, _| Ok(vec![vec![true.into()]]),
        },
        BuiltIn {
            signature: Signature::new(
                "db.resampleIndex",
                "Does nothing, since Engram keeps its statistics current.",
            )
            .input("indexName", FieldType::String),
            call: |_, _| Ok(Rows::new()),
        },
        BuiltIn {
            signature: listing("db.info", "Names the database.", "id")
                .output("name", FieldType::String)
                .output("creationDate", FieldType::String),
            call: |_, context| {
                let name = Value::from(context.caller.options.environment.map(|it| it.database()));
                Ok(vec![vec![name.clone(), name, Value::Null]])
            },
        },
        BuiltIn {
            signature: listing(
                "dbms.showCurrentUser",
                "Names the caller and its role.",
                "username",
            )
            .output("roles", FieldType::List)
            .output("flags", FieldType::List),
            call: |_, context| listed(Listing::CurrentUser, &["user", "roles", "flags"], context),
        },
        BuiltIn {
            signature: INDEX_COLUMNS.iter().fold(
                Signature::new(
                    "db.indexes",
                    "`SHOW INDEXES`, as clients of Neo4j 4 ask for it.",
                ),
                |it, name| it.output(name, FieldType::Any),
            ),
            call: |_, context| listed(Listing::Indexes(None), &INDEX_COLUMNS, context),
        },
        BuiltIn {
            signature: Signature::new(
                "db.index.vector.createNodeIndex",
                "The older form of `CREATE VECTOR INDEX`.",
            )
            .input("indexName", FieldType::String)
            .input("label", FieldType::String)
            .input("propertyKey", FieldType::String)
            .input("vectorDimension", FieldType::Integer)
            .input("vectorSimilarityFunction", FieldType::String)
            .writing(),
            call: create_vector_index,
        },
        BuiltIn {
            signature: vector_setter("db.create.setVectorProperty", "node", FieldType::Node)
                .output("node", FieldType::Node),
            call: |arguments, context| {
                set_vector(arguments, context).map(|_| vec![vec![arguments[0].clone()]])
            },
        },
        BuiltIn {
            signature: vector_setter("db.create.setNodeVectorProperty", "node", FieldType::Node),
            call: set_vector,
        },
        BuiltIn {
            signature: vector_setter(
                "db.create.setRelationshipVectorProperty",
                "relationship",
                FieldType::Relationship,
            ),
            call: set_vector,
        },
    ]
}

fn names(context: &Context<'_, '_>, kind: NameKind) -> Result<Rows> {
    let tokens = context.names_in_use(kind)?.into_iter();
    let mut names: Vec<_> = tokens
        .map(|it| context.graph().name(it))
        .collect::<Result<_>>()?;
    names.sort();
    Ok(names.into_iter().map(|it| vec![it.into()]).collect())
}

fn listed(listing: Listing, columns: &[&str], context: &Context<'_, '_>) -> Result<Rows> {
    let rows = listing_rows(listing, context.graph(), &[], context.caller.options)?;
    let row = |it: &Map| {
        Vec::from_iter(
            columns
                .iter()
                .map(|name| it.get(name).cloned().unwrap_or_default()),
        )
    };
    Ok(rows.iter().map(row).collect())
}

fn create_vector_index(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let [
        Value::String(name),
        Value::String(label),
        Value::String(key),
        dimension,
        similarity,
    ] = arguments
    else {
        return Err(invalid("expected a name, a label and a key, not null"));
    };
    let mut new = Definition::new(
        name.clone(),
        DefinitionKind::VectorIndex,
        EntityKind::Node,
        vec![label.clone()],
        vec![key.clone()],
    );
    let config = Map::from_iter([
        ("vector.dimensions", dimension.clone()),
        ("vector.similarity_function", similarity.clone()),
    ]);
    new.options.insert("indexConfig".into(), config.into());
    context
        .writer()?
        .define_if_free(new, (true, false))
        .map(|()| Rows::new())
}

fn set_vector(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let invalid = || {
        let message = "expected a node or a relationship, a key, and a list of finite numbers";
        Error::new(ErrorKind::Argument, "InvalidArgumentValue", message)
    };
    let [entity, Value::String(key), Value::List(items)] = arguments else {
        return Err(invalid());
    };
    let rounded = |it: &Value| Some(f64::from(it.as_number()? as f32)).filter(|it| it.is_finite());
    let floats: Option<_> = items.iter().map(rounded).collect();
    let vector = List::packed(floats.ok_or_else(invalid)?).into();
    context.set_property(entity, context.graph().token(key)?, vector)?;
    Ok(Rows::new())
}
