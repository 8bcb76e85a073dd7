//! A recorded load has the history of one write of its rows.

use std::sync::Arc;

use super::super::support::{
    CLIENT, P, associate, forget, id, out_edge, relation, remember, write,
};
use super::family::Family;
use crate::command::{Forget, Load, LoadId, Op, OutEdge, PartitionCommand, PutEdge};
use crate::history::{HistoryCommand, Policy};
use crate::limits::EDGE_PROPERTIES_MAX;
use crate::load::{LOAD_SEQUENCE, LoadEdge, Loader, dated};
use crate::partition::records::StateRecord;
use crate::partition::{DiffPlace, Partition};
use crate::rows::PackedProperties;
use crate::storage::{Batch, Durability, StorageError};
use crate::text::MemoryText;
use crate::types::{EdgeContext, Hlc, Relation, Sequence, SlotRange, Value};

const CREATED: Sequence = Sequence(1);
/// More than one record of the change log holds.
const MEMORIES: i128 = 300;

fn put(from: &str, to: &str, relation: Relation, (key, value): (&str, i128)) -> Op {
    Op::PutEdge(PutEdge {
        from: id(from),
        edge: OutEdge {
            relation,
            ..out_edge(to, 0.5)
        },
        properties: [(key.to_owned(), Value::Integer(value))].into(),
        replace: false,
    })
}

/// A chain, with repeated, parallel and dangling edges.
fn rows() -> Vec<Op> {
    let mut rows = Vec::new();
    for n in 0..MEMORIES {
        let (from, to) = (format!("m{n}"), format!("m{}", n + 1));
        let memory = remember(&from, (n % 3 != 0).then_some([n as f32, 1.0, 0.0, 0.0]));
        let text = MemoryText::of(&memory.content);
        rows.push(Op::RememberText(memory, text));
        rows.push(put(&from, &to, relation("r"), ("n", n)));
    }
    let parallel = Relation::parallel("r", 1, 7).expect("is short");
    rows.extend([
        put("m0", "m1", relation("r"), ("other", 1)),
        put("m0", "m1", relation("r"), ("n", -1)),
        put("m0", "m1", parallel, ("n", -2)),
        put("absent", "m1", relation("r"), ("n", -3)),
    ]);
    rows
}

fn staged(family: &Family, rows: Vec<Op>) -> Result<Load, StorageError> {
    let loader = Loader::new(P, SlotRange::ALL, Hlc::from_millis(1_001), usize::MAX);
    let mut loader = loader.recorded(Some(CLIENT));
    let scratch = family.storage.tables().scratch()?;
    for (number, row) in rows.into_iter().enumerate() {
        if number.is_multiple_of(100) {
            loader.spill(&scratch)?;
        }
        if let Op::PutEdge(put) = row {
            let edge = LoadEdge {
                from: put.from.as_str(),
                to: put.edge.to.as_str(),
                relation: put.edge.relation.as_str(),
                weight: put.edge.weight,
                confidence: put.edge.confidence,
            };
            let packed = PackedProperties::pack(&put.properties);
            loader
                .edge(edge, PackedProperties(&packed))
                .expect("is valid");
        } else if let Op::RememberText(memory, text) = row {
            loader.memory(memory, &[], Some(&text)).expect("is valid");
        } else if let Op::Remember(memory) = row {
            loader.memory(memory, &[], None).expect("is valid");
        }
    }
    let mut sealed = loader.seal();
    let parts = sealed.jobs().into_iter().map(|it| it.run(&*family.storage));
    let parts = parts.collect::<Result<_, _>>()?;
    Ok(sealed.finish(LoadId([3; 16]), parts))
}

pub(super) fn load(family: Family) -> Family {
    load_at(family, 1_001)
}

fn load_at(mut family: Family, millis: u64) -> Family {
    let load = staged(&family, rows()).expect("fits");
    let load = dated(
        load,
        (P, CLIENT),
        Hlc::from_millis(millis),
        &*family.storage,
    );
    family.apply(P, &PartitionCommand::Load(load.expect("writes")));
    family.clock += 1;
    family
}

/// The rows as one ordinary write at the sequence of a load.
fn written() -> Family {
    let (mut family, mut batch) = (Family::new(), Batch::new());
    let state = StateRecord::read(&*family.storage, P);
    let mut state = state.expect("reads").expect("exists");
    state.sequence = Sequence(LOAD_SEQUENCE.0 - 1);
    state.write(None, P, &mut batch);
    family
        .storage
        .write(batch, Durability::Sync)
        .expect("writes");
    family.reopen();
    family.clock += 1;
    family.apply(P, &write(1, rows()));
    family
}

fn contents(partition: &Arc<Partition>) -> String {
    let (view, status) = (partition.view(), partition.status());
    let memories = view
        .export_memories(None, 1_000, usize::MAX)
        .expect("reads")
        .memories;
    let edges = view.export_edges(None, 1_000, true).expect("reads").edges;
    format!(
        "{} {} {memories:?} {edges:?}",
        status.memories, status.edges
    )
}

