//! Transactions that need several log entries in a partition (ADR 0075), beside readers, a small writer and faults.
//!
//! Each transaction raises the generation of all cells, and replaces a hub and its relationships. What must hold: every
//! state that a statement, a tag, a past time or a revert shows has one generation and all relationships, and no acknowledged
//! generation is lost.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use engram_client::{Error, SpaceClient, plain_json, types as v1};
use engram_cluster::seams::time::timestamp;
use futures::future::{try_join, try_join4};

use crate::scenario::{self, Healing, retry};
use crate::world::ClientContext;

const SPACE: &str = "large";
/// Above what one log entry takes in the simulation, even in each of two partitions.
const CELLS: u64 = 70;
const PAUSE: Duration = Duration::from_millis(60);
const CALL_LIMIT: Duration = Duration::from_secs(20);
/// The past is read at the times of so many versions of a cell.
const VERSIONS_READ: usize = 4;
const VERIFICATIONS_MAX: usize = 30;

const RAISE: &str =
    "MATCH (old {_id: 'hub'}) WITH old, old.generation + 1 AS next DETACH DELETE old
    CREATE (hub:Hub {_id: 'hub', generation: next}) WITH hub, next
    MATCH (cell:Cell) SET cell.generation = next CREATE (hub)-[:HAS {generation: next}]->(cell)
    RETURN max(next)";
const SURVEY: &str = "MATCH (cell:Cell) OPTIONAL MATCH (hub:Hub)-[has:HAS]->(cell)
    RETURN cell.generation, has.generation, hub.generation, count(*)";

struct Clients {
    context: ClientContext,
    space: SpaceClient,
    healing: Healing,
    acknowledged: AtomicU64,
}

async fn numbers(space: &SpaceClient, text: &str) -> Result<Vec<Option<u64>>, Error> {
    let response = Box::pin(space.query(text)).await?;
    let values = response.rows.iter().flat_map(|it| &it.values);
    Ok(values.map(|it| plain_json(it).as_u64()).collect())
}

/// The generation of a whole state.
fn judge(survey: &[Option<u64>], what: &str) -> Result<u64, String> {
    match *survey {
        [Some(cell), Some(has), Some(hub), Some(CELLS)] if cell == has && cell == hub => Ok(cell),
        _ => Err(format!("{what} has a part of a transaction: {survey:?}")),
    }
}

impl Clients {
    async fn write(&self) -> Result<(), String> {
        while !self.healing.has_begun() {
            if let Ok(answer) = numbers(&self.space, RAISE).await {
                self.note(answer[0].ok_or("a transaction found no hub")?)?;
            }
            self.context.clock.sleep(PAUSE).await;
        }
        Ok(())
    }

    fn note(&self, generation: u64) -> Result<(), String> {
        match self.acknowledged.swap(generation, Ordering::Relaxed) < generation {
            true => Ok(()),
            false => Err(format!("generation {generation} was acknowledged again")),
        }
    }

    async fn write_beside(&self) -> Result<(), String> {
        while !self.healing.has_begun() {
            drop(numbers(&self.space, "CREATE (:Other)").await);
            self.context.clock.sleep(4 * PAUSE).await;
        }
        Ok(())
    }

