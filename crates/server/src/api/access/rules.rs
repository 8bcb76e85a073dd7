//! What each operation touches, by the name of its method in [`Services`](crate::api::Services).
//!
//! The gRPC door calls the rule of that name for every request, so an operation without a rule does not
//! compile. The role of a method is in `security::auth`; the effect here can only ask for more.

use engram_core::device_sync::{DeviceId, Model};
use engram_proto::v1;
use prost::Message;

use super::quoted;
use crate::security::Role;

/// What one request needs.
pub(crate) struct Need<'a> {
    pub(super) operation: &'static str,
    pub(super) reach: Reach<'a>,
    pub(super) effect: Effect<'a>,
    pub(super) device: Option<DeviceId>,
    /// What an administrative change asks for, for the audit log.
    pub(super) detail: String,
}

/// Spaces are named as the request names them, with branch and point.
#[derive(Clone, Copy)]
pub(super) enum Reach<'a> {
    Space(&'a str),
    Spaces(&'a str, &'a str),
    /// The operation itself leaves out the spaces that the caller does not see.
    Listing,
    Cluster,
}

pub(super) enum Effect<'a> {
    Read,
    Write(Growth<'a>),
    Administer,
}

/// What a write may add to its space.
#[derive(Clone, Copy)]
pub(super) enum Growth<'a> {
    None,
    /// Replaced memories count too: telling them from new ones is the work that a quota saves.
    Known {
        memories: u64,
        bytes: u64,
    },
    /// The total of a bulk load so far.
    Load {
        memories: u64,
        bytes: u64,
    },
    /// The record of a device's push, decoded only if the space has a quota.
    Push(&'a [u8]),
}

impl<'a> Need<'a> {
    fn new(reach: Reach<'a>, effect: Effect<'a>) -> Self {
        Self {
            operation: "",
            reach,
            effect,
            device: None,
            detail: String::new(),
        }
    }

    pub(super) fn space(&self) -> Option<&'a str> {
        match self.reach {
            Reach::Space(space) | Reach::Spaces(space, _) => Some(space),
            Reach::Listing | Reach::Cluster => None,
        }
    }

    pub(super) fn role(&self) -> Role {
        match self.effect {
            Effect::Read => Role::Read,
            Effect::Write(_) => Role::Write,
            Effect::Administer => Role::Admin,
        }
    }

    /// A second space, which the operation reads.
    fn and(self, second: &'a str) -> Self {
        let reach = self
            .space()
            .map_or(self.reach, |first| Reach::Spaces(first, second));
        Self { reach, ..self }
    }

    /// For dry runs and the like.
    fn unless(self, only_reads: bool) -> Self {
        match only_reads {
            true => Self {
                effect: Effect::Read,
                ..self
            },
            false => self,
        }
    }

    /// An empty name stands for all spaces.
    fn or_if_unnamed(self, all: Reach<'a>) -> Self {
        match self.space() {
            Some("") => Self { reach: all, ..self },
            _ => self,
        }
    }

    fn by(self, device: Option<DeviceId>) -> Self {
        Self { device, ..self }
    }

    fn about(self, detail: String) -> Self {
        Self { detail, ..self }
    }
}

fn reads(space: &str) -> Need<'_> {
    Need::new(Reach::Space(space), Effect::Read)
}

/// A write that is allowed over quota.
fn changes(space: &str) -> Need<'_> {
    Need::new(Reach::Space(space), Effect::Write(Growth::None))
}

fn adds<'a>(space: &'a str, memories: usize, request: &impl Message) -> Need<'a> {
    let (memories, bytes) = (memories as u64, request.encoded_len() as u64);
    Need::new(
        Reach::Space(space),
        Effect::Write(Growth::Known { memories, bytes }),
    )
}

fn administers(space: &str) -> Need<'_> {
    Need::new(Reach::Space(space), Effect::Administer)
}

fn lists() -> Need<'static> {
    Need::new(Reach::Listing, Effect::Read)
}

fn administers_cluster(detail: String) -> Need<'static> {
    Need::new(Reach::Cluster, Effect::Administer).about(detail)
}

/// The first fields of a sync record. If they do not decode, the operation refuses the whole.
fn start_of<T: serde::de::DeserializeOwned>(request: &v1::SyncRequest) -> Option<T> {
    let (_version, fields) = request.record.split_first()?;
    Some(postcard::take_from_bytes::<T>(fields).ok()?.0)
}

