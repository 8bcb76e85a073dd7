//! A space's record: confirming that it is current, and showing it to clients.

use std::time::Duration;

use engram_cluster::control::{ControlCommand, LocalFallback, SpaceRecord, TextSettings};
use engram_cluster::routing::{Deadline, ReadAt};
use engram_core::types::SpaceConfig;
use engram_proto::convert::decay_to_api;
use engram_proto::v1;
use futures::future::join_all;

use super::Base;
use super::failure::Failure;
use super::survey::status_query;

/// How long the creation of a space waits for its partitions to have primaries.
const READY_WAIT: Duration = Duration::from_secs(8);

/// Retention of a new space that names none, in milliseconds: 24 hours.
pub(crate) const RETENTION_DEFAULT_MILLIS: u64 = 24 * 60 * 60 * 1_000;
/// How the API writes a retention without end.
pub(crate) const API_FOREVER: i64 = -1;

/// Longest attempt to confirm the cluster map, and the pause before the next.
const CONFIRM_WAIT: Duration = Duration::from_secs(1);
const CONFIRM_PAUSE: Duration = Duration::from_millis(25);

impl Base {
    /// The space as the control plane has it now, which this node's map may not have shown yet.
    pub(crate) async fn confirmed_space(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let index = self
            .change_map(ControlCommand::AllocateMark, deadline)
            .await?;
        if self.router().map().index < index {
            return Err(Failure::Control(crate::base::controls::ControlFailure {
                unknown: false,
                leader: self.inner.controls.leader(),
                reason: "this node's cluster map is behind".into(),
            }));
        }
        self.current_space(space)
    }

    /// As [`Self::confirmed_space`], for a read: it adds nothing to the control log.
    pub(crate) async fn space_as_read(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let router = self.router();
        loop {
            let left = deadline.left(router.seams());
            if Box::pin(router.confirm_map(left.min(CONFIRM_WAIT))).await {
                return self.current_space(space);
            }
            if deadline.left(router.seams()) <= CONFIRM_PAUSE {
                return Err(Failure::Control(crate::base::controls::ControlFailure {
                    unknown: false,
                    leader: self.inner.controls.leader(),
                    reason: "the control plane did not confirm this node's cluster map".into(),
                }));
            }
            router.seams().clock.sleep(CONFIRM_PAUSE).await;
        }
    }

    /// The same space in this node's newest map.
    pub(crate) fn current_space(&self, space: &SpaceRecord) -> Result<SpaceRecord, Failure> {
        let found = self.router().map().spaces.get(&space.config.space).cloned();
        let found = found.map(|now| now.narrowed_to(space.scope()));
        found.ok_or_else(|| Failure::UnknownSpace {
            name: space.config.name.clone(),
        })
    }

    /// Gives the partitions time to get their primaries, so that the first write finds them. It is
    /// a courtesy: writes wait by themselves.
    pub(crate) async fn wait_ready(&self, space: &SpaceRecord, deadline: Deadline) {
        let ready = self.router().deadline(self.ready_wait(deadline));
        let query = status_query();
        let places = space.partitions.iter();
        let asked = places.map(|place| {
            self.router()
                .read(*place, &query, &ReadAt::Linearizable, ready)
        });
        join_all(asked).await;
    }

    pub(crate) fn ready_wait(&self, deadline: Deadline) -> Duration {
        deadline.left(self.router().seams()).min(READY_WAIT) * 9 / 10
    }
}

pub fn retention_in(space: &SpaceRecord) -> Option<u64> {
    space
        .history
        .as_ref()
        .map(|history| history.retention_millis)
}

pub fn retention_to_api(retention: Option<u64>) -> i64 {
    retention.map_or(0, |millis| i64::try_from(millis).unwrap_or(API_FOREVER))
}

/// A space as the API shows it.
pub fn api_space_of(space: &SpaceRecord) -> v1::Space {
    let shape = (space.partitions.len(), space.replicas, space.local_fallback);
    let restores = space.extensions.restores.iter();
    let restores = restores
        .filter(|it| it.scope.is_empty() || space.scope().is_none_or(|own| own.name() == it.scope));
    let restores = restores.cloned().map(|it| v1::Restore {
        scope: it.scope,
        origin: it.origin,
        source: it.source,
        command: it.command,
        run: 0,
    });
    v1::Space {
        refractory_millis: space.extensions.refractory_millis,
        restores: restores.collect(),
        ..api_space(
            &space.config,
            shape,
            space.text.as_ref(),
            retention_in(space),
        )
    }
}

pub(crate) fn api_space(
    config: &SpaceConfig,
    (partitions, replicas, local_fallback): (usize, u32, LocalFallback),
    text: Option<&TextSettings>,
    retention: Option<u64>,
) -> v1::Space {
    v1::Space {
        history_millis: retention_to_api(retention),
        refractory_millis: 0,
        restores: Vec::new(),
        id: config.space.0,
        embedder: text
            .and_then(|text| text.embedder.clone())
            .unwrap_or_default(),
        keywords: text.is_some(),
        name: config.name.clone(),
        dimension: config.dimension,
        metric: v1::Metric::from(config.metric).into(),
        partitions: partitions as u32,
        replicas,
        m: config.index.m,
        ef_construction: config.index.ef_construction,
        embedding_model: config.embedding_model.clone(),
        decay: decay_to_api(config.decay),
        quantization: v1::Quantization::from(config.index.quantization).into(),
        local_fallback: match local_fallback {
            LocalFallback::Allowed => v1::LocalFallback::Allowed,
            LocalFallback::Unasked | LocalFallback::Refused => v1::LocalFallback::Refused,
        }
        .into(),
    }
}
