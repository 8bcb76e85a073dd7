//! The slots that an operator hands to later ones. Only a statement that gathers rows asks, so they are found lazily.

use super::Program;
use super::expression::Slot;
use super::operator::{Op, Operator};
use super::walk::{Use, walk};

impl Program {
    /// By slot: how often the statement reads it.
    pub(super) fn read_counts(&self) -> &[usize] {
        self.read_counts.get_or_init(|| {
            let mut counts = vec![0; self.is_read.len()];
            walk(&self.plan, &mut |it| {
                if let Use::Read(slot) = it {
                    counts[slot] += 1;
                }
            });
            let origins = self.csv_origins.iter().flat_map(|it| [it.file, it.line]);
            (origins.chain(self.columns.iter().map(|it| it.1))).for_each(|it| counts[it] += 1);
            counts
        })
    }

    /// The slots that may differ between the rows that an operator makes of one.
    pub fn outputs<'p>(&self, operator: &'p Operator) -> &'p [Slot] {
        operator.outputs.get_or_init(|| match &operator.op {
            Op::Sort(sort) => sort.saved.clone(),
            Op::Aggregate(it) => {
                let keys = it.keys.iter().map(|it| it.0);
                keys.chain(it.calls.iter().map(|it| it.slot)).collect()
            }
            Op::Count(it) => (it.keys.iter().map(|it| it.0).chain(it.slots.clone())).collect(),
            _ => self.read_later(operator),
        })
    }

    fn read_later(&self, operator: &Operator) -> Vec<Slot> {
        let (mut written, mut read) = (Vec::new(), Vec::new());
        walk(std::slice::from_ref(operator), &mut |it| match it {
            Use::Write(slot) => written.push(slot),
            Use::Read(slot) => read.push(slot),
            Use::Expr(_) | Use::Plan(_) => {}
        });
        written.sort_unstable();
        written.dedup();
        read.sort_unstable();
        let before = |slot: Slot| read.partition_point(|it| *it < slot);
        written.retain(|it| self.read_counts()[*it] > before(it + 1) - before(*it));
        written
    }
}
