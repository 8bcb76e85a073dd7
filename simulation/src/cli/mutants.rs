//! `simulate mutants`: each planted bug must be caught, on a seed that passes without it.
//!
//! A seed is run in the small worlds of one log, one partition and one spread first, then with a whole cluster. All bugs get
//! their first seed, then all that are left their second, and so on, so that the easy ones are known
//! soon and all processors work on the hard ones in the end. A bug with a case in the scenario `commits`
//! gets only the seeds of that case; any other seed is the seed of `simulate run`.
//! A seed is run without any bug first: that tells whether it
//! passes, and which bugs' sites it meets. With any other bug it would be the same run again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use super::Mutants;

/// Runs between two words about what is not found yet.
const PROGRESS_EVERY: usize = 50;

/// What came of one bug.
struct Hunt {
    name: &'static str,
    breaks: &'static str,
    /// The first seed it gets.
    first: u64,
    /// Seeds given out so far.
    given: u64,
    /// Seeds that were run.
    tried: u64,
    /// Those of them in which the bug's site was met.
    met: u64,
    /// Those that fail without the bug too: they prove nothing.
    spoiled: u64,
    caught: Option<Catch>,
    /// Working time of its runs.
    took: Duration,
}

struct Catch {
    seed: u64,
    invariant: String,
    words: String,
}

/// One run that is to be made: the bug's place in the list, and the seed.
#[derive(Clone, Copy)]
struct Try {
    bug: usize,
    seed: u64,
}

/// What came of it.
struct Tried {
    met: bool,
    /// The invariant that broke, and in which words.
    broken: Option<(String, String)>,
    /// It breaks without the bug: it was not tried with it.
    spoiled: bool,
    took: Duration,
}

pub fn run(arguments: &Mutants, time_limit: Duration) -> bool {
    use engram_core::planted::REGISTRY;

    use super::pool::Began;
    use super::{Output, pool};

    let chosen = REGISTRY.iter().filter(|bug| match &arguments.name[..] {
        // `make test-answers-planted` finds these.
        [] => !bug.name.starts_with("query-"),
        names => names.iter().any(|it| it == bug.name),
    });
    let hunts: Vec<Hunt> = chosen.map(|bug| Hunt::new(bug, arguments.first)).collect();
    if hunts.len() < arguments.name.len() || hunts.is_empty() {
        eprintln!("not all of {:?} are planted bugs", arguments.name);
        return false;
    }
    let began = Began::now();
    let names: Vec<&'static str> = hunts.iter().map(|hunt| hunt.name).collect();
    let hunts = Mutex::new(hunts);
    let clean = Clean::default();
    let mut runs = 0_usize;
    let queue = Queue {
        hunts: &hunts,
        turn: 0,
        seeds: arguments.seeds,
        with: &arguments.with,
        time_limit,
    };
    pool::each(
        queue,
        arguments.jobs,
        |one| attempt(names[one.bug], one.seed, &clean),
        |done| {
            let mut hunts = lock(&hunts);
            let hunt = &mut hunts[done.item.bug];
            match done.result {
                Ok(tried) => {
                    let words = hunt.take(done.item.seed, tried);
                    if let Some(words) = words {
                        let open = hunts.iter().filter(|hunt| hunt.caught.is_none()).count();
                        let elapsed = began.elapsed().as_secs_f64();
                        eprintln!("{elapsed:6.0} s, {open} left: {words}");
                    }
                }
                Err(panic) => eprintln!("{}: the simulation panicked: {panic}", hunt.name),
            }
            runs += 1;
            if runs.is_multiple_of(PROGRESS_EVERY) {
                eprintln!("{runs} runs; not found yet: {}", open_hunts(&hunts));
            }
            true
        },
    );
    let hunts = hunts.into_inner().unwrap_or_else(|held| held.into_inner());
    match arguments.output {
        Output::Table => print!("{}", table(&hunts, time_limit)),
        Output::Json => println!("{}", json(&hunts, time_limit)),
    }
    hunts.iter().all(|hunt| hunt.caught.is_some())
}

/// Those that are not found, each with the seeds that it was met in and those that it was tried in.
fn open_hunts(hunts: &[Hunt]) -> String {
    let open = hunts.iter().filter(|hunt| hunt.caught.is_none());
    let open: Vec<String> = open
        .map(|hunt| format!("{} ({} of {})", hunt.name, hunt.met, hunt.tried))
        .collect();
    open.join(", ")
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|held| held.into_inner())
}

impl Hunt {
    fn new(bug: &engram_core::planted::Bug, first: u64) -> Self {
        Self {
            name: bug.name,
            breaks: bug.breaks,
            first,
            given: 0,
            tried: 0,
            met: 0,
            spoiled: 0,
            caught: None,
            took: Duration::ZERO,
        }
    }

