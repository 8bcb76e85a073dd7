//! The parts that the reports of several backup commands share.

use engram_backup::{Inventory, Manifest, Omission, SpaceEntry};
use engram_types::state::StateKind;
use serde_json::{Map, Value, json};

use crate::terminal::progress::counted;

/// Follows the spaces of a backup in a table or a sentence; empty without tags and branches.
pub fn history_note(spaces: &[SpaceEntry]) -> String {
    let branches = spaces.iter().flat_map(|space| &space.branches);
    let own: usize = spaces.iter().map(|space| space.tags.len()).sum();
    let of_branches: usize = branches.clone().map(|branch| branch.tags.len()).sum();
    match (own + of_branches, branches.count()) {
        (0, 0) => String::new(),
        (tags, branches) => format!(
            " ({}, {})",
            counted(tags as u64, "tag", "tags"),
            counted(branches as u64, "branch", "branches")
        ),
    }
}

pub fn manifest_json(manifest: &Manifest) -> Value {
    let partition = |part: &engram_backup::PartitionEntry| {
        json!({
            "partition": part.partition,
            "sequence": part.sequence,
            "memories": part.memories,
            "edges": part.edges,
            "local_changes": part.local_changes,
            "edges_without_source": part.edges_without_source,
        })
    };
    let space = |space: &SpaceEntry| {
        let mut value = json!({
            "name": space.name,
            "memories": space.memories(),
            "edges": space.edges(),
            "partitions": space.partitions.iter().map(partition).collect::<Vec<_>>(),
        });
        if space.has_tags_or_branches() {
            let (tags, branches) = space.revisions(&space.name);
            value["history"] = json!({ "tags": tags, "branches": branches });
        }
        value
    };
    json!({
        "id": manifest.id.as_str(),
        "cluster": manifest.cluster,
        "version": manifest.version,
        "started_millis": manifest.started_millis,
        "finished_millis": manifest.finished_millis,
        "spaces": manifest.spaces.iter().map(space).collect::<Vec<_>>(),
    })
}

fn count_text(kind: StateKind, count: u64) -> String {
    let many = kind.name();
    let one = match kind {
        StateKind::Memory => "memory",
        StateKind::Branch => "branch",
        StateKind::SpaceSettings => {
            return format!("the settings of {}", counted(count, "space", "spaces"));
        }
        _ => many.strip_suffix('s').unwrap_or(many),
    };
    counted(count, one, many)
}

pub fn add_inventory(value: &mut Value, inventory: &Inventory) {
    let counts = inventory.counts.iter();
    let counts = counts.map(|(kind, count)| (kind.name().replace(' ', "_"), json!(count)));
    let json = |it: &Omission| json!({ "kind": it.kind.replace(' ', "_"), "reason": it.reason });
    value["state"] = Value::Object(Map::from_iter(counts));
    value["left_out"] = inventory.left_out.iter().map(json).collect();
    if !inventory.paused.is_empty() {
        value["paused_schedules"] = json!(inventory.paused);
    }
    value["never_in_a_backup"] = Inventory::never().map(|it| json(&it)).collect();
}

pub fn inventory_text(inventory: &Inventory, verb: &str) -> String {
    let counts = inventory.counts.iter().filter(|(_, count)| **count > 0);
    let mut counts = Vec::from_iter(counts.map(|(kind, it)| count_text(*kind, *it)));
    if counts.is_empty() {
        counts.push("nothing".to_owned());
    }
    let mut lines = vec![format!("{verb}: {}", counts.join(", "))];
    lines.extend(
        inventory
            .left_out
            .iter()
            .map(|it| format!("left out: {}: {}", it.kind, it.reason)),
    );
    lines.extend(inventory.paused.iter().map(|it| {
            format!("paused: the schedule of {it}, which forgets episodes; engram consolidate {it} --resume-schedule")
        }));
    let never = Vec::from_iter(Inventory::never().map(|it| it.kind));
    lines.push(format!("never in a backup: {}", never.join(", ")));
    lines.join("\n")
}
