//! The table of applied request ids (ADR 0002): what makes a retried mutation apply once.
//!
//! Read by the applier before a `Write`'s operations and changed with them in one batch. Per client
//! it keeps the outcomes of the greatest counters; when it drops some, the client's floor rises above
//! them. Of clients it keeps those used last, in log order, and those that a wrong clock has made in the
//! future: once forgotten, they would shut out all who come until then. What must hold: the table is a
//! function of the log, and an id it has forgotten is refused, never applied.

use std::collections::BTreeMap;

use super::{ClientRecord, RequestRecord, digest};
use crate::keys;
use crate::limits;
use crate::planted;
use crate::storage::{Batch, Family, Order, Reader, StorageError};
use crate::types::{ClientId, Hlc, PartitionId, Sequence};

/// How much the table remembers. Part of the state machine: all replicas use the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestBounds {
    /// Counters per client that are kept at least; see [`Self::most_per_client`].
    pub per_client: u32,
    pub clients: usize,
}

impl Default for RequestBounds {
    fn default() -> Self {
        Self {
            per_client: limits::REQUESTS_PER_CLIENT as u32,
            clients: limits::CLIENTS_PER_PARTITION,
        }
    }
}

impl RequestBounds {
    /// Counters after which those that are too many are dropped. One search finds them all: one for each write
    /// would cost more than the write.
    fn most_per_client(self) -> u32 {
        self.per_client + self.per_client / 4
    }
}

/// What the table knows of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Admission {
    /// Outcomes of the operations already applied under it; none for a new request.
    Known(KnownRequest),
    /// Below what is remembered; whether it was applied is unknown.
    TooOld,
}

/// A request as storage has it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KnownRequest {
    pub record: RequestRecord,
    /// What its record gives to its client's sum; `None` for a new request.
    pub stored: Option<u128>,
}

/// All clients in memory; outcomes stay in storage.
#[derive(Debug)]
pub struct RequestTable {
    partition: PartitionId,
    bounds: RequestBounds,
    clients: BTreeMap<ClientId, ClientRecord>,
    /// A sequence is one command, hence one client.
    by_use: BTreeMap<Sequence, ClientId>,
    /// The greatest counter that each client has used, where it has used one since the table was loaded: what is
    /// greater needs no search.
    newest: BTreeMap<ClientId, u64>,
    dropped: Option<ClientId>,
    /// Sum mod 2^128 over the clients' records, which hold the sums over their outcomes, as they were when it
    /// was last asked for.
    digest: u128,
    /// Clients whose records have changed since, and what each gave to the sum.
    changed: BTreeMap<ClientId, u128>,
}

/// A change of the table that is in a batch and becomes true when the batch is written.
#[derive(Debug, Default)]
#[must_use]
pub struct TableChange {
    used: Option<(ClientId, ClientRecord)>,
    newest: Option<u64>,
    evicted: Option<ClientId>,
}

impl TableChange {
    /// Whether the command has recorded an outcome, and not only repeated earlier ones.
    pub(crate) fn has_new_outcome(&self) -> bool {
        self.newest.is_some()
    }
}

impl RequestTable {
    pub fn new(partition: PartitionId, bounds: RequestBounds) -> Self {
        assert!(
            bounds.per_client > 0 && bounds.clients > 0,
            "a request table without room"
        );
        Self {
            partition,
            bounds,
            clients: BTreeMap::new(),
            by_use: BTreeMap::new(),
            newest: BTreeMap::new(),
            dropped: None,
            digest: 0,
            changed: BTreeMap::new(),
        }
    }

