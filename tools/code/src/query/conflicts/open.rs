//! Compares the open branches of a repository with each other and with the default branch.
//!
//! A branch's changes are those since its own merge base with the default branch. What it merely took
//! from there is thus reported once, against the default branch, and not against every newer branch.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use engram_seams::Seams;

use super::branches::{GitBranch, Home, OWN_COMMITS_MAX};
use super::changes::Changes;
use super::{Branch, Conflict, ConflictKind, tiers};
use crate::git::{GitError, Repository};
use crate::query::{CodeGraph, Error};

/// The most recently indexed branches that are compared.
const OPEN_BRANCHES_MAX: usize = 100;

/// The result of comparing all pairs.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub default_branch: String,
    /// The names of the branches that were compared, without the default one.
    pub open: Vec<String>,
    pub pairs: Vec<Pair>,
    /// One branch or a pair that is open but could not be compared, and why.
    pub skipped: Vec<(Vec<String>, String)>,
    pub warnings: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Pair {
    pub names: [String; 2],
    /// For each side, the commits from and to which it changed. `None`: there is nothing to compare.
    pub spans: Option<[(String, String); 2]>,
    pub conflicts: Vec<(ConflictKind, Conflict)>,
    pub is_cut: bool,
}

/// An index, and the commit that it is from.
#[derive(Clone, Debug)]
struct Point {
    revision: String,
    commit: String,
}

struct Open {
    branch: GitBranch,
    base: Point,
    /// The newest first.
    own_commits: Vec<String>,
}

/// Why a branch is not compared.
enum Unfit {
    NotOpen,
    Unknown(String),
}

struct Surveyor<'a> {
    home: &'a Home,
    seams: &'a Seams,
    repository: &'a Repository,
    default: GitBranch,
    /// By the base commit and the branch's name.
    sides: HashMap<(String, String), Arc<Branch>>,
    survey: Survey,
}

fn commit_of(branch: &GitBranch) -> String {
    branch.state.commit.clone().unwrap_or_default()
}

impl Home {
    /// With `only`, just the pairs that include the branch of that name are compared.
    pub async fn survey(
        &self,
        seams: &Seams,
        repository: &Repository,
        only: Option<&str>,
    ) -> Result<Survey, Error> {
        let space = self.space.clone();
        let default = self.default_branch().await?;
        let mut surveyor = Surveyor {
            home: self,
            seams,
            repository,
            default: default.ok_or(Error::NotIndexed { space })?,
            sides: HashMap::new(),
            survey: Survey::default(),
        };
        let open = Box::pin(surveyor.open_branches(only)).await?;
        let is_wanted = |it: &Open| only.is_none_or(|name| it.branch.name == name);
        for (at, a) in open.iter().enumerate() {
            if is_wanted(a) {
                Box::pin(surveyor.against_default(a)).await?;
            }
            for b in open[at + 1..]
                .iter()
                .filter(|b| is_wanted(a) || is_wanted(b))
            {
                Box::pin(surveyor.between(a, b)).await?;
            }
        }
        Ok(Survey {
            default_branch: surveyor.default.name,
            open: open.into_iter().map(|it| it.branch.name).collect(),
            ..surveyor.survey
        })
    }
}

