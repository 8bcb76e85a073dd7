//! Background verification (ADR 0030). Each node checks its own replicas, and rebuilds no other.
//!
//! [`scrubber`] reads records and links at a bounded rate. [`comparer`] collects the digests and
//! scrub results of a group's replicas, and acts on what the pure [`decision`] makes of them.

mod comparer;
mod decision;
mod scrubber;

use std::sync::Arc;

use engram_cluster::config::Config;
use engram_cluster::consensus::Consensus;
use engram_cluster::replica::Replicas;

use super::AdminRoom;

/// Starts both jobs. They end when the node takes no new calls.
pub fn start(services: &AdminRoom, consensus: Consensus, replicas: Arc<Replicas>, config: &Config) {
    metrics::gauge!("engram_verification_alarms").set(0);
    let scrubber = scrubber::Scrubber {
        job: services.base.job("scrubber"),
        seams: services.base.seams().clone(),
        replicas: Arc::clone(&replicas),
        config: config.verification,
        // A rebuild waits for these scrubs, and then reads as much at this rate.
        requested_bytes_per_second: (config.snapshot_bytes_per_second)
            .max(config.verification.scrub_bytes_per_second),
    };
    scrubber.job.clone().spawn(Box::pin(scrubber.run()));
    if let Some(interval) = config.verification.interval {
        let comparer = comparer::Comparer {
            services: services.clone(),
            consensus,
            replicas,
            interval,
        };
        comparer.start();
    }
}
