//! The services of `engram.v1` as tonic calls them: authorize, admit, carry out, answer. Nothing else.

use engram_cluster::transport::connections::Connection;
use engram_proto::v1;
use engram_proto::v1::cluster_server::Cluster;
use engram_proto::v1::memories_server::Memories;
use engram_proto::v1::spaces_server::Spaces;
use engram_proto::v1::{
    AlterSpaceRequest, AlterSpaceResponse, AssociateRequest, BackUpEvent, BackUpRequest,
    BulkLoadPart, BulkLoadProgress, CallAnswers, Calls, CancelMovesRequest, CancelMovesResponse,
    CreateSpaceRequest, DescribeSpaceRequest, DescribeSpaceResponse, DissociateRequest,
    DropSpaceRequest, DropSpaceResponse, EdgeChangeResponse, ExportBatch, ExportRequest,
    FindPathRequest, FindPathResponse, FinishUpgradeRequest, FinishUpgradeResponse, ForgetRequest,
    ForgetResponse, GetRequest, GetResponse, ImportAck, ImportBatch, ListConflictsRequest,
    ListConflictsResponse, ListMovesRequest, ListMovesResponse, ListNodesRequest,
    ListNodesResponse, ListPartitionsRequest, ListPartitionsResponse, ListSpacesRequest,
    ListSpacesResponse, MoveReplicaRequest, MoveReplicaResponse, NeighborhoodRequest,
    NeighborhoodResponse, NeighborsRequest, NeighborsResponse, ProbeRequest, ProbeResponse,
    RebalanceRequest, RebalanceResponse, RecallRequest, RecallResponse, RememberRequest,
    RememberResponse, SetNodeStateRequest, SetNodeStateResponse, Space, SpreadEvent, SpreadRequest,
    StatusRequest, StatusResponse, StrengthenRequest, TransferPrimaryRequest,
    TransferPrimaryResponse, VerifyRequest, VerifyResponse,
};
use tonic::{Request, Response, Status, Streaming};

use crate::api::Answers;
use crate::api::Services;
use crate::api::access::{Principal, rules};
use crate::api::replies;

/// Refuses a request unless the method's rule allows it to its caller.
macro_rules! authorize {
    ($services:ident, $request:ident, $method:ident) => {{
        let need = rules::$method($request.get_ref());
        $services.authorize(&Principal::of(&$request), need).await?
    }};
}

/// Admits a call, runs the method on it with its deadline, and turns a failure into a status.
macro_rules! serve {
    ($services:ident, $request:ident, $method:ident) => {
        serve!($services, $request, $method, Ok)
    };
    ($services:ident, $request:ident, $method:ident, $check:path) => {{
        let receipt = authorize!($services, $request, $method);
        let admitted = $services
            .admit(&$request)
            .map_err(|failure| $services.status(&failure))?;
        let result = Box::pin($services.$method($request.into_inner(), admitted.deadline)).await;
        receipt.finish($services.answer(stringify!($method), &admitted, result.and_then($check)))
    }};
}

/// As [`serve!`], for a call that the node can repeat if a split gets in its way.
macro_rules! serve_repeatable {
    ($services:ident, $request:ident, $method:ident) => {
        serve_repeatable!($services, $request, $method, Ok)
    };
    ($services:ident, $request:ident, $method:ident, $check:path) => {{
        let receipt = authorize!($services, $request, $method);
        let admitted = $services
            .admit(&$request)
            .map_err(|failure| $services.status(&failure))?;
        let request = $request.into_inner();
        let call = || Box::pin($services.$method(request.clone(), admitted.deadline));
        let result = $services.across_splits(call).await;
        receipt.finish($services.answer(stringify!($method), &admitted, result.and_then($check)))
    }};
}

/// As [`serve_repeatable!`], for a read whose reply can be large.
macro_rules! serve_large {
    ($services:ident, $request:ident, $method:ident) => {
        serve_repeatable!($services, $request, $method, replies::bounded)
            .map(replies::with_size_hint)
    };
}

/// As [`serve_large!`], for a listing that shows each caller its own spaces.
macro_rules! serve_listing {
    ($services:ident, $request:ident, $method:ident) => {{
        authorize!($services, $request, $method);
        let admitted = $services
            .admit(&$request)
            .map_err(|failure| $services.status(&failure))?;
        let (viewer, request) = (Principal::of(&$request), $request.into_inner());
        let result = Box::pin($services.$method(request, admitted.deadline, &viewer)).await;
        let answer = $services.answer(
            stringify!($method),
            &admitted,
            result.and_then(replies::bounded),
        );
        answer.map(replies::with_size_hint)
    }};
}

