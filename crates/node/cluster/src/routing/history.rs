//! One partition's answers about its history. Blocking.

use engram_core::derivation::is_name_id;
use engram_core::filter::Filter;
use engram_core::history::{HistoryError, MergeSpec, Position, Revision, Window};
use engram_core::partition::{ChangePage, ChangeQuery, DiffPlace, Partition, PlanPage};
use engram_core::types::{Memory, MemoryHash, MemoryId, Sequence};
use engram_proto::convert::{
    change_to_api, conflict_to_api, decode_record, difference_to_api, edge_conflict_to_api,
    encode_record,
};
use engram_proto::peer::{HistoryAnswer, HistoryQuery};
use serde::{Deserialize, Serialize};

use super::answer;
use super::refusal::{Reason, Refusal};

/// Variant order is the wire format. Each names the record of its answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum HistoryQuestion {
    /// `HistoryStatus`.
    Status,
    /// `Sequence`.
    SequenceAt { millis: u64 },
    /// The next `Position`, and whether more changes wait.
    Changes {
        after: Position,
        filter: String,
        with_embedding: bool,
    },
    /// As `Changes`.
    Versions {
        memory: MemoryHash,
        until: Option<Sequence>,
        limit: usize,
    },
    /// `Option<DiffPlace>`.
    Diff {
        base: Revision,
        target: Revision,
        from: DiffPlace,
        with_embedding: bool,
        ignored_properties: Vec<String>,
    },
    /// `PlanPage`.
    Plan(MergeSpec, Position),
    /// `PlanPage`.
    OwnChanges(MergeSpec, Position),
    /// `Vec<MemoryId>`, and the `Option<MemoryHash>` behind which the next page begins.
    FormerMemories {
        filter: String,
        after: Option<MemoryHash>,
    },
    /// `Vec<MemoryId>`.
    FormerNames(Vec<MemoryHash>),
    /// `Vec<Anchored>`.
    Anchors(Vec<Position>),
    /// `([MergedSide; 2], Sequence)`, of a branch.
    MergedSides,
    /// As `FormerMemories`.
    FormerSemantics {
        filter: String,
        after: Option<MemoryHash>,
    },
    /// `PlanPage`.
    Resolved(MergeSpec, Position),
    /// `Option<Surroundings>`.
    Surroundings(Sequence),
    /// `Vec<LoggedCommand>`, and the `Option<Sequence>` behind which the next page begins.
    Commands(Window, Option<Sequence>),
}

impl HistoryQuestion {
    #[must_use]
    pub fn to_query(&self, waits_beyond: Option<Sequence>) -> HistoryQuery {
        HistoryQuery {
            question: encode_record(self),
            waits_beyond: waits_beyond.map(|sequence| sequence.0),
        }
    }
}

impl From<HistoryError> for Refusal {
    fn from(error: HistoryError) -> Self {
        match error {
            HistoryError::Storage(error) => Self::Storage(error.to_string()),
            HistoryError::Behind => Self::Behind,
            HistoryError::Expired => Self::Invalid(Reason::HistoryExpired),
            HistoryError::Off => Self::Invalid(Reason::HistoryOff),
            error => Self::invalid(error),
        }
    }
}

fn record(record: &impl Serialize) -> HistoryAnswer {
    HistoryAnswer {
        record: encode_record(record),
        ..HistoryAnswer::default()
    }
}

fn changes(
    partition: &Partition,
    page: ChangePage,
    passes: impl Fn(&Memory) -> bool,
) -> HistoryAnswer {
    let mut answer = record(&(page.next, page.has_more));
    for (change, embedding) in page.changes {
        answer
            .changes
            .push(change_to_api(partition.id(), (&change, embedding), &passes));
    }
    answer
}

fn plan(page: PlanPage) -> HistoryAnswer {
    let mut answer = record(&page);
    answer
        .conflicts
        .extend(page.conflicts.into_iter().map(conflict_to_api));
    (answer.conflicts).extend(page.edge_conflicts.iter().map(edge_conflict_to_api));
    answer
}

fn required_filter(text: &str) -> Result<Filter, Refusal> {
    answer::parse_filter(text)?.ok_or_else(|| Refusal::Invalid("the filter is missing".into()))
}

pub(super) fn answer(
    partition: &Partition,
    query: &HistoryQuery,
) -> Result<HistoryAnswer, Refusal> {
    let question = decode_record(&query.question)?;
    Ok(match question {
        HistoryQuestion::Status => record(&partition.history_status()),
        HistoryQuestion::SequenceAt { millis } => record(&partition.sequence_at(millis)?),
        HistoryQuestion::Surroundings(at) => record(&partition.history_around(at)?),
        HistoryQuestion::Commands(window, after) => record(&partition.commands_in(&window, after)?),
        HistoryQuestion::Anchors(positions) => {
            let anchors = positions.into_iter().map(|it| partition.anchor(it));
            let anchors: Result<Vec<_>, _> = anchors.collect();
            record(&anchors.map_err(HistoryError::from)?)
        }
        HistoryQuestion::Changes {
            after,
            filter,
            with_embedding,
        } => {
            let (filter, mut query) = (answer::parse_filter(&filter)?, ChangeQuery::default());
            (query.after, query.filter, query.with_embedding) =
                (after, filter.as_ref(), with_embedding);
            let passes = |memory: &Memory| query.filter.is_none_or(|filter| filter.matches(memory));
            changes(partition, partition.changes(&query)?, passes)
        }
        HistoryQuestion::Versions {
            memory,
            until,
            limit,
        } => changes(partition, partition.versions(memory, until, limit)?, |_| {
            true
        }),
        HistoryQuestion::Diff {
            base,
            target,
            from,
            with_embedding,
            ignored_properties,
        } => {
            let mut page = partition.diff(base, target, from)?;
            (page.differences).retain(|it| !it.is_only_in(&ignored_properties));
            let (mut answer, differences) = (record(&page.next), page.differences.into_iter());
            answer
                .differences
                .extend(differences.map(|it| difference_to_api(it, with_embedding)));
            answer
        }
        HistoryQuestion::MergedSides => record(&partition.merged_sides()?),
        HistoryQuestion::Plan(spec, from) => plan(partition.plan_merge(&spec, from)?),
        HistoryQuestion::OwnChanges(spec, from) => plan(partition.own_changes(&spec, from)?),
        HistoryQuestion::Resolved(spec, from) => plan(partition.resolved_conflicts(&spec, from)?),
        HistoryQuestion::FormerMemories { filter, after } => {
            let found = partition.former_memories(&required_filter(&filter)?, after);
            record(&found.map_err(HistoryError::from)?)
        }
        HistoryQuestion::FormerSemantics { filter, after } => {
            let found = partition.former_semantics(&required_filter(&filter)?, after);
            record(&found.map_err(HistoryError::from)?)
        }
        HistoryQuestion::FormerNames(memories) => {
            let is_name = |id: &MemoryId| is_name_id(id.as_str());
            record(
                &partition
                    .former_targets(&memories, is_name)
                    .map_err(HistoryError::from)?,
            )
        }
    })
}
