//! The operations of the service `Activity` on statements. They ask the nodes, and keep what the caller may see.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use engram_api::base::access::Principal;
use engram_api::base::failure::Failure;
use engram_api::base::input::{at_most, in_range};
use engram_cluster::control::tenancy::root_space;
use engram_cluster::routing::{Deadline, MESSAGE_BYTES_MAX};
use engram_cluster::transport::PeerChannel;
use engram_core::scope::split_space;
use engram_core::types::NodeId;
use engram_proto::peer::node_activity_client::NodeActivityClient;
use engram_proto::peer::node_activity_server::NodeActivity;
use engram_proto::v1::{self, TerminationOutcome};
use futures::future::{BoxFuture, join_all};
use tonic::{Request, Response, Status};

use super::parse_id;
use super::statistics::{STATEMENT_SHAPES_MAX, merge};
use crate::{QueryRoom, SYSTEM_DATABASE};

/// Transactions in one listing, and ids in one request.
pub const LISTED_TRANSACTIONS_MAX: usize = 4_096;
const LISTED_SHAPES_DEFAULT: u32 = 20;
/// A node that takes longer is reported as silent.
const NODE_WAIT: Duration = Duration::from_secs(2);

type Peer = NodeActivityClient<PeerChannel>;
type Answer<T> = Result<Response<T>, Status>;

/// Whether the viewer may see, and end, what `caller` runs in the space `name`.
fn oversees(viewer: &Principal, caller: &str, name: &str) -> bool {
    // A revoked key may have had the viewer's name, and other spaces.
    let reaches = name == SYSTEM_DATABASE || viewer.sees_part_of(split_space(name).0);
    viewer.administers(name) || reaches && caller == viewer.label()
}

fn is_in(wanted: &str, name: &str) -> bool {
    wanted.is_empty() || root_space(split_space(name).0) == root_space(split_space(wanted).0)
}

impl QueryRoom {
    /// `None` if the node does not answer in time.
    async fn ask_node<T>(
        &self,
        node: NodeId,
        deadline: Deadline,
        own: impl FnOnce() -> T,
        ask: impl FnOnce(Peer) -> BoxFuture<'static, Answer<T>>,
    ) -> Option<T> {
        if node == self.base.router().local() {
            return Some(own());
        }
        let peer = NodeActivityClient::new(self.base.inner.links.channel(node)?);
        let asked = ask(peer.max_decoding_message_size(MESSAGE_BYTES_MAX));
        let seams = self.base.seams();
        let answer = seams.timeout(NODE_WAIT.min(deadline.left(seams) / 2), asked);
        Some(answer.await.ok()?.ok()?.into_inner())
    }