    /// Notes a run; what to tell when it was a catch.
    fn take(&mut self, seed: u64, tried: Tried) -> Option<String> {
        self.tried += 1;
        self.met += u64::from(tried.met);
        self.took += tried.took;
        self.spoiled += u64::from(tried.spoiled);
        let (invariant, words) = tried.broken?;
        // Two seeds may be under way at the same time: the lower one is the one it took.
        if self.caught.as_ref().is_some_and(|catch| catch.seed < seed) {
            return None;
        }
        let seeds = seed - self.first + 1;
        let short: String = words.chars().take(300).collect();
        let text = format!(
            "{}: {invariant} (seed {seed}), {seeds} seeds, {:.0} s\n    {short}",
            self.name,
            self.took.as_secs_f64()
        );
        self.caught = Some(Catch {
            seed,
            invariant,
            words,
        });
        Some(text)
    }

    /// Seeds until it was caught, or all that were tried.
    fn seeds(&self) -> u64 {
        let caught = self.caught.as_ref();
        let caught = caught.map(|catch| catch.seed - self.first + 1);
        caught.unwrap_or(self.tried)
    }
}

/// The runs to be made, bug after bug and seed after seed, until a bug is caught or given up.
struct Queue<'a> {
    hunts: &'a Mutex<Vec<Hunt>>,
    turn: usize,
    seeds: u64,
    with: &'a [String],
    time_limit: Duration,
}

impl Iterator for Queue<'_> {
    type Item = Try;

    fn next(&mut self) -> Option<Try> {
        loop {
            let next = self.in_turn()?;
            if super::plan_has(next.seed, self.with) {
                return Some(next);
            }
        }
    }
}

impl Queue<'_> {
    fn in_turn(&mut self) -> Option<Try> {
        let mut hunts = lock(self.hunts);
        let open = |hunt: &Hunt| {
            hunt.caught.is_none() && hunt.given < self.seeds && hunt.took < self.time_limit
        };
        // Nobody gets the next seed before all others had theirs.
        let least = hunts
            .iter()
            .filter(|hunt| open(hunt))
            .map(|hunt| hunt.given)
            .min()?;
        let count = hunts.len();
        let mut turns = (0..count).map(|ahead| (self.turn + ahead) % count);
        let bug = turns.find(|bug| open(&hunts[*bug]) && hunts[*bug].given == least)?;
        self.turn = bug + 1;
        let seed = hunts[bug].first + hunts[bug].given;
        hunts[bug].given += 1;
        Some(Try { bug, seed })
    }
}

/// How seeds go without any bug: each is run once, when somebody asks.
#[derive(Default)]
struct Clean(Mutex<BTreeMap<(Where, u64), RanOnce>>);

type RanOnce = Arc<OnceLock<Ran>>;

impl Clean {
    fn run(&self, world: Where, seed: u64) -> RanOnce {
        let ran_once = Arc::clone(lock(&self.0).entry((world, seed)).or_default());
        ran_once.get_or_init(|| ran(world, seed, None));
        ran_once
    }
}

/// Where a seed is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Where {
    Logs,
    Replicas,
    Overlays,
    Pushes,
    Bootstrap,
    /// An index into `scenario::ALL`.
    Scenario(usize),
    Commits,
    Cluster,
}

/// A run as far as a hunt is concerned.
struct Ran {
    /// The site of the planted bug, or all that were met where none was planted.
    met: BTreeSet<&'static str>,
    /// The invariant that broke, and in which words.
    broken: Option<(String, String)>,
}

fn ran(world: Where, seed: u64, planted: Option<&'static str>) -> Ran {
    use engram_simulation::thread::on_own_thread;
    use engram_simulation::{bootstrap, commits, logs, overlays, pushes, replicas, scenario};

    match world {
        Where::Logs => small(planted, "one log", || {
            logs::run(logs::Setup::of(seed)).violations
        }),
        Where::Replicas => small(planted, "replicas are equal", || {
            replicas::world::run(replicas::world::Setup::of(seed)).differences
        }),
        Where::Overlays => small(planted, "overlays", || {
            overlays::run(overlays::Setup::of(seed)).violations
        }),
        Where::Pushes => small(planted, "answers say what they lack", || {
            pushes::run(pushes::Setup::of(seed)).violations
        }),
        Where::Bootstrap => small(planted, "one cluster", || bootstrap::run(seed).violations),
        Where::Scenario(index) => {
            let scenario = &scenario::ALL[index];
            engram_simulation::run::warm_up();
            on_own_thread(seed, move || {
                small(planted, scenario.name, || (scenario.run)(seed))
            })
        }
        Where::Commits => {
            engram_simulation::run::warm_up();
            on_own_thread(seed, move || {
                small(planted, &format!("commits --first {seed}"), || {
                    commits::run(seed)
                })
            })
        }
        Where::Cluster => cluster(seed, planted),
    }
}

