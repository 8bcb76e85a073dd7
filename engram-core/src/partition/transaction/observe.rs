//! The digest of a read. A transaction takes it of its snapshot, and each replica again when it applies the commit.
//!
//! What must hold: it is a function of the log. Folding, overlays, the columns and the limits of the attribute index do
//! not change it.

use serde::Serialize;

use super::{Claim, GraphView};
use crate::keys::{self, KeyRange};
use crate::partition::indexes::columns::{ColumnView, Name};
use crate::partition::records::borrowed::BorrowedMemory;
use crate::partition::records::{digest, read};
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::transaction::{Observation, Premises, schema_hash};
use crate::types::{EdgeKey, MemoryHash, Relation, Value, Values};
use crate::value::Cell;

/// The memories whose versions are read together.
const MEMORIES_PER_READ: usize = 64;

pub(super) fn digest_of(value: &impl Serialize) -> u128 {
    digest::of_record(&[], &keys::encode(value), &[])
}

pub(super) fn memory_digest(version: Option<u64>, shows_version: bool) -> u128 {
    version.map_or(0, |it| if shows_version { u128::from(it) + 1 } else { 1 })
}

/// The properties of an edge, if its cells show how all of them are stored.
fn scalar_properties(columns: &ColumnView, key: &EdgeKey) -> Option<Values> {
    let (edge, mut values) = (columns.find_edge(key)?, Values::new());
    for (name, cell) in columns.edge_properties(edge)? {
        let value = match cell {
            Cell::Boolean(it) => Value::Boolean(it),
            Cell::Integer(it) => Value::Integer(it.into()),
            Cell::Float(it) => Value::Float(it),
            Cell::Text(it) => Value::Text(str::from_utf8(it).ok()?.to_owned()),
            _ => return None,
        };
        values.insert(String::from(&*columns.text(name)), value);
    }
    (columns.edge_cell(edge, Name::HAS_NULL) == Cell::Null).then_some(values)
}

