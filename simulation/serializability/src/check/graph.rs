//! Which transaction must precede which. A history is strictly serializable if this graph has no cycle.

use std::collections::VecDeque;
use std::fmt::Write as _;

use super::Violation;
use crate::model::{Outcome, Record};

/// Why one transaction precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dependency {
    /// The other appended after it.
    WriteWrite,
    /// The other saw its append.
    WriteRead,
    /// It did not see the other's append.
    ReadWrite,
    /// It was acknowledged before the other began.
    RealTime,
}

/// The first vertices are the transactions. The others are the times of replies, chained in order, so that real time
/// takes three edges for each transaction instead of one for each pair.
pub struct Graph<'a> {
    history: &'a [Record],
    edges: Vec<Vec<(Dependency, usize)>>,
}

impl<'a> Graph<'a> {
    pub fn in_real_time(history: &'a [Record]) -> Self {
        let reply = |(at, record): (usize, &Record)| match record.outcome {
            Outcome::Committed(time, _) => Some((time, at)),
            Outcome::Refused(_) | Outcome::Unknown => None,
        };
        let mut replies = Vec::from_iter(history.iter().enumerate().filter_map(reply));
        replies.sort_unstable();
        let edges = vec![Vec::new(); history.len() + replies.len()];
        let mut graph = Self { history, edges };
        for (vertex, (_, at)) in (history.len()..).zip(&replies) {
            graph.add(*at, Dependency::RealTime, vertex);
            if vertex > history.len() {
                graph.add(vertex - 1, Dependency::RealTime, vertex);
            }
        }
        for (at, record) in history.iter().enumerate() {
            let earlier = replies.partition_point(|(time, _)| *time < record.began);
            if let Some(last) = earlier.checked_sub(1) {
                graph.add(history.len() + last, Dependency::RealTime, at);
            }
        }
        graph
    }

    pub fn add(&mut self, earlier: usize, why: Dependency, later: usize) {
        if earlier != later {
            self.edges[earlier].push((why, later));
        }
    }

    /// One cycle, if there is any.
    pub fn cycle(&self) -> Option<Violation> {
        let cycle = self.shortest_cycle(self.transaction_on_cycle()?);
        let count = |why| cycle.iter().filter(|it| it.1 == why).count();
        let name = match (count(Dependency::ReadWrite), count(Dependency::RealTime)) {
            (0, _) => "circular dependency",
            (1, 0) => "read skew",
            (1, _) => "stale read or lost append",
            _ => "write skew",
        };
        let mut message = format!("{name}: ");
        for (at, why) in &cycle {
            let _written = write!(message, "T{} -{why:?}-> ", self.history[*at].began);
        }
        let _written = write!(message, "T{}", self.history[cycle.first()?.0].began);
        let records = cycle.iter().map(|it| it.0).collect();
        Some(Violation { message, records })
    }

    /// Depth first, until an edge leads back into the path.
    fn transaction_on_cycle(&self) -> Option<usize> {
        let mut unfollowed = Vec::from_iter(self.edges.iter().map(|it| it.iter()));
        let mut is_on_path = vec![false; self.edges.len()];
        for root in 0..self.history.len() {
            let mut path = vec![root];
            while let Some(&vertex) = path.last() {
                is_on_path[vertex] = true;
                match unfollowed[vertex].next() {
                    Some(&(_, next)) if is_on_path[next] => {
                        let mut cycle = path.into_iter().skip_while(|it| *it != next);
                        return cycle.find(|it| *it < self.history.len());
                    }
                    Some(&(_, next)) => path.push(next),
                    None => {
                        is_on_path[vertex] = false;
                        path.pop();
                    }
                }
            }
        }
        None
    }

    /// The fewest transactions that lead from `start` back to it, each with its edge to the next.
    fn shortest_cycle(&self, start: usize) -> Vec<(usize, Dependency)> {
        let is_transaction = |vertex| vertex < self.history.len();
        let (mut parents, mut queue) = (vec![None; self.edges.len()], VecDeque::from([start]));
        while let Some(vertex) = queue.pop_front().filter(|_| parents[start].is_none()) {
            for &(why, next) in &self.edges[vertex] {
                if parents[next].is_none() {
                    parents[next] = Some((vertex, why));
                    match is_transaction(next) {
                        true => queue.push_back(next),
                        false => queue.push_front(next),
                    }
                }
            }
        }
        let parent = |it: &(usize, Dependency)| parents[it.0].filter(|_| it.0 != start);
        let mut cycle = Vec::from_iter(std::iter::successors(parents[start], parent));
        cycle.retain(|it| is_transaction(it.0));
        cycle.reverse();
        cycle
    }
}