fn device_after_model(request: &v1::SyncRequest) -> Option<DeviceId> {
    start_of::<(Model, DeviceId)>(request).map(|(_, device)| device)
}

fn describe_key(key: &v1::CreateKeyRequest) -> String {
    let spaces = key.spaces.iter().take(super::keys::KEY_PATTERNS_MAX);
    format!(
        "key {}, {}, spaces {}, rate {}, device rate {}, lifetime {} ms",
        quoted(&key.name),
        key.role().as_str_name(),
        Vec::from_iter(spaces.map(|it| quoted(it))).join(" "),
        key.rate,
        key.device_rate,
        key.lifetime_millis
    )
}

fn describe_quota(quota: &v1::SetQuotaRequest) -> String {
    let limit = |it: Option<u64>| it.map_or("unchanged".to_owned(), |it| it.to_string());
    let (memories, bytes) = (limit(quota.memories), limit(quota.bytes));
    format!(
        "space {}, memories {memories}, bytes {bytes}",
        quoted(&quota.space)
    )
}

macro_rules! rules {
    ($($operation:ident($request:tt: $type:ident) => $need:expr;)*) => {$(
        pub(crate) fn $operation($request: &v1::$type) -> Need<'_> {
            Need { operation: stringify!($operation), ..$need }
        }
    )*};
}

