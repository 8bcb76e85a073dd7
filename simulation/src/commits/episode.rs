//! Plays one case, and judges its history.

#[cfg(test)]
mod tests;

use std::time::Duration;

use engram_core::partition::DirectoryStage;
use engram_serializability::WRONG_ERRORS;
use rand::RngExt as _;
use tokio::sync::oneshot;

use super::calls::{Caller, slot_of};
use super::cases::{Case, Harm, Lane, Role, Stage, choose};
use super::model::{Call, Op, Outcome, is_serializable};
use super::{CALL_LIMIT, Pending, RETRY_PAUSE, Run, SPACE, TICK};
use crate::plan::{Fault, Host};
use crate::split::Split;
use crate::world::Task;

const JUMP_MILLIS_MAX: i64 = 30_000;
const UNDERWAY_TICKS: std::ops::Range<u32> = 3..9;

/// The host of each [`Role`].
type Cast = [Host; 3];

impl Run {
    pub(super) fn play(&mut self, case: &Case, reader: Option<Lane>) -> Result<(), String> {
        let mut caller = self.next_caller(case.is_scoped);
        let mut cast = self.cast(case)?;
        // A coordinator prefers a home that it leads.
        if cast[0] == cast[2] && cast[0] != cast[1] {
            caller.is_mirrored = true;
            cast.swap(1, 2);
        }
        tracing::info!(?cast, ?case);
        let played = self.race(case, reader, &caller, cast);
        let calls = &caller.history.lock().calls;
        played.and_then(|()| judge(calls)).map_err(|what| {
            let lines = String::from_iter(calls.iter().map(|it| format!("\n    {it:?}")));
            format!(
                "{what} (episode {}, {:?}, {:?}){lines}",
                self.episodes, case.stage, case.harm
            )
        })
    }

    fn hosts(&self) -> Vec<Host> {
        (0..self.world.nodes()).map(Host).collect()
    }

    fn cast(&mut self, case: &Case) -> Result<Cast, String> {
        let leaders = |run: &Self| {
            let leader = |cell| {
                run.world
                    .leader_of(run.world.partition_of(SPACE, slot_of(cell))?.group)
            };
            leader(0).zip(leader(1))
        };
        self.require("a node or a leader is missing", |it| {
            it.world.serving() == it.world.nodes() && leaders(it).is_some()
        })?;
        let ((home, participant), mut hosts) = (leaders(self).expect("just seen"), self.hosts());
        hosts.retain(|it| !case.is_remote || ![home, participant].contains(it));
        Ok([choose(&mut self.context.rng, &hosts), home, participant])
    }

    fn send(&mut self, caller: &Caller, host: Host, lane: Lane) -> (Pending, oneshot::Sender<()>) {
        let (client, (gate, opened)) = (self.pinned[host.0].clone(), oneshot::channel());
        let caller = Caller {
            client,
            ..caller.clone()
        };
        (self.start(caller.run(lane, opened)), gate)
    }

    fn race(
        &mut self,
        case: &Case,
        reader: Option<Lane>,
        caller: &Caller,
        cast: Cast,
    ) -> Result<(), String> {
        let routed = |ops| caller.clone().run(Lane::Calls(ops), oneshot::channel().1);
        if !self.finish(routed(case.setup))? {
            // A node may still be recovering from an earlier episode.
            return match self.episodes {
                1 => Err("a call failed before any fault".into()),
                _ => Ok(()),
            };
        }
        if case.is_listed && !self.await_directory(caller)? && self.episodes == 1 {
            return Err("the directory of unique values is not filled".into());
        }
        for host in self.hosts() {
            self.world.stall(host, Task::Recovery);
        }
        let (first, gate) = self.advance(case, caller, cast[0])?;
        if self.episodes == 1 && case.stage == Stage::Acknowledged && first.get() != Some(&true) {
            return Err("a transaction failed without a rival or a fault".into());
        }
        let ends = self.world.now() + Duration::from_millis(case.millis);
        for fault in self.faults(case, cast) {
            self.world.apply_fault(&fault);
        }
        for role in case.recovers {
            self.world.end_stall(cast[*role as usize], Task::Recovery);
        }
        let (mut others, mut rivals) = (self.hosts(), Vec::new());
        others.retain(|it| *it != cast[0]);
        for lane in case.rivals.iter().copied().chain(reader) {
            let host = choose(&mut self.context.rng, &others);
            rivals.push(self.send(caller, host, lane).0);
        }
        let have_ended = |_: &Self| rivals.iter().all(|it| it.get().is_some());
        if gate.is_some() {
            self.until(CALL_LIMIT, have_ended)?;
        }
        let is_overtaken = rivals.iter().all(|it| it.get() == Some(&true));
        drop(gate);
        if case.stalls_later {
            let prepared = self.locks.prepared.len();
            self.until(CALL_LIMIT, |it| {
                first.get().is_some() || it.locks.prepared.len() > prepared
            })?;
            self.world.stall(cast[0], Task::Commit);
        }
        self.pause(ends.saturating_sub(self.world.now()))?;
        for host in self.hosts() {
            for task in [Task::Commit, Task::Resolve, Task::Recovery] {
                self.world.end_stall(host, task);
            }
        }
        self.require("a call does not end", |it| {
            have_ended(it) && first.get().is_some()
        })?;
        // The partitions are checked at different moments, so each read must have held all the time.
        if case.must_conflict && is_overtaken && first.get() == Some(&true) {
            return Err(
                "a transaction committed although what it read had changed for a while".into(),
            );
        }
        self.insist("the cells cannot be read", || routed(case.audit))
    }

