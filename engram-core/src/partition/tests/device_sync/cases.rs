//! What a user sees in each kind of encounter.

use super::super::prepared::{decide, prepare, transaction};
use super::super::support::{associate, config, dissociate, forget, id, remember};
use super::side::{Clock, Side, always};
use crate::command::{Op, OpOutcome, PartitionCommand, Update};
use crate::device_sync::{Model, SyncCommand, SyncOutcome, Verdict};
use crate::filter::Filter;
use crate::history::Choice;
use crate::keys;
use crate::limits::COMMAND_BYTES_MAX;
use crate::types::Value;

fn text(name: &str, content: &str) -> Vec<Op> {
    let mut memory = remember(name, Some([content.len() as f32, 1.0, 0.0, 0.0]));
    memory.content = content.into();
    vec![Op::Remember(memory)]
}

fn label(name: &str, label: &str) -> Vec<Op> {
    let mut update = Update::new(id(name));
    update.add_labels.insert(label.into());
    vec![Op::Update(update)]
}

fn purge(name: &str, side: &Side) -> Vec<Op> {
    let mut op = forget(name, side.partition.context());
    if let Op::Forget(forget) = &mut op {
        forget.purge = true;
    }
    vec![op]
}

/// A hub that had the memory `m` before it had devices, and two devices that have pulled it.
fn three() -> (Side, Side, Side) {
    let clock = Clock::new(1_000.into());
    let hub = Side::new(&clock);
    hub.write(text("m", "first"));
    hub.write(vec![associate("m", "n", 0.5)]);
    let hub = hub.into_hub();
    let [one, two] = [(); 2].map(|()| {
        let mut device = Side::new(&clock);
        device.register();
        device.pull(&hub);
        device
    });
    (hub, one, two)
}

fn observations(side: &Side) -> Option<u64> {
    side.edge("m", "n").map(|edge| edge.evidence.count)
}

#[test]
fn a_conflict_keeps_both_versions_until_it_is_resolved() {
    let (hub, mut one, mut two) = three();
    one.write(text("m", "by one"));
    two.write(text("m", "by two"));
    assert_eq!(one.push(&hub), [Verdict::Accept]);
    assert_eq!(two.push(&hub), [Verdict::Conflict]);
    two.sync(&hub);
    assert_eq!(
        [&hub, &two].map(|it| it.content("m").expect("exists")),
        ["by one", "by two"]
    );
    let (conflicts, _) = two.partition.sync_conflicts(None).expect("reads");
    assert_eq!(conflicts[0].fields, ["content"]);
    let (ours, theirs) = (&conflicts[0].ours.version, &conflicts[0].theirs.version);
    assert_eq!((ours.device, theirs.device), (two.device, one.device));
    assert!(ours.millis > theirs.millis);

    two.resolve(always(Choice::Newer));
    assert_eq!(two.push(&hub), [Verdict::Accept]);
    one.pull(&hub);
    assert_eq!(one.memory("m"), two.memory("m"));
    assert_eq!(one.content("m").as_deref(), Some("by two"));
}

#[test]
fn changes_of_different_fields_combine_and_an_unchanged_body_is_not_sent() {
    let (hub, mut one, mut two) = three();
    one.write(label("m", "red"));
    two.write(label("m", "blue"));
    let has_body = |side: &Side| side.page_to_push(1, 9).memories[0].state.has_embedding();
    assert!(!has_body(&one));
    one.sync(&hub);
    assert!(!two.page_to_pull(&hub).0.memories[0].has_embedding());
    two.sync(&hub);
    one.pull(&hub);
    let merged = one.memory("m").expect("exists");
    assert_eq!(Vec::from_iter(&merged.memory.labels), ["blue", "red"]);
    assert_eq!(
        (merged.memory.content.as_str(), merged.embedding.is_some()),
        ("first", true)
    );
    assert_eq!(
        two.page_to_pull(&hub).0.memories,
        [],
        "a device's own push does not come back"
    );
}

#[test]
fn a_restored_device_neither_repeats_evidence_nor_revives_a_memory() {
    let (hub, mut one, _) = three();
    one.write(text("new", "short-lived"));
    one.write(vec![associate("m", "n", 0.25)]);
    let mut restored = one.copy();
    one.sync(&hub);
    one.write(vec![forget("new", one.partition.context())]);
    one.sync(&hub);

    restored.write(vec![associate("m", "n", 0.125)]);
    restored.register();
    assert_eq!(restored.push(&hub), [Verdict::Stale]);
    assert_eq!([&hub, &restored].map(|it| it.content("new")), [None, None]);
    assert_eq!([&hub, &restored].map(observations), [Some(3); 2]);
}

#[test]
fn a_removal_takes_what_its_device_had_seen_and_a_pull_keeps_unpushed_evidence() {
    let (hub, mut one, mut two) = three();
    two.write(vec![associate("m", "n", 0.25)]);
    two.push(&hub);
    one.write(vec![associate("m", "n", 0.125)]);
    one.write(vec![dissociate("m", "n", one.partition.context())]);
    one.write(vec![associate("m", "n", 1.0)]);
    one.pull(&hub);
    let expected = one.edge("m", "n").expect("exists");
    assert_eq!(expected.evidence.sum_wc, (1 << 32) + (1 << 30));
    one.push(&hub);
    assert_eq!(hub.edge("m", "n"), Some(expected));
}

