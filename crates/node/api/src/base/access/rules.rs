//! What each operation touches, by the name of its handler.
//!
//! The rules are written in the table of operations, in the terms defined here. The gRPC door calls the rule
//! for every request, so an operation without one does not compile.

use std::borrow::Borrow;

use engram_cluster::control::history::BRANCH_SEPARATOR;
use engram_core::command::Op;
use engram_core::device_sync::{DeviceId, Model};
use engram_core::rows::PackedRow;
use engram_core::scope::{split_id, split_space as split_scope};
use engram_core::transaction::{EdgeEdit, is_schema_id};
use engram_core::types::EdgeKey;
use engram_proto::v1::*;
use prost::Message;

use super::embedders::Texts;
use super::{Additions, quoted};
use crate::operations;
use crate::tokens::Role;

/// What one request needs.
pub struct Need<'a> {
    pub operation: &'static str,
    pub(super) reach: Reach<'a>,
    /// As the request names it, unchecked.
    pub scope: Option<&'a str>,
    pub(super) effect: Effect<'a>,
    /// Says which scopes the ids of the request are in, and what each gains.
    pub(super) added: Additions,
    pub(super) device: Option<DeviceId>,
    pub(super) texts: Texts<'a>,
    /// Memories of which it may copy the whole into history, however little it changes.
    pub(super) updates: u64,
    builds: bool,
    /// What an administrative change asks for, for the audit log.
    pub(super) detail: String,
}

/// Spaces are named as the request names them, with branch and point.
#[derive(Clone, Copy)]
pub(super) enum Reach<'a> {
    Space(&'a str),
    Spaces(&'a str, &'a str),
    /// The operation itself leaves out the spaces that the caller does not see.
    Listing,
    Cluster,
}

pub(super) enum Effect<'a> {
    Read,
    Write(Growth<'a>),
    Administer,
}

