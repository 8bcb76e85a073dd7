//! The nodes that come first by a property, for `ORDER BY … LIMIT`.
//!
//! The first statement that asks ranks the nodes of the base. That ranking outlasts writes, because later statements
//! take the changed nodes from the delta.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{ColumnView, JoinedColumns, Name};
use crate::checkpoint::scaled;
use crate::planted::Limit;
use crate::value::Cell;

/// The nodes in one ranking.
const RANKED_NODES_MAX: Limit = scaled(2_048, 16);
/// Bounds the memory of making a ranking.
const RANKED_VALUE_BYTES_MAX: usize = 1 << 10;
const RANKINGS_KEPT: usize = 64;
/// A changed node costs as much as scanning so many, if the sort has to ask again.
const SCANNED_PER_CHANGED: usize = 16;
const NODES_PER_CHECK: usize = 4_096;

/// The order of `ORDER BY`, which the executor defines. Rankings are shared, so there must be only one.
pub trait CellOrder {
    type Key;

    /// `None` if the cell does not hold its value.
    fn key(&self, cell: Cell<'_>) -> Option<Self::Key>;

    /// Ascending.
    fn compare(&self, a: &Self::Key, b: &Self::Key) -> Ordering;

    fn is_interrupted(&self) -> bool;
}

pub struct Ranking {
    /// The label, the key, and whether it descends.
    subject: (Name, Name, bool),
    /// No other node of the label comes before the last. `None` if the base lacks a value, or one is too long.
    nodes: Option<Arc<[u32]>>,
}

fn directed<O: CellOrder>(order: &O, descends: bool) -> impl Fn(&O::Key, &O::Key) -> Ordering {
    move |a, b| {
        if descends {
            order.compare(b, a)
        } else {
            order.compare(a, b)
        }
    }
}

impl ColumnView {
    fn stored_cell(&self, node: u32, key: Name) -> Cell<'_> {
        self.version.base.node_table.column(key).get(node)
    }

    fn ranking(&self, subject: (Name, Name, bool), order: &impl CellOrder) -> Option<Arc<[u32]>> {
        let kept = &self.version.summaries.rankings;
        if let Some(known) = kept.lock().iter().find(|it| it.subject == subject) {
            return known.nodes.clone();
        }
        let nodes = self.rank(subject, order);
        if !order.is_interrupted() {
            let mut kept = kept.lock();
            kept.truncate(RANKINGS_KEPT - 1);
            kept.insert(
                0,
                Ranking {
                    subject,
                    nodes: nodes.clone(),
                },
            );
        }
        nodes
    }

    fn rank<O: CellOrder>(
        &self,
        (label, key, descends): (Name, Name, bool),
        order: &O,
    ) -> Option<Arc<[u32]>> {
        let (compare, most) = (directed(order, descends), RANKED_NODES_MAX.get());
        let cut = |best: &mut Vec<(O::Key, u32)>| {
            best.sort_by(|a, b| compare(&a.0, &b.0));
            best.truncate(most);
        };
        let (mut best, mut is_cut) = (Vec::<(O::Key, u32)>::new(), false);
        for (at, &node) in self.version.members(label).stored.iter().enumerate() {
            if at % NODES_PER_CHECK == 0 && order.is_interrupted() {
                return None;
            }
            let value = match self.stored_cell(node, key) {
                Cell::Text(bytes) | Cell::Encoded(bytes) | Cell::Vector { bytes, .. }
                    if bytes.len() > RANKED_VALUE_BYTES_MAX =>
                {
                    return None;
                }
                cell => order.key(cell)?,
            };
            if !is_cut || compare(&value, &best[most - 1].0).is_lt() {
                best.push((value, node));
            }
            if best.len() == 2 * most {
                cut(&mut best);
                is_cut = true;
            }
        }
        cut(&mut best);
        Some(best.iter().map(|it| it.1).collect())
    }

    /// At least the changed nodes that have all of these labels.
    fn changed_candidates(&self, labels: &[Name]) -> impl Iterator<Item = u32> + use<'_> {
        let (changed, first_new) = (self.version.delta.nodes.keys(), self.new_vertices().start);
        changed
            .take_while(move |it| *it < first_new)
            .chain(self.new_candidates(labels))
    }

    pub(in crate::partition) fn is_changed(&self, node: u32) -> bool {
        self.version.delta.nodes.get(node).is_some()
    }
}

impl JoinedColumns {
    /// Some nodes with these labels, in the order of their hashes, that all come strictly before the others by this key.
    /// They are about `count`. `None` if the rankings do not tell.
    pub fn first_nodes<O: CellOrder>(
        &self,
        labels: &[Name],
        (key, descends): (&[Name], bool),
        count: usize,
        order: &O,
    ) -> Option<Vec<u32>> {
        if count >= RANKED_NODES_MAX.get() {
            return None;
        }
        let (compare, mut rankings, mut cutoffs) =
            (directed(order, descends), Vec::new(), Vec::new());
        for (part, view) in self.parts.iter().enumerate() {
            let labels = [self.names_of(part, labels), &[view.shown]].concat();
            let label = *labels
                .iter()
                .min_by_key(|it| view.version.members(**it).len())?;
            let changes_max = RANKED_NODES_MAX
                .get()
                .max(view.version.members(label).len() / SCANNED_PER_CHANGED);
            if view.changed_candidates(&labels).nth(changes_max).is_some() {
                return None;
            }
            let ranking = view.ranking((label, key[part], descends), order)?;
            cutoffs.extend(
                ranking
                    .get(count)
                    .and_then(|it| order.key(view.stored_cell(*it, key[part]))),
            );
            rankings.push((view, labels, ranking));
        }
        let (cutoff, mut found) = (cutoffs.into_iter().min_by(&compare)?, Vec::new());
        let passes = |cell| Some(compare(&order.key(cell)?, &cutoff).is_le());
        for (part, (view, labels, ranking)) in rankings.into_iter().enumerate() {
            let passed = ranking
                .partition_point(|it| passes(view.stored_cell(*it, key[part])) == Some(true));
            // Nodes beyond the ranking may tie with its last.
            if passed == RANKED_NODES_MAX.get() {
                return None;
            }
            let unchanged = ranking[..passed]
                .iter()
                .copied()
                .filter(|it| !view.is_changed(*it));
            for node in unchanged.chain(view.changed_candidates(&labels)) {
                if labels.iter().all(|it| view.has_label(node, *it))
                    && passes(view.node_cell(node, key[part]))?
                {
                    found.push((self.handle(part, node), ()));
                }
            }
        }
        Some(
            self.sorted(found.into_iter())
                .into_iter()
                .map(|it| it.1)
                .collect(),
        )
    }
}