    /// From storage; `dropped` is in the partition's state record.
    pub fn load(
        reader: &dyn Reader,
        partition: PartitionId,
        bounds: RequestBounds,
        dropped: Option<ClientId>,
    ) -> Result<Self, StorageError> {
        let mut table = Self {
            dropped,
            ..Self::new(partition, bounds)
        };
        let range = keys::clients(partition);
        for entry in reader.scan(Family::Metadata, &range.start, &range.end, Order::Ascending) {
            let (key, value) = entry?;
            let record: ClientRecord =
                keys::decode(&value).map_err(|error| error.at("a request table client"))?;
            let client = keys::parse_client(&key)
                .ok_or_else(|| keys::BadRecord::Empty.at("a request table key"))?;
            table.by_use.insert(record.last_used, client);
            table.clients.insert(client, record);
            table.digest = table.digest.wrapping_add(digest_of_client(client, &record));
        }
        Ok(table)
    }

    /// Of everything that the table remembers: equal where the log is.
    pub fn digest(&mut self) -> u128 {
        for (client, before) in std::mem::take(&mut self.changed) {
            let record = self.clients.get(&client);
            let now = record.map_or(0, |record| digest_of_client(client, record));
            self.digest = self.digest.wrapping_sub(before).wrapping_add(now);
        }
        let dropped = keys::encode(&self.dropped);
        self.digest
            .wrapping_add(digest::of_record(b"dropped", &dropped, &[]))
    }

    /// Clients that it remembers.
    #[must_use]
    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    /// The greatest client ever dropped, once `change` is true.
    pub fn dropped_after(&self, change: &TableChange) -> Option<ClientId> {
        self.dropped.max(change.evicted)
    }

    pub fn admit(
        &self,
        reader: &dyn Reader,
        client: ClientId,
        counter: u64,
    ) -> Result<Admission, StorageError> {
        let floor = match self.clients.get(&client) {
            Some(record) => record.floor,
            None if self.dropped.is_some_and(|dropped| client <= dropped) => {
                return Ok(Admission::TooOld);
            }
            None => 0,
        };
        if counter < floor {
            return Ok(Admission::TooOld);
        }
        if self.newest.get(&client).is_some_and(|it| counter > *it) {
            return Ok(Admission::Known(KnownRequest::default()));
        }
        let key = keys::request(self.partition, client, counter);
        let known = match reader.get(Family::Metadata, &key)? {
            Some(bytes) => KnownRequest {
                record: keys::decode(&bytes).map_err(|error| error.at("a request's outcomes"))?,
                stored: Some(digest::of_record(&key, &bytes, &[])),
            },
            None => KnownRequest::default(),
        };
        Ok(Admission::Known(known))
    }

    /// Notes the outcomes of an admitted request, as they are now; `stamp` is that of its command.
    pub fn record(
        &self,
        reader: &dyn Reader,
        batch: &mut Batch,
        stamp: Hlc,
        id: (ClientId, u64),
        KnownRequest { record, stored }: &KnownRequest,
    ) -> Result<TableChange, StorageError> {
        let (client, counter) = id;
        let at = record.sequence;
        let before = self.clients.get(&client).copied();
        let mut entry = before.unwrap_or(ClientRecord {
            floor: 0,
            last_used: at,
            kept: 0,
            outcomes: 0,
        });
        let (key, value) = (
            keys::request(self.partition, client, counter),
            keys::encode(record),
        );
        let now = digest::of_record(&key, &value, &[]);
        entry.outcomes = entry.outcomes.wrapping_sub(stored.unwrap_or(0));
        entry.outcomes = entry.outcomes.wrapping_add(now);
        batch.put(Family::Metadata, key, value);
        let newest = match (self.newest.get(&client), before) {
            (Some(newest), _) => *newest,
            (None, Some(_)) => self.newest_stored(reader, client)?,
            (None, None) => 0,
        };
        if stored.is_none() {
            entry.kept += 1;
            if entry.kept > self.bounds.most_per_client() {
                self.drop_oldest(reader, batch, client, &mut entry, (counter, now))?;
            }
        }
        entry.last_used = at;
        let evicted = if before.is_none() {
            self.evict(reader, batch, stamp)?
        } else {
            None
        };
        batch.put(
            Family::Metadata,
            keys::client(self.partition, client),
            keys::encode(&entry),
        );
        Ok(TableChange {
            used: Some((client, entry)),
            newest: Some(newest.max(counter)),
            evicted,
        })
    }

