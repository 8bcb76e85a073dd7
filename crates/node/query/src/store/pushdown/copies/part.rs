//! The copy of one partition. It finds nodes by a property in lists that it sorts at the first such lookup.
//!
//! What must hold: an answer is the one that the partition would give. What the cells cannot tell is left to that.

use std::sync::Arc;
use std::time::Duration;

use engram_core::partition::{
    ColumnCopy, ColumnView, GraphAnswer, GraphQuestion, GraphSummary, Name, SchemaAnswer,
};
use engram_core::planted;
use engram_core::transaction::{Lookup, ValueTest, schema_hash};
use engram_core::types::{Decay, MemoryHash, MemoryId, Sequence, Value as Stored};
use engram_core::value::Cell;
use parking_lot::Mutex;

use super::transfer::Changes;
use crate::store::lookups::{compare, passes};

/// The keys by which a copy finds nodes. The partition answers lookups by further ones.
const SORTED_KEYS_MAX: usize = 64;
/// A copy of an unchanged partition is checked this often, since a new base there may have dropped purged values.
const UNCHECKED_TIME_MAX: Duration = Duration::from_secs(10);

/// For each key, the nodes that have it, by the [`Rank`] of their values.
type Sorted = Mutex<Vec<(Name, Arc<[u32]>)>>;

pub struct PartCopy {
    pub columns: ColumnCopy,
    /// The snapshot that it shows, if that can be recognised, and when its node said so.
    shown: Option<(u128, Sequence, Duration)>,
    /// The digest of the space's schema.
    schema: Option<u128>,
    has_id_properties: bool,
    /// By their values in the base, and the changed nodes by their present ones.
    stored: Arc<Sorted>,
    changed: Sorted,
    /// Held during a sort, so that no two statements spend its time and memory.
    sorting: Arc<Mutex<()>>,
}

/// Sorts values as lookups compare them, except that it takes near integers for equal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank<'a> {
    Number(i64),
    Text(&'a [u8]),
    Boolean(bool),
    Other,
}

impl<'a> Rank<'a> {
    fn number(number: f64) -> Self {
        // The addition makes both zeros one.
        let bits = (number + 0.0).to_bits().cast_signed();
        Self::Number(if bits < 0 { bits ^ i64::MAX } else { bits })
    }

    fn of_cell(cell: Cell<'a>) -> Option<Self> {
        Some(match cell {
            Cell::Null => return None,
            Cell::Integer(it) => Self::number(it as f64),
            Cell::Float(it) => Self::number(it),
            Cell::Text(it) => Self::Text(it),
            Cell::Boolean(it) => Self::Boolean(it),
            _ => Self::Other,
        })
    }

    fn of_value(value: &'a Stored) -> Self {
        match value {
            Stored::Integer(it) => Self::number(*it as f64),
            Stored::Float(it) => Self::number(*it),
            Stored::Text(it) => Self::Text(it.as_bytes()),
            Stored::Boolean(it) => Self::Boolean(*it),
            _ => Self::Other,
        }
    }
}

fn sorted<'a>(nodes: impl Iterator<Item = u32>, cell: impl Fn(u32) -> Cell<'a>) -> Vec<u32> {
    let mut ranked = Vec::from_iter(nodes.filter_map(|it| Some((Rank::of_cell(cell(it))?, it))));
    ranked.sort_unstable();
    ranked.into_iter().map(|it| it.1).collect()
}

/// Appends the nodes of a sorted list that pass. `None` if a value that is no scalar might.
fn find_in<'a>(
    (list, cell): (&[u32], impl Fn(u32) -> Cell<'a>),
    test: &ValueTest,
    found: &mut Vec<u32>,
) -> Option<()> {
    let rank = |node: &u32| Rank::of_cell(cell(*node));
    let mut add = |low: Option<&Stored>, high: Option<&Stored>| {
        let rest = &list[list.partition_point(|it| rank(it) < low.map(Rank::of_value))..];
        let is_within = |it: &&u32| high.is_none_or(|high| rank(it) <= Some(Rank::of_value(high)));
        // A list may have too many values to test each node against all.
        let is_exact = |it: &&u32| match (test, low) {
            (ValueTest::OneOf(_), Some(value)) => {
                compare(cell(**it), value).is_some_and(|it| it.is_eq())
            }
            _ => passes(test, cell(**it)),
        };
        found.extend(rest.iter().take_while(is_within).filter(is_exact));
    };
    match test {
        ValueTest::Exists => add(None, None),
        _ if list.last().and_then(rank) == Some(Rank::Other) => return None,
        ValueTest::Between(low, high) => add(low.as_ref(), high.as_ref()),
        ValueTest::OneOf(values) => values.iter().for_each(|it| add(Some(it), Some(it))),
    }
    Some(())
}

