//! The history of a run: events in the order in which the harness saw them, stored as JSON lines.
//!
//! Checkers order operations by event index, never by time, so a slow machine only makes more of
//! them concurrent.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{BufRead, Read as _, Write};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use engram_cluster::seams::Clock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Longest line of a stored history. A final read lists a whole space.
const LINE_BYTES_MAX: u64 = 64 << 20;
/// Most events in a stored history.
const EVENTS_MAX: usize = 20_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Invoke,
    /// The operation took effect.
    Ok,
    /// It did not, and never will.
    Fail,
    /// Its outcome is unknown. Also the kind of all events that no client caused.
    Info,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Actor {
    Nemesis,
    Harness,
    #[serde(untagged)]
    Client(u32),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    pub index: usize,
    /// Nanoseconds since the run began.
    pub time: u64,
    pub process: Actor,
    #[serde(rename = "type")]
    pub kind: Kind,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub workload: String,
    /// The node that was asked, counted from 1; absent if the client library chose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<usize>,
    pub f: String,
    #[serde(default)]
    pub value: Value,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
}

impl Event {
    /// An event whose index and time the [`Recorder`] fills in.
    pub fn new(process: Actor, kind: Kind, f: &str, value: Value) -> Self {
        Self {
            index: 0,
            time: 0,
            process,
            kind,
            workload: String::new(),
            node: None,
            f: f.to_owned(),
            value,
            error: String::new(),
        }
    }

    pub fn parse<T: DeserializeOwned>(&self) -> Result<T> {
        T::deserialize(&self.value)
            .with_context(|| format!("event {} has no valid value for {}", self.index, self.f))
    }

    pub fn seconds(&self) -> f64 {
        self.time as f64 / 1e9
    }
}

/// The value of the first event.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    pub nodes: usize,
    pub workloads: Vec<String>,
    pub nemeses: Vec<String>,
    pub network: String,
    pub tls: bool,
    pub seconds: u64,
    pub rate: u32,
    pub seed: u64,
    pub planted: Option<String>,
}

impl Settings {
    pub fn nemesis(&self) -> String {
        match self.nemeses.is_empty() {
            true => "none".to_owned(),
            false => self.nemeses.join("+"),
        }
    }
}

/// An invocation and its completion, if it has one.
#[derive(Clone, Copy, Debug)]
pub struct Operation<'a> {
    pub call: &'a Event,
    pub reply: Option<&'a Event>,
}

impl<'a> Operation<'a> {
    pub fn f(&self) -> &'a str {
        &self.call.f
    }

    pub fn outcome(&self) -> Kind {
        self.reply.map_or(Kind::Info, |reply| reply.kind)
    }

    /// The completion, if the operation succeeded.
    pub fn ok(&self) -> Option<&'a Event> {
        self.reply.filter(|reply| reply.kind == Kind::Ok)
    }

    /// Whether it was acknowledged before `other` began.
    pub fn precedes(&self, other: &Self) -> bool {
        self.ok().is_some_and(|it| it.index < other.call.index)
    }
}

/// One injection of a fault.
#[derive(Clone, Debug, Serialize)]
pub struct Fault {
    pub nemesis: String,
    pub description: String,
    pub start: f64,
    pub stop: f64,
    /// What shows that the fault took effect.
    pub proof: Option<String>,
    /// The nodes that reach no majority meanwhile, counted from 1.
    pub cut_off: Vec<usize>,
}

#[derive(Debug)]
pub struct History {
    pub settings: Settings,
    pub events: Vec<Event>,
    /// Positions of each invocation and its completion.
    pairs: Vec<(usize, Option<usize>)>,
}

impl History {
    pub fn new(events: Vec<Event>) -> Result<Self> {
        let first = events.first().filter(|event| event.f == "run");
        let first = first.context("the first event must be the harness's `run` event")?;
        Ok(Self {
            settings: first.parse()?,
            pairs: pair(&events)?,
            events,
        })
    }

    pub fn read(mut input: impl BufRead) -> Result<Self> {
        let (mut events, mut line) = (Vec::new(), String::new());
        for number in 1.. {
            line.clear();
            let read = (&mut input).take(LINE_BYTES_MAX).read_line(&mut line);
            let length = read.with_context(|| format!("line {number}"))? as u64;
            if length == 0 {
                break;
            }
            ensure!(
                length < LINE_BYTES_MAX,
                "line {number} exceeds {LINE_BYTES_MAX} bytes"
            );
            ensure!(events.len() < EVENTS_MAX, "more than {EVENTS_MAX} events");
            let text = line.trim_start_matches('\u{feff}').trim();
            if !text.is_empty() {
                events.push(serde_json::from_str(text).with_context(|| format!("line {number}"))?);
            }
        }
        Self::new(events)
    }

