//! A branch takes every kind of write, and is as durable as a space.

use engram_client::types as v1;

use crate::history::{Db, column};
use crate::rig::{SPACE, rig};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_branch_takes_every_write_and_survives_restarts_and_a_move() {
    // Two replicas leave a node to move to.
    let mut rig = rig(3, 2, &[]).await;
    let db = Db::of(&rig);
    db.write("note.md", "The Canal Trust owns the harbour crane.");
    db.write("rows.csv", "id,content\nrow1,first\nrow2,second\n");
    db.write("vector.json", "[1, 2, 3, 4, 5, 6, 7, 8]");
    db.run(
        "space alter test --keywords
         remember test one --id a --label old --vector-file vector.json
         remember test two --id b --label old
         remember test three --id c --edge r:a --edge r:b --vector-file vector.json
         tag create test v1
         remember test later --id later
         branch create test idea --from v1",
    );
    let parent = db.export(SPACE);
    db.run(
        "add test@idea note.md
         import test@idea rows.csv
         remember test@idea four --id d --vector-file vector.json
         update test@idea c --content drei
         associate test@idea c d --relation near --durability local
         strengthen test@idea d c --relation back
         associate test@idea row1 row2 --relation next --source rows
         forget test@idea --filter \"label = 'old'\" --yes",
    );
    // An export shows the change of local durability once the log has adopted it.
    rig.wait("the local change was not adopted", async || {
        let diff = db.stdout("diff test:v1 test@idea", 0);
        diff.contains("\"near\"").then_some(())
    })
    .await;
    db.run("tag create test@idea done");
    let branch = db.export("test@idea");
    let check = || {
        let mut ids = db.ids("test@idea");
        ids.retain(|id| !id.starts_with("name:"));
        assert_eq!(ids, ["c", "d", "note.md", "row1", "row2"]);
        assert_eq!(
            column(&db.json("neighbors test@idea c")["edges"], "to"),
            ["d"]
        );
        let hits = db.json("search test@idea crane --mode keyword");
        assert_eq!(column(&hits["hits"], "id"), ["note.md"]);
        let mut hits = column(
            &db.json("recall test@idea --vector-file vector.json")["hits"],
            "id",
        );
        hits.sort();
        assert_eq!(hits, ["c", "d"]);
        assert_eq!(db.export("test@idea"), branch);
        assert_eq!(db.export("test@idea:done"), branch);
        assert_eq!(db.export(SPACE), parent);
        assert_eq!(db.ids("test:v1"), ["a", "b", "c"]);
        let verified = db.json("verify test --deep");
        assert_eq!(column(&verified["branches"], "name"), ["test@idea"]);
    };
    check();

    let partition = rig.led().await.remove(0);
    let hosts = Vec::from_iter(partition.replicas.iter().map(|it| it.node));
    let nodes = rig.client.nodes().await.expect("the nodes");
    let free = nodes
        .iter()
        .find(|it| !hosts.contains(&it.id))
        .expect("a free node");
    let request = v1::MoveReplicaRequest {
        partition: partition.id,
        from: partition.primary,
        to: free.id,
        dry_run: false,
    };
    rig.client.move_replica(request).await.expect("it starts");
    rig.wait("the branch did not move", async || {
        let moved = rig.client.partitions(Some("test@idea")).await.ok()?;
        let mut nodes = moved.first()?.replicas.iter().map(|it| it.node);
        (nodes.len() == 2 && nodes.all(|node| node != request.from)).then_some(())
    })
    .await;
    rig.whole(2).await;
    check();

    for node in 0..3 {
        rig.kill(node);
        rig.cluster.restart(node).await.expect("it comes back");
    }
    rig.whole(2).await;
    check();
}
