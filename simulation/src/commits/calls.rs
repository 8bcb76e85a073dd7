//! Sends the operations of an episode, and records what its clients are told.

use std::sync::Arc;

use engram_backup::{BackupError, Chunks as _, Pull};
use engram_client::{Client, Error, Query, SpaceClient, plain_json, types as v1};
use engram_cluster::routing::CHUNK_RECORDS_MAX;
use engram_cluster::seams::Seams;
use engram_cluster::seams::time::timestamp;
use engram_core::command::Op as LogOp;
use engram_core::limits::HASH_SLOTS;
use engram_core::scope::split_id;
use engram_core::types::HashSlot;
use engram_core::value::PropertiesRef;
use engram_proto::convert::decode_chunk;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::SPACE;
use super::cases::Lane;
use super::model::{AMOUNT, Answer, CONTESTED, Call, Cell, Op, Outcome};
use crate::workload::Shelf;

const VALUE: &str = "value";
/// How a statement and a plain write say that a unique value is taken.
const TAKEN: [&str; 2] = ["CONSTRAINT_VIOLATED", "VERSION_MISMATCH"];
const NOISE_PROPERTIES: usize = 40;

#[derive(Default)]
pub struct History {
    pub calls: Vec<Call>,
    time: usize,
}

impl History {
    fn tick(&mut self) -> usize {
        self.time += 1;
        self.time
    }
}

/// A client of one episode.
#[derive(Clone)]
pub struct Caller {
    pub client: Client,
    pub seams: Seams,
    /// Of the episode's cells and relationships.
    pub label: String,
    /// Whether each cell is in a scope of its own.
    pub is_scoped: bool,
    /// Whether the even and the odd cells have changed places, so that the odd ones are at the participant.
    pub is_mirrored: bool,
    pub history: Arc<Mutex<History>>,
}

/// The first or the last slot, which is in the partition of the cell.
pub fn slot_of(cell: Cell) -> HashSlot {
    HashSlot(u16::from(cell % 2) * (HASH_SLOTS - 1))
}

fn number(value: i64) -> v1::Value {
    serde_json::Value::from(value as f64).into()
}

/// Anything but a number becomes one that nobody writes.
fn value_of(property: Option<&v1::Value>) -> i64 {
    match property.and_then(|it| it.kind.as_ref()) {
        Some(v1::value::Kind::Float(value)) => *value as i64,
        _ => i64::MAX,
    }
}

fn rows(response: &v1::QueryResponse) -> Answer {
    let values = response.rows.iter().flat_map(|row| &row.values);
    Vec::from_iter(values.map(|it| plain_json(it).as_f64().map_or(i64::MAX, |it| it as i64)))
}

impl Caller {
    /// An explicit transaction commits once the sender of `gate` is dropped. Returns whether everything was done.
    pub async fn run(self, lane: Lane, gate: oneshot::Receiver<()>) -> bool {
        match lane {
            Lane::Transaction(ops) => {
                let at = self.begin(ops);
                self.end(at, Box::pin(self.transact(at, ops, gate)).await)
            }
            Lane::Calls(ops) => {
                let mut is_done = true;
                for &op in ops {
                    let (at, is_claim) = (
                        self.begin(&[op]),
                        matches!(op, Op::Claim(_) | Op::PlainClaim(_)),
                    );
                    let answer = match Box::pin(self.send(at, op)).await {
                        Err(it) if is_claim && TAKEN.contains(&it.code.as_str()) => {
                            Ok(Answer::new())
                        }
                        answer => answer,
                    };
                    is_done &= self.end(at, answer.map(|it| self.note(at, it)));
                }
                is_done
            }
        }
    }

    fn begin(&self, ops: &[Op]) -> usize {
        let mut history = self.history.lock();
        let call = Call {
            ops: ops.to_vec(),
            answers: Vec::new(),
            outcome: Outcome::Unknown,
            began: history.tick(),
            ended: usize::MAX,
        };
        history.calls.push(call);
        history.calls.len() - 1
    }

    fn note(&self, at: usize, answer: Answer) {
        self.history.lock().calls[at].answers.push(answer);
    }

    fn end(&self, at: usize, result: Result<(), Error>) -> bool {
        let mut history = self.history.lock();
        let (now, call) = (history.tick(), &mut history.calls[at]);
        let error = result
            .as_ref()
            .err()
            .map(|it| format!("{}: {}", it.code, it.message));
        tracing::info!(error, "{:?} -> {:?}", call.ops, call.answers);
        (call.outcome, call.ended) = match result {
            Ok(()) => (Outcome::Done, now),
            Err(it) if it.outcome == engram_client::Outcome::NotApplied => {
                (Outcome::Refused(it.code), now)
            }
            Err(_) => return false,
        };
        call.outcome == Outcome::Done
    }

    fn space(&self) -> SpaceClient {
        self.client.space(SPACE)
    }

