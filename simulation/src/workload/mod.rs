//! What clients do: one file per workload. Each works on a space of its own name, concurrently with
//! all others, through the product's own client library; all it learns goes into the
//! [`crate::history::History`].
//!
//! A workload does not judge: it asks, pauses, and asks again, whatever the answer, and never waits
//! for the cluster to be well. What it may not do is make its answers impossible to judge: values
//! are unique, and contributions to an edge can be told apart.

mod actor;
pub mod audit;
mod backup;
mod counter;
mod edges;
mod edits;
mod history;
pub(crate) mod load;
mod prepare;
mod recall;
mod register;
mod set;
mod spaces;
mod spread;
mod sync;
mod text;
mod trappings;
mod walk;

use actor::ONE;
pub use actor::{Actor, Remember, Shared, Shelf};
pub use history::CLIENTS as HISTORY_CLIENTS;
pub use prepare::{prepare, request_of};
pub use sync::CLIENTS as SYNC_CLIENTS;
pub use text::EMBEDDED_DIMENSION;
pub use trappings::passes;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::plan::{SpacePlan, WorkloadKind};

/// What one client of a workload is told.
#[derive(Clone, Debug)]
pub struct Task {
    pub kind: WorkloadKind,
    pub space: SpacePlan,
    pub operations: u32,
    /// Among the clients of the workload, from 0.
    pub place: u32,
    /// Of a hundred changes of edges, so many are asked of one replica alone.
    pub local_percent: u32,
}

/// Runs one client of a workload to its end, or until it is told to stop.
pub async fn run(mut actor: Actor, task: Task, stop: Arc<AtomicBool>) {
    let mut operator = backup::Operator::default();
    let mut batch = edits::Batch::default();
    let mut progress = history::Progress::default();
    let mut device = sync::Progress::default();
    let began = actor.clock.now();
    for turn in 0..task.operations {
        actor.pause_until_about(began + actor.every * turn).await;
        if stop.load(Ordering::Relaxed) {
            return;
        }
        match task.kind {
            WorkloadKind::Register => register::turn(&mut actor, &task).await,
            WorkloadKind::Set => set::turn(&mut actor, &task, turn).await,
            WorkloadKind::Counter => counter::turn(&mut actor, &task, turn).await,
            WorkloadKind::Edges => edges::turn(&mut actor, &task).await,
            WorkloadKind::Recall => recall::turn(&mut actor, &task, turn).await,
            WorkloadKind::Spread => spread::turn(&mut actor, &task, turn).await,
            WorkloadKind::Spaces => spaces::turn(&mut actor, &task, turn).await,
            WorkloadKind::Backup => backup::turn(&mut actor, &mut operator, &task, turn).await,
            WorkloadKind::Walk => walk::turn(&mut actor, &task).await,
            WorkloadKind::Edits => edits::turn(&mut actor, &mut batch, &task).await,
            WorkloadKind::Text => text::turn(&mut actor, &task, turn).await,
            WorkloadKind::History => history::turn(&mut actor, &mut progress, &task, turn).await,
            WorkloadKind::Sync => Box::pin(sync::turn(&mut actor, &mut device, &task, turn)).await,
            WorkloadKind::Load => load::turn(&mut actor, &task, turn).await,
        }
    }
}
