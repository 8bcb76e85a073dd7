//! The weight of an edge: sums of evidence, then one division.

use serde::{Deserialize, Serialize};

use super::decayed;
use crate::model::{Decay, Hlc, Unit};

/// The evidence of an edge without its parts: what a reader sees of it, and nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvidenceSums {
    /// Sum of weight x confidence, in multiples of 2^-32; never above `sum_c`.
    pub sum_wc: u128,
    pub sum_c: u128,
    /// Contributions counted, at least 1.
    pub count: u64,
    pub newest: Hlc,
}

impl EvidenceSums {
    /// Whether any number of contributions has these sums.
    #[must_use]
    pub fn is_possible(&self) -> bool {
        let most = u128::from(self.count) << 32;
        self.count > 0 && self.sum_wc <= self.sum_c && self.sum_c <= most
    }
}

/// The sums over what is visible of an edge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EdgeValue {
    pub sum_wc: u128,
    pub sum_c: u128,
    /// Timestamp of the newest live contribution.
    pub newest: Hlc,
    /// Contributions counted, folded ones included; each request once.
    pub contributions: u64,
    has_base: bool,
}

impl EdgeValue {
    /// Whether the edge is there at all. An edge whose evidence has weight 0 is.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.contributions > 0 || self.has_base
    }

    /// Weighted mean of the evidence, then decay by the age of the newest; both rounded down.
    /// 0 when the sum of confidences is 0.
    #[must_use]
    pub fn weight(&self, decay: &Decay, now_millis: u64) -> Unit {
        decayed(self.mean(), decay, now_millis, self.newest.millis())
    }

    fn mean(&self) -> Unit {
        // The usual weight needs no division of 128 bits.
        if self.sum_wc == self.sum_c && (1..1_u128 << 64).contains(&self.sum_c) {
            return Unit::ONE;
        }
        // Sums of at most 2^32 each stay far below 2^96, so the shift loses nothing.
        let bits = (self.sum_wc << 32).checked_div(self.sum_c).unwrap_or(0);
        u64::try_from(bits)
            .ok()
            .and_then(Unit::from_bits)
            .unwrap_or(Unit::ONE)
    }

    /// The sum of confidences in ones, for showing; nothing is computed from it.
    #[must_use]
    pub fn confidence(&self) -> f64 {
        self.sum_c as f64 / 4_294_967_296.0
    }

    /// Counts one contribution.
    #[inline]
    pub fn add(&mut self, wc: Unit, c: Unit, stamp: Hlc) {
        self.sum_wc = self.sum_wc.saturating_add(u128::from(wc.bits()));
        self.sum_c = self.sum_c.saturating_add(u128::from(c.bits()));
        self.newest = self.newest.max(stamp);
        self.contributions = self.contributions.saturating_add(1);
    }

    pub fn of_sums(sums: &EvidenceSums) -> Self {
        Self {
            sum_wc: sums.sum_wc,
            sum_c: sums.sum_c,
            newest: sums.newest,
            contributions: sums.count,
            has_base: true,
        }
    }

    /// `None` for an edge that is not there.
    pub fn sums(&self) -> Option<EvidenceSums> {
        (self.contributions > 0).then_some(EvidenceSums {
            sum_wc: self.sum_wc,
            sum_c: self.sum_c,
            count: self.contributions,
            newest: self.newest,
        })
    }
}