    pub fn id(&self, cell: Cell) -> String {
        let ids = (0..u32::MAX).map(|salt| format!("{}-{cell}-{salt}", self.label));
        let mut ids = ids.map(|it| {
            if self.is_scoped {
                format!("{{{it}}}cell")
            } else {
                it
            }
        });
        let end = slot_of(cell ^ u8::from(self.is_mirrored));
        let id = ids.find(|it| HashSlot::of(it).0.abs_diff(end.0) < HASH_SLOTS / 16);
        id.expect("ids fall into every slot")
    }

    async fn transact(
        &self,
        at: usize,
        ops: &[Op],
        gate: oneshot::Receiver<()>,
    ) -> Result<(), Error> {
        let open = self.space().begin().await?;
        for op in ops {
            match open.query(self.statement(*op)).await {
                Err(it) if *op == Op::Constrain && it.code == TAKEN[0] => {
                    self.note(at, vec![CONTESTED]);
                    return Ok(());
                }
                response => self.note(at, rows(&response?)),
            }
        }
        let _opened = gate.await;
        open.commit().await.map(drop)
    }

    fn statement(&self, op: Op) -> Query {
        let (text, a, b) = match op {
            Op::Transfer(a, b) => (
                "MATCH (a {_id: $a}), (b {_id: $b}) SET a.value = a.value - $amount, b.value = b.value + $amount, \
                 a._expires_at = null, b._expires_at = null RETURN a.value, b.value",
                a,
                b,
            ),
            Op::Derive(a, b) => (
                "OPTIONAL MATCH (a {_id: $a}) MERGE (b {_id: $b}) \
                 SET b:Cell, b.value = coalesce(a.value, 0.0) + 1 RETURN b.value",
                a,
                b,
            ),
            Op::Read(a) => ("MATCH (a {_id: $a}) RETURN a.value", a, a),
            Op::Scan => ("MATCH (a:Cell) RETURN a.value ORDER BY a.value", 0, 0),
            Op::Merge(a) => (
                "MATCH (other:Cell {value: $contested}) WITH count(other) AS found WHERE found = 0 \
                 CREATE (a:Cell {_id: $a, value: $contested}) RETURN a.value",
                a,
                a,
            ),
            Op::Constrain => (
                "CREATE CONSTRAINT FOR (a:Cell) REQUIRE a.value IS UNIQUE",
                0,
                0,
            ),
            Op::Claim(a) => (
                "CREATE (a:Cell {_id: $a, value: $contested}) RETURN a.value",
                a,
                a,
            ),
            Op::Find => ("MATCH (a:Cell {value: $contested}) RETURN a.value", 0, 0),
            Op::Upsert => ("MERGE (a:Cell {value: $contested}) RETURN a.value", 0, 0),
            Op::Swap(a, b) => (
                "MATCH (a {_id: $a}), (b {_id: $b}) WITH a, b, a.value AS first \
                 SET a.value = b.value, b.value = first RETURN a.value, b.value",
                a,
                b,
            ),
            Op::Link(a, b) => (
                "MATCH (a {_id: $a}), (b {_id: $b}) MERGE (a)-[:Cell]->(b) RETURN 1",
                a,
                b,
            ),
            Op::Detach(a) => ("MATCH (a {_id: $a}) DETACH DELETE a", a, a),
            Op::Degree(a, b) => (
                "MATCH ({_id: $a})-[r]->() WITH count(r) AS degree MERGE (b {_id: $b}) \
                 SET b:Cell, b.value = toFloat(degree) RETURN b.value",
                a,
                b,
            ),
            Op::CountById(a, b) => (
                "MATCH (a {_id: $a}) WITH count(a) AS found MERGE (b {_id: $b}) \
                 SET b:Cell, b.value = toFloat(found) RETURN b.value",
                a,
                b,
            ),
            Op::SetExpiry => (
                "MATCH (a:Cell) SET a._expires_at = timestamp() + 3000",
                0,
                0,
            ),
            _ => unreachable!("{op:?} is no statement"),
        };
        Query::new(text.replace("Cell", &self.label))
            .parameter("a", self.id(a))
            .parameter("b", self.id(b))
            .parameter("amount", AMOUNT)
            .parameter("contested", CONTESTED as f64)
    }

