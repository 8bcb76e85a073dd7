//! Steering a cluster: states of nodes, moves, transfers, rebalancing, probing.
//!
//! All of these may be repeated without harm: each says what is to be, not what is to change.

use engram_proto::v1;

use crate::call::{Call, Route, cluster, send, spaces};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Changes the number of a space's replicas; the moves that follow go on by themselves. What
    /// stands in the way is an answer and not an error.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn alter_space(
        &self,
        request: v1::AlterSpaceRequest,
    ) -> Result<v1::AlterSpaceResponse, Error> {
        let call = Call::write("alter space", Route::Any);
        send!(self, request, call, spaces.alter_space).await
    }

    /// Drains a node, takes it into maintenance or out of the cluster, or back. What stands in the
    /// way is an answer and not an error.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_node_state(
        &self,
        request: v1::SetNodeStateRequest,
    ) -> Result<v1::SetNodeStateResponse, Error> {
        let call = Call::write("set node state", Route::Any);
        send!(self, request, call, cluster.set_node_state).await
    }

    /// Plans moves that spread replicas, primaries and bytes evenly, and starts them.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn rebalance(
        &self,
        request: v1::RebalanceRequest,
    ) -> Result<v1::RebalanceResponse, Error> {
        let call = Call::write("rebalance", Route::Any);
        send!(self, request, call, cluster.rebalance).await
    }

    /// Moves one replica of a partition's group to another node; it goes on by itself.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn move_replica(
        &self,
        request: v1::MoveReplicaRequest,
    ) -> Result<v1::MoveReplicaResponse, Error> {
        let call = Call::write("move replica", Route::Any);
        send!(self, request, call, cluster.move_replica).await
    }

    /// Makes another replica of a partition's group the primary; it follows in a moment.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn transfer_primary(
        &self,
        request: v1::TransferPrimaryRequest,
    ) -> Result<v1::TransferPrimaryResponse, Error> {
        let call = Call::write("transfer primary", Route::Any);
        send!(self, request, call, cluster.transfer_primary).await
    }

    /// Moves under way, and those that wait for their turn.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn moves(&self) -> Result<Vec<v1::Move>, Error> {
        let call = Call::read("list moves", Route::Any);
        let request = v1::ListMovesRequest {};
        let answer = send!(self, request, call, cluster.list_moves).await?;
        Ok(answer.moves)
    }

    /// Ends moves of these groups, or all: the replicas go back to where they were.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn cancel_moves(
        &self,
        request: v1::CancelMovesRequest,
    ) -> Result<v1::CancelMovesResponse, Error> {
        let call = Call::write("cancel moves", Route::Any);
        send!(self, request, call, cluster.cancel_moves).await
    }

    /// From now on nodes write what their release writes, and none can go back to an older one.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn finish_upgrade(
        &self,
        request: v1::FinishUpgradeRequest,
    ) -> Result<v1::FinishUpgradeResponse, Error> {
        let call = Call::write("finish upgrade", Route::Any);
        send!(self, request, call, cluster.finish_upgrade).await
    }

    /// One linearizable round trip through every partition.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn probe(&self, request: v1::ProbeRequest) -> Result<v1::ProbeResponse, Error> {
        let call = Call::read("probe", Route::Any);
        send!(self, request, call, cluster.probe).await
    }
}