    /// Sends lookups through every node until the directory lists the caller's label and the nodes have noticed.
    fn await_directory(&mut self, caller: &Caller) -> Result<bool, String> {
        let (ends, mut was_complete) = (self.world.now() + 2 * CALL_LIMIT, false);
        while self.world.now() < ends {
            for host in self.hosts() {
                let reader = Caller {
                    history: Default::default(),
                    ..caller.clone()
                };
                let (found, _) = self.send(&reader, host, Lane::Calls(&[Op::Find]));
                self.require("a call does not end", |_| found.get().is_some())?;
            }
            if was_complete {
                return self.pause(RETRY_PAUSE / 4).map(|()| true);
            }
            self.pause(RETRY_PAUSE + RETRY_PAUSE / 4)?;
            let replicas = self.world.open_replicas().into_iter();
            let mut directories = replicas
                .filter(|it| it.serves_reads())
                .map(|it| it.directory());
            was_complete = directories.all(|it| {
                it.stage == DirectoryStage::Complete
                    && it.keys.iter().any(|key| key.label == caller.label)
            });
        }
        Ok(false)
    }

    /// Takes the first transaction to the stage, or to its end if it has no such stage. Returns its gate if that is shut.
    fn advance(
        &mut self,
        case: &Case,
        caller: &Caller,
        host: Host,
    ) -> Result<(Pending, Option<oneshot::Sender<()>>), String> {
        let (prepared, committed) = (self.locks.prepared.len(), self.locks.committed.len());
        if case.stage == Stage::Acknowledged {
            self.world.stall(host, Task::Resolve);
        }
        let (first, gate) = self.send(caller, host, case.first);
        let gate = (case.stage == Stage::Executed).then_some(gate);
        if case.stage == Stage::Underway {
            let ticks = self.context.rng.random_range(UNDERWAY_TICKS);
            self.pause(TICK * ticks)?;
        }
        self.until(CALL_LIMIT, |run| {
            first.get().is_some()
                || match case.stage {
                    Stage::Sent | Stage::Underway => true,
                    Stage::Executed => {
                        let history = caller.history.lock();
                        let call = history.calls.get(case.setup.len());
                        call.is_some_and(|it| it.answers.len() == it.ops.len())
                    }
                    Stage::Prepared => run.locks.prepared.len() > prepared,
                    Stage::Decided => run.locks.committed.len() > committed,
                    Stage::Acknowledged => false,
                }
        })?;
        if case.stage == Stage::Prepared {
            self.world.stall(host, Task::Commit);
        }
        // Later on, a lock may also be that of a straggler from another episode.
        if let (1, Some(true), [id]) =
            (self.episodes, first.get(), &self.locks.prepared[prepared..])
        {
            self.locks.committed.insert(*id);
        }
        Ok((first, gate))
    }

    fn faults(&mut self, case: &Case, cast: Cast) -> Vec<Fault> {
        let (length, all) = (Duration::from_millis(case.millis), self.hosts().into_iter());
        let (of, rng) = (|role: Role| cast[role as usize], &mut self.context.rng);
        // The node is back while the locks are still there.
        let crash = |host| Fault::Crash {
            host,
            down: length / 2,
        };
        vec![match case.harm {
            Harm::None => return Vec::new(),
            Harm::PowerCut => return all.map(crash).collect(),
            Harm::Crash(role) => crash(of(role)),
            Harm::Pause(role) => Fault::Pause {
                host: of(role),
                length,
            },
            Harm::Isolate(role) => Fault::Cut {
                from: vec![of(role)],
                to: all.filter(|it| *it != of(role)).collect(),
                both: rng.random(),
                length,
            },
            Harm::Reset(role) => {
                self.world.reset_peers(of(role));
                return Vec::new();
            }
            Harm::Clog(one, other) => Fault::Clog {
                between: (of(one), of(other)),
                length,
            },
            Harm::HandOver => Fault::Transfer {
                choice: rng.random(),
                times: 2,
                every: length / 2,
            },
            Harm::Split => Fault::Split(Split {
                space: SPACE.to_owned(),
                partitions: 2 * self.world.plan().spaces[0].partitions,
                ambush: None,
            }),
            Harm::Move => Fault::Move {
                choice: rng.random(),
                cut: None,
            },
            Harm::ClockJump(role) => Fault::ClockJump {
                host: of(role),
                millis: rng.random_range(-JUMP_MILLIS_MAX..=JUMP_MILLIS_MAX),
            },
        }]
    }
}

fn judge(calls: &[Call]) -> Result<(), String> {
    for call in calls {
        if let Outcome::Refused(code) = &call.outcome
            && WRONG_ERRORS.contains(&code.as_str())
        {
            return Err(format!("wrong error: {code}"));
        }
    }
    match is_serializable(calls) {
        true => Ok(()),
        false => Err("no serial order explains the answers".into()),
    }
}