impl GraphView {
    /// The properties of ascending edges, in their stored form.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn edge_properties(&self, edges: &[&EdgeKey]) -> Result<Vec<Values>, StorageError> {
        let known: Option<Vec<Values>> = self.columns()?.and_then(|columns| {
            edges
                .iter()
                .map(|it| scalar_properties(columns, it))
                .collect()
        });
        known.map_or_else(|| self.view.properties_of_all(edges), Ok)
    }

    /// Of a view from [`Self::logged`].
    pub(super) fn observe(&self, observation: &Observation) -> Result<u128, StorageError> {
        let view = &self.view;
        Ok(match observation {
            Observation::Exists(memory) => memory_digest(self.version_of(*memory)?, false),
            Observation::Version(memory) => memory_digest(self.version_of(*memory)?, true),
            Observation::Label(memory, label) => {
                u128::from(self.exists(*memory)) + u128::from(self.has_label(*memory, label))
            }
            Observation::IdProperties => u128::from(self.has_id_properties),
            Observation::Unique(label, values) => {
                self.observe_unique(&Claim::new(label.clone(), values.clone()))?
            }
            Observation::Lookup(lookup) => {
                let hashes = self.rows(lookup)?.into_iter();
                let hashes = hashes.map(|row| u128::from_be_bytes(self.attributes.hash(row).0));
                hashes.fold(0, u128::wrapping_add)
            }
            Observation::Edges(memory, heading, types) => {
                let mut sum = 0_u128;
                self.edges((*memory, *heading), types, &mut |it| {
                    sum = sum.wrapping_add(digest_of(&(it.memory, it.relation)));
                })?;
                sum
            }
            Observation::Between(from, to) => digest_of(&self.between(*from, *to)?),
            Observation::Edge(key) => {
                let edge = read::stored_edge(&*view.reader, view.partition, key)?;
                let sums = edge.record.and_then(|it| it.state.value().sums());
                digest_of(&(sums, view.visible_properties(key, edge.properties)))
            }
        })
    }

    /// Every write observes its schema, whose record may be large.
    fn holds_schema(&self, memory: MemoryHash) -> bool {
        let attributes = &self.attributes;
        memory == schema_hash(None)
            || attributes.has_scopes()
                && (attributes.row_of(memory)).is_some_and(|row| attributes.is_schema(row))
    }

    fn version_of(&self, memory: MemoryHash) -> Result<Option<u64>, StorageError> {
        if self.holds_schema(memory) {
            return Ok(self.schema(memory)?.map(|it| it.version.0));
        }
        match self
            .columns()?
            .and_then(|it| Some(it.node_cell(it.node(memory)?, Name::VERSION)))
        {
            Some(Cell::Integer(version)) => Ok(Some(version as u64)),
            _ => Ok(self.view.unexpired(memory)?.map(|it| it.memory.version.0)),
        }
    }

    /// Whether this state would answer a transaction's reads as its snapshot did.
    pub(super) fn satisfies(&self, premises: &Premises) -> Result<bool, StorageError> {
        if self.digests() == premises.state {
            return Ok(true);
        }
        let Some(observed) = &premises.observed else {
            return Ok(false);
        };
        let logged = self.logged(premises.now_millis);
        let holds = logged.repeats(observed)?;
        match logged.check() {
            Ok(()) => Ok(holds),
            // The other replicas decide with an intact index.
            Err(_) => logged.with_fresh_index()?.repeats(observed),
        }
    }

    /// The log waits meanwhile, so the most frequent reads go through the store in order.
    fn repeats(&self, observed: &[(Observation, u128)]) -> Result<bool, StorageError> {
        let (mut memories, mut pairs) = (Vec::new(), Vec::new());
        for (observation, digest) in observed {
            match observation {
                Observation::Version(_) if planted!("commit-ignores-versions") => {}
                Observation::Lookup(_) if planted!("commit-ignores-lookups") => {}
                Observation::Exists(memory) => memories.push((*memory, false, *digest)),
                Observation::Version(memory) if !self.holds_schema(*memory) => {
                    memories.push((*memory, true, *digest));
                }
                Observation::Between(from, to) => pairs.push(((*from, *to), *digest)),
                _ if self.observe(observation)? != *digest => return Ok(false),
                _ => {}
            }
        }
        memories.sort_unstable();
        pairs.sort_unstable();
        Ok(self.repeats_memories(&memories)? && self.repeats_pairs(&pairs)?)
    }

    /// Ascending memories, each with whether its version was read or only its existence.
    fn repeats_memories(
        &self,
        observed: &[(MemoryHash, bool, u128)],
    ) -> Result<bool, StorageError> {
        let view = &self.view;
        for part in observed.chunks(MEMORIES_PER_READ) {
            let reads = Vec::from_iter(part.chunk_by(|a, b| a.0 == b.0));
            let keys = Vec::from_iter(reads.iter().map(|it| keys::memory(view.partition, it[0].0)));
            for (reads, bytes) in reads
                .iter()
                .zip(view.reader.get_sorted(Family::Memories, &keys)?)
            {
                let memory = bytes.as_deref().map(BorrowedMemory::decode).transpose()?;
                let version = match &memory {
                    Some(it) if it.fields.expires_at_millis.is_some() => {
                        self.version_of(reads[0].0)?
                    }
                    _ => memory.map(|it| it.version.0),
                };
                if reads.iter().any(|it| memory_digest(version, it.1) != it.2) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Ascending ends of edges.
    fn repeats_pairs(
        &self,
        observed: &[((MemoryHash, MemoryHash), u128)],
    ) -> Result<bool, StorageError> {
        let reads = Vec::from_iter(observed.chunk_by(|a, b| a.0 == b.0));
        let ranges = Vec::from_iter(reads.iter().map(|it| {
            let mut prefix = Vec::new();
            keys::put_edge(&mut prefix, self.view.partition, it[0].0, "");
            KeyRange::of_prefix(prefix)
        }));
        let mut found = vec![Vec::<Relation>::new(); ranges.len()];
        read::visit_edges::<StorageError>(&*self.view.reader, &ranges, |number, edge| {
            found[number].extend(edge.value.is_live().then(|| edge.relation.clone()));
            Ok(())
        })?;
        Ok(reads
            .iter()
            .zip(&found)
            .all(|(reads, found)| reads.iter().all(|it| it.1 == digest_of(found))))
    }
}
