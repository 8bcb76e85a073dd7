//! Calling off an operation that the cluster carries out by itself: by `--on-interrupt cancel`, or by the commands
//! that an operator is told.
//!
//! What must hold: the cause of moves goes before the moves, which would begin again otherwise; moves of others go on.

use std::collections::BTreeSet;

use engram_client::{Client, types as v1};

use super::operate::{blocked_lines, can_lead};
use crate::terminal::failure::{Exit, Failure};

/// How an operation is undone.
pub struct Undo {
    pub before: Before,
    /// Groups whose moves are called off.
    pub groups: BTreeSet<u64>,
}

/// What an operation has changed beside its moves.
pub enum Before {
    /// Partitions, and the nodes that were to lead them.
    Primaries(Vec<(u64, u64)>),
    /// A node and its state.
    Node(u64, v1::NodeState),
    /// A space and its number of replicas; `None` where an earlier command has changed that.
    Replicas(String, Option<u32>),
}

impl Undo {
    /// Of an operation that is nothing but moves.
    pub fn moves(groups: BTreeSet<u64>) -> Self {
        let before = Before::Primaries(Vec::new());
        Self { before, groups }
    }

    /// What to tell an operator who leaves the operation running.
    pub fn advice(&self) -> String {
        let mut commands = Vec::from_iter(self.before.command());
        let shows = match (&self.before, self.groups.is_empty()) {
            (Before::Replicas(..), _) | (_, false) => "engram cluster moves shows its progress",
            (_, true) => "engram cluster partitions shows the primaries",
        };
        if !self.groups.is_empty() {
            let groups: Vec<String> = self.groups.iter().map(u64::to_string).collect();
            commands.push(format!("engram cluster cancel {}", groups.join(" ")));
        }
        match commands.is_empty() {
            true => format!("the operation continues; {shows}"),
            false => format!(
                "the operation continues; {shows}; to cancel it: {}",
                commands.join(", then ")
            ),
        }
    }

    /// False, with nothing changed, where it is not known what was before.
    pub async fn carry_out(&self, client: &Client) -> Result<bool, Failure> {
        match &self.before {
            Before::Replicas(_, None) => return Ok(false),
            Before::Replicas(name, Some(replicas)) => alter(client, name, *replicas).await?,
            Before::Primaries(primaries) => prefer(client, primaries).await?,
            Before::Node(node, state) => {
                let request = v1::SetNodeStateRequest {
                    node: *node,
                    state: (*state).into(),
                    dry_run: false,
                    force: true,
                };
                client.set_node_state(request).await?;
            }
        }
        let mut groups = self.groups.clone();
        if let Before::Node(node, _) = self.before {
            // Some may have begun since the operation was looked at.
            groups.extend(departing(&client.moves().await?, node));
        }
        // None named would mean all.
        if !groups.is_empty() {
            let groups = groups.into_iter().collect();
            let request = v1::CancelMovesRequest { groups };
            client.cancel_moves(request).await?;
        }
        Ok(true)
    }
}

impl Before {
    fn command(&self) -> Option<String> {
        Some(match self {
            Self::Primaries(_) => return None,
            Self::Node(node, v1::NodeState::Draining) => {
                format!("engram cluster drain {node} --force --no-wait")
            }
            Self::Node(node, v1::NodeState::Maintenance) => {
                format!("engram cluster maintenance on {node} --force --no-wait")
            }
            Self::Node(node, v1::NodeState::Leaving) => {
                format!("engram cluster decommission {node} --force --no-wait")
            }
            Self::Node(node, v1::NodeState::Active | v1::NodeState::Unspecified) => {
                format!("engram cluster undrain {node}")
            }
            Self::Replicas(name, Some(replicas)) => {
                format!("engram space alter {name} --replicas {replicas} --no-wait")
            }
            Self::Replicas(name, None) => format!(
                "engram space alter {name} --replicas N (the previous count is unknown, because an earlier command started the change)"
            ),
        })
    }
}