    async fn transactions_on(
        &self,
        node: NodeId,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Option<Vec<v1::RunningTransaction>> {
        let listed = self.ask_node(
            node,
            deadline,
            || self.own_listing(),
            |mut peer| {
                Box::pin(async move {
                    (peer.list_node_transactions(v1::ListTransactionsRequest::default())).await
                })
            },
        );
        let mut transactions = listed.await?.transactions;
        transactions.retain(|it| oversees(viewer, &it.caller, &it.space));
        Some(transactions)
    }

    fn own_listing(&self) -> v1::ListTransactionsResponse {
        v1::ListTransactionsResponse {
            transactions: self.own_transactions(),
            ..Default::default()
        }
    }

    pub async fn list_transactions(
        &self,
        request: v1::ListTransactionsRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::ListTransactionsResponse, Failure> {
        let nodes = Vec::from_iter(self.base.router().map().nodes.keys().copied());
        let answers = join_all(
            nodes
                .iter()
                .map(|it| self.transactions_on(*it, deadline, viewer)),
        )
        .await;
        let mut all = v1::ListTransactionsResponse::default();
        for (node, answer) in nodes.iter().zip(answers) {
            all.silent_nodes.extend(answer.is_none().then_some(node.0));
            let listed = answer.into_iter().flatten();
            (all.transactions).extend(listed.filter(|it| is_in(&request.space, &it.space)));
        }
        all.transactions
            .sort_by_key(|it| std::cmp::Reverse(it.elapsed_millis));
        all.omitted = all
            .transactions
            .len()
            .saturating_sub(LISTED_TRANSACTIONS_MAX) as u64;
        all.transactions.truncate(LISTED_TRANSACTIONS_MAX);
        Ok(all)
    }

    pub async fn terminate_transactions(
        &self,
        request: v1::TerminateTransactionsRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::TerminateTransactionsResponse, Failure> {
        at_most(
            "the request",
            "ids",
            request.ids.len(),
            LISTED_TRANSACTIONS_MAX,
        )?;
        let (map, mut by_node) = (
            self.base.router().map(),
            BTreeMap::<_, BTreeSet<&str>>::new(),
        );
        for id in &request.ids {
            if let Some((node, _)) = parse_id(id).filter(|it| map.nodes.contains_key(&it.0)) {
                by_node.entry(node).or_default().insert(id);
            }
        }
        let ended = by_node
            .iter()
            .map(|(node, ids)| self.terminate_on(*node, ids, deadline, viewer));
        let ended = join_all(ended).await.into_iter().flatten();
        let ended = BTreeMap::from_iter(ended.map(|it| (it.id.clone(), it)));
        let outcome_of = |id: &String| {
            let found = ended.get(id).cloned();
            found.unwrap_or_else(|| termination(id, TerminationOutcome::NotFound))
        };
        Ok(v1::TerminateTransactionsResponse {
            terminations: request.ids.iter().map(outcome_of).collect(),
        })
    }

    /// Leaves out those that the viewer does not see.
    async fn terminate_on(
        &self,
        node: NodeId,
        ids: &BTreeSet<&str>,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Vec<v1::Termination> {
        let unknown = |id: &str| termination(id, TerminationOutcome::Unspecified);
        let Some(mut chosen) = self.transactions_on(node, deadline, viewer).await else {
            return ids.iter().copied().map(unknown).collect();
        };
        chosen.retain(|it| ids.contains(it.id.as_str()));
        let ids = Vec::from_iter(chosen.iter().map(|it| it.id.clone()));
        let request = v1::TerminateTransactionsRequest { ids: ids.clone() };
        let answer = self.ask_node(
            node,
            deadline,
            || self.own_terminations(ids),
            |mut peer| Box::pin(async move { peer.terminate_node_transactions(request).await }),
        );
        let ended = match answer.await {
            Some(answer) => answer.terminations,
            None => chosen.iter().map(|it| unknown(&it.id)).collect(),
        };
        for (work, ended) in chosen.iter().zip(&ended) {
            let result = match ended.outcome() {
                TerminationOutcome::NotFound => continue,
                TerminationOutcome::Terminated => "ok",
                TerminationOutcome::Committing | TerminationOutcome::Unspecified => "unknown",
            };
            let detail = format!("{} of {}", work.id, work.caller);
            self.base.audit_change(
                viewer,
                ("terminate_transactions", &work.space),
                &detail,
                result,
            );
        }
        ended
    }

    fn own_terminations(&self, ids: Vec<String>) -> v1::TerminateTransactionsResponse {
        v1::TerminateTransactionsResponse {
            terminations: ids.into_iter().map(|id| self.terminate_own(id)).collect(),
        }
    }

    pub async fn list_statement_statistics(
        &self,
        request: v1::ListStatementStatisticsRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::ListStatementStatisticsResponse, Failure> {
        in_range("the limit", request.limit, 0, STATEMENT_SHAPES_MAX as u32)?;
        let nodes = Vec::from_iter(self.base.router().map().nodes.keys().copied());
        let answers = nodes.iter().map(|node| {
            self.ask_node(
                *node,
                deadline,
                || self.own_statistics(),
                |mut peer| {
                    Box::pin(async move {
                        (peer.list_node_statistics(v1::ListStatementStatisticsRequest::default()))
                            .await
                    })
                },
            )
        });
        let (mut sums, mut silent_nodes) = (BTreeMap::new(), Vec::new());
        for (node, answer) in nodes.iter().zip(join_all(answers).await) {
            silent_nodes.extend(answer.is_none().then_some(node.0));
            for it in answer.unwrap_or_default().statements {
                if is_in(&request.space, &it.space) && oversees(viewer, &it.caller, &it.space) {
                    let entry = sums.entry((it.shape.clone(), it.space.clone(), it.caller.clone()));
                    entry.and_modify(|sum| merge(sum, &it)).or_insert(it);
                }
            }
        }
        let mut statements = Vec::from_iter(sums.into_values());
        statements.sort_by_key(|it| std::cmp::Reverse(it.total_micros));
        let limit = Some(request.limit).filter(|it| *it > 0);
        statements.truncate(limit.unwrap_or(LISTED_SHAPES_DEFAULT) as usize);
        Ok(v1::ListStatementStatisticsResponse {
            statements,
            silent_nodes,
        })
    }

    fn own_statistics(&self) -> v1::ListStatementStatisticsResponse {
        v1::ListStatementStatisticsResponse {
            statements: self.queries.activity.statistics.lock().all(),
            silent_nodes: Vec::new(),
        }
    }
}

fn termination(id: &str, outcome: TerminationOutcome) -> v1::Termination {
    v1::Termination {
        id: id.to_owned(),
        caller: String::new(),
        outcome: outcome.into(),
    }
}

/// What other nodes ask about this one's statements.
pub struct NodeActivityService(pub QueryRoom);

#[async_trait]
impl NodeActivity for NodeActivityService {
    async fn list_node_transactions(
        &self,
        _request: Request<v1::ListTransactionsRequest>,
    ) -> Answer<v1::ListTransactionsResponse> {
        Ok(Response::new(self.0.own_listing()))
    }

    async fn terminate_node_transactions(
        &self,
        request: Request<v1::TerminateTransactionsRequest>,
    ) -> Answer<v1::TerminateTransactionsResponse> {
        Ok(Response::new(
            self.0.own_terminations(request.into_inner().ids),
        ))
    }

    async fn list_node_statistics(
        &self,
        _request: Request<v1::ListStatementStatisticsRequest>,
    ) -> Answer<v1::ListStatementStatisticsResponse> {
        Ok(Response::new(self.0.own_statistics()))
    }
}
