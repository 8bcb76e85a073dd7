//! At the end, the replicas of every partition have equal digests, which match their disks.

use anyhow::{Context as _, Result, ensure};
use async_trait::async_trait;
use engram_client::types as v1;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Context, Workload};
use crate::events::History;
use crate::judge::Checked;

#[derive(Debug, Serialize, Deserialize)]
struct Partition {
    partition: u64,
    sequence: u64,
    replicas: Vec<Replica>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Replica {
    node: u64,
    /// Of the log, the memories, the edges and the index.
    digests: [String; 4],
    /// How its records on disk differ from its digests.
    damage: String,
}

pub struct Replicas;

#[async_trait(?Send)]
impl Workload for Replicas {
    fn name(&self) -> &'static str {
        "replicas"
    }

    fn summary(&self) -> &'static str {
        "all replicas are equal at the end (part of every run)"
    }

    fn required(&self) -> &'static [&'static str] {
        &[]
    }

    async fn setup(&self, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn run(&self, _: &Context<'_>) {}

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let (cluster, admin) = (context.cluster, &context.cluster.admin);
        let list = async || Ok(admin.list_spaces().await?);
        for space in cluster.wait_for("the spaces", list).await? {
            let verify = async || {
                let partitions = admin.verify(&space.name, true).await?.partitions;
                let partitions = partitions.into_iter().map(partition);
                Ok(json!(partitions.collect::<Result<Vec<_>>>()?))
            };
            context.insist("verify", json!(space.name), verify).await?;
        }
        Ok(())
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let (mut checked, mut count) = (Checked::default(), 0);
        for operation in history.of(self.name()) {
            let reply = operation.ok().context("a space was not verified")?;
            for found in reply.parse::<Vec<Partition>>()? {
                let (id, replicas) = (found.partition, found.replicas);
                ensure!(replicas.len() > 1, "partition {id} has nothing to compare");
                count += replicas.len();
                let mut report =
                    |what| checked.report(format!("partition {id}: {what}"), &[operation]);
                let first = &replicas[0];
                for replica in &replicas {
                    if replica.digests != first.digests {
                        report(format!("nodes {} and {} differ", first.node, replica.node));
                    } else if !replica.damage.is_empty() {
                        report(format!(
                            "node {} is damaged: {}",
                            replica.node, replica.damage
                        ));
                    }
                }
            }
        }
        ensure!(count > 0, "no replica was verified");
        checked.summary = format!("{count} replicas agree with their peers and their disks");
        Ok(checked)
    }
}

/// Fails while a replica has no digests to give.
fn partition(verified: v1::PartitionVerification) -> Result<Partition> {
    let hex = |bytes: &[u8]| -> String { bytes.iter().map(|it| format!("{it:02x}")).collect() };
    let mut replicas = Vec::new();
    for it in verified.replicas {
        ensure!(!it.log_hash.is_empty(), "node {}: {}", it.node, it.error);
        let digests = [
            &it.log_hash,
            &it.memory_digest,
            &it.edge_digest,
            &it.topology_digest,
        ];
        replicas.push(Replica {
            node: it.node,
            digests: digests.map(|digest| hex(digest)),
            damage: it.error,
        });
    }
    Ok(Partition {
        partition: verified.partition,
        sequence: verified.sequence,
        replicas,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn findings(index: &str, damage: &str) -> String {
        let replicas = json!([
            {"node": 1, "digests": ["a", "b", "c", "d"], "damage": ""},
            {"node": 2, "digests": ["a", "b", "c", index], "damage": damage},
        ]);
        let verified = json!([{"partition": 1, "sequence": 9, "replicas": replicas}]);
        let script = Script::new("replicas").ok("verify", json!("set"), verified);
        script.findings()
    }

    #[test]
    fn unequal_and_damaged_replicas_are_rejected() {
        assert_eq!(findings("d", ""), "");
        assert!(findings("e", "").contains("nodes 1 and 2 differ"));
        assert!(findings("d", "a record").contains("damaged"));
    }
}
