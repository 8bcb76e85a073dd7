//! Spaces: creating, listing, describing and dropping them.

use std::time::Duration;

use engram_cluster::control::extensions::Restore;
use engram_cluster::control::{
    ControlCommand, ControlOutcome, ControlRefusal, LocalFallback, NewSpace, SpaceRecord,
    TextSettings,
};
use engram_cluster::membership::Liveness;
use engram_cluster::placement::planner::plan_space;
use engram_cluster::routing::snapshots::SnapshotRequest;
use engram_cluster::routing::wire::Ask as _;
use engram_cluster::routing::{Deadline, ReadAt, ReadError};
use engram_core::limits::{DIMENSION_MAX, PARTITIONS_MAX, REPLICAS_MAX};
use engram_core::planted;
use engram_core::types::{
    EmbeddingError, IndexCodes, IndexParameters, PartitionId, SpaceConfig, SpaceId,
};
use engram_pack::Pack;
use engram_proto::convert::{DecodeError, decay_from_api, metric_from_api, quantization_from_api};
use engram_proto::v1;
use futures::future::join;

use super::AdminRoom;
use super::restores::restore_of;
use crate::base::access::Principal;
use crate::base::controls::ControlFailure;
use crate::base::failure::{Failure, InputError};
use crate::base::input::{self, in_range};
use crate::base::spaces::{api_space, api_space_of, retention_in};

/// Replicas of a space that names none, where the cluster has so many nodes.
const REPLICAS_DEFAULT: u32 = 3;
/// How long the description of a space waits for a majority to confirm that the space is there.
const CONFIRM_WAIT: Duration = Duration::from_secs(2);

/// What is known of a space that this node's map has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// It was there when it was asked for.
    Confirmed,
    /// No majority of its first partition answered in time.
    Unclear,
    /// It was dropped, and this node's map has come to know it.
    Gone,
}

impl AdminRoom {
    pub async fn create_space(
        &self,
        request: v1::CreateSpaceRequest,
        deadline: Deadline,
    ) -> Result<v1::Space, Failure> {
        let restore = request.restore.clone().map(restore_of).transpose()?;
        let mut seed = [0; 8];
        self.base.seams().entropy.fill(&mut seed);
        let mut config = config_of(&request, u64::from_le_bytes(seed))?;
        let text = self.text_settings(&request, &mut config, deadline).await?;
        let map = self.base.router().map();
        config.index = config.index.with_algorithm_for(config.metric);
        if config.index.codes() == IndexCodes::F32 {
            let codes = IndexCodes::default_for(config.dimension, config.metric);
            config.index = config.index.with_codes(codes, config.metric);
        }
        let retention = crate::history::HistoryRoom::retention_of(request.history_millis)?;
        let refractory_millis = request.refractory_millis;
        if refractory_millis > 0 {
            crate::graph::GraphRoom::check_refractory(refractory_millis)?;
        }
        let liveness = self.base.hosts();
        let partitions = request.partitions.max(1);
        let replicas = match request.replicas {
            0 if map.nodes.len() >= REPLICAS_DEFAULT as usize => REPLICAS_DEFAULT,
            0 => 1,
            replicas if planted!("five-replicas-become-three") => replicas.min(REPLICAS_DEFAULT),
            replicas => replicas,
        };
        in_range("partitions", partitions, 1, PARTITIONS_MAX)?;
        in_range("replicas", replicas, 1, REPLICAS_MAX)?;
        let placement = match plan_space(&map, &liveness, partitions, replicas) {
            // One that is there needs no nodes, also while some are away: the control plane looks.
            Err(_) if map.space(&request.name).is_some() => vec![Vec::new(); partitions as usize],
            planned => planned?,
        };
        // A map that is still held when the next one is published has to be copied.
        drop(map);
        let wanted = NewSpace {
            config,
            replicas,
            placement,
            local_fallback: local_fallback_of(&request)?,
        };
        let (id, existed) = self
            .create_when_free(
                &wanted,
                (text.clone(), retention, refractory_millis),
                restore,
                deadline,
            )
            .await?;
        if existed && !request.if_not_exists {
            return Err(exists(&request.name));
        }
        // Not by its name: this node's map may be behind, and know an earlier space under it.
        let ready = self.base.router().deadline(self.base.ready_wait(deadline));
        if self
            .base
            .wait_for_map(ready, |map| map.spaces.contains_key(&id))
            .await
            && let Ok(space) = self.base.space_with_id(id)
        {
            self.base.wait_ready(&space, deadline).await;
        }
        let partitions = wanted.placement.len();
        let config = SpaceConfig {
            space: id,
            ..wanted.config
        };
        let now = self.base.space_with_id(id).map(|it| it.partitions.len());
        let shape = (now.unwrap_or(partitions), replicas, wanted.local_fallback);
        let known = self.base.router().map().spaces.get(&id).map(|it| {
            (
                it.text.clone(),
                retention_in(it),
                it.extensions.refractory_millis,
            )
        });
        let (text, retention, refractory_millis) =
            known.unwrap_or((text, retention, refractory_millis));
        Ok(v1::Space {
            refractory_millis,
            ..api_space(&config, shape, text.as_ref(), retention)
        })
    }

