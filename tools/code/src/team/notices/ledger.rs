//! What each notifier was told, and what it has yet to be told after a check.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde::{Deserialize, Serialize};

use super::message::Notice;
use crate::query::Home;
use crate::schema::hash_text;
use crate::team::check::{BUILT_IN_KINDS, PAIR_CONFLICTS_MAX};
use crate::team::{BranchConflict, Check, TeamError};

pub(super) const LABEL: &str = "code:notices";
/// Few enough that the largest entries fit into one answer.
const ENTRIES_PER_PAGE: u32 = 16;

/// A conflict that was announced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Told {
    /// The same for as long as the conflict lasts.
    pub id: String,
    pub kind: String,
    pub subject: String,
}

/// One memory: the conflicts of a pair of branches, or the escalation of one branch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    repository: String,
    notifier: String,
    pub branches: Vec<String>,
    pub announced: Vec<Told>,
    pub leased_until_millis: u64,
}

#[derive(Debug)]
pub(super) struct Update {
    pub entry: Entry,
    /// 0: the entry does not exist.
    pub version: u64,
    pub notices: Vec<Notice>,
}

/// The entries of one repository.
#[derive(Debug, Default)]
pub(in crate::team) struct Ledger {
    repository: String,
    pub(super) entries: Vec<(Entry, u64)>,
}

impl Told {
    pub fn of(conflict: &BranchConflict) -> Self {
        // The line of a rule's match moves with every edit above it.
        let places = match BUILT_IN_KINDS.contains(&&*conflict.kind) {
            true => [&*conflict.a.place, &conflict.b.place],
            false => [""; 2],
        };
        let parts = [
            &*conflict.a.branch,
            &conflict.b.branch,
            &conflict.kind,
            &conflict.subject,
            places[0],
            places[1],
        ];
        Self {
            id: hash_text(&parts.join("\0")),
            kind: conflict.kind.clone(),
            subject: conflict.subject.clone(),
        }
    }
}

impl Entry {
    pub fn id(&self) -> String {
        let key = [&*self.repository, &self.notifier, &self.branches.join("\0")];
        format!("engram:code-notices:{}", hash_text(&key.join("\0")))
    }

    pub fn record(&mut self, notice: &Notice) {
        match notice {
            Notice::Conflicts(conflicts) => self.announced.extend(conflicts.iter().map(Told::of)),
            Notice::Resolved { gone, .. } => self.announced.retain(|it| !gone.contains(it)),
            Notice::Escalated => self.announced.push(Told::default()),
            Notice::Cleared => self.announced.clear(),
        }
    }
}

impl Ledger {
    pub async fn read(home: &Home) -> Result<Self, TeamError> {
        let (repository, mut entries) = (home.prefix(), Vec::new());
        let space = home.client.space(&home.space);
        let filter = format!("label = \"{LABEL}\"");
        let mut pages = space.list_pages(filter, ENTRIES_PER_PAGE);
        while let Some(page) = pages.next().await? {
            for memory in page {
                let entry = serde_json::from_value(memory.json_properties().into()).ok();
                let entry = entry.filter(|it: &Entry| it.repository == repository);
                entries.extend(entry.map(|it| (it, memory.version)));
            }
        }
        Ok(Self {
            repository,
            entries,
        })
    }

    /// `kinds` are those that the check has looked for. Of what it could not see, nothing is resolved.
    pub(super) fn updates(&self, notifier: &str, check: &Check, kinds: &[String]) -> Vec<Update> {
        let own = self
            .entries
            .iter()
            .filter(|(it, _)| it.notifier == notifier);
        let mut entries = BTreeMap::from_iter(own.map(|it| (it.0.branches.clone(), it.clone())));
        let mut current: BTreeMap<Vec<String>, Vec<&BranchConflict>> = BTreeMap::new();
        for conflict in &check.conflicts {
            let pair = vec![conflict.a.branch.clone(), conflict.b.branch.clone()];
            if pair.iter().any(|it| conflict.is_open_for(it)) {
                current.entry(pair).or_default().push(conflict);
            }
        }
        let escalated = check.escalated.keys().map(|it| vec![it.clone()]);
        for branches in current.keys().cloned().chain(escalated) {
            let entry = Entry {
                repository: self.repository.clone(),
                notifier: notifier.to_owned(),
                branches: branches.clone(),
                ..Entry::default()
            };
            entries.entry(branches).or_insert((entry, 0));
        }
        let (pairs, singles): (Vec<_>, Vec<_>) = entries
            .into_values()
            .partition(|(it, _)| it.branches.len() == 2);
        let (mut updates, mut in_doubt) = (Vec::new(), BTreeSet::new());
        for (entry, version) in pairs {
            let current = current.remove(&entry.branches).unwrap_or_default();
            let (notices, is_in_doubt) = of_pair(&entry, &current, check, kinds);
            in_doubt.extend(entry.branches.iter().filter(|_| is_in_doubt).cloned());
            updates.push(Update {
                entry,
                version,
                notices,
            });
        }
        for (entry, version) in singles {
            let is_escalated = entry
                .branches
                .iter()
                .any(|it| check.escalated.contains_key(it));
            let notices = match (entry.announced.is_empty(), is_escalated) {
                (true, true) => vec![Notice::Escalated],
                (false, false) if !entry.branches.iter().any(|it| in_doubt.contains(it)) => {
                    vec![Notice::Cleared]
                }
                _ => Vec::new(),
            };
            updates.push(Update {
                entry,
                version,
                notices,
            });
        }
        updates.retain(|it| !it.notices.is_empty());
        updates
    }
}

/// Also returns whether an announced conflict could not be checked.
fn of_pair(
    entry: &Entry,
    current: &[&BranchConflict],
    check: &Check,
    kinds: &[String],
) -> (Vec<Notice>, bool) {
    let Some(open_kinds) = check.compared.get(&entry.branches) else {
        let is_open = |name: &String| {
            *name == check.default_branch
                || check.branches.contains(name)
                || check.unchecked.iter().any(|it| it.branches.contains(name))
        };
        let Some(closed) = entry.branches.iter().find(|it| !is_open(it)) else {
            return (Vec::new(), !entry.announced.is_empty());
        };
        let (gone, closed) = (entry.announced.clone(), Some(closed.clone()));
        let notice = (!gone.is_empty()).then_some(Notice::Resolved { gone, closed });
        return (Vec::from_iter(notice), false);
    };
    let ids = HashSet::<String>::from_iter(current.iter().map(|it| Told::of(it).id));
    let missing = entry
        .announced
        .iter()
        .filter(|it| !ids.contains(&it.id) && kinds.contains(&it.kind));
    let (doubtful, gone): (Vec<_>, Vec<_>) = missing
        .cloned()
        .partition(|it| open_kinds.contains(&it.kind));
    let mut told = HashSet::<String>::from_iter(entry.announced.iter().map(|it| it.id.clone()));
    let room = PAIR_CONFLICTS_MAX.saturating_sub(entry.announced.len() - gone.len());
    let fresh = current.iter().filter(|it| told.insert(Told::of(it).id));
    let fresh = Vec::from_iter(fresh.take(room).map(|it| (*it).clone()));
    let notices = [
        (!gone.is_empty()).then_some(Notice::Resolved { gone, closed: None }),
        (!fresh.is_empty()).then_some(Notice::Conflicts(fresh)),
    ];
    (
        notices.into_iter().flatten().collect(),
        !doubtful.is_empty(),
    )
}
