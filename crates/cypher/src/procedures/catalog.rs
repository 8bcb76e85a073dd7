//! Procedures that describe the graph and the server, and that store vectors.

use super::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::error::{Error, ErrorKind, Result};
use crate::store::NameKind;
use crate::value::{List, Value};

/// The version of Neo4j whose dialect this crate speaks. Clients choose their statements by it.
const DIALECT_VERSION: &str = "5.26.0";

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
            call: |_, _| {
                let versions = vec![Value::from(DIALECT_VERSION)].into();
                Ok(vec![vec!["Engram".into(), versions, "community".into()]])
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
