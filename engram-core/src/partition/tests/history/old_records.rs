//! The records of 0.4, in which the properties of an edge had a key of their own, by each way in which they arrive.

use std::sync::Arc;

use super::super::support::{
    P, associate, config, dissociate, id, out_edge, relation, remember, write,
};
use super::family::Family;
use crate::command::{
    Detach, Expected, Forget, Load, LoadId, Op, OpOutcome, PartitionCommand, PutEdge,
};
use crate::edges::{Properties, StoredEdge};
use crate::keys;
use crate::partition::records::{StateRecord, digest, read};
use crate::partition::{Direction, Parents, Partition, PartitionOptions, PartitionSnapshot};
use crate::split::{CopiedRecord, SplitCommand};
use crate::storage::{self, Batch, Durability, MemoryStorage, Order, Reader, Storage};
use crate::transaction::{Commit, EdgeEdit, Premises};
use crate::types::{EdgeKey, PartitionId, Release, SlotRange, Value, Values};

const EDGES: storage::Family = storage::Family::Edges;
const TARGETS: [&str; 7] = [
    "plain", "kept", "orphan", "observed", "set", "unset", "removed",
];

fn note(text: &str) -> Values {
    Values::from([("note".to_owned(), Value::Text(text.to_owned()))])
}

fn edge(to: &str) -> EdgeKey {
    EdgeKey::of(&id("a"), &id(to), &relation("r"))
}

fn edit(family: &mut Family, partition: PartitionId, to: &str, edit: EdgeEdit) {
    family.clock += 1;
    let commit = Commit {
        premises: Premises {
            observed: Some(Vec::new()),
            ..Premises::default()
        },
        edges: vec![(edge(to), edit)],
        write: write(family.clock, Vec::new()).write().unwrap().clone(),
    };
    let outcomes = family.apply(partition, &PartitionCommand::Commit(Box::new(commit)));
    assert_eq!(outcomes, [OpOutcome::DONE]);
}

fn set(text: &str) -> EdgeEdit {
    EdgeEdit::Properties(note(text).into_iter().collect())
}

/// Writes the properties of an edge without new evidence, as a sync does.
fn redate_properties(family: &mut Family, to: &str) {
    family.write(P, vec![Op::Remember(remember("a", None))]);
    let (store, key, mut batch) = (&*family.storage, edge(to), Batch::new());
    let mut state = StateRecord::read(store, P).unwrap().unwrap();
    let mut stored = read::stored_edge(store, P, &key).unwrap();
    let properties = Properties::written(state.sequence, note("synced"));
    let before = stored.properties.replace(properties);
    let [before, after] =
        [&before, &stored.properties].map(|it| digest::of_properties(P, &key, it.as_ref()));
    state.edge_digest = state.edge_digest.wrapping_sub(before).wrapping_add(after);
    state.write(None, P, &mut batch);
    batch.put(EDGES, keys::edge(P, &key), stored.encode().unwrap());
    store.write(batch, Durability::Sync).unwrap();
    family.reopen();
}

/// A root, and branches that have changed each part of an edge alone. The last one is a branch of a branch.
fn family() -> Family {
    let mut family = Family::new();
    let names = TARGETS.into_iter().chain(["a"]);
    family.write(
        P,
        names.map(|it| Op::Remember(remember(it, None))).collect(),
    );
    let put = |to: &&str| {
        Op::PutEdge(PutEdge {
            from: id("a"),
            edge: out_edge(to, 0.5),
            properties: note(&to.repeat(20)),
            replace: false,
        })
    };
    family.write(P, TARGETS[1..].iter().map(put).collect());
    family.write(P, vec![associate("a", "plain", 0.5)]);

    let seen = family.get(P).context();
    redate_properties(&mut family, "orphan");
    family.write(P, vec![dissociate("a", "orphan", seen)]);

    let branch = family.fork(P, None);
    family.write(branch, vec![associate("a", "observed", 1.0)]);
    edit(&mut family, branch, "set", set("on the branch"));
    edit(
        &mut family,
        branch,
        "unset",
        EdgeEdit::Properties(Vec::new()),
    );
    edit(&mut family, branch, "removed", EdgeEdit::Remove);
    // The branch inherits this one from an undo record.
    edit(&mut family, P, "observed", set("after the fork"));
    let below = family.fork(branch, None);
    family.write(below, vec![associate("a", "set", 1.0)]);
    family
}

