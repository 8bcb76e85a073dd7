//! The plans that a statement keeps for its later executions (ADR 0080).
//!
//! What must hold: an execution gets the plan that the planner would make for it, whatever ran before.

use std::sync::{Arc, Mutex, PoisonError};

use super::inputs::Premise;
use super::{Program, Sources, plan_query};
use crate::error::Result;
use crate::syntax::ast::{Mode, Query};

/// The plans of one statement, for other types of parameters or other estimates.
const PLANS_MAX: usize = 4;

/// The newest first. Executions share the list, and replace it.
#[derive(Default)]
pub(crate) struct Plans(Mutex<Arc<[Arc<Kept>]>>);

struct Kept {
    premises: Vec<Premise>,
    program: Arc<Program>,
}

impl std::fmt::Debug for Plans {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Plans")
    }
}

impl Plans {
    pub fn get<'q>(&self, query: &'q Query, sources: Sources<'q>) -> Result<Arc<Program>> {
        let inputs = sources.inputs;
        // Other nodes repeat a plan from the list of its estimates, and their rounds cost far more than planning.
        let is_remote = inputs.wants_prefetch() || inputs.runs_fragments();
        if is_remote || sources.mode != Mode::Run || sources.follows_deletion {
            return plan_query(query, sources).map(Arc::new);
        }
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = Arc::clone(&lock());
        'plans: for kept in known.iter() {
            for premise in &kept.premises {
                if !inputs.holds(premise)? {
                    continue 'plans;
                }
            }
            return Ok(Arc::clone(&kept.program));
        }
        inputs.start_recording();
        let program = Arc::new(plan_query(query, sources)?);
        if let Some(premises) = inputs.take_premises() {
            let program = Arc::clone(&program);
            let older = known.iter().take(PLANS_MAX - 1).cloned();
            *lock() =
                (std::iter::once(Arc::new(Kept { premises, program })).chain(older)).collect();
        }
        Ok(program)
    }
}

#[cfg(test)]
mod tests {
    use crate::value::{Map, Value};
    use crate::{MemoryStore, Options, Prepared, prepare};

    fn run(store: &MemoryStore, statement: &Prepared, x: Value) -> String {
        let mut options = Options::new(0, &|| 0);
        options.parameters = Map::from_iter([("x", x)]);
        format!("{:?}", store.run(statement, &options).map(|it| it.rows))
    }

    fn write(store: &MemoryStore, text: &str) {
        let outcome = run(store, &prepare(text, &[]).unwrap(), Value::Null);
        assert!(outcome.starts_with("Ok"), "{outcome}");
    }

    fn people() -> MemoryStore {
        let store = MemoryStore::new();
        write(
            &store,
            "UNWIND range(0, 399) AS n CREATE (:P {n: n, group: n * n / 20000})",
        );
        write(
            &store,
            "MATCH (a:P), (b:P {n: a.n * 7 % 400}) CREATE (a)-[:K]->(b), (b)-[:L]->(a)",
        );
        store
    }

    fn kept(statement: &Prepared) -> usize {
        statement.plans.0.lock().unwrap().len()
    }

    #[test]
    fn a_plan_serves_until_a_type_or_an_estimate_changes() {
        let store = people();
        let statement = prepare("MATCH (a:P {n: $x})-[:K]->(b) RETURN b.n", &[]).unwrap();
        let kept_after = |x: Value| {
            run(&store, &statement, x);
            kept(&statement)
        };
        assert_eq!([1, 2, 3].map(|it| kept_after(Value::Int(it))), [1; 3]);
        write(&store, "CREATE (:P)");
        assert_eq!(kept_after(Value::Int(4)), 1);
        write(&store, "MATCH (a:P) WHERE a.n > 100 SET a.n = 5");
        assert_eq!([4, 5, 6].map(|it| kept_after(Value::Int(it))), [1, 2, 2]);
        assert_eq!(kept_after(Value::Null), 3);
        write(&store, "UNWIND range(1, 100) AS n CREATE (:P)");
        assert_eq!([kept_after(Value::Int(4)), kept_after("a".into())], [4, 4]);
    }

    #[test]
    fn rows_their_order_and_errors_are_those_of_a_new_plan() {
        let (store, list) = (people(), |it: &[Value]| Value::list(it.to_vec()).unwrap());
        let map = |n| Value::Map(Map::from_iter([("n", Value::Int(n))]));
        let mut values = Vec::from_iter([0, 1, 7, 5, 300, -1].map(Value::Int));
        values.extend(["K", "L", "P", ""].map(Value::from));
        values.extend([true, false].map(Value::Bool));
        values.extend([
            Value::Null,
            Value::Float(f64::NAN),
            Value::Float(7.0),
            map(1),
            map(2),
        ]);
        values.extend(
            [
                &values[..2],
                &values[2..4],
                &values[6..7],
                &values[7..8],
                &[],
            ]
            .map(list),
        );
        for (text, is_kept) in [
            (
                "MATCH (a:P {group: $x})-[:K]->(b:P {group: 7}) RETURN a.n, b.n LIMIT 3",
                true,
            ),
            (
                "MATCH (a:P) WHERE a.n IN $x AND a.group < 1 RETURN a.n",
                true,
            ),
            ("MATCH (a:P) WHERE $x <= a.n < 9 RETURN a.n", true),
            (
                "MATCH (a:P) WHERE $x IS NULL OR a.n = $x RETURN count(*)",
                true,
            ),
            (
                "UNWIND $x AS n MATCH (a:P) WITH a, n WHERE a.n = -n RETURN a.n",
                true,
            ),
            (
                "MATCH (a:P) RETURN a.n, $x ORDER BY a.n SKIP $x LIMIT $x",
                true,
            ),
            ("MATCH (a:P) WHERE $x OR a.n = 3 RETURN count(*)", false),
            (
                "MATCH (a:P) WHERE a.n = coalesce($x, a.n) RETURN count(*)",
                false,
            ),
            (
                "MATCH (a:P {n: 3})-[r]->() WHERE type(r) = $x RETURN type(r)",
                false,
            ),
            ("MATCH (a:$($x)) RETURN count(*)", false),
            ("MATCH (a:P) WHERE a.n IN [$x, 2] RETURN a.n", false),
            ("MATCH (a:P) WITH a WHERE a.n = 7 / $x RETURN a.n", false),
        ] {
            let statement = prepare(text, &[]).unwrap();
            run(&store, &statement, Value::Int(1));
            assert_eq!(kept(&statement), usize::from(is_kept), "{text}");
            for x in values.iter().chain(values.iter().rev()) {
                let fresh = run(&store, &prepare(text, &[]).unwrap(), x.clone());
                assert_eq!(run(&store, &statement, x.clone()), fresh, "{text} with {x}");
            }
        }
        let statement = prepare("RETURN $x.n", &[]).unwrap();
        assert_ne!(
            run(&store, &statement, map(1)),
            run(&store, &statement, map(2))
        );
    }
}