#[tonic::async_trait]
impl Memories for Services {
    type SpreadStream = Answers<SpreadEvent>;
    type PipelineStream = Answers<CallAnswers>;
    type ImportStream = Answers<ImportAck>;
    type BulkLoadStream = Answers<BulkLoadProgress>;
    type ExportStream = Answers<ExportBatch>;
    type BackUpStream = Answers<BackUpEvent>;

    async fn remember(
        &self,
        request: Request<RememberRequest>,
    ) -> Result<Response<RememberResponse>, Status> {
        serve!(self, request, remember)
    }

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<GetResponse>, Status> {
        serve_large!(self, request, get)
    }

    async fn forget(
        &self,
        request: Request<ForgetRequest>,
    ) -> Result<Response<ForgetResponse>, Status> {
        serve!(self, request, forget)
    }

    async fn associate(
        &self,
        request: Request<AssociateRequest>,
    ) -> Result<Response<EdgeChangeResponse>, Status> {
        serve!(self, request, associate)
    }

    async fn strengthen(
        &self,
        request: Request<StrengthenRequest>,
    ) -> Result<Response<EdgeChangeResponse>, Status> {
        serve!(self, request, strengthen)
    }

    async fn dissociate(
        &self,
        request: Request<DissociateRequest>,
    ) -> Result<Response<EdgeChangeResponse>, Status> {
        serve!(self, request, dissociate)
    }

    async fn pipeline(
        &self,
        request: Request<Streaming<Calls>>,
    ) -> Result<Response<Self::PipelineStream>, Status> {
        let principal = Principal::of(&request);
        let connection = request.extensions().get::<Connection>().cloned();
        let answers = self.pipeline_stream(request.into_inner(), principal, connection);
        Ok(Response::new(answers))
    }

    async fn neighbors(
        &self,
        request: Request<NeighborsRequest>,
    ) -> Result<Response<NeighborsResponse>, Status> {
        serve_large!(self, request, neighbors)
    }

    async fn neighborhood(
        &self,
        request: Request<NeighborhoodRequest>,
    ) -> Result<Response<NeighborhoodResponse>, Status> {
        serve_large!(self, request, neighborhood)
    }

    async fn find_path(
        &self,
        request: Request<FindPathRequest>,
    ) -> Result<Response<FindPathResponse>, Status> {
        serve_large!(self, request, find_path)
    }

    async fn recall(
        &self,
        request: Request<RecallRequest>,
    ) -> Result<Response<RecallResponse>, Status> {
        serve_large!(self, request, recall)
    }

    async fn spread(
        &self,
        request: Request<SpreadRequest>,
    ) -> Result<Response<Self::SpreadStream>, Status> {
        let response = serve_repeatable!(self, request, spread)?;
        Ok(response.map(|events| self.bounded_spread(events)))
    }

    async fn import(
        &self,
        request: Request<Streaming<ImportBatch>>,
    ) -> Result<Response<Self::ImportStream>, Status> {
        let batches = self.authorized_batches(Principal::of(&request), request.into_inner());
        let acks = self.import_stream(batches);
        Ok(Response::new(replies::bounded_import(acks)))
    }

    async fn bulk_load(
        &self,
        request: Request<Streaming<BulkLoadPart>>,
    ) -> Result<Response<Self::BulkLoadStream>, Status> {
        let parts = self.authorized_parts(Principal::of(&request), request.into_inner());
        Ok(Response::new(self.bulk_load_stream(parts)))
    }

    async fn export(
        &self,
        request: Request<ExportRequest>,
    ) -> Result<Response<Self::ExportStream>, Status> {
        authorize!(self, request, export);
        let admitted = self
            .admit(&request)
            .map_err(|failure| self.status(&failure))?;
        let header = request.metadata().get(engram_client::DANGLING_EDGES_HEADER);
        let with_dangling_edges = header.is_some_and(|value| value == "true");
        let pages = self.export(request.into_inner(), with_dangling_edges, admitted.deadline);
        let answer = self.answer("export", &admitted, Box::pin(pages).await)?;
        Ok(answer.map(replies::bounded_export))
    }

    async fn back_up(
        &self,
        request: Request<BackUpRequest>,
    ) -> Result<Response<Self::BackUpStream>, Status> {
        serve!(self, request, back_up)
    }
}