/// A copy of the store in which the states have the format of 0.4.
fn old_state(family: &Family) -> MemoryStorage {
    let mut batch = Batch::new();
    for of in storage::Family::ALL {
        for record in family.storage.scan(of, &[], &[u8::MAX], Order::Ascending) {
            let (key, value) = record.unwrap();
            batch.put(of, key, value);
        }
    }
    for &partition in family.partitions.keys() {
        let it = StateRecord::read(&*family.storage, partition)
            .unwrap()
            .unwrap();
        let digests = (it.log_hash, it.memory_digest, it.edge_digest);
        let counts = [it.memories, it.edges, it.folded_edges, it.next_vector];
        let state = (
            it.config,
            it.slots,
            it.sequence,
            digests,
            counts,
            it.dropped_client,
        );
        batch.put(
            storage::Family::Metadata,
            keys::state(partition),
            keys::encode(&state),
        );
        batch.delete(storage::Family::Metadata, keys::config(partition));
    }
    let old = MemoryStorage::new();
    old.write(batch, Durability::Sync).unwrap();
    old
}

/// The store as 0.4 would have written it.
fn old_store(family: &Family) -> MemoryStorage {
    let (old, mut batch) = (old_state(family), Batch::new());
    for (&partition, open) in &family.partitions {
        for record in read::range(&*family.storage, EDGES, &keys::all_edges(partition)) {
            let (key, value) = record.unwrap();
            let edge = keys::parse_edge(&key).unwrap();
            let stored = read::decode_stored_edge((!value.is_empty()).then_some(&value)).unwrap();
            match stored.record {
                Some(record) => batch.put(EDGES, key, keys::encode(&record)),
                None if open.fork().is_some() && !stored.inherited.state => {
                    batch.put(EDGES, key, [])
                }
                None => {
                    batch.delete(EDGES, key);
                    batch.delete(EDGES, keys::reverse_edge(partition, &edge));
                }
            }
            let key = keys::edge_properties(partition, &edge);
            match stored.properties {
                Some(properties) => batch.put(EDGES, key, keys::encode(&properties)),
                None if open.fork().is_some() && !stored.inherited.properties => {
                    batch.put(EDGES, key, [])
                }
                None => {}
            }
        }
    }
    old.write(batch, Durability::Sync).unwrap();
    old
}

fn edges_of(partition: &Partition) -> Vec<StoredEdge> {
    let view = partition.view();
    let stored = |to| read::stored_edge(&*view.reader, partition.id(), &edge(to)).unwrap();
    TARGETS.map(stored).into()
}

fn assert_same(converted: &Partition, expected: &Partition, store: &dyn Reader) {
    assert_eq!(edges_of(converted), edges_of(expected));
    let (digests, view) = converted.recompute_digests().unwrap();
    assert_eq!(
        (digests, digests.edge),
        (view.digests(), expected.view().digests().edge)
    );
    let old = keys::all_edge_properties(converted.id());
    assert_eq!(read::range(store, EDGES, &old).count(), 0);
}

#[test]
fn properties_that_outlast_their_evidence_are_no_edge() {
    let family = family();
    let (view, key) = (family.get(P).view(), edge("orphan"));
    assert_eq!(view.properties_of(&key).unwrap(), note("synced"));
    assert_eq!(read::edge(&*view.reader, P, &key).unwrap(), None);
    let shown = view.edge_keys(key.from, Direction::Out).unwrap();
    assert_eq!(
        (shown.len(), shown.contains(&key)),
        (TARGETS.len() - 1, false)
    );
    family.assert_scrubs();
}

/// Returns how many edges with evidence it has removed.
fn purge_target(family: &mut Family, partition: PartitionId, to: &str) -> u64 {
    family.clock += 1;
    let detach = Op::Detach(Detach {
        slot: id("a").hash_slot(),
        targets: [edge(to).to].into(),
        purge: true,
    });
    let outcomes = family.apply(partition, &write(family.clock, vec![detach]));
    family.reopen();
    family.assert_scrubs();
    match outcomes[..] {
        [OpOutcome::Detached { removed, .. }] => removed,
        _ => panic!("{outcomes:?}"),
    }
}

