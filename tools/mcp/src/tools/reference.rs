//! The nine tools of the reference memory server, with its arguments and results. Like it, they
//! ignore arguments that they do not know. Only `cursor` and `nextCursor` are additions.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{About, Context, Effect, Reply, Tool, pretty};
use crate::error::Error;
use crate::graph::{Entity, Page, Relation, Selection};

pub(super) fn tools() -> Vec<Tool> {
    vec![
        Tool::new(&CREATE_ENTITIES, create_entities),
        Tool::new(&CREATE_RELATIONS, create_relations),
        Tool::new(&ADD_OBSERVATIONS, add_observations),
        Tool::new(&DELETE_ENTITIES, delete_entities),
        Tool::new(&DELETE_OBSERVATIONS, delete_observations),
        Tool::new(&DELETE_RELATIONS, delete_relations),
        Tool::new(&READ_GRAPH, read_graph),
        Tool::new(&SEARCH_NODES, search_nodes),
        Tool::new(&OPEN_NODES, open_nodes),
    ]
}

const CREATE_ENTITIES: About = About {
    name: "create_entities",
    title: "Create entities",
    effect: Effect::Adds,
    description: "Add entities, such as people, projects or places, to the knowledge graph. Returns \
        those that were new. An entity whose name exists is skipped, with its observations: use \
        add_observations for it.",
};

#[derive(Serialize, Deserialize, JsonSchema)]
struct Entities {
    /// The entities.
    entities: Vec<Entity>,
}

impl Reply for Entities {
    fn text(&self) -> String {
        pretty(&self.entities)
    }
}

async fn create_entities(context: Arc<Context>, given: Entities) -> Result<Entities, Error> {
    let entities = context.graph.create_entities(given.entities).await?;
    Ok(Entities { entities })
}

const CREATE_RELATIONS: About = About {
    name: "create_relations",
    title: "Create relations",
    effect: Effect::Adds,
    description: "Add directed relations between entities of the knowledge graph, in active voice. \
        Returns those that were new. The entities may be created later.",
};

#[derive(Serialize, Deserialize, JsonSchema)]
struct Relations {
    /// The relations.
    relations: Vec<Relation>,
}

impl Reply for Relations {
    fn text(&self) -> String {
        pretty(&self.relations)
    }
}

async fn create_relations(context: Arc<Context>, given: Relations) -> Result<Relations, Error> {
    let relations = context.graph.create_relations(given.relations).await?;
    Ok(Relations { relations })
}

const ADD_OBSERVATIONS: About = About {
    name: "add_observations",
    title: "Add observations",
    effect: Effect::Adds,
    description: "Add facts to entities of the knowledge graph. Returns those that were new. If one \
        of the entities does not exist, nothing is added.",
};

