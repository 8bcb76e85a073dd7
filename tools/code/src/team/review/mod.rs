//! What a reviewer should know about the commits of a pull request.

mod markdown;
mod owners;
#[cfg(test)]
mod workflow_tests;

use futures::future::BoxFuture;
use serde::Serialize;

pub use self::owners::Owners;
use super::{BranchConflict, Checkout, HOOKS_FILE, Team, TeamError, Unchecked};
use crate::query::{
    self, Caveat, Change, CodeGraph, Dependent, GitBranch, Index, Item, TreeChanges, Unresolved,
};

/// The answer of [`Team::review`].
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Review {
    /// The commits that the range names, and the one from which the changes are counted.
    pub base: String,
    pub head: String,
    pub merge_base: String,
    /// Where the dependents are from.
    pub index: Index,
    pub changes: Vec<ReviewedChange>,
    /// The code that depends on the changes and did not change itself, the most confident first.
    /// What only imports an affected file comes last.
    pub affected: Vec<Dependent>,
    /// A limit has cut `affected` and `tests`.
    pub truncated: bool,
    /// Places with unresolved uses of a changed symbol's name.
    pub unresolved: Vec<Unresolved>,
    /// If no code depends on the changes: why some may nevertheless.
    pub caveats: Vec<Caveat>,
    /// The tests that changed, or that depend or may depend on a change.
    pub tests: Vec<Item>,
    pub documents: Vec<Document>,
    /// With the default branch and the other open ones. Null if the head is no indexed, open branch.
    pub conflicts: Option<Vec<BranchConflict>>,
    /// The head has more open conflicts than the hooks file allows.
    pub escalated: bool,
    pub blocked: bool,
    pub owners: Vec<Owners>,
    pub warnings: Vec<String>,
}

/// A symbol that changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ReviewedChange {
    #[serde(flatten)]
    pub change: Change,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_signature: Option<String>,
    /// The earlier id of an added symbol that came from another file as it was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moved_from: Option<String>,
}

/// A document that describes something that changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Document {
    pub id: String,
    /// The id of one such symbol or file.
    pub describes: String,
    /// The range changes the document too.
    pub updated: bool,
}

/// What git says about a range.
struct Commits {
    base: String,
    head: String,
    merge_base: String,
    /// The branch that the head was named by.
    branch: Option<String>,
    range: TreeChanges,
    owners: (Vec<Owners>, Option<String>),
}

impl Commits {
    fn read(checkout: &Checkout, range: &str, prefix: &str) -> Result<Self, TeamError> {
        let repository = &checkout.repository;
        let names = range
            .split_once("...")
            .or(range.split_once(".."))
            .unwrap_or((range, ""));
        let names = [names.0, names.1].map(|it| if it.is_empty() { "HEAD" } else { it });
        let commit = |name: &str| {
            let cause = format!("git knows no commit {name:?}");
            repository
                .commit(name)?
                .ok_or_else(|| TeamError::invalid(cause, "a range such as origin/main..HEAD"))
        };
        let (base, head) = (commit(names[0])?, commit(names[1])?);
        let Some(merge_base) = repository.merge_base(&base, &head)? else {
            let cause = format!("{:?} and {:?} have no common commit", names[0], names[1]);
            return Err(TeamError::invalid(
                cause,
                "in a shallow clone, git fetch --unshallow",
            ));
        };
        let top = repository.top();
        let files = top.changed_files(&merge_base, &head)?;
        let files = Vec::from_iter(files.into_iter().map(|it| it.path));
        Ok(Self {
            branch: repository.branch_of(names[1])?,
            range: TreeChanges::of_range(repository, prefix, &merge_base, &head)?,
            // As on the forges, a pull request cannot choose its own reviewers.
            owners: owners::owners_of(&top, &base, &files)?,
            base,
            head,
            merge_base,
        })
    }
}

