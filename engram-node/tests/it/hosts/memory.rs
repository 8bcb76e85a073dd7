//! Loads on a node with little memory.

use engram_client::{Client, Error, Outcome, types as v1};

use crate::hosts::{Node, run};
use crate::load::held;

/// The smallest limit leaves 16 MiB for data.
async fn small_node(space: &str) -> (Node, Client) {
    let node = Node::start(&["--memory-limit-bytes", "134217728"]).await;
    run(&mut node.command(&format!("space create s --replicas 1 {space}")))
        .await
        .ok();
    let client = Client::builder().endpoints([node.address("client").to_owned()]);
    (node, client.build().unwrap())
}

#[tokio::test]
async fn a_bulk_load_spills_its_rows_and_is_declined_only_if_its_indexes_would_not_fit() {
    let (node, client) = small_node("--dimension 2 --partitions 8").await;
    let space = client.space("s");
    let named = |row: u32| v1::Memory {
        id: format!("{row:0>500}"),
        ..Default::default()
    };
    let too_large = async {
        let mut load = held(&space, 1).await.unwrap();
        for first in (0..32_000).step_by(2_000) {
            load.send((first..first + 2_000).map(named).collect(), Vec::new())
                .await?;
        }
        load.commit(|_| {}).await
    };
    let error: Error = Box::pin(too_large).await.unwrap_err();
    assert_eq!(
        (&*error.code, error.outcome),
        ("LOAD_DECLINED", Outcome::NotApplied)
    );
    assert!(error.message.contains("bytes of memory"), "{error}");

    let mut load = held(&space, 2).await.unwrap();
    for part in 0..24 {
        let memory = |row| v1::Memory {
            id: format!("{part}-{row}"),
            content: "x".repeat(16 << 10),
            ..Default::default()
        };
        load.send((0..64).map(memory).collect(), Vec::new())
            .await
            .unwrap();
    }
    load.commit(|_| {}).await.unwrap();
    assert_eq!(crate::load::memories(&space).await, 24 * 64);
    assert!(
        node.log().contains("store_bytes=33554432"),
        "{}",
        node.log()
    );
}

#[tokio::test]
async fn other_imports_take_the_log_until_a_bulk_load_has_ended() {
    let (node, client) = small_node("--dimension 2 --partitions 8").await;
    run(&mut node.command("space create other --replicas 1 --dimension 2"))
        .await
        .ok();
    let (space, other) = (client.space("s"), client.space("other"));
    let mut first = held(&space, 1).await.unwrap();
    let memory = v1::Memory {
        id: "first".into(),
        ..Default::default()
    };
    first.send(vec![memory], Vec::new()).await.unwrap();
    assert!(held(&other, 2).await.is_none());
    first.commit(|_| {}).await.unwrap();
    assert_eq!(node.metric("engram_bulk_load_rows_total").await, Some(1.0));
    assert!(held(&space, 3).await.is_none(), "the space is filled");
    assert!(held(&other, 4).await.is_some());
}

#[tokio::test]
async fn an_import_outgrows_the_budget_and_is_refused_only_while_no_checkpoint_can_be_written() {
    let (node, client) =
        small_node("--dimension 4096 --partitions 4 --m 4 --ef-construction 8 --quantization none")
            .await;
    let space = client.space("s");
    let import = async |batch: u32, dimension: u32| {
        let memory = |row: u32| v1::Memory {
            id: format!("{batch}-{row}"),
            embedding: (0..dimension)
                .map(|i| (1 + (i * row + batch) % 97) as f32)
                .collect(),
            ..Default::default()
        };
        let mut importer = space.importer();
        importer
            .send((0..128).map(memory).collect(), Vec::new())
            .await?;
        importer.finish().await
    };
    // Each batch has 2 MiB of vectors.
    for batch in 0..16 {
        import(batch, 4_096).await.expect("imported");
    }
    let files = node.directory.path().join("data/cache");
    std::fs::rename(&files, files.with_extension("moved")).unwrap();
    std::fs::write(files, "no directory").unwrap();
    let mut refusal = None;
    for batch in 16..48 {
        if let Err(error) = import(batch, 4_096).await {
            refusal = Some((batch, error.code));
            break;
        }
    }
    let (batch, code) = refusal.expect("an import is refused");
    assert!(code == "MEMORY_FULL", "batch {batch}: {code}");
    // Two rounds of closing, which would give up what no checkpoint holds.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    assert!(node.metric("engram_partitions_open").await.unwrap() > 0.0);
    assert!(space.get("0-0").await.unwrap().is_some());
    import(99, 0)
        .await
        .expect("memories without embeddings are still taken");
    let update = async |embedding: Vec<f32>| {
        let request = v1::UpdateManyRequest {
            updates: vec![v1::UpdateRequest {
                id: "99-0".into(),
                add_labels: vec!["seen".into()],
                embedding,
                ..Default::default()
            }],
            ..Default::default()
        };
        space.update_many(request).await
    };
    let refused = update(vec![1.0; 4_096]).await.unwrap_err();
    assert_eq!(refused.code, "MEMORY_FULL");
    assert_eq!(update(Vec::new()).await.unwrap().memories, 1);

    let record = serde_json::json!({ "id": "more", "embedding": vec![1.0; 4_096] });
    std::fs::write(node.directory.path().join("m.jsonl"), record.to_string()).unwrap();
    let mut command = node.command("import s --memories m.jsonl");
    let ended = run(command.current_dir(node.directory.path())).await;
    ended.failed(4, "try: give the node more memory");
    assert!(!ended.stderr.contains("unknown"), "{ended:?}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_limit_is_detected_without_an_option() {
    let node = Node::start(&[]).await;
    let limit = engram_cluster::memory::detect_limit(|path| std::fs::read_to_string(path).ok());
    let budget = node
        .metric("engram_memory_data_budget_bytes")
        .await
        .unwrap();
    assert!(budget > 0.0 && budget < limit.unwrap() as f64);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_small_node_uses_no_huge_pages() {
    let (node, _) = small_node("--dimension 2").await;
    let status = format!("/proc/{}/status", node.process.id().unwrap());
    let status = std::fs::read_to_string(status).unwrap();
    assert!(status.contains("THP_enabled:\t0"), "{status}");
}
