//! The calls whose costs are counted. The answer of each has the same size in a space of any size.

use engram_client::{Client, Error, SpaceClient, types as v1};
use engram_core::types::{HashSlot, SlotRange};

use crate::scale::workload::scattered;

const DIMENSION: u32 = 8;
const EDGES_PER_MEMORY: u64 = 3;
/// So many memories share a word and the value of a property.
const GROUP: u64 = 5;
/// Writes change the memories below this number, which every space has.
const CHANGED: u64 = 100;
const FILTER: &str = "property.topic = 2";
const LOOKUP: &str = "MATCH (n:Note {topic: 2}) RETURN n";
const INCREMENT: &str =
    "MATCH (n:Note {topic: 3}) SET n.seen = coalesce(n.seen, 0) + 1 RETURN n.seen";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(test),
    expect(dead_code, reason = "only the test counts all of them")
)]
pub enum Operation {
    Get,
    Neighbors,
    List,
    Count,
    Recall,
    Search,
    Spread,
    CypherLookup,
    CypherTwoHops,
    CypherCount,
    CypherCreate,
    CypherSet,
    CypherMerge,
    /// A read and a write in an explicit transaction.
    Transaction,
    Import,
    Remember,
    Update,
    Associate,
    Forget,
    /// Reads and writes one partition, so it takes one log entry on any layout.
    CypherById,
    /// A memory with an association, which no other operation finds, in each of so many partitions.
    UnrelatedWrite(u32),
}

fn id(number: u64) -> String {
    format!("note-{number:06}")
}

fn embedding(number: u64) -> Vec<f32> {
    let component = |place| (scattered(number << 8 | u64::from(place)) % 201) as f32 - 100.0;
    (0..DIMENSION).map(component).collect()
}

fn note(number: u64) -> v1::Memory {
    let topic = number / GROUP;
    v1::Memory {
        id: id(number),
        content: format!("a note on topic{topic}"),
        embedding: embedding(number),
        labels: vec!["Note".into()],
        properties: [(
            "topic".to_owned(),
            serde_json::Value::from(topic as f64).into(),
        )]
        .into(),
        ..Default::default()
    }
}

fn unrelated(call: u64, slots: SlotRange) -> v1::RememberRequest {
    let id = (0..u32::MAX)
        .map(|attempt| format!("unrelated-{call}-{attempt}"))
        .find(|id| slots.contains(HashSlot::of(id)))
        .expect("ids fall into every partition");
    let edge = v1::OutEdge {
        to: id.clone(),
        relation: "unrelated".into(),
        ..Default::default()
    };
    v1::RememberRequest {
        memory: Some(v1::Memory {
            id,
            ..Default::default()
        }),
        edges: vec![edge],
        ..Default::default()
    }
}

/// Creates a ring in which each memory points to the next few.
pub async fn create(client: Client, partitions: u32, size: u64) -> Result<SpaceClient, Error> {
    let request = v1::CreateSpaceRequest {
        name: "notes".into(),
        dimension: DIMENSION,
        keywords: true,
        partitions,
        replicas: 3,
        ..Default::default()
    };
    client.create_space(request).await?;
    let edge = |number: u64| v1::ImportEdge {
        from: id(number / EDGES_PER_MEMORY),
        to: id((number / EDGES_PER_MEMORY + number % EDGES_PER_MEMORY + 1) % size),
        relation: "next".into(),
        ..Default::default()
    };
    let space = client.space("notes");
    let mut importer = space.importer();
    let edges = (0..size * EDGES_PER_MEMORY).map(edge).collect();
    importer.send((0..size).map(note).collect(), edges).await?;
    importer.finish().await?;
    Ok(space)
}

impl Operation {
    /// The reads come first, so that they see the ring whole.
    #[cfg(test)]
    pub const ALL: [Self; 20] = [
        Self::Get,
        Self::Neighbors,
        Self::List,
        Self::Count,
        Self::Recall,
        Self::Search,
        Self::Spread,
        Self::CypherLookup,
        Self::CypherTwoHops,
        Self::CypherCount,
        Self::CypherCreate,
        Self::CypherSet,
        Self::CypherMerge,
        Self::Transaction,
        Self::Import,
        Self::Remember,
        Self::Update,
        Self::Associate,
        Self::Forget,
        Self::CypherById,
    ];

