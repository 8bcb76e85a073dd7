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