async fn alter(client: &Client, name: &str, replicas: u32) -> Result<(), Failure> {
    let request = v1::AlterSpaceRequest {
        name: name.to_owned(),
        replicas,
        dry_run: false,
    };
    let answer = client.alter_space(request).await?;
    if answer.blocked.is_empty() {
        return Ok(());
    }
    let message = blocked_lines(&answer.blocked).join("\n");
    let next = "engram cluster health";
    Err(Failure::new(Exit::Refused, message, next))
}

/// Nodes that cannot lead would have lost their partitions without the operation, too.
async fn prefer(client: &Client, primaries: &[(u64, u64)]) -> Result<(), Failure> {
    if primaries.is_empty() {
        return Ok(());
    }
    let nodes = client.nodes().await?;
    for &(partition, to) in primaries.iter().filter(|(_, to)| can_lead(&nodes, *to)) {
        let request = v1::TransferPrimaryRequest { partition, to };
        client.transfer_primary(request).await?;
    }
    Ok(())
}

/// Who was to lead before these transfers. A new preference leaves the order of the other replicas as it is.
pub fn preferred_before(
    partitions: &[v1::Partition],
    transfers: &[v1::PlannedTransfer],
) -> Vec<(u64, u64)> {
    let before = |transfer: &v1::PlannedTransfer| {
        let partition = partitions.iter().find(|it| it.group == transfer.group)?;
        let mut hosts = partition.replicas.iter().map(|it| it.node);
        Some((partition.id, hosts.find(|node| *node != transfer.to)?))
    };
    transfers.iter().filter_map(before).collect()
}

/// The groups that move because a node leaves.
pub fn departing(moves: &[v1::Move], node: u64) -> impl Iterator<Item = u64> {
    let leaving = moves
        .iter()
        .filter(|it| it.cause() == v1::r#move::Cause::Leaving);
    leaving
        .filter(move |it| it.from.contains(&node))
        .map(|it| it.group)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(before: Before, groups: &[u64]) -> String {
        let groups = groups.iter().copied().collect();
        Undo { before, groups }.advice()
    }

    #[test]
    fn the_cause_of_moves_is_called_off_before_them_and_they_are_named() {
        let active = || Before::Node(2, v1::NodeState::Active);
        assert!(advice(active(), &[]).ends_with("engram cluster undrain 2"));
        assert!(advice(active(), &[7, 9]).ends_with("undrain 2, then engram cluster cancel 7 9"));
        assert!(!Undo::moves([].into()).advice().contains("cancel"));
    }

    #[test]
    fn a_node_in_maintenance_is_not_made_active() {
        let text = advice(Before::Node(2, v1::NodeState::Maintenance), &[]);
        assert!(text.contains("maintenance on 2"), "{text}");
    }

    #[test]
    fn who_led_before_is_found_on_a_new_map_and_on_an_old_one() {
        let transfers = [v1::PlannedTransfer {
            group: 4,
            to: 3,
            ..Default::default()
        }];
        for hosts in [[3, 1, 2], [1, 2, 3]] {
            let replicas = hosts.map(|node| v1::Replica {
                node,
                ..Default::default()
            });
            let partition = v1::Partition {
                id: 9,
                group: 4,
                replicas: replicas.into(),
                ..Default::default()
            };
            assert_eq!(preferred_before(&[partition], &transfers), [(9, 1)]);
        }
    }

    #[test]
    fn only_its_own_moves_end_with_a_decommission() {
        use v1::r#move::Cause::{Leaving, Operator};
        let moves = [(7, 2, Leaving), (8, 3, Leaving), (9, 2, Operator)];
        let moves = moves.map(|(group, from, cause)| v1::Move {
            group,
            from: vec![from],
            cause: cause.into(),
            ..Default::default()
        });
        assert_eq!(departing(&moves, 2).collect::<Vec<_>>(), [7]);
    }
}