    pub fn write(&self, output: &mut impl Write) -> Result<()> {
        for event in &self.events {
            serde_json::to_writer(&mut *output, event)?;
            writeln!(output)?;
        }
        Ok(())
    }

    /// All client operations, in the order of their invocations.
    pub fn operations(&self) -> impl Iterator<Item = Operation<'_>> {
        self.pairs.iter().map(|(call, reply)| Operation {
            call: &self.events[*call],
            reply: reply.map(|reply| &self.events[reply]),
        })
    }

    /// The operations of one workload.
    pub fn of(&self, workload: &str) -> Vec<Operation<'_>> {
        let all = self.operations();
        all.filter(|it| it.call.workload == workload).collect()
    }

    /// The operations of the timed phase, without setup and final reads.
    pub fn under_load(&self) -> impl Iterator<Item = Operation<'_>> {
        let index = |f| self.notes(f).next().map(|event| event.index);
        let phase = index("load").unwrap_or(0)..index("settle").unwrap_or(usize::MAX);
        self.operations()
            .filter(move |it| phase.contains(&it.call.index))
    }

    /// The harness's own events of one kind.
    pub fn notes(&self, f: &'static str) -> impl Iterator<Item = &Event> {
        let events = self.events.iter();
        events.filter(move |event| event.process == Actor::Harness && event.f == f)
    }

    pub fn faults(&self) -> Vec<Fault> {
        let mut faults: Vec<Fault> = Vec::new();
        for event in self.events.iter().filter(|it| it.process == Actor::Nemesis) {
            let text = |key: &str| event.value[key].as_str().map(str::to_owned);
            let nemesis = text("nemesis").unwrap_or_default();
            if event.f == "start" {
                faults.push(Fault {
                    nemesis,
                    description: text("fault").unwrap_or_default(),
                    start: event.seconds(),
                    stop: self.seconds(),
                    proof: None,
                    cut_off: Vec::deserialize(&event.value["cut_off"]).unwrap_or_default(),
                });
            } else if let Some(fault) = faults.iter_mut().rfind(|it| it.nemesis == nemesis) {
                (fault.stop, fault.proof) = (event.seconds(), text("proof"));
            }
        }
        faults
    }

    /// Length of the run.
    pub fn seconds(&self) -> f64 {
        self.events.last().map_or(0.0, Event::seconds)
    }
}

fn pair(events: &[Event]) -> Result<Vec<(usize, Option<usize>)>> {
    let (mut pairs, mut open) = (Vec::new(), BTreeMap::new());
    for (position, event) in events.iter().enumerate() {
        let index = event.index;
        if let Some(previous) = position.checked_sub(1).map(|it| &events[it]) {
            ensure!(
                previous.index < index && previous.time <= event.time,
                "event {index} is out of order"
            );
        }
        let Actor::Client(process) = event.process else {
            continue;
        };
        match (event.kind, open.remove(&process)) {
            (Kind::Invoke, None) => {
                open.insert(process, pairs.len());
                pairs.push((position, None));
            }
            (Kind::Invoke, Some(_)) => bail!("event {index}: process {process} has an open call"),
            (_, None) => bail!("event {index}: process {process} has no open call"),
            (_, Some(pair)) => pairs[pair].1 = Some(position),
        }
    }
    Ok(pairs)
}

/// Collects the events of a run.
pub struct Recorder {
    clock: Arc<dyn Clock>,
    began: Duration,
    events: RefCell<Vec<Event>>,
    processes: Cell<u32>,
}

impl Recorder {
    pub fn new(clock: Arc<dyn Clock>, settings: &Settings) -> Self {
        let recorder = Self {
            began: clock.monotonic(),
            clock,
            events: RefCell::default(),
            processes: Cell::new(0),
        };
        recorder.note("run", json!(settings));
        recorder
    }

    pub fn elapsed(&self) -> Duration {
        self.clock.monotonic() - self.began
    }

    pub fn new_process(&self) -> u32 {
        self.processes.replace(self.processes.get() + 1)
    }