    pub fn needs_one_partition(self) -> bool {
        matches!(
            self,
            Self::CypherLookup
                | Self::CypherTwoHops
                | Self::CypherCount
                | Self::CypherCreate
                | Self::CypherSet
                | Self::CypherMerge
                | Self::Transaction
        )
    }

    /// Makes the call with this number.
    ///
    /// # Panics
    /// When it finds nothing, which would make it look cheap.
    pub async fn perform(self, space: SpaceClient, call: u64) -> Result<(), Error> {
        let (read, changed) = (id(7), id(call % CHANGED));
        let query =
            async |text: &str| Ok::<_, Error>(Box::pin(space.query(text)).await?.rows.len());
        let found = match self {
            Self::Get => space.get(&read).await?.iter().len(),
            Self::Neighbors => {
                let request = v1::NeighborsRequest {
                    id: read,
                    ..Default::default()
                };
                space.neighbors(request).await?.edges.len()
            }
            Self::List => {
                let request = v1::ListRequest {
                    filter: FILTER.into(),
                    ..Default::default()
                };
                space.list(request).await?.memories.len()
            }
            Self::Count => {
                let request = v1::CountRequest {
                    filter: FILTER.into(),
                    ..Default::default()
                };
                space.count(request).await?.count as usize
            }
            Self::Recall => {
                let components = embedding(7);
                let request = v1::RecallRequest {
                    query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
                    limit: 10,
                    ..Default::default()
                };
                space.recall(request).await?.hits.len()
            }
            Self::Search => {
                let request = v1::SearchRequest {
                    query: "topic2".into(),
                    with_content: true,
                    ..Default::default()
                };
                space.search(request).await?.hits.len()
            }
            Self::Spread => {
                let request = v1::SpreadRequest {
                    seeds: vec![v1::Seed {
                        id: read,
                        activation: None,
                    }],
                    hops: 3,
                    ..Default::default()
                };
                space.spread(request).await?.activated_total as usize
            }
            Self::CypherLookup => query(LOOKUP).await?,
            Self::CypherTwoHops => {
                query("MATCH (:Note {topic: 2})-[:next]->()-[:next]->(n) RETURN n.topic").await?
            }
            Self::CypherCount => query("MATCH (:Note)-[r:next]->(:Note) RETURN count(r)").await?,
            Self::CypherCreate => query("CREATE (n:Task)-[:needs]->(:Task) RETURN n").await?,
            Self::CypherById => {
                query(
                    "MERGE (n {_id: 'counter'}) SET n.seen = coalesce(n.seen, 0) + 1 RETURN n.seen",
                )
                .await?
            }
            Self::CypherSet => query(INCREMENT).await?,
            Self::CypherMerge => {
                query(&format!("MERGE (n:Task {{number: {call}}}) RETURN n")).await?
            }
            Self::Transaction => {
                let transaction = Box::pin(space.begin()).await?;
                Box::pin(transaction.query(LOOKUP)).await?;
                let found = Box::pin(transaction.query(INCREMENT)).await?.rows.len();
                Box::pin(transaction.commit()).await?;
                found
            }
            Self::Import => {
                let notes = (0..GROUP).map(|place| note(200_000 + call * GROUP + place));
                let mut importer = space.importer();
                Box::pin(importer.send(notes.collect(), Vec::new())).await?;
                return Box::pin(importer.finish()).await.map(drop);
            }
            Self::Remember => return space.remember(note(100_000 + call)).await.map(drop),
            Self::Update => {
                let request = v1::UpdateRequest {
                    id: changed,
                    content: Some("a corrected note".into()),
                    ..Default::default()
                };
                return space.update(request).await.map(drop);
            }
            Self::Associate => {
                let edge = v1::EdgeRef {
                    from: changed,
                    to: read,
                    relation: "cites".into(),
                };
                let request = v1::AssociateRequest {
                    edge: Some(edge),
                    ..Default::default()
                };
                return space.associate(request).await.map(drop);
            }
            Self::Forget => {
                let request = v1::ForgetRequest {
                    id: changed,
                    ..Default::default()
                };
                space.forget_with(request).await?.existed.into()
            }
            Self::UnrelatedWrite(partitions) => {
                for slots in SlotRange::split_evenly(partitions) {
                    space.remember_with(unrelated(call, slots)).await?;
                }
                return Ok(());
            }
        };
        assert!(found > 0, "{self:?} found nothing");
        Ok(())
    }
}
