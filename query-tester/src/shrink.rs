//! Makes a failing case smaller for as long as it fails in the same way, and describes it.

use std::fmt::Write as _;

use crate::cluster::Cluster;
use crate::graph::Graph;
use crate::print::{self, Statement};
use crate::reduce::reduced;
use crate::session::{Failure, Session, Setup, Step};

/// Each load of a graph creates two spaces.
const LOADS_MAX: usize = 100;

/// The last step fails. Without steps, loading the graph does.
#[derive(Clone)]
pub struct Case {
    pub setup: Setup,
    pub graph: Graph,
    pub steps: Vec<Step>,
}

struct Shrinker<'c> {
    cluster: &'c Cluster,
    case: Case,
    failure: Failure,
    loads: usize,
}

/// `reached` is the graph on which the last step has failed.
pub fn report(cluster: &Cluster, case: Case, reached: Graph, failure: Failure) -> String {
    println!("shrinking a failure: {}", failure.kind);
    let mut shrinker = Shrinker {
        cluster,
        case,
        failure,
        loads: 0,
    };
    // Each attempt would take the whole deadline.
    if shrinker.failure.kind.contains("TIMEOUT") {
        return shrinker.describe();
    }
    shrinker.attempt(|case| {
        case.graph = reached;
        case.steps.drain(..case.steps.len().saturating_sub(1));
    });
    shrinker.shrink_history();
    shrinker.shrink_query();
    shrinker.attempt(|it| it.setup.declares_indexes = false);
    shrinker.attempt(|it| it.setup.is_scoped = false);
    shrinker.shrink_graph();
    shrinker.shrink_query();
    shrinker.describe()
}

impl<'c> Shrinker<'c> {
    /// Plays all steps but the last.
    fn prepare(&mut self, case: &Case) -> Result<Session<'c>, Failure> {
        self.loads += 1;
        let mut session = Session::open(self.cluster, case.setup, &case.graph)?;
        let earlier = &case.steps[..case.steps.len().saturating_sub(1)];
        earlier
            .iter()
            .try_for_each(|it| session.play(it))
            .map(|()| session)
    }

    /// Keeps the case if its outcome is the known failure.
    fn judge(&mut self, case: Case, outcome: Result<(), Failure>) -> bool {
        let failure = outcome.err().filter(|it| it.kind == self.failure.kind);
        failure
            .map(|it| (self.case, self.failure) = (case, it))
            .is_some()
    }

    fn attempt(&mut self, change: impl FnOnce(&mut Case)) -> bool {
        let mut case = self.case.clone();
        change(&mut case);
        self.loads < LOADS_MAX && {
            let last =
                |mut session: Session<'_>| case.steps.last().map_or(Ok(()), |it| session.play(it));
            let outcome = self.prepare(&case).and_then(last);
            self.judge(case, outcome)
        }
    }

    fn shrink_history(&mut self) {
        for at in (0..self.case.steps.len().saturating_sub(1)).rev() {
            self.attempt(|it| drop(it.steps.remove(at)));
        }
    }

    fn shrink_query(&mut self) {
        let case = self.case.clone();
        let (Some(last), Ok(mut session)) = (case.steps.len().checked_sub(1), self.prepare(&case))
        else {
            return;
        };
        let (mut change, mut has_shrunk) = (0, false);
        loop {
            let Some(step) = smaller_step(&self.case.steps[last], change) else {
                match std::mem::take(&mut has_shrunk) {
                    true => change = 0,
                    false => return,
                }
                continue;
            };
            let is_kept = match step.query.writes() {
                true => {
                    crate::evaluate::evaluate(&step.query, &session.graph).is_ok()
                        && self.attempt(|it| it.steps[last] = step)
                }
                // A read needs no new spaces.
                false => {
                    let (outcome, mut case) = (session.play(&step), self.case.clone());
                    case.steps[last] = step;
                    self.judge(case, outcome)
                }
            };
            (change, has_shrunk) = (change + usize::from(!is_kept), has_shrunk || is_kept);
        }
    }

    fn shrink_graph(&mut self) {
        self.remove_runs(|it| it.nodes.len(), Graph::delete_node);
        self.remove_runs(
            |it| it.relationships.len(),
            |it, at| it.relationships[at].is_deleted = true,
        );
        let nodes = self.case.graph.nodes.iter().map(|it| &it.properties);
        let all = nodes.chain(
            self.case
                .graph
                .relationships
                .iter()
                .map(|it| &it.properties),
        );
        let keys = std::collections::BTreeSet::from_iter(all.flat_map(|it| it.keys().copied()));
        for key in keys {
            self.attempt(|Case { graph, .. }| {
                let nodes = graph.nodes.iter_mut().map(|it| &mut it.properties);
                for properties in
                    nodes.chain(graph.relationships.iter_mut().map(|it| &mut it.properties))
                {
                    properties.remove(key);
                }
            });
        }
        self.attempt(|it| it.graph.nodes.iter_mut().for_each(|it| it.labels.clear()));
    }

    /// Tries to delete each half of the nodes or relationships, then each quarter, and so on.
    fn remove_runs(&mut self, count: fn(&Graph) -> usize, delete: fn(&mut Graph, usize)) {
        let mut run = count(&self.case.graph);
        while run > 0 {
            let mut start = 0;
            while start < count(&self.case.graph) {
                let is_removed = self.attempt(|Case { graph, .. }| {
                    (start..count(graph).min(start + run)).for_each(|at| delete(graph, at));
                    graph.compact();
                });
                start += if is_removed { 0 } else { run };
            }
            run /= 2;
        }
    }

    fn describe(&self) -> String {
        let (case, failure) = (&self.case, &self.failure);
        let mut text = format!(
            "{}\n{:?}\n{};\n",
            failure.kind,
            case.setup,
            print::creation(&case.graph)
        );
        for (layout, rewrites, query) in (case.steps.iter())
            .flat_map(|step| step.sends.iter().map(|it| (it.0, &it.1, &step.query)))
        {
            let Statement {
                text: statement,
                parameters,
            } = print::statement(query, rewrites, &case.graph);
            let parameters = serde_json::Value::Object(parameters);
            let _written = writeln!(text, "// {layout:?}, {parameters}\n{statement};");
        }
        text + &failure.details
    }
}

/// As [`reduced`]. The first changes leave out a way of sending it, or a rewrite.
fn smaller_step(step: &Step, change: usize) -> Option<Step> {
    let mut smaller = step.clone();
    let can_drop = step.sends.len() > 1 && !step.query.writes();
    let sends = (0..step.sends.len())
        .filter(|_| can_drop)
        .map(|send| (send, None));
    let rewrites = (step.sends.iter().enumerate())
        .flat_map(|(send, it)| (0..it.1.len()).map(move |at| (send, Some(at))));
    let changes = Vec::from_iter(sends.chain(rewrites));
    match changes.get(change) {
        Some(&(send, None)) => drop(smaller.sends.remove(send)),
        Some(&(send, Some(at))) => _ = smaller.sends[send].1.remove(at),
        None => smaller.query = reduced(&step.query, change - changes.len())?,
    }
    Some(smaller)
}
