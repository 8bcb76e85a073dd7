//! `engram_core::embedded` as a user of release 0.1 wrote it, with full struct literals and
//! exhaustive matches. Do not adapt this file to a change of the library: see `main.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use engram_core::command::{Expected, Rejection};
use engram_core::embedded::{
    Engram, EngramError, EngramOptions, NewMemory, NewMemoryError, NewSpace, Remembered, Space,
    SpreadQuery, WriteError,
};
use engram_core::filter::Filter;
use engram_core::partition::{Direction, FoundMemory, RecallQuery};
use engram_core::spread::{Normalization, ONE, SpreadParameters};
use engram_core::storage::{RocksOptions, RocksStorage};
use engram_core::types::{Decay, MemoryId, Metric, PropertyValue, Quantization, Relation, Unit};

type Done = Result<(), Box<dyn Error>>;

const NOW_MILLIS: u64 = 1_700_000_000_000;
const OPTIONS: EngramOptions = EngramOptions {
    now_millis: || NOW_MILLIS,
    seed: [7; 16],
};

fn animals() -> NewSpace {
    NewSpace {
        name: "animals".to_owned(),
        dimension: 3,
        metric: Metric::L2,
        embedding_model: "toy@1".to_owned(),
        decay: Decay::Exponential {
            half_life_millis: 86_400_000,
        },
    }
}

fn animal(id: &str, embedding: [f32; 3]) -> Result<NewMemory, NewMemoryError> {
    let memory = NewMemory::new(format!("about the {id}")).id(id)?;
    Ok(memory.embedding(embedding.into()).embedding_model("toy@1"))
}

fn show_property(value: &PropertyValue) -> String {
    match value {
        PropertyValue::Text(text) => text.clone(),
        PropertyValue::Number(number) => number.to_string(),
        PropertyValue::Boolean(boolean) => boolean.to_string(),
        PropertyValue::List(items) => items.join("+"),
    }
}

fn show_settings(space: &Space) -> String {
    let config = space.config();
    let metric = match config.metric {
        Metric::Cosine => "cosine",
        Metric::Dot => "dot",
        Metric::L2 => "l2",
    };
    let decay = match config.decay {
        Decay::None => "none".to_owned(),
        Decay::Exponential { half_life_millis } => half_life_millis.to_string(),
        Decay::PowerLaw {
            scale_millis,
            exponent_thousandths,
        } => format!("{scale_millis}^{exponent_thousandths}"),
    };
    let quantization = match config.index.quantization {
        Quantization::None => "f32",
        Quantization::Int8 | Quantization::Int8OnDisk => "int8",
    };
    format!("{} {metric} {decay} {quantization}", config.dimension)
}

fn write_error(error: &WriteError) -> &'static str {
    match error {
        WriteError::Input(input) => match input {
            NewMemoryError::Id(_) => "id",
            NewMemoryError::Parts(_) => "parts",
            NewMemoryError::Relation => "relation",
            NewMemoryError::OutOfUnit(_) => "range",
            NewMemoryError::TooManyEdges { actual: _ }
            | NewMemoryError::EdgeTwice { to: _, relation: _ } => "edges",
        },
        WriteError::Rejected(rejection) => match rejection {
            Rejection::VersionMismatch {
                expected: _,
                found: _,
            } => "version",
            Rejection::WrongDimension {
                expected: _,
                actual: _,
            } => "dimension",
            Rejection::RequestTooOld
            | Rejection::NotInPartition
            | Rejection::HashCollision
            | Rejection::NotFresh => "rejected",
        },
        WriteError::Apply(_) | WriteError::Storage(_) => "storage",
    }
}

fn store_error(error: &EngramError) -> String {
    match error {
        EngramError::Storage(_) | EngramError::Open(_) => "storage".to_owned(),
        EngramError::Config(_) => "config".to_owned(),
        EngramError::SpaceExists { name } => format!("{name} exists"),
        EngramError::NoSuchSpace { name } => format!("no {name}"),
    }
}

