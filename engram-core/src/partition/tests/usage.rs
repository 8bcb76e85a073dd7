//! Usage follows the commands. The model tests compare it with a count wherever they scrub.

use super::support::{DIMENSION, Driven, associate, forget};
use crate::state::UsagePart;

#[test]
fn usage_is_counted_once_and_then_follows_the_commands() {
    let mut driven = Driven::new();
    driven.remember("a", [1.0; 4]);
    assert_eq!(driven.partition.known_usage(), None);
    let digests = driven.partition.summary();
    let first = driven.partition.usage().expect("counts");
    assert_eq!(driven.partition.summary(), digests);

    driven.remember("b", [2.0; 4]);
    driven.remember("b", [3.0; 4]);
    driven.op(associate("b", "a", 0.5));
    let grown = driven.partition.known_usage().expect("it is kept");
    assert_eq!(
        grown.of(UsagePart::Embeddings),
        u64::from(2 * DIMENSION * 4)
    );
    assert!(grown.of(UsagePart::Associations) > 0);
    assert!(grown.of(UsagePart::Indexes) > first.of(UsagePart::Indexes));
    driven.partition.assert_usage_is_kept();

    driven.op(forget("b", driven.partition.context()));
    let shrunk = driven.partition.known_usage().expect("it is kept");
    for part in [UsagePart::Memories, UsagePart::Embeddings] {
        assert_eq!(shrunk.of(part), first.of(part));
    }
    driven.reopen(None);
    assert_eq!(driven.partition.usage().expect("counts"), shrunk);
}

#[test]
fn a_caller_that_waits_for_a_scan_reports_none() {
    let mut driven = Driven::new();
    driven.remember("a", [1.0; 4]);
    let partition = &driven.partition;
    let (scanning, began) = std::sync::mpsc::sync_channel(0);
    std::thread::scope(|threads| {
        let first = threads
            .spawn(move || partition.observed_usage(&|| scanning.send(()).expect("received")));
        began.recv().expect("the first caller scans");
        let second = partition.observed_usage(&|| panic!("a second scan"));
        let first = first.join().expect("it ends");
        assert_eq!(second.expect("known"), first.expect("counted"));
    });
}
