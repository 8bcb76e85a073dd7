//! `engram verify`: the digests of every replica of a space, compared.

use clap::Args;
use engram_client::types as v1;
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{hex, table};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct VerifyArgs {
    /// Name of the space
    pub space: String,
    /// Also recompute record digests from the data on disk
    #[arg(long)]
    pub deep: bool,
}

pub async fn verify(args: &VerifyArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let client = client_args.connect()?;
    let answer = client.verify(&args.space, args.deep).await?;
    let branches = match client.space(&args.space).describe_history().await {
        Ok(history) => history.branches,
        Err(error) if answer.equal => return Err(error.into()),
        Err(error) => {
            let message = format!("branches were not verified: {error}");
            client_args.output.warn(&message);
            Vec::new()
        }
    };
    let (mut value, mut equal) = (json!(answer), answer.equal);
    let (mut texts, mut values) = (vec![verify_text(&args.space, &answer)], Vec::new());
    for v1::Branch { name, .. } in branches {
        let answer = client.verify(&name, args.deep).await?;
        equal &= answer.equal;
        texts.push(format!("branch {name}\n{}", verify_text(&name, &answer)));
        let mut branch = json!(answer);
        branch["name"] = name.into();
        values.push(branch);
    }
    value["equal"] = equal.into();
    value["branches"] = values.into();
    client_args.output.print(&value, || texts.join("\n\n"))?;
    Ok(Exit::answer(equal))
}

/// A row per replica, then the verdict with every replica that disagrees by name.
#[must_use]
pub fn verify_text(space: &str, answer: &v1::VerifyResponse) -> String {
    let headings = [
        ">PARTITION",
        ">SEQUENCE",
        ">NODE",
        "LOG",
        "MEMORIES",
        "EDGES",
        "INDEX",
        "VERDICT",
    ];
    let rows = answer.partitions.iter().flat_map(|partition| {
        partition.replicas.iter().map(move |replica| {
            let digest = |bytes: &[u8]| hex(&bytes[..bytes.len().min(6)]);
            vec![
                partition.partition.to_string(),
                partition.sequence.to_string(),
                replica.node.to_string(),
                digest(&replica.log_hash),
                digest(&replica.memory_digest),
                digest(&replica.edge_digest),
                digest(&replica.topology_digest),
                verdict(replica),
            ]
        })
    });
    let mut text = table(&headings, rows);
    if answer.equal {
        let replicas: usize = answer.partitions.iter().map(|p| p.replicas.len()).sum();
        let verdict = match replicas {
            1 => format!("{space} has only 1 replica, and no other to compare it with"),
            _ => format!(
                "all {replicas} replicas of {space} hold the same log, memories, edges and index"
            ),
        };
        text.push_str(&format!("\n\nEqual: {verdict}."));
        return text;
    }
    text.push_str("\n\nNOT equal:");
    for partition in &answer.partitions {
        for replica in partition.replicas.iter().filter(|replica| !replica.agrees) {
            let (id, node) = (partition.partition, replica.node);
            text.push_str(&format!(
                "\n  partition {id}, node {node}: {}",
                verdict(replica)
            ));
        }
    }
    text
}

fn verdict(replica: &v1::ReplicaDigests) -> String {
    match (replica.agrees, replica.error.as_str()) {
        (true, _) => "equal".to_owned(),
        (false, "") => "DIFFERS".to_owned(),
        (false, error) => format!("no digests: {}", escape(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mismatch_names_the_replica() {
        let replica = |node, agrees, error: &str| v1::ReplicaDigests {
            node,
            agrees,
            error: error.into(),
            ..Default::default()
        };
        let answer = v1::VerifyResponse {
            equal: false,
            partitions: vec![v1::PartitionVerification {
                partition: 7,
                sequence: 12,
                equal: false,
                replicas: vec![
                    replica(1, true, ""),
                    replica(2, false, ""),
                    replica(3, false, "down"),
                ],
            }],
        };
        let text = verify_text("s", &answer);
        assert!(text.contains("partition 7, node 2: DIFFERS"), "{text}");
        assert!(
            text.contains("partition 7, node 3: no digests: down"),
            "{text}"
        );
        assert!(!text.contains("node 1:"), "{text}");
    }
}
