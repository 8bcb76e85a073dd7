//! The bounds of the questions. docs/guides/code-queries.md lists them.

/// A symbol's name or id, as given.
pub const SYMBOL_BYTES_MAX: usize = 1_024;
/// Definitions of one name that are compared with a symbol as given.
pub const NAMESAKES_MAX: usize = 1_000;
/// Candidates that an error lists.
pub const CANDIDATES_MAX: usize = 20;
/// Hits of `find`.
pub const HITS_MAX: usize = 200;
/// The budget of `context`.
pub const TOKENS_MAX: usize = 1_000_000;
/// Callers or callees of one answer, and the dependents that one step of `impact` compares.
pub const CALLS_MAX: usize = 10_000;
/// Dependents of one answer of `impact`.
pub const DEPENDENTS_MAX: usize = 1_000;
/// Steps from a change to a dependent.
pub const DEPTH_MAX: u32 = 32;
/// Files and symbols from which `impact` starts.
pub const SEEDS_MAX: usize = 10_000;
/// Levels of overridden methods through which a call is followed.
pub const OVERRIDES_MAX: usize = 4;
/// Places with unresolved calls that one answer lists.
pub const UNRESOLVED_MAX: usize = CALLS_MAX;
/// Bases of a class among which one from outside the tree is looked for.
pub const BASES_MAX: usize = 64;
/// Symbols that `unused` or `duplicates` holds while it reads a space.
pub const SCANNED_MAX: usize = 20_000_000;
/// Symbols of one answer of `unused`, and groups of one of `duplicates`.
pub const LISTED_MAX: usize = 10_000;
/// Copies of a function that an answer names.
pub const COPIES_MAX: usize = 20;
/// Functions with which `duplicates` compares one, for each band of its sketch.
pub const NEIGHBOURS_MAX: usize = 16;
/// Changed source files of a working tree.
pub const DIFF_FILES_MAX: usize = 5_000;
/// Associations in which `cycles` searches.
pub const CYCLE_EDGES_MAX: usize = 20_000_000;
/// Associations that the search for the shortest cycle reads, for each one of its component.
pub const CYCLE_PASSES_MAX: usize = 256;
/// Cycles of one answer.
pub const CYCLES_MAX: usize = 1_000;
/// Members of a component that an answer names.
pub const CYCLE_MEMBERS_MAX: usize = 100;
/// Changed symbols and new references of one branch.
pub const BRANCH_CHANGES_MAX: usize = 1_000_000;
/// Conflicts of one tier.
pub const CONFLICTS_MAX: usize = 10_000;
/// Steps from a change to the place where the impact of two branches overlaps.
pub const OVERLAP_DEPTH_MAX: u32 = 3;
/// Spreads that the questions of one process have in flight. Others wait, where a node would refuse.
pub const SPREADS_MAX: usize = 64;
/// Versions of the index record among which the merge base of two branches is looked for.
pub const INDEX_VERSIONS_MAX: u32 = 1_000;
