//! The search for duplicates in a space of several partitions.
//!
//! Each partition checks its own scopes. For the other memories it lists the digests of their constrained values, and
//! then the holders of those digests that repeat.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::history::Subject;
use engram_core::partition::{Duplicate, DuplicateAnswer, DuplicateQuestion, ValueHolders};
use engram_core::transaction::{DigestPage, UniqueKey};
use engram_core::types::{MemoryHash, Values};

use crate::base::numbers::page_room;

/// Duplicates outside the scopes with which a search across partitions ends.
const DUPLICATES_ACROSS_MAX: usize = 100;

/// `ask_all` puts a question to all of so many partitions.
pub async fn find_across<E, F>(
    partitions: usize,
    ask_all: impl Fn(DuplicateQuestion) -> F,
) -> Result<Vec<Duplicate>, E>
where
    F: Future<Output = Result<Vec<DuplicateAnswer>, E>>,
{
    let answers = ask_all(DuplicateQuestion::Schema).await?;
    let schema = answers
        .into_iter()
        .find_map(|it| it.schema)
        .unwrap_or_default();
    let mut found = Vec::new();
    if UniqueKey::of_properties(&schema).next().is_some() {
        found = find_unscoped(&schema, page_room(partitions), &ask_all).await?;
    }
    let answers = ask_all(DuplicateQuestion::InScopes { schema }).await?;
    found.extend(answers.into_iter().flat_map(|it| it.duplicates));
    Ok(found)
}

async fn find_unscoped<E, F>(
    schema: &Values,
    room: usize,
    ask_all: &impl Fn(DuplicateQuestion) -> F,
) -> Result<Vec<Duplicate>, E>
where
    F: Future<Output = Result<Vec<DuplicateAnswer>, E>>,
{
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let pages = ask_all(DuplicateQuestion::Digests {
            schema: schema.clone(),
            page: DigestPage::new(after, room),
        })
        .await?;
        let (repeated, end) = DigestPage::repeated(pages.into_iter().map(|it| it.digests));
        for digests in repeated.chunks(DUPLICATES_ACROSS_MAX) {
            let (schema, digests) = (schema.clone(), BTreeSet::from_iter(digests.iter().copied()));
            let groups = joined(ask_all(DuplicateQuestion::Holders { schema, digests }).await?);
            let ids = ask_all(DuplicateQuestion::Ids(memories_of(&groups))).await?;
            found.extend(pairs(&groups, ids));
            if found.len() >= DUPLICATES_ACROSS_MAX {
                found.truncate(DUPLICATES_ACROSS_MAX);
                return Ok(found);
            }
        }
        if end.is_none() {
            return Ok(found);
        }
        after = end;
    }
}

fn joined(answers: Vec<DuplicateAnswer>) -> Vec<ValueHolders> {
    let mut groups = BTreeMap::<u128, ValueHolders>::new();
    for (digest, mut group) in answers.into_iter().flat_map(|it| it.holders) {
        group.subjects.extend(
            groups
                .remove(&digest)
                .into_iter()
                .flat_map(|it| it.subjects),
        );
        group.subjects.sort();
        group.subjects.truncate(DUPLICATES_ACROSS_MAX + 1);
        groups.insert(digest, group);
    }
    groups.into_values().collect()
}

fn ends(subject: &Subject) -> Vec<MemoryHash> {
    match subject {
        Subject::Memory(hash) => vec![*hash],
        Subject::Edge(key) => vec![key.from, key.to],
    }
}

fn memories_of(groups: &[ValueHolders]) -> BTreeSet<MemoryHash> {
    groups
        .iter()
        .flat_map(|it| &it.subjects)
        .flat_map(ends)
        .collect()
}

/// Pairs the first holder of each value with the others. An edge counts only if both its ends exist.
fn pairs(groups: &[ValueHolders], ids: Vec<DuplicateAnswer>) -> Vec<Duplicate> {
    let ids = BTreeMap::from_iter(ids.into_iter().flat_map(|it| it.ids));
    let name = |subject: &Subject| {
        let ends = ends(subject).into_iter().map(|it| ids.get(&it).cloned());
        Some(ends.collect::<Option<Vec<String>>>()?.join(" -> "))
    };
    let mut found = Vec::new();
    for group in groups {
        let mut names = group.subjects.iter().filter_map(name);
        let first = names.next().unwrap_or_default();
        found.extend(
            names
                .take(DUPLICATES_ACROSS_MAX - found.len())
                .map(|other| {
                    Duplicate::new(
                        None,
                        group.constraint.clone(),
                        group.values.clone(),
                        [first.clone(), other],
                    )
                }),
        );
    }
    found
}
