//! Questions about an indexed source tree. The guide is docs/guides/code-queries.md.
//!
//! ```no_run
//! # async fn example(client: engram_client::Client) -> Result<(), engram_code::query::Error> {
//! use engram_code::query::{CodeGraph, ImpactOptions};
//!
//! let graph = CodeGraph::new(&client, "repo");
//! for dependent in graph.impact("AuthService.login", &ImpactOptions::default()).await?.dependents {
//!     println!("{} {}", dependent.item.id, dependent.confidence);
//! }
//! # Ok(()) }
//! ```
//!
//! Answers serialise to the JSON of the command line and of the MCP tools. An answer takes several
//! reads, which are one snapshot only if the space names a point, as `repo:v1` does.

mod authored;
mod changed_files;
mod checkout;
mod components;
mod conflicts;
mod context;
mod cycles;
mod diff_impact;
mod duplicates;
mod edits;
mod find;
mod range;
mod reads;
mod unused;
mod worktree;

use std::sync::Arc;

use engram_client::{Client, SpaceClient};
use futures::future::BoxFuture;

pub use authored::Authored;
pub(crate) use conflicts::{BranchRecord, GitBranch, Home, OWN_COMMITS_MAX, Pair};
pub use conflicts::{Conflict, ConflictKind, ConflictOptions, Conflicts, Side, Sides, Tier};
pub use context::{Context, Passage};
pub use cycles::{Cycle, CycleOptions, CycleStep, Cycles};
pub use duplicates::{Duplicate, DuplicateGroup, DuplicateOptions, Duplicates, Likeness};
pub use find::{Found, Hit};
pub use unused::{Unused, UnusedOptions, UnusedSymbol};
pub(crate) use worktree::TreeChanges;

use crate::git::Repository;
use crate::questions::Questions;
pub use crate::questions::{
    Call, Callees, Callers, Caveat, CaveatKind, Change, ChangeKind, Checkout, Dependent, Error,
    Files, Impact, ImpactOptions, Index, Item, Reference, Step, Unresolved, WorktreeDiff, limits,
};
use crate::schema::{self, IndexState};

/// The code graph in one space, branch or past state. Cheap to clone.
#[derive(Clone, Debug)]
pub struct CodeGraph {
    client: Client,
    space: SpaceClient,
    questions: Questions,
    /// Its branch was chosen, although the name of the default one does not show that.
    is_chosen: bool,
    /// The working tree by which the branch was chosen.
    worktree: Option<Repository>,
    /// The other repositories of which this branch has another commit than its space.
    outdated: Vec<String>,
}

impl CodeGraph {
    /// `space` is `repo`, `repo@branch`, or either with `:POINT`. Sends nothing.
    pub fn new(client: &Client, space: &str) -> Self {
        let space = client.space(space);
        Self {
            client: client.clone(),
            questions: Questions::new(Arc::new(space.clone()), space.name()),
            space,
            is_chosen: false,
            worktree: None,
            outdated: Vec::new(),
        }
    }

    /// The space, branch or past state that it reads.
    pub fn space(&self) -> &str {
        self.space.name()
    }

    /// The commit and time that the graph is from.
    ///
    /// # Errors
    /// [`Error::NotIndexed`], or a failed read.
    pub async fn index(&self) -> Result<Index, Error> {
        self.questions
            .index_of(IndexState::read(&self.space).await?)
    }

    /// What calls a symbol, and what uses it otherwise. `symbol` is an id, a qualified name, a name or `PATH:LINE`.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn callers<'a>(
        &'a self,
        symbol: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, Result<Callers, Error>> {
        Box::pin(async move {
            let mut answer = self.questions.callers(symbol, limit).await?;
            if answer.has_no_other_caller() {
                answer
                    .caveats
                    .extend(self.worktree_caveats(&answer.index).await?);
            }
            Ok(answer)
        })
    }

    /// What a symbol calls. `symbol` is as for [`Self::callers`].
    ///
    /// # Errors
    /// See [`Error`].
    pub fn callees<'a>(
        &'a self,
        symbol: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, Result<Callees, Error>> {
        self.questions.callees(symbol, limit)
    }

    /// What depends on a symbol or a file. `symbol` is as for [`Self::callers`].
    ///
    /// # Errors
    /// See [`Error`].
    pub fn impact<'a>(
        &'a self,
        symbol: &'a str,
        options: &'a ImpactOptions,
    ) -> BoxFuture<'a, Result<Impact, Error>> {
        Box::pin(async move {
            let mut answer = self.questions.impact(symbol, options).await?;
            if answer.reaches_no_code() {
                answer
                    .caveats
                    .extend(self.worktree_caveats(&answer.index).await?);
            }
            Ok(answer)
        })
    }

    /// The graph of another branch of the same space, at the same point if this one names one.
    /// `name` is the default branch, a git branch, an Engram branch, or `SPACE@BRANCH`.
    ///
    /// # Errors
    /// [`Error::UnknownBranch`], or a failed read.
    pub async fn branch(&self, name: &str) -> Result<Self, Error> {
        let space = self.family().await?.space_of(name)?;
        Ok(Self {
            is_chosen: true,
            ..self.at_same_point(&space)
        })
    }

    /// The present state of the space that this graph is, or is a branch of.
    fn root(&self) -> Self {
        let root = self.space.name().split(['@', ':']).next();
        Self::new(&self.client, root.unwrap_or_default())
    }

    fn at_same_point(&self, space: &str) -> Self {
        match self.space.name().split_once(':') {
            Some((_, point)) => Self::new(&self.client, &format!("{space}:{point}")),
            None => Self::new(&self.client, space),
        }
    }

    async fn family(&self) -> Result<Family, Error> {
        let root = self.root();
        let history = async { Ok(root.space.describe_history().await?) };
        let (index, history) = futures::try_join!(root.index(), history)?;
        Ok(Family {
            root: index.space,
            default_branch: index.git_branch,
            branches: history.branches,
        })
    }
}

/// A space and its branches.
struct Family {
    root: String,
    default_branch: Option<String>,
    branches: Vec<engram_client::types::Branch>,
}

impl Family {
    fn branch(&self, space: &str) -> Option<&engram_client::types::Branch> {
        self.branches.iter().find(|branch| branch.name == space)
    }

    fn space_of(&self, name: &str) -> Result<String, Error> {
        let of_git = schema::space_of_branch(&self.root, self.default_branch.as_deref(), name);
        let exists = |space: &&str| *space == self.root || self.branch(space).is_some();
        if let Some(space) = [&*of_git, name].into_iter().find(exists) {
            return Ok(space.to_owned());
        }
        let others = self
            .branches
            .iter()
            .filter_map(|it| Some(it.name.split_once('@')?.1));
        let known = [self.default_branch.as_deref().unwrap_or(&self.root)]
            .into_iter()
            .chain(others);
        Err(Error::UnknownBranch {
            name: name.to_owned(),
            known: known
                .take(limits::CANDIDATES_MAX)
                .map(String::from)
                .collect(),
        })
    }
}