rules! {
    remember(it: RememberRequest) => adds(&it.space, 1, it);
    get(it: GetRequest) => reads(&it.space);
    forget(it: ForgetRequest) => changes(&it.space);
    associate(it: AssociateRequest) => adds(&it.space, 0, it);
    strengthen(it: StrengthenRequest) => adds(&it.space, 0, it);
    dissociate(it: DissociateRequest) => changes(&it.space);
    neighbors(it: NeighborsRequest) => reads(&it.space);
    neighborhood(it: NeighborhoodRequest) => reads(&it.space);
    find_path(it: FindPathRequest) => reads(&it.space);
    recall(it: RecallRequest) => reads(&it.space);
    spread(it: SpreadRequest) => changes(&it.space).unless(it.reinforcement.is_none());
    import(it: ImportBatch) => adds(&it.space, it.memories.len() + usize::from(!it.chunk.is_empty()), it);
    export(it: ExportRequest) => reads(&it.space);
    back_up(it: BackUpRequest) => reads(&it.space);

    list(it: ListRequest) => reads(&it.space);
    count(it: CountRequest) => reads(&it.space);
    missing(it: MissingRequest) => reads(&it.space);
    reaches(it: ReachesRequest) => reads(&it.space);

    update(it: UpdateRequest) => adds(&it.space, 0, it);
    update_many(it: UpdateManyRequest) => adds(&it.space, 0, it);
    forget_where(it: ForgetWhereRequest) => changes(&it.space);
    forget_and_detach(it: ForgetRequest) => changes(&it.space);
    put_edge(it: PutEdgeRequest) => adds(&it.space, 0, it);
    import_edges(it: ImportEdgesRequest) => adds(&it.space, 0, it);
    replace_edges(it: ReplaceEdgesRequest) => match it.edges.is_empty() {
        true => changes(&it.space),
        false => adds(&it.space, 0, it),
    };

    add(it: AddRequest) => match it.documents.len() {
        0 => changes(&it.space),
        documents => adds(&it.space, documents, it),
    };
    search(it: SearchRequest) => reads(&it.space);
    context(it: ContextRequest) => reads(&it.space);
    index_keywords(it: IndexKeywordsRequest) => administers(&it.space);
    reembed(it: ReembedRequest) => administers(&it.space).unless(it.embedder.is_empty() && !it.cancel);

    consolidate(it: ConsolidateRequest) => adds(&it.space, 1, it).unless(it.dry_run);
    set_schedule(it: SetScheduleRequest) => administers(&it.space).about(format!("every {} ms", it.every_millis));
    get_schedule(it: GetScheduleRequest) => reads(&it.space);
    set_refractory_period(it: SetRefractoryPeriodRequest) => administers(&it.space).about(format!("{} ms", it.refractory_millis));

    watch(it: WatchRequest) => reads(&it.space);
    get_cursor(it: GetCursorRequest) => reads(&it.revision);
    list_versions(it: ListVersionsRequest) => reads(&it.space);
    describe_history(it: DescribeHistoryRequest) => reads(&it.space);
    set_retention(it: SetRetentionRequest) => administers(&it.space).about(format!("{} ms", it.retention_millis));
    create_tag(it: CreateTagRequest) => changes(&it.revision);
    drop_tag(it: DropTagRequest) => administers(&it.space).about(format!("tag {}", quoted(&it.name)));
    create_branch(it: CreateBranchRequest) => adds(&it.revision, 1, it);
    diff(it: DiffRequest) => reads(&it.base).and(&it.target);
    merge(it: MergeRequest) => adds(&it.target, 1, it).and(&it.source).unless(it.dry_run);
    revert(it: RevertRequest) => adds(&it.revision, 1, it).unless(it.dry_run);

    list_devices(it: ListDevicesRequest) => reads(&it.space);
    retire_device(it: RetireDeviceRequest) => administers(&it.space).about(format!("device {}", quoted(&it.device)));
    check_in(it: SyncRequest) => changes(&it.space).by(device_after_model(it));
    push(it: SyncRequest) => Need::new(Reach::Space(&it.space), Effect::Write(Growth::Push(&it.record))).by(device_after_model(it));
    pull(it: SyncRequest) => reads(&it.space).by(start_of(it));
    read_device(it: SyncRequest) => reads(&it.space);
    write_device(it: SyncRequest) => adds(&it.space, 1, it);

    create_space(it: CreateSpaceRequest) => administers(&it.name);
    list_spaces(_: ListSpacesRequest) => lists();
    describe_space(it: DescribeSpaceRequest) => reads(&it.name);
    drop_space(it: DropSpaceRequest) => administers(&it.name);
    // It moves Raft groups, which small spaces share.
    alter_space(it: AlterSpaceRequest) => administers_cluster(format!("space {}, replicas {}", quoted(&it.name), it.replicas)).unless(it.dry_run);
    split_space(it: SplitSpaceRequest) => administers(&it.name).about(format!("partitions {}", it.partitions)).unless(it.dry_run);
    get_split(it: GetSplitRequest) => reads(&it.name);

    cluster_status(_: StatusRequest) => lists();
    list_nodes(_: ListNodesRequest) => lists();
    list_partitions(it: ListPartitionsRequest) => reads(&it.space).or_if_unnamed(Reach::Listing);
    list_moves(_: ListMovesRequest) => lists();
    list_conflicts(it: ListConflictsRequest) => reads(&it.space);
    verify(it: VerifyRequest) => reads(&it.space);
    probe(it: ProbeRequest) => changes(&it.space).or_if_unnamed(Reach::Cluster);
    set_node_state(it: SetNodeStateRequest) => administers_cluster(format!("node {}, {}", it.node, it.state().as_str_name())).unless(it.dry_run);
    rebalance(it: RebalanceRequest) => administers_cluster(String::new()).unless(it.dry_run);
    move_replica(it: MoveReplicaRequest) => administers_cluster(format!("partition {}, from node {} to node {}", it.partition, it.from, it.to)).unless(it.dry_run);
    transfer_primary(it: TransferPrimaryRequest) => administers_cluster(format!("partition {}, to node {}", it.partition, it.to));
    cancel_moves(_: CancelMovesRequest) => administers_cluster(String::new());
    finish_upgrade(it: FinishUpgradeRequest) => administers_cluster(String::new()).unless(it.dry_run);

    create_key(it: CreateKeyRequest) => administers_cluster(describe_key(it));
    list_keys(_: ListKeysRequest) => Need::new(Reach::Cluster, Effect::Read);
    revoke_key(it: RevokeKeyRequest) => administers_cluster(format!("key {}", quoted(&it.name)));
    set_quota(it: SetQuotaRequest) => administers_cluster(describe_quota(it));
    get_quota(it: GetQuotaRequest) => reads(&it.space);
}

/// A load stores nothing before its last part, so each part is checked with the totals so far.
pub(super) fn bulk_load(space: &str, memories: u64, bytes: u64) -> Need<'_> {
    let effect = Effect::Write(Growth::Load { memories, bytes });
    Need {
        operation: "bulk_load",
        ..Need::new(Reach::Space(space), effect)
    }
}

/// The rule of a call on a pipeline.
pub(crate) fn pipelined(call: &v1::call::Request) -> Need<'_> {
    use v1::call::Request;
    match call {
        Request::Remember(it) => remember(it),
        Request::Forget(it) => forget(it),
        Request::Associate(it) => associate(it),
        Request::Strengthen(it) => strengthen(it),
        Request::Dissociate(it) => dissociate(it),
        Request::Get(it) => get(it),
    }
}
