//! Digests and decoding, on states that histories lead to.

use proptest::prelude::*;

use super::super::{digest, record};
use super::history::{Real, World, actions};
use crate::cases::cases;
use crate::types::{EdgeKey, MemoryHash, Relation};

proptest! {
    #![proptest_config(cases(2_000))]

    #[test]
    fn equal_states_have_equal_digests_and_others_do_not(actions in actions(true)) {
        let world = World::<Real>::run_without_settling(&actions);
        let key = EdgeKey {
            from: MemoryHash([1; 16]),
            to: MemoryHash([2; 16]),
            relation: Relation::new("r").expect("a valid relation"),
        };
        let [a, b] = [0, 1].map(|replica| world.view(replica));
        prop_assert_eq!(digest(&key, &a.0) == digest(&key, &b.0), a.0 == b.0);
        let other = EdgeKey { to: MemoryHash([3; 16]), ..key.clone() };
        prop_assert_ne!(digest(&key, &a.0), digest(&other, &a.0));
    }

    #[test]
    fn no_bytes_make_decoding_panic(
        actions in actions(true), position in any::<prop::sample::Index>(), flip in 1_u8..,
        noise in prop::collection::vec(any::<u8>(), 0..64),
    ) {
        let world = World::<Real>::run_without_settling(&actions);
        let to = crate::types::MemoryId::new("to").expect("a valid id");
        let mut bytes = record::EdgeRecord { to, state: world.view(0).0 }.encode();
        prop_assert!(record::EdgeRecord::decode(&bytes[..bytes.len() - 1]).is_err());
        let position = position.index(bytes.len());
        bytes[position] ^= flip;
        let _ = record::EdgeRecord::decode(&bytes);
        let _ = record::EdgeRecord::decode(&noise);
    }
}

impl World<Real> {
    /// The state in the middle of things, where views differ most.
    fn run_without_settling(actions: &[super::history::Action]) -> Self {
        let mut world = Self::new();
        actions.iter().for_each(|action| world.act(action));
        world
    }
}
