//! Bugs that can be planted, to prove that the simulation would find them.
//!
//! A site in production code asks `planted!("name")`. In a release build that is the constant `false`, and a `Limit`
//! is its usual value. A development build behaves alike until the simulation calls `enable`, so one build serves
//! tests and simulation. A bug is then active in the thread that activated it: a simulated cluster runs on one thread.
//! The feature `planted` enables all this from the start, for real nodes.
//!
//! What must hold: each name of [`REGISTRY`] has exactly one site, and no site has another name;
//! a planted bug is one change, of the kind that a review may miss. How to plant one is told in
//! simulation/README.md.

mod registry;

use std::sync::atomic::{AtomicBool, Ordering};

pub use self::registry::REGISTRY;

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bug {
    pub name: &'static str,
    /// What no longer holds, in one sentence.
    pub breaks: &'static str,
    /// Which check of the simulation is expected to see it.
    pub expected: &'static str,
}

/// Whether a planted bug of this name is active in this thread. To be used in an `if` at the one
/// site of the name.
#[macro_export]
macro_rules! planted {
    ($name:literal) => {
        $crate::planted::is_planted($name)
    };
}

#[cfg(all(feature = "planted", not(debug_assertions)))]
compile_error!(
    "the feature `planted` is for tests: it shrinks limits and compiles bugs in. Build releases without it"
);

/// Whether this build has the feature `planted`.
pub const COMPILED_IN: bool = cfg!(feature = "planted");

static ENABLED: AtomicBool = AtomicBool::new(COMPILED_IN);

/// Shrinks every [`Limit`] of this process and lets bugs be activated. Some limits shape stored data, so this must
/// precede any use of the engine. It has no effect in a release build.
pub fn enable() {
    ENABLED.store(true, Ordering::Relaxed);
}

/// Restores the usual limits, for a run that counts what a release would send. It must precede any use of the engine.
pub fn disable() {
    ENABLED.store(false, Ordering::Relaxed);
}

#[must_use]
#[inline(always)]
pub fn is_enabled() -> bool {
    cfg!(debug_assertions) && ENABLED.load(Ordering::Relaxed)
}

/// See [`crate::planted!`].
#[must_use]
#[inline(always)]
pub fn is_planted(name: &'static str) -> bool {
    is_enabled() && active::is_active(name)
}

/// A limit that the simulation shrinks, so that its short runs reach it.
#[derive(Clone, Copy, Debug)]
pub struct Limit<T = usize> {
    usual: T,
    small: T,
}

pub const fn limit<T>(usual: T, small: T) -> Limit<T> {
    Limit { usual, small }
}

impl<T> Limit<T> {
    #[inline(always)]
    pub fn get(self) -> T {
        if is_enabled() { self.small } else { self.usual }
    }
}

/// `usual`, or `small` with the feature `planted`.
#[must_use]
pub const fn bound(usual: usize, small: usize) -> usize {
    if COMPILED_IN { small } else { usual }
}

/// Always false without the feature `planted`.
#[cfg(not(feature = "planted"))]
#[must_use]
pub const fn is_active(_name: &'static str) -> bool {
    false
}

#[cfg(feature = "planted")]
pub use active::is_active;
pub use active::{Active, activate, activate_in_process, reached, sites_met};

mod active {
    use std::cell::{Cell, RefCell};
    use std::collections::BTreeSet;
    use std::marker::PhantomData;
    use std::sync::OnceLock;

    use super::REGISTRY;

    /// The bug that is active in all threads.
    static IN_PROCESS: OnceLock<&'static str> = OnceLock::new();

