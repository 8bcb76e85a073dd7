//! Recall under `dot` when the vectors have unequal lengths.

use super::*;

const QUERIES: usize = 50;

struct Data {
    dimension: u32,
    signed: bool,
    /// Standard deviation of the logarithm of the lengths.
    sigma: f32,
}

fn normal(random: &mut StdRng) -> f32 {
    (0..12).map(|_| random.random::<f32>()).sum::<f32>() - 6.0
}

impl Data {
    fn vector(&self, random: &mut StdRng) -> Vec<f32> {
        let mut vector: Vec<f32> = (0..self.dimension).map(|_| normal(random)).collect();
        assert!(normalise(&mut vector));
        let length = (self.sigma * normal(random)).exp();
        let scaled = |value: &f32| if self.signed { *value } else { value.abs() } * length;
        vector.iter().map(scaled).collect()
    }

    fn index(&self, parameters: IndexParameters) -> Partition {
        let mut partition =
            Partition::new(IndexShape::new(parameters, self.dimension, Metric::Dot));
        for command in log_of(1, 3_000, 0, &|random| self.vector(random)) {
            partition.apply(&command);
        }
        partition.work();
        partition
    }

    /// At the default effort; `sign` turns the queries around.
    fn recall(&self, partition: &Partition, limit: usize, sign: f32) -> f64 {
        let mut random = StdRng::seed_from_u64(2);
        let mut found = 0;
        for _ in 0..QUERIES {
            let query: Vec<f32> = self.vector(&mut random).iter().map(|x| x * sign).collect();
            let worst = partition.index.scan(&query, limit, &everything)[limit - 1].distance;
            let hits = (partition.index).search(&query, limit, DEFAULT_EFFORT, &everything);
            found += hits.iter().filter(|hit| hit.distance <= worst).count();
        }
        found as f64 / (QUERIES * limit) as f64
    }
}

fn newest() -> IndexParameters {
    IndexParameters::new(5).with_algorithm_for(Metric::Dot)
}

#[test]
fn unequal_lengths_are_recalled() {
    for (dimension, sigma) in [(8, 0.5), (8, 1.5), (48, 1.0)] {
        for signed in [false, true] {
            let data = Data {
                dimension,
                signed,
                sigma,
            };
            let partition = data.index(newest());
            for (limit, sign) in [(10, 1.0), (100, 1.0), (100, -1.0)] {
                let recall = data.recall(&partition, limit, sign);
                assert!(
                    recall >= 0.95,
                    "recall@{limit} {recall}: dimension {dimension}, sigma {sigma}, signed {signed}, sign {sign}"
                );
            }
        }
    }
}

#[test]
fn the_angle_rule_is_what_recalls_them() {
    let data = Data {
        dimension: 8,
        signed: false,
        sigma: 1.0,
    };
    let recall = |parameters| data.recall(&data.index(parameters), 100, 1.0);
    let coded = IndexParameters {
        quantization: Quantization::Int8,
        ..newest()
    };
    let recalls = [IndexParameters::new(5), newest(), coded].map(recall);
    println!("recall@100 of algorithm 1, 2, and 2 with int8: {recalls:?}");
    assert!(recalls[0] < 0.9 && recalls[1] >= 0.95 && recalls[2] >= 0.95);
}
