//! Transactions of several log entries (ADR 0075) among tags, reverts, merges, syncs, a purge and a backup.
//!
//! Each gives all cells one generation, and the first cell a new marker. Every place must show one whole generation.

use engram_client::{Error, Outcome, Query, Registration, SpaceClient, plain_json, types as v1};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::nodes::Nodes;
use super::oracle::Place;
use super::state::draw_marker;
use super::{Checked, files};
use crate::rig::LIMIT;

/// Together they exceed the 4 MiB at which a transaction is cut into pieces.
const CELLS_PER_PARTITION: u32 = 26;
const CELL_BYTES: usize = 200 << 10;
const STEPS: usize = 3;

const SETUP: &str = "CREATE (:Full {a: $text}) WITH 1 AS one UNWIND range(1, $cells) AS n
    CREATE (:Cell {_id: 'cell' + toString(n), generation: 0})";
const RAISE: &str = "MATCH (cell:Cell) SET cell.generation = $generation, cell.text = toString($generation) + $text,
    cell.marker = CASE cell._id WHEN 'cell1' THEN $marker END";
/// Only its partition sees that this node grows too large, when earlier pieces are stored already.
const OVERFLOW: &str = "WITH count(*) AS cells MATCH (full:Full) SET full.b = $text";
const SURVEY: &str = "MATCH (cell:Cell) RETURN cell.generation, count(*)";

#[derive(Clone, Copy, Debug)]
enum Step {
    Refused,
    Reverted,
    Merged,
    Pushed,
}

struct Game<'a> {
    nodes: &'a Nodes,
    random: StdRng,
    hub: SpaceClient,
    device: SpaceClient,
    cells: u32,
    /// What the hub must show.
    generation: usize,
    /// One for each transaction that was sent.
    markers: Vec<String>,
}

impl Game<'_> {
    fn with_text(query: Query) -> Query {
        query.parameter("text", json!("x".repeat(CELL_BYTES)))
    }

    /// Returns the new generation.
    async fn raise(&mut self, space: &SpaceClient, end: &str) -> Result<usize, Error> {
        let marker = draw_marker(&mut self.random);
        self.markers.push(marker.clone());
        let query = Query::new(format!("{RAISE} {end}"))
            .parameter("generation", json!(self.markers.len()))
            .parameter("marker", json!(marker));
        Box::pin(space.query(Self::with_text(query))).await?;
        Ok(self.markers.len())
    }

    async fn expect(&self, space: &SpaceClient, generation: usize) -> Checked {
        let rows = Box::pin(space.query(SURVEY)).await?.rows;
        let shown = Value::from_iter(rows.iter().flat_map(|it| &it.values).map(plain_json));
        if shown != json!([generation, self.cells]) {
            let name = space.name();
            fail!("atomicity: {name} shows {shown}, and not all of generation {generation}");
        }
        Ok(())
    }

    async fn sync(&self) -> Checked {
        Box::pin(self.device.sync().all(self.nodes.client(Place::Hub))).await?;
        self.expect(&self.device, self.generation).await
    }

    async fn take(&mut self, step: Step, name: &str) -> Checked {
        let (client, hub) = (self.nodes.client(Place::Hub), self.hub.clone());
        match step {
            Step::Refused => match self.raise(&hub, OVERFLOW).await {
                Err(error) if error.outcome == Outcome::NotApplied => {}
                other => fail!("limits: a node that grows too large gives {other:?}"),
            },
            Step::Reverted => {
                hub.create_tag(name).await?;
                let raised = self.raise(&hub, "").await?;
                self.expect(&hub, raised).await?;
                self.expect(&hub.as_of(name), self.generation).await?;
                let request = v1::RevertRequest {
                    revision: format!("{}:{name}", hub.name()),
                    ..Default::default()
                };
                client.revert(request).await?;
            }
            Step::Merged => {
                let branch = client.space(hub.create_branch(name).await?.name);
                let raised = self.raise(&branch, "").await?;
                self.expect(&hub, self.generation).await?;
                let request = v1::MergeRequest {
                    source: branch.name().into(),
                    target: hub.name().into(),
                    ..Default::default()
                };
                client.merge(request).await?;
                self.generation = raised;
            }
            Step::Pushed => {
                self.sync().await?;
                self.generation = self.raise(&self.device.clone(), "").await?;
                self.sync().await?;
            }
        }
        self.expect(&hub, self.generation).await
    }

    /// The pieces of a transaction are stored apart from its records, also those of a refused one.
    async fn purge(&mut self) -> Checked {
        self.sync().await?;
        let found = |place| files::search(self.nodes.data_dir(place), &self.markers);
        if found(Place::Hub).is_empty() {
            fail!("files: the search finds no marker before the purge");
        }
        let request = v1::ForgetRequest {
            id: "cell1".into(),
            purge: true,
            ..Default::default()
        };
        self.hub.forget_with(request).await?;
        self.cells -= 1;
        self.sync().await?;
        for (place, space) in [(Place::Hub, &self.hub), (Place::Laptop, &self.device)] {
            let purges = space.wait_for_purges(LIMIT).await?;
            let left = found(place);
            if !purges.is_finished() || !left.is_empty() {
                fail!("files: {place:?} has {left:?} after {purges:?}");
            }
        }
        Ok(())
    }

    async fn restore(&self) -> Checked {
        let (nodes, name) = (self.nodes, self.hub.name());
        let (place, copy) = (nodes.scratch(name), format!("{name}-copy"));
        let place = place.display().to_string();
        (nodes.command(&["backup", "create", &place, "--space", name])).await?;
        (nodes.command(&["restore", &place, "--space", name, "--as", &copy])).await?;
        (self.expect(&nodes.client(Place::Hub).space(copy), self.generation)).await
    }
}

async fn play(nodes: &Nodes, seed: u64, log: &mut Vec<String>) -> Checked {
    let (client, name) = (nodes.client(Place::Hub), format!("large{seed}"));
    let partitions = 1 + (seed % 2) as u32;
    let request = v1::CreateSpaceRequest {
        name: name.clone(),
        partitions,
        ..Default::default()
    };
    client.create_space(request).await?;
    let mut game = Game {
        nodes,
        random: StdRng::seed_from_u64(seed),
        hub: client.space(&name),
        device: nodes.client(Place::Laptop).space(&name),
        cells: CELLS_PER_PARTITION * partitions,
        generation: 0,
        markers: Vec::new(),
    };
    let setup = Query::new(SETUP).parameter("cells", json!(game.cells));
    Box::pin(game.hub.query(Game::with_text(setup))).await?;
    Box::pin((game.device.sync()).register(client, Registration::new("laptop"))).await?;
    game.generation = game.raise(&game.hub.clone(), "").await?;
    let kinds = [Step::Refused, Step::Reverted, Step::Merged, Step::Pushed];
    for number in 0..STEPS {
        let step = kinds[game.random.random_range(0..kinds.len())];
        log.push(format!("Large({step:?}, partitions: {partitions})"));
        Box::pin(game.take(step, &format!("step{number}"))).await?;
    }
    log.push("Purge, back up and restore".into());
    Box::pin(game.purge()).await?;
    Box::pin(game.restore()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_transactions_stay_whole_and_can_be_purged() {
    super::play_alone(play).await;
}
