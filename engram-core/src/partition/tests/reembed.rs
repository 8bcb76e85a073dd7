//! A change of model: staging, sealing, switching and cancelling.

use std::sync::Arc;

use super::support::{Driven, P, forget, id, remember, write};
use crate::command::{
    Op, OpOutcome, PartitionCommand, Reembed, ReembedPhase, Remember, StagedVector, Update,
};
use crate::keys;
use crate::partition::records::read;
use crate::partition::{Partition, RecallQuery};
use crate::storage::{Batch, Durability, Family, MemoryStorage, Storage as _};
use crate::text::{NAME_LABEL, VectorKey};
use crate::types::{EdgeContext, Embedding, Metric};

const MODEL: &str = "new";

/// The new model: two dimensions, of which the first is the length of the text.
fn embedding(content: &str) -> Embedding {
    Embedding::new(vec![content.len() as f32, 1.0], 2, Metric::L2).unwrap()
}

fn command(round: u64, phase: ReembedPhase) -> Reembed {
    Reembed::new(round, phase, MODEL.into(), 2)
}

/// Whether the partition took the command.
fn follow(driven: &mut Driven, command: Reembed) -> bool {
    let applied = driven.apply(PartitionCommand::Reembed(command));
    if driven.partition.is_retired() {
        driven.reopen(None);
    }
    driven.assert_scrubs();
    applied.outcomes.is_empty()
}

/// The command that stages all that is missing now.
fn staging(driven: &Driven, round: u64, phase: ReembedPhase) -> Reembed {
    let (mut command, mut after) = (command(round, phase), None);
    loop {
        let page = driven.partition.unstaged(after, 2, usize::MAX).unwrap();
        for (hash, content) in page.contents {
            let vector = StagedVector::new(VectorKey::of(MODEL, &content), embedding(&content));
            command.vectors.insert(hash, vector);
        }
        after = page.next;
        if after.is_none() {
            return command;
        }
    }
}

fn stage(driven: &mut Driven, round: u64, phase: ReembedPhase) {
    let command = staging(driven, round, phase);
    assert!(follow(driven, command));
}

fn switch(driven: &mut Driven) {
    stage(driven, 2, ReembedPhase::Sealed);
    assert!(follow(driven, command(3, ReembedPhase::Switching)));
}

fn filled() -> Driven {
    let mut driven = Driven::new();
    driven.remember("a", [9.0; 4]);
    driven.remember("a", [1.0; 4]);
    driven.remember("bb", [2.0; 4]);
    driven.op(Op::Remember(remember("ccc", None)));
    driven
}

fn rewrite(name: &str, content: &str) -> Op {
    let mut update = Update::new(id(name));
    update.content = Some(content.into());
    Op::Update(update)
}

fn nearest(partition: &Partition, content: &str) -> Vec<String> {
    let vector = embedding(content);
    let recalled = partition.recall(&RecallQuery::new(vector.components(), 10));
    let hits = recalled.unwrap().hits.into_iter();
    hits.map(|hit| hit.memory.id.to_string()).collect()
}

fn count(driven: &Driven, family: Family, range: &keys::KeyRange) -> usize {
    read::range(&driven.storage, family, range).count()
}

#[test]
fn the_old_vectors_answer_until_the_switch_replaces_them() {
    let mut driven = filled();
    let mut name = remember("name", None);
    name.labels.insert(NAME_LABEL.into());
    driven.op(Op::Remember(name));
    let mut bare = remember("bare", Some([7.0; 4]));
    bare.content = " \n".into();
    driven.op(Op::Remember(bare));
    let page = driven.partition.unstaged(None, 0, 0).unwrap();
    assert_eq!((page.embeddable, page.without_content), (3, 1));

    stage(&mut driven, 1, ReembedPhase::Staging);
    assert_eq!(driven.recall([1.0; 4], 9), ["a", "bb", "bare"]);
    let (old, ids) = (Arc::clone(&driven.partition), [id("a")]);
    switch(&mut driven);

    assert_eq!(nearest(&driven.partition, "about ccc"), ["ccc", "bb", "a"]);
    assert!(driven.partition.has_model(MODEL));
    assert_eq!(
        count(&driven, Family::Vectors, &keys::partition_records(P)),
        3
    );
    assert_eq!(count(&driven, Family::Metadata, &keys::all_staged(P)), 0);
    let get = |partition: &Partition| partition.view().get(&ids, true).unwrap().memories.remove(0);
    let (before, after) = (get(&old).unwrap(), get(&driven.partition).unwrap());
    assert_eq!(before.embedding, Some(vec![1.0; 4]), "a late reader");
    assert_eq!(after.memory.version, before.memory.version);
    assert_eq!(after.memory.embedding_model, MODEL);
    assert!(follow(&mut driven, command(3, ReembedPhase::Switching)));
}

#[test]
fn a_staged_vector_goes_with_its_content() {
    let mut driven = filled();
    let late = staging(&driven, 1, ReembedPhase::Staging);
    stage(&mut driven, 1, ReembedPhase::Staging);
    driven.op(rewrite("a", "a much longer text"));
    driven.op(forget("bb", EdgeContext::default()));
    assert!(follow(&mut driven, late));
    assert_eq!(driven.partition.staged_vectors(), Some(1));
    assert_eq!(count(&driven, Family::Metadata, &keys::all_staged(P)), 1);
    assert!(!follow(&mut driven, command(2, ReembedPhase::Switching)));

    switch(&mut driven);
    assert_eq!(
        nearest(&driven.partition, "a much longer text"),
        ["a", "ccc"]
    );
}

