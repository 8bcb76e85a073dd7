//! Follows one relationship from each row of a batch.

use std::borrow::Cow;
use std::ops::Range;

use super::{BATCH_ROWS, Batch, BatchSink, Column, Pace, picked, positions};
use crate::error::Result;
use crate::execute::expand::HUB_DEGREE_MIN;
use crate::execute::{Executor, Flow, proceed};
use crate::plan::operator::{Hop, Scan, Target};
use crate::store::{Expansion, NO_HANDLE, Way};
use crate::transaction::widen;
use crate::value::{NodeId, RelationshipId, Value};

/// What an expansion holds for each relationship, with the store's own list.
const NEIGHBOR_BYTES: usize = 24;

/// The rows of a batch, as the store's columns expand them.
struct Starts<'b> {
    nodes: Cow<'b, [u32]>,
    /// The other ends, if they are given.
    others: Option<Cow<'b, [u32]>>,
    /// The rows that may find their other end by a lookup instead.
    hubs: Vec<u32>,
}

fn way_of(hop: &Hop) -> Way<'_> {
    Way {
        direction: hop.direction,
        types: &hop.types,
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    pub(super) fn expand(
        &mut self,
        (hop, seek): (&Hop, Option<&Scan>),
        batch: &Batch<'v>,
        pace: &mut Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        self.budget.work(batch.len)?;
        let (starts, mut held) = (self.starts((hop, seek), batch), self.budget.reserve());
        let (mut next, mut found) = (0, self.spare_expansions.pop().unwrap_or_default());
        // An error counts only if the consumer wants more than the rows before it.
        let mut outcome = Ok(());
        while next < batch.len && outcome.is_ok() {
            found.truncate(0);
            while next < batch.len && found.nodes.len() < pace.rows && outcome.is_ok() {
                let rows = (batch, starts.as_ref(), next);
                outcome = (self.fill((hop, seek), rows, pace.rows, &mut found)).map(|it| next = it);
            }
            held.cover(found.nodes.len().saturating_sub(BATCH_ROWS.get()) * NEIGHBOR_BYTES)?;
            self.drop_taken(hop, batch, &mut found)?;
            let mut start = 0;
            while start < found.nodes.len() {
                // An expansion ends a little beyond its size, and that rest is not worth a batch.
                let end =
                    Some(start + pace.rows).filter(|it| it + pace.rows / 2 < found.nodes.len());
                let rows = start..end.unwrap_or(found.nodes.len());
                start = rows.end;
                pace.grow();
                self.budget.work(rows.len())?;
                proceed!(self.pass_on((hop, batch), (&found, rows), pace, sink));
            }
        }
        self.spare_expansions.push(found);
        (outcome.inspect_err(|_| self.note_failure(batch, next))).map(|()| Flow::Continue)
    }

    /// Passes on a row for each of these relationships that its origin has not used yet.
    #[inline]
    fn pass_on(
        &mut self,
        (hop, batch): (&Hop, &Batch<'v>),
        (found, rows): (&Expansion, Range<usize>),
        pace: &Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        if !batch.is_current_row() || !pace.is_few(rows.len()) {
            return self.emit(batch.expanded((hop, self.is_read), found, rows), pace, sink);
        }
        // A subquery would allocate columns for each of its runs.
        for at in rows {
            self.row[hop.slot] =
                Value::Relationship(RelationshipId(widen(found.relationships[at])));
            if let Target::Bind(slot) = hop.to {
                self.row[slot] = Value::Node(NodeId(widen(found.nodes[at])));
            }
            proceed!(sink(self, Batch::current()));
        }
        Ok(Flow::Continue)
    }

    /// `None` if each row has to ask the store.
    fn starts<'b>(
        &self,
        (hop, seek): (&Hop, Option<&Scan>),
        batch: &'b Batch<'v>,
    ) -> Option<Starts<'b>> {
        let (columns, is_here) = (self.columns()?, self.worker.is_none());
        let may_look_up = is_here && (seek.is_some() || !hop.properties.is_empty());
        if batch.is_current_row() && (may_look_up || !is_here) {
            return None;
        }
        let nodes = batch.handles(hop.from, &self.row)?;
        let degrees = may_look_up.then(|| columns.degree_bounds(&nodes, way_of(hop)));
        let degrees = degrees.unwrap_or_default().into_iter();
        Some(Starts {
            hubs: positions(degrees.map(|it| it as usize >= HUB_DEGREE_MIN.get())),
            others: match hop.to {
                Target::Bind(_) => None,
                Target::Check(slot) => Some(batch.handles(slot, &self.row)?),
            },
            nodes,
        })
    }

    /// Expands at least the row `next`. Returns the position of the first row that is left.
    fn fill(
        &mut self,
        (hop, seek): (&Hop, Option<&Scan>),
        (batch, starts, next): (&Batch<'v>, Option<&Starts<'_>>, usize),
        enough: usize,
        found: &mut Expansion,
    ) -> Result<usize> {
        if let Some((
            Starts {
                nodes,
                others,
                hubs,
            },
            columns,
        )) = starts.zip(self.columns())
            && let hub = hubs.get(hubs.partition_point(|it| (*it as usize) < next))
            && let end = hub.map_or(batch.len, |it| *it as usize)
            && next < end
        {
            let ends = (&nodes[..end], others.as_deref());
            return columns.expand(ends, next, way_of(hop), enough, found);
        }
        batch.load(next, &mut self.row);
        let mut neighbors = self.spare_neighbors.pop().unwrap_or_default();
        self.find_neighbors(hop, seek, &mut neighbors)?;
        found.append(next, &neighbors);
        neighbors.clear();
        self.spare_neighbors.push(neighbors);
        Ok(next + 1)
    }

    /// Removes the relationships that their rows have used, unless [`Batch::expanded`] can tell by its columns.
    fn drop_taken(&mut self, hop: &Hop, batch: &Batch<'v>, found: &mut Expansion) -> Result<()> {
        if (hop.distinct_from.iter()).all(|it| batch.relationships(*it).is_some()) {
            return Ok(());
        }
        let (mut loaded, count) = (NO_HANDLE, found.nodes.len());
        found.remove(0, |origin, relationship| {
            if std::mem::replace(&mut loaded, origin) != origin {
                batch.load(origin as usize, &mut self.row);
            }
            self.is_taken(&hop.distinct_from, RelationshipId(widen(relationship)))
        });
        self.budget.work(count - found.nodes.len())
    }
}

