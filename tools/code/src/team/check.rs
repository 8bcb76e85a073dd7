//! Finds the conflicts between the open branches, and judges them by the hooks file.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use engram_types::backoff::Backoff;
use futures::future::BoxFuture;
use serde::Serialize;

use super::notices::{Announced, Ledger, Post};
use super::policy::Policy;
use super::rules::{Touch, Touches};
use super::{Checkout, Team, TeamError, Trust};
use crate::query::{ChangeKind, Conflict, ConflictKind, Pair, Side};
use crate::schema;

pub(super) const BUILT_IN_KINDS: [&str; 2] = ["same_symbol", "broken_use"];
/// The conflicts of one pair of branches that are reported.
pub(super) const PAIR_CONFLICTS_MAX: usize = 200;
/// A check is repeated if another one has changed what was announced.
const ATTEMPTS_MAX: u32 = 3;
const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(500));

/// The answer of [`Team::check`].
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Check {
    pub hooks_file: Trust,
    pub default_branch: String,
    /// The other open branches.
    pub branches: Vec<String>,
    pub conflicts: Vec<BranchConflict>,
    /// What may have further conflicts.
    pub unchecked: Vec<Unchecked>,
    /// The branches with more open conflicts than the hooks file allows, and how many each has.
    pub escalated: BTreeMap<String, usize>,
    /// The hooks file blocks the escalated branches.
    pub blocks: bool,
    pub notices: Announced,
    pub warnings: Vec<String>,
    /// Each pair that was compared, with the kinds of which not all conflicts are known.
    #[serde(skip)]
    pub(super) compared: BTreeMap<Vec<String>, Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct BranchConflict {
    /// `same_symbol`, `broken_use`, or the name of a rule.
    pub kind: String,
    /// The id of a symbol, or the key of a rule.
    pub subject: String,
    pub a: Party,
    pub b: Party,
    /// The decision of a `[[resolve]]` table.
    pub resolution: Option<Resolution>,
}

/// What one branch contributes to a conflict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Party {
    pub branch: String,
    /// The id of what it changed, or `PATH:LINE` of a rule's match.
    pub place: String,
    /// From the indexed directory.
    pub path: String,
    pub change: ChangeKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Resolution {
    /// The branch that need not adapt. Null: neither does.
    pub winner: Option<String>,
    pub reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Unchecked {
    /// One branch, or a pair.
    pub branches: Vec<String>,
    pub reason: String,
}

impl BranchConflict {
    /// Whether it is that branch's to fix.
    pub fn is_open_for(&self, branch: &str) -> bool {
        let is_lost = |it: &Resolution| it.winner.as_ref().is_some_and(|winner| winner != branch);
        (self.a.branch == branch || self.b.branch == branch)
            && self.resolution.as_ref().is_none_or(is_lost)
    }

    /// One line for people. `quote` marks up the names, which are users' text.
    pub fn describe(&self, quote: impl Fn(&str) -> String) -> String {
        let side = |it: &Party| {
            let verb = match it.change {
                ChangeKind::Signature if BUILT_IN_KINDS.contains(&&*self.kind) => {
                    "changed the signature of"
                }
                ChangeKind::Signature => "changed",
                change => change.describe(),
            };
            let object = match it.place == self.subject {
                true => "it".to_owned(),
                false if BUILT_IN_KINDS.contains(&&*self.kind) => {
                    format!("{}, which uses it", quote(&it.place))
                }
                false => format!("a match at {}", quote(&it.place)),
            };
            format!("{} {verb} {object}", quote(&it.branch))
        };
        let mut line = quote(&self.subject);
        if !BUILT_IN_KINDS.contains(&&*self.kind) {
            line += &format!(" (rule {})", quote(&self.kind));
        }
        line += &format!(": {}; {}", side(&self.a), side(&self.b));
        line.extend(self.resolution.iter().map(|it| match &it.winner {
            Some(winner) => format!(". Resolved for {}: {}", quote(winner), quote(&it.reason)),
            None => format!(". Accepted: {}", quote(&it.reason)),
        }));
        line
    }

    fn of_symbols(
        kind: ConflictKind,
        conflict: Conflict,
        [a, b]: &[String; 2],
        prefix: &str,
    ) -> Self {
        let party = |branch: &String, side: Side| Party {
            branch: branch.clone(),
            path: schema::file_id_of(side.id.strip_prefix(prefix).unwrap_or(&side.id)).to_owned(),
            place: side.id,
            change: side.change,
        };
        Self {
            kind: BUILT_IN_KINDS[usize::from(kind != ConflictKind::SameSymbol)].to_owned(),
            subject: conflict.symbol.id,
            a: party(a, conflict.a),
            b: party(b, conflict.b),
            resolution: None,
        }
    }

    fn of_rule(rule: &str, key: &str, sides: [&Touch; 2], [a, b]: &[String; 2]) -> Self {
        let party = |branch: &String, side: &Touch| Party {
            branch: branch.clone(),
            place: format!("{}:{}", side.path, side.line),
            path: side.path.clone(),
            change: side.change,
        };
        Self {
            kind: rule.to_owned(),
            subject: key.to_owned(),
            a: party(a, sides[0]),
            b: party(b, sides[1]),
            resolution: None,
        }
    }

    /// Each side is a branch and a path.
    #[cfg(test)]
    pub(super) fn example(kind: &str, a: (&str, &str), b: (&str, &str)) -> Self {
        let party = |(branch, path): (&str, &str)| Party {
            branch: branch.to_owned(),
            place: format!("{path}:f"),
            path: path.to_owned(),
            change: ChangeKind::Body,
        };
        Self {
            kind: kind.to_owned(),
            subject: party(a).place,
            a: party(a),
            b: party(b),
            resolution: None,
        }
    }
}

impl Unchecked {
    /// One line for people.
    pub fn describe(&self) -> String {
        format!(
            "{} not fully checked: {}",
            self.branches.join(" against "),
            self.reason
        )
    }
}

impl Check {
    pub fn is_blocked(&self) -> bool {
        self.blocks && !self.escalated.is_empty()
    }

    pub(super) fn new(hooks_file: Trust, default_branch: String, branches: Vec<String>) -> Self {
        Self {
            warnings: Vec::from_iter(hooks_file.warning()),
            hooks_file,
            default_branch,
            branches,
            conflicts: Vec::new(),
            unchecked: Vec::new(),
            escalated: BTreeMap::new(),
            blocks: false,
            notices: Announced::default(),
            compared: BTreeMap::new(),
        }
    }

    fn note_unchecked(&mut self, branches: &[String], reason: String) {
        let branches = branches.to_vec();
        let unchecked = Unchecked { branches, reason };
        if !self.unchecked.contains(&unchecked) {
            self.unchecked.push(unchecked);
        }
    }

    /// Blocks. It applies the rules and the policy's decisions.
    fn add(&mut self, pairs: Vec<Pair>, checkout: &Checkout, policy: &Policy, prefix: &str) {
        let mut touches: HashMap<_, Result<Touches, String>> = HashMap::new();
        for Pair {
            names,
            spans,
            conflicts,
            is_cut,
        } in pairs
        {
            let of_symbols = |(kind, it)| BranchConflict::of_symbols(kind, it, &names, prefix);
            let (mut found, mut open_kinds) = (
                Vec::from_iter(conflicts.into_iter().map(of_symbols)),
                Vec::new(),
            );
            for (rule, spans) in policy
                .rules
                .iter()
                .filter_map(|it| Some((it, spans.as_ref()?)))
            {
                let keys = spans.clone().map(|span| (&rule.name, span));
                for key in &keys {
                    let (base, tip) = &key.1;
                    let read = || rule.touches(&checkout.repository, base, tip);
                    touches.entry(key.clone()).or_insert_with(read);
                }
                let sides = keys.each_ref().map(|key| &touches[key]);
                if let [Ok(a), Ok(b)] = sides {
                    let of_rule =
                        |(key, sides)| BranchConflict::of_rule(&rule.name, key, sides, &names);
                    found.extend(a.conflicts(b).into_iter().map(of_rule));
                    continue;
                }
                open_kinds.push(rule.name.clone());
                for (name, error) in names
                    .iter()
                    .zip(sides)
                    .filter_map(|(name, it)| Some((name, it.as_ref().err()?)))
                {
                    self.note_unchecked(
                        std::slice::from_ref(name),
                        format!("rule {}: {error}", rule.name),
                    );
                }
            }
            for conflict in &mut found {
                conflict.resolution = policy.decide(conflict);
            }
            self.count(&names, &found);
            if is_cut || found.len() > PAIR_CONFLICTS_MAX {
                self.note_unchecked(&names, "they have too many changes or conflicts".to_owned());
                open_kinds.extend(policy.kinds());
            }
            found.sort_by_cached_key(|it| {
                (
                    it.resolution.is_some(),
                    it.subject.clone(),
                    it.a.place.clone(),
                    it.b.place.clone(),
                )
            });
            self.conflicts
                .extend(found.into_iter().take(PAIR_CONFLICTS_MAX));
            self.compared.insert(names.into(), open_kinds);
        }
        let above = policy.escalation.map_or(usize::MAX, |it| it.above);
        self.escalated.retain(|_, count| *count > above);
        self.blocks = policy.escalation.is_some_and(|it| it.block);
    }

    /// The default branch is never the one that has to adapt.
    fn count(&mut self, names: &[String; 2], conflicts: &[BranchConflict]) {
        for name in names.iter().filter(|it| **it != self.default_branch) {
            let open = conflicts.iter().filter(|it| it.is_open_for(name)).count();
            *self.escalated.entry(name.clone()).or_default() += open;
        }
    }
}

impl Team {
    /// Compares all open branches. With `post`, it also sends the notices that a trusted hooks file asks
    /// for and that no clone has sent yet.
    ///
    /// # Errors
    /// When the space cannot be read. A notice that cannot be sent is listed in the answer.
    pub fn check<'a>(
        &'a self,
        post: Option<&'a dyn Post>,
    ) -> BoxFuture<'a, Result<Check, TeamError>> {
        Box::pin(async move {
            let (trust, policy) = self.policy().await?;
            let Some(post) = post.filter(|_| !policy.notifiers.is_empty()) else {
                return Box::pin(self.compare(trust, &policy, None)).await;
            };
            let (mut notices, mut attempts) = (Announced::default(), 0);
            loop {
                // Read first: what another check writes later then shows that this one may be out of date.
                let ledger = Ledger::read(&self.home).await?;
                let check = Box::pin(self.compare(trust.clone(), &policy, None)).await?;
                let is_done =
                    Box::pin(self.announce(&check, &policy, &ledger, post, &mut notices)).await?;
                attempts += 1;
                if is_done || attempts == ATTEMPTS_MAX || !notices.failures.is_empty() {
                    return Ok(Check { notices, ..check });
                }
                self.seams.clock.sleep(BACKOFF.pause(attempts - 1)).await;
            }
        })
    }

    pub(super) async fn policy(&self) -> Result<(Trust, Arc<Policy>), TeamError> {
        let (trust, policy) = self.locally(|it| Ok(it.policy())).await?;
        Ok((trust, Arc::new(policy)))
    }

    /// With `only`, just the pairs that include that branch.
    pub(super) async fn compare(
        &self,
        trust: Trust,
        policy: &Arc<Policy>,
        only: Option<&str>,
    ) -> Result<Check, TeamError> {
        let survey = Box::pin(
            self.home
                .survey(&self.seams, &self.checkout.repository, only),
        )
        .await?;
        let mut check = Check::new(trust, survey.default_branch, survey.open);
        check.warnings.extend(survey.warnings);
        for (branches, reason) in survey.skipped {
            check.note_unchecked(&branches, reason);
        }
        let (policy, prefix) = (Arc::clone(policy), self.home.prefix());
        self.locally(move |checkout| {
            check.add(survey.pairs, checkout, &policy, &prefix);
            Ok(check)
        })
        .await
    }
}
