//! A client's calls to the hub and the devices of the sync workload.

use engram_client::{Client, ConflictSide, Error, Registration, SpaceClient, types as v1};

use super::{Actor, EDGES_LIMIT, FORWARDED, edge_ref, edge_seen, observation};
use crate::history::{Answer, EdgeName, Op};
use crate::sync::{Conflict, Direction, HUB, Note, State, SyncAnswer, SyncCall, Write};

impl Actor {
    /// Returns the answer if the call was acknowledged.
    pub async fn sync(&mut self, side: &str, call: SyncCall) -> Option<SyncAnswer> {
        let to = self.asked_to_change(FORWARDED).client.space(side);
        let hub = self.asked_to_change(FORWARDED).client;
        let (sent, seams) = (Box::pin(send(&to, &hub, call.clone())), &self.context.seams);
        let limit = match call {
            SyncCall::Transfer(_, limit) => limit,
            _ => None,
        };
        let limited = async {
            match limit {
                Some(limit) => {
                    (seams.timeout(limit, sent).await).unwrap_or(Ok(SyncAnswer::Dropped))
                }
                None => sent.await,
            }
        };
        let read = |answer| (Answer::Sync(answer), None);
        match Box::pin(self.ask(side, Op::Sync(call), limited, read)).await? {
            Answer::Sync(answer) => Some(answer),
            _ => None,
        }
    }
}

async fn send(to: &SpaceClient, hub: &Client, call: SyncCall) -> Result<SyncAnswer, Error> {
    match call {
        SyncCall::Get(id) => return get(to, id).await,
        SyncCall::Write {
            id, version, write, ..
        } => Box::pin(change(to, id, version, write)).await?,
        SyncCall::Observe(edge, number) => {
            to.associate(observation(&edge, number)).await?;
        }
        SyncCall::Evidence(edge) => return evidence(to, &edge).await,
        SyncCall::Dissociate(edge, _) => {
            let request = v1::DissociateRequest {
                edge: Some(edge_ref(&edge)),
                durability: v1::Durability::Unspecified.into(),
                ..Default::default()
            };
            to.dissociate(request).await?;
        }
        SyncCall::Register => {
            let mut registration = Registration::new("a simulated device");
            HUB.clone_into(&mut registration.remote_space);
            Box::pin(to.sync().register(hub, registration)).await?;
        }
        SyncCall::Transfer(direction, _) => return Box::pin(transfer(to, hub, direction)).await,
        SyncCall::Conflicts => return conflicts(to).await,
        SyncCall::Resolve {
            conflict,
            keeps_ours,
        } => {
            let choice = match keeps_ours {
                true => v1::MergeChoice::Ours,
                false => v1::MergeChoice::Theirs,
            };
            let resolution = v1::MergeResolution {
                id: conflict.id,
                choice: choice.into(),
            };
            to.sync().resolve(&[], &[resolution]).await?;
        }
        SyncCall::Export => return export(to).await,
    }
    Ok(SyncAnswer::Done)
}

fn note(memory: v1::Memory) -> Note {
    Note {
        content: memory.content,
        labels: memory.labels.into_iter().collect(),
        embedding: memory.embedding,
    }
}

async fn get(to: &SpaceClient, id: String) -> Result<SyncAnswer, Error> {
    let request = v1::GetRequest {
        ids: vec![id],
        ..Default::default()
    };
    let found = to.get_with(request).await?.memories.pop();
    Ok(SyncAnswer::Got(found.map(|it| (it.version, note(it)))))
}

async fn change(to: &SpaceClient, id: String, version: u64, write: Write) -> Result<(), Error> {
    let expected_version = Some(version);
    let mut update = v1::UpdateRequest {
        id: id.clone(),
        expected_version,
        ..Default::default()
    };
    match write {
        Write::Remember {
            content,
            label,
            embedding,
        } => {
            let memory = v1::Memory {
                id,
                content,
                embedding,
                labels: vec![label],
                ..Default::default()
            };
            let request = v1::RememberRequest {
                memory: Some(memory),
                expected_version,
                ..Default::default()
            };
            return to.remember_with(request).await.map(drop);
        }
        Write::Forget => {
            let request = v1::ForgetRequest {
                id,
                expected_version,
                ..Default::default()
            };
            return to.forget_with(request).await.map(drop);
        }
        Write::SetContent(content) => update.content = Some(content),
        Write::AddLabel(label) => {
            (update.add_labels, update.expected_version) = (vec![label], None)
        }
        Write::RemoveLabel(label) => update.remove_labels.push(label),
    }
    to.update(update).await.map(drop)
}

async fn evidence(to: &SpaceClient, edge: &EdgeName) -> Result<SyncAnswer, Error> {
    let request = v1::NeighborsRequest {
        id: edge.from.clone(),
        limit: EDGES_LIMIT,
        ..Default::default()
    };
    let edges = to.neighbors(request).await?.edges;
    let found = edges.iter().map(edge_seen).find(|it| it.edge == *edge);
    Ok(SyncAnswer::Evidence(found.map_or(0, |it| it.evidence)))
}

async fn transfer(
    device: &SpaceClient,
    hub: &Client,
    direction: Direction,
) -> Result<SyncAnswer, Error> {
    let sync = device.sync();
    let report = match direction {
        Direction::Push => Box::pin(sync.push(hub)).await?,
        Direction::Pull => Box::pin(sync.pull(hub)).await?,
        Direction::Both => Box::pin(sync.all(hub)).await?,
    };
    let status = sync.status().await?;
    let work = [
        report.pushed_memories + report.pushed_edges,
        report.pulled_memories + report.pulled_edges,
        status.pending_memories + status.pending_edges + status.conflicts,
    ];
    let is_idle = work == [0; 3];
    Ok(SyncAnswer::Transferred { is_idle })
}

async fn conflicts(device: &SpaceClient) -> Result<SyncAnswer, Error> {
    let texts = |side: ConflictSide| side.memory.map(|it| note(it).texts()).unwrap_or_default();
    let open = device.sync().conflicts(usize::MAX).await?;
    let open = open.into_iter().map(|conflict| Conflict {
        id: conflict.id,
        ours: texts(conflict.ours),
        theirs: texts(conflict.theirs),
    });
    Ok(SyncAnswer::Conflicts(open.collect()))
}

async fn export(to: &SpaceClient) -> Result<SyncAnswer, Error> {
    let request = v1::ExportRequest {
        memories: true,
        embeddings: true,
        edges: true,
        ..Default::default()
    };
    let (mut stream, mut state) = (Box::pin(to.export(request)).await?, State::default());
    while let Some(batch) = stream.next().await? {
        let edges = batch.edges.iter().map(edge_seen);
        (state.evidence).extend(edges.map(|it| (it.edge, it.evidence)));
        (state.memories).extend((batch.memories.into_iter()).map(|it| (it.id.clone(), note(it))));
    }
    Ok(SyncAnswer::Exported(state))
}