#[derive(Deserialize, JsonSchema)]
struct Additions {
    /// What to add to which entity.
    observations: Vec<Addition>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Addition {
    /// The exact name of an existing entity.
    entity_name: String,
    /// The facts, one in each string.
    contents: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct AddedResults {
    results: Vec<Added>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Added {
    entity_name: String,
    added_observations: Vec<String>,
}

impl Reply for AddedResults {
    fn text(&self) -> String {
        pretty(&self.results)
    }
}

async fn add_observations(context: Arc<Context>, given: Additions) -> Result<AddedResults, Error> {
    let additions = given.observations.into_iter();
    let additions = Vec::from_iter(additions.map(|it| (it.entity_name, it.contents)));
    let added = context.graph.add_observations(&additions).await?;
    let results = additions.into_iter().zip(added);
    let results = results.map(|((entity_name, _), added_observations)| Added {
        entity_name,
        added_observations,
    });
    Ok(AddedResults {
        results: results.collect(),
    })
}

#[derive(Serialize, JsonSchema)]
struct Deleted {
    success: bool,
    message: String,
}

impl Deleted {
    fn new(what: &str) -> Self {
        Self {
            success: true,
            message: format!("{what} deleted successfully"),
        }
    }
}

impl Reply for Deleted {
    fn text(&self) -> String {
        self.message.clone()
    }
}

const DELETE_ENTITIES: About = About {
    name: "delete_entities",
    title: "Delete entities",
    effect: Effect::Destroys,
    description: "Delete entities from the knowledge graph, with their observations and every \
        relation from or to them. Unknown names are ignored.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct EntityNames {
    /// The exact names of the entities.
    entity_names: Vec<String>,
}

async fn delete_entities(context: Arc<Context>, given: EntityNames) -> Result<Deleted, Error> {
    context.graph.delete_entities(&given.entity_names).await?;
    Ok(Deleted::new("Entities"))
}

const DELETE_OBSERVATIONS: About = About {
    name: "delete_observations",
    title: "Delete observations",
    effect: Effect::Destroys,
    description: "Delete facts from entities of the knowledge graph. Unknown entities and texts \
        are ignored.",
};

#[derive(Deserialize, JsonSchema)]
struct Deletions {
    /// What to delete from which entity.
    deletions: Vec<Deletion>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Deletion {
    /// The exact name of the entity.
    entity_name: String,
    /// The exact texts of the observations.
    observations: Vec<String>,
}

async fn delete_observations(context: Arc<Context>, given: Deletions) -> Result<Deleted, Error> {
    let deletions = given.deletions.into_iter();
    let deletions = Vec::from_iter(deletions.map(|it| (it.entity_name, it.observations)));
    context.graph.delete_observations(&deletions).await?;
    Ok(Deleted::new("Observations"))
}

const DELETE_RELATIONS: About = About {
    name: "delete_relations",
    title: "Delete relations",
    effect: Effect::Destroys,
    description: "Delete relations from the knowledge graph. Their entities stay. Unknown relations \
        are ignored.",
};

async fn delete_relations(context: Arc<Context>, given: Relations) -> Result<Deleted, Error> {
    context.graph.delete_relations(&given.relations).await?;
    Ok(Deleted::new("Relations"))
}

impl Reply for Page {
    fn text(&self) -> String {
        pretty(self)
    }
}

const READ_GRAPH: About = About {
    name: "read_graph",
    title: "Read the graph",
    effect: Effect::Reads,
    description: "Read all entities and relations of the knowledge graph, oldest first. A large \
        graph comes in pages. To look something up, use search instead.",
};

#[derive(Deserialize, JsonSchema)]
struct ReadGraph {
    /// The nextCursor of the previous page. Leave it out for the first page.
    #[serde(default)]
    cursor: String,
}

async fn read_graph(context: Arc<Context>, given: ReadGraph) -> Result<Page, Error> {
    context.read_graph(Selection::All, &given.cursor).await
}

const SEARCH_NODES: About = About {
    name: "search_nodes",
    title: "Find entities by substring",
    effect: Effect::Reads,
    description: "Find the entities whose name, type or an observation contains the query, with the \
        relations from or to them. The whole query must occur literally, so use one word or name. \
        For a question or a ranked result, use search.",
};

#[derive(Deserialize, JsonSchema)]
struct SearchNodes {
    /// The text to find. Case is ignored.
    query: String,
    /// The nextCursor of the previous page. Leave it out for the first page.
    #[serde(default)]
    cursor: String,
}

async fn search_nodes(context: Arc<Context>, given: SearchNodes) -> Result<Page, Error> {
    let selection = Selection::Containing(given.query);
    context.read_graph(selection, &given.cursor).await
}

const OPEN_NODES: About = About {
    name: "open_nodes",
    title: "Open entities",
    effect: Effect::Reads,
    description: "Read entities of the knowledge graph by name, with the relations from or to them. \
        Unknown names are left out.",
};

#[derive(Deserialize, JsonSchema)]
struct OpenNodes {
    /// The exact names of the entities.
    names: Vec<String>,
    /// The nextCursor of the previous page. Leave it out for the first page.
    #[serde(default)]
    cursor: String,
}

async fn open_nodes(context: Arc<Context>, given: OpenNodes) -> Result<Page, Error> {
    let selection = Selection::Named(given.names);
    context.read_graph(selection, &given.cursor).await
}