#[test]
fn a_purge_wins_over_an_edit_and_leaves_nothing() {
    let (hub, mut one, mut two) = three();
    two.write(text("m", "secret edit"));
    one.write(purge("m", &one));
    assert!(!one.stores_anywhere("first"));
    one.sync(&hub);
    two.sync(&hub);
    for side in [&hub, &one, &two] {
        assert!(!side.stores_anywhere("first") && !side.stores_anywhere("secret"));
        assert_eq!((side.unsynced(), observations(side)), ([0; 3], None));
    }
    two.write(text("m", "again"));
    two.sync(&hub);
    assert_eq!(hub.content("m").as_deref(), Some("again"));
}

#[test]
fn a_device_that_registers_again_with_the_hubs_own_data_adds_nothing() {
    let (hub, mut one, _) = three();
    assert_eq!(one.command(SyncCommand::Unregister), SyncOutcome::Done);
    one.assert_scrubs();
    one.write(text("other", "while unregistered"));
    one.register();
    assert_eq!(one.unsynced(), [2, 1, 0]);
    one.sync(&hub);
    assert_eq!((one.unsynced(), observations(&hub)), ([0; 3], Some(1)));
    assert_eq!(hub.memory("other"), one.memory("other"));
}

#[test]
fn a_record_with_a_bottomless_value_is_refused() {
    // The version, then lists of one item each.
    let bytes = [&[1][..], &[5, 1].repeat(1 << 20)].concat();
    assert!(keys::decode::<Value>(&bytes).is_err());
    let deepest = (0..16).fold(Value::Null, |inner, _| Value::List(vec![inner]));
    assert_eq!(keys::decode(&keys::encode(&deepest)), Ok(deepest));
}

#[test]
fn edges_from_before_the_registration_sync_when_their_source_becomes_a_memory() {
    let clock = Clock::new(1_000.into());
    let (hub, mut device) = (Side::new(&clock), Side::new(&clock));
    hub.write(vec![associate("m", "n", 0.5)]);
    device.write(vec![associate("m", "o", 0.25)]);
    let hub = hub.into_hub();
    device.register();
    device.sync(&hub);
    device.write(text("m", "late"));
    device.sync(&hub);
    for to in ["n", "o"] {
        assert!(hub.edge("m", to).is_some());
        assert_eq!(device.edge("m", to), hub.edge("m", to));
    }
}

#[test]
fn an_expiry_that_the_hub_has_put_off_loses_nothing() {
    let (hub, mut one, _) = three();
    let expiry = |at| {
        let mut update = Update::new(id("m"));
        update.expires_at_millis = Some(Some(at));
        vec![Op::Update(update)]
    };
    hub.write(expiry(2_000));
    one.pull(&hub);
    hub.write(expiry(9_000));
    (0..500).for_each(|_| one.write(vec![Op::Expire(id("m"))]));
    assert_eq!(
        (one.memory("m"), observations(&one), one.unsynced()),
        (None, None, [0; 3])
    );
    one.sync(&hub);
    assert_eq!(one.content("m").as_deref(), Some("first"));
    assert_eq!([&hub, &one].map(observations), [Some(1); 2]);
}

#[test]
fn a_device_purges_a_memory_that_is_outside_its_filter() {
    let (hub, mut one, _) = three();
    one.filter = Some(Filter::parse("not label = \"out\"").expect("parses"));
    hub.write(label("m", "out"));
    one.pull(&hub);
    hub.write(text("unheard", "of"));
    assert_eq!(one.memory("m"), None);
    for name in ["m", "unheard"] {
        one.write(purge(name, &one));
    }
    one.sync(&hub);
    assert_eq!([hub.memory("m"), hub.memory("unheard")], [None, None]);
}

#[test]
fn a_page_of_chinese_notes_fits_the_log_with_its_terms() {
    let mut device = Side::new(&Clock::new(1_000.into()));
    device.register();
    let letters = (0..2_000).filter_map(|number| char::from_u32(0x4e00 + number * 7));
    let content = String::from_iter(letters);
    device.write(Vec::from_iter(
        (0..400).flat_map(|number| text(&number.to_string(), &content)),
    ));
    let mut page = device.partition.pending(0).expect("reads");
    for memory in &mut page.memories {
        memory
            .state
            .prepare(&config(), Some(&mut Default::default()))
            .expect("is valid");
    }
    assert!(page.has_more && keys::encode(&page).len() < COMMAND_BYTES_MAX / 2);
}

#[test]
fn a_push_waits_for_a_lock_and_the_device_then_gets_the_transaction() {
    let (hub, mut one, _) = three();
    one.write(text("m", "by one"));
    hub.apply(|_| prepare(100, label("m", "locked")));
    let command = SyncCommand::Push(Model::of(&config()), one.page_to_push(1, usize::MAX));
    let outcomes = hub.apply(|stamp| PartitionCommand::Sync { stamp, command });
    assert_eq!(outcomes, [OpOutcome::Locked(transaction(100))]);
    assert_eq!(hub.content("m").as_deref(), Some("first"));
    assert_eq!(hub.apply(|_| decide(100, true)), [OpOutcome::DONE]);
    one.sync(&hub);
    assert_eq!(one.memory("m"), hub.memory("m"));
    let merged = hub.memory("m").unwrap().memory;
    assert_eq!(merged.content, "by one");
    assert!(merged.labels.contains("locked"));
    hub.assert_scrubs();
}
