//! The first start of initial members: the real protocol, with messages that are lost, late or sent to the wrong
//! node, and nodes that crash or lose their data directories.
//!
//! What must hold: at most one cluster is founded, so at most one ever accepts a write. One directory is
//! spared at any time, since nothing can remember a cluster without one; which one changes among the members
//! of the cluster. Once the faults end, all nodes are in the cluster, unless the first one lost its directory.

use engram_cluster::bootstrap::protocol::{Answer, Candidate, Canvass, Founder, Identity, Step};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// Events of one first start, with faults and then without.
const EVENTS: usize = 400;
const CALM_EVENTS: usize = 2_000;
/// First starts in one run.
const STARTS: usize = 50;

/// What happened in a run.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub violations: Vec<String>,
    pub founded: usize,
    /// Founders that lost their directory before any other node had joined.
    pub lone_founders_wiped: usize,
    /// Rounds in which a pledge to a lost founder stopped a new one.
    pub stopped_by_pledges: usize,
}

#[derive(Default)]
struct Node {
    identity: Identity,
    pledge: Option<Identity>,
    /// A cluster is known by its founder's identity.
    cluster: Option<Identity>,
    /// `None` while the node is down.
    process: Option<Candidate>,
}

/// The founder's current round.
struct Round {
    founder: Founder,
    number: usize,
    answers: Vec<Option<Answer>>,
}

enum Message {
    Canvass(usize, usize, Canvass),
    Answer(usize, usize, Answer),
    /// A member has registered this directory of this node.
    Admitted(usize, Identity, Identity),
}

struct World<'a> {
    rng: &'a mut StdRng,
    report: &'a mut Report,
    nodes: Vec<Node>,
    round: Option<Round>,
    rounds: usize,
    messages: Vec<Message>,
    spared: usize,
    first_was_wiped: bool,
    clusters: usize,
}

#[must_use]
pub fn run(seed: u64) -> Report {
    let (mut rng, mut report) = (StdRng::seed_from_u64(seed), Report::default());
    for _ in 0..STARTS {
        let count: usize = rng.random_range(2..=5);
        let spared = rng.random_range(0..count);
        let node = |_| Node {
            identity: rng.random(),
            ..Node::default()
        };
        let nodes = (0..count).map(node).collect();
        let world = World {
            rng: &mut rng,
            report: &mut report,
            nodes,
            round: None,
            rounds: 0,
            messages: Vec::new(),
            spared,
            first_was_wiped: false,
            clusters: 0,
        };
        world.run();
    }
    report
}

