//! `engram-client` as a user of release 0.1 wrote it. Value types are written in full and enums are
//! matched exhaustively; requests end in `..Default::default()`, since they may gain fields. Do not
//! adapt this file to a change of the library: see `main.rs`.

use std::collections::HashMap;
use std::time::Duration;

use engram_client::types as v1;
use engram_client::{Client, Error, ErrorKind, Outcome, SpaceClient, TlsOptions};
use v1::property_value::Value;

type Done = Result<(), Box<dyn std::error::Error>>;

/// Creates the space `name`, uses it and drops it.
pub async fn run(endpoint: &str, name: &str) -> Done {
    let tls = TlsOptions {
        ca_pem: Vec::new(),
        identity_pem: None,
        domain: None,
    };
    drop(Client::builder().token("unused").tls(tls));
    let builder = Client::builder()
        .endpoints([endpoint])
        .deadline(Duration::from_secs(60))
        .attempt_timeout(Duration::from_secs(20))
        .retry_budget(100)
        .routing(true)
        .pipelined(true)
        .session(true);
    let client = Box::pin(builder.connect()).await?;
    let space = Box::pin(create(&client, name)).await?;
    Box::pin(write(&space)).await?;
    Box::pin(read(&space)).await?;
    Box::pin(walk(&space)).await?;
    Box::pin(spread(&space)).await?;
    Box::pin(errors(&client, &space)).await?;
    Box::pin(copy(&client, &space)).await?;
    Box::pin(operate(&client, name)).await?;
    client.drop_space(name).await?;
    Ok(())
}

async fn create(client: &Client, name: &str) -> Result<SpaceClient, Error> {
    let law = v1::decay::Law::Exponential(v1::decay::Exponential {
        half_life_millis: 3_000_000_000_000,
    });
    let request = v1::CreateSpaceRequest {
        name: name.to_owned(),
        dimension: 2,
        metric: v1::Metric::L2.into(),
        partitions: 2,
        decay: Some(v1::Decay { law: Some(law) }),
        if_not_exists: true,
        ..Default::default()
    };
    let created = client.create_space(request).await?;
    let metric = match created.metric() {
        v1::Metric::Unspecified | v1::Metric::Cosine => "cosine",
        v1::Metric::Dot => "dot",
        v1::Metric::L2 => "l2",
    };
    let half_life = match created.decay.and_then(|decay| decay.law) {
        Some(v1::decay::Law::Exponential(law)) => law.half_life_millis,
        Some(v1::decay::Law::PowerLaw(v1::decay::PowerLaw {
            scale_millis: _,
            exponent: _,
        }))
        | None => 0,
    };
    assert_eq!((metric, half_life), ("l2", 3_000_000_000_000));
    Ok(client.with_deadline(Duration::from_secs(60)).space(name))
}

fn memory(id: &str, embedding: [f32; 2]) -> v1::Memory {
    v1::Memory {
        id: id.to_owned(),
        content: format!("about the {id}"),
        embedding: embedding.into(),
        ..Default::default()
    }
}

fn edge(from: &str, relation: &str, to: &str) -> v1::EdgeRef {
    v1::EdgeRef {
        from: from.to_owned(),
        to: to.to_owned(),
        relation: relation.to_owned(),
    }
}

async fn write(space: &SpaceClient) -> Done {
    let items = vec!["x".to_owned(), "y".to_owned()];
    let properties = [
        ("a", Value::Text("bark".to_owned())),
        ("b", Value::Number(4.5)),
        ("c", Value::Boolean(true)),
        ("d", Value::List(v1::TextList { items })),
    ]
    .map(|(key, value)| (key.to_owned(), v1::PropertyValue { value: Some(value) }));
    let request = v1::RememberRequest {
        memory: Some(v1::Memory {
            labels: vec!["pet".to_owned()],
            properties: HashMap::from(properties),
            confidence: Some(0.5),
            ..memory("dog", [1.0, 0.0])
        }),
        edges: vec![v1::OutEdge {
            to: "cat".to_owned(),
            relation: "chases".to_owned(),
            weight: Some(0.5),
            confidence: None,
        }],
        expected_version: Some(0),
        ..Default::default()
    };
    assert!(space.remember_with(request).await?.created);

    let mut importer = space.importer().in_flight(2);
    importer = importer.stall_limit(Duration::from_secs(60));
    let memories = vec![memory("cat", [0.0, 1.0]), memory("mouse", [0.0, 2.0])];
    let edges = vec![v1::ImportEdge {
        from: "cat".to_owned(),
        to: "mouse".to_owned(),
        relation: "chases".to_owned(),
        weight: Some(1.0),
        confidence: Some(1.0),
    }];
    let mut reports = importer.send(memories, edges).await?;
    reports.extend(importer.finish().await?);
    let reports = reports.iter();
    let counts: Vec<_> = reports
        .map(|it| (it.memories, it.edges, it.rejected.len()))
        .collect();
    assert_eq!(counts, [(2, 1, 0)]);

    let request = v1::StrengthenRequest {
        edge: Some(edge("cat", "chases", "mouse")),
        confidence: Some(0.25),
        ..Default::default()
    };
    space.strengthen(request).await?;
    let request = v1::AssociateRequest {
        edge: Some(edge("dog", "ignores", "mouse")),
        weight: Some(1.0),
        durability: v1::Durability::Majority.into(),
        ..Default::default()
    };
    match space.associate(request).await?.durability() {
        v1::Durability::Majority => {}
        v1::Durability::Local | v1::Durability::Unspecified => return Err("no majority".into()),
    }
    let request = v1::DissociateRequest {
        edge: Some(edge("dog", "ignores", "mouse")),
        ..Default::default()
    };
    space.dissociate(request).await?;

    let dodo = space.remember(memory("dodo", [5.0, 5.0])).await?;
    let request = v1::ForgetRequest {
        id: dodo.id,
        expected_version: Some(dodo.version),
        ..Default::default()
    };
    assert!(space.forget_with(request).await?.existed);
    assert!(!space.forget("dodo").await?.existed);
    Ok(())
}

