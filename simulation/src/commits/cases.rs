//! What an episode consists of: a race, the step at which its first transaction stops, and a fault.

use rand::RngExt as _;
use rand::rngs::StdRng;

use self::Lane::{Calls, Transaction};
use self::Role::{Coordinator, Home, Participant};
use super::model::CONTESTED;
use super::model::Op::{self, *};

/// What one client does.
#[derive(Clone, Copy, Debug)]
pub enum Lane {
    Calls(&'static [Op]),
    Transaction(&'static [Op]),
}

/// How far the first transaction gets before the fault and its rivals begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Sent,
    /// A few ticks later, when it may have read but not yet committed.
    Underway,
    /// Its statements are answered. It commits after its rivals.
    Executed,
    /// A partition has its lock, and the coordinator stalls.
    Prepared,
    /// The home has committed, and its answer is under way.
    Decided,
    /// The client has its answer, but `Resolve` is stalled.
    Acknowledged,
}

/// The node that runs the first transaction, the leader of the even cells, and that of the odd ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Coordinator,
    Home,
    Participant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    None,
    Crash(Role),
    PowerCut,
    Pause(Role),
    Isolate(Role),
    Reset(Role),
    Clog(Role, Role),
    HandOver,
    Split,
    Move,
    ClockJump(Role),
}

#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The planted bugs at which it aims.
    pub bugs: &'static [&'static str],
    pub is_scoped: bool,
    pub setup: &'static [Op],
    /// After the setup, every node uses the directory of unique values.
    pub is_listed: bool,
    pub first: Lane,
    pub rivals: &'static [Lane],
    pub audit: &'static [Op],
    pub stage: Stage,
    pub harm: Harm,
    /// Of the fault and the stalls.
    pub millis: u64,
    /// Where recovery runs meanwhile.
    pub recovers: &'static [Role],
    /// Whether the coordinator should lead neither partition, so that all its steps cross the network.
    pub is_remote: bool,
    /// The rivals change what the first has read, and change it back.
    pub must_conflict: bool,
    /// The coordinator stalls at its first lock after the fault, so that recovery overtakes it.
    pub stalls_later: bool,
}

const ROLES: &[Role] = &[Coordinator, Home, Participant];

const TRANSFER: Case = Case {
    bugs: &[],
    is_scoped: false,
    setup: &[Put(0, 100), Put(1, 200)],
    is_listed: false,
    first: Transaction(&[Transfer(0, 1)]),
    rivals: &[],
    audit: &[Scan],
    stage: Stage::Acknowledged,
    harm: Harm::None,
    millis: 400,
    recovers: &[],
    is_remote: true,
    must_conflict: false,
    stalls_later: false,
};
const OVERTAKEN: Case = Case {
    stage: Stage::Executed,
    millis: 0,
    ..TRANSFER
};
const TOGETHER: Case = Case {
    stage: Stage::Sent,
    millis: 0,
    ..TRANSFER
};

const LISTED: Case = Case {
    setup: &[Put(0, 100), Put(1, 200), Constrain],
    is_listed: true,
    audit: &[Find, Scan],
    ..TOGETHER
};

