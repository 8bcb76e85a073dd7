//! Single situations whose expected result says more than that it is serializable.

use engram_client::plain_json;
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
