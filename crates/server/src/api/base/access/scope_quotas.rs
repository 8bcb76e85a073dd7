//! The quotas of scopes. They are stored as those of spaces are, under `SPACE{SCOPE}`, and the default under `SPACE{*}`.

use engram_cluster::control::tenancy::{Quota, Tenancy};
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::filter::Filter;
use engram_core::partition::{Lock, Partition};
use engram_core::scope::{Scope, split_space};
use serde::{Deserialize, Serialize};

use super::meter::Amount;
use super::rules::stored_bytes;
use crate::api::base::failure::Failure;
use crate::api::base::partition_read::PartitionRead;
use crate::api::base::reads::linearizable;
use crate::api::base::{Base, scopes};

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

/// The quotas that a write has to fit, with their names: that of its scope, then that of its space.
pub(super) fn quotas_over(
    tenancy: &Tenancy,
    space: &str,
    scope: Option<&str>,
) -> Vec<(String, Quota)> {
    if tenancy.quotas.is_empty() {
        return Vec::new();
    }
    let names = scope.map(|it| format!("{space}{{{it}}}")).into_iter();
    let quotas = names.chain([space.to_owned()]).map(|name| {
        let quota = quota_in(tenancy, &name);
        (name, quota)
    });
    quotas.filter(|it| it.1 != Quota::default()).collect()
}

/// Unlike a partition, a scope keeps no sum of its bytes, so measuring those reads all its records.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::api) struct ScopeUsage {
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