#[test]
fn a_sealed_partition_defers_contents_without_using_their_request_ids() {
    let mut driven = filled();
    let (done, deferred) = (
        write(90, vec![rewrite("a", "x")]),
        write(91, vec![rewrite("a", "y")]),
    );
    let outcomes = driven.apply(done.clone()).outcomes;
    stage(&mut driven, 2, ReembedPhase::Sealed);
    assert_eq!(driven.apply(done).outcomes, outcomes);
    let refused = driven.apply(deferred.clone()).outcomes;
    assert_eq!(refused, [(0, OpOutcome::ModelChanging)]);
    let forgotten = driven.op(forget("bb", EdgeContext::default()));
    assert_eq!(forgotten, OpOutcome::Forgotten { existed: true });

    assert!(follow(&mut driven, command(3, ReembedPhase::Staging)));
    assert!(!follow(&mut driven, command(2, ReembedPhase::Sealed)));
    let outcomes = driven.apply(deferred).outcomes;
    assert!(matches!(outcomes[0].1, OpOutcome::Remembered { .. }));
}

#[test]
fn after_the_switch_a_write_must_be_prepared_for_the_new_model() {
    let mut driven = filled();
    switch(&mut driven);
    let named = |model: &str| {
        Op::Remember(Remember {
            embedding: Some(embedding("d")),
            embedding_model: model.into(),
            ..remember("d", None)
        })
    };
    let unembedded = Op::Remember(remember("d", None));
    for stale in [named("old"), named(""), unembedded, rewrite("a", "x")] {
        assert_eq!(driven.op(stale), OpOutcome::ModelChanging);
    }
    assert!(matches!(
        driven.op(named(MODEL)),
        OpOutcome::Remembered { .. }
    ));
    assert_eq!(nearest(&driven.partition, "d")[0], "d");
}

#[test]
fn cancelling_removes_what_was_staged_and_fences_late_commands() {
    let mut driven = filled();
    let late = staging(&driven, 1, ReembedPhase::Sealed);
    stage(&mut driven, 1, ReembedPhase::Sealed);
    assert!(follow(&mut driven, command(2, ReembedPhase::Cancelling)));
    assert!(!follow(&mut driven, late));
    assert_eq!(driven.partition.staged_vectors(), None);
    assert_eq!(count(&driven, Family::Metadata, &keys::all_staged(P)), 0);
    driven.remember("d", [3.0; 4]);
    assert_eq!(driven.recall([1.0; 4], 9), ["a", "bb", "d"]);
}

#[test]
fn a_snapshot_and_a_replay_reach_the_same_switch() {
    let mut driven = filled();
    stage(&mut driven, 1, ReembedPhase::Staging);
    let mut bytes = Vec::new();
    let snapshot = driven.partition.snapshot().unwrap();
    snapshot.write_to(&mut bytes).unwrap();
    let mut other = Driven::new();
    other.storage = MemoryStorage::new();
    let storage = Arc::new(other.storage.clone());
    other.partition = Partition::install(storage, P, &mut &bytes[..], Batch::new()).unwrap();
    other.log.clone_from(&driven.log);
    assert_eq!(other.partition.staged_vectors(), Some(3));

    switch(&mut driven);
    switch(&mut other);
    let summary = driven.partition.summary();
    assert_eq!(other.partition.summary(), summary);
    driven.storage = driven.storage.crash(0);
    driven.reopen(None);
    assert_eq!(driven.partition.summary(), summary);
}

#[test]
fn a_large_switch_takes_many_batches_and_survives_a_crash_after_each() {
    let switched = || {
        let mut driven = filled();
        for number in 0..12 {
            driven.remember(&"m".repeat(number + 4), [number as f32; 4]);
        }
        stage(&mut driven, 2, ReembedPhase::Sealed);
        (driven.storage.write(Batch::new(), Durability::Sync)).unwrap();
        driven.apply(PartitionCommand::Reembed(command(
            3,
            ReembedPhase::Switching,
        )));
        let vectors = count(&driven, Family::Vectors, &keys::partition_records(P));
        assert!(vectors < 5, "the first batch has {vectors} of 15");
        driven.reopen(None);
        driven
    };
    let records = |driven: &Driven| {
        driven.assert_scrubs();
        assert_eq!(count(driven, Family::Metadata, &keys::all_staged(P)), 0);
        let range = keys::partition_records(P);
        [Family::Memories, Family::Vectors].map(|family| {
            Vec::from_iter(read::range(&driven.storage, family, &range).map(Result::unwrap))
        })
    };
    let whole = records(&switched());
    assert_eq!(whole[1].len(), 15);
    for kept in 0..17 {
        let mut driven = switched();
        driven.crash(kept);
        assert_eq!(records(&driven), whole, "after {kept} batches");
        assert_eq!(nearest(&driven.partition, "about ccc")[0], "ccc");
    }
}
