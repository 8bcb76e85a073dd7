//! Functions of nodes, relationships and paths.

use super::call::length;
use super::{Call, Function, Kind, Parameter, function, required, scalar};
use crate::value::{List, Path, Types};
use crate::{Result, Value};

/// A function that reads an entity from the graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GraphFunction {
    Id,
    ElementId,
    Labels,
    Type,
    StartNode,
    EndNode,
    Keys,
    Properties,
}

impl GraphFunction {
    pub(super) fn without_graph(self, call: &Call) -> Result<Value> {
        match (self, call.value(0)) {
            (Self::Keys, Value::Map(map)) => Ok(map.keys().cloned().collect::<List>().into()),
            (Self::Properties, map @ Value::Map(_)) => Ok(map.clone()),
            _ => Err(call.invalid("the graph cannot be read here")),
        }
    }
}

const fn graph(
    name: &'static str,
    parameters: &'static [Parameter],
    result: Types,
    description: &'static str,
    kind: GraphFunction,
) -> Function {
    function(name, parameters, result, description, Kind::Graph(kind))
}

const ENTITY: &[Parameter] = &[required("entity", Types::ENTITY)];
const ENTITY_OR_MAP: &[Parameter] = &[required("value", Types::ENTITY.or(Types::MAP))];
const NODE: &[Parameter] = &[required("node", Types::NODE)];
const RELATIONSHIP: &[Parameter] = &[required("relationship", Types::RELATIONSHIP)];
const PATH: &[Parameter] = &[required("path", Types::PATH)];

pub(super) const FUNCTIONS: &[Function] = &[
    graph(
        "elementId",
        ENTITY,
        Types::STRING,
        "The id of a memory, or the key of an association.",
        GraphFunction::ElementId,
    ),
    graph(
        "endNode",
        RELATIONSHIP,
        Types::NODE,
        "The node at which a relationship ends.",
        GraphFunction::EndNode,
    ),
    graph(
        "id",
        ENTITY,
        Types::INTEGER,
        "An integer that identifies a node or a relationship.",
        GraphFunction::Id,
    ),
    graph(
        "keys",
        ENTITY_OR_MAP,
        Types::LIST,
        "The names of the properties, or the keys of a map.",
        GraphFunction::Keys,
    ),
    graph(
        "labels",
        NODE,
        Types::LIST,
        "The labels of a node.",
        GraphFunction::Labels,
    ),
    scalar(
        "length",
        PATH,
        Types::INTEGER,
        "The number of relationships in a path.",
        |call| length(path(call).relationships.len()),
    ),
    scalar("nodes", PATH, Types::LIST, "The nodes of a path.", |call| {
        Ok(path(call).nodes.iter().copied().collect::<List>().into())
    }),
    graph(
        "properties",
        ENTITY_OR_MAP,
        Types::MAP,
        "The properties as a map.",
        GraphFunction::Properties,
    ),
    scalar(
        "relationships",
        PATH,
        Types::LIST,
        "The relationships of a path.",
        |call| {
            Ok(path(call)
                .relationships
                .iter()
                .copied()
                .collect::<List>()
                .into())
        },
    ),
    graph(
        "startNode",
        RELATIONSHIP,
        Types::NODE,
        "The node at which a relationship starts.",
        GraphFunction::StartNode,
    ),
    graph(
        "type",
        RELATIONSHIP,
        Types::STRING,
        "The type of a relationship.",
        GraphFunction::Type,
    ),
];

fn path<'a>(call: &Call<'a>) -> &'a Path {
    let Value::Path(path) = call.value(0) else {
        unreachable!("the signature admits only a path");
    };
    path
}
