//! What the other nodes send for a statement whose client reads slowly.

use engram_client::{Client, Query, QueryStream, types as v1};

use super::*;
use crate::thread::on_own_thread;

const ROWS: usize = 3_000;
const ROW_BYTES: usize = 16 << 10;
/// By then the pages are used up that were asked for before the result became a stream.
const FIRST_ROWS: usize = ROWS / 2;
/// What one part of the result may cause: a round of pages.
const ROUND_BYTES_MAX: u64 = 2 << 20;
/// Heartbeats, and the renewal of the snapshots.
const PAUSE_BYTES_MAX: u64 = 64 << 10;

async fn create(client: Client) -> Result<SpaceClient, engram_client::Error> {
    let request = v1::CreateSpaceRequest {
        name: "items".into(),
        dimension: 2,
        partitions: NODES as u32,
        replicas: 1,
        ..Default::default()
    };
    let space = client.space(client.create_space(request).await?.name);
    let items = Query::new("UNWIND range(1, $rows) AS n CREATE (:Item {n: n})");
    Box::pin(space.query(items.parameter("rows", ROWS))).await?;
    Ok(space)
}

fn sent(world: &World) -> u64 {
    world.coverage().get("bytes between nodes")
}

/// Reads a part, and lets the nodes go on until they wait for the client again. Returns its rows.
fn read_part(world: &mut World, mut stream: QueryStream) -> (QueryStream, usize) {
    let read = async move {
        let part = Box::pin(stream.next()).await?;
        Ok((stream, part.expect("rows remain").rows.len()))
    };
    let read = finish(world, read).unwrap();
    wait(world, DRAIN);
    read
}

#[test]
fn a_slow_reader_gets_small_pages_and_a_paused_one_none() {
    // Shrunken limits cut pages short.
    if engram_core::planted::COMPILED_IN {
        return;
    }
    crate::run::warm_up();
    on_own_thread(1, || {
        let world = &mut World::new(&plan(NODES));
        world.start().unwrap();
        let space = prepare(world, NODES, |it| Box::pin(create(it))).unwrap();
        let query = Query::new("MATCH (i:Item) RETURN $text + i.n");
        let query = query.parameter("text", "x".repeat(ROW_BYTES));
        let opened = async move { Box::pin(space.query_stream(query)).await };
        let (mut stream, mut rows) = (finish(world, opened).unwrap(), 0);
        wait(world, PAUSE);
        let before = sent(world);
        wait(world, PAUSE);
        let paused = sent(world) - before;
        assert!(paused <= PAUSE_BYTES_MAX, "{paused} bytes during a pause");

        let mut caused = Vec::new();
        while rows < ROWS {
            let (before, more);
            (before, (stream, more)) = (sent(world), read_part(world, stream));
            rows += more;
            caused.extend((rows > FIRST_ROWS).then(|| sent(world) - before));
        }
        let rounds = caused.iter().filter(|it| **it > PAUSE_BYTES_MAX).count();
        assert!(
            rounds > 1 && caused.iter().all(|it| *it <= ROUND_BYTES_MAX),
            "{caused:?}"
        );
    });
}