    /// Drops the outcomes of a client that are too many. `noted` is the one in the batch, which cannot be read
    /// yet and may itself be among the oldest.
    fn drop_oldest(
        &self,
        reader: &dyn Reader,
        batch: &mut Batch,
        client: ClientId,
        entry: &mut ClientRecord,
        noted: (u64, u128),
    ) -> Result<(), StorageError> {
        let count = (entry.kept - self.bounds.per_client) as usize;
        let mut oldest = self.oldest(reader, client, entry.floor, count)?;
        let place = oldest.partition_point(|(counter, _)| *counter < noted.0);
        oldest.insert(place, noted);
        for (counter, gone) in oldest.into_iter().take(count) {
            let key = keys::request(self.partition, client, counter);
            batch.delete(Family::Metadata, key);
            entry.kept -= 1;
            entry.outcomes = entry.outcomes.wrapping_sub(gone);
            if !planted!("request-floor-stays") {
                entry.floor = entry.floor.max(counter.saturating_add(1));
            }
        }
        Ok(())
    }

    /// A known client used the table again without a new outcome: its place among those used last.
    pub fn touch(&self, batch: &mut Batch, client: ClientId, at: Sequence) -> TableChange {
        let Some(entry) = self.clients.get(&client) else {
            return TableChange::default();
        };
        let entry = ClientRecord {
            last_used: at,
            ..*entry
        };
        batch.put(
            Family::Metadata,
            keys::client(self.partition, client),
            keys::encode(&entry),
        );
        TableChange {
            used: Some((client, entry)),
            ..TableChange::default()
        }
    }

    /// Makes a written change true.
    pub fn commit(&mut self, change: &TableChange) {
        if let Some(client) = change.evicted {
            self.newest.remove(&client);
            self.note_change(client);
            if let Some(record) = self.clients.remove(&client) {
                self.by_use.remove(&record.last_used);
            }
            self.dropped = self.dropped.max(Some(client));
        }
        if let Some((client, record)) = change.used {
            if let Some(newest) = change.newest {
                self.newest.insert(client, newest);
            }
            self.note_change(client);
            if let Some(before) = self.clients.insert(client, record) {
                self.by_use.remove(&before.last_used);
            }
            self.by_use.insert(record.last_used, client);
        }
        assert!(
            self.by_use.len() == self.clients.len(),
            "a client's last use was counted twice"
        );
        assert!(
            self.clients.len() <= self.bounds.clients,
            "the client count exceeds the table's limit"
        );
    }

    /// To be called before a client's record changes.
    fn note_change(&mut self, client: ClientId) {
        let record = self.clients.get(&client);
        let gave = || record.map_or(0, |record| digest_of_client(client, record));
        self.changed.entry(client).or_insert_with(gave);
    }

    fn evict(
        &self,
        reader: &dyn Reader,
        batch: &mut Batch,
        stamp: Hlc,
    ) -> Result<Option<ClientId>, StorageError> {
        if self.clients.len() < self.bounds.clients {
            return Ok(None);
        }
        let has_been = |client: &&ClientId| client.made_millis() <= stamp.millis();
        let mut by_use = self.by_use.values();
        let Some(&client) = by_use.find(has_been).or(self.by_use.values().next()) else {
            return Ok(None);
        };
        // Key by key: after each range deletion, RocksDB's next read rebuilds its index of all range
        // tombstones in the memtable, which is quadratic when every command brings a new client.
        let floor = self.clients.get(&client).map_or(0, |record| record.floor);
        let first = keys::request(self.partition, client, floor);
        let end = keys::requests_of(self.partition, client).end;
        for outcome in reader.scan(Family::Metadata, &first, &end, Order::Ascending) {
            batch.delete(Family::Metadata, outcome?.0);
        }
        batch.delete(Family::Metadata, keys::client(self.partition, client));
        Ok(Some(client))
    }