    /// Gives `config` the dimension and the model of the embedder that the request names.
    async fn text_settings(
        &self,
        request: &v1::CreateSpaceRequest,
        config: &mut SpaceConfig,
        deadline: Deadline,
    ) -> Result<Option<TextSettings>, Failure> {
        let embedder = Some(request.embedder.clone()).filter(|name| !name.is_empty());
        if embedder.is_none() && !request.keywords {
            return Ok(None);
        }
        if let Some(name) = &embedder {
            let identity = match config.embedding_model.as_str() {
                "" => (self.base.router().map().space(&request.name))
                    .map(|existing| existing.config.embedding_model.clone()),
                named => Some(named.to_owned()),
            };
            let model = self
                .memories
                .model(name, identity.as_deref(), deadline)
                .await?;
            if config.dimension != 0 {
                in_range(
                    "the dimension, with this embedder,",
                    config.dimension,
                    model.dimension,
                    model.dimension,
                )?;
            }
            if !config.embedding_model.is_empty() && config.embedding_model != model.identity {
                let (expected, actual) = (model.identity, config.embedding_model.clone());
                return Err(
                    InputError::from(EmbeddingError::WrongModel { expected, actual }).into(),
                );
            }
            in_range(
                "the embedder's dimension",
                model.dimension,
                1,
                DIMENSION_MAX,
            )?;
            (config.dimension, config.embedding_model) = (model.dimension, model.identity);
        }
        Ok(Some(TextSettings::new(embedder)))
    }

    /// Executes the creation once no dropped space has the name any more; the space's id, and
    /// whether it was there before.
    pub(crate) async fn create_when_free(
        &self,
        wanted: &NewSpace,
        (text, retention, refractory): (Option<TextSettings>, Option<u64>, u64),
        restore: Option<Restore>,
        deadline: Deadline,
    ) -> Result<(SpaceId, bool), Failure> {
        let name = wanted.config.name.as_str();
        let command = match (text, retention) {
            (text, retention) if refractory > 0 || restore.is_some() => {
                ControlCommand::CreateRefractorySpace(
                    wanted.clone(),
                    text,
                    retention,
                    refractory,
                    restore,
                )
            }
            (text, Some(millis)) => {
                ControlCommand::CreateSpaceWithHistory(wanted.clone(), text, millis)
            }
            (Some(text), None) => ControlCommand::CreateTextSpace(wanted.clone(), text),
            (None, None) => ControlCommand::CreateSpace(wanted.clone()),
        };
        loop {
            let reply = self.base.control_reply(command.clone(), deadline).await?;
            match reply.outcome {
                // The seed is this call's own: with another one, the space was there before.
                Ok(ControlOutcome::SpaceCreated { space, existed }) => {
                    return Ok((space, existed));
                }
                Err(ControlRefusal::SpaceBeingDropped { .. })
                    if self
                        .base
                        .wait_for_map(deadline, |map| {
                            map.index >= reply.index && map.being_dropped(name).is_none()
                        })
                        .await => {}
                Ok(_) => {
                    return Err(Failure::Internal(
                        "unexpected response to creating a space".into(),
                    ));
                }
                Err(refusal) => return Err(refusal.into()),
            }
        }
    }

    pub fn list_spaces(&self, viewer: &Principal) -> v1::ListSpacesResponse {
        let map = self.base.router().map();
        let spaces = map
            .spaces
            .values()
            .filter(|it| it.parent().is_none() && viewer.sees_part_of(&it.config.name));
        let mut spaces = Vec::from_iter(spaces.map(api_space_of));
        for space in spaces.iter_mut().filter(|it| !viewer.sees(&it.name)) {
            space.restores.retain(|it| it.scope.is_empty());
        }
        v1::ListSpacesResponse { spaces }
    }