/// Fills a new store in `directory`.
pub fn write(directory: &Path) -> Done {
    assert!(Engram::in_memory(OPTIONS)?.spaces().is_empty());
    let engram = Engram::open(directory, OPTIONS)?;
    let space = engram.create_space(animals())?;
    let clash = engram.create_space(NewSpace::new("animals", 4));
    assert_eq!(store_error(&clash.expect_err("differs")), "animals exists");
    engram.create_space(NewSpace::new("scratch", 1))?;
    engram.drop_space("scratch")?;

    let dog = animal("dog", [1.0, 0.0, 0.0])?
        .label("pet")
        .property("a", PropertyValue::Text("bark".to_owned()))
        .property("b", PropertyValue::Number(4.5))
        .property("c", PropertyValue::Boolean(true))
        .property("d", PropertyValue::List(vec!["x".into(), "y".into()]))
        .confidence(0.5)?
        .edge("cat", "chases", 0.5, 1.0)?
        .expecting(Expected::Absent);
    let Remembered {
        id: dog,
        version,
        created,
    } = space.remember(dog)?;
    assert!(created);
    let cat = space.remember(animal("cat", [0.0, 1.0, 0.0])?.label("pet"))?;
    let mouse = space.remember(animal("mouse", [0.0, 2.0, 0.0])?)?;
    let dodo = space.remember(animal("dodo", [0.0, 0.0, 1.0])?)?;

    let refusal = |memory| write_error(&space.remember(memory).expect_err("refused"));
    let stale = animal("dog", [1.0; 3])?.expecting(Expected::Version(version.next()));
    assert_eq!(refusal(stale), "version");
    assert_eq!(refusal(NewMemory::new("").embedding(vec![1.0])), "parts");

    space.associate(&cat.id, &mouse.id, "chases", (Unit::ONE, Unit::ONE))?;
    space.strengthen(&cat.id, &mouse.id, "chases", Unit::from_f64(0.25)?)?;
    space.associate(&dog, &mouse.id, "ignores", (Unit::ONE, Unit::ONE))?;
    space.dissociate(&dog, &mouse.id, "ignores")?;
    assert!(space.forget(&dodo.id, Expected::Anything)?);
    space.link_all()?;
    Ok(())
}

/// Checks the store that [`write`] left in `directory`, whichever release ran it.
pub fn read(directory: &Path) -> Done {
    let sizes = RocksOptions {
        block_cache_bytes: 8 << 20,
        write_buffer_bytes: 4 << 20,
    };
    let engram = Engram::on(Arc::new(RocksStorage::open(directory, sizes)?), OPTIONS)?;
    assert_eq!(engram.spaces(), ["animals"]);
    let dropped = engram.space("scratch").expect_err("dropped");
    assert_eq!(store_error(&dropped), "no scratch");
    let space = engram.space("animals")?;
    assert_eq!(show_settings(&space), "3 l2 86400000 f32");
    assert_eq!((space.status().memories, space.status().edges), (3, 2));
    assert!(space.verify()?);

    let (dog, cat) = (MemoryId::new("dog")?, MemoryId::new("cat")?);
    let FoundMemory { memory, embedding } = space.get(&dog)?.ok_or("no dog")?;
    assert_eq!(memory.content, "about the dog");
    assert_eq!(embedding, Some(vec![1.0, 0.0, 0.0]));
    assert_eq!(memory.labels, BTreeSet::from(["pet".to_owned()]));
    assert_eq!(memory.confidence.to_f64(), 0.5);
    assert_eq!(memory.created.millis(), NOW_MILLIS);
    let properties: Vec<String> = memory.properties.values().map(show_property).collect();
    assert_eq!(properties, ["bark", "4.5", "true", "x+y"]);
    assert!(space.get(&MemoryId::new("dodo")?)?.is_none());

    for direction in [Direction::Out, Direction::In] {
        let expected = match direction {
            Direction::Out => ("cat", "mouse", 1.25),
            Direction::In => ("dog", "cat", 1.0),
        };
        let found = space.neighbors(&cat, direction, &BTreeSet::new(), 10)?;
        let edges = found.edges.iter();
        let edges: Vec<_> = edges
            .map(|edge| (edge.from.as_str(), edge.to.as_str(), edge.confidence))
            .collect();
        assert_eq!(edges, [expected]);
    }

    let nearest = space.recall(&RecallQuery::new(&[0.0, 3.0, 0.0], 1))?;
    assert_eq!(nearest.hits[0].memory.id.as_str(), "mouse");
    let filter = Filter::parse("label = 'pet'")?;
    let filtered = space.recall(&RecallQuery {
        vector: &[0.0, 3.0, 0.0],
        limit: 3,
        effort: 64,
        filter: Some(&filter),
        exclude: Some(&cat),
    })?;
    let hits = filtered.hits.iter();
    let hits: Vec<_> = hits.map(|it| (&it.memory.id, it.distance)).collect();
    assert_eq!(hits, [(&dog, 10.0)]);

    let reached = space.spread(&SpreadQuery::from_seeds([("dog", 1.0)])?)?;
    assert_eq!(reached.activated_total, 3);
    let chases = Relation::new("chases").ok_or("no relation")?;
    let spread = space.spread(&SpreadQuery {
        seeds: vec![(dog, ONE)],
        parameters: SpreadParameters {
            hops: 2,
            decay: Unit::from_f64(0.5)?,
            edge_decay: Some(Decay::None),
            threshold: 0,
            normalization: Normalization::None,
            relations: Some(BTreeSet::from([chases])),
            relation_factors: BTreeMap::new(),
            revisit: Unit::ONE,
            refractory_hops: 0,
            fan_limit: None,
            explain: true,
            activated_max: 100,
            limit: 10,
        },
        filter: None,
    })?;
    let activated = spread.activated.iter();
    let activated: Vec<_> = activated
        .map(|it| (it.id.as_str(), it.total, it.path.len()))
        .collect();
    assert_eq!(
        activated,
        [("dog", ONE, 1), ("cat", ONE / 4, 2), ("mouse", ONE / 8, 3)]
    );
    Ok(())
}