    /// The least counters whose outcomes are kept, and what their records give to the sum. Nothing
    /// below the floor is kept: the search begins there, because a store walks over everything
    /// that was deleted on its way.
    fn oldest(
        &self,
        reader: &dyn Reader,
        client: ClientId,
        floor: u64,
        count: usize,
    ) -> Result<Vec<(u64, u128)>, StorageError> {
        let first = keys::request(self.partition, client, floor);
        let end = keys::requests_of(self.partition, client).end;
        let entries = reader.scan(Family::Metadata, &first, &end, Order::Ascending);
        let numbered = entries.take(count).map(|entry| {
            let (key, value) = entry?;
            let counter = keys::parse_number(&key);
            let counter = counter.ok_or_else(|| keys::BadRecord::Empty.at("a request's key"))?;
            Ok((counter, digest::of_record(&key, &value, &[])))
        });
        numbered.collect()
    }

    fn newest_stored(&self, reader: &dyn Reader, client: ClientId) -> Result<u64, StorageError> {
        let all = keys::requests_of(self.partition, client);
        let mut entries = reader.scan(Family::Metadata, &all.start, &all.end, Order::Descending);
        let newest = entries.next().transpose()?;
        Ok(newest
            .and_then(|(key, _)| keys::parse_number(&key))
            .unwrap_or(0))
    }
}

/// Adds up each client's outcomes again after a split has given them other keys.
pub fn recompute_sums(
    reader: &dyn Reader,
    partition: PartitionId,
    batch: &mut Batch,
) -> Result<(), StorageError> {
    let records = |range| super::read::range(reader, Family::Metadata, &range);
    for entry in records(keys::clients(partition)) {
        let (key, value) = entry?;
        let client = keys::parse_client(&key).ok_or_else(|| super::read::bad_key("a client"))?;
        let mut record: ClientRecord =
            keys::decode(&value).map_err(|error| error.at("a request table client"))?;
        record.outcomes = 0;
        for entry in records(keys::requests_of(partition, client)) {
            let (key, value) = entry?;
            record.outcomes = (record.outcomes).wrapping_add(digest::of_record(&key, &value, &[]));
        }
        batch.put(Family::Metadata, key, keys::encode(&record));
    }
    Ok(())
}

fn digest_of_client(client: ClientId, record: &ClientRecord) -> u128 {
    digest::of_record(&client.0, &keys::encode(record), &[])
}

/// Whether a request table that arrives record by record is whole: the outcomes of each client add
/// up to what its own record says.
#[derive(Default)]
pub struct TableCheck {
    /// What the clients' records say less what their outcomes add up to.
    open: BTreeMap<ClientId, u128>,
}

impl TableCheck {
    /// One record of the partition's metadata, of whatever kind.
    pub fn take(
        &mut self,
        partition: PartitionId,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), StorageError> {
        if keys::clients(partition).contains(key) {
            let record: ClientRecord =
                keys::decode(value).map_err(|error| error.at("a request table client"))?;
            if let Some(client) = keys::parse_client(key) {
                let open = self.open.entry(client).or_default();
                *open = open.wrapping_add(record.outcomes);
            }
        } else if keys::requests(partition).contains(key)
            && let Some(client) = keys::parse_request(key)
        {
            let open = self.open.entry(client).or_default();
            *open = open.wrapping_sub(digest::of_record(key, value, &[]));
        }
        Ok(())
    }

