//! Decides which records a run stages.
//!
//! The episodes of each owner in each scope are planned by themselves. A run stages all of their records before it settles any, so
//! one settled record proves that the whole plan is stored: a later run finishes it. Otherwise the
//! later run ignores what was staged, and from the same episodes it makes the same plan.

use std::collections::{BTreeMap, BTreeSet};

use super::{Member, Record, Rules, digest, group};
use crate::kernel::Row;
use crate::limits::SEMANTIC_EPISODES_MAX;
use crate::scope::Scope;
use crate::types::MemoryId;

/// An episode that no semantic memory stands for.
#[derive(Clone)]
pub struct Episode {
    member: Member,
    scope: u128,
    row: Row,
}

impl Episode {
    /// `None` if the vector has no direction.
    #[must_use]
    pub fn new(member: Member, scope: u128, vector: &[f32]) -> Option<Self> {
        let row = unit_row(vector)?;
        Some(Self { member, scope, row })
    }
}

/// A stored semantic memory.
#[derive(Clone)]
#[non_exhaustive]
pub struct Semantic {
    pub id: MemoryId,
    pub record: Record,
    row: Option<Row>,
}

impl Semantic {
    /// Without a vector, it takes no further episodes.
    #[must_use]
    pub fn new(id: MemoryId, record: Record, vector: &[f32]) -> Self {
        let row = unit_row(vector);
        Self { id, record, row }
    }
}

/// The records to stage, by the id of their semantic memory.
pub type Plan = BTreeMap<MemoryId, Record>;

/// The runs that have settled a record.
pub fn committed_runs<'a>(records: impl IntoIterator<Item = &'a Record>) -> BTreeSet<u128> {
    let settled = records.into_iter().filter(|it| it.staged.is_empty());
    settled.map(|record| record.run).collect()
}

/// Whether an interrupted run has left this record to be settled, which must happen before [`plan`].
#[must_use]
pub fn is_committed(record: &Record, runs: &BTreeSet<u128>) -> bool {
    !record.staged.is_empty() && runs.contains(&record.run)
}

/// Groups the episodes, and adds them to semantic memories of their scope where they fit. The order
/// of the input does not matter.
///
/// # Panics
/// If the vectors differ in length.
#[must_use]
pub fn plan(rules: &Rules, episodes: Vec<Episode>, semantics: Vec<Semantic>) -> Plan {
    let mut parts = BTreeMap::<_, (Vec<Episode>, Vec<Semantic>)>::new();
    for episode in episodes {
        let key = (episode.scope, Scope::of_id(episode.member.id.as_str()));
        parts.entry(key).or_default().0.push(episode);
    }
    for semantic in semantics {
        let key = (semantic.record.scope, Scope::of_id(semantic.id.as_str()));
        if let Some((_, existing)) = parts.get_mut(&key) {
            existing.push(semantic);
        }
    }
    let plans = parts.into_iter();
    plans
        .flat_map(|((scope, _), (episodes, semantics))| {
            plan_scope(rules, scope, episodes, semantics)
        })
        .collect()
}

fn plan_scope(
    rules: &Rules,
    scope: u128,
    mut episodes: Vec<Episode>,
    mut semantics: Vec<Semantic>,
) -> Plan {
    episodes.sort_unstable_by(|one, other| one.member.cmp(&other.member));
    let (members, rows): (Vec<Member>, Vec<Row>) =
        episodes.into_iter().map(|it| (it.member, it.row)).unzip();
    let digest_of =
        |members: Vec<&Member>| digest(&(scope, rules.similarity, rules.size_min, members));
    let input = digest_of(members.iter().collect());
    // The search for pairs is approximate: on what a run has left, it would find a few more each time.
    let is_left = |it: &Semantic| it.record.staged.is_empty() && it.record.rest == input;
    if semantics.iter().any(is_left) {
        return Plan::new();
    }
    let has_room = |it: &Record| {
        !it.settled.is_empty() && it.settled.len().max(it.former.len()) < SEMANTIC_EPISODES_MAX
    };
    semantics.retain(|it| it.row.is_some() && has_room(&it.record));
    semantics.sort_unstable_by(|one, other| one.id.cmp(&other.id));
    let sizes = Vec::from_iter(semantics.iter().map(|it| it.record.settled.len()));
    let run = digest(&(
        input,
        &sizes,
        Vec::from_iter(semantics.iter().map(|it| &it.id)),
    ));
    let anchors = semantics.iter_mut().filter_map(|it| it.row.take());
    let mut groups = group(anchors.chain(rows).collect(), &sizes, rules.similarity);
    groups.retain(|rows| rows[0] < sizes.len() || rows.len() >= rules.size_min as usize);

    let place = |row: &usize| row.checked_sub(sizes.len());
    let grouped = BTreeSet::from_iter(groups.iter().flatten().filter_map(place));
    let left = (0..members.len()).filter(|place| !grouped.contains(place));
    let rest = digest_of(left.map(|place| &members[place]).collect());
    let staged = |rows: &Vec<usize>| {
        let existing = semantics.get(rows[0]);
        let places = rows.iter().filter_map(place);
        let record = Record {
            series: rules.series(),
            scope,
            within: rules.within.clone(),
            settled: existing.map_or_else(Vec::new, |it| it.record.settled.clone()),
            staged: places.map(|place| members[place].clone()).collect(),
            former: existing.map_or_else(BTreeSet::new, |it| it.record.former.clone()),
            labels: existing.map_or_else(BTreeMap::new, |it| it.record.labels.clone()),
            quoted: existing.and_then(|it| it.record.quoted.clone()),
            run,
            rest,
        };
        (
            existing.map_or_else(
                || record.id_in(Scope::of_id(record.staged[0].id.as_str()).as_ref()),
                |it| it.id.clone(),
            ),
            record,
        )
    };
    groups.iter().map(staged).collect()
}

fn unit_row(vector: &[f32]) -> Option<Row> {
    let mut row = Row::new(vector);
    (!vector.is_empty() && row.normalise()).then_some(row)
}