    async fn send(&self, at: usize, op: Op) -> Result<Answer, Error> {
        let space = self.space();
        let (space, op) = match op {
            Op::Get(cell) => {
                let found = space.get(&self.id(cell)).await?;
                return Ok(Vec::from_iter(
                    found.map(|it| value_of(it.properties.get(VALUE))),
                ));
            }
            Op::Put(cell, value) => return self.put(self.id(cell), value).await,
            Op::PlainClaim(cell) => return self.put(self.id(cell), CONTESTED).await,
            Op::ClaimInScope => {
                return self.put(format!("{{{}}}cell", self.label), CONTESTED).await;
            }
            Op::Forget(cell) | Op::Purge(cell) => {
                let request = v1::ForgetRequest {
                    id: self.id(cell),
                    purge: op == Op::Purge(cell),
                    // One log entry, which leaves the incoming edges dangling.
                    replay: op == Op::Forget(cell),
                    ..Default::default()
                };
                return space.forget_with(request).await.map(|_| Answer::new());
            }
            Op::Noise(cell) => {
                let properties =
                    (0..NOISE_PROPERTIES).map(|it| (format!("p{it}"), number(at as i64)));
                let memory = v1::Memory {
                    id: self.id(cell + 4),
                    labels: vec!["Noise".into()],
                    properties: properties.collect(),
                    ..Default::default()
                };
                return space.remember(memory).await.map(|_| Answer::new());
            }
            Op::Alias(cell) => {
                let id = v1::Value::from(serde_json::Value::from(self.id(cell)));
                let memory = v1::Memory {
                    id: self.id(cell + 5),
                    properties: [("_id".to_owned(), id)].into(),
                    ..Default::default()
                };
                return space.remember(memory).await.map(|_| Answer::new());
            }
            Op::DividedTotals => return Box::pin(self.divided_totals()).await,
            Op::Export => return self.export().await,
            Op::Backup => return self.back_up().await,
            Op::Tag => {
                let name = format!("{}-{at}", self.label);
                space.create_tag(&name).await?;
                (space.as_of(&name), Op::Scan)
            }
            Op::ReadInScope(cell) => {
                let id = self.id(cell);
                (
                    space.scope(split_id(&id).0.expect("the race is scoped")),
                    Op::Scan,
                )
            }
            _ => (space, op),
        };
        Ok(rows(&space.query(self.statement(op)).await?))
    }

    async fn put(&self, id: String, value: i64) -> Result<Answer, Error> {
        let memory = v1::Memory {
            id,
            labels: vec![self.label.clone()],
            properties: [(VALUE.to_owned(), number(value))].into(),
            ..Default::default()
        };
        self.space().remember(memory).await.map(|_| vec![value])
    }

    /// Only transfers may have changed the cells since their setup.
    async fn divided_totals(&self) -> Result<Answer, Error> {
        let (space, mut totals) = (self.space(), Answer::new());
        let total: i64 = rows(&space.query(self.statement(Op::Scan)).await?)
            .iter()
            .sum();
        for cell in [0, 1] {
            let request = v1::ListVersionsRequest {
                id: self.id(cell),
                ..Default::default()
            };
            let changes = match space.versions(request).await {
                Err(it) if it.code == "NO_HISTORY" => return Ok(totals),
                versions => versions?.changes,
            };
            for millis in changes.iter().map(|it| it.millis.unsigned_abs()) {
                let time = timestamp(millis).replace('Z', &format!(".{:03}Z", millis % 1_000));
                let values = match space.as_of(&time).query(self.statement(Op::Scan)).await {
                    // A clock has jumped.
                    Err(it) if ["INVALID_REVISION", "CURSOR_EXPIRED"].contains(&&*it.code) => {
                        continue;
                    }
                    answer => rows(&answer?),
                };
                totals.extend((values.len() == 2).then(|| values.iter().sum::<i64>()));
            }
        }
        totals.retain(|it| *it != total);
        Ok(totals)
    }

    async fn export(&self) -> Result<Answer, Error> {
        let request = v1::ExportRequest {
            memories: true,
            ..Default::default()
        };
        let (mut stream, mut values) =
            (Box::pin(self.space().export(request)).await?, Answer::new());
        while let Some(batch) = stream.next().await? {
            let cells = batch
                .memories
                .iter()
                .filter(|it| it.labels.contains(&self.label));
            values.extend(cells.map(|it| value_of(it.properties.get(VALUE))));
        }
        values.sort_unstable();
        Ok(values)
    }

    async fn back_up(&self) -> Result<Answer, Error> {
        let shelf = Arc::new(Shelf::default());
        let pull = Pull {
            client: self.client.clone(),
            chunks: Arc::clone(&shelf) as _,
            seams: self.seams.clone(),
            progress: Box::new(|_| {}),
        };
        let partitions = self.client.describe_space(SPACE).await?.partitions;
        let partitions = Vec::from_iter(partitions.iter().map(|it| (it.id, Vec::new())));
        let entries = match pull.space((SPACE, None), partitions, 2).await {
            Ok(entries) => entries,
            Err(BackupError::Client(error)) => return Err(error),
            Err(error) => panic!("a backup: {error}"),
        };
        let (mut values, mut edges) = (Answer::new(), 0);
        for chunk in entries.iter().flat_map(|it| &it.chunks) {
            let bytes = shelf.chunk(chunk.hash).expect("a backup has its chunks");
            for op in decode_chunk(&bytes, CHUNK_RECORDS_MAX).expect("a valid chunk") {
                match op {
                    LogOp::RestoreMemory(it) if it.memory.labels.contains(&self.label) => {
                        let value = PropertiesRef::new(&it.memory.properties, &it.memory.values);
                        let value = value.get(VALUE).map(v1::Value::from);
                        values.push(value_of(value.as_ref()));
                    }
                    LogOp::RestoreEdge(it) if it.relation.as_str().starts_with(&self.label) => {
                        edges += 1
                    }
                    _ => {}
                }
            }
        }
        values.sort_unstable();
        values.push(edges);
        Ok(values)
    }
}