/// What a write may add to its space.
#[derive(Clone, Copy)]
pub(super) enum Growth<'a> {
    None,
    /// Replaced memories count too: telling them from new ones is the work that a quota saves.
    Known {
        memories: u64,
        bytes: u64,
    },
    /// Only checked. The operation reserves its room once it knows all that it adds.
    Preview {
        memories: u64,
        bytes: u64,
    },
    /// A plain forget in a branch, which copies what the branch has inherited into its history.
    Inherited,
    /// The record of a device's push, decoded only if the space has a quota.
    Push(&'a [u8]),
    /// The same for a command to a device's own space.
    Device(&'a [u8]),
    /// The same for a chunk of restored records.
    Chunk(&'a [u8]),
}

impl<'a> Need<'a> {
    fn new(reach: Reach<'a>, effect: Effect<'a>) -> Self {
        Self {
            operation: "",
            reach,
            scope: None,
            effect,
            added: Additions::default(),
            device: None,
            texts: Texts::default(),
            updates: 0,
            builds: false,
            detail: String::new(),
        }
    }

    pub(super) fn space(&self) -> Option<&'a str> {
        match self.reach {
            Reach::Space(space) | Reach::Spaces(space, _) => Some(space),
            Reach::Listing | Reach::Cluster => None,
        }
    }

    /// The bytes that the request brings, if it makes its space larger.
    pub(super) fn added_bytes(&self) -> Option<u64> {
        match self.effect {
            Effect::Write(Growth::Known { bytes, .. } | Growth::Preview { bytes, .. }) => {
                Some(bytes)
            }
            Effect::Write(
                Growth::Push(record) | Growth::Device(record) | Growth::Chunk(record),
            ) => Some(record.len() as u64),
            Effect::Administer => self.builds.then_some(0),
            Effect::Write(Growth::None | Growth::Inherited) | Effect::Read => None,
        }
    }

    /// An administrative change that needs disk space.
    fn building(self, builds: bool) -> Self {
        Self { builds, ..self }
    }

    /// All that it adds belongs to this memory.
    fn at(mut self, id: &str) -> Self {
        if let Effect::Write(Growth::Known { memories, bytes }) = self.effect {
            self.added.add(id, memories, bytes);
        }
        self
    }

    fn at_source(self, edge: Option<&EdgeRef>) -> Self {
        self.at(edge.map_or("", |it| &it.from))
    }

    /// Each of the `items` belongs to the memory with its id, and adds so many `memories`.
    fn at_each<T: Message>(mut self, items: &[T], id: fn(&T) -> &str, memories: u64) -> Self {
        for item in items.iter().filter(|it| split_id(id(it)).0.is_some()) {
            let bytes = stored_bytes(1, item.encoded_len());
            self.added.add(id(item), memories, bytes);
        }
        self
    }

    /// See [`Growth::Preview`].
    fn reserving_later(mut self) -> Self {
        if let Effect::Write(Growth::Known { memories, bytes }) = self.effect {
            self.effect = Effect::Write(Growth::Preview { memories, bytes });
        }
        self
    }

    pub(super) fn role(&self) -> Role {
        match self.effect {
            Effect::Read => Role::Read,
            Effect::Write(_) => Role::Write,
            Effect::Administer => Role::Admin,
        }
    }

    /// A second space, which the operation reads.
    fn and(self, second: &'a str) -> Self {
        let reach = self
            .space()
            .map_or(self.reach, |first| Reach::Spaces(first, second));
        Self { reach, ..self }
    }

    /// For dry runs and the like.
    fn unless(self, only_reads: bool) -> Self {
        match only_reads {
            true => Self {
                effect: Effect::Read,
                texts: Texts::default(),
                ..self
            },
            false => self,
        }
    }

    /// An empty name stands for all spaces.
    fn or_if_unnamed(self, all: Reach<'a>) -> Self {
        match self.space() {
            Some("") => Self { reach: all, ..self },
            _ => self,
        }
    }

    /// The last step of every rule. An operation on two spaces refuses them unless they name the same scope.
    fn named(self, operation: &'static str) -> Self {
        let (reach, scope) = match self.reach {
            Reach::Space(name) => (Reach::Space(split_scope(name).0), split_scope(name).1),
            Reach::Spaces(first, second) => {
                let ((first, scope), (second, other)) = (split_scope(first), split_scope(second));
                (Reach::Spaces(first, second), scope.or(other))
            }
            other => (other, None),
        };
        Self {
            operation,
            reach,
            scope,
            ..self
        }
    }

    fn by(self, device: Option<DeviceId>) -> Self {
        Self { device, ..self }
    }

    /// The embedder that the space is to get.
    fn naming(mut self, embedder: &'a str) -> Self {
        self.texts.names = embedder;
        self
    }

    /// A write whose texts bring their vectors.
    fn storing_texts(mut self) -> Self {
        self.texts.stores = true;
        self
    }

    fn embedding(mut self, embeds: bool) -> Self {
        self.texts.embeds = embeds;
        self
    }

    fn asking(self, mode: SearchMode, vector: &[f32]) -> Self {
        self.embedding(mode != SearchMode::Keyword && vector.is_empty())
    }

    fn remembering(self, memories: &[Memory]) -> Self {
        let texts = Texts::of_memories(memories);
        Self { texts, ..self }
    }

    fn updating(self, updates: &[UpdateRequest]) -> Self {
        let texts = Texts::of_updates(updates);
        Self {
            texts,
            updates: updates.len() as u64,
            ..self
        }
    }

    fn rewriting(self, updates: u64) -> Self {
        Self { updates, ..self }
    }

    fn about(self, detail: String) -> Self {
        Self { detail, ..self }
    }
}

fn reads(space: &str) -> Need<'_> {
    Need::new(Reach::Space(space), Effect::Read)
}

/// A write that is allowed over quota.
fn changes(space: &str) -> Need<'_> {
    Need::new(Reach::Space(space), Effect::Write(Growth::None))
}

/// `most`: the memories that it may forget.
fn forgets(space: &str, purge: bool, most: u64) -> Need<'_> {
    match !purge && split_scope(space).0.contains(BRANCH_SEPARATOR) {
        true => Need {
            updates: most,
            ..Need::new(Reach::Space(space), Effect::Write(Growth::Inherited))
        },
        false => changes(space),
    }
}