    thread_local! {
        /// The bug that is active here, and how often its site asked.
        static ACTIVE: Cell<Option<(&'static str, u64)>> = const { Cell::new(None) };
        /// The sites that asked while no bug was active.
        static MET: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
    }

    /// No bug has this name.
    #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
    #[error("no planted bug is called {0:?}")]
    pub struct UnknownBug(pub String);

    /// A planted bug, until this is dropped. It belongs to the thread that activated it.
    #[must_use = "the bug is planted until this is dropped"]
    #[derive(Debug)]
    pub struct Active(PhantomData<*const ()>);

    impl Drop for Active {
        fn drop(&mut self) {
            ACTIVE.set(None);
        }
    }

    /// Plants a bug in this thread, instead of the one before.
    ///
    /// # Errors
    /// When the registry has no bug of this name.
    pub fn activate(name: &str) -> Result<Active, UnknownBug> {
        ACTIVE.set(Some((registered(name)?, 0)));
        Ok(Active(PhantomData))
    }

    /// Plants a bug in all threads until the process ends. Only the first call has an effect.
    ///
    /// # Errors
    /// When the registry has no bug of this name.
    pub fn activate_in_process(name: &str) -> Result<(), UnknownBug> {
        let name = registered(name)?;
        IN_PROCESS.get_or_init(|| name);
        Ok(())
    }

    fn registered(name: &str) -> Result<&'static str, UnknownBug> {
        let bug = REGISTRY.iter().find(|bug| bug.name == name);
        bug.map(|bug| bug.name)
            .ok_or_else(|| UnknownBug(name.to_owned()))
    }

    /// How often the site of the active bug was reached since it was activated: 0 means that the
    /// run cannot have shown anything.
    #[must_use]
    pub fn reached() -> u64 {
        ACTIVE.get().map_or(0, |(_, reached)| reached)
    }

    /// The sites that this thread came by since the last call, while no bug was active: up to there a
    /// run with one of the other bugs is the same run.
    #[must_use]
    pub fn sites_met() -> BTreeSet<&'static str> {
        MET.take()
    }

    /// See [`crate::planted!`].
    #[must_use]
    pub fn is_active(name: &'static str) -> bool {
        if let Some(active) = IN_PROCESS.get() {
            return *active == name;
        }
        match ACTIVE.get() {
            Some((active, reached)) if active == name => {
                ACTIVE.set(Some((active, reached + 1)));
                true
            }
            Some(_) => false,
            None => {
                MET.with_borrow_mut(|met| met.insert(name));
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::path::Path;

    use super::*;

    fn collect_sites(directory: &Path, sites: &mut BTreeMap<String, usize>) {
        for entry in fs::read_dir(directory).expect("a readable directory") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                collect_sites(&path, sites);
            } else if path.extension().is_some_and(|it| it == "rs") && !path.ends_with("planted.rs")
            {
                let text = fs::read_to_string(&path).expect("a readable file");
                for (_, rest) in text
                    .match_indices("planted!(\"")
                    .map(|(at, it)| (at, &text[at + it.len()..]))
                {
                    let name = rest.split('"').next().unwrap_or_default();
                    *sites.entry(name.to_owned()).or_default() += 1;
                }
            }
        }
    }

    #[test]
    fn each_bug_has_one_site_and_each_site_a_bug() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR"))
            .ancestors()
            .nth(3)
            .expect("the workspace");
        let mut sites = BTreeMap::new();
        for sources in ["engram-core", "engram-client", "crates", "tools"] {
            collect_sites(&workspace.join(sources), &mut sites);
        }
        let expected: BTreeMap<String, usize> = REGISTRY
            .iter()
            .map(|bug| (bug.name.to_owned(), 1))
            .collect();
        assert_eq!(sites, expected);
        assert_eq!(expected.len(), REGISTRY.len(), "a name is there twice");
        assert!(REGISTRY.is_sorted_by_key(|bug| bug.name));
    }

    #[cfg(not(feature = "planted"))]
    #[test]
    fn nothing_is_planted_or_shrunk_unless_it_is_enabled() {
        let _active = activate("ack-before-fsync").expect("known");
        assert!(!planted!("ack-before-fsync"));
        assert_eq!(limit(1_024, 5).get(), 1_024);
    }

    #[cfg(feature = "planted")]
    #[test]
    fn a_bug_is_planted_until_it_is_dropped() {
        assert!(!is_active("edges-averaged"));
        let active = activate("edges-averaged").expect("known");
        assert!(is_active("edges-averaged") && !is_active("ack-before-fsync"));
        assert_eq!(reached(), 1);
        drop(active);
        drop(sites_met());
        assert!(!is_active("edges-averaged"));
        assert_eq!(sites_met(), ["edges-averaged"].into());
        assert!(sites_met().is_empty());
        assert!(activate("no such bug").is_err());
    }
}
