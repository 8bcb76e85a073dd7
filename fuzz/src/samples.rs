//! Valid values from which the seeds are built.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::consensus::runtime::{CommittedLeaderId, LogId, Membership, PeerNode};
use engram_core::command::{
    Associate, Dissociate, EvidenceSums, Expected, Forget, Op, OutEdge, PartitionCommand, Remember,
    RestoreEdge, RestoreMemory, Write,
};
use engram_core::types::{
    ClientId, Decay, EdgeContext, Embedding, Hlc, IndexParameters, MarkId, MemoryId, Metric,
    PartitionId, PropertyValue, Relation, SpaceConfig, SpaceId, Unit,
};

pub const PARTITION: PartitionId = PartitionId(7);

pub fn config() -> SpaceConfig {
    SpaceConfig {
        space: SpaceId(1),
        name: "notes".into(),
        dimension: 2,
        metric: Metric::L2,
        index: IndexParameters {
            m: 4,
            ef_construction: 8,
            ..IndexParameters::new(11)
        },
        embedding_model: String::new(),
        decay: Decay::Exponential {
            half_life_millis: 1_000,
        },
    }
}

fn id(text: &str) -> MemoryId {
    MemoryId::new(text).expect("a valid id")
}

fn relation() -> Relation {
    Relation::new("cites").expect("a valid relation")
}

pub fn vector(number: u8) -> [f32; 2] {
    [f32::from(number % 7), f32::from(number % 5)]
}

pub fn memory(name: &str, number: u8) -> Remember {
    let properties = [
        ("source.url", PropertyValue::Text("a".into())),
        ("year", PropertyValue::Number(1999.0)),
        ("done", PropertyValue::Boolean(true)),
        ("tags", PropertyValue::List(vec!["grün".into()])),
    ];
    Remember {
        id: id(name),
        content: "text".into(),
        embedding: Some(Embedding::from_log(vector(number).into()).expect("a finite vector")),
        embedding_model: String::new(),
        labels: ["fact".to_owned()].into(),
        properties: properties
            .map(|(key, value)| (key.to_owned(), value))
            .into(),
        confidence: Unit::ONE,
        edges: Vec::new(),
        expected: Expected::Anything,
        values: Default::default(),
        expires_at_millis: None,
    }
}

/// The operations that a backup chunk holds.
pub fn restorations() -> Vec<Op> {
    vec![
        Op::RestoreMemory(RestoreMemory {
            memory: Remember {
                expected: Expected::Absent,
                ..memory("cup", 3)
            },
            created: Hlc::from_millis(5),
            updated: Hlc::from_millis(6),
        }),
        Op::RestoreEdge(RestoreEdge {
            from: id("cup"),
            to: id("kettle"),
            relation: relation(),
            evidence: EvidenceSums {
                sum_wc: 1 << 31,
                sum_c: 1 << 32,
                count: 1,
                newest: Hlc::from_millis(6),
            },
        }),
    ]
}

/// A partition's log after its creation.
pub fn commands() -> Vec<PartitionCommand> {
    let write = |counter, ops: Vec<Op>| {
        PartitionCommand::Write(Write {
            client: ClientId([9; 16]),
            counter,
            retried: false,
            stamp: Hlc::from_millis(1_000 + counter),
            ops: (0..).zip(ops).collect(),
        })
    };
    let kettle = Remember {
        edges: vec![OutEdge {
            to: id("stove"),
            relation: relation(),
            weight: Unit::ONE,
            confidence: Unit::ONE,
        }],
        ..memory("kettle", 1)
    };
    let associate = Op::Associate(Associate {
        from: id("stove"),
        to: id("kettle"),
        relation: relation(),
        weight: Unit::ONE,
        confidence: Unit::ONE,
    });
    let dissociate = Op::Dissociate(Dissociate {
        from: id("stove"),
        to: id("kettle"),
        relation: relation(),
        context: EdgeContext::default(),
    });
    let forget = Op::Forget(Forget {
        id: id("stove"),
        expected: Expected::Anything,
        context: EdgeContext::default(),
        purge: true,
    });
    let stove = Op::Remember(memory("stove", 2));
    vec![
        write(1, vec![Op::Remember(kettle), stove, associate]),
        PartitionCommand::Mark { mark: MarkId(1) },
        write(2, vec![dissociate, forget]),
        PartitionCommand::Renew,
        write(3, restorations()),
    ]
}

pub fn log_id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(3), index)
}

/// A joint configuration.
pub fn membership() -> Membership {
    let node = |id: u64| {
        let address = format!("node-{id}:7701");
        (id, PeerNode { address })
    };
    let voters = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2, 4])];
    let nodes: BTreeMap<u64, PeerNode> = (1..=4).map(node).collect();
    Membership::new(voters, nodes).expect("every voter is a node")
}