    pub(crate) async fn describe_space(
        &self,
        request: v1::DescribeSpaceRequest,
        deadline: Deadline,
    ) -> Result<v1::DescribeSpaceResponse, Failure> {
        if let Some(pack) = self.base.pack() {
            return self.describe_pack(pack, &request.name, deadline).await;
        }
        let (space, mut partitions, confirmed) = loop {
            let space = self.base.space(&request.name, deadline).await?;
            let places: Vec<_> = space
                .partitions
                .iter()
                .map(|place| (&space, *place))
                .collect();
            let asked = join(
                self.base.survey(&places, deadline),
                self.standing(&space, deadline),
            );
            match asked.await {
                (_, Standing::Gone) => {}
                (partitions, standing) => {
                    break (space, partitions, standing == Standing::Confirmed);
                }
            }
        };
        let newest = |partition: &v1::Partition| {
            let reachable = partition
                .replicas
                .iter()
                .filter(|replica| replica.reachable);
            reachable
                .max_by_key(|replica| replica.sequence)
                .cloned()
                .unwrap_or_default()
        };
        Box::pin(
            self.base
                .await_readers_too(&space, &mut partitions, deadline),
        )
        .await;
        // The parents of a split, and children that are still being filled, hold what was purged too.
        let map = self.base.router().map();
        let has_old_copy = |partition: &v1::Partition| {
            let id = PartitionId(partition.id);
            partition
                .replicas
                .iter()
                .any(|replica| replica.purge_last > 0)
                && (space.splits().pending.contains_key(&id) || map.awaits_edges(id))
        };
        let purging = (partitions.iter()).filter(|it| is_purging(it) || has_old_copy(it));
        let purging = purging.map(|partition| partition.id).collect();
        if let Some(scope) = space.scope() {
            let mut replicas = partitions.iter().flat_map(|it| &it.replicas);
            let had_purge = replicas.any(|it| it.purge_last > 0);
            return Box::pin(self.describe_scope((&space, scope), had_purge, deadline)).await;
        }
        Ok(v1::DescribeSpaceResponse {
            purging,
            space: Some(api_space_of(&space)),
            memories: partitions
                .iter()
                .map(|partition| newest(partition).memories)
                .sum(),
            edges: partitions
                .iter()
                .map(|partition| newest(partition).edges)
                .sum(),
            index_bytes: partitions
                .iter()
                .flat_map(|partition| &partition.replicas)
                .map(|replica| replica.index_bytes)
                .sum(),
            partitions,
            confirmed,
        })
    }

    /// Whether the space is what its name stands for now, and not only in this node's map, which may
    /// be old. A name is used again when each partition of the earlier space was dropped in the log
    /// of its group (ADR 0009), so that a read of one of them, confirmed by a majority, is enough.
    async fn standing(&self, space: &SpaceRecord, deadline: Deadline) -> Standing {
        let Some(place) = space.partitions.first() else {
            return Standing::Unclear;
        };
        if planted!("space-by-hearsay") {
            return Standing::Confirmed;
        }
        // This question waits for no lock.
        let query = SnapshotRequest::Position.into_read_query();
        let wait = deadline.left(self.base.seams()).min(CONFIRM_WAIT);
        let by = self.base.router().deadline(wait);
        let read = self
            .base
            .router()
            .read(*place, &query, &ReadAt::Linearizable, by);
        match read.await {
            Ok(_) => Standing::Confirmed,
            Err(ReadError::Gone { .. }) => Standing::Gone,
            Err(
                ReadError::Unavailable { .. } | ReadError::Behind { .. } | ReadError::Invalid(_),
            ) => Standing::Unclear,
        }
    }

    pub(crate) async fn drop_space(
        &self,
        request: v1::DropSpaceRequest,
        deadline: Deadline,
    ) -> Result<v1::DropSpaceResponse, Failure> {
        let command = ControlCommand::DropSpace { name: request.name };
        let reply = self.base.control_reply(command, deadline).await?;
        let ControlOutcome::SpaceDropped { space } = reply.outcome? else {
            return Err(Failure::Internal(
                "unexpected response to dropping a space".into(),
            ));
        };
        // Who hears that it is gone may make it again, through any node. So no node may serve it any
        // more, however old its map is.
        let gone = self.base.wait_for_map(deadline, |map| {
            map.index >= reply.index && !map.dropping.contains_key(&space)
        });
        if gone.await {
            return Ok(v1::DropSpaceResponse {});
        }
        Err(Failure::Control(ControlFailure {
            unknown: true,
            leader: self.base.inner.controls.leader(),
            reason: "the space is being dropped, but not all of its Raft groups have applied the drop yet".into(),
        }))
    }

