//! Single situations whose expected result says more than that it is serializable.

use engram_client::plain_json;
use engram_cluster::routing::WAIT_MAX;
use engram_core::scope::split_id;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::super::cases::AIMED;
use super::super::{FINISH_LIMIT, plan};
use super::*;
use crate::thread::on_own_thread;

/// Moves an amount from the value 100 at the home to the value 200 at the participant.
const TRANSFER: Case = AIMED[0];

/// Each role has its own node, the cells exist, and recovery does not run.
fn with_cells(test: fn(&mut Run, &Caller, Cast)) {
    crate::run::warm_up();
    on_own_thread(0, move || {
        let mut run = Run::new(&plan(0, &[TRANSFER], &mut StdRng::seed_from_u64(0))).unwrap();
        let caller = run.next_caller(false);
        let setup = caller
            .clone()
            .run(Lane::Calls(TRANSFER.setup), oneshot::channel().1);
        assert!(run.finish(setup).unwrap());
        let mut cast = run.cast(&TRANSFER).unwrap();
        while cast[1] == cast[2] {
            assert!(
                run.world.now() < FINISH_LIMIT,
                "one node keeps both leaders"
            );
            run.harm(Harm::HandOver, 400, cast);
            run.pause(Duration::from_secs(1)).unwrap();
            cast = run.cast(&TRANSFER).unwrap();
        }
        for host in run.hosts() {
            run.world.stall(host, Task::Recovery);
        }
        test(&mut run, &caller, cast);
    });
}

impl Run {
    fn harm(&mut self, harm: Harm, millis: u64, cast: Cast) {
        let case = Case {
            harm,
            millis,
            ..TRANSFER
        };
        for fault in self.faults(&case, cast) {
            self.world.apply_fault(&fault);
        }
    }

    fn succeeds(&mut self, pending: &Pending) -> bool {
        self.require("a call does not end", |_| pending.get().is_some())
            .unwrap();
        pending.get() == Some(&true)
    }

    fn has_locks(&self) -> bool {
        self.world
            .open_replicas()
            .iter()
            .any(|it| !it.locks().is_empty())
    }

    /// Sends a statement. The returned function waits for its first value, or the code of its error.
    fn ask(
        &mut self,
        caller: &Caller,
        host: Host,
        text: &str,
    ) -> impl FnOnce(&mut Self) -> String + use<> {
        let (space, text) = (
            self.pinned[host.0].space(SPACE),
            text.replace("Cell", &caller.label),
        );
        let (done, mut answer) = oneshot::channel();
        let pending = self.start(async move {
            let result = Box::pin(space.query(engram_client::Query::new(text))).await;
            let value = result.map_or_else(
                |it| it.code,
                |it| plain_json(&it.rows[0].values[0]).to_string(),
            );
            done.send(value).is_ok()
        });
        move |run: &mut Self| {
            run.require("a call does not end", |_| pending.get().is_some())
                .unwrap();
            answer.try_recv().unwrap()
        }
    }
}

#[test]
fn a_silent_home_keeps_no_other_partition_locked() {
    with_cells(|run, caller, cast| {
        let case = Case {
            stage: Stage::Executed,
            ..TRANSFER
        };
        let (first, gate) = run.advance(&case, caller, cast[0]).unwrap();
        run.harm(Harm::Clog(Role::Coordinator, Role::Home), 3_000, cast);
        drop(gate);
        run.require("nothing is locked", Run::has_locks).unwrap();
        assert!(
            run.until(Duration::from_secs(2), |it| !it.has_locks())
                .unwrap()
        );
        assert_eq!(first.get(), None);
        run.require("the commit does not end", |_| first.get().is_some())
            .unwrap();
        assert_eq!(
            first.get(),
            Some(&true),
            "{:?}",
            caller.history.lock().calls
        );
    });
}

#[test]
fn what_follows_a_committed_batch_sees_whole_transactions() {
    with_cells(|run, caller, cast| {
        let (first, _) = run.advance(&TRANSFER, caller, cast[0]).unwrap();
        assert!(first.get() == Some(&true) && run.has_locks());
        let tails = [
            "MATCH (a:Cell) RETURN toInteger(sum(a.value))",
            "CALL { MATCH (a:Cell) RETURN sum(a.value) AS total } IN TRANSACTIONS RETURN toInteger(total)",
        ];
        let answers = tails.map(|tail| {
            let text = format!(
                "CALL {{ CREATE (:Other) RETURN 1 AS one }} IN TRANSACTIONS WITH one {tail}"
            );
            run.ask(caller, cast[1], &text)
        });
        run.pause(Duration::from_millis(500)).unwrap();
        run.world.end_stall(cast[0], Task::Resolve);
        assert_eq!(answers.map(|answer| answer(run)), ["300"; 2]);
    });
}