impl Surveyor<'_> {
    fn skip(&mut self, names: &[&str], reason: impl Into<String>) {
        let names = names.iter().map(|it| (*it).to_owned()).collect();
        self.survey.skipped.push((names, reason.into()));
    }

    /// Sorted by name.
    async fn open_branches(&mut self, first: Option<&str>) -> Result<Vec<Open>, Error> {
        if !self.default.is_settled() {
            self.skip(&[&self.default.name.clone()], "it is being indexed");
        }
        let mut branches = self.home.branches().await?;
        branches.sort_by_key(|it| (first == Some(&*it.name), it.state.indexed_millis));
        let mut open = Vec::new();
        for branch in branches.into_iter().rev() {
            let name = branch.name.clone();
            match Box::pin(self.examine(branch)).await? {
                Ok(_) if open.len() == OPEN_BRANCHES_MAX => self.skip(
                    &[&name],
                    format!("{OPEN_BRANCHES_MAX} open branches were indexed more recently"),
                ),
                Ok(found) => open.push(found),
                Err(Unfit::Unknown(reason)) => self.skip(&[&name], reason),
                Err(Unfit::NotOpen) => {}
            }
        }
        open.sort_by(|a, b| a.branch.name.cmp(&b.branch.name));
        Ok(open)
    }

    async fn examine(&mut self, branch: GitBranch) -> Result<Result<Open, Unfit>, Error> {
        if !branch.is_settled() {
            return Ok(Err(Unfit::Unknown("it is being indexed".to_owned())));
        }
        let (repository, commit) = (self.repository.clone(), commit_of(&branch));
        let (tip, default) = (commit.clone(), commit_of(&self.default));
        let ask_git = move || {
            let base = repository.merge_base(&tip, &default)?;
            let own = |base| repository.commits_between(base, &tip, OWN_COMMITS_MAX);
            let own = base.as_deref().map(own).transpose()?;
            Ok::<_, GitError>((base, own.unwrap_or_default()))
        };
        let (git_base, mut own_commits) = self.seams.blocking(ask_git).await?;
        let record = branch.current_record();
        let base = record.map_or(git_base.clone(), |it| it.base_commit.clone());
        let is_empty = [&base, &git_base].contains(&&Some(commit)) && !branch.state.dirty;
        if is_empty || record.is_some_and(|it| it.closed || it.base_commit.is_none()) {
            return Ok(Err(Unfit::NotOpen));
        }
        let revision = match (record, &base) {
            (Some(record), Some(base)) => {
                own_commits.clone_from(&record.own_commits);
                Some(format!("{}:{}", branch.space, self.home.base_tag(base)))
            }
            (None, Some(base)) => match self.kept(base, [&self.default, &branch]).await? {
                Some(revision) => Some(revision),
                None => branch.fork.clone(),
            },
            (_, None) => {
                self.survey.warnings.push(format!(
                    "this clone lacks the commits of {}, so that branch is compared from where its index forked",
                    branch.name
                ));
                branch.fork.clone()
            }
        };
        let revision = revision.unwrap_or_default();
        let state = self.home.state_at(&revision).await?.unwrap_or_default();
        match state
            .commit
            .filter(|it| base.as_ref().is_none_or(|base| base == it))
        {
            Some(commit) if state.complete => Ok(Ok(Open {
                base: Point { revision, commit },
                branch,
                own_commits,
            })),
            _ => Ok(Err(Unfit::Unknown(
                "no index of its merge base is kept; engram code hooks run makes one".to_owned(),
            ))),
        }
    }

    async fn kept(&self, commit: &str, places: [&GitBranch; 2]) -> Result<Option<String>, Error> {
        for place in places {
            if let Some(revision) = self.home.revision_of(&place.space, commit).await? {
                return Ok(Some(revision));
            }
        }
        Ok(None)
    }

    async fn against_default(&mut self, open: &Open) -> Result<(), Error> {
        let default = self.default.clone();
        match default.is_settled() {
            true => {
                self.compare([(&default, &open.base), (&open.branch, &open.base)])
                    .await
            }
            false => Ok(()),
        }
    }

    async fn between(&mut self, a: &Open, b: &Open) -> Result<(), Error> {
        let Some(shared) = a.own_commits.iter().find(|it| b.own_commits.contains(it)) else {
            return self
                .compare([(&a.branch, &a.base), (&b.branch, &b.base)])
                .await;
        };
        // One was started from the other, or has merged it. What they share is no change of either.
        let places = [&a.branch, &b.branch];
        let revision = match places.iter().find(|it| it.is_at(shared)) {
            Some(contained) => Some(contained.revision.clone()),
            None => self.kept(shared, places).await?,
        };
        let Some(revision) = revision else {
            let reason = "no index of the last commit that they share is kept";
            self.skip(&[&a.branch.name, &b.branch.name], reason);
            return Ok(());
        };
        let commit = shared.clone();
        let base = Point { revision, commit };
        self.compare([(&a.branch, &base), (&b.branch, &base)]).await
    }

    async fn compare(&mut self, sides: [(&GitBranch, &Point); 2]) -> Result<(), Error> {
        let mut pair = Pair {
            names: sides.map(|(branch, _)| branch.name.clone()),
            spans: None,
            conflicts: Vec::new(),
            is_cut: false,
        };
        if sides
            .iter()
            .all(|(branch, base)| !branch.is_at(&base.commit))
        {
            pair.spans = Some(sides.map(|(branch, base)| (base.commit.clone(), commit_of(branch))));
            match Box::pin(self.collide(sides)).await {
                Ok(found) => (pair.conflicts, pair.is_cut) = found,
                Err(error) if is_of_one_branch(&error) => {
                    self.skip(&[&pair.names[0], &pair.names[1]], error.to_string());
                    return Ok(());
                }
                Err(error) => return Err(error),
            }
        }
        self.survey.pairs.push(pair);
        Ok(())
    }

    /// The first two tiers.
    async fn collide(
        &mut self,
        [a, b]: [(&GitBranch, &Point); 2],
    ) -> Result<(Vec<(ConflictKind, Conflict)>, bool), Error> {
        let (a, b) = (self.side(a.0, a.1).await?, self.side(b.0, b.1).await?);
        let (broken, is_cut) = Box::pin(tiers::broken_uses(&a, &b)).await?;
        let same = tiers::same_symbols(&a, &b).into_iter();
        let same = same.map(|it| (ConflictKind::SameSymbol, it));
        let broken = broken.into_iter().map(|it| (ConflictKind::BrokenUse, it));
        let mut seen = HashSet::new();
        let all = same.chain(broken);
        let all = all.filter(|(_, it)| seen.insert((it.a.id.clone(), it.b.id.clone())));
        Ok((all.collect(), is_cut))
    }

    async fn side(&mut self, branch: &GitBranch, base: &Point) -> Result<Arc<Branch>, Error> {
        let key = (base.commit.clone(), branch.name.clone());
        if let Some(side) = self.sides.get(&key) {
            return Ok(Arc::clone(side));
        }
        let (client, prefix) = (&self.home.client, self.home.prefix());
        let mut changes = Box::pin(Changes::read(client, &base.revision, &branch.revision)).await?;
        changes.changed.retain(|id, _| id.starts_with(&prefix));
        let graph = CodeGraph::new(client, &branch.revision);
        let mut side = Branch {
            graph,
            changes,
            used: None,
        };
        Box::pin(side.learn_uses()).await?;
        let side = Arc::new(side);
        self.sides.insert(key, Arc::clone(&side));
        Ok(side)
    }
}

/// Too many changes, or a branch or tag that was dropped meanwhile.
fn is_of_one_branch(error: &Error) -> bool {
    match error {
        Error::Invalid(_) => true,
        Error::Client(error) => {
            error.kind == engram_client::ErrorKind::NotFound || error.code == "CURSOR_EXPIRED"
        }
        _ => false,
    }
}