/// What a memory or an association takes at least beyond its bytes in a request: keys, times and index entries.
const RECORD_OVERHEAD_BYTES: usize = 96;

pub(crate) fn stored_bytes(records: usize, request_bytes: usize) -> u64 {
    (request_bytes + records * RECORD_OVERHEAD_BYTES) as u64
}

fn adds<'a>(space: &'a str, memories: usize, request: &impl Message) -> Need<'a> {
    adds_records(space, (memories, 0), request)
}

fn adds_records<'a>(
    space: &'a str,
    (memories, edges): (usize, usize),
    request: &impl Message,
) -> Need<'a> {
    let bytes = stored_bytes(memories + edges, request.encoded_len());
    let memories = memories as u64;
    Need::new(
        Reach::Space(space),
        Effect::Write(Growth::Known { memories, bytes }),
    )
}

fn administers(space: &str) -> Need<'_> {
    Need::new(Reach::Space(space), Effect::Administer)
}

fn lists() -> Need<'static> {
    Need::new(Reach::Listing, Effect::Read)
}

fn administers_cluster(detail: String) -> Need<'static> {
    Need::new(Reach::Cluster, Effect::Administer).about(detail)
}

/// The first fields of a sync record. If they do not decode, the operation refuses the whole.
fn start_of<T: serde::de::DeserializeOwned>(request: &SyncRequest) -> Option<T> {
    let (_version, fields) = request.record.split_first()?;
    Some(postcard::take_from_bytes::<T>(fields).ok()?.0)
}

fn device_after_model(request: &SyncRequest) -> Option<DeviceId> {
    start_of::<(Model, DeviceId)>(request).map(|(_, device)| device)
}

fn describe_key(key: &CreateKeyRequest) -> String {
    let spaces = key.spaces.iter().take(super::keys::KEY_PATTERNS_MAX);
    format!(
        "key {}, {}, spaces {}, rate {}, device rate {}, lifetime {} ms",
        quoted(&key.name),
        key.role().as_str_name(),
        Vec::from_iter(spaces.map(|it| quoted(it))).join(" "),
        key.rate,
        key.device_rate,
        key.lifetime_millis
    )
}

fn describe_quota(quota: &SetQuotaRequest) -> String {
    let limit = |it: Option<u64>| it.map_or("unchanged".to_owned(), |it| it.to_string());
    let (memories, bytes) = (limit(quota.memories), limit(quota.bytes));
    format!(
        "space {}, memories {memories}, bytes {bytes}",
        quoted(&quota.space)
    )
}

macro_rules! rules {
    ($(
        $module:ident::{$service:ident, $server:ident} $(with $($limit:ident),+)? {$(
            $method:ident: $role:ident, $mode:ident $room:ident.$handler:ident $(for $rpc:ident)? ($it:tt: $request:ty)
                -> $response:ty $(as $stream:ident)? $(= $rule:expr)?;
        )*}
    )*) => {$($($(
        pub fn $handler($it: &$request) -> Need<'_> {
            $rule.named(stringify!($handler))
        }
    )?)*)*};
}

operations!(rules);

pub fn cluster_status(_: &StatusRequest) -> Need<'_> {
    lists().named("cluster_status")
}

/// For a call over Bolt, which reads a space or lists what its caller sees. What it changes is authorized again.
pub fn in_session<'a>(operation: &'static str, space: Option<&'a str>) -> Need<'a> {
    space.map_or(lists(), reads).named(operation)
}

/// For a statement that can write, before it runs.
pub fn may_write(space: &str) -> Need<'_> {
    changes(space).named("query")
}

/// What the changes of a transaction take of quotas.
#[derive(Default)]
pub struct CommitSize {
    memories: u64,
    rewritten: u64,
    forgotten: u64,
    records: usize,
    bytes: usize,
    texts: Texts<'static>,
    added: Additions,
}