    pub fn record(&self, mut event: Event) {
        let mut events = self.events.borrow_mut();
        (event.index, event.time) = (events.len(), self.elapsed().as_nanos() as u64);
        events.push(event);
    }

    /// Records an event of the harness itself.
    pub fn note(&self, f: &str, value: Value) {
        self.record(Event::new(Actor::Harness, Kind::Info, f, value));
    }

    /// Records an error, which keeps the run from passing.
    pub fn note_error(&self, during: &str, result: Result<()>) {
        if let Err(error) = result {
            self.note("error", json!(format!("{during}: {error:#}")));
        }
    }

    pub fn so_far(&self) -> Result<History> {
        History::new(self.events.borrow().clone())
    }

    pub fn finish(&self) -> Result<History> {
        History::new(self.events.take())
    }
}

#[cfg(test)]
pub mod script {
    //! Histories written by hand.

    use super::*;

    pub struct Script(Vec<Event>, &'static str);

    impl Script {
        pub fn new(workload: &'static str) -> Self {
            let settings = json!({"workloads": [workload]});
            Self(Vec::new(), workload).other(Actor::Harness, "run", settings)
        }

        fn push(mut self, mut event: Event) -> Self {
            (event.index, event.time) = (self.0.len(), self.0.len() as u64 * 1_000_000);
            self.0.push(event);
            self
        }

        pub fn other(self, actor: Actor, f: &str, value: Value) -> Self {
            self.push(Event::new(actor, Kind::Info, f, value))
        }

        pub fn event(self, process: u32, kind: Kind, f: &str, value: Value) -> Self {
            let mut event = Event::new(Actor::Client(process), kind, f, value);
            event.workload = self.1.to_owned();
            self.push(event)
        }

        /// An operation of process 0 that succeeds before the next one begins.
        pub fn ok(self, f: &str, input: Value, output: Value) -> Self {
            self.event(0, Kind::Invoke, f, input)
                .event(0, Kind::Ok, f, output)
        }

        /// An operation of process 0 whose completion repeats its input.
        pub fn ends(self, kind: Kind, f: &str, input: Value) -> Self {
            self.event(0, Kind::Invoke, f, input.clone())
                .event(0, kind, f, input)
        }

        /// Gives the last event a time in seconds, and a node.
        pub fn at(mut self, seconds: u64, node: Option<usize>) -> Self {
            let event = self.0.last_mut().unwrap();
            (event.time, event.node) = (seconds * 1_000_000_000, node);
            self
        }

        pub fn with_error(mut self, error: &str) -> Self {
            self.0.last_mut().unwrap().error = error.to_owned();
            self
        }

        /// In the order of the times.
        pub fn history(mut self) -> History {
            self.0.sort_by_key(|it| it.time);
            for (index, event) in self.0.iter_mut().enumerate() {
                event.index = index;
            }
            History::new(self.0).unwrap()
        }

        /// The messages of the workload's checker, joined; empty if it accepts the history.
        pub fn findings(self) -> String {
            let workload = crate::workload::find(self.1).unwrap();
            let checked = workload.check(&self.history()).unwrap();
            let messages = checked.findings.into_iter().map(|it| it.message);
            messages.collect::<Vec<_>>().join("; ")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::script::Script;
    use super::*;

    fn stored() -> String {
        let script = Script::new("set").ok("add", json!(1), json!(true));
        let history = script.event(1, Kind::Invoke, "add", json!(2)).history();
        let mut bytes = Vec::new();
        history.write(&mut bytes).unwrap();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn a_stored_history_reads_back_also_with_a_bom_and_crlf() {
        let text = format!("\u{feff}{}\r\n", stored().replace('\n', "\r\n"));
        let history = History::read(text.as_bytes()).unwrap();
        let outcomes: Vec<Kind> = history.operations().map(|it| it.outcome()).collect();
        assert_eq!(outcomes, [Kind::Ok, Kind::Info]);
    }

    #[test]
    fn a_malformed_history_is_refused_with_its_place() {
        let text = stored();
        let lines: Vec<&str> = text.lines().collect();
        for (lines, expected) in [
            (vec![], "first event"),
            (vec![lines[0], "{"], "line 2"),
            (vec![lines[0], lines[2]], "no open call"),
            (vec![lines[0], lines[3], lines[1]], "out of order"),
        ] {
            let error = History::read(lines.join("\n").as_bytes()).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