/// Runs a world of one partition, on this thread.
fn small(planted: Option<&'static str>, invariant: &str, run: impl FnOnce() -> Vec<String>) -> Ran {
    use engram_core::planted::{activate, reached, sites_met};

    drop(sites_met());
    let active = planted.map(|name| activate(name).unwrap_or_else(|error| panic!("{error}")));
    let violations = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run));
    let met = match planted {
        Some(name) => (reached() > 0).then_some(name).into_iter().collect(),
        None => sites_met(),
    };
    drop(active);
    let first = violations.map_or_else(
        |panic| Some(super::pool::words(panic.as_ref())),
        |violations| violations.into_iter().next(),
    );
    Ran {
        met,
        broken: first.map(|words| (invariant.to_owned(), words)),
    }
}

fn cluster(seed: u64, planted: Option<&'static str>) -> Ran {
    use engram_simulation::shrink::Reduction;

    use super::seeds::run_reduced;

    match std::panic::catch_unwind(|| run_reduced(&Reduction::whole(seed), planted)) {
        Ok(report) => {
            let first = report.violations.first();
            let planted = planted.filter(|_| report.planted_met > 0);
            Ran {
                met: planted.into_iter().chain(report.sites_met).collect(),
                broken: first.map(|first| (first.invariant.to_owned(), first.to_string())),
            }
        }
        Err(_) => Ran {
            met: planted.into_iter().collect(),
            broken: Some(("the simulation's own asserts".to_owned(), String::new())),
        },
    }
}

fn attempt(name: &'static str, seed: u64, clean: &Clean) -> Tried {
    let began = super::pool::Began::now();
    let mut tried = Tried {
        met: false,
        broken: None,
        spoiled: false,
        took: Duration::ZERO,
    };
    // A scenario is a whole cluster, too, and would double the time of every other hunt.
    let mut scenarios = engram_simulation::scenario::ALL.iter();
    let own = scenarios.position(|it| it.bugs.iter().any(|bug| name.starts_with(bug)));
    let small = [
        Where::Logs,
        Where::Replicas,
        Where::Overlays,
        Where::Pushes,
        Where::Bootstrap,
    ];
    let (worlds, seed) = match engram_simulation::commits::aimed_seed(name, seed) {
        Some(aimed) => (vec![Where::Commits], aimed),
        None => {
            let cluster = own.map_or(Where::Cluster, Where::Scenario);
            (small.into_iter().chain([cluster]).collect(), seed)
        }
    };
    for world in worlds {
        let without = clean.run(world, seed);
        let Some(without) = without.get().filter(|ran| ran.met.contains(name)) else {
            continue;
        };
        tried.met = true;
        if without.broken.is_some() {
            tried.spoiled = true;
            continue;
        }
        let ran = ran(world, seed, Some(name));
        if ran.broken.is_some() {
            tried.spoiled = false;
            tried.broken = ran.broken;
            break;
        }
    }
    tried.took = began.elapsed();
    tried
}

fn verdict(hunt: &Hunt, time_limit: Duration) -> String {
    match &hunt.caught {
        Some(catch) => format!("{} (seed {})", catch.invariant, catch.seed),
        None if hunt.took >= time_limit => "NOT FOUND: time limit".to_owned(),
        None => "NOT FOUND".to_owned(),
    }
}

fn table(hunts: &[Hunt], time_limit: Duration) -> String {
    let mut text = String::new();
    let width = hunts.iter().map(|hunt| hunt.name.len()).max().unwrap_or(0);
    let _written = writeln!(
        text,
        "\n{:width$}  seeds  met in  spoiled  seconds  caught by; what is planted",
        "bug"
    );
    for hunt in hunts {
        let _written = writeln!(
            text,
            "{:width$}  {:5}  {:6}  {:7}  {:7.0}  {}\n{:width$}                                  {}",
            hunt.name,
            hunt.seeds(),
            hunt.met,
            hunt.spoiled,
            hunt.took.as_secs_f64(),
            verdict(hunt, time_limit),
            "",
            hunt.breaks
        );
    }
    let found = hunts.iter().filter(|hunt| hunt.caught.is_some());
    let most = found.clone().map(|hunt| hunt.seeds()).max();
    let _written = writeln!(
        text,
        "{} of {} planted bugs were found, the hardest after {} seeds\n\
         met in: seeds in which the bug's site was reached; spoiled: seeds that fail without the bug, \
         too, and prove nothing",
        found.count(),
        hunts.len(),
        most.unwrap_or(0)
    );
    text
}

fn json(hunts: &[Hunt], time_limit: Duration) -> serde_json::Value {
    let hunts = hunts.iter().map(|hunt| {
        let catch = hunt.caught.as_ref();
        serde_json::json!({
            "bug": hunt.name,
            "breaks": hunt.breaks,
            "found": catch.is_some(),
            "invariant": catch.map(|catch| &catch.invariant),
            "seed": catch.map(|catch| catch.seed),
            "violation": catch.map(|catch| &catch.words),
            "seeds": hunt.seeds(),
            "met": hunt.met,
            "spoiled": hunt.spoiled,
            "seconds": hunt.took.as_secs_f64(),
            "out_of_time": catch.is_none() && hunt.took >= time_limit,
        })
    });
    hunts.collect()
}