impl World<'_> {
    fn run(mut self) {
        // Slow joins keep the founder alone for long.
        let (faults, joins): (f64, f64) = (
            self.rng.random_range(0.02..0.3),
            self.rng.random_range(0.0..0.1),
        );
        for _ in 0..EVENTS {
            if self.rng.random_bool(faults) {
                self.fault();
            } else {
                self.progress(joins);
            }
        }
        for _ in 0..CALM_EVENTS {
            self.progress(0.2);
        }
        self.report.founded += self.clusters;
        if self.clusters > 1 {
            let what = format!("{} clusters were founded", self.clusters);
            self.report.violations.push(what);
        }
        if !self.first_was_wiped && self.nodes.iter().any(|node| node.cluster.is_none()) {
            let what = "a node is in no cluster after the faults have ended";
            self.report.violations.push(what.to_owned());
        }
    }

    fn any_node(&mut self) -> usize {
        self.rng.random_range(0..self.nodes.len())
    }

    fn any_message(&mut self) -> Option<Message> {
        let count = self.messages.len();
        (count > 0).then(|| self.messages.swap_remove(self.rng.random_range(0..count)))
    }

    fn fault(&mut self) {
        let at = self.any_node();
        match self.rng.random_range(0..6) {
            0 => self.crash(at),
            1 if at != self.spared => self.wipe(at),
            2 if self.nodes[at].cluster.is_some() => self.spared = at,
            // The round times out; its messages may still arrive.
            3 => self.end_round(),
            4 => match self.any_message() {
                Some(Message::Canvass(round, member, canvass)) => {
                    self.deliver(at, round, member, &canvass);
                }
                other => self.messages.extend(other),
            },
            _ => drop(self.any_message()),
        }
    }

    fn crash(&mut self, at: usize) {
        self.nodes[at].process = None;
        if at == 0 {
            self.round = None;
        }
    }

    fn wipe(&mut self, at: usize) {
        self.crash(at);
        if at == 0 {
            let members = self.nodes.iter().filter(|node| node.cluster.is_some());
            let is_alone = self.nodes[0].cluster.is_some() && members.count() == 1;
            self.report.lone_founders_wiped += usize::from(is_alone);
            self.first_was_wiped = true;
        }
        self.nodes[at] = Node {
            identity: self.rng.random(),
            ..Node::default()
        };
    }

    fn progress(&mut self, joins: f64) {
        let at = self.any_node();
        if self.nodes[at].process.is_none() {
            self.start(at);
        } else if self.rng.random_bool(joins) {
            let asked = self.any_node();
            let (node, asked) = (&self.nodes[at], &self.nodes[asked]);
            if let (None, Some(cluster), Some(_)) = (node.cluster, asked.cluster, &asked.process) {
                self.messages
                    .push(Message::Admitted(at, node.identity, cluster));
            }
        } else {
            match self.any_message() {
                Some(message) => self.receive(message),
                None => self.end_round(),
            }
        }
    }

    fn start(&mut self, at: usize) {
        let members = (0..self.nodes.len()).map(|it| it.to_string()).collect();
        let node = &mut self.nodes[at];
        let candidate = Candidate::new(node.identity, at.to_string(), members, node.pledge);
        let founder = candidate.founder().filter(|_| node.cluster.is_none());
        node.process = Some(candidate);
        if let Some(founder) = founder {
            self.begin_round(founder);
        }
    }

    fn begin_round(&mut self, founder: Founder) {
        self.rounds += 1;
        let (number, requests) = (self.rounds, founder.requests());
        let answers = vec![None; requests.len()];
        for (member, canvass) in requests.into_iter().enumerate() {
            self.messages
                .push(Message::Canvass(number, member, canvass));
        }
        self.round = Some(Round {
            founder,
            number,
            answers,
        });
    }

    fn end_round(&mut self) {
        let Some(mut round) = self.round.take() else {
            return;
        };
        let or_silent = |it: Option<Answer>| it.unwrap_or(Answer::Silent(String::new()));
        match round
            .founder
            .step(round.answers.into_iter().map(or_silent).collect())
        {
            Step::Found => {
                self.clusters += 1;
                self.nodes[0].cluster = Some(self.nodes[0].identity);
                return;
            }
            Step::Wait(obstacles) => {
                let by_pledge = obstacles.iter().any(|it| it.1 == Answer::PledgedToAnother);
                self.report.stopped_by_pledges += usize::from(by_pledge);
            }
            _ => {}
        }
        self.begin_round(round.founder);
    }

    fn receive(&mut self, message: Message) {
        match message {
            Message::Canvass(round, member, canvass) => {
                self.deliver(member + 1, round, member, &canvass);
            }
            Message::Answer(number, member, answer) => {
                if let Some(round) = self.round.as_mut().filter(|it| it.number == number) {
                    round.answers[member] = Some(answer);
                }
            }
            Message::Admitted(at, identity, cluster) => {
                let node = &mut self.nodes[at];
                if node.identity == identity && node.process.is_some() && node.cluster.is_none() {
                    node.cluster = Some(cluster);
                    if at == 0 {
                        self.round = None;
                    }
                }
            }
        }
    }

    /// Hands node `at` the request that was meant for the founder's `member`-th peer.
    fn deliver(&mut self, at: usize, round: usize, member: usize, canvass: &Canvass) {
        let node = &mut self.nodes[at];
        let Some(candidate) = &mut node.process else {
            return;
        };
        let (answer, pledge) = match node.cluster {
            Some(_) => (Answer::Member, None),
            None => candidate.answer(canvass),
        };
        node.pledge = pledge.or(node.pledge);
        self.messages.push(Message::Answer(round, member, answer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn initial_members_found_one_cluster() {
        let reports: Vec<Report> = (0..20).map(run).collect();
        for (seed, report) in reports.iter().enumerate() {
            assert!(report.violations.is_empty(), "seed {seed}: {report:#?}");
        }
        let sum = |count: fn(&Report) -> usize| reports.iter().map(count).sum::<usize>();
        // Without these it would prove nothing.
        assert!(sum(|it| it.founded) > 0 && sum(|it| it.lone_founders_wiped) > 0);
        assert!(sum(|it| it.stopped_by_pledges) > 0);
    }

    #[cfg(feature = "planted")]
    #[test]
    fn planted_bugs_are_found() {
        let broken = |seed| run(seed).violations.into_iter().next();
        let names = ["founding-despite-silence", "founding-pledge-not-stored"];
        crate::hunt::each_is_found(&names, 20, broken);
    }
}
