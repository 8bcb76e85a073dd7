use super::{Change, ChangeSet, ChangeTracker, Touched, TouchedEdge};
use crate::edges::{Properties, StoredEdge};
use crate::storage::{Batch, Family};
use crate::types::{EdgeKey, MemoryHash, Relation, Sequence};

#[test]
fn the_stored_record_outlasts_any_two_changes() {
    let changes: [fn(&mut Touched<u32>); 4] = [
        |it| it.set(None),
        |it| it.set(Some(7)),
        |it| it.edit(0, |number| std::mem::replace(number, 8) != 8),
        |it| {
            let taken = it.take();
            it.set(taken.map(|number| number + 1));
        },
    ];
    for stored in [None, Some(1)] {
        for pair in changes
            .iter()
            .flat_map(|it| changes.map(|next| [*it, next]))
        {
            let mut touched = stored.map_or_else(Touched::absent, |it| Touched::found(it, 0));
            assert_eq!(touched.before(), stored.as_ref());
            for change in pair {
                change(&mut touched);
                assert_eq!(touched.before(), stored.as_ref());
            }
        }
    }
}

#[test]
fn followers_get_every_change_or_no_answer() {
    let edge = |to| EdgeKey {
        from: MemoryHash::of("source"),
        to: MemoryHash::of(to),
        relation: Relation::new("cites").unwrap(),
    };
    let [mut changed, read] = [(); 2].map(|()| {
        TouchedEdge::from(StoredEdge {
            properties: Some(Properties::default()),
            ..StoredEdge::default()
        })
    });
    changed.properties.set(None);
    let mut changes = ChangeSet {
        edges: [(edge("changed"), changed), (edge("read"), read)].into(),
        ..ChangeSet::default()
    };
    let (tracker, [first, second, third]) = (ChangeTracker::default(), [1, 2, 3].map(Sequence));
    let keys = tracker.follow_keys();
    assert_eq!(tracker.between(first, first), Some(Vec::new()));

    let mut batch = Batch::new();
    batch.delete(Family::Edges, vec![1]);
    tracker.note(&[&changes], [first, second], &batch);
    let expected = vec![Change::EdgeProperties(edge("changed"))];
    assert_eq!(tracker.between(second, first), Some(expected));
    assert_eq!(*keys.lock(), Some([(Family::Edges, vec![1])].into()));

    batch.delete_range(Family::Edges, vec![1], vec![2]);
    tracker.note(&[&changes], [second, third], &batch);
    assert_eq!(tracker.between(third, second), None);
    assert_eq!(*keys.lock(), None);

    changes.shrink();
    assert!(changes.edges.keys().eq([&edge("changed")]));
    // Conflict keys name the old values.
    assert!(
        changes.edges[&edge("changed")]
            .properties
            .before()
            .is_some()
    );
}