impl CommitSize {
    pub fn of(
        ops: impl Iterator<Item = impl Borrow<Op>>,
        edges: &[(EdgeKey, EdgeEdit)],
        bytes_of: fn(&Op) -> usize,
    ) -> Self {
        let (mut memories, mut rewritten, mut forgotten) = (0, 0, 0);
        let (mut records, mut bytes) = (0, 0);
        let (mut texts, mut added) = (Texts::default(), Additions::default());
        for op in ops {
            let op = op.borrow();
            match op {
                Op::Remember(it) if is_schema_id(it.id.as_str()) => {}
                Op::Update(it) if is_schema_id(it.id.as_str()) => {}
                Op::Remember(it) => {
                    memories += 1;
                    texts = texts.with(&it.content, it.embedding.is_none());
                }
                Op::Update(it) => {
                    rewritten += 1;
                    let content = it.content.as_deref().unwrap_or_default();
                    texts = texts.with(content, it.embedding.is_none());
                }
                Op::Forget(_) => {
                    forgotten += 1;
                    continue;
                }
                _ => {}
            }
            let size = bytes_of(op);
            (records, bytes) = (records + 1, bytes + size);
            if let Ok(id) = op.memory_or_slot() {
                let is_new = op.memory().is_some() && !is_schema_id(id.as_str());
                added.add(id.as_str(), is_new.into(), stored_bytes(1, size));
            }
        }
        for (_, edit) in edges {
            if let EdgeEdit::Properties(_) = edit {
                (records, bytes) = (records + 1, bytes + edit.bytes());
            }
        }
        Self {
            memories,
            rewritten,
            forgotten,
            records,
            bytes,
            texts,
            added,
        }
    }
}

/// For the changes of a transaction. One that only deletes is allowed over quota.
pub fn commits(space: &str, size: CommitSize) -> Need<'_> {
    let (memories, bytes) = (size.memories, stored_bytes(size.records, size.bytes));
    let need = match size.records {
        0 => forgets(space, false, size.forgotten),
        _ => Need::new(
            Reach::Space(space),
            Effect::Write(Growth::Known { memories, bytes }),
        )
        .rewriting(size.rewritten),
    };
    Need {
        added: size.added,
        texts: size.texts,
        ..need
    }
    .named("commit")
}

pub(super) fn import(batch: &ImportBatch) -> Need<'_> {
    if !batch.chunk.is_empty() {
        let effect = Effect::Write(Growth::Chunk(&batch.chunk));
        let need = Need::new(Reach::Space(&batch.space), effect);
        return need.storing_texts().named("import");
    }
    let (mut memories, mut edges) = (batch.memories.len(), batch.edges.len());
    let (mut texts, mut added) = (Texts::of_memories(&batch.memories), Additions::default());
    let mut rest = &batch.packed_rows[..];
    let mut unread = rest.len();
    // The operation refuses the whole batch for a malformed row.
    while let Some(Ok(row)) = PackedRow::take(&mut rest) {
        let bytes = std::mem::replace(&mut unread, rest.len()) - rest.len();
        let (id, new) = match row {
            PackedRow::Memory(it) => {
                memories += 1;
                texts = texts.with(it.content, it.embedding.is_empty());
                (it.id, 1)
            }
            PackedRow::Edge(it) => {
                edges += 1;
                (it.from, 0)
            }
        };
        if split_id(id).0.is_some() {
            added.add(id, new, stored_bytes(1, bytes));
        }
    }
    let need = adds_records(&batch.space, (memories, edges), batch);
    Need {
        added,
        texts,
        ..need
    }
    .at_each(&batch.memories, |it| &it.id, 1)
    .at_each(&batch.edges, |it| &it.from, 0)
    .named("import")
}

/// The rule of a call on a pipeline.
pub fn pipelined(call: &call::Request) -> Need<'_> {
    use call::Request;
    match call {
        Request::Remember(it) => remember(it),
        Request::Forget(it) => forget(it),
        Request::Associate(it) => associate(it),
        Request::Strengthen(it) => strengthen(it),
        Request::Dissociate(it) => dissociate(it),
        Request::Get(it) => get(it),
    }
}