/// Every seed begins with one of these, in turn.
pub const AIMED: &[Case] = &[
    Case {
        bugs: &[
            "check-ignores-locks",
            "reader-unchecked",
            "get-ignores-locks",
            "cut-unconfirmed",
        ],
        rivals: &[
            Calls(&[Scan]),
            Calls(&[Get(1)]),
            Transaction(&[Read(0), Read(1)]),
        ],
        ..TRANSFER
    },
    Case {
        bugs: &["check-skipped"],
        rivals: &[Calls(&[Transfer(1, 0), Get(2)])],
        first: Transaction(&[Derive(1, 2)]),
        ..OVERTAKEN
    },
    Case {
        rivals: &[Calls(&[Tag]), Calls(&[Backup]), Calls(&[Export])],
        ..TRANSFER
    },
    Case {
        bugs: &["write-ignores-locks"],
        rivals: &[Calls(&[Put(1, 300)]), Calls(&[Purge(0)])],
        ..TRANSFER
    },
    Case {
        bugs: &["commit-ignores-locks"],
        rivals: &[Calls(&[Derive(1, 3)])],
        ..TRANSFER
    },
    Case {
        bugs: &["reader-ignores-locks"],
        is_scoped: true,
        rivals: &[Calls(&[ReadInScope(1)])],
        ..TRANSFER
    },
    Case {
        bugs: &["check-before-prepare"],
        first: Calls(&[Derive(0, 1)]),
        rivals: &[Calls(&[Derive(1, 0)])],
        ..TOGETHER
    },
    Case {
        bugs: &["changes-lack-value-keys"],
        setup: &[],
        first: Transaction(&[Merge(0)]),
        rivals: &[Calls(&[Merge(1)]), Calls(&[Merge(3)])],
        ..OVERTAKEN
    },
    Case {
        bugs: &["check-trusts-lost-ring"],
        first: Transaction(&[Derive(0, 1)]),
        rivals: &[Calls(&[Put(0, 300), Get(1)]), Calls(&[Noise(0); 9])],
        ..OVERTAKEN
    },
    Case {
        bugs: &["check-compares-digests"],
        first: Transaction(&[Derive(2, 1)]),
        rivals: &[Calls(&[Put(2, 300), Forget(2)])],
        must_conflict: true,
        ..OVERTAKEN
    },
    Case {
        bugs: &["check-without-barrier"],
        first: Transaction(&[Derive(0, 1)]),
        rivals: &[Calls(&[Put(0, 300), Get(1)])],
        harm: Harm::Clog(Coordinator, Home),
        millis: 600,
        ..OVERTAKEN
    },
    Case {
        bugs: &["far-ends-unobserved"],
        setup: &[Put(0, 100), Put(1, 200), Link(0, 1), Forget(1)],
        first: Transaction(&[Degree(0, 2)]),
        rivals: &[Calls(&[Put(1, 300), Get(2)])],
        ..OVERTAKEN
    },
    Case {
        first: Transaction(&[Link(0, 1)]),
        rivals: &[Calls(&[Detach(1)])],
        audit: &[Backup],
        ..OVERTAKEN
    },
    Case {
        first: Transaction(&[Detach(1)]),
        rivals: &[Calls(&[Link(0, 1)]), Calls(&[Link(0, 1), Link(1, 0)])],
        audit: &[Backup],
        ..OVERTAKEN
    },
    Case {
        bugs: &["claims-ignore-locks", "stale-schema-copy"],
        setup: &[Constrain],
        first: Calls(&[PlainClaim(0)]),
        rivals: &[Calls(&[PlainClaim(1), Claim(2)]), Calls(&[Claim(3)])],
        ..TOGETHER
    },
    Case {
        bugs: &["participant-aborts-alone"],
        millis: 2_000,
        recovers: &[Participant],
        ..TRANSFER
    },
    Case {
        bugs: &["decision-deleted-early", "decision-evicted"],
        harm: Harm::Clog(Home, Participant),
        millis: 3_000,
        recovers: &[Home],
        ..TRANSFER
    },
    Case {
        bugs: &["abort-not-recorded"],
        stalls_later: true,
        harm: Harm::Clog(Coordinator, Home),
        millis: 2_300,
        recovers: ROLES,
        ..OVERTAKEN
    },
    Case {
        bugs: &["prepare-applied-twice"],
        stage: Stage::Prepared,
        harm: Harm::Reset(Coordinator),
        millis: 2_300,
        recovers: ROLES,
        ..TRANSFER
    },
    Case {
        bugs: &["repeated-decide-aborts"],
        stage: Stage::Decided,
        harm: Harm::Reset(Coordinator),
        ..TRANSFER
    },
    Case {
        bugs: &["resolve-with-own-stamp"],
        setup: &[Put(0, 100), Put(1, 200), SetExpiry],
        millis: 3_000,
        rivals: &[Calls(&[Get(1)])],
        ..TRANSFER
    },
    Case {
        bugs: &["snapshot-without-locks"],
        rivals: &[Calls(&[Noise(1); 10])],
        harm: Harm::Crash(Coordinator),
        millis: 3_000,
        ..TRANSFER
    },
    Case {
        bugs: &["seal-ignores-locks", "seal-ignores-decisions"],
        harm: Harm::Split,
        millis: 2_500,
        ..TRANSFER
    },
    Case {
        rivals: &[Calls(&[Purge(1)])],
        harm: Harm::Move,
        millis: 1_500,
        ..TRANSFER
    },
    Case {
        first: Calls(&[Transfer(0, 1); 2]),
        rivals: &[Calls(&[Transfer(1, 0)]), Calls(&[Tag]), Calls(&[Backup])],
        ..TOGETHER
    },
    Case {
        bugs: &["id-property-unannounced"],
        first: Transaction(&[CountById(2, 0)]),
        rivals: &[Calls(&[Alias(2), Get(0)])],
        ..OVERTAKEN
    },
    Case {
        bugs: &["constraint-skips-changes"],
        setup: &[Put(0, CONTESTED)],
        first: Transaction(&[Constrain]),
        rivals: &[Calls(&[PlainClaim(1)])],
        ..OVERTAKEN
    },
    Case {
        first: Transaction(&[Constrain]),
        rivals: &[Calls(&[Put(0, 300), Claim(2)]), Calls(&[Put(1, 400)])],
        ..OVERTAKEN
    },
    Case {
        bugs: &["directory-entry-skipped"],
        first: Calls(&[Claim(2), Find, Forget(2), PlainClaim(3), Find]),
        rivals: &[Calls(&[Find, Find])],
        ..LISTED
    },
    Case {
        bugs: &["commit-ignores-directory"],
        first: Calls(&[Upsert]),
        rivals: &[Calls(&[Claim(2)]), Calls(&[PlainClaim(3)])],
        stage: Stage::Underway,
        harm: Harm::Pause(Coordinator),
        millis: 400,
        ..LISTED
    },
    Case {
        bugs: &["excerpt-ignores-locks"],
        setup: &[Put(0, CONTESTED), Put(1, 200), Constrain],
        first: Transaction(&[Swap(0, 1)]),
        rivals: &[Calls(&[Find]), Calls(&[Upsert])],
        stage: Stage::Acknowledged,
        millis: 400,
        ..LISTED
    },
    Case {
        bugs: &["directory-stays-open"],
        first: Calls(&[ClaimInScope, Find]),
        rivals: &[Calls(&[Find, Find])],
        ..LISTED
    },
    Case {
        setup: &[Put(0, CONTESTED), Put(1, 200), Constrain],
        first: Calls(&[Swap(0, 1), Swap(0, 1), Forget(0)]),
        rivals: &[Calls(&[Find; 4]), Calls(&[Upsert; 3])],
        ..LISTED
    },
    // The directory is filled meanwhile.
    Case {
        is_listed: false,
        first: Transaction(&[Claim(2)]),
        rivals: &[Calls(&[Find; 6]), Calls(&[Find, Upsert, Find])],
        stage: Stage::Prepared,
        millis: 400,
        ..LISTED
    },
    Case {
        bugs: &["late-part-not-noted"],
        audit: &[DividedTotals],
        millis: 3_000,
        ..TRANSFER
    },
];

