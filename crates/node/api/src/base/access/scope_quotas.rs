//! The quotas of scopes. They are stored as those of spaces are, under `SPACE{SCOPE}`, and the default under `SPACE{*}`.

use std::collections::BTreeMap;

use engram_cluster::control::tenancy::{Quota, Tenancy};
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::filter::Filter;
use engram_core::partition::{Lock, Partition};
use engram_core::scope::{Scope, split_id, split_space};
use serde::{Deserialize, Serialize};

use super::meter::Amount;
use super::rules::stored_bytes;
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::linearizable;
use crate::base::{Base, scopes};

/// Stands for each scope that has no quota of its own.
const EACH_SCOPE: &str = "*";

/// The quota that holds for a space or a scope. A scope has the default of each limit that it lacks.
pub(super) fn quota_in(tenancy: &Tenancy, name: &str) -> Quota {
    let (space, scope) = split_space(name);
    let default = scope.and_then(|_| tenancy.quotas.get(&format!("{space}{{{EACH_SCOPE}}}")));
    let [own, default] =
        [tenancy.quotas.get(name), default].map(|it| it.copied().unwrap_or_default());
    let either = |own, default| if own > 0 { own } else { default };
    let mut quota = own;
    quota.memories = either(own.memories, default.memories);
    quota.bytes = either(own.bytes, default.bytes);
    quota
}

/// Whether a write to a space, or to one of its scopes, may meet a quota.
pub(super) fn has_quota_over(tenancy: &Tenancy, space: &str, scope: Option<&str>) -> bool {
    if tenancy.quotas.is_empty() {
        return false;
    }
    let is_set = |name: &str| quota_in(tenancy, name) != Quota::default();
    let start = format!("{space}{{");
    let of_scopes = tenancy.quotas.range(start.clone()..).map(|(name, _)| name);
    let mut of_scopes = of_scopes.take_while(|name| name.starts_with(&start));
    is_set(space)
        || match scope {
            Some(scope) => is_set(&format!("{start}{scope}}}")),
            None => of_scopes.any(|name| is_set(name)),
        }
}

/// What a write adds to one quota.
#[derive(Clone, Copy, Default)]
pub(super) struct Share {
    pub added: Amount,
    /// Memories that it also removes, but maybe only afterwards.
    pub freed: u64,
}

/// What a write adds to its space, and to each scope that its ids are in.
#[derive(Clone, Default)]
pub(crate) struct Additions {
    pub(super) total: Share,
    scopes: BTreeMap<String, Share>,
}

impl Additions {
    fn change(&mut self, id: &str, change: impl Fn(&mut Share)) {
        change(&mut self.total);
        if let Some(scope) = split_id(id).0 {
            change(self.scopes.entry(scope.to_owned()).or_default());
        }
    }

    /// `id` is the stored id of the memory, or of the source of the association. An empty one stands for no scope.
    pub fn add(&mut self, id: &str, memories: u64, bytes: u64) {
        self.change(id, |it| {
            it.added = it.added.plus(Amount { memories, bytes })
        });
    }

    pub fn free(&mut self, id: &str) {
        self.change(id, |it| it.freed += 1);
    }

    /// Replaces the sums for the whole space, if those were worked out apart.
    pub fn with_total(self, added: Amount, freed: u64) -> Self {
        let total = Share { added, freed };
        Self { total, ..self }
    }

    /// The quotas that the write has to fit, with their names: those of its scopes, then that of its space. All that a
    /// call in a scope adds goes to that scope.
    pub(super) fn quotas(
        &self,
        tenancy: &Tenancy,
        space: &str,
        scope: Option<&str>,
    ) -> Vec<(String, Quota, Share)> {
        let scopes = self.scopes.iter().map(|(name, it)| (name.as_str(), *it));
        let scopes = scopes.filter(|(name, _)| scope.is_none() && Scope::new(name).is_ok());
        let scopes = scopes.chain(scope.map(|name| (name, self.total)));
        let named = scopes.map(|(name, it)| (format!("{space}{{{name}}}"), it));
        let named = named.chain([(space.to_owned(), self.total)]);
        let quotas = named.map(|(name, share)| {
            let quota = quota_in(tenancy, &name);
            (name, quota, share)
        });
        let is_due =
            |it: &(_, Quota, Share)| it.1 != Quota::default() && it.2.added != Amount::default();
        quotas.filter(is_due).collect()
    }
}

/// Unlike a partition, a scope keeps no sum of its bytes, so measuring those reads all its records.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ScopeUsage {
    scope: String,
    has_bytes: bool,
}

impl PartitionRead for ScopeUsage {
    fn answer(&self, partition: &Partition) -> Result<Amount, Refusal> {
        let selection = partition.select(Some(Filter::of_scope(&scopes::checked(&self.scope)?)));
        let (records, bytes) = match self.has_bytes {
            true => selection.measure()?,
            false => (0, 0),
        };
        Ok(Amount {
            memories: selection.count()?.matches,
            bytes: stored_bytes(records, bytes),
        })
    }

    fn awaits(&self, _lock: &Lock) -> bool {
        false
    }
}

impl Base {
    /// In the space and its branches.
    pub(super) async fn measure_scope(
        &self,
        (name, scope): (&str, &Scope),
        has_bytes: bool,
        deadline: Deadline,
    ) -> Result<Amount, Failure> {
        let (map, mut usage) = (self.router().map(), Amount::default());
        for space in Vec::from_iter(map.family_named(name)) {
            let (reading, place) = (
                linearizable(space, deadline),
                space.partition_of(scope.slot()),
            );
            let scope = scope.to_string();
            let read = self.read_one(&reading, place, ScopeUsage { scope, has_bytes });
            usage = usage.plus(read.await?.answer);
        }
        Ok(usage)
    }
}