async fn read(space: &SpaceClient) -> Done {
    let dog = space.get("dog").await?.ok_or("no dog")?;
    let show = |key: &str| match &dog.properties[key].value {
        Some(Value::Text(text)) => text.clone(),
        Some(Value::Number(number)) => number.to_string(),
        Some(Value::Boolean(boolean)) => boolean.to_string(),
        Some(Value::List(v1::TextList { items })) => items.join("+"),
        None => String::new(),
    };
    assert_eq!(
        ["a", "b", "c", "d"].map(show),
        ["bark", "4.5", "true", "x+y"]
    );
    let request = v1::GetRequest {
        ids: vec!["cat".to_owned(), "dodo".to_owned()],
        with_embedding: true,
        consistency: v1::Consistency::Session.into(),
        ..Default::default()
    };
    let got = space.get_with(request).await?;
    assert_eq!(got.memories[0].embedding, [0.0, 1.0]);
    assert_eq!(got.missing, ["dodo"]);

    let vector = v1::Vector {
        components: vec![0.0, 3.0],
    };
    let request = v1::RecallRequest {
        query: Some(v1::recall_request::Query::Vector(vector)),
        filter: "not label = 'pet'".to_owned(),
        limit: 5,
        ..Default::default()
    };
    let hits = space.recall(request).await?.hits;
    let hits: Vec<_> = hits.iter().map(|it| (it.id.as_str(), it.score)).collect();
    assert_eq!(hits, [("mouse", -1.0), ("cat", -4.0)]);
    Ok(())
}

async fn walk(space: &SpaceClient) -> Done {
    let request = v1::NeighborsRequest {
        id: "cat".to_owned(),
        direction: v1::neighbors_request::Direction::Both.into(),
        ..Default::default()
    };
    let edges = space.neighbors(request).await?.edges;
    let edges: Vec<_> = edges.iter().map(|it| (&*it.from, &*it.to)).collect();
    assert_eq!(edges, [("cat", "mouse"), ("dog", "cat")]);
    let request = v1::NeighborhoodRequest {
        ids: vec!["dog".to_owned()],
        hops: 1,
        ..Default::default()
    };
    let members = space.neighborhood(request).await?.members;
    let members: Vec<_> = members.iter().map(|it| (&*it.id, it.hops)).collect();
    assert_eq!(members, [("dog", 0), ("cat", 1)]);
    let request = v1::FindPathRequest {
        from: "dog".to_owned(),
        to: "mouse".to_owned(),
        by: v1::find_path_request::By::Strength.into(),
        ..Default::default()
    };
    let steps = space.find_path(request).await?.steps;
    let steps: Vec<_> = steps.iter().map(|it| &*it.id).collect();
    assert_eq!(steps, ["dog", "cat", "mouse"]);
    Ok(())
}

async fn spread(space: &SpaceClient) -> Done {
    let request = v1::SpreadRequest {
        seeds: vec![v1::Seed {
            id: "dog".to_owned(),
            activation: Some(1.0),
        }],
        hops: 2,
        mode: v1::SpreadMode::Exact.into(),
        normalization: v1::Normalization::None.into(),
        edge_decay: Some(v1::Decay { law: None }),
        ..Default::default()
    };
    let activated = space.spread(request.clone()).await?.activated;
    let totals: Vec<_> = activated
        .iter()
        .map(|it| (&*it.id, it.activation))
        .collect();
    assert_eq!(
        totals,
        [("dog", 1 << 32), ("cat", 1 << 30), ("mouse", 1 << 29)]
    );
    let mut events = space.spread_stream(request).await?;
    let mut streamed = Vec::new();
    while let Some(v1::SpreadEvent { event }) = events.next().await? {
        match event {
            Some(v1::spread_event::Event::Result(result)) => streamed = result.activated,
            Some(v1::spread_event::Event::Hop(_)) | None => {}
        }
    }
    assert_eq!(streamed, activated);
    Ok(())
}

