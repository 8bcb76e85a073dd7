use engram_core::types::{MemoryIdError, OutOfUnit, PartitionId};

use super::*;
use crate::base::controls::ControlFailure;
use engram_cluster::control::NodeRecord;

const P: PartitionId = PartitionId(7);

fn detail(failure: &Failure, map: &ClusterMap) -> (Code, ErrorDetail) {
    let status = status(failure, map);
    assert!(!status.message().is_empty());
    (
        status.code(),
        engram_proto::errors::detail(&status).unwrap(),
    )
}

fn cause() -> String {
    "node 2 is silent".to_owned()
}

#[test]
fn each_failure_has_its_code_and_says_what_may_have_happened() {
    use Outcome::{NotApplied, Unknown};
    let id = InputError::MemoryId {
        what: "id",
        why: MemoryIdError::Empty,
    };
    let unit = InputError::Unit {
        what: "weight",
        why: OutOfUnit(2.0),
    };
    let embedding = |error: EmbeddingError| Failure::Input(error.into());
    let unknown = WriteError::Unknown {
        partition: P,
        waited: Duration::from_secs(1),
        cause: cause(),
        leader: None,
    };
    let not_applied = WriteError::NotApplied {
        partition: P,
        cause: cause(),
        leader: None,
    };
    let local = LocalWriteError::NotAccepted {
        partition: P,
        open: false,
        cause: cause(),
    };
    let control = |unknown| ControlFailure {
        unknown,
        leader: None,
        reason: cause(),
    };
    let space = || "s".to_owned();
    let cases: Vec<(Failure, Code, &str, Outcome, bool)> = vec![
        (
            id.into(),
            Code::InvalidArgument,
            "INVALID_MEMORY_ID",
            NotApplied,
            false,
        ),
        (
            unit.into(),
            Code::InvalidArgument,
            "OUT_OF_RANGE",
            NotApplied,
            false,
        ),
        (
            embedding(EmbeddingError::WrongDimension {
                expected: 3,
                actual: 2,
            }),
            Code::InvalidArgument,
            "WRONG_DIMENSION",
            NotApplied,
            false,
        ),
        (
            embedding(EmbeddingError::NotFinite {
                position: 0,
                value: f32::NAN,
            }),
            Code::InvalidArgument,
            "NOT_FINITE",
            NotApplied,
            false,
        ),
        (
            embedding(EmbeddingError::ZeroVector),
            Code::InvalidArgument,
            "ZERO_VECTOR",
            NotApplied,
            false,
        ),
        (
            Failure::UnknownSpace { name: space() },
            Code::NotFound,
            "UNKNOWN_SPACE",
            NotApplied,
            false,
        ),
        (
            unknown.clone().into(),
            Code::DeadlineExceeded,
            "OUTCOME_UNKNOWN",
            Unknown,
            true,
        ),
        (
            not_applied.into(),
            Code::Unavailable,
            "NO_PRIMARY",
            NotApplied,
            true,
        ),
        (
            Failure::NowhereAccepted {
                majority: unknown,
                local,
            },
            Code::DeadlineExceeded,
            "OUTCOME_UNKNOWN",
            Unknown,
            true,
        ),
        (
            Rejection::RequestTooOld.into(),
            Code::FailedPrecondition,
            "REQUEST_TOO_OLD",
            Unknown,
            false,
        ),
        (
            Rejection::VersionMismatch {
                expected: "1".into(),
                found: "is absent".into(),
            }
            .into(),
            Code::FailedPrecondition,
            "VERSION_MISMATCH",
            NotApplied,
            false,
        ),
        (
            ControlRefusal::SpaceExistsDifferent { reason: space() }.into(),
            Code::AlreadyExists,
            "SPACE_EXISTS",
            NotApplied,
            false,
        ),
        (
            control(true).into(),
            Code::Unavailable,
            "CONTROL_UNAVAILABLE",
            Unknown,
            true,
        ),
        (
            control(false).into(),
            Code::Unavailable,
            "CONTROL_UNAVAILABLE",
            NotApplied,
            true,
        ),
        (
            Failure::Busy {
                what: "requests",
                limit: 1,
            },
            Code::ResourceExhausted,
            "TOO_MANY_REQUESTS",
            NotApplied,
            true,
        ),
        (
            SpreadFailure::Slow.into(),
            Code::DeadlineExceeded,
            "SPREAD_TOO_SLOW",
            NotApplied,
            false,
        ),
        (
            SpreadFailure::TooManyActivated { hop: 2, max: 10 }.into(),
            Code::ResourceExhausted,
            "SPREAD_TOO_LARGE",
            NotApplied,
            false,
        ),
        (
            ReadError::Unavailable {
                partition: P,
                cause: cause(),
                leader: None,
            }
            .into(),
            Code::Unavailable,
            "PARTITION_UNAVAILABLE",
            NotApplied,
            true,
        ),
    ];
    let map = ClusterMap::default();
    for (failure, grpc, code, outcome, retryable) in cases {
        let (found, detail) = detail(&failure, &map);
        assert_eq!(found, grpc, "{failure}");
        assert_eq!(detail.code, code, "{failure}");
        assert_eq!(detail.outcome(), outcome, "{failure}");
        assert_eq!(detail.retryable, retryable, "{failure}");
    }
}

#[test]
fn an_unavailable_partition_is_named_and_its_leader_is_an_address() {
    let mut map = ClusterMap::default();
    let node = NodeRecord {
        id: NodeId(2),
        identity: [0; 16],
        client_address: "10.0.0.2:7400".into(),
        peer_address: String::new(),
        http_address: String::new(),
        zone: String::new(),
        version: String::new(),
        state: engram_cluster::control::NodeState::Active,
    };
    map.nodes.insert(node.id, node);
    let error = WriteError::NotApplied {
        partition: P,
        cause: cause(),
        leader: Some(NodeId(2)),
    };
    let failure = Failure::Write(error);
    assert!(failure.to_string().contains("partition 7"));
    let (_, detail) = detail(&failure, &map);
    assert_eq!(detail.leader_hint, "10.0.0.2:7400");
    assert_eq!(detail.hint, SEE_PARTITIONS);
}
