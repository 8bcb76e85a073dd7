//! The lists of the operations, and of the reads that partitions answer.

use engram_cluster::routing::Reader;
use engram_core::device_sync::Version;
use engram_core::partition::{ClaimAnswer, DuplicateAnswer, MergeGrowth, StoredSchema};
use engram_core::types::MemoryHash;
use engram_proto::{peer, v1};

use crate::admin::{codes, following, scope_size, usage};
use crate::base::partition_read::{reader, readers};
use crate::base::{claims, schema_copies};
use crate::memories::content::text_answers;
use crate::memories::{constraints, export, purge, turns};
use crate::text::search;
use crate::{base, graph, history, memories, text};

// The reads that this node's partitions answer.
readers! {
    peer::CompareQuery,
    peer::CountQuery,
    peer::ExistsQuery,
    peer::GetQuery,
    peer::ListQuery,
    peer::NeighborsQuery,
    peer::ReachQuery,
    peer::RecallQuery;
    "associations": graph::neighbors::AssociationsQuery => peer::NeighborsAnswer, Protobuf;
    "cached": text_answers::CachedQuery => text_answers::CachedVectors, Record;
    "candidates": text_answers::CandidatesQuery => text_answers::Candidates, Record;
    "changes": following::ChangesQuery => following::ChangesPage, Record;
    "claims": claims::ClaimsQuery => ClaimAnswer, Record;
    "codes": codes::CodesQuery => v1::IndexDescription, Protobuf;
    "contents": text::contents::ContentsQuery => text::contents::Slice, Record;
    "directory": base::directory::filling::StatusQuery => engram_core::partition::DirectoryStatus, Record;
    "directory-values": base::directory::filling::ValuesQuery => engram_core::partition::ScannedValues, Record;
    "duplicates": constraints::DuplicatesQuery => DuplicateAnswer, Record;
    "earlier-versions": purge::VersionsQuery => engram_core::partition::EarlierVersions, Record;
    "excerpt": base::directory::ExcerptQuery => engram_core::partition::Excerpted, Record;
    "expand": graph::walk::ExpandQuery => engram_core::walk::Expanded, Record;
    "expired": memories::expiry::ExpiredQuery => Vec<engram_core::types::MemoryId>, Record;
    "has-schema": constraints::HasSchema => bool, Record;
    "history-purges": purge::HistoryPurges => Vec<MemoryHash>, Record;
    "ids": text_answers::IdsQuery => Vec<engram_core::types::MemoryId>, Record;
    "last-messages": turns::LastMessages => peer::GetAnswer, Protobuf;
    "local-duplicates": constraints::LocalDuplicates => Vec<engram_core::partition::Duplicate>, Record;
    "merge-growth": history::MergeGrowthQuery => MergeGrowth, Record;
    "number-holders": base::numbers::HoldersQuery => Vec<engram_core::partition::NumberHolder>, Record;
    "numbers": base::numbers::NumbersQuery => engram_core::transaction::DigestPage, Record;
    "own-device": memories::consolidate::combined::OwnDevice => Option<engram_core::device_sync::DeviceId>, Record;
    "plain-ids": base::directory::filling::PlainIdsQuery => engram_core::partition::StoredIds, Record;
    "schema-copy": schema_copies::SchemaQuery => (StoredSchema, bool), Record;
    "schemas": memories::get::SchemasQuery => peer::GetAnswer, Protobuf;
    "scope-export": export::ScopeExport => peer::ExportAnswer, Protobuf;
    "scope-size": scope_size::ScopeSize => v1::DescribeSpaceResponse, Protobuf;
    "scope-usage": base::access::ScopeUsage => base::access::Amount, Record;
    "scores": text_answers::ScoresQuery => Vec<text_answers::ScoredMemory>, Record;
    "standing": base::cuts::StandingQuery => engram_core::partition::Standing, Record;
    "statistics": text_answers::StatisticsQuery => engram_core::text::Statistics, Record;
    "surroundings": text_answers::SurroundingsQuery => Vec<engram_core::partition::Surroundings>, Record;
    "sync-versions": purge::SyncVersions => Vec<(MemoryHash, Version, bool)>, Record;
    "turns": search::TurnsQuery => Vec<(MemoryHash, engram_core::search::conversation::Turn)>, Record;
    "unstaged": text_answers::UnstagedQuery => (engram_core::partition::Unstaged, u64), Record;
    "usage": usage::UsageQuery => v1::GetUsageResponse, Protobuf;
}

