//! A purge leaves nothing of a memory in history or branches, and a trim nothing at all.

use super::super::support::{P, associate, id, relation, remember};
use super::super::transactions::commit;
use super::family::Family;
use crate::command::{Detach, Expected, Forget, Op, OpOutcome, PartitionCommand, Update};
use crate::history::{Event, HistoryCommand};
use crate::storage::{Family as Column, Order};
use crate::transaction::{EdgeEdit, Premises};
use crate::types::{EdgeKey, HashSlot, PartitionId, Sequence};

const SECRET: &str = "the-secret";

fn purge(family: &mut Family, partition: PartitionId) {
    let context = family.get(partition).context();
    let forget = Forget {
        id: id(SECRET),
        expected: Expected::Anything,
        context,
        purge: true,
    };
    family.write(partition, vec![Op::Forget(forget)]);
    let detach = Detach {
        slot: HashSlot(0),
        targets: [id(SECRET).hash()].into(),
        purge: true,
    };
    family.write(partition, vec![Op::Detach(detach)]);
}

fn holds_secret(family: &Family) -> bool {
    let mut records = Column::ALL
        .into_iter()
        .flat_map(|it| family.storage.scan(it, &[], &[0xff], Order::Ascending));
    records.any(|record| {
        record
            .expect("reads")
            .1
            .windows(SECRET.len())
            .any(|it| it == SECRET.as_bytes())
    })
}

fn with_versions() -> (Family, Sequence, PartitionId) {
    let mut family = Family::new();
    let memories = [SECRET, "other"].map(|name| Op::Remember(remember(name, Some([1.0; 4]))));
    family.write(P, memories.into());
    family.write(
        P,
        vec![
            associate(SECRET, "other", 1.0),
            associate("other", SECRET, 1.0),
        ],
    );
    let (_, tag) = family.pin(P, None);
    let branch = family.fork(P, None);
    family.write(
        P,
        vec![
            Op::Remember(remember(SECRET, Some([2.0; 4]))),
            associate("other", SECRET, 0.5),
        ],
    );
    (family, tag, branch)
}

#[test]
fn a_commit_on_a_branch_records_no_source_that_its_parent_has_purged() {
    let digests = [false, true].map(|has_fresh_index| {
        let (mut family, _, branch) = with_versions();
        family.write(branch, vec![associate(SECRET, "third", 0.5)]);
        purge(&mut family, P);
        if has_fresh_index {
            family.reopen();
        }
        let premises = Premises {
            observed: Some(Vec::new()),
            ..Premises::default()
        };
        let mut removal = commit(1, premises, Vec::new());
        let key = EdgeKey::of(&id(SECRET), &id("third"), &relation("r"));
        removal.edges.push((key, EdgeEdit::Remove));
        let command = PartitionCommand::Commit(Box::new(removal));
        assert_eq!(family.apply(branch, &command), [OpOutcome::DONE]);
        family.get(branch).graph_view(None).summary().state
    });
    assert_eq!(digests[0], digests[1]);
}

#[test]
fn a_purge_erases_all_versions() {
    let (mut family, tag, branch) = with_versions();
    family.write(
        branch,
        vec![
            Op::Update(Update::new(id(SECRET))),
            associate("other", SECRET, 0.5),
        ],
    );
    let cached = family.get(P).as_of(tag, 0).expect("is kept");
    assert!(holds_secret(&family));
    purge(&mut family, branch);
    purge(&mut family, P);
    assert!(!holds_secret(&family) && cached.is_retired());
    let past = family.get(P).as_of(tag, 0).expect("is kept");
    assert_eq!(past.select(None).count().expect("counts").matches, 1);
    let changes = family.changes(P, Sequence(1));
    let is_purged = |event: &Event| {
        matches!(
            event,
            Event::Memory {
                before: None,
                after: None,
                ..
            }
        )
    };
    assert_eq!(
        changes.iter().filter(|it| is_purged(&it.0.event)).count(),
        3
    );
    family.assert_scrubs();
}

#[test]
fn a_branch_knows_when_its_parent_was_purged_first() {
    let (mut family, _, branch) = with_versions();
    let hash = [id(SECRET).hash()];
    assert!(!family.get(branch).has_lost_any(&hash).expect("reads"));
    purge(&mut family, P);
    assert!(family.get(branch).has_lost_any(&hash).expect("reads"));
    family.reopen();
    assert_eq!(
        family
            .get(branch)
            .select(None)
            .count()
            .expect("counts")
            .matches,
        1
    );
    family.assert_scrubs();
}

#[test]
fn history_that_is_turned_off_is_deleted_whole() {
    let mut family = Family::new();
    for component in [1.0, 2.0] {
        family.write(
            P,
            vec![
                Op::Remember(remember("a", Some([component; 4]))),
                associate("a", "b", 1.0),
            ],
        );
    }
    family.write(
        P,
        vec![super::super::support::forget("a", family.get(P).context())],
    );
    assert!(family.get(P).history_status().bytes > 0);
    while let Some(command) = family.get(P).due_history_command((None, 9), |_| false, 0) {
        family.command(P, command);
    }
    family.command(
        P,
        HistoryCommand::Configure {
            is_on: true,
            map_index: 8,
        },
    );
    let status = family.get(P).history_status();
    assert_eq!((status.is_on, status.changes, status.bytes), (false, 0, 0));
    family.assert_scrubs();
}
