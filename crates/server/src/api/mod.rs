//! The operations of `engram.v1`, in rooms by subject, and the lists of them. Every door reaches this code.
//!
//! From the bottom up, the rooms are [`base`], [`graph`], [`memories`], [`text`], [`history`], [`admin`], [`query`] and
//! [`pack`]. Each has one type, whose methods are its operations and whose state is private. It dereferences to the
//! room below, so it can call downward and never upward. [`Services`] is the top.
//!
//! A call is admitted, its input checked, carried out through the router, and its failure given a code in one place.
//! Operations hold no state of the data: everything they answer comes from partitions and the cluster map.
//!
//! What must hold: bad input changes nothing; an error says what may have happened; whatever is
//! held for a call (permits, running spreads) is released at its deadline.

pub(crate) mod admin;
pub(crate) mod base;
mod compat;
mod graph;
mod history;
mod memories;
mod pack;
mod peers;
pub(crate) mod query;
mod services;
mod text;
pub(crate) mod tickets;

use std::pin::Pin;
use std::time::Duration;

use engram_cluster::routing::{Reader, Readers, wire};
use engram_core::device_sync::Version;
use engram_core::partition::{ClaimAnswer, DuplicateAnswer, MergeGrowth, StoredSchema};
use engram_core::types::MemoryHash;
use engram_proto::{peer, v1};
use futures::Stream;
use tonic::Status;

use self::admin::{codes, following, scope_size, usage};
use self::base::partition_read::{reader, readers};
use self::base::{claims, schema_copies};
use self::memories::{constraints, export, purge, turns};
use self::text::search;

pub use self::base::access::Access;
pub(crate) use self::base::admission::parse_timeout;
pub use self::base::auth;
pub use self::base::controls::{ControlFailure, Controls};
pub(crate) use self::base::status::request_timed_out;
#[doc(hidden)]
pub use self::query::install_procedures;
pub use peers::peer_services;
pub use services::{Parts, Services};

/// How long a call may take that names no deadline.
pub const WAIT_DEFAULT: Duration = Duration::from_secs(10);
pub use engram_cluster::routing::WAIT_MAX;

/// Calls of clients that a node works on at once.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 1_024;

/// A stream of answers.
pub(crate) type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Gives a room the operations of the room in its field `below`, and so of all lower ones. Their state stays private.
macro_rules! stands_on {
    ($room:ty, $below:ty) => {
        #[doc(hidden)]
        impl std::ops::Deref for $room {
            type Target = $below;

            fn deref(&self) -> &$below {
                &self.below
            }
        }

        /// Changes only this handle, never its clones.
        #[doc(hidden)]
        impl std::ops::DerefMut for $room {
            fn deref_mut(&mut self) -> &mut $below {
                std::sync::Arc::make_mut(&mut self.below)
            }
        }
    };
}
use stands_on;

// The reads that this node's partitions answer.
readers! {
    peer::CompareQuery,
    peer::CountQuery,
    peer::ExistsQuery,
    peer::ExpandQuery,
    peer::GetQuery,
    peer::ListQuery,
    peer::NeighborsQuery,
    peer::ReachQuery,
    peer::RecallQuery,
    peer::TextQuery;
    "associations": graph::neighbors::AssociationsQuery => peer::NeighborsAnswer, Protobuf;
    "changes": following::ChangesQuery => following::ChangesPage, Record;
    "claims": claims::ClaimsQuery => ClaimAnswer, Record;
    "codes": codes::CodesQuery => v1::IndexDescription, Protobuf;
    "contents": text::contents::ContentsQuery => text::contents::Slice, Record;
    "directory": base::directory::filling::StatusQuery => engram_core::partition::DirectoryStatus, Record;
    "directory-values": base::directory::filling::ValuesQuery => engram_core::partition::ScannedValues, Record;
    "duplicates": constraints::DuplicatesQuery => DuplicateAnswer, Record;
    "earlier-versions": purge::VersionsQuery => engram_core::partition::EarlierVersions, Record;
    "excerpt": base::directory::ExcerptQuery => engram_core::partition::Excerpted, Record;
    "expired": memories::expiry::ExpiredQuery => Vec<engram_core::types::MemoryId>, Record;
    "history-purges": purge::HistoryPurges => Vec<MemoryHash>, Record;
    "last-messages": turns::LastMessages => peer::GetAnswer, Protobuf;
    "merge-growth": history::MergeGrowthQuery => MergeGrowth, Record;
    "own-device": memories::consolidate::combined::OwnDevice => Option<engram_core::device_sync::DeviceId>, Record;
    "plain-ids": base::directory::filling::PlainIdsQuery => engram_core::partition::StoredIds, Record;
    "schema-copy": schema_copies::SchemaQuery => (StoredSchema, bool), Record;
    "scope-export": export::ScopeExport => peer::ExportAnswer, Protobuf;
    "scope-size": scope_size::ScopeSize => v1::DescribeSpaceResponse, Protobuf;
    "scope-usage": base::access::ScopeUsage => base::access::Amount, Record;
    "standing": base::cuts::StandingQuery => engram_core::partition::Standing, Record;
    "sync-versions": purge::SyncVersions => Vec<(MemoryHash, Version, bool)>, Record;
    "turns": search::TurnsQuery => search::TurnsAnswer, Protobuf;
    "usage": usage::UsageQuery => v1::GetUsageResponse, Protobuf;
}

