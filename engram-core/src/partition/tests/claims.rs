//! Plain writes under a unique constraint, in a partition that has a copy of the schema.

use super::support::{Driven, write};
use super::transactions::{aged, person, unique_ages};
use crate::command::{InternalCommand, Op, OpOutcome, Write};
use crate::keys;
use crate::partition::records::digest;
use crate::partition::{Claim, ClaimAnswer, PartitionOptions};
use crate::transaction::{ClaimVerdict, Claimed, Prepare, SCHEMA_ID, TransactionId};
use crate::types::{HashSlot, Release, SlotRange, Value};

/// The partition, and ids that belong to it.
fn with_copy() -> (Driven, Vec<String>) {
    let slots = SlotRange {
        end: HashSlot::of(SCHEMA_ID).0,
        ..SlotRange::ALL
    };
    let mut driven = Driven::with(slots, PartitionOptions::default());
    driven.partition.set_release(Release::FOURTH);
    assert!(is_stored(&driven.op(unique_ages())));
    let ids = (0..10_000).map(|number| format!("p{number}"));
    (
        driven,
        ids.filter(|it| slots.contains(HashSlot::of(it)))
            .take(2)
            .collect(),
    )
}

fn is_stored(outcome: &OpOutcome) -> bool {
    matches!(outcome, OpOutcome::Remembered { .. })
}

fn request(counter: u64, ops: Vec<Op>) -> Write {
    write(counter, ops).write().unwrap().clone()
}

fn apply(driven: &mut Driven, command: InternalCommand) -> OpOutcome {
    driven.apply(command.into()).outcomes.remove(0).1
}

fn prepare(driven: &mut Driven, counter: u64, claims: &[Claim], ops: Vec<Op>) -> TransactionId {
    let write = request(counter, ops);
    let id = TransactionId::of(&write);
    let prepare = Box::new(Prepare {
        age: counter,
        home: HashSlot(0),
        others: Vec::new(),
        reserved: Claim::reserved(claims),
        edges: Vec::new(),
        write,
    });
    assert_eq!(
        apply(driven, InternalCommand::Prepare(prepare)),
        OpOutcome::DONE
    );
    id
}

fn claims_of(outcome: &OpOutcome) -> Vec<Claim> {
    let OpOutcome::Unclaimed(claims) = outcome else {
        panic!("{outcome:?} does not turn the write back");
    };
    keys::decode(claims).unwrap()
}

#[test]
fn a_verdict_counts_only_while_its_reservation_lasts() {
    let (mut driven, ids) = with_copy();
    let claims = claims_of(&driven.op(aged(&ids[0], 7)));
    let verdicts = |holder: Option<&str>| {
        vec![ClaimVerdict {
            claim: claims[0].digest(),
            holder: holder.map(str::to_owned),
        }]
    };
    let claimed = |counter, reservation, holder: Option<&str>| {
        InternalCommand::Claimed(Box::new(Claimed {
            reservation,
            verdicts: verdicts(holder),
            write: request(counter, vec![aged(&ids[0], 7)]),
        }))
    };
    let [first, second] = [100, 101].map(|it| prepare(&mut driven, it, &claims, Vec::new()));
    let answer = driven.partition.answer_claims(&claims, second).unwrap();
    assert_eq!(answer, ClaimAnswer::Locked(100, first));

    let refused = apply(&mut driven, claimed(102, first, Some("far")));
    assert!(format!("{refused:?}").contains("far"), "{refused:?}");
    assert_eq!(
        claims_of(&apply(&mut driven, claimed(103, first, None))).len(),
        1
    );
    let stored = apply(&mut driven, claimed(103, second, None));
    assert!(is_stored(&stored) && driven.partition.locks().is_empty());
    assert_eq!(apply(&mut driven, claimed(103, second, None)), stored);
    let answer = driven.partition.answer_claims(&claims, first).unwrap();
    assert_eq!(answer, ClaimAnswer::Taken(verdicts(Some(&ids[0]))));
    // It gains nothing now.
    assert!(is_stored(&driven.op(aged(&ids[0], 7))));
}

#[test]
fn a_write_waits_for_a_prepared_value_and_for_a_prepared_schema() {
    let (mut driven, ids) = with_copy();
    let claims = claims_of(&driven.op(aged(&ids[0], 7)));
    let rival = prepare(&mut driven, 100, &[], vec![aged(&ids[1], 7)]);
    assert_eq!(driven.op(aged(&ids[0], 7)), OpOutcome::Locked(rival));
    let answer = driven
        .partition
        .answer_claims(&claims, TransactionId::default());
    assert_eq!(answer.unwrap(), ClaimAnswer::Locked(100, rival));
    assert_eq!(claims_of(&driven.op(aged(&ids[0], 8))).len(), 1);

    let change = prepare(&mut driven, 101, &[], vec![unique_ages()]);
    assert_eq!(driven.op(aged(&ids[0], 8)), OpOutcome::Locked(change));
}

#[test]
fn the_logged_digest_of_a_claim_keeps_its_format() {
    let (mut driven, ids) = with_copy();
    let value = Value::List(vec![Value::Text("x".into()), Value::Boolean(true)]);
    let claims = claims_of(&driven.op(person(&ids[0], "age", value)));
    let values: &[u8] = b"\x05\x03age\xFF\x04\x03x\xFF\x01\x01\xFF\xFF\xFF";
    let bytes = keys::encode(&(None::<&str>, "Person", values));
    assert_eq!(claims[0].digest(), digest::of_record(&[], &bytes, &[]));
}