    /// Each transaction deletes the hub and creates it again.
    async fn get_hub(&self) -> Result<(), String> {
        while !self.healing.has_begun() {
            if let Ok(None) = Box::pin(self.space.get("hub")).await {
                return Err("a get has found no hub".into());
            }
            self.context.clock.sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn read(&self) -> Result<(), String> {
        for round in (0..u32::MAX).take_while(|_| !self.healing.has_begun()) {
            let (least, tag) = (
                self.acknowledged.load(Ordering::Relaxed),
                format!("tag{round}"),
            );
            let (space, what) = match round % 2 {
                0 => (self.space.clone(), "a statement"),
                _ if Box::pin(self.space.create_tag(&tag)).await.is_err() => continue,
                _ => (self.space.as_of(&tag), "a tag"),
            };
            if let Ok(survey) = numbers(&space, SURVEY).await
                && judge(&survey, what)? < least
            {
                return Err(format!("{what} lacks generation {least}"));
            }
            self.context.clock.sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn read_past(&self) -> Result<(), String> {
        let request = v1::ListVersionsRequest {
            id: "cell1".into(),
            ..Default::default()
        };
        let clock = &self.context.clock;
        let versions = retry(clock, || self.space.versions(request.clone())).await?;
        for change in versions.changes.iter().take(VERSIONS_READ) {
            let millis = change.millis.unsigned_abs();
            let time = timestamp(millis).replace('Z', &format!(".{:03}Z", millis % 1_000));
            let past = self.space.as_of(&time);
            judge(&retry(clock, || numbers(&past, SURVEY)).await?, &time)?;
        }
        Ok(())
    }

    /// A revert that begins amid the pieces must undo all of them or none.
    async fn revert_beside(&self) -> Result<(), String> {
        let (clock, space, has_ended) = (&self.context.clock, &self.space, AtomicBool::new(false));
        let tag = Box::pin(space.create_tag("last")).await;
        tag.map_err(|it| it.to_string())?;
        let raising = async {
            // A revert may make it conflict.
            drop(numbers(space, RAISE).await);
            has_ended.store(true, Ordering::Relaxed);
            Ok(())
        };
        let reverting = async {
            while !has_ended.load(Ordering::Relaxed) {
                let request = v1::RevertRequest {
                    revision: format!("{SPACE}:last"),
                    ..Default::default()
                };
                retry(clock, || self.context.client.revert(request.clone())).await?;
                clock.sleep(PAUSE).await;
            }
            Ok::<_, String>(())
        };
        try_join(raising, Box::pin(reverting)).await?;
        judge(&retry(clock, || numbers(space, SURVEY)).await?, "a revert").map(drop)
    }

    async fn work(self) -> Result<(), String> {
        let (clock, space) = (&self.context.clock, &self.space);
        let setup = format!(
            "OPTIONAL MATCH (old:Hub) WITH old WHERE old IS NULL CREATE (hub:Hub {{_id: 'hub', generation: 0}})
             WITH hub UNWIND range(1, {CELLS}) AS n
             CREATE (hub)-[:HAS {{generation: 0}}]->(:Cell {{_id: 'cell' + toString(n), generation: 0}})"
        );
        retry(clock, || numbers(space, &setup)).await?;
        self.read_past().await?;
        try_join4(
            self.write(),
            self.write_beside(),
            self.read(),
            self.get_hub(),
        )
        .await?;
        judge(
            &retry(clock, || numbers(space, SURVEY)).await?,
            "the last state",
        )?;
        let last = retry(clock, || numbers(space, RAISE)).await?;
        self.note(last[0].ok_or("the hub is lost")?)?;
        self.read_past().await?;
        Box::pin(self.revert_beside()).await?;
        // A replica that has not caught up yet counts as different.
        for _ in 0..VERIFICATIONS_MAX {
            if retry(clock, || self.context.client.verify(SPACE, true))
                .await?
                .equal
            {
                return Ok(());
            }
            clock.sleep(16 * PAUSE).await;
        }
        Err("the replicas differ".into())
    }
}

pub fn run(seed: u64) -> Vec<String> {
    let mut plan = scenario::plan(
        seed,
        &[(SPACE, 1 + (seed % 3) as u32)],
        scenario::draw_fault,
    );
    // A node refuses to read a time that is still to come by its clock.
    plan.clock_offsets.iter_mut().for_each(|it| *it %= 100);
    scenario::play(&plan, |world, healing| {
        let context = world.client(0);
        let clients = Clients {
            space: context.client.with_deadline(CALL_LIMIT).space(SPACE),
            context,
            healing,
            acknowledged: AtomicU64::new(0),
        };
        clients.work()
    })
}
