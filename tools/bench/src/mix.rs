//! The operations of a benchmark, and their weights.

use rand::RngExt;

use super::limits::BENCH_WEIGHT_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Write,
    Get,
    Recall,
    FilteredRecall,
    Spread,
    Search,
}

impl Operation {
    const ALL: [Self; 6] = [
        Self::Write,
        Self::Get,
        Self::Recall,
        Self::FilteredRecall,
        Self::Spread,
        Self::Search,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Write => "write",
            Self::Get => "get",
            Self::Recall => "recall",
            Self::FilteredRecall => "filtered-recall",
            Self::Spread => "spread",
            Self::Search => "search",
        }
    }
}

/// At least one operation; each occurs once and has a positive weight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mix(Vec<(Operation, u32)>);

impl Mix {
    /// Parses `NAME[=WEIGHT],...`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut weights: Vec<(Operation, u32)> = Vec::new();
        for part in text.split(',') {
            let (name, weight) = part.split_once('=').unwrap_or((part, "1"));
            let Some(operation) = Operation::ALL
                .into_iter()
                .find(|it| it.name() == name.trim())
            else {
                let known = Operation::ALL.map(Operation::name).join(", ");
                return Err(format!("{name:?} is not an operation; choose from {known}"));
            };
            let name = operation.name();
            let weight = weight.trim().parse::<u32>().ok();
            let Some(weight) = weight.filter(|weight| *weight <= BENCH_WEIGHT_MAX) else {
                return Err(format!(
                    "the weight of {name} must be a whole number from 0 to {BENCH_WEIGHT_MAX}"
                ));
            };
            if weights.iter().any(|(listed, _)| *listed == operation) {
                return Err(format!("{name} is listed twice"));
            }
            weights.push((operation, weight));
        }
        weights.retain(|(_, weight)| *weight > 0);
        weights.sort_unstable();
        match weights.is_empty() {
            true => Err("at least one weight must be above 0".to_owned()),
            false => Ok(Self(weights)),
        }
    }

    pub fn weights(&self) -> &[(Operation, u32)] {
        &self.0
    }

    pub fn has(&self, operation: Operation) -> bool {
        self.0.iter().any(|(listed, _)| *listed == operation)
    }

    pub fn pick(&self, random: &mut impl RngExt) -> Operation {
        let total: u32 = self.0.iter().map(|(_, weight)| weight).sum();
        let (mut point, mut index) = (random.random_range(0..total), 0);
        while point >= self.0[index].1 {
            point -= self.0[index].1;
            index += 1;
        }
        self.0[index].0
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::Xoshiro256PlusPlus;

    use super::*;

    #[test]
    fn operations_are_picked_by_weight() {
        let mix = Mix::parse("filtered-recall=3, write,get=0").unwrap();
        let expected = [(Operation::Write, 1), (Operation::FilteredRecall, 3)];
        assert_eq!(mix.weights(), expected);
        let mut random = Xoshiro256PlusPlus::seed_from_u64(1);
        let writes = (0..4_000).filter(|_| mix.pick(&mut random) == Operation::Write);
        assert!((880..1_120).contains(&writes.count()));
    }

    #[test]
    fn a_bad_mix_is_explained() {
        for (text, reason) in [
            ("", "not an operation"),
            ("put=1", "choose from write, get"),
            ("get=-1", "whole number"),
            ("get=1000001", "whole number"),
            ("get,get=2", "twice"),
            ("get=0", "above 0"),
        ] {
            let error = Mix::parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