    /// A client whose outcomes are not those that its record counts.
    #[must_use]
    pub fn incomplete(&self) -> Option<ClientId> {
        let open = self.open.iter().find(|(_, open)| **open != 0);
        open.map(|(client, _)| *client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::OpOutcome;
    use crate::storage::{BatchOp, Durability, MemoryStorage, Storage};

    const P: PartitionId = PartitionId(1);

    struct Driven {
        storage: MemoryStorage,
        table: RequestTable,
        sequence: u64,
        stamp: Hlc,
    }

    impl Driven {
        fn new(per_client: u32, clients: usize) -> Self {
            let table = RequestTable::new(
                P,
                RequestBounds {
                    per_client,
                    clients,
                },
            );
            Self {
                storage: MemoryStorage::new(),
                table,
                sequence: 0,
                stamp: Hlc(u64::MAX),
            }
        }

        /// Whether the request was new, known or too old.
        fn apply(&mut self, client: u8, counter: u64) -> &'static str {
            self.sequence += 1;
            let client = ClientId([client; 16]);
            let admission = self
                .table
                .admit(&self.storage, client, counter)
                .expect("admits");
            let mut batch = Batch::new();
            let at = Sequence(self.sequence);
            let (change, what) = match admission {
                Admission::TooOld => (self.table.touch(&mut batch, client, at), "old"),
                Admission::Known(mut known) if known.stored.is_none() => {
                    known.record = RequestRecord {
                        sequence: at,
                        outcomes: vec![(0, OpOutcome::EdgeChanged)],
                    };
                    let id = (client, counter);
                    let (table, stamp) = (&self.table, self.stamp);
                    let change = table.record(&self.storage, &mut batch, stamp, id, &known);
                    (change.expect("records"), "new")
                }
                Admission::Known(_) => (self.table.touch(&mut batch, client, at), "known"),
            };
            let is_range = |op: &BatchOp| matches!(op, BatchOp::DeleteRange { .. });
            assert!(!batch.ops().iter().any(is_range), "a range tombstone");
            self.storage
                .write(batch, Durability::Buffered)
                .expect("writes");
            self.table.commit(&change);
            what
        }

        fn reload(&mut self) {
            let (bounds, digest) = (self.table.bounds, self.table.digest());
            self.table =
                RequestTable::load(&self.storage, P, bounds, self.table.dropped).expect("loads");
            assert_eq!(self.table.digest(), digest);
            assert_eq!(self.check(|_| true).incomplete(), None);
        }

        /// The check of the records that `travels`.
        fn check(&self, travels: impl Fn(&[u8]) -> bool) -> TableCheck {
            let mut check = TableCheck::default();
            let all = keys::partition_metadata(P);
            for entry in self
                .storage
                .scan(Family::Metadata, &all.start, &all.end, Order::Ascending)
            {
                let (key, value) = entry.expect("reads");
                if travels(&key) {
                    check.take(P, &key, &value).expect("decodes");
                }
            }
            check
        }
    }

    #[test]
    fn a_table_that_lacks_outcomes_or_has_others_is_found() {
        let mut driven = Driven::new(3, 4);
        for counter in [9, 1, 4, 6] {
            driven.apply(1, counter);
            driven.reload();
        }
        driven.apply(2, 1);
        driven.reload();
        let lost = keys::request(P, ClientId([1; 16]), 6);
        assert_eq!(
            driven.check(|key| key != lost).incomplete(),
            Some(ClientId([1; 16]))
        );
        let client = keys::client(P, ClientId([2; 16]));
        assert_eq!(
            driven.check(|key| key != client).incomplete(),
            Some(ClientId([2; 16]))
        );
    }

    #[test]
    fn the_digest_is_that_of_what_was_applied() {
        let applied = |requests: &[(u8, u64)]| {
            let mut driven = Driven::new(3, 2);
            for (client, counter) in requests {
                driven.apply(*client, *counter);
            }
            driven.table.digest()
        };
        let all = [(1, 1), (2, 1), (1, 2), (3, 1)];
        assert_eq!(applied(&all), applied(&all));
        assert_ne!(applied(&all), applied(&all[..3]));
        assert_ne!(applied(&[(1, 1), (1, 2)]), applied(&[(1, 2), (1, 1)]));
    }

    #[test]
    fn a_request_applies_once() {
        let mut driven = Driven::new(4, 4);
        assert_eq!(driven.apply(1, 1), "new");
        assert_eq!(driven.apply(1, 1), "known");
        driven.reload();
        assert_eq!(driven.apply(1, 1), "known");
    }

    #[test]
    fn the_floor_rises_above_dropped_counters() {
        let mut driven = Driven::new(3, 4);
        for counter in [2, 5, 6] {
            assert_eq!(driven.apply(1, counter), "new");
        }
        assert_eq!(driven.apply(1, 1), "new", "below none that was dropped");
        // 1 itself was the least of four: it is dropped at once, and the floor is 2.
        assert_eq!(driven.apply(1, 1), "old");
        assert_eq!(driven.apply(1, 2), "known");
        assert_eq!(driven.apply(1, 7), "new");
        driven.reload();
        assert_eq!(driven.apply(1, 2), "old");
        assert_eq!(driven.apply(1, 3), "new", "late, but above the floor");
        assert_eq!(driven.apply(1, 5), "known");
    }

    #[test]
    fn outcomes_that_are_too_many_go_together() {
        let mut driven = Driven::new(8, 4);
        for counter in (1..=9).chain([20]) {
            assert_eq!(driven.apply(1, counter), "new");
        }
        driven.reload();
        assert_eq!(driven.apply(1, 1), "known", "two more than eight may stay");
        assert_eq!(driven.apply(1, 15), "new", "late");
        assert_eq!(driven.apply(1, 3), "old");
        assert_eq!(driven.apply(1, 4), "known");
        assert_eq!(driven.apply(1, 15), "known");
        driven.reload();
        assert_eq!(driven.apply(1, 20), "known");
        assert_eq!(driven.apply(1, 21), "new");
    }

    #[test]
    fn the_client_used_longest_ago_goes_first() {
        let mut driven = Driven::new(4, 2);
        driven.apply(1, 1);
        driven.apply(3, 1);
        assert_eq!(driven.apply(1, 1), "known", "a retry is a use");
        assert_eq!(driven.apply(4, 1), "new", "3 goes");
        driven.reload();
        assert_eq!(driven.apply(3, 1), "old");
        assert_eq!(
            driven.apply(2, 1),
            "old",
            "never seen, but at or below the greatest dropped"
        );
        assert_eq!(driven.apply(1, 1), "known");
        assert_eq!(driven.apply(5, 1), "new");
        assert_eq!(
            driven.apply(4, 1),
            "old",
            "4 was used longest ago, and is now dropped"
        );
        assert_eq!(
            driven.apply(1, 2),
            "new",
            "an old client that is still kept goes on"
        );
    }

    #[test]
    fn a_client_from_the_future_stays_until_its_time_has_come() {
        let mut driven = Driven::new(4, 2);
        // Between the times at which clients 3 and 9 were made.
        driven.stamp = Hlc::from_millis(ClientId([5; 16]).made_millis());
        assert_eq!(driven.apply(9, 1), "new");
        assert_eq!(driven.apply(1, 1), "new");
        assert_eq!(
            driven.apply(2, 1),
            "new",
            "1 goes, although 9 was used before it"
        );
        assert_eq!(driven.apply(3, 1), "new", "nobody is shut out");
        assert_eq!(driven.apply(9, 1), "known");
        driven.stamp = Hlc(u64::MAX);
        assert_eq!(driven.apply(10, 1), "new");
        assert_eq!(driven.apply(11, 1), "new", "9 goes as any other");
        assert_eq!(driven.apply(9, 1), "old");
    }

    #[test]
    fn dropped_outcomes_leave_storage() {
        let mut driven = Driven::new(4, 1);
        driven.apply(1, 1);
        driven.apply(1, 2);
        driven.apply(2, 1);
        let range = keys::partition_metadata(P);
        let left =
            driven
                .storage
                .scan(Family::Metadata, &range.start, &range.end, Order::Ascending);
        assert_eq!(left.count(), 2, "the second client and its request");
    }
}