/// Further rivals, which fit every race.
pub const READERS: &[Lane] = &[
    Calls(&[Get(0), Get(1)]),
    Calls(&[Scan]),
    Transaction(&[Read(1), Read(0)]),
    Calls(&[Tag]),
    Calls(&[Export]),
    Calls(&[Backup]),
];

pub fn choose<T: Copy>(rng: &mut StdRng, all: &[T]) -> T {
    all[rng.random_range(0..all.len())]
}

/// The race of an aimed case, with any stage and fault.
pub fn draw(rng: &mut StdRng) -> Case {
    use Stage::{Acknowledged, Decided, Executed, Prepared, Sent};
    let (role, other) = (choose(rng, ROLES), choose(rng, ROLES));
    let races = Vec::from_iter(
        AIMED
            .iter()
            .copied()
            .filter(|it| !it.setup.contains(&SetExpiry)),
    );
    let harms = [
        Harm::None,
        Harm::Crash(Coordinator),
        Harm::Crash(role),
        Harm::PowerCut,
        Harm::Pause(role),
        Harm::Isolate(role),
        Harm::Reset(role),
        Harm::Clog(role, other),
        Harm::HandOver,
        Harm::Split,
        Harm::Move,
        Harm::ClockJump(role),
    ];
    Case {
        bugs: &[],
        stage: choose(
            rng,
            &[Sent, Executed, Prepared, Prepared, Decided, Acknowledged],
        ),
        harm: choose(rng, &harms),
        millis: choose(rng, &[30, 100, 400, 1_800]),
        recovers: ROLES,
        is_remote: rng.random(),
        must_conflict: false,
        stalls_later: false,
        ..choose(rng, &races)
    }
}