#[tonic::async_trait]
impl Spaces for Services {
    async fn create_space(
        &self,
        request: Request<CreateSpaceRequest>,
    ) -> Result<Response<Space>, Status> {
        serve!(self, request, create_space)
    }

    async fn list_spaces(
        &self,
        request: Request<ListSpacesRequest>,
    ) -> Result<Response<ListSpacesResponse>, Status> {
        authorize!(self, request, list_spaces);
        Ok(Response::new(self.list_spaces(&Principal::of(&request))))
    }

    async fn describe_space(
        &self,
        request: Request<DescribeSpaceRequest>,
    ) -> Result<Response<DescribeSpaceResponse>, Status> {
        serve!(self, request, describe_space)
    }

    async fn drop_space(
        &self,
        request: Request<DropSpaceRequest>,
    ) -> Result<Response<DropSpaceResponse>, Status> {
        serve!(self, request, drop_space)
    }

    async fn alter_space(
        &self,
        request: Request<AlterSpaceRequest>,
    ) -> Result<Response<AlterSpaceResponse>, Status> {
        serve!(self, request, alter_space)
    }
}

#[tonic::async_trait]
impl v1::splits_server::Splits for Services {
    async fn split_space(
        &self,
        request: Request<v1::SplitSpaceRequest>,
    ) -> Result<Response<v1::SplitProgress>, Status> {
        serve_repeatable!(self, request, split_space)
    }

    async fn get_split(
        &self,
        request: Request<v1::GetSplitRequest>,
    ) -> Result<Response<v1::SplitProgress>, Status> {
        serve!(self, request, get_split)
    }
}

#[tonic::async_trait]
impl Cluster for Services {
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        serve_listing!(self, request, cluster_status)
    }

    async fn list_nodes(
        &self,
        request: Request<ListNodesRequest>,
    ) -> Result<Response<ListNodesResponse>, Status> {
        serve_listing!(self, request, list_nodes)
    }

    async fn list_partitions(
        &self,
        request: Request<ListPartitionsRequest>,
    ) -> Result<Response<ListPartitionsResponse>, Status> {
        serve_listing!(self, request, list_partitions)
    }

    async fn list_conflicts(
        &self,
        request: Request<ListConflictsRequest>,
    ) -> Result<Response<ListConflictsResponse>, Status> {
        serve_large!(self, request, list_conflicts)
    }

    async fn verify(
        &self,
        request: Request<VerifyRequest>,
    ) -> Result<Response<VerifyResponse>, Status> {
        serve_repeatable!(self, request, verify)
    }

    async fn set_node_state(
        &self,
        request: Request<SetNodeStateRequest>,
    ) -> Result<Response<SetNodeStateResponse>, Status> {
        serve!(self, request, set_node_state)
    }

    async fn rebalance(
        &self,
        request: Request<RebalanceRequest>,
    ) -> Result<Response<RebalanceResponse>, Status> {
        serve!(self, request, rebalance)
    }

    async fn move_replica(
        &self,
        request: Request<MoveReplicaRequest>,
    ) -> Result<Response<MoveReplicaResponse>, Status> {
        serve!(self, request, move_replica)
    }

    async fn transfer_primary(
        &self,
        request: Request<TransferPrimaryRequest>,
    ) -> Result<Response<TransferPrimaryResponse>, Status> {
        serve!(self, request, transfer_primary)
    }

    async fn list_moves(
        &self,
        request: Request<ListMovesRequest>,
    ) -> Result<Response<ListMovesResponse>, Status> {
        serve_listing!(self, request, list_moves)
    }

    async fn cancel_moves(
        &self,
        request: Request<CancelMovesRequest>,
    ) -> Result<Response<CancelMovesResponse>, Status> {
        serve!(self, request, cancel_moves)
    }

    async fn finish_upgrade(
        &self,
        request: Request<FinishUpgradeRequest>,
    ) -> Result<Response<FinishUpgradeResponse>, Status> {
        serve!(self, request, finish_upgrade)
    }

    async fn probe(
        &self,
        request: Request<ProbeRequest>,
    ) -> Result<Response<ProbeResponse>, Status> {
        serve!(self, request, probe)
    }
}

