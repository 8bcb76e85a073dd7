//! Tasks that get no turn while the rest of their node runs. That keeps a protocol at one of its steps.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use engram_cluster::seams::BoxFuture;
use parking_lot::Mutex;

use super::World;
use crate::plan::Host;

/// The kinds of task that can be stalled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    Commit,
    Resolve,
    Recovery,
    SharedIds,
}

/// The stalled kinds of one node, each with the tasks that are due. It outlasts the node's processes.
#[derive(Clone, Default)]
pub struct Stalls(Arc<Mutex<BTreeMap<Task, Vec<Waker>>>>);

impl Stalls {
    pub fn wrap(&self, name: &str, mut future: BoxFuture<()>) -> BoxFuture<()> {
        let task = match name {
            "transaction-commit" => Task::Commit,
            "transaction-resolve" => Task::Resolve,
            "transaction-recovery" => Task::Recovery,
            "shared-ids" => Task::SharedIds,
            _ => return future,
        };
        let stalls = self.clone();
        Box::pin(poll_fn(move |context| {
            if let Some(due) = stalls.0.lock().get_mut(&task) {
                due.push(context.waker().clone());
                return Poll::Pending;
            }
            future.as_mut().poll(context)
        }))
    }
}

impl World {
    pub fn stall(&self, host: Host, task: Task) {
        self.nodes[host.0].stalls.0.lock().entry(task).or_default();
    }

    pub fn end_stall(&self, host: Host, task: Task) {
        let due = self.nodes[host.0].stalls.0.lock().remove(&task);
        due.into_iter().flatten().for_each(Waker::wake);
    }
}
