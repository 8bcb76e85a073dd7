//! A read of the best results asks each partition for its likely share, and again if that was too little.

/// The mean of a Poisson count and three of its deviations. Ids are hashed, so the best results fall evenly.
pub fn share_of(limit: u32, partitions: usize) -> u32 {
    let mean = f64::from(limit) / partitions as f64;
    limit.min((mean + 3.0 * mean.sqrt()).ceil() as u32 + 1)
}

/// The partitions that may hold more of the best `limit`. Each has given ranks in one list or several; less is better.
pub fn unfinished(ranks: &[Vec<Vec<f64>>], share: u32, limit: u32) -> Vec<usize> {
    let cutoff = |list: usize| {
        let mut all = Vec::from_iter(ranks.iter().flat_map(|it| &it[list]).copied());
        all.sort_unstable_by(f64::total_cmp);
        all.get(limit as usize - 1)
            .copied()
            .unwrap_or(f64::INFINITY)
    };
    let cutoffs = Vec::from_iter((0..ranks.first().map_or(0, Vec::len)).map(cutoff));
    // A tie counts, since ids decide it.
    let may_have_more = |(list, cutoff): (&Vec<f64>, &f64)| {
        list.len() >= share as usize && list.iter().all(|rank| rank <= cutoff)
    };
    (0..ranks.len())
        .filter(|at| ranks[*at].iter().zip(&cutoffs).any(may_have_more))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_partition_whose_last_result_qualifies_is_asked_again() {
        let ask = |lists: [&[f64]; 3]| unfinished(&lists.map(|it| vec![it.to_vec()]), 2, 3);
        assert!(ask([&[1.0, 7.0], &[2.0, 8.0], &[3.0, 9.0]]).is_empty());
        assert_eq!(ask([&[5.0, 7.0], &[1.0, 2.0], &[3.0]]), [1]);
        assert_eq!(ask([&[1.0, 1.0], &[1.0, 1.0], &[]]), [0, 1]);
        assert_eq!(ask([&[], &[], &[1.0, 2.0]]), [2]);
        assert_eq!([1, 9].map(|it| share_of(100, it)), [100, 23]);
    }
}