fn is_stored(family: &Family, text: &str) -> bool {
    let mut records = (family.storage).scan(EDGES, &[], &[u8::MAX], Order::Ascending);
    records.any(|it| String::from_utf8_lossy(&it.unwrap().1).contains(text))
}

#[test]
fn a_purge_of_the_target_erases_properties_that_have_outlasted_their_evidence() {
    for is_converted in [false, true] {
        let mut family = family();
        if is_converted {
            family.storage = Arc::new(old_store(&family));
            family.reopen();
        }
        assert!(is_stored(&family, "synced"));
        for partition in Vec::from_iter(family.partitions.keys().rev().copied()) {
            assert_eq!(purge_target(&mut family, partition, "orphan"), 0);
        }
        assert!(!is_stored(&family, "synced"));
    }
}

#[test]
fn a_purge_of_the_target_finds_what_a_branch_wrote_also_after_a_purge_in_its_parent() {
    let mut family = family();
    assert!(is_stored(&family, "on the branch"));
    for partition in Vec::from_iter(family.partitions.keys().copied()) {
        purge_target(&mut family, partition, "set");
    }
    assert!(!is_stored(&family, "on the branch"));
}

#[test]
fn a_purge_of_the_target_has_one_effect_whether_an_old_entry_was_replayed_or_converted() {
    let [replayed, converted] = [false, true].map(|is_converted| {
        let mut family = family();
        let branch = family.fork(P, None);
        family.get(branch).set_release(Release::FOURTH);
        edit(&mut family, branch, "kept", set("by an old entry"));
        if is_converted {
            family.storage = Arc::new(old_store(&family));
        }
        family.reopen();
        family.get(branch).set_release(Release::CURRENT);
        purge_target(&mut family, P, "kept");
        purge_target(&mut family, branch, "kept");
        assert!(!is_stored(&family, "by an old entry"));
        let branch = family.get(branch);
        (edges_of(branch), branch.view().digests())
    });
    assert_eq!(replayed, converted);
}

#[test]
fn a_purge_in_the_parent_has_one_effect_wherever_the_conversion_falls() {
    let purge = |family: &mut Family, partition| {
        let forget = Forget {
            id: id("a"),
            expected: Expected::Anything,
            context: family.get(partition).context(),
            purge: true,
        };
        family.write(partition, vec![Op::Forget(forget)]);
        family.reopen();
    };
    let order = Vec::from_iter(family().partitions.into_keys());
    let mut ends = Vec::new();
    for converted_at in 0..=order.len() {
        let mut family = family();
        let mut states = Vec::new();
        for (step, partition) in order.iter().enumerate() {
            if step == converted_at {
                family.storage = Arc::new(old_store(&family));
                family.reopen();
            }
            purge(&mut family, *partition);
            family.assert_scrubs();
            let state = |it: &Arc<Partition>| (edges_of(it), it.view().digests());
            states.extend(family.partitions.values().map(state));
            if step == 0 {
                let observed = family.get(order[1]).view().properties_of(&edge("observed"));
                assert_eq!(observed.unwrap(), Values::new(), "the branch has no copy");
            }
        }
        let records = family
            .storage
            .scan(EDGES, &[], &[u8::MAX], Order::Ascending);
        for (_, value) in records.map(Result::unwrap) {
            assert!(!value.windows(4).any(|it| it == b"note"), "{value:?}");
        }
        ends.push(states);
    }
    assert!(ends.iter().all(|it| *it == ends[0]));
}

#[test]
fn a_conversion_gives_the_same_records_wherever_it_is_interrupted() {
    let (expected, mut family) = (family(), family());
    let old = old_store(&family);
    (family.partitions.keys()).for_each(|id| Partition::convert(&old, *id).unwrap());
    assert!(old.unsynced_batches() > 6);
    for kept in 0..=old.unsynced_batches() {
        family.storage = Arc::new(old.crash(kept));
        family.reopen();
        for (id, partition) in &family.partitions {
            assert_same(partition, expected.get(*id), &*family.storage);
            assert_eq!(partition.view().state, expected.get(*id).view().state);
        }
    }
}

