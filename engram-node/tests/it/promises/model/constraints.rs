//! Constraints under every kind of write, in a space of its own beside each sequence.
//!
//! A write must be stored exactly if the result keeps all constraints. In a scope, another scope has the same values.

use std::collections::{BTreeMap, BTreeSet};

use engram_client::{Client, Error, Query, SpaceClient, plain_json, types as v1};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::Checked;
use super::nodes::Nodes;
use super::oracle::Place;
use crate::cypher::support::{edge, memory};

const STEPS: usize = 12;
const IDS: [&str; 3] = ["a", "b", "c"];
/// Few, so that many writes collide.
const VALUES: i64 = 5;
const CONSTRAINTS: [&str; 4] = [
    "(it:P) REQUIRE it.k IS UNIQUE",
    "(it:P) REQUIRE it.k IS NOT NULL",
    "()-[it:R]-() REQUIRE it.k IS UNIQUE",
    "()-[it:R]-() REQUIRE it.k IS NOT NULL",
];
const SETUP: &str = "CREATE (hub {_id: 'hub'}) WITH hub UNWIND [0, 1, 2] AS k
    CREATE (:P {_id: $ids[k], k: k})-[:R {k: k}]->(hub)";

/// The node with an id, or its relationship to the hub.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Node,
    Relationship,
}

#[derive(Clone, Copy, Debug)]
enum Call {
    Cypher,
    Import,
    Remember,
    Update,
    Add,
    /// Without the property, after the relationship was removed.
    Associate(v1::Durability),
    Merge,
    Revert,
}

#[derive(Clone, Copy, Debug)]
struct Write {
    call: Call,
    subject: Subject,
    id: &'static str,
    value: Option<i64>,
    step: usize,
}

/// The property `k` of each subject.
type Values = BTreeMap<(Subject, String), Option<i64>>;

fn is_valid(values: &Values) -> bool {
    let distinct = values
        .iter()
        .filter_map(|((subject, _), it)| Some((*subject, (*it)?)));
    BTreeSet::from_iter(distinct).len() == values.len()
}

impl Write {
    fn draw(random: &mut StdRng, step: usize) -> Self {
        use Call::{Add, Associate, Cypher, Import, Merge, Remember, Revert, Update};
        use Subject::{Node, Relationship};
        let calls = [
            (Cypher, Node),
            (Cypher, Relationship),
            (Import, Node),
            (Import, Relationship),
            (Remember, Node),
            (Update, Node),
            (Add, Node),
            (Associate(v1::Durability::Majority), Relationship),
            (Associate(v1::Durability::Local), Relationship),
            (Merge, Node),
            (Merge, Relationship),
            (Revert, Node),
        ];
        let (call, subject) = *calls.choose(random).expect("a call");
        let has_value = !matches!(call, Associate(_)) && random.random_ratio(5, 6);
        Self {
            call,
            subject,
            id: IDS.choose(random).expect("an id"),
            value: has_value.then(|| random.random_range(0..VALUES)),
            step,
        }
    }

    fn key(self) -> (Subject, String) {
        (self.subject, self.id.to_owned())
    }

    fn applied_to(self, mut values: Values) -> Values {
        values.insert(self.key(), self.value);
        values
    }

    fn statement(self) -> Query {
        let text = match self.subject {
            Subject::Node => "MATCH (n {_id: $id}) SET n.k = $k",
            Subject::Relationship => {
                "MATCH (n {_id: $id}), (hub {_id: 'hub'}) MERGE (n)-[r:R]->(hub) SET r.k = $k"
            }
        };
        (Query::new(text).parameter("id", self.id)).parameter("k", json!(self.value))
    }

