//! The result of a benchmark, as a table and as JSON.

use std::time::Duration;

use engram_bench::drive::Measurement;
use engram_bench::tally::Tally;
use engram_client::types as v1;
use serde_json::{Map, Value, json};

use super::BenchArgs;
use crate::terminal::failure::Exit;
use crate::terminal::output::{brief, space_json, table};
use crate::terminal::progress::{counted, thousands};

const QUANTILES: [(&str, f64); 5] = [
    ("p50", 0.5),
    ("p90", 0.9),
    ("p99", 0.99),
    ("p99.9", 0.999),
    ("max", 1.0),
];

pub struct Report<'a> {
    pub args: &'a BenchArgs,
    pub space: v1::Space,
    /// Of the space after the load.
    pub loaded: v1::DescribeSpaceResponse,
    pub load_time: Duration,
    /// From the end of the load.
    pub index_time: Duration,
    pub connections: usize,
    pub measurement: Measurement,
}

impl Report<'_> {
    pub fn exit(&self) -> Exit {
        let measurement = &self.measurement;
        Exit::answer(measurement.total.failed() == 0 && measurement.reached_target() != Some(false))
    }

    pub fn json(&self) -> Value {
        let (args, measurement) = (self.args, &self.measurement);
        let weights = args.mix.weights().iter();
        let mix: Map<String, Value> = weights
            .map(|(operation, weight)| (operation.name().to_owned(), json!(weight)))
            .collect();
        let tallies = measurement.operations.iter();
        let operations: Map<String, Value> = tallies
            .map(|(operation, tally)| (operation.name().to_owned(), self.tally_json(tally)))
            .collect();
        json!({
            "space": space_json(&self.space),
            "kept": args.keep,
            "load": {
                "seed": args.seed,
                "memories": self.loaded.memories,
                "edges": self.loaded.edges,
                "content_bytes": args.content_bytes,
                "index_bytes": self.loaded.index_bytes,
                "load_seconds": self.load_time.as_secs_f64(),
                "index_seconds": self.index_time.as_secs_f64(),
            },
            "run": {
                "mix": mix,
                "hops": args.hops,
                "stale": args.stale,
                "clients": args.clients(),
                "connections": self.connections,
                "warm_up_seconds": args.warm_up.as_secs_f64(),
                "seconds": measurement.elapsed.as_secs_f64(),
                "target_rate": args.rate,
                "target_reached": measurement.reached_target(),
                "unsent": measurement.unsent(),
            },
            "operations": operations,
            "total": self.tally_json(&measurement.total),
        })
    }

    fn tally_json(&self, tally: &Tally) -> Value {
        let latency: Map<String, Value> = QUANTILES
            .iter()
            .map(|(name, quantile)| (name.replace('.', "_"), json!(tally.millis_at(*quantile))))
            .collect();
        let errors = tally.errors.iter().map(|(code, errors)| {
            json!({ "code": code, "count": errors.count, "first_message": errors.first_message })
        });
        json!({
            "succeeded": tally.succeeded(),
            "failed": tally.failed(),
            "rate": self.measurement.rate(tally),
            "latency_millis": latency,
            "errors": errors.collect::<Vec<_>>(),
        })
    }

    pub fn text(&self) -> String {
        let mut parts = vec![self.setup(), self.latencies()];
        if self.measurement.total.failed() > 0 {
            parts.push(self.errors());
        }
        parts.extend(self.shortfall());
        parts.join("\n\n")
    }

    fn setup(&self) -> String {
        let (args, space) = (self.args, &self.space);
        let pace = match args.rate {
            Some(rate) => format!("open loop at {}/s with up to", thousands(rate)),
            None => "closed loop with".to_owned(),
        };
        format!(
            "{} memories of dimension {}, {} associations, {} x {}\n\
             loaded in {:.1} s and indexed {:.1} s later; index: {:.1} MiB of memory on all replicas\n\
             {pace} {} clients for {:.1} s; latencies of successes in ms",
            thousands(self.loaded.memories),
            space.dimension,
            thousands(self.loaded.edges),
            counted(space.partitions.into(), "partition", "partitions"),
            counted(space.replicas.into(), "replica", "replicas"),
            self.load_time.as_secs_f64(),
            self.index_time.as_secs_f64(),
            self.loaded.index_bytes as f64 / f64::from(1 << 20),
            args.clients(),
            self.measurement.elapsed.as_secs_f64(),
        )
    }

    fn latencies(&self) -> String {
        let measurement = &self.measurement;
        let row = |name: &str, tally: &Tally| {
            let mut row = vec![
                name.to_owned(),
                thousands(tally.succeeded()),
                thousands(tally.failed()),
                format!("{:.1}", measurement.rate(tally)),
            ];
            row.extend(
                QUANTILES.map(|(_, quantile)| match tally.millis_at(quantile) {
                    Some(millis) => format!("{millis:.2}"),
                    None => "-".to_owned(),
                }),
            );
            row
        };
        let quantiles = QUANTILES.map(|(name, _)| format!(">{}", name.to_uppercase()));
        let mut headings = vec!["OPERATION", ">SUCCEEDED", ">FAILED", ">PER SECOND"];
        headings.extend(quantiles.iter().map(String::as_str));
        let tallies = measurement.operations.iter();
        let rows = tallies.map(|(operation, tally)| row(operation.name(), tally));
        table(&headings, rows.chain([row("total", &measurement.total)]))
    }

    fn errors(&self) -> String {
        let mut rows = Vec::new();
        for (operation, tally) in &self.measurement.operations {
            for (code, errors) in &tally.errors {
                rows.push(vec![
                    operation.name().to_owned(),
                    code.clone(),
                    thousands(errors.count),
                    brief(&errors.first_message),
                ]);
            }
        }
        table(&["OPERATION", "ERROR", ">COUNT", "FIRST MESSAGE"], rows)
    }

    fn shortfall(&self) -> Option<String> {
        let measurement = &self.measurement;
        if measurement.reached_target()? {
            return None;
        }
        let mut text = format!(
            "the target of {}/s was not reached: {:.1}/s succeeded",
            thousands(self.args.rate?),
            measurement.rate(&measurement.total)
        );
        if measurement.unsent() > 0 {
            text += &format!(
                "\n{} operations were never sent, so the percentiles understate the delay",
                thousands(measurement.unsent())
            );
        }
        Some(text + "\n  try: a lower --rate, or more --clients if the nodes were not busy")
    }
}