#[test]
fn a_batch_whose_decision_gets_no_answer_has_an_unknown_outcome() {
    with_cells(|run, caller, cast| {
        // The client must outwait the node, or it reports its own deadline.
        run.pinned[cast[0].0] = run.world.pinned_client(0, cast[0], 2 * WAIT_MAX);
        let text = "CALL { MATCH (a:Cell) SET a.value = a.value + 1 } IN TRANSACTIONS RETURN 1";
        let answer = run.ask(caller, cast[0], text);
        run.require("nothing commits", |it| !it.locks.committed.is_empty())
            .unwrap();
        for other in run.hosts().into_iter().filter(|it| *it != cast[0]) {
            let (between, length) = ((cast[0], other), 2 * WAIT_MAX);
            run.world.apply_fault(&Fault::Clog { between, length });
        }
        run.pause(WAIT_MAX).unwrap();
        assert_eq!(answer(run), "COMMIT_UNKNOWN");
    });
}

#[test]
fn a_younger_claim_stays_out_of_the_way_of_an_older_one() {
    with_cells(|run, caller, cast| {
        let (constraint, _) = run.send(caller, cast[0], Lane::Calls(&[Op::Constrain]));
        assert!(run.succeeds(&constraint));
        let case = Case {
            first: Lane::Transaction(&[Op::Claim(2)]),
            stage: Stage::Prepared,
            ..TRANSFER
        };
        let (older, _) = run.advance(&case, caller, cast[0]).unwrap();
        // Longer than the clocks differ.
        run.pause(Duration::from_millis(250)).unwrap();
        let locks = run.locks.prepared.len();
        let (younger, _) = run.send(caller, cast[2], Lane::Calls(&[Op::PlainClaim(3)]));
        run.pause(Duration::from_millis(600)).unwrap();
        assert_eq!(run.locks.prepared.len(), locks + 1, "it reserves once");
        run.world.end_stall(cast[0], Task::Commit);
        assert!(run.succeeds(&older) && run.succeeds(&younger));
        judge(&caller.history.lock().calls).unwrap();
    });
}

#[test]
fn a_space_is_confirmed_while_its_first_partition_is_locked() {
    with_cells(|run, caller, cast| {
        let map = run.world.newest_map().unwrap();
        let first = map.space(SPACE).unwrap().partitions[0].id;
        // A change of the schema writes every partition.
        let _answer = run.ask(caller, cast[0], "CREATE INDEX FOR (a:Cell) ON (a.value)");
        let is_locked = |run: &Run| {
            let replicas = run.world.open_replicas();
            (replicas.iter()).any(|it| it.id() == first && !it.locks().is_empty())
        };
        run.require("nothing is locked", is_locked).unwrap();
        run.world.stall(cast[0], Task::Commit);
        let client = run.pinned[cast[1].0].clone();
        let described = run.start(async move {
            let described = Box::pin(client.describe_space(SPACE)).await;
            described.is_ok_and(|it| it.confirmed)
        });
        assert!(run.succeeds(&described) && is_locked(run));
    });
}

#[test]
fn explicit_transactions_queue_for_a_record() {
    with_cells(|run, caller, cast| {
        let rivals = [cast[1]; 3].map(|host| run.send(caller, host, TRANSFER.first).0);
        assert_eq!(rivals.map(|it| run.succeeds(&it)), [true; 3]);
        judge(&caller.history.lock().calls).unwrap();
    });
}

#[test]
fn a_lock_delays_the_count_of_its_own_scope_only() {
    with_cells(|run, _, cast| {
        let caller = run.next_caller(true);
        let (setup, _) = run.send(&caller, cast[0], Lane::Calls(TRANSFER.setup));
        assert!(run.succeeds(&setup));
        run.advance(&TRANSFER, &caller, cast[0]).unwrap();
        let [locked, other] = [1, 3].map(|cell| {
            let id = caller.id(cell);
            let scope = (caller.client.space(SPACE)).scope(split_id(&id).0.unwrap());
            run.start(async move { Box::pin(scope.count(Default::default())).await.is_ok() })
        });
        run.pause(Duration::from_millis(300)).unwrap();
        assert_eq!((locked.get(), other.get()), (None, Some(&true)));
    });
}