/// The table of all operations (ADR 0037). It passes itself to the macro `$consumer`: the gRPC door makes its
/// services from it, [`base::auth`] the role of each method, [`base::access::rules`] the rule of each request, and
/// [`handlers`] what the door calls.
///
/// ```text
/// module::{Service, Server} with LIMITS {
///     Method: ROLE, MODE room.handler(it: Request) -> Response = RULE;
/// }
/// ```
///
/// - `LIMITS` are the server's message sizes that are raised to `MESSAGE_BYTES_MAX`.
/// - `ROLE` is checked on the headers. `RULE` is checked on the message, and can only ask for more.
/// - `handler` is a method of that room. Metrics and the audit log use its name. `handler for method`
///   serves a method whose name another service has too.
/// - `MODE` is `once`; `repeatable`, if the node may repeat the call after a split; `large`, which also checks
///   the size of the reply; `listing`, whose handler is told the caller; or `custom`, which the door serves and
///   authorizes by hand. Only `custom` compiles without a rule.
#[macro_export]
macro_rules! operations {
    ($consumer:ident) => { $consumer! {
        memories_server::{Memories, MemoriesServer} with max_decoding_message_size, max_encoding_message_size {
            Remember: Write, once memories.remember(it: RememberRequest) -> RememberResponse
                = adds(&it.space, 1, it).at(it.memory.as_ref().map_or("", |it| &it.id)).remembering(it.memory.as_slice());
            Get: Read, large memories.get(it: GetRequest) -> GetResponse = reads(&it.space);
            Forget: Write, once memories.forget(it: ForgetRequest) -> ForgetResponse = forgets(&it.space, it.purge, 1);
            Associate: Write, once graph.associate(it: AssociateRequest) -> EdgeChangeResponse
                = adds(&it.space, 0, it).at_source(it.edge.as_ref());
            Strengthen: Write, once graph.strengthen(it: StrengthenRequest) -> EdgeChangeResponse
                = adds(&it.space, 0, it).at_source(it.edge.as_ref());
            Dissociate: Write, once graph.dissociate(it: DissociateRequest) -> EdgeChangeResponse = changes(&it.space);
            Pipeline: Read, custom memories.pipeline(_: Streaming<Calls>) -> Answers<CallAnswers> as PipelineStream;
            Neighbors: Read, large graph.neighbors(it: NeighborsRequest) -> NeighborsResponse = reads(&it.space);
            Neighborhood: Read, large graph.neighborhood(it: NeighborhoodRequest) -> NeighborhoodResponse = reads(&it.space);
            FindPath: Read, large graph.find_path(it: FindPathRequest) -> FindPathResponse = reads(&it.space);
            Recall: Read, large memories.recall(it: RecallRequest) -> RecallResponse = reads(&it.space);
            Spread: Read, custom graph.spread(it: SpreadRequest) -> Answers<SpreadEvent> as SpreadStream
                = adds(&it.space, 0, it).at_each(&it.seeds, |it| &it.id, 0).unless(it.reinforcement.is_none());
            Import: Write, custom memories.import(_: Streaming<ImportBatch>) -> Answers<ImportAck> as ImportStream;
            Export: Read, custom memories.export(it: ExportRequest) -> Answers<ExportBatch> as ExportStream = reads(&it.space);
            BackUp: Admin, once admin.back_up(it: BackUpRequest) -> Answers<BackUpEvent> as BackUpStream = reads(&it.space);
        }

        lookup_server::{Lookup, LookupServer} with max_encoding_message_size {
            List: Read, large memories.list(it: ListRequest) -> ListResponse = reads(&it.space);
            Count: Read, repeatable memories.count(it: CountRequest) -> CountResponse = reads(&it.space);
            Reaches: Read, repeatable graph.reaches(it: ReachesRequest) -> ReachesResponse = reads(&it.space);
            Missing: Read, repeatable memories.missing(it: MissingRequest) -> MissingResponse = reads(&it.space);
        }

        edits_server::{Edits, EditsServer} {
            Update: Write, once memories.update(it: UpdateRequest) -> UpdateResponse
                = adds(&it.space, 0, it).at(&it.id).updating(std::slice::from_ref(it));
            ForgetWhere: Write, once memories.forget_where(it: ForgetWhereRequest) -> ForgetWhereResponse
                = forgets(&it.space, it.purge, u32::MAX.into());
            PutEdge: Write, once graph.put_edge(it: PutEdgeRequest) -> EdgeChangeResponse
                = adds(&it.space, 0, it).at(it.edge.as_ref().map_or("", |it| &it.from));
            UpdateMany: Write, once memories.update_many(it: UpdateManyRequest) -> ImportAck
                = adds(&it.space, 0, it).at_each(&it.updates, |it| &it.id, 0).updating(&it.updates);
            ImportEdges: Write, once memories.import_edges(it: ImportEdgesRequest) -> ImportAck
                = adds_records(&it.space, (0, it.edges.len()), it).at_each(&it.edges, |it| &it.from, 0);
            ReplaceEdges: Write, once graph.replace_edges(it: ReplaceEdgesRequest) -> ReplaceEdgesResponse
                = match it.edges.is_empty() {
                    true => changes(&it.space),
                    false => adds(&it.space, 0, it).at(&it.from),
                };
        }

        text_server::{Text, TextServer} with max_decoding_message_size, max_encoding_message_size {
            Add: Write, once text.add(it: AddRequest) -> AddResponse
                = match it.documents.len() {
                    0 => changes(&it.space),
                    documents => adds(&it.space, documents, it).reserving_later().storing_texts().embedding(true),
                };
            Search: Read, large text.search(it: SearchRequest) -> SearchResponse = reads(&it.space).asking(it.mode(), &it.vector);
            Context: Read, large text.context(it: ContextRequest) -> ContextResponse = reads(&it.space).asking(it.mode(), &it.vector);
            IndexKeywords: Admin, once text.index_keywords(it: IndexKeywordsRequest) -> IndexKeywordsResponse = administers(&it.space).building(true);
            Reembed: Admin, once text.reembed(it: ReembedRequest) -> ReembedResponse
                = administers(&it.space).naming(&it.embedder).building(!it.cancel).unless(it.embedder.is_empty() && !it.cancel);
        }

        retrieval_server::{Retrieval, RetrievalServer} {
            Supersede: Write, repeatable text.supersede(it: SupersedeRequest) -> SupersedeResponse = adds(&it.space, 0, it).at(&it.id).rewriting(2);
        }

        conversations_server::{Conversations, ConversationsServer} with max_decoding_message_size, max_encoding_message_size {
            AddMessages: Write, once text.add_messages(it: AddMessagesRequest) -> AddMessagesResponse
                = adds(&it.space, it.messages.len(), it).reserving_later().storing_texts().embedding(true);
            ListMessages: Read, large text.list_messages(it: ListMessagesRequest) -> ListMessagesResponse = reads(&it.space);
        }

        contents_server::{Contents, ContentsServer} with max_encoding_message_size {
            ListScopes: Read, large text.list_scopes(it: ListScopesRequest) -> ListScopesResponse = reads(&it.space);
            ListDocuments: Read, large text.list_documents(it: ListDocumentsRequest) -> ListDocumentsResponse = reads(&it.space);
            ListSessions: Read, large text.list_sessions(it: ListSessionsRequest) -> ListSessionsResponse = reads(&it.space);
            ReadSession: Read, large text.read_session(it: ReadSessionRequest) -> ReadSessionResponse = reads(&it.space);
        }

        cypher_server::{Cypher, CypherServer} with max_decoding_message_size, max_encoding_message_size {
            // A statement that can write, and each commit, is authorized again as a write.
            Query: Read, custom query.query(it: QueryRequest) -> QueryResponse = reads(&it.space);
            Begin: Read, listing query.begin_transaction for begin(it: BeginRequest) -> BeginResponse = reads(&it.space);
            Commit: Read, listing query.commit_transaction for commit(it: TransactionRequest) -> CommitResponse = reads(&it.space);
            Rollback: Read, once query.roll_back for rollback(it: TransactionRequest) -> RollbackResponse = reads(&it.space);
        }

        cypher_streams_server::{CypherStreams, CypherStreamsServer} with max_decoding_message_size, max_encoding_message_size {
            // It has the rule and the name of `Query`.
            StreamQuery: Read, custom query.stream_query(_: QueryRequest) -> Answers<QueryResponse> as StreamQueryStream;
        }

        history_server::{History, HistoryServer} with max_encoding_message_size {
            Watch: Read, repeatable history.watch(it: WatchRequest) -> Answers<WatchResponse> as WatchStream = reads(&it.space);
            GetCursor: Read, repeatable base.get_cursor(it: GetCursorRequest) -> GetCursorResponse = reads(&it.revision);
            ListVersions: Read, repeatable base.list_versions(it: ListVersionsRequest) -> ListVersionsResponse = reads(&it.space);
            DescribeHistory: Read, repeatable history.describe_history(it: DescribeHistoryRequest) -> DescribeHistoryResponse
                = reads(&it.space);
            SetRetention: Admin, once history.set_retention(it: SetRetentionRequest) -> SetRetentionResponse
                = administers(&it.space).about(format!("{} ms", it.retention_millis));
            CreateTag: Write, once history.create_tag(it: CreateTagRequest) -> Tag = changes(&it.revision);
            DropTag: Admin, once history.drop_tag(it: DropTagRequest) -> DropTagResponse
                = administers(&it.space).about(format!("tag {}", quoted(&it.name)));
            CreateBranch: Write, once history.create_branch(it: CreateBranchRequest) -> Branch = adds(&it.revision, 0, it).reserving_later();
            Diff: Read, repeatable history.diff(it: DiffRequest) -> Answers<DiffBatch> as DiffStream = reads(&it.base).and(&it.target);
            Merge: Write, once history.merge(it: MergeRequest) -> MergeResponse
                = adds(&it.target, 0, it).reserving_later().and(&it.source).storing_texts().unless(it.dry_run);
            Revert: Write, once history.revert(it: RevertRequest) -> MergeResponse
                = adds(&it.revision, 0, it).reserving_later().storing_texts().unless(it.dry_run);
        }

        sync_server::{Sync, SyncServer} with max_decoding_message_size, max_encoding_message_size {
            ListDevices: Read, repeatable history.list_devices(it: ListDevicesRequest) -> ListDevicesResponse = reads(&it.space);
            RetireDevice: Admin, repeatable history.retire_device(it: RetireDeviceRequest) -> RetireDeviceResponse
                = administers(&it.space).about(format!("device {}", quoted(&it.device)));
            CheckIn: Write, repeatable history.check_in(it: SyncRequest) -> SyncResponse = changes(&it.space).by(device_after_model(it));
            Push: Write, repeatable history.push(it: SyncRequest) -> SyncResponse
                = Need::new(Reach::Space(&it.space), Effect::Write(Growth::Push(&it.record))).storing_texts().by(device_after_model(it));
            Pull: Read, repeatable history.pull(it: SyncRequest) -> SyncResponse = reads(&it.space).by(start_of(it));
            ReadDevice: Admin, once history.read_device(it: SyncRequest) -> SyncResponse = reads(&it.space);
            WriteDevice: Admin, once history.write_device(it: SyncRequest) -> SyncResponse
                = Need::new(Reach::Space(&it.space), Effect::Write(Growth::Device(&it.record))).storing_texts();
        }

        indexes_server::{Indexes, IndexesServer} {
            SetCodes: Admin, once admin.set_codes(it: SetCodesRequest) -> IndexDescription
                = administers(&it.space).building(true).about(it.codes().as_str_name().to_owned());
            DescribeIndex: Read, repeatable admin.describe_index(it: DescribeIndexRequest) -> IndexDescription = reads(&it.space);
        }

        scaling_server::{Scaling, ScalingServer} {
            SetScaling: Admin, repeatable admin.set_scaling(it: SetScalingRequest) -> Layout
                = administers_cluster(format!("space {}, read replicas {:?}, split at {:?}", quoted(&it.space), it.read_replicas, it.split_bytes));
            GetLayout: Read, repeatable admin.get_layout(it: GetLayoutRequest) -> Layout = reads(&it.space);
        }

        splits_server::{Splits, SplitsServer} {
            SplitSpace: Admin, repeatable admin.split_space(it: SplitSpaceRequest) -> SplitProgress
                = administers(&it.name).building(true).about(format!("partitions {}", it.partitions)).unless(it.dry_run);
            GetSplit: Read, once admin.get_split(it: GetSplitRequest) -> SplitProgress = reads(&it.name);
        }

        consolidation_server::{Consolidation, ConsolidationServer} with max_decoding_message_size, max_encoding_message_size {
            Consolidate: Write, once memories.consolidate(it: ConsolidateRequest) -> Answers<ConsolidateEvent> as ConsolidateStream
                = adds(&it.space, 1, it).reserving_later().storing_texts().embedding(!it.summaries.is_empty()).unless(it.dry_run);
            SetSchedule: Admin, once memories.set_schedule(it: SetScheduleRequest) -> ConsolidationSchedule
                = administers(&it.space).about(format!("every {} ms", it.every_millis));
            SetRefractoryPeriod: Admin, once graph.set_refractory_period(it: SetRefractoryPeriodRequest) -> Space
                = administers(&it.space).about(format!("{} ms", it.refractory_millis));
            GetSchedule: Read, once memories.get_schedule(it: GetScheduleRequest) -> ConsolidationSchedule = reads(&it.space);
        }

        tenancy_server::{Tenancy, TenancyServer} {
            CreateKey: Admin, once base.create_key(it: CreateKeyRequest) -> CreateKeyResponse = administers_cluster(describe_key(it));
            ListKeys: Admin, once base.list_keys(_: ListKeysRequest) -> ListKeysResponse = Need::new(Reach::Cluster, Effect::Read);
            RevokeKey: Admin, once base.revoke_key(it: RevokeKeyRequest) -> ApiKey
                = administers_cluster(format!("key {}", quoted(&it.name)));
            SetQuota: Admin, once base.set_quota(it: SetQuotaRequest) -> Quota = administers_cluster(describe_quota(it));
            GetQuota: Read, repeatable base.get_quota(it: GetQuotaRequest) -> GetQuotaResponse = reads(&it.space);
        }

        packs_server::{Packs, PacksServer} with max_encoding_message_size {
            ReadForPack: Read, repeatable pack.read_for_pack(it: ReadForPackRequest) -> Answers<PackInput> as ReadForPackStream = reads(&it.space);
        }

        usage_server::{Usage, UsageServer} {
            GetUsage: Read, repeatable admin.get_usage(it: GetUsageRequest) -> GetUsageResponse = reads(&it.space);
        }

        recovery_server::{Recovery, RecoveryServer} with max_encoding_message_size {
            ExportTenancy: Admin, once base.export_tenancy(_: ExportTenancyRequest) -> ExportTenancyResponse
                = administers_cluster(String::new());
            RestoreKey: Admin, once base.restore_key(it: RestoreKeyRequest) -> ApiKey
                = administers_cluster(format!("key {}", quoted(it.key.as_ref().and_then(|it| it.key.as_ref()).map_or("", |it| &it.name))));
            GetMergeBase: Admin, repeatable history.get_merge_base(it: GetMergeBaseRequest) -> MergeBase = reads(&it.space);
            MarkRestore: Admin, repeatable history.mark_restore(it: MarkRestoreRequest) -> MarkRestoreResponse
                = administers(&it.space).about(it.mark().as_str_name().to_owned());
            BeginRestore: Admin, once admin.begin_restore(it: RestoreRequest) -> Space = administers(&it.space);
            FinishRestore: Admin, once admin.finish_restore(it: RestoreRequest) -> Space = administers(&it.space);
        }

        following_server::{Following, FollowingServer} with max_encoding_message_size {
            ReadChanges: Admin, repeatable admin.read_changes(it: ReadChangesRequest) -> ReadChangesResponse = reads(&it.space);
            ReportBackup: Admin, listing admin.report_backup(_: ReportBackupRequest) -> ReportBackupResponse = lists();
        }

        protection_server::{Protection, ProtectionServer} {
            SetProtection: Admin, once admin.set_protection(it: SetProtectionRequest) -> SpaceProtection
                = administers(&it.space).about(format!("protected {}", it.is_protected));
            GetProtection: Read, once admin.get_protection(it: GetProtectionRequest) -> SpaceProtection = reads(&it.space);
        }

        disks_server::{Disks, DisksServer} {
            Compact: Admin, once admin.compact(_: CompactRequest) -> CompactResponse = administers_cluster(String::new());
            DescribeDisks: Read, listing admin.describe_disks(_: DescribeDisksRequest) -> DescribeDisksResponse = lists();
        }

        locks_server::{Locks, LocksServer} {
            ListOverdueLocks: Read, listing admin.list_overdue_locks(_: ListOverdueLocksRequest) -> ListOverdueLocksResponse = lists();
        }

        activity_server::{Activity, ActivityServer} with max_encoding_message_size {
            ListTransactions: Read, listing query.list_transactions(it: ListTransactionsRequest)
                -> ListTransactionsResponse = reads(&it.space).or_if_unnamed(Reach::Listing);
            TerminateTransactions: Read, listing query.terminate_transactions(_: TerminateTransactionsRequest)
                -> TerminateTransactionsResponse = lists();
            ListStatementStatistics: Read, listing query.list_statement_statistics(it: ListStatementStatisticsRequest)
                -> ListStatementStatisticsResponse = reads(&it.space).or_if_unnamed(Reach::Listing);
            ListJobs: Read, listing admin.list_jobs(it: ListJobsRequest) -> ListJobsResponse = reads(&it.space).or_if_unnamed(Reach::Listing);
        }

        spaces_server::{Spaces, SpacesServer} {
            CreateSpace: Admin, once admin.create_space(it: CreateSpaceRequest) -> Space = administers(&it.name).naming(&it.embedder).building(true);
            ListSpaces: Read, custom admin.list_spaces(_: ListSpacesRequest) -> ListSpacesResponse = lists();
            DescribeSpace: Read, once admin.describe_space(it: DescribeSpaceRequest) -> DescribeSpaceResponse = reads(&it.name);
            DropSpace: Admin, once admin.drop_space(it: DropSpaceRequest) -> DropSpaceResponse = administers(&it.name);
            // It moves Raft groups, which small spaces share.
            AlterSpace: Admin, once admin.alter_space(it: AlterSpaceRequest) -> AlterSpaceResponse
                = administers_cluster(format!("space {}, replicas {}", quoted(&it.name), it.replicas)).unless(it.dry_run);
        }

        cluster_server::{Cluster, ClusterServer} with max_encoding_message_size {
            Status: Read, custom admin.status(_: StatusRequest) -> StatusResponse;
            ListNodes: Read, listing admin.list_nodes(_: ListNodesRequest) -> ListNodesResponse = lists();
            ListPartitions: Read, listing admin.list_partitions(it: ListPartitionsRequest) -> ListPartitionsResponse
                = reads(&it.space).or_if_unnamed(Reach::Listing);
            ListConflicts: Read, large graph.list_conflicts(it: ListConflictsRequest) -> ListConflictsResponse = reads(&it.space);
            Verify: Read, repeatable admin.verify(it: VerifyRequest) -> VerifyResponse = reads(&it.space);
            SetNodeState: Admin, once admin.set_node_state(it: SetNodeStateRequest) -> SetNodeStateResponse
                = administers_cluster(format!("node {}, {}", it.node, it.state().as_str_name())).unless(it.dry_run);
            Rebalance: Admin, once admin.rebalance(it: RebalanceRequest) -> RebalanceResponse
                = administers_cluster(String::new()).unless(it.dry_run);
            MoveReplica: Admin, once admin.move_replica(it: MoveReplicaRequest) -> MoveReplicaResponse
                = administers_cluster(format!("partition {}, from node {} to node {}", it.partition, it.from, it.to)).unless(it.dry_run);
            TransferPrimary: Admin, once admin.transfer_primary(it: TransferPrimaryRequest) -> TransferPrimaryResponse
                = administers_cluster(format!("partition {}, to node {}", it.partition, it.to));
            ListMoves: Read, listing admin.list_moves(_: ListMovesRequest) -> ListMovesResponse = lists();
            CancelMoves: Admin, once admin.cancel_moves(_: CancelMovesRequest) -> CancelMovesResponse
                = administers_cluster(String::new());
            FinishUpgrade: Admin, once admin.finish_upgrade(it: FinishUpgradeRequest) -> FinishUpgradeResponse
                = administers_cluster(String::new()).unless(it.dry_run);
            Probe: Write, once admin.probe(it: ProbeRequest) -> ProbeResponse = changes(&it.space).or_if_unnamed(Reach::Cluster);
        }
    } };
}