    /// Some calls report a rejected record in their answer, so only the state shows the outcome.
    async fn send(self, space: &SpaceClient) -> Result<(), Error> {
        let properties = self.value.map_or(json!({}), |it| json!({ "k": it }));
        let node = memory(self.id, &["P"], properties);
        match (self.call, self.subject) {
            (Call::Import, Subject::Node) => {
                let mut importer = space.importer();
                Box::pin(importer.send(vec![node], Vec::new())).await?;
                Box::pin(importer.finish()).await.map(drop)
            }
            (Call::Import, Subject::Relationship) => {
                let edges = vec![v1::EdgeWrite {
                    from: node.id,
                    to: "hub".into(),
                    relation: "R".into(),
                    properties: node.properties,
                    replace: true,
                    ..Default::default()
                }];
                let request = v1::ImportEdgesRequest {
                    edges,
                    ..Default::default()
                };
                Box::pin(space.import_edges(request)).await.map(drop)
            }
            (Call::Remember, _) => {
                // A document, which it may replace, needs a text.
                let content = "a memory".into();
                Box::pin(space.remember(v1::Memory { content, ..node }))
                    .await
                    .map(drop)
            }
            (Call::Update, _) => {
                let request = v1::UpdateRequest {
                    id: node.id,
                    unset_properties: Vec::from_iter(self.value.is_none().then(|| "k".into())),
                    set_properties: node.properties,
                    ..Default::default()
                };
                Box::pin(space.update(request)).await.map(drop)
            }
            (Call::Add, _) => {
                let documents = vec![v1::Document {
                    // A document that is added unchanged keeps what other calls have set.
                    text: format!("the text of step {}", self.step),
                    id: node.id,
                    labels: node.labels,
                    properties: node.properties,
                    ..Default::default()
                }];
                let request = v1::AddRequest {
                    documents,
                    ..Default::default()
                };
                Box::pin(space.add(request)).await.map(drop)
            }
            (Call::Associate(durability), _) => {
                let request = v1::AssociateRequest {
                    edge: edge(self.id, "R", "hub"),
                    durability: durability.into(),
                    ..Default::default()
                };
                Box::pin(space.associate(request)).await.map(drop)
            }
            (Call::Cypher | Call::Merge | Call::Revert, _) => {
                Box::pin(space.query(self.statement())).await.map(drop)
            }
        }
    }
}

async fn read(space: &SpaceClient) -> Result<Values, Error> {
    let text = "MATCH (n:P) RETURN true AS is_node, n._id AS id, n.k AS k
        UNION ALL MATCH (n)-[r:R]->() RETURN false AS is_node, n._id AS id, r.k AS k";
    let rows = Box::pin(space.query(text)).await?.rows;
    let entries = rows.iter().map(|row| {
        let [is_node, id, k] = [0, 1, 2].map(|at| plain_json(&row.values[at]));
        let subject = if is_node == true {
            Subject::Node
        } else {
            Subject::Relationship
        };
        (
            (subject, id.as_str().unwrap_or_default().to_owned()),
            k.as_i64(),
        )
    });
    Ok(entries.collect())
}

struct Game<'a> {
    client: &'a Client,
    whole: SpaceClient,
    scope: Option<&'static str>,
    values: Values,
}