#[tonic::async_trait]
impl v1::lookup_server::Lookup for Services {
    async fn list(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::ListResponse>, Status> {
        serve_large!(self, request, list)
    }

    async fn count(
        &self,
        request: Request<v1::CountRequest>,
    ) -> Result<Response<v1::CountResponse>, Status> {
        serve_repeatable!(self, request, count)
    }

    async fn reaches(
        &self,
        request: Request<v1::ReachesRequest>,
    ) -> Result<Response<v1::ReachesResponse>, Status> {
        serve_repeatable!(self, request, reaches)
    }

    async fn missing(
        &self,
        request: Request<v1::MissingRequest>,
    ) -> Result<Response<v1::MissingResponse>, Status> {
        serve_repeatable!(self, request, missing)
    }
}

#[tonic::async_trait]
impl v1::edits_server::Edits for Services {
    async fn update(
        &self,
        request: Request<v1::UpdateRequest>,
    ) -> Result<Response<v1::UpdateResponse>, Status> {
        serve!(self, request, update)
    }

    async fn forget_where(
        &self,
        request: Request<v1::ForgetWhereRequest>,
    ) -> Result<Response<v1::ForgetWhereResponse>, Status> {
        serve!(self, request, forget_where)
    }

    async fn forget_and_detach(
        &self,
        request: Request<ForgetRequest>,
    ) -> Result<Response<v1::ForgetAndDetachResponse>, Status> {
        serve!(self, request, forget_and_detach)
    }

    async fn put_edge(
        &self,
        request: Request<v1::PutEdgeRequest>,
    ) -> Result<Response<EdgeChangeResponse>, Status> {
        serve!(self, request, put_edge)
    }

    async fn update_many(
        &self,
        request: Request<v1::UpdateManyRequest>,
    ) -> Result<Response<ImportAck>, Status> {
        serve!(self, request, update_many)
    }

    async fn import_edges(
        &self,
        request: Request<v1::ImportEdgesRequest>,
    ) -> Result<Response<ImportAck>, Status> {
        serve!(self, request, import_edges)
    }

    async fn replace_edges(
        &self,
        request: Request<v1::ReplaceEdgesRequest>,
    ) -> Result<Response<v1::ReplaceEdgesResponse>, Status> {
        serve!(self, request, replace_edges)
    }
}

#[tonic::async_trait]
impl v1::text_server::Text for Services {
    async fn add(
        &self,
        request: Request<v1::AddRequest>,
    ) -> Result<Response<v1::AddResponse>, Status> {
        serve!(self, request, add)
    }

    async fn search(
        &self,
        request: Request<v1::SearchRequest>,
    ) -> Result<Response<v1::SearchResponse>, Status> {
        serve_large!(self, request, search)
    }

    async fn context(
        &self,
        request: Request<v1::ContextRequest>,
    ) -> Result<Response<v1::ContextResponse>, Status> {
        serve_large!(self, request, context)
    }

    async fn index_keywords(
        &self,
        request: Request<v1::IndexKeywordsRequest>,
    ) -> Result<Response<v1::IndexKeywordsResponse>, Status> {
        serve!(self, request, index_keywords)
    }

    async fn reembed(
        &self,
        request: Request<v1::ReembedRequest>,
    ) -> Result<Response<v1::ReembedResponse>, Status> {
        serve!(self, request, reembed)
    }
}

#[tonic::async_trait]
impl v1::consolidation_server::Consolidation for Services {
    type ConsolidateStream = Answers<v1::ConsolidateEvent>;

    async fn consolidate(
        &self,
        request: Request<v1::ConsolidateRequest>,
    ) -> Result<Response<Self::ConsolidateStream>, Status> {
        serve!(self, request, consolidate)
    }

    async fn set_schedule(
        &self,
        request: Request<v1::SetScheduleRequest>,
    ) -> Result<Response<v1::ConsolidationSchedule>, Status> {
        serve!(self, request, set_schedule)
    }

    async fn set_refractory_period(
        &self,
        request: Request<v1::SetRefractoryPeriodRequest>,
    ) -> Result<Response<Space>, Status> {
        serve!(self, request, set_refractory_period)
    }

    async fn get_schedule(
        &self,
        request: Request<v1::GetScheduleRequest>,
    ) -> Result<Response<v1::ConsolidationSchedule>, Status> {
        serve!(self, request, get_schedule)
    }
}

#[tonic::async_trait]
impl v1::history_server::History for Services {
    type WatchStream = Answers<v1::WatchResponse>;
    type DiffStream = Answers<v1::DiffBatch>;

    async fn watch(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        serve_repeatable!(self, request, watch)
    }

    async fn get_cursor(
        &self,
        request: Request<v1::GetCursorRequest>,
    ) -> Result<Response<v1::GetCursorResponse>, Status> {
        serve_repeatable!(self, request, get_cursor)
    }