/// The handler of each operation as a boxed future, so that the crates above do not compile it again (ADR 0056).
pub mod handlers {
    use engram_cluster::routing::Deadline;
    use engram_proto::v1::*;
    use futures::future::BoxFuture;

    use crate::Answers;
    use crate::base::access::Principal;
    use crate::base::failure::Failure;

    macro_rules! room {
        (base) => {
            crate::base::Base
        };
        (graph) => {
            crate::graph::GraphRoom
        };
        (memories) => {
            crate::memories::MemoriesRoom
        };
        (text) => {
            crate::text::TextRoom
        };
        (history) => {
            crate::history::HistoryRoom
        };
        (admin) => {
            crate::admin::AdminRoom
        };
        (pack) => {
            crate::pack::PackRoom
        };
    }

    macro_rules! handler {
        (custom $($rest:tt)*) => {};
        ($mode:ident query $($rest:tt)*) => {};
        (listing $room:ident.$handler:ident($request:ty) -> $response:ty) => {
            pub fn $handler<'a>(
                room: &'a room!($room),
                request: $request,
                deadline: Deadline,
                viewer: &'a Principal,
            ) -> BoxFuture<'a, Result<$response, Failure>> {
                Box::pin(room.$handler(request, deadline, viewer))
            }
        };
        ($mode:ident $room:ident.$handler:ident($request:ty) -> $response:ty) => {
            pub fn $handler(
                room: &room!($room),
                request: $request,
                deadline: Deadline,
            ) -> BoxFuture<'_, Result<$response, Failure>> {
                Box::pin(room.$handler(request, deadline))
            }
        };
    }

    macro_rules! handlers {
        ($(
            $module:ident::{$service:ident, $server:ident} $(with $($limit:ident),+)? {$(
                $method:ident: $role:ident, $mode:ident $room:ident.$handler:ident $(for $rpc:ident)? ($it:tt: $request:ty)
                    -> $response:ty $(as $stream:ident)? $(= $rule:expr)?;
            )*}
        )*) => {$($(
            handler!($mode $room.$handler($request) -> $response);
        )*)*};
    }

    operations!(handlers);

    // Those that the door calls by hand.
    handler!(repeatable graph.spread(SpreadRequest) -> Answers<SpreadEvent>);
    handler!(listing admin.cluster_status(StatusRequest) -> StatusResponse);
}
