//! ListJobs: the background work on spaces, from the cluster map and from the state of the replicas.

use engram_cluster::control::SpaceRecord;
use engram_cluster::control::tenancy::root_space;
use engram_cluster::routing::Deadline;
use engram_proto::v1;

use super::AdminRoom;
use crate::base::access::Principal;
use crate::base::failure::Failure;

fn job(
    kind: &str,
    space: &str,
    (done, total, unit): (u64, u64, &str),
    detail: String,
) -> v1::BackgroundJob {
    v1::BackgroundJob {
        kind: kind.to_owned(),
        space: space.to_owned(),
        done: done.min(total),
        total,
        unit: unit.to_owned(),
        detail,
    }
}

fn of_move(it: &v1::Move, space: &str) -> v1::BackgroundJob {
    let phase = it.phase().as_str_name().to_ascii_lowercase();
    let phase = phase.trim_start_matches("phase_").replace('_', " ");
    let detail = format!("from nodes {:?} to nodes {:?}: {phase}", it.from, it.to);
    job("move", space, (it.bytes_sent, it.bytes, "bytes"), detail)
}

fn of_replicas(partition: &v1::Partition) -> impl Iterator<Item = v1::BackgroundJob> {
    let (space, replicas) = (&partition.space, &partition.replicas);
    let detail = || format!("partition {}", partition.id);
    let purging = replicas.iter().filter(|it| it.purge_done < it.purge_last);
    let purging = Some(purging.count() as u64).filter(|it| *it > 0);
    let purge = purging.map(|purging| {
        let done = replicas.iter().filter(|it| it.reachable).count() as u64;
        let progress = (
            done.saturating_sub(purging),
            replicas.len() as u64,
            "replicas",
        );
        job("purge", space, progress, detail())
    });
    let slowest = replicas.iter().max_by_key(|it| it.index_tail);
    let linking = slowest.filter(|it| it.index_tail > 0).map(|it| {
        let done = it.memories.saturating_sub(it.index_tail);
        job(
            "vector-index",
            space,
            (done, it.memories, "memories"),
            detail(),
        )
    });
    purge.into_iter().chain(linking)
}

impl AdminRoom {
    pub(crate) async fn list_jobs(
        &self,
        request: v1::ListJobsRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::ListJobsResponse, Failure> {
        let wanted = root_space(&request.space);
        if !wanted.is_empty() {
            self.base.space(wanted, deadline).await?;
        }
        let is_listed =
            |name: &str| viewer.sees(name) && (wanted.is_empty() || root_space(name) == wanted);
        let (map, mut jobs, mut places) = (self.base.router().map(), Vec::new(), Vec::new());
        for space in map.spaces.values().filter(|it| is_listed(&it.config.name)) {
            places.extend(space.partitions.iter().map(|place| (space, *place)));
            jobs.extend(Box::pin(self.jobs_in_map(space, deadline)).await);
        }
        if map.groups.values().any(|it| it.change.is_some()) {
            let moves = self.list_moves(v1::ListMovesRequest {}, deadline, viewer);
            jobs.extend(Box::pin(moves).await?.moves.iter().filter_map(|it| {
                let carried = it.partitions.iter().find(|it| is_listed(&it.space))?;
                Some(of_move(it, &carried.space))
            }));
        }
        let partitions = self.base.survey(&places, deadline).await;
        jobs.extend(partitions.iter().flat_map(of_replicas));
        jobs.sort_by(|a, b| (&a.space, &a.kind).cmp(&(&b.space, &b.kind)));
        Ok(v1::ListJobsResponse { jobs })
    }

    async fn jobs_in_map(&self, space: &SpaceRecord, deadline: Deadline) -> Vec<v1::BackgroundJob> {
        let (name, mut jobs) = (&space.config.name, Vec::new());
        let (now, target) = (space.partitions.len(), space.target_partitions());
        if now < target {
            let progress = (now as u64, target as u64, "partitions");
            jobs.push(job("split", name, progress, String::new()));
        }
        if let Some(merge) = space.history.as_ref().and_then(|it| it.merge.as_ref()) {
            let detail = match self.base.space_with_id(merge.source) {
                Ok(source) if source.config.name != *name => format!("from {}", source.config.name),
                _ => "a revert".to_owned(),
            };
            jobs.push(job("merge", name, (0, 0, ""), detail));
        }
        if let Some(change) = space.reembedding() {
            let request = v1::ReembedRequest {
                space: name.clone(),
                ..Default::default()
            };
            let progress = self
                .text
                .reembed(request, deadline)
                .await
                .unwrap_or_default();
            let detail = match change.failure.as_str() {
                "" => format!("to {}", change.target.embedder),
                failure => format!("to {}; it cannot go on: {failure}", change.target.embedder),
            };
            let progress = (progress.embedded, progress.total, "memories");
            jobs.push(job("reembed", name, progress, detail));
        }
        jobs
    }
}