impl Game<'_> {
    fn inside(&self, space: &SpaceClient) -> SpaceClient {
        self.scope
            .map_or_else(|| space.clone(), |it| space.scope(it))
    }

    /// The space must have the `wanted` values if they are valid, and else those that it had. A refusal must be final.
    async fn check(&mut self, wanted: Values, answer: Result<(), Error>) -> Checked {
        let (shown, may_apply) = (read(&self.inside(&self.whole)).await?, is_valid(&wanted));
        if may_apply {
            self.values = wanted;
        }
        let is_open = answer.as_ref().is_err_and(|it| may_apply || it.retryable);
        if shown != self.values || is_open {
            fail!(
                "constraints: {shown:?} is stored, not {:?}, after {answer:?}",
                self.values
            );
        }
        Ok(())
    }

    async fn write(&mut self, mut write: Write) -> Checked {
        let space = self.inside(&self.whole);
        if matches!(write.call, Call::Associate(_)) {
            let removal = Query::new("MATCH ({_id: $id})-[r:R]->() DELETE r");
            Box::pin(space.query(removal.parameter("id", write.id))).await?;
            self.values.remove(&write.key());
        }
        // An import leaves an existing memory alone.
        if matches!((write.call, write.subject), (Call::Import, Subject::Node)) {
            write.id = "imported";
            Box::pin(space.query("MATCH (n {_id: 'imported'}) DELETE n")).await?;
            self.values.remove(&write.key());
        }
        let wanted = write.applied_to(self.values.clone());
        let answer = write.send(&space).await;
        self.check(wanted, answer).await
    }

    /// The branch gives a value to one subject. If it is even, the space gives the same to another.
    async fn merge(&mut self, write: Write, name: &str) -> Checked {
        let branch = self
            .client
            .space(self.whole.create_branch(name).await?.name);
        let is_in_branch = write.send(&self.inside(&branch)).await.is_ok();
        let other = IDS.into_iter().find(|it| *it != write.id).expect("an id");
        let value = write.value.map(|it| it + it % 2);
        self.write(Write {
            id: other,
            value,
            ..write
        })
        .await?;
        let request = v1::MergeRequest {
            source: branch.name().into(),
            target: self.whole.name().into(),
            ..Default::default()
        };
        let answer = self.client.merge(request).await.map(drop);
        let wanted = match is_in_branch {
            true => write.applied_to(self.values.clone()),
            false => self.values.clone(),
        };
        self.check(wanted, answer).await
    }

    /// Swaps two values on the way, so that the revert must take each from its holder.
    async fn revert(&mut self, name: &str) -> Checked {
        let (before, space) = (self.values.clone(), self.inside(&self.whole));
        self.whole.create_tag(name).await?;
        let swap =
            "MATCH (a {_id: 'a'}), (b {_id: 'b'}) WITH a, b, a.k AS k SET a.k = b.k, b.k = k";
        Box::pin(space.query(swap)).await?;
        let request = v1::RevertRequest {
            revision: format!("{}:{name}", self.whole.name()),
            ..Default::default()
        };
        let answer = self.client.revert(request).await.map(drop);
        self.check(before, answer).await
    }
}

/// It has random numbers of its own, so seeds keep their sequences.
pub async fn play(nodes: &Nodes, seed: u64, log: &mut Vec<String>) -> Checked {
    let (random, client) = (&mut StdRng::seed_from_u64(seed), nodes.client(Place::Hub));
    let request = v1::CreateSpaceRequest {
        name: format!("unique{seed}"),
        keywords: true,
        partitions: random.random_range(1..=3),
        ..Default::default()
    };
    let (whole, scope) = (
        client.space(&request.name),
        random.random::<bool>().then_some("ann"),
    );
    client.create_space(request).await?;
    for constraint in CONSTRAINTS {
        Box::pin(whole.query(format!("CREATE CONSTRAINT FOR {constraint}").as_str())).await?;
    }
    let mut game = Game {
        client,
        whole,
        scope,
        values: Values::new(),
    };
    let other_scope = scope.map(|_| game.whole.scope("bob"));
    for space in other_scope.into_iter().chain([game.inside(&game.whole)]) {
        Box::pin(space.query(Query::new(SETUP).parameter("ids", json!(IDS)))).await?;
    }
    game.values = read(&game.inside(&game.whole)).await?;
    for step in 0..STEPS {
        let (write, name) = (Write::draw(random, step), format!("step{step}"));
        log.push(format!("Constrained({write:?}, in scope: {scope:?})"));
        match write.call {
            Call::Merge => Box::pin(game.merge(write, &name)).await?,
            Call::Revert => Box::pin(game.revert(&name)).await?,
            _ => Box::pin(game.write(write)).await?,
        }
    }
    Ok(())
}

/// Without the sequences, and with other seeds than theirs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_write_keeps_the_constraints() {
    super::play_alone(play).await;
}
