//! How the evidence of an association is merged.

use crate::edges::EvidenceSums;

/// What one side did to an association that the other side has not seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OwnEvidence {
    /// It removed all the evidence that it had seen.
    pub is_reset: bool,
    /// What it added since.
    pub added: Option<EvidenceSums>,
}

impl OwnEvidence {
    /// Takes in the side's next change.
    pub fn note(
        &mut self,
        before: Option<EvidenceSums>,
        after: Option<EvidenceSums>,
        is_reset: bool,
    ) {
        let added = match (before, after) {
            (None, after) => after,
            (Some(before), Some(after)) if before == after => None,
            (Some(before), after) => after.and_then(|after| after.without(&before)),
        };
        if is_reset || added.is_none() && before != after {
            *self = Self {
                is_reset: true,
                added: after,
            };
        } else {
            self.added = Self::sum(self.added, added);
        }
    }

    pub fn sum(one: Option<EvidenceSums>, other: Option<EvidenceSums>) -> Option<EvidenceSums> {
        let (Some(one), Some(other)) = (one, other) else {
            return one.or(other);
        };
        Some(EvidenceSums {
            sum_wc: one.sum_wc.saturating_add(other.sum_wc),
            sum_c: one.sum_c.saturating_add(other.sum_c),
            count: one.count.saturating_add(other.count),
            newest: one.newest.max(other.newest),
        })
    }
}

impl EvidenceSums {
    /// `None` unless these sums are `part` and at least one more observation.
    pub fn without(&self, part: &Self) -> Option<Self> {
        let rest = Self {
            sum_wc: self.sum_wc.checked_sub(part.sum_wc)?,
            sum_c: self.sum_c.checked_sub(part.sum_c)?,
            count: self.count.checked_sub(part.count)?,
            newest: self.newest,
        };
        rest.is_possible().then_some(rest)
    }
}