impl Team {
    /// Describes what the head of `BASE..HEAD` changed since its merge base with the base. It writes nothing.
    ///
    /// # Errors
    /// When git does not know the range or the space cannot be read, and when the hooks file could
    /// block the head but the head is not indexed.
    pub fn review<'a>(&'a self, range: &'a str) -> BoxFuture<'a, Result<Review, TeamError>> {
        Box::pin(async move {
            let (range, prefix, space) = (
                range.to_owned(),
                self.home.prefix(),
                self.home.space.clone(),
            );
            let commits = self
                .locally(move |it| Commits::read(it, &range, &prefix))
                .await?;
            let default = self.home.default_branch().await?;
            let default = default.ok_or(query::Error::NotIndexed { space })?;
            let (revision, branch) = Box::pin(self.index_of(&commits, &default)).await?;
            let graph = |revision: &str| CodeGraph::new(&self.home.client, revision);
            let (paths, changes) = (commits.range.paths(), commits.range.symbols());
            let before = graph(&default.revision);
            let effects = Box::pin(graph(&revision).effects(commits.range, &before)).await?;
            let impact = effects.impact;
            let change = |(change, old_signature, moved_from)| ReviewedChange {
                change,
                old_signature,
                moved_from,
            };
            let document = |(id, describes)| Document {
                updated: paths.contains(&id),
                id,
                describes,
            };
            let mut review = Review {
                warnings: warnings(&impact, &commits.head),
                base: commits.base,
                head: commits.head,
                merge_base: commits.merge_base,
                index: impact.index,
                changes: changes.into_iter().map(change).collect(),
                affected: impact.dependents,
                truncated: impact.truncated || impact.depth_reached,
                unresolved: [impact.unresolved, impact.unresolved_references].concat(),
                caveats: impact.caveats,
                tests: effects.tests,
                documents: effects.documents.into_iter().map(document).collect(),
                conflicts: None,
                escalated: false,
                blocked: false,
                owners: commits.owners.0,
            };
            review.warnings.extend(commits.owners.1);
            Box::pin(self.add_conflicts(&mut review, branch.as_deref(), &default)).await?;
            Ok(review)
        })
    }

    /// The best index of the head, and the name of the branch that is at exactly that commit.
    async fn index_of(
        &self,
        commits: &Commits,
        default: &GitBranch,
    ) -> Result<(String, Option<String>), TeamError> {
        let mut branches = self.home.branches().await?;
        let is_named = |it: &GitBranch| commits.branch.as_ref() == Some(&it.name);
        branches.insert(0, default.clone());
        branches.sort_by_key(|it| !is_named(it));
        if let Some(branch) = branches
            .iter()
            .find(|it| it.is_settled() && it.is_at(&commits.head))
        {
            return Ok((branch.revision.clone(), Some(branch.name.clone())));
        }
        let nearest = branches.iter().find(|it| is_named(it)).unwrap_or(default);
        let kept = Box::pin(self.home.revision_of(&nearest.space, &commits.head)).await?;
        // Uncommitted changes on top of the head are near enough, and the answer says so.
        let is_at_head =
            nearest.is_settled() && nearest.state.commit.as_ref() == Some(&commits.head);
        Ok((
            kept.unwrap_or_else(|| nearest.revision.clone()),
            is_at_head.then(|| nearest.name.clone()),
        ))
    }

    async fn add_conflicts(
        &self,
        review: &mut Review,
        branch: Option<&str>,
        default: &GitBranch,
    ) -> Result<(), TeamError> {
        let (trust, policy) = self.policy().await?;
        let (head, tip) = (
            review.head.clone(),
            default.state.commit.clone().unwrap_or_default(),
        );
        if self
            .locally(move |it| Ok(it.repository.is_ancestor(&head, &tip)?))
            .await?
        {
            review.conflicts = Some(Vec::new());
            return Ok(());
        }
        review
            .warnings
            .extend(trust.warning().filter(|_| branch.is_none()));
        if let Some(branch) = branch {
            let check = Box::pin(self.compare(trust, &policy, Some(branch))).await?;
            review.escalated = check.escalated.contains_key(branch);
            review.blocked = review.escalated && check.blocks;
            review.warnings.extend(check.warnings);
            review
                .warnings
                .extend(check.unchecked.iter().map(Unchecked::describe));
            review.conflicts = check
                .branches
                .iter()
                .any(|it| it == branch)
                .then_some(check.conflicts);
        }
        match review.conflicts.is_none() && policy.escalation.is_some_and(|it| it.block) {
            true => Err(TeamError::invalid(
                format!(
                    "the head is no indexed, open branch, so it is unknown whether {HOOKS_FILE} blocks it"
                ),
                "engram code hooks run BRANCH",
            )),
            false => Ok(()),
        }
    }
}

fn warnings(impact: &query::Impact, head: &str) -> Vec<String> {
    let (index, mut warnings) = (&impact.index, Vec::new());
    let commits = index.repositories.values().chain([&index.commit]);
    let is_of_head = commits.flatten().any(|it| it == head);
    let diff = impact.diff.as_ref();
    let stale = diff.and_then(|it| it.stale_files.first());
    if !is_of_head || index.dirty {
        warnings.push("the index is not from the head, so dependents may be missing or gone until engram code hooks run".to_owned());
    } else if let Some(path) = stale {
        warnings.push(format!("the index has another version of {path}; check --path, which must be the indexed directory"));
    }
    warnings.extend(diff.and_then(|it| {
        let (first, count) = (it.unreadable_files.first()?, it.unreadable_files.len());
        Some(format!(
            "changes that cannot be compared, such as {first}, count as a whole: {count}"
        ))
    }));
    warnings.extend(index.warnings.iter().cloned());
    warnings
}