fn show_error(error: Error) -> (ErrorKind, String, &'static str) {
    let Error {
        kind,
        code,
        message,
        outcome,
        retryable,
        hint: _,
        leader_hint: _,
    } = error;
    assert!(!message.is_empty() && !retryable);
    let outcome = match outcome {
        Outcome::Applied => "applied",
        Outcome::NotApplied => "not applied",
        Outcome::Unknown => "unknown",
    };
    (kind, code, outcome)
}

async fn errors(client: &Client, space: &SpaceClient) -> Done {
    let refused = |kind, code: &str| (kind, code.to_owned(), "not applied");
    let unknown = client.describe_space("no-such-space").await;
    assert_eq!(
        show_error(unknown.expect_err("no such space")),
        refused(ErrorKind::NotFound, "UNKNOWN_SPACE")
    );
    let short = v1::Memory {
        embedding: vec![1.0],
        ..memory("ant", [0.0; 2])
    };
    assert_eq!(
        show_error(space.remember(short).await.expect_err("too short")),
        refused(ErrorKind::Invalid, "WRONG_DIMENSION")
    );
    let again = v1::RememberRequest {
        memory: Some(memory("dog", [1.0, 0.0])),
        expected_version: Some(0),
        ..Default::default()
    };
    assert_eq!(
        show_error(space.remember_with(again).await.expect_err("it exists")),
        refused(ErrorKind::Conflict, "VERSION_MISMATCH")
    );
    Ok(())
}

/// Copies the space twice: by export and bulk load, and by backup and import.
async fn copy(client: &Client, space: &SpaceClient) -> Done {
    let request = v1::ExportRequest {
        memories: true,
        edges: true,
        ..Default::default()
    };
    let mut export = space.export(request).await?;
    let loaded = Box::pin(create(client, &format!("{}-loaded", space.name()))).await?;
    let mut load = loaded.bulk_load([3; 16]).await?;
    let mut edges = 0;
    while let Some(batch) = export.next().await? {
        edges += batch.edges.len();
        load.send(batch.memories, Vec::new()).await?;
    }
    let done = load.finish(|_progress| {}).await?;
    assert_eq!(done.phase(), v1::bulk_load_progress::Phase::Done);
    assert_eq!((done.memories, edges), (3, 2));
    assert!(loaded.get("mouse").await?.is_some());
    client.drop_space(loaded.name()).await?;

    let restored = Box::pin(create(client, &format!("{}-restored", space.name()))).await?;
    let mut importer = restored.importer();
    for partition in client.partitions(Some(space.name())).await? {
        let mut events = space.back_up(partition.id, Vec::new()).await?;
        while let Some(v1::BackUpEvent { event }) = events.next().await? {
            match event {
                Some(v1::back_up_event::Event::Chunk(chunk)) => {
                    importer.send_chunk(chunk.data).await?;
                }
                Some(v1::back_up_event::Event::Begun(_) | v1::back_up_event::Event::Done(_))
                | None => {}
            }
        }
    }
    importer.finish().await?;
    Box::pin(read(&restored)).await?;
    Box::pin(walk(&restored)).await?;
    client.drop_space(restored.name()).await?;
    Ok(())
}

async fn operate(client: &Client, name: &str) -> Done {
    let v1::SessionToken { positions } = client.session_token().ok_or("no session")?;
    assert!(!positions.is_empty());
    client.absorb(Some(&v1::SessionToken { positions }));
    let nodes = client.nodes().await?;
    assert_eq!(client.status().await?.nodes as usize, nodes.len());
    assert!(client.list_spaces().await?.iter().any(|it| it.name == name));
    assert_eq!(client.describe_space(name).await?.partitions.len(), 2);
    assert!(client.verify(name, true).await?.equal);
    assert_eq!(client.conflicts(name, 10).await?.total, 0);
    assert!(client.moves().await?.is_empty());
    let request = v1::ProbeRequest {
        space: name.to_owned(),
    };
    let probed = client.probe(request).await?.partitions;
    assert!(probed.len() == 2 && probed.iter().all(|it| it.error.is_empty()));
    let request = v1::FinishUpgradeRequest { dry_run: true };
    let upgrade = client.finish_upgrade(request).await?;
    assert_eq!(upgrade.before, upgrade.after);
    let request = v1::RebalanceRequest { dry_run: true };
    assert_eq!(client.rebalance(request).await?.started, 0);
    let request = v1::CancelMovesRequest { groups: Vec::new() };
    assert_eq!(client.cancel_moves(request).await?.cancelled, 0);
    Ok(())
}