impl PartCopy {
    pub fn new(columns: ColumnCopy) -> Self {
        Self {
            columns,
            shown: None,
            schema: None,
            has_id_properties: false,
            stored: Arc::default(),
            changed: Sorted::default(),
            sorting: Arc::default(),
        }
    }

    pub fn bytes(&self) -> usize {
        let of = |lists: &Sorted| {
            lists
                .lock()
                .iter()
                .map(|it| size_of_val(&*it.1))
                .sum::<usize>()
        };
        self.columns.bytes() + of(&self.stored) + of(&self.changed)
    }

    /// Whether both go back to one fetch.
    pub fn has_base_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.stored, &other.stored)
    }

    pub fn is_ahead_of(&self, other: &Self) -> bool {
        self.has_base_of(other) && self.columns.mark().next > other.columns.mark().next
    }

    /// Whether it shows a snapshot without asking the snapshot's node.
    pub fn shows(&self, summary: &GraphSummary, now: Duration) -> bool {
        self.shown.is_some_and(|(fingerprint, sequence, checked)| {
            (summary.fingerprint, summary.sequence) == (Some(fingerprint), sequence)
                && now < checked + UNCHECKED_TIME_MAX
        })
    }

    /// Blocks. The changes are of the snapshot with this summary.
    pub fn advanced(
        &self,
        changes: &Changes,
        (summary, now): (&GraphSummary, Duration),
    ) -> Option<Self> {
        let (mut columns, mut lists) = (self.columns.clone(), self.changed.lock().clone());
        let mut nodes = columns.advance(&changes.rows.0)?;
        nodes.sort_unstable();
        let view = columns.view(Decay::None, 0);
        if !nodes.is_empty() && !planted!("copy-lookup-ignores-changes") {
            for (key, list) in &mut lists {
                let cell = |node: u32| view.node_cell(node, *key);
                let kept = list.iter().filter(|it| nodes.binary_search(it).is_err());
                let (kept, mut merged) = (Vec::from_iter(kept.copied()), Vec::new());
                let mut rest = &kept[..];
                for node in sorted(nodes.iter().copied(), cell) {
                    let rank = Rank::of_cell(cell(node));
                    let before = rest.partition_point(|it| Rank::of_cell(cell(*it)) < rank);
                    merged.extend(rest.split_off(..before)?.iter().chain([&node]));
                }
                merged.extend(rest);
                *list = merged.into();
            }
        }
        let fingerprint = summary.fingerprint.filter(|_| columns.is_whole());
        Some(Self {
            shown: fingerprint.map(|it| (it, summary.sequence, now)),
            schema: changes.schema,
            has_id_properties: changes.has_id_properties,
            stored: Arc::clone(&self.stored),
            changed: Mutex::new(lists),
            sorting: Arc::clone(&self.sorting),
            columns,
        })
    }

    /// `None` if there are as many keys as there may be.
    fn list_in(
        &self,
        lists: &Sorted,
        key: Name,
        sort: impl FnOnce() -> Vec<u32>,
    ) -> Option<Arc<[u32]>> {
        let known = || lists.lock().iter().find(|it| it.0 == key).cloned();
        let (_, list) = known().or_else(|| {
            let _turn = self.sorting.lock();
            known().or_else(|| {
                let has_room = lists.lock().len() < SORTED_KEYS_MAX;
                let list = has_room.then(sort)?.into();
                Some(lists.lock().push_mut((key, list)).clone())
            })
        })?;
        Some(list)
    }

    /// In no order.
    fn with_value(&self, view: &ColumnView, key: Name, test: &ValueTest) -> Option<Vec<u32>> {
        let (stored, present) = (
            |it| self.columns.stored_cell(it, key),
            |it| view.node_cell(it, key),
        );
        let (list, mut found) = (
            self.list_in(&self.stored, key, || sorted(0..view.stored_nodes(), stored))?,
            Vec::new(),
        );
        find_in((&list, stored), test, &mut found)?;
        found.retain(|it| !self.columns.is_changed(*it));
        let list = self.list_in(&self.changed, key, || sorted(view.changed_nodes(), present))?;
        find_in((&list, present), test, &mut found)?;
        if matches!(test, ValueTest::OneOf(values) if values.len() > 1) {
            found.sort_unstable();
            found.dedup();
        }
        Some(found)
    }

    /// The nodes with these labels that pass, in no order.
    fn passing(
        &self,
        view: &ColumnView,
        labels: &[Name],
        (key, test): &(String, ValueTest),
    ) -> Option<Vec<u32>> {
        // The index takes a key with a dot for a path, and knows the properties that are null.
        if key.contains('.')
            || *test == ValueTest::Exists
                && !self.with_value(view, Name::HAS_NULL, test)?.is_empty()
        {
            return None;
        }
        let mut found = self.with_value(view, view.name(key), test)?;
        found.retain(|node| labels.iter().all(|it| view.has_label(*node, *it)));
        Some(found)
    }

    fn count(&self, view: &ColumnView, lookup: &Lookup, labels: &[String]) -> Option<u64> {
        let labels = Vec::from_iter(labels.iter().map(|it| view.name(it)));
        Some(match &lookup.property {
            Some(property) => self.passing(view, &labels, property)?.len(),
            None => view.count_nodes(&labels),
        } as u64)
    }

    fn find(
        &self,
        view: &ColumnView,
        lookup: &Lookup,
        (after, limit): (Option<MemoryHash>, usize),
    ) -> Option<Vec<MemoryHash>> {
        let labels = Vec::from_iter(lookup.labels.iter().map(|it| view.name(it)));
        let nodes = match &lookup.property {
            Some(property) => self.passing(view, &labels, property)?,
            None => view.nodes(&labels, after, limit),
        };
        let mut found = Vec::from_iter(nodes.into_iter().map(|it| view.hash(it)));
        found.retain(|it| Some(*it) > after);
        found.sort_unstable();
        found.truncate(limit);
        Some(found)
    }

    /// `view` is of this copy. `None` if only the partition can answer.
    pub fn answer(&self, view: &ColumnView, question: &GraphQuestion) -> Option<GraphAnswer> {
        Some(match question {
            GraphQuestion::Find {
                lookup,
                after,
                limit,
            } if lookup.scope.is_none() => {
                GraphAnswer::Found(self.find(view, lookup, (*after, *limit))?)
            }
            GraphQuestion::Count(lookup) if lookup.scope.is_none() => {
                GraphAnswer::Count(self.count(view, lookup, &lookup.labels)?)
            }
            GraphQuestion::Entries(lookup) if lookup.scope.is_none() => {
                GraphAnswer::Count(match lookup.property {
                    Some((_, ValueTest::OneOf(_))) => self.count(view, lookup, &[])?,
                    _ => view.count_nodes(&[]) as u64,
                })
            }
            GraphQuestion::IdProperties(lookup) if lookup.scope.is_none() => {
                let exist = self.has_id_properties || self.count(view, lookup, &lookup.labels)? > 0;
                GraphAnswer::Count(exist.into())
            }
            GraphQuestion::Exist(hashes) => {
                GraphAnswer::Exist(hashes.iter().map(|it| view.node(*it).is_some()).collect())
            }
            GraphQuestion::Ids(hashes) => {
                let id = |it: &MemoryHash| MemoryId::new(self.columns.id(view.node(*it)?)?).ok();
                GraphAnswer::Ids(
                    hashes
                        .iter()
                        .map(|it| id(it).map(Some))
                        .collect::<Option<_>>()?,
                )
            }
            GraphQuestion::Schema(hash, known)
                if *hash == schema_hash(None)
                    && (self.schema.is_none() || self.schema == *known) =>
            {
                let properties = None;
                GraphAnswer::Schema(
                    self.schema
                        .map(|digest| SchemaAnswer { digest, properties }),
                )
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sorted_list_finds_what_passes_each_test() {
        let large = 1 << 60;
        let cells = [
            Cell::Integer(large + 1),
            Cell::Float(-0.0),
            Cell::Text(b"b"),
            Cell::Integer(large),
            Cell::Null,
            Cell::Float(-2.5),
            Cell::Boolean(true),
            Cell::Integer(0),
            Cell::Text(b""),
            Cell::Integer(-3),
            Cell::Date(7),
        ];
        let values = [
            Stored::Integer(large.into()),
            Stored::Integer(0),
            Stored::Float(0.0),
            Stored::Float(-2.75),
            Stored::Text("a".into()),
            Stored::Text("b".into()),
            Stored::Boolean(true),
        ];
        let ends = Vec::from_iter(values.iter().cloned().map(Some).chain([None]));
        let ranges = (ends.iter()).flat_map(|low| {
            ends.iter()
                .map(|it| ValueTest::Between(low.clone(), it.clone()))
        });
        let equalities = values.iter().map(|it| ValueTest::OneOf(vec![it.clone()]));
        let cell = |node: u32| cells[node as usize];
        let scalars = sorted(0..10, cell);
        for test in ranges.chain(equalities).chain([ValueTest::Exists]) {
            let mut found = Vec::new();
            find_in((&scalars, cell), &test, &mut found).unwrap();
            found.sort_unstable();
            assert_eq!(
                found,
                Vec::from_iter((0..10).filter(|it| passes(&test, cell(*it)))),
                "{test:?}"
            );
            let is_answered = find_in((&sorted(0..11, cell), cell), &test, &mut found).is_some();
            assert_eq!(is_answered, test == ValueTest::Exists);
        }
    }
}