    async fn list_versions(
        &self,
        request: Request<v1::ListVersionsRequest>,
    ) -> Result<Response<v1::ListVersionsResponse>, Status> {
        serve_repeatable!(self, request, list_versions)
    }

    async fn describe_history(
        &self,
        request: Request<v1::DescribeHistoryRequest>,
    ) -> Result<Response<v1::DescribeHistoryResponse>, Status> {
        serve_repeatable!(self, request, describe_history)
    }

    async fn set_retention(
        &self,
        request: Request<v1::SetRetentionRequest>,
    ) -> Result<Response<v1::SetRetentionResponse>, Status> {
        serve!(self, request, set_retention)
    }

    async fn create_tag(
        &self,
        request: Request<v1::CreateTagRequest>,
    ) -> Result<Response<v1::Tag>, Status> {
        serve!(self, request, create_tag)
    }

    async fn drop_tag(
        &self,
        request: Request<v1::DropTagRequest>,
    ) -> Result<Response<v1::DropTagResponse>, Status> {
        serve!(self, request, drop_tag)
    }

    async fn create_branch(
        &self,
        request: Request<v1::CreateBranchRequest>,
    ) -> Result<Response<v1::Branch>, Status> {
        serve!(self, request, create_branch)
    }

    async fn diff(
        &self,
        request: Request<v1::DiffRequest>,
    ) -> Result<Response<Self::DiffStream>, Status> {
        serve_repeatable!(self, request, diff)
    }

    async fn merge(
        &self,
        request: Request<v1::MergeRequest>,
    ) -> Result<Response<v1::MergeResponse>, Status> {
        serve!(self, request, merge)
    }

    async fn revert(
        &self,
        request: Request<v1::RevertRequest>,
    ) -> Result<Response<v1::MergeResponse>, Status> {
        serve!(self, request, revert)
    }
}

#[tonic::async_trait]
impl v1::sync_server::Sync for Services {
    async fn list_devices(
        &self,
        request: Request<v1::ListDevicesRequest>,
    ) -> Result<Response<v1::ListDevicesResponse>, Status> {
        serve_repeatable!(self, request, list_devices)
    }

    async fn retire_device(
        &self,
        request: Request<v1::RetireDeviceRequest>,
    ) -> Result<Response<v1::RetireDeviceResponse>, Status> {
        serve_repeatable!(self, request, retire_device)
    }

    async fn check_in(
        &self,
        request: Request<v1::SyncRequest>,
    ) -> Result<Response<v1::SyncResponse>, Status> {
        serve_repeatable!(self, request, check_in)
    }

    async fn push(
        &self,
        request: Request<v1::SyncRequest>,
    ) -> Result<Response<v1::SyncResponse>, Status> {
        serve_repeatable!(self, request, push)
    }

    async fn pull(
        &self,
        request: Request<v1::SyncRequest>,
    ) -> Result<Response<v1::SyncResponse>, Status> {
        serve_repeatable!(self, request, pull)
    }

    async fn read_device(
        &self,
        request: Request<v1::SyncRequest>,
    ) -> Result<Response<v1::SyncResponse>, Status> {
        serve!(self, request, read_device)
    }

    async fn write_device(
        &self,
        request: Request<v1::SyncRequest>,
    ) -> Result<Response<v1::SyncResponse>, Status> {
        serve!(self, request, write_device)
    }
}

#[tonic::async_trait]
impl v1::tenancy_server::Tenancy for Services {
    async fn create_key(
        &self,
        request: Request<v1::CreateKeyRequest>,
    ) -> Result<Response<v1::CreateKeyResponse>, Status> {
        serve!(self, request, create_key)
    }

    async fn list_keys(
        &self,
        request: Request<v1::ListKeysRequest>,
    ) -> Result<Response<v1::ListKeysResponse>, Status> {
        serve!(self, request, list_keys)
    }

    async fn revoke_key(
        &self,
        request: Request<v1::RevokeKeyRequest>,
    ) -> Result<Response<v1::ApiKey>, Status> {
        serve!(self, request, revoke_key)
    }

    async fn set_quota(
        &self,
        request: Request<v1::SetQuotaRequest>,
    ) -> Result<Response<v1::Quota>, Status> {
        serve!(self, request, set_quota)
    }

    async fn get_quota(
        &self,
        request: Request<v1::GetQuotaRequest>,
    ) -> Result<Response<v1::GetQuotaResponse>, Status> {
        serve_repeatable!(self, request, get_quota)
    }
}