#[test]
fn an_old_snapshot_is_converted_when_it_is_installed() {
    let (expected, mut family) = (family(), Family::new());
    let old = old_store(&expected).view();
    for (&id, partition) in &expected.partitions {
        let mut stream = Vec::new();
        let snapshot = PartitionSnapshot::without_links(Arc::clone(&old), id, partition.sequence());
        snapshot.write_to(&mut stream).unwrap();
        let parents = |parent| family.partitions.get(&parent).cloned();
        let among = (PartitionOptions::default(), &parents as Parents<'_>);
        let (storage, source) = (Arc::clone(&family.storage), &mut stream.as_slice());
        let installed = Partition::install_among(storage, id, source, Batch::new(), among).unwrap();
        assert_same(&installed, partition, &*family.storage);
        family.partitions.insert(id, installed);
    }
}

#[test]
fn the_old_tables_of_a_load_are_converted_when_they_are_taken() {
    let (expected, family) = (family(), Family::new());
    let (old, root) = (old_store(&expected), expected.get(P));
    let ranges = [keys::all_edges(P), keys::all_edge_properties(P)];
    let tables = ranges.map(|range| {
        let table = family.storage.tables().create(EDGES, &mut |sink| {
            let mut records = read::range(&old, EDGES, &range).map(Result::unwrap);
            records.try_for_each(|(key, value)| sink.put(&key, &value))
        });
        table.unwrap()
    });
    let load = Load {
        id: LoadId([1; 16]),
        tables: tables.into(),
        memories: 0,
        edges: root.view().state.edges,
        memory_digest: 0,
        edge_digest: root.view().digests().edge,
    };
    family.apply(P, &PartitionCommand::Load(load));
    assert_same(family.get(P), root, &*family.storage);
}

#[test]
fn the_old_pages_of_a_split_are_converted_after_the_last_one() {
    let (expected, mut family) = (family(), Family::new());
    let (old, root, mut batch) = (old_store(&expected), expected.get(P), Batch::new());
    // The child has its parent's id, so that their digests can be compared.
    family.storage = Arc::new(MemoryStorage::new());
    let shape = (config(), SlotRange::ALL);
    let child = Partition::create_child(Arc::clone(&family.storage), P, shape, &mut batch);
    family.storage.write(batch, Durability::Sync).unwrap();
    family.partitions.insert(P, child);
    let ranges = [keys::all_edge_properties(P), keys::all_edges(P)];
    for (page, range) in (0..).zip(ranges) {
        let records = read::range(&old, EDGES, &range).map(Result::unwrap);
        let records = records.map(|(key, value)| CopiedRecord {
            family: EDGES,
            name: key[size_of::<PartitionId>()..].to_vec(),
            value: Some(value.into()),
        });
        let (attempt, records) = (0, records.collect());
        let fill = SplitCommand::Fill {
            attempt,
            page,
            records,
        };
        family.apply(P, &PartitionCommand::Split(fill));
        // The upgrade comes between the pages.
        family.storage = Arc::new(old_state(&family));
        family.reopen();
    }
    let open = SplitCommand::Open {
        attempt: 0,
        origin: root.split_origin(),
        forked_from: None,
    };
    family.apply(P, &PartitionCommand::Split(open));
    family.reopen();
    assert_same(family.get(P), root, &*family.storage);
}

#[test]
fn a_purge_of_the_target_erases_what_an_old_branch_has_only_in_its_history() {
    let mut family = family();
    let branch = family.fork(P, None);
    family.get(branch).set_release(Release::FOURTH);
    edit(&mut family, branch, "kept", set("for a while"));
    edit(
        &mut family,
        branch,
        "kept",
        EdgeEdit::Properties(Vec::new()),
    );
    family.get(branch).set_release(Release::CURRENT);
    assert!(is_stored(&family, "for a while"));
    purge_target(&mut family, P, "kept");
    purge_target(&mut family, branch, "kept");
    assert!(!is_stored(&family, "for a while"));
}