inventory::submit!(Readers(READERS));

/// The table of all operations (ADR 0037). It passes itself to the macro `$consumer`: the gRPC door makes its
/// services from it, [`auth`] the role of each method, and [`base::access::rules`] the rule of each request.
///
/// ```text
/// module::{Service, Server} with LIMITS {
///     Method: ROLE, MODE handler(it: Request) -> Response = RULE;
/// }
/// ```
///
/// - `LIMITS` are the server's message sizes that are raised to `MESSAGE_BYTES_MAX`.
/// - `ROLE` is checked on the headers. `RULE` is checked on the message, and can only ask for more.
/// - `handler` is a method of a room. Metrics and the audit log use its name. `handler for method`
///   serves a method whose name another service has too.
/// - `MODE` is `once`; `repeatable`, if the node may repeat the call after a split; `large`, which also checks
///   the size of the reply; `listing`, whose handler is told the caller; or `custom`, which the door serves and
///   authorizes by hand. Only `custom` compiles without a rule.
macro_rules! operations {
    ($consumer:ident) => { $consumer! {
        memories_server::{Memories, MemoriesServer} with max_decoding_message_size, max_encoding_message_size {
            Remember: Write, once remember(it: RememberRequest) -> RememberResponse
                = adds(&it.space, 1, it).at(it.memory.as_ref().map_or("", |it| &it.id)).remembering(it.memory.as_slice());
            Get: Read, large get(it: GetRequest) -> GetResponse = reads(&it.space);
            Forget: Write, once forget(it: ForgetRequest) -> ForgetResponse = forgets(&it.space, it.purge, 1);
            Associate: Write, once associate(it: AssociateRequest) -> EdgeChangeResponse
                = adds(&it.space, 0, it).at_source(it.edge.as_ref());
            Strengthen: Write, once strengthen(it: StrengthenRequest) -> EdgeChangeResponse
                = adds(&it.space, 0, it).at_source(it.edge.as_ref());
            Dissociate: Write, once dissociate(it: DissociateRequest) -> EdgeChangeResponse = changes(&it.space);
            Pipeline: Read, custom pipeline(_: Streaming<Calls>) -> Answers<CallAnswers> as PipelineStream;
            Neighbors: Read, large neighbors(it: NeighborsRequest) -> NeighborsResponse = reads(&it.space);
            Neighborhood: Read, large neighborhood(it: NeighborhoodRequest) -> NeighborhoodResponse = reads(&it.space);
            FindPath: Read, large find_path(it: FindPathRequest) -> FindPathResponse = reads(&it.space);
            Recall: Read, large recall(it: RecallRequest) -> RecallResponse = reads(&it.space);
            Spread: Read, custom spread(it: SpreadRequest) -> Answers<SpreadEvent> as SpreadStream
                = adds(&it.space, 0, it).at_each(&it.seeds, |it| &it.id, 0).unless(it.reinforcement.is_none());
            Import: Write, custom import(_: Streaming<ImportBatch>) -> Answers<ImportAck> as ImportStream;
            BulkLoad: Write, custom bulk_load(_: Streaming<BulkLoadPart>) -> Answers<BulkLoadProgress> as BulkLoadStream;
            Export: Read, custom export(it: ExportRequest) -> Answers<ExportBatch> as ExportStream = reads(&it.space);
            BackUp: Admin, custom back_up(it: BackUpRequest) -> Answers<BackUpEvent> as BackUpStream = reads(&it.space);
        }

        lookup_server::{Lookup, LookupServer} with max_encoding_message_size {
            List: Read, large list(it: ListRequest) -> ListResponse = reads(&it.space);
            Count: Read, repeatable count(it: CountRequest) -> CountResponse = reads(&it.space);
            Reaches: Read, repeatable reaches(it: ReachesRequest) -> ReachesResponse = reads(&it.space);
            Missing: Read, repeatable missing(it: MissingRequest) -> MissingResponse = reads(&it.space);
        }

        edits_server::{Edits, EditsServer} {
            Update: Write, once update(it: UpdateRequest) -> UpdateResponse
                = adds(&it.space, 0, it).at(&it.id).updating(std::slice::from_ref(it));
            ForgetWhere: Write, once forget_where(it: ForgetWhereRequest) -> ForgetWhereResponse
                = forgets(&it.space, it.purge, u32::MAX.into());
            ForgetAndDetach: Write, once forget_and_detach(it: ForgetRequest) -> ForgetAndDetachResponse
                = forgets(&it.space, it.purge, 1);
            PutEdge: Write, once put_edge(it: PutEdgeRequest) -> EdgeChangeResponse
                = adds(&it.space, 0, it).at(it.edge.as_ref().map_or("", |it| &it.from));
            UpdateMany: Write, once update_many(it: UpdateManyRequest) -> ImportAck
                = adds(&it.space, 0, it).at_each(&it.updates, |it| &it.id, 0).updating(&it.updates);
            ImportEdges: Write, once import_edges(it: ImportEdgesRequest) -> ImportAck
                = adds_records(&it.space, (0, it.edges.len()), it).at_each(&it.edges, |it| &it.from, 0);
            ReplaceEdges: Write, once replace_edges(it: ReplaceEdgesRequest) -> ReplaceEdgesResponse
                = match it.edges.is_empty() {
                    true => changes(&it.space),
                    false => adds(&it.space, 0, it).at(&it.from),
                };
        }

        text_server::{Text, TextServer} with max_decoding_message_size, max_encoding_message_size {
            Add: Write, once add(it: AddRequest) -> AddResponse
                = match it.documents.len() {
                    0 => changes(&it.space),
                    documents => adds(&it.space, documents, it).reserving_later().storing_texts().embedding(true),
                };
            Search: Read, large search(it: SearchRequest) -> SearchResponse = reads(&it.space).asking(it.mode(), &it.vector);
            Context: Read, large context(it: ContextRequest) -> ContextResponse = reads(&it.space).asking(it.mode(), &it.vector);
            IndexKeywords: Admin, once index_keywords(it: IndexKeywordsRequest) -> IndexKeywordsResponse = administers(&it.space).building(true);
            Reembed: Admin, once reembed(it: ReembedRequest) -> ReembedResponse
                = administers(&it.space).naming(&it.embedder).building(!it.cancel).unless(it.embedder.is_empty() && !it.cancel);
        }

        retrieval_server::{Retrieval, RetrievalServer} with max_decoding_message_size, max_encoding_message_size {
            Search: Read, large retrieve for search(it: RetrievalRequest) -> RetrievalResponse = reads(&it.space).asking(it.mode(), &it.vector);
            Context: Read, large retrieve_context for context(it: RetrievalContextRequest) -> RetrievalContextResponse
                = reads(&it.space).asking(it.mode(), &it.vector);
            Supersede: Write, repeatable supersede(it: SupersedeRequest) -> SupersedeResponse = adds(&it.space, 0, it).at(&it.id).rewriting(2);
        }

        conversations_server::{Conversations, ConversationsServer} with max_decoding_message_size, max_encoding_message_size {
            AddMessages: Write, once add_messages(it: AddMessagesRequest) -> AddMessagesResponse
                = adds(&it.space, it.messages.len(), it).reserving_later().storing_texts().embedding(true);
            ListMessages: Read, large list_messages(it: ListMessagesRequest) -> ListMessagesResponse = reads(&it.space);
        }

        contents_server::{Contents, ContentsServer} with max_encoding_message_size {
            ListScopes: Read, large list_scopes(it: ListScopesRequest) -> ListScopesResponse = reads(&it.space);
            ListDocuments: Read, large list_documents(it: ListDocumentsRequest) -> ListDocumentsResponse = reads(&it.space);
            ListSessions: Read, large list_sessions(it: ListSessionsRequest) -> ListSessionsResponse = reads(&it.space);
            ReadSession: Read, large read_session(it: ReadSessionRequest) -> ReadSessionResponse = reads(&it.space);
        }

        cypher_server::{Cypher, CypherServer} with max_decoding_message_size, max_encoding_message_size {
            // A statement that can write, and each commit, is authorized again as a write.
            Query: Read, custom query(it: QueryRequest) -> QueryResponse = reads(&it.space);
            Begin: Read, listing begin_transaction for begin(it: BeginRequest) -> BeginResponse = reads(&it.space);
            Commit: Read, listing commit_transaction for commit(it: TransactionRequest) -> CommitResponse = reads(&it.space);
            Rollback: Read, once roll_back for rollback(it: TransactionRequest) -> RollbackResponse = reads(&it.space);
        }

        cypher_streams_server::{CypherStreams, CypherStreamsServer} with max_decoding_message_size, max_encoding_message_size {
            // It has the rule and the name of `Query`.
            StreamQuery: Read, custom stream_query(_: QueryRequest) -> Answers<QueryResponse> as StreamQueryStream;
        }

        history_server::{History, HistoryServer} with max_encoding_message_size {
            Watch: Read, repeatable watch(it: WatchRequest) -> Answers<WatchResponse> as WatchStream = reads(&it.space);
            GetCursor: Read, repeatable get_cursor(it: GetCursorRequest) -> GetCursorResponse = reads(&it.revision);
            ListVersions: Read, repeatable list_versions(it: ListVersionsRequest) -> ListVersionsResponse = reads(&it.space);
            DescribeHistory: Read, repeatable describe_history(it: DescribeHistoryRequest) -> DescribeHistoryResponse
                = reads(&it.space);
            SetRetention: Admin, once set_retention(it: SetRetentionRequest) -> SetRetentionResponse
                = administers(&it.space).about(format!("{} ms", it.retention_millis));
            CreateTag: Write, once create_tag(it: CreateTagRequest) -> Tag = changes(&it.revision);
            DropTag: Admin, once drop_tag(it: DropTagRequest) -> DropTagResponse
                = administers(&it.space).about(format!("tag {}", quoted(&it.name)));
            CreateBranch: Write, once create_branch(it: CreateBranchRequest) -> Branch = adds(&it.revision, 0, it).reserving_later();
            Diff: Read, repeatable diff(it: DiffRequest) -> Answers<DiffBatch> as DiffStream = reads(&it.base).and(&it.target);
            Merge: Write, once merge(it: MergeRequest) -> MergeResponse
                = adds(&it.target, 0, it).reserving_later().and(&it.source).storing_texts().unless(it.dry_run);
            Revert: Write, once revert(it: RevertRequest) -> MergeResponse
                = adds(&it.revision, 0, it).reserving_later().storing_texts().unless(it.dry_run);
        }

        sync_server::{Sync, SyncServer} with max_decoding_message_size, max_encoding_message_size {
            ListDevices: Read, repeatable list_devices(it: ListDevicesRequest) -> ListDevicesResponse = reads(&it.space);
            RetireDevice: Admin, repeatable retire_device(it: RetireDeviceRequest) -> RetireDeviceResponse
                = administers(&it.space).about(format!("device {}", quoted(&it.device)));
            CheckIn: Write, repeatable check_in(it: SyncRequest) -> SyncResponse = changes(&it.space).by(device_after_model(it));
            Push: Write, repeatable push(it: SyncRequest) -> SyncResponse
                = Need::new(Reach::Space(&it.space), Effect::Write(Growth::Push(&it.record))).storing_texts().by(device_after_model(it));
            Pull: Read, repeatable pull(it: SyncRequest) -> SyncResponse = reads(&it.space).by(start_of(it));
            ReadDevice: Admin, once read_device(it: SyncRequest) -> SyncResponse = reads(&it.space);
            WriteDevice: Admin, once write_device(it: SyncRequest) -> SyncResponse
                = Need::new(Reach::Space(&it.space), Effect::Write(Growth::Device(&it.record))).storing_texts();
        }

        indexes_server::{Indexes, IndexesServer} {
            SetCodes: Admin, once set_codes(it: SetCodesRequest) -> IndexDescription
                = administers(&it.space).building(true).about(it.codes().as_str_name().to_owned());
            DescribeIndex: Read, repeatable describe_index(it: DescribeIndexRequest) -> IndexDescription = reads(&it.space);
        }

        scaling_server::{Scaling, ScalingServer} {
            SetScaling: Admin, repeatable set_scaling(it: SetScalingRequest) -> Layout
                = administers_cluster(format!("space {}, read replicas {:?}, split at {:?}", quoted(&it.space), it.read_replicas, it.split_bytes));
            GetLayout: Read, repeatable get_layout(it: GetLayoutRequest) -> Layout = reads(&it.space);
        }

        splits_server::{Splits, SplitsServer} {
            SplitSpace: Admin, repeatable split_space(it: SplitSpaceRequest) -> SplitProgress
                = administers(&it.name).building(true).about(format!("partitions {}", it.partitions)).unless(it.dry_run);
            GetSplit: Read, once get_split(it: GetSplitRequest) -> SplitProgress = reads(&it.name);
        }

        consolidation_server::{Consolidation, ConsolidationServer} with max_decoding_message_size, max_encoding_message_size {
            Consolidate: Write, once consolidate(it: ConsolidateRequest) -> Answers<ConsolidateEvent> as ConsolidateStream
                = adds(&it.space, 1, it).reserving_later().storing_texts().embedding(!it.summaries.is_empty()).unless(it.dry_run);
            SetSchedule: Admin, once set_schedule(it: SetScheduleRequest) -> ConsolidationSchedule
                = administers(&it.space).about(format!("every {} ms", it.every_millis));
            SetRefractoryPeriod: Admin, once set_refractory_period(it: SetRefractoryPeriodRequest) -> Space
                = administers(&it.space).about(format!("{} ms", it.refractory_millis));
            GetSchedule: Read, once get_schedule(it: GetScheduleRequest) -> ConsolidationSchedule = reads(&it.space);
        }

        tenancy_server::{Tenancy, TenancyServer} {
            CreateKey: Admin, once create_key(it: CreateKeyRequest) -> CreateKeyResponse = administers_cluster(describe_key(it));
            ListKeys: Admin, once list_keys(_: ListKeysRequest) -> ListKeysResponse = Need::new(Reach::Cluster, Effect::Read);
            RevokeKey: Admin, once revoke_key(it: RevokeKeyRequest) -> ApiKey
                = administers_cluster(format!("key {}", quoted(&it.name)));
            SetQuota: Admin, once set_quota(it: SetQuotaRequest) -> Quota = administers_cluster(describe_quota(it));
            GetQuota: Read, repeatable get_quota(it: GetQuotaRequest) -> GetQuotaResponse = reads(&it.space);
        }

        packs_server::{Packs, PacksServer} with max_encoding_message_size {
            ReadForPack: Read, repeatable read_for_pack(it: ReadForPackRequest) -> Answers<PackInput> as ReadForPackStream = reads(&it.space);
        }

        usage_server::{Usage, UsageServer} {
            GetUsage: Read, repeatable get_usage(it: GetUsageRequest) -> GetUsageResponse = reads(&it.space);
        }

        recovery_server::{Recovery, RecoveryServer} with max_encoding_message_size {
            ExportTenancy: Admin, once export_tenancy(_: ExportTenancyRequest) -> ExportTenancyResponse
                = administers_cluster(String::new());
            RestoreKey: Admin, once restore_key(it: RestoreKeyRequest) -> ApiKey
                = administers_cluster(format!("key {}", quoted(it.key.as_ref().and_then(|it| it.key.as_ref()).map_or("", |it| &it.name))));
            GetMergeBase: Admin, repeatable get_merge_base(it: GetMergeBaseRequest) -> MergeBase = reads(&it.space);
            MarkRestore: Admin, repeatable mark_restore(it: MarkRestoreRequest) -> MarkRestoreResponse
                = administers(&it.space).about(it.mark().as_str_name().to_owned());
            BeginRestore: Admin, once begin_restore(it: RestoreRequest) -> Space = administers(&it.space);
            FinishRestore: Admin, once finish_restore(it: RestoreRequest) -> Space = administers(&it.space);
        }

        following_server::{Following, FollowingServer} with max_encoding_message_size {
            ReadChanges: Admin, repeatable read_changes(it: ReadChangesRequest) -> ReadChangesResponse = reads(&it.space);
            ReportBackup: Admin, listing report_backup(_: ReportBackupRequest) -> ReportBackupResponse = lists();
        }

        protection_server::{Protection, ProtectionServer} {
            SetProtection: Admin, once set_protection(it: SetProtectionRequest) -> SpaceProtection
                = administers(&it.space).about(format!("protected {}", it.is_protected));
            GetProtection: Read, once get_protection(it: GetProtectionRequest) -> SpaceProtection = reads(&it.space);
        }

        disks_server::{Disks, DisksServer} {
            Compact: Admin, once compact(_: CompactRequest) -> CompactResponse = administers_cluster(String::new());
            DescribeDisks: Read, listing describe_disks(_: DescribeDisksRequest) -> DescribeDisksResponse = lists();
        }

        locks_server::{Locks, LocksServer} {
            ListOverdueLocks: Read, listing list_overdue_locks(_: ListOverdueLocksRequest) -> ListOverdueLocksResponse = lists();
        }

        activity_server::{Activity, ActivityServer} with max_encoding_message_size {
            ListTransactions: Read, listing list_transactions(it: ListTransactionsRequest)
                -> ListTransactionsResponse = reads(&it.space).or_if_unnamed(Reach::Listing);
            TerminateTransactions: Read, listing terminate_transactions(_: TerminateTransactionsRequest)
                -> TerminateTransactionsResponse = lists();
            ListStatementStatistics: Read, listing list_statement_statistics(it: ListStatementStatisticsRequest)
                -> ListStatementStatisticsResponse = reads(&it.space).or_if_unnamed(Reach::Listing);
            ListJobs: Read, listing list_jobs(it: ListJobsRequest) -> ListJobsResponse = reads(&it.space).or_if_unnamed(Reach::Listing);
        }

        spaces_server::{Spaces, SpacesServer} {
            CreateSpace: Admin, once create_space(it: CreateSpaceRequest) -> Space = administers(&it.name).naming(&it.embedder).building(true);
            ListSpaces: Read, custom list_spaces(_: ListSpacesRequest) -> ListSpacesResponse = lists();
            DescribeSpace: Read, once describe_space(it: DescribeSpaceRequest) -> DescribeSpaceResponse = reads(&it.name);
            DropSpace: Admin, once drop_space(it: DropSpaceRequest) -> DropSpaceResponse = administers(&it.name);
            // It moves Raft groups, which small spaces share.
            AlterSpace: Admin, once alter_space(it: AlterSpaceRequest) -> AlterSpaceResponse
                = administers_cluster(format!("space {}, replicas {}", quoted(&it.name), it.replicas)).unless(it.dry_run);
        }

        cluster_server::{Cluster, ClusterServer} with max_encoding_message_size {
            Status: Read, custom status(_: StatusRequest) -> StatusResponse;
            ListNodes: Read, listing list_nodes(_: ListNodesRequest) -> ListNodesResponse = lists();
            ListPartitions: Read, listing list_partitions(it: ListPartitionsRequest) -> ListPartitionsResponse
                = reads(&it.space).or_if_unnamed(Reach::Listing);
            ListConflicts: Read, large list_conflicts(it: ListConflictsRequest) -> ListConflictsResponse = reads(&it.space);
            Verify: Read, repeatable verify(it: VerifyRequest) -> VerifyResponse = reads(&it.space);
            SetNodeState: Admin, once set_node_state(it: SetNodeStateRequest) -> SetNodeStateResponse
                = administers_cluster(format!("node {}, {}", it.node, it.state().as_str_name())).unless(it.dry_run);
            Rebalance: Admin, once rebalance(it: RebalanceRequest) -> RebalanceResponse
                = administers_cluster(String::new()).unless(it.dry_run);
            MoveReplica: Admin, once move_replica(it: MoveReplicaRequest) -> MoveReplicaResponse
                = administers_cluster(format!("partition {}, from node {} to node {}", it.partition, it.from, it.to)).unless(it.dry_run);
            TransferPrimary: Admin, once transfer_primary(it: TransferPrimaryRequest) -> TransferPrimaryResponse
                = administers_cluster(format!("partition {}, to node {}", it.partition, it.to));
            ListMoves: Read, listing list_moves(_: ListMovesRequest) -> ListMovesResponse = lists();
            CancelMoves: Admin, once cancel_moves(_: CancelMovesRequest) -> CancelMovesResponse
                = administers_cluster(String::new());
            FinishUpgrade: Admin, once finish_upgrade(it: FinishUpgradeRequest) -> FinishUpgradeResponse
                = administers_cluster(String::new()).unless(it.dry_run);
            Probe: Write, once probe(it: ProbeRequest) -> ProbeResponse = changes(&it.space).or_if_unnamed(Reach::Cluster);
        }
    } };
}
pub(crate) use operations;
