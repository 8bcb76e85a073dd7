//! The versions of a turn in ChatGPT and Claude. An edit gives the turn before it another child, with answers of its own.
//!
//! Stored versions are never forgotten: a conversation can return to any of them, and a forgotten turn stays away.

use std::collections::{BTreeMap, BTreeSet};

use crate::input::Problem;

pub(super) const LEFT_OUT: &str = "other versions of edited or regenerated turns were left out";

/// The parent and the time of each turn, by key.
pub(super) struct Tree<'a>(pub BTreeMap<&'a str, (Option<&'a str>, Option<i64>)>);

impl<'a> Tree<'a> {
    /// The keys from the root to the current turn, or else to the latest one without an answer.
    pub fn branch(&self, current: Option<&str>) -> Result<Vec<&'a str>, Problem> {
        let parents = BTreeSet::from_iter(self.0.values().filter_map(|it| it.0));
        let latest = self
            .0
            .iter()
            .max_by_key(|(key, it)| (!parents.contains(*key), it.1));
        let mut next = current.and_then(|it| self.0.get_key_value(it)).or(latest);
        let mut branch = Vec::new();
        while let Some((key, (parent, _))) = next {
            if branch.len() == self.0.len() {
                let reason = "the parents of its messages form a circle; export it again";
                return Err(Problem::new(None, reason));
            }
            branch.push(*key);
            next = parent.and_then(|it| self.0.get_key_value(it));
        }
        branch.reverse();
        Ok(branch)
    }

    /// The other versions of the branch's turns, and all that follows those.
    pub fn beside(&self, branch: &[&'a str]) -> BTreeSet<&'a str> {
        let mut children = BTreeMap::<_, Vec<_>>::new();
        for (key, (parent, _)) in &self.0 {
            children.entry(*parent).or_default().push(*key);
        }
        let children = |parent| children.get(&parent).into_iter().flatten().copied();
        let mut open = Vec::new();
        for key in branch {
            let parent = self.0[key].0;
            open.extend(children(parent).filter(|it| parent.is_some() && it != key));
        }
        let mut others = BTreeSet::new();
        while let Some(key) = open.pop() {
            others.insert(key);
            open.extend(children(Some(key)));
        }
        others
    }
}
