//! Keeps every caller but the restoring command out of a space or scope whose restore is unfinished.

use std::time::Duration;

use engram_cluster::control::history::BRANCH_SEPARATOR;

use super::Principal;
use super::rules::{Need, Reach};
use crate::base::Base;
use crate::base::failure::Failure;
use crate::base::past::POINT_SEPARATOR;

/// They show or change no records, and are needed to look after the space, or to drop it.
const ALLOWED: [&str; 18] = [
    "begin_restore",
    "create_space",
    "describe_history",
    "describe_index",
    "describe_space",
    "drop_space",
    "finish_restore",
    "get_layout",
    "get_protection",
    "get_quota",
    "get_split",
    "get_usage",
    "list_jobs",
    "list_partitions",
    "list_transactions",
    "probe",
    "set_protection",
    "verify",
];
/// Their copy of a space would pass for whole, though a scope is not.
const COPIES: [&str; 2] = ["export", "read_for_pack"];
/// How long a refusal waits for the control plane to confirm this node's map.
const CONFIRM_WAIT: Duration = Duration::from_secs(1);

impl Base {
    pub(super) async fn check_restores(
        &self,
        principal: &Principal,
        need: &Need<'_>,
    ) -> Result<(), Failure> {
        let check = || match need.reach {
            Reach::Space(name) => self.check_restore(principal, name, need),
            Reach::Spaces(first, second) => self
                .check_restore(principal, first, need)
                .and_then(|()| self.check_restore(principal, second, need)),
            Reach::Listing | Reach::Cluster => Ok(()),
        };
        let is_allowed = || ALLOWED.contains(&need.operation);
        if check().is_ok() || is_allowed() && principal.restore_run.is_none() {
            return Ok(());
        }
        // The restore may have begun or finished through another node a moment ago.
        let is_confirmed = Box::pin(self.router().confirm_map(CONFIRM_WAIT)).await;
        if is_allowed() {
            return Ok(());
        }
        check().map_err(|failure| match failure {
            Failure::RestoreTakenOver if !is_confirmed => {
                Failure::Control(crate::base::controls::ControlFailure {
                    unknown: false,
                    leader: self.inner.controls.leader(),
                    reason: "the control plane did not confirm this node's cluster map".into(),
                })
            }
            failure => failure,
        })
    }

    fn check_restore(
        &self,
        caller: &Principal,
        name: &str,
        need: &Need<'_>,
    ) -> Result<(), Failure> {
        let root = name.split([BRANCH_SEPARATOR, POINT_SEPARATOR]).next();
        let (map, root) = (self.router().map(), root.unwrap_or(name));
        let space = map.space(root);
        let mut restores = space.into_iter().flat_map(|it| &it.extensions.restores);
        if let Some(run) = caller.restore_run {
            let is_own = restores.any(|it| it.run == run);
            return is_own.then_some(()).ok_or(Failure::RestoreTakenOver);
        }
        let found = restores.find(|it| match need.scope {
            _ if it.scope.is_empty() => true,
            Some(scope) => name == root && it.scope == scope,
            None => name == root && COPIES.contains(&need.operation),
        });
        found.map_or(Ok(()), |it| Err(Failure::unfinished(root, it)))
    }
}
