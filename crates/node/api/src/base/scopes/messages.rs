//! Where each message of the API has ids and filters.

use engram_core::scope::{Scope, split_space};
use engram_core::text::document::PROPERTY;
use engram_proto::v1::*;

use super::{Ids, ScopedRequest, Way, confine, takes_no_scope, translate_marks};
use crate::base::failure::InputError;

macro_rules! ids {
    ($($message:ident { $($field:ident),* })*) => {$(
        impl Ids for $message {
            fn translate(&mut self, _way: Way<'_>) -> bool {
                true $(& self.$field.translate(_way))*
            }
        }
    )*};
}

/// The fields with ids, then the filter.
macro_rules! requests {
    ($($message:ident { $($field:ident),* $(; $filter:ident)? })*) => {$(
        impl ScopedRequest for $message {
            fn enter(&mut self, _scope: &Scope) -> Result<(), InputError> {
                $(self.$field.translate(Way::In(_scope));)*
                $(confine(&mut self.$filter, _scope)?;)?
                Ok(())
            }
        }
    )*};
}

macro_rules! whole_space {
    ($($message:ident)*) => {$(
        impl ScopedRequest for $message {
            fn enter(&mut self, _: &Scope) -> Result<(), InputError> {
                Err(takes_no_scope())
            }
        }
    )*};
}

macro_rules! without_ids {
    ($($message:ident)*) => { ids! { $($message {})* } };
}

requests! {
    // The ids are inside plain values, so the operation translates them once it has read those.
    AddMessagesRequest {}
    AddRequest { documents, remove }
    AssociateRequest { edge }
    BeginRequest {}
    ContextRequest { ; filter }
    CountRequest { ; filter }
    DescribeHistoryRequest {}
    DescribeSpaceRequest {}
    DissociateRequest { edge }
    ExportRequest {}
    FindPathRequest { from, to; filter }
    GetCursorRequest {}
    GetLayoutRequest {}
    GetQuotaRequest {}
    GetRequest { ids }
    ImportEdgesRequest { edges }
    // The listings of the service Contents confine themselves to the scope of their space.
    ListDocumentsRequest {}
    ListMessagesRequest {}
    ListRequest { ; filter }
    ListScopesRequest {}
    ListSessionsRequest {}
    ListVersionsRequest { id }
    MissingRequest { ids }
    NeighborhoodRequest { ids; filter }
    NeighborsRequest { id }
    PutEdgeRequest { edge }
    // The store of a statement shows plain ids.
    QueryRequest {}
    ReachesRequest { from, to }
    ReadForPackRequest {}
    ReadSessionRequest {}
    RecallRequest { query; filter }
    RememberRequest { memory, edges }
    ReplaceEdgesRequest { from, edges }
    RevertRequest {}
    SearchRequest { ; filter }
    SpreadRequest { seeds, nearest; filter }
    StrengthenRequest { edge }
    SupersedeRequest { id, supersedes }
    TransactionRequest {}
    UpdateManyRequest { updates }
    WatchRequest { ; filter }
}

whole_space! {
    AlterSpaceRequest BackUpRequest CancelMovesRequest CompactRequest CreateBranchRequest CreateKeyRequest
    CreateSpaceRequest CreateTagRequest DescribeIndexRequest DropSpaceRequest DropTagRequest
    ExportTenancyRequest FinishUpgradeRequest GetMergeBaseRequest GetScheduleRequest GetSplitRequest
    GetUsageRequest IndexKeywordsRequest ListConflictsRequest ListDevicesRequest ListKeysRequest MarkRestoreRequest
    MergeRequest MoveReplicaRequest ProbeRequest RebalanceRequest ReembedRequest RestoreKeyRequest RetireDeviceRequest
    RevokeKeyRequest SetCodesRequest SetNodeStateRequest SetQuotaRequest SetRefractoryPeriodRequest
    SetRetentionRequest SetScalingRequest SetScheduleRequest SplitSpaceRequest SyncRequest TransferPrimaryRequest VerifyRequest
    DescribeDisksRequest ListMovesRequest ListNodesRequest ListOverdueLocksRequest ListPartitionsRequest StatusRequest
    ListJobsRequest ListStatementStatisticsRequest ListTransactionsRequest TerminateTransactionsRequest
    GetProtectionRequest ReadChangesRequest ReportBackupRequest RestoreRequest SetProtectionRequest
}

ids! {
    Activated { id, path, memory }
    AddMessagesResponse { messages }
    AddResponse { documents }
    AddedDocument { id }
    AddedMessage { id }
    Change { id, memory, edge }
    ChatMessage { id }
    ConsolidateEvent { groups, forgotten, report }
    ConsolidatedGroup { id, episodes }
    ConsolidationReport { unused_summaries, across_scopes }
    DiffBatch { differences }
    Difference { base_memory, target_memory, base_edge, target_edge }
    Document { id }
    DocumentSummary { id }
    Edge { from, to }
    EdgeRef { from, to }
    EdgeWrite { from, to }
    ExportBatch { memories, edges }
    FindPathResponse { steps, missing }
    GetResponse { memories, missing }
    Hit { id, memory }
    HybridScoring { seeds }
    ImportEdge { from, to }
    ListDocumentsResponse { documents }
    ListMessagesResponse { messages }
    ListResponse { memories }
    ListVersionsResponse { changes }
    MissingResponse { missing }
    NearestSeed { id }
    NearestSeeds { query }
    NeighborhoodMember { id }
    NeighborhoodResponse { members, missing }
    NeighborsResponse { edges }
    OutEdge { to }
    PathStep { id }
    ReachesResponse { missing }
    ReadSessionResponse { messages }
    RecallResponse { hits }
    RememberResponse { id }
    SearchExplanation { path, episodes }
    SearchHit { id, memory, explanation }
    SearchResponse { hits }
    Seed { id }
    SourcedEdge { to }
    SpreadEvent { event }
    SpreadResult { activated, missing_seeds, hybrid }
    SupersedeResponse { previous, next }
    WalkStep { id }
    WatchResponse { changes }
}

