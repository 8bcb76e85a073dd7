//! Judges a history: the checkers of its workloads, and whether the run tested anything.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::events::{Actor, Event, History, Kind, Operation, Settings};
use crate::resources;
use crate::workload::{self, Workload};

/// Findings that a verdict keeps.
const FINDINGS_MAX: usize = 20;
/// A workload with fewer acknowledged operations has not been tested.
const ACKNOWLEDGED_MIN: usize = 20;

/// Ordered so that the status of a run is the greatest of its verdicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The machine cannot inject the fault.
    Skipped,
    Passed,
    /// No violation was found, but the run proves nothing.
    Invalid,
    Failed,
}

impl Status {
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Failed => 1,
            Self::Invalid => 3,
            Self::Skipped => 4,
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Skipped => "skipped",
            Self::Passed => "passed",
            Self::Invalid => "invalid",
            Self::Failed => "failed",
        })
    }
}

/// A violation, and the indexes of the events that show it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    pub message: String,
    pub events: Vec<usize>,
}

/// What a checker returns. One that cannot decide returns an error instead.
#[derive(Debug, Default)]
pub struct Checked {
    pub summary: String,
    pub findings: Vec<Finding>,
}

impl Checked {
    pub fn report(&mut self, message: String, operations: &[Operation<'_>]) {
        let events = operations.iter().flat_map(|it| [Some(it.call), it.reply]);
        let mut events: Vec<usize> = events.flatten().map(|event| event.index).collect();
        events.sort_unstable();
        events.dedup();
        self.findings.push(Finding { message, events });
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verdict {
    pub checker: String,
    pub status: Status,
    pub summary: String,
    pub findings: Vec<Finding>,
}

impl Verdict {
    fn new(checker: &str, status: Status, summary: String) -> Self {
        Self {
            checker: checker.to_owned(),
            status,
            summary,
            findings: Vec::new(),
        }
    }

    fn of(checker: &str, mut checked: Checked) -> Self {
        let count = checked.findings.len();
        if count == 0 {
            return Self::new(checker, Status::Passed, checked.summary);
        }
        checked.findings.truncate(FINDINGS_MAX);
        let summary = format!("violations: {count}; {}", checked.findings[0].message);
        Self {
            findings: checked.findings,
            ..Self::new(checker, Status::Failed, summary)
        }
    }
}

/// The content of `result.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Judgement {
    pub settings: Settings,
    pub status: Status,
    pub verdicts: Vec<Verdict>,
    pub acknowledged: usize,
    pub refused: usize,
    pub unknown: usize,
    /// For each fault, the seconds from its end until every client had succeeded again.
    pub recovery_seconds: Vec<Option<f64>>,
    /// Faults that are proven to have taken effect.
    pub faults_proven: usize,
}

pub fn judge(history: &History) -> Judgement {
    let verdicts = match history.notes("skipped").next() {
        Some(event) => vec![Verdict::new("nemesis", Status::Skipped, text(event))],
        None => verdicts(history),
    };
    let count = |kind| {
        let operations = history.under_load();
        operations.filter(|it| it.outcome() == kind).count()
    };
    let faults = history.faults();
    let statuses = verdicts.iter().map(|verdict| verdict.status);
    Judgement {
        settings: history.settings.clone(),
        status: statuses.max().unwrap_or(Status::Invalid),
        verdicts,
        acknowledged: count(Kind::Ok),
        refused: count(Kind::Fail),
        unknown: count(Kind::Info),
        recovery_seconds: faults.iter().map(|it| recovery(history, it.stop)).collect(),
        faults_proven: faults.iter().filter(|it| it.proof.is_some()).count(),
    }
}

fn verdicts(history: &History) -> Vec<Verdict> {
    let workloads = history.settings.workloads.iter();
    let of_workloads = workloads.map(|name| match workload::find(name) {
        Ok(workload) => check(workload, history),
        Err(error) => Verdict::new(name, Status::Invalid, error.to_string()),
    });
    let general = [processes(history), nemeses(history), harness(history)];
    let held = resources::is_long(&history.settings).then(|| match resources::check(history) {
        Ok(checked) => Verdict::of(resources::NOTE, checked),
        Err(error) => Verdict::new(resources::NOTE, Status::Invalid, format!("{error:#}")),
    });
    of_workloads.chain(general).chain(held).collect()
}

fn check(workload: &dyn Workload, history: &History) -> Verdict {
    let name = workload.name();
    let verdict = match workload.check(history) {
        Ok(checked) => Verdict::of(name, checked),
        Err(error) => Verdict::new(name, Status::Invalid, format!("{error:#}")),
    };
    match lack_of_progress(workload, history) {
        Some(lack) if verdict.status == Status::Passed => Verdict::new(name, Status::Invalid, lack),
        _ => verdict,
    }
}

pub fn lack_of_progress(workload: &dyn Workload, history: &History) -> Option<String> {
    let required = workload.required();
    let succeeded = history.under_load().filter(|it| it.ok().is_some());
    let succeeded = succeeded.filter(|it| it.call.workload == workload.name());
    let succeeded: Vec<&str> = succeeded.map(|it| it.f()).collect();
    if let Some(missing) = required.iter().find(|f| !succeeded.contains(f)) {
        return Some(format!("no `{missing}` was acknowledged"));
    }
    let count = succeeded.len();
    (!required.is_empty() && count < ACKNOWLEDGED_MIN).then(|| {
        format!("only {count} operations were acknowledged; {ACKNOWLEDGED_MIN} are needed")
    })
}

/// No node may panic, or exit unless a fault allows it.
fn processes(history: &History) -> Verdict {
    let findings = history.notes("crash").map(|event| Finding {
        message: text(event),
        events: vec![event.index],
    });
    let checked = Checked {
        summary: "no node panicked or exited unexpectedly".to_owned(),
        findings: findings.collect(),
    };
    Verdict::of("processes", checked)
}

fn nemeses(history: &History) -> Verdict {
    let faults = history.faults();
    let proven: Vec<_> = faults.iter().filter(|it| it.proof.is_some()).collect();
    let mut names = history.settings.nemeses.iter();
    let (status, summary) = match names.find(|name| !proven.iter().any(|it| it.nemesis == **name)) {
        Some(name) => (Status::Invalid, format!("{name} had no proven effect")),
        None => (
            Status::Passed,
            format!("{} of {} faults took effect", proven.len(), faults.len()),
        ),
    };
    Verdict::new("nemesis", status, summary)
}

/// A wait that ran out may be due to a slow machine, so it makes a run invalid, not failed.
fn harness(history: &History) -> Verdict {
    let errors: Vec<String> = history.notes("error").map(text).collect();
    let (status, summary) = if !errors.is_empty() {
        (Status::Invalid, errors.join("; "))
    } else if history.notes("end").next().is_none() {
        (Status::Invalid, "the history has no `end` event".to_owned())
    } else if history.settings.workloads.is_empty() {
        (Status::Invalid, "the run had no workload".to_owned())
    } else {
        (Status::Passed, "the cluster recovered".to_owned())
    };
    Verdict::new("recovery", status, summary)
}

fn recovery(history: &History, healed: f64) -> Option<f64> {
    let mut first_success: BTreeMap<u32, Option<f64>> = BTreeMap::new();
    for operation in history.under_load() {
        if let Actor::Client(client) = operation.call.process {
            let success = operation.ok().map(Event::seconds);
            let first = first_success.entry(client).or_default();
            *first = first.or(success.filter(|time| *time >= healed));
        }
    }
    let times: Option<Vec<f64>> = first_success.into_values().collect();
    Some(times?.into_iter().reduce(f64::max)? - healed)
}

fn text(event: &Event) -> String {
    let value = &event.value;
    value.as_str().map_or_else(|| value.to_string(), Into::into)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::events::script::Script;

    fn adds(count: u64) -> Script {
        let add = |script: Script, it| script.ok("add", json!(it), json!({"changed": true}));
        (0..count)
            .fold(Script::new("set"), add)
            .other(Actor::Harness, "settle", Value::Null)
            .ok("read", Value::Null, json!((0..count).collect::<Vec<_>>()))
    }

    fn ended(script: Script) -> History {
        script.other(Actor::Harness, "end", Value::Null).history()
    }

    #[test]
    fn a_run_without_progress_or_without_an_end_is_invalid() {
        assert_eq!(judge(&ended(adds(20))).status, Status::Passed);
        assert_eq!(judge(&ended(adds(19))).status, Status::Invalid);
        assert_eq!(judge(&adds(20).history()).status, Status::Invalid);
    }

    #[test]
    fn events_of_the_harness_decide_the_status() {
        for (f, status) in [
            ("crash", Status::Failed),
            ("error", Status::Invalid),
            ("skipped", Status::Skipped),
        ] {
            let script = adds(20).other(Actor::Harness, f, json!("why"));
            assert_eq!(judge(&ended(script)).status, status, "{f}");
        }
    }

    #[test]
    fn a_nemesis_must_prove_its_effect() {
        for (proof, status) in [(json!("x"), Status::Passed), (Value::Null, Status::Invalid)] {
            let stop = json!({"nemesis": "kill", "proof": proof});
            let script = adds(20)
                .other(Actor::Nemesis, "start", json!({"nemesis": "kill"}))
                .other(Actor::Nemesis, "stop", stop);
            let mut history = ended(script);
            history.settings.nemeses = vec!["kill".to_owned()];
            assert_eq!(judge(&history).status, status);
        }
    }

    #[test]
    fn recovery_lasts_until_the_last_client_succeeds() {
        let history = Script::new("set")
            .event(1, Kind::Invoke, "add", json!(1))
            .ok("add", json!(2), Value::Null)
            .event(1, Kind::Ok, "add", Value::Null)
            .history();
        assert_eq!(recovery(&history, 0.0), Some(0.004));
        assert_eq!(recovery(&history, 0.0035), None);
    }
}