impl Batch<'_> {
    /// Relationships that nothing reads get no column, which every later step would copy.
    pub(super) fn bind(
        &mut self,
        (hop, is_read): (&Hop, &[bool]),
        relationships: &[u32],
        nodes: &[u32],
    ) {
        if is_read[hop.slot] {
            (self.columns).push((hop.slot, Column::Relationships(relationships.to_vec())));
        }
        if let Target::Bind(slot) = hop.to {
            self.columns.push((slot, Column::Nodes(nodes.to_vec())));
        }
    }

    /// A row for each of these relationships that its origin has not used yet.
    pub(super) fn expanded(
        &self,
        (hop, is_read): (&Hop, &[bool]),
        found: &Expansion,
        rows: Range<usize>,
    ) -> Self {
        let [origins, relationships, nodes] =
            [&found.origins, &found.relationships, &found.nodes].map(|it| &it[rows.clone()]);
        let mut are_new = None;
        for used in hop
            .distinct_from
            .iter()
            .filter_map(|it| self.relationships(*it))
        {
            let flags = are_new.get_or_insert_with(|| vec![true; rows.len()]);
            for ((is_new, origin), relationship) in flags.iter_mut().zip(origins).zip(relationships)
            {
                *is_new &= used[*origin as usize] != *relationship;
            }
        }
        let kept = are_new.filter(|it| it.contains(&false)).map(|flags| {
            let kept = positions(flags.into_iter());
            [origins, relationships, nodes].map(|it| picked(it, &kept, NO_HANDLE))
        });
        let [origins, relationships, nodes] = (kept.as_ref())
            .map_or([origins, relationships, nodes], |it| {
                it.each_ref().map(|it| &it[..])
            });
        let mut batch = self.pick(origins);
        batch.bind((hop, is_read), relationships, nodes);
        batch
    }
}
