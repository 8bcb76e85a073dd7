//! A branch that opens beside a parent whose arrays came from a checkpoint.

use std::sync::Arc;

use super::super::arrays::{check, local, name, spreads};
use super::super::saved_arrays::read_saved_arrays;
use super::super::support::{P, associate, remember};
use super::family::Family;
use crate::command::Op;
use crate::partition::{Parents, Partition, PartitionOptions, Verify};
use crate::types::ActorId;

#[test]
fn a_branch_shares_loaded_arrays_and_keeps_its_own_changes() {
    let mut family = Family::new();
    let memories = (0..5).map(|n| Op::Remember(remember(&name(n), None)));
    family.write(P, memories.collect());
    family.write(P, vec![associate("m0", "m1", 1.0)]);
    let branch = family.fork(P, None);
    family.write(P, vec![associate("m1", "m2", 1.0)]);
    family.write(branch, vec![associate("m1", "m3", 1.0)]);
    let change = [local(1, 0, 4, 4)];
    let accepted = family
        .get(branch)
        .accept_local(ActorId([1; 16]), &change, || true);
    accepted.expect("accepts");
    drop(family.get(P).adjacency(None, None, 0));
    family.run_jobs();
    let expected = spreads(&family.get(branch).adjacency(None, None, 0), &[0]);

    let files = family.files.lock().remove(&P).expect("a checkpoint");
    let (storage, options) = (Arc::clone(&family.storage), PartitionOptions::default());
    let among = (options, &(|_| None) as Parents<'_>);
    let parent = Partition::open_checkpointed(
        Arc::clone(&storage),
        P,
        (&files, Verify::AtOnce),
        None,
        among,
    );
    let parent = parent.expect("opens").partition;
    read_saved_arrays(&parent);
    let parents = |_| Some(Arc::clone(&parent));
    let branch = Partition::open_among(storage, branch, None, (options, &parents));
    let branch = branch.expect("opens");
    assert!(branch.graph_arrays().is_some());
    check(&branch);
    assert_eq!(spreads(&branch.adjacency(None, None, 0), &[0]), expected);
}