    pub(super) fn alive_nodes(&self) -> u32 {
        let (map, view) = (self.base.router().map(), self.base.inner.membership.view());
        let alive = |node: &&engram_core::types::NodeId| view.get(node) == Some(&Liveness::Alive);
        map.nodes.keys().filter(alive).count() as u32
    }

    pub(super) async fn describe_pack(
        &self,
        pack: &Pack,
        name: &str,
        deadline: Deadline,
    ) -> Result<v1::DescribeSpaceResponse, Failure> {
        let space = self.base.space(name, deadline).await?;
        let (memories, edges) = self
            .base
            .in_time(deadline, Box::pin(pack.size_of(space.scope())))
            .await??;
        Ok(v1::DescribeSpaceResponse {
            space: Some(api_space_of(&space)),
            partitions: vec![v1::Partition {
                id: space.partitions[0].id.0,
                ..Default::default()
            }],
            memories,
            edges,
            confirmed: true,
            ..Default::default()
        })
    }
}

fn exists(name: &str) -> Failure {
    let reason =
        format!("{name:?}; set if_not_exists (--if-not-exists) to accept the existing space");
    ControlRefusal::SpaceExistsDifferent { reason }.into()
}

fn local_fallback_of(request: &v1::CreateSpaceRequest) -> Result<LocalFallback, InputError> {
    use v1::LocalFallback as Api;
    match Api::try_from(request.local_fallback) {
        Ok(Api::Unspecified | Api::Refused) => Ok(LocalFallback::Unasked),
        Ok(Api::Allowed) => Ok(LocalFallback::Allowed),
        Err(_) => Err(DecodeError::NotUnderstood("the local fallback").into()),
    }
}

/// The configuration that a request asks for, checked.
fn config_of(request: &v1::CreateSpaceRequest, seed: u64) -> Result<SpaceConfig, InputError> {
    // 0: the space holds no embeddings.
    in_range("the dimension", request.dimension, 0, DIMENSION_MAX)?;
    let mut index = IndexParameters::new(seed);
    index.m = input::or_default(request.m, index.m);
    index.ef_construction = input::or_default(request.ef_construction, index.ef_construction);
    index.quantization = quantization_from_api(request.quantization)?;
    let config = SpaceConfig {
        space: SpaceId(0),
        name: request.name.clone(),
        dimension: request.dimension,
        metric: metric_from_api(request.metric)?,
        index,
        embedding_model: request.embedding_model.clone(),
        decay: decay_from_api(request.decay)?,
    };
    config.check()?;
    Ok(config)
}

/// Whether a replica may still hold something of what was purged. One that does not answer may,
/// whenever anything was.
fn is_purging(partition: &v1::Partition) -> bool {
    let replicas = &partition.replicas;
    let last = replicas.iter().map(|replica| replica.purge_last).max();
    last.is_some_and(|last| replicas.iter().any(|replica| replica.purge_done < last))
}

#[cfg(test)]
mod tests {
    use engram_core::types::{Metric, SpaceConfigError};

    use super::*;

    fn request() -> v1::CreateSpaceRequest {
        v1::CreateSpaceRequest {
            name: "words".into(),
            dimension: 384,
            ..Default::default()
        }
    }

    #[test]
    fn what_is_not_said_has_a_default() {
        let config = config_of(&request(), 9).unwrap();
        assert_eq!(config.metric, Metric::Cosine);
        assert_eq!(config.index, IndexParameters::new(9));
    }

    #[test]
    fn impossible_spaces_are_refused() {
        let check = |request: v1::CreateSpaceRequest| config_of(&request, 1).unwrap_err();
        let nameless = check(v1::CreateSpaceRequest {
            name: String::new(),
            ..request()
        });
        assert_eq!(nameless, InputError::Config(SpaceConfigError::Name));
        let flat = check(v1::CreateSpaceRequest {
            dimension: DIMENSION_MAX + 1,
            ..request()
        });
        assert!(matches!(flat, InputError::OutOfRange { .. }));
        let wide = check(v1::CreateSpaceRequest {
            m: 1_000,
            ..request()
        });
        assert!(matches!(wide, InputError::Config(_)));
        let metric = check(v1::CreateSpaceRequest {
            metric: 17,
            ..request()
        });
        assert!(matches!(metric, InputError::Decode(_)));
    }
}