/// The feed, and the state and the differences at each point.
fn observed(family: &Family) -> Vec<String> {
    let (root, changes) = (family.get(P), family.changes(P, CREATED));
    let mut lines = Vec::from_iter(changes.iter().map(|it| format!("{it:?}")));
    lines.push(format!("{} changes", root.history_status().changes));
    let later = (LOAD_SEQUENCE.0..=root.sequence().0).map(Sequence);
    for at in [CREATED].into_iter().chain(later) {
        lines.push(format!(
            "{at} {}",
            contents(&root.as_of(at, 0).expect("is kept"))
        ));
        let mut next = Some(DiffPlace::default());
        while let Some(place) = next {
            let page = root.diff((P, CREATED), (P, at), place).expect("is kept");
            lines.extend(page.differences.iter().map(|it| format!("{at} {it:?}")));
            next = page.next;
        }
    }
    lines.extend(family.partitions.values().map(contents));
    family.assert_scrubs();
    lines.sort();
    lines
}

fn assert_same_after(act: impl Fn(&mut Family)) {
    let [loaded, written] = [load(Family::new()), written()].map(|mut family| {
        act(&mut family);
        observed(&family)
    });
    assert_eq!(loaded.iter().zip(&written).find(|(a, b)| a != b), None);
    assert_eq!(loaded.len(), written.len());
}

fn edit(family: &mut Family) {
    let seen = EdgeContext {
        sequence: LOAD_SEQUENCE,
        ..EdgeContext::default()
    };
    let purge = Forget {
        id: id("m7"),
        expected: crate::command::Expected::Anything,
        context: seen.clone(),
        purge: true,
    };
    family.write(
        P,
        vec![
            put("m2", "m3", relation("r"), ("n", 9)),
            associate("m2", "m9", 1.0),
        ],
    );
    family.write(P, vec![forget("m5", seen), Op::Forget(purge)]);
}

#[test]
fn feed_past_and_diffs_are_those_of_a_write() {
    assert_same_after(|_| ());
    assert_same_after(|family| {
        edit(family);
        family.move_away();
    });
}

#[test]
fn a_load_is_dated_when_it_is_proposed_also_after_a_trim() {
    let mut family = load_at(Family::new(), 5_000);
    let at = |millis| family.get(P).sequence_at(millis).expect("is kept");
    assert_eq!([at(4_999), at(5_000)], [CREATED, LOAD_SEQUENCE]);
    let changes = family.changes(P, CREATED);
    assert!(changes.iter().all(|(it, _)| it.millis == 5_000));
    family.clock += 10_000;
    family.command(
        P,
        HistoryCommand::Trim {
            retention_millis: 0,
        },
    );
    assert!(family.get(P).sequence_at(4_999).is_err());
}

#[test]
fn the_log_of_a_load_has_one_hash_for_a_memory_and_none_for_an_edge() {
    let (family, names) = (
        Family::new(),
        Vec::from_iter((0..30).map(|n| format!("m{n}"))),
    );
    let mut rows = Vec::from_iter(names.iter().map(|it| Op::Remember(remember(it, None))));
    for from in &names {
        rows.extend(
            names
                .iter()
                .map(|to| put(from, to, relation("r"), ("n", 0))),
        );
    }
    let load = staged(&family, rows).expect("fits");
    family.apply(P, &PartitionCommand::Load(load));
    let status = family.get(P).history_status();
    assert_eq!(status.changes, 930);
    assert!(status.bytes < 30 * 16 + 900 * 4, "{}", status.bytes);
}

#[test]
fn a_revert_undoes_a_load() {
    assert_same_after(|family| {
        edit(family);
        family.revert(P, CREATED);
        assert_eq!(family.get(P).status().memories, 0);
    });
}

#[test]
fn a_branch_from_before_a_load_gets_its_rows_only_by_a_merge() {
    for merges in [false, true] {
        assert_same_after(|family| {
            let branch = family.fork(P, Some(CREATED));
            let ends = ["m0", "m1", "m2"].map(|it| Op::Remember(remember(it, None)));
            family.write(branch, ends.into());
            family.write(branch, vec![associate("m0", "m1", 1.0)]);
            if merges {
                family.merge(P, branch, Policy::default());
            }
        });
    }
}

#[test]
fn trims_delete_the_history_of_a_load_even_if_history_was_switched_off() {
    for (is_on, retention_millis) in [(true, 0), (false, u64::MAX)] {
        let mut family = Family::new();
        family.command(
            P,
            HistoryCommand::Configure {
                is_on,
                map_index: 1,
            },
        );
        let mut family = load(family);
        for _ in 0..MEMORIES {
            family.command(P, HistoryCommand::Trim { retention_millis });
        }
        let status = family.get(P).history_status();
        assert_eq!(
            (status.changes, status.bytes, status.floor),
            (0, 0, LOAD_SEQUENCE)
        );
        family.assert_scrubs();
    }
}

#[test]
fn a_crash_after_the_ingestion_leaves_no_history_or_properties() {
    let mut family = Family::new();
    let tables = staged(&family, rows()).expect("fits").tables;
    family.storage.tables().ingest(&tables).expect("ingests");
    family.reopen();
    family.assert_scrubs();
    assert_eq!(observed(&load(family)), observed(&written()));
}

#[test]
fn rows_that_need_the_log_fail_the_load() {
    let twice = vec![Op::Remember(remember("a", None)); 2];
    let too_many =
        (0..=EDGE_PROPERTIES_MAX).map(|n| put("a", "b", relation("r"), (&n.to_string(), 0)));
    for rows in [twice, too_many.collect()] {
        assert!(staged(&Family::new(), rows).is_err());
    }
}
