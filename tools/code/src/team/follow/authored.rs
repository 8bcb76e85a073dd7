//! Finds what people added to a branch, and would lose with it.

use std::collections::HashSet;

use engram_client::types::{DiffRequest, Difference, Edge, Memory};

use crate::index::is_added_to;
use crate::query::{GitBranch, Home};
use crate::schema::{self, property};
use crate::team::TeamError;

/// The additions that are compared with the root space. A branch with more stays in any case.
const ADDITIONS_MAX: usize = 100_000;
/// Labels and properties of Engram's own begin with it.
const OWN: &str = "code:";

pub(super) async fn reason_to_keep(
    home: &Home,
    branch: &GitBranch,
) -> Result<Option<&'static str>, TeamError> {
    let history = home.client.space(&branch.space).describe_history().await?;
    let is_tagged = history
        .tags
        .iter()
        .any(|it| !it.name.starts_with("merge-base"));
    for name in &branch.shared_with {
        let other = Home {
            name: Some(name.clone()),
            ..home.clone()
        };
        let other = Box::pin(other.read(branch.space.clone(), branch.fork.clone())).await?;
        let settled = other.filter(|it| it.is_settled() && !it.state.dirty);
        let record = settled.as_ref().and_then(GitBranch::current_record);
        if !record.is_some_and(|it| it.closed && it.merged) {
            return Ok(Some(
                "another repository has an unmerged branch of that name",
            ));
        }
    }
    if is_tagged || history.branches.iter().any(|it| it.parent == branch.space) {
        return Ok(Some("it has tags or branches of its own"));
    }
    let fork = branch.fork.as_deref().unwrap_or(&home.space);
    let added = additions(home, fork, &branch.revision).await?;
    if added.is_empty() {
        return Ok(None);
    }
    // What came from the repository's file has reached the root space with the merge.
    let lacking = additions(home, &home.space, &branch.revision).await?;
    let is_lost = added.len().max(lacking.len()) > ADDITIONS_MAX || !added.is_disjoint(&lacking);
    Ok(is_lost.then_some("it has memories, labels, properties or associations that people added"))
}

/// Hashes of the authored data that `target` has and `base` lacks.
async fn additions(home: &Home, base: &str, target: &str) -> Result<HashSet<String>, TeamError> {
    let request = DiffRequest {
        base: base.to_owned(),
        target: target.to_owned(),
        with_embedding: false,
        ignored_properties: property::LINES.map(str::to_owned).into(),
    };
    let (mut diff, mut added) = (Box::pin(home.client.diff(request)).await?, HashSet::new());
    while added.len() <= ADDITIONS_MAX
        && let Some(differences) = diff.next().await?
    {
        let facts = differences.iter().flat_map(added_by);
        added.extend(facts.map(|it| schema::hash_text(&it)));
    }
    Ok(added)
}

fn added_by(difference: &Difference) -> Vec<String> {
    let facts = |memory: &Option<Memory>, edge: &Option<Edge>| {
        let of_memory = memory.iter().flat_map(of_memory);
        Vec::from_iter(of_memory.chain(edge.iter().filter_map(of_edge)))
    };
    let old = facts(&difference.base_memory, &difference.base_edge);
    let mut new = facts(&difference.target_memory, &difference.target_edge);
    new.retain(|it| !old.contains(it));
    new
}

fn of_memory(memory: &Memory) -> Vec<String> {
    if memory.id.starts_with("engram:code-") {
        return Vec::new();
    }
    let is_derived = memory.labels.iter().any(|it| it.starts_with(OWN));
    let labels = memory.labels.iter().filter(|it| !it.starts_with(OWN));
    let mut facts = Vec::from_iter(labels.map(|it| format!("label {it}")));
    for (key, value) in memory.json_properties() {
        let is_own = is_derived && (property::is_derived(&key) || key.starts_with(OWN));
        if !is_own {
            facts.push(format!("property {key} {value}"));
        }
    }
    facts.extend((!is_derived).then(|| format!("content {}", memory.content)));
    let confidence = memory.confidence.filter(|it| *it < 1.0);
    facts.extend(confidence.map(|it| format!("confidence {it}")));
    facts.extend(memory.expires_at_millis.map(|it| format!("expiry {it}")));
    facts
        .iter()
        .map(|it| format!("{}\0{it}", memory.id))
        .collect()
}

fn of_edge(edge: &Edge) -> Option<String> {
    let fact = || format!("{}\0{}\0{}", edge.from, edge.relation, edge.to);
    (!schema::is_derived(edge) || is_added_to(edge)).then(fact)
}