// The text of a context cites ids, so that operation leaves the scope by itself.
without_ids! { ContextResponse }

without_ids! { BeginResponse CommitResponse PackInput RollbackResponse }

without_ids! {
    AlterSpaceResponse ApiKey BackUpEvent Branch CancelMovesResponse CompactResponse ConsolidationSchedule
    CountResponse CreateKeyResponse DescribeHistoryResponse DescribeSpaceResponse DropSpaceResponse DropTagResponse
    EdgeChangeResponse ExportTenancyResponse FinishUpgradeResponse ForgetResponse
    ForgetWhereResponse GetCursorResponse GetQuotaResponse GetUsageResponse ImportAck IndexDescription
    IndexKeywordsResponse Layout ListConflictsResponse ListDevicesResponse ListKeysResponse MarkRestoreResponse MergeBase
    MergeResponse MoveReplicaResponse ProbeResponse Quota RebalanceResponse ReembedResponse ReplaceEdgesResponse
    RetireDeviceResponse SetNodeStateResponse SetRetentionResponse Space SplitProgress SyncResponse Tag
    TransferPrimaryResponse UpdateResponse VerifyResponse
    DescribeDisksResponse ListMovesResponse ListNodesResponse ListOverdueLocksResponse ListPartitionsResponse StatusResponse
    ListJobsResponse ListStatementStatisticsResponse ListTransactionsResponse TerminateTransactionsResponse
    ListScopesResponse ListSessionsResponse ReadChangesResponse ReportBackupResponse SpaceProtection
}

impl Ids for Memory {
    fn translate(&mut self, way: Way<'_>) -> bool {
        translate_marks(self.properties.get_mut(PROPERTY), way);
        self.id.translate(way)
    }
}

impl Ids for UpdateRequest {
    fn translate(&mut self, way: Way<'_>) -> bool {
        translate_marks(self.set_properties.get_mut(PROPERTY), way);
        self.id.translate(way)
    }
}

impl Ids for recall_request::Query {
    fn translate(&mut self, way: Way<'_>) -> bool {
        match self {
            Self::Like(id) => id.translate(way),
            Self::Vector(_) => true,
        }
    }
}

impl Ids for nearest_seeds::Query {
    fn translate(&mut self, way: Way<'_>) -> bool {
        match self {
            Self::Like(id) => id.translate(way),
            Self::Vector(_) => true,
        }
    }
}

impl Ids for spread_event::Event {
    fn translate(&mut self, way: Way<'_>) -> bool {
        match self {
            Self::Result(result) => result.translate(way),
            Self::Hop(_) => true,
        }
    }
}

impl ScopedRequest for UpdateRequest {
    fn enter(&mut self, scope: &Scope) -> Result<(), InputError> {
        self.translate(Way::In(scope));
        Ok(())
    }
}

/// Calls outside the scope may have linked to its memories, or derived others from them, in any partition.
fn widen_purge(space: &mut String, is_purge: bool) {
    if is_purge {
        space.truncate(split_space(space).0.len());
    }
}

impl ScopedRequest for ForgetRequest {
    fn enter(&mut self, scope: &Scope) -> Result<(), InputError> {
        widen_purge(&mut self.space, self.purge);
        self.id.translate(Way::In(scope));
        Ok(())
    }
}

impl ScopedRequest for ForgetWhereRequest {
    /// A filter that was left out by mistake must not remove the whole scope.
    fn enter(&mut self, scope: &Scope) -> Result<(), InputError> {
        if self.filter.is_empty() {
            return Err(InputError::Missing("the filter"));
        }
        widen_purge(&mut self.space, self.purge);
        confine(&mut self.filter, scope)
    }
}

impl ScopedRequest for ImportBatch {
    fn enter(&mut self, scope: &Scope) -> Result<(), InputError> {
        // The operation translates packed rows and the records of a chunk, once it has decoded them.
        self.memories.translate(Way::In(scope));
        self.edges.translate(Way::In(scope));
        Ok(())
    }
}

impl ScopedRequest for DiffRequest {
    fn enter(&mut self, _: &Scope) -> Result<(), InputError> {
        match split_space(&self.base).1 == split_space(&self.target).1 {
            true => Ok(()),
            false => Err(InputError::Invalid(
                "both revisions of a diff must name the same scope".into(),
            )),
        }
    }
}

impl ScopedRequest for ConsolidateRequest {
    fn enter(&mut self, scope: &Scope) -> Result<(), InputError> {
        let summaries = std::mem::take(&mut self.summaries).into_iter();
        self.summaries = (summaries.map(|(id, text)| (scope.stored_id(&id), text))).collect();
        confine(&mut self.rules.get_or_insert_default().filter, scope)
    }
}

impl ScopedRequest for call::Request {
    fn enter(&mut self, scope: &Scope) -> Result<(), InputError> {
        match self {
            Self::Remember(it) => it.enter(scope),
            Self::Forget(it) => it.enter(scope),
            Self::Associate(it) => it.enter(scope),
            Self::Strengthen(it) => it.enter(scope),
            Self::Dissociate(it) => it.enter(scope),
            Self::Get(it) => it.enter(scope),
        }
    }
}
