//! The authenticated caller of a request.

use std::hash::BuildHasher as _;
use std::net::SocketAddr;
use std::sync::Arc;

use engram_cluster::control::tenancy::Key;
use engram_core::scope::split_space;
use rustc_hash::FxBuildHasher;

use super::{AccessFailure, Tenant};
use crate::base::auth::Caller;
use crate::tokens::Role;

/// Travels in the extensions of a request.
#[derive(Clone, Debug)]
pub struct Principal {
    pub(super) identity: Identity,
    pub(super) address: Option<SocketAddr>,
    /// Set if the call is a step of a restore.
    pub(super) restore_run: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) enum Identity {
    /// Admitted only while the cluster is open.
    Anonymous,
    /// A token of the token file, which reaches all spaces.
    Token(Caller, blake3::Hash),
    /// As it was when the call began.
    Key(Arc<Key>),
}

impl Principal {
    pub fn of<T>(request: &tonic::Request<T>) -> Self {
        let known = request.extensions().get::<Self>().cloned();
        known.unwrap_or(Self {
            identity: Identity::Anonymous,
            address: None,
            restore_run: None,
        })
    }

    pub fn key(&self) -> Option<&Key> {
        match &self.identity {
            Identity::Key(key) => Some(key),
            Identity::Anonymous | Identity::Token(..) => None,
        }
    }

    /// Whether its work ends when its key is revoked, or its token leaves the token file.
    pub fn is_revocable(&self) -> bool {
        matches!(self.identity, Identity::Key(_) | Identity::Token(..))
    }

    /// `key:NAME`, `token:NAME` or `anonymous`.
    pub fn label(&self) -> String {
        match &self.identity {
            Identity::Anonymous => "anonymous".to_owned(),
            Identity::Token(caller, _) => format!("token:{}", caller.name),
            Identity::Key(key) => format!("key:{}", key.name),
        }
    }

    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    pub fn tenant(&self) -> Tenant {
        match &self.identity {
            Identity::Anonymous => Tenant::Anonymous,
            Identity::Token(caller, _) => Tenant::Token(FxBuildHasher.hash_one(&*caller.name)),
            Identity::Key(key) => {
                Tenant::Key(u64::from_le_bytes(std::array::from_fn(|at| key.hash[at])))
            }
        }
    }

    /// Whether it is an admin of all that `name` stands for, which may end in a scope.
    pub fn administers(&self, name: &str) -> bool {
        let (space, scope) = split_space(name);
        self.require(Role::Admin).is_ok()
            && self.key().is_none_or(|key| key.covers_scope(space, scope))
    }

    /// Whether listings show this space to the caller.
    pub fn sees(&self, space: &str) -> bool {
        self.key().is_none_or(|key| key.covers(space))
    }

    /// Whether the caller reaches the space or any of its scopes.
    pub fn sees_part_of(&self, space: &str) -> bool {
        self.key().is_none_or(|key| key.covers_part_of(space))
    }

    pub(crate) fn sees_all_spaces(&self) -> bool {
        self.key().is_none_or(Key::covers_all_spaces)
    }

    pub fn role_name(&self) -> &'static str {
        match &self.identity {
            Identity::Anonymous => Role::Admin.name(),
            Identity::Token(caller, _) => caller.role.name(),
            Identity::Key(key) => key.role.name(),
        }
    }

    pub(super) fn require(&self, needed: Role) -> Result<(), AccessFailure> {
        let (name, role) = match &self.identity {
            Identity::Anonymous => return Ok(()),
            Identity::Token(caller, _) => (&*caller.name, caller.role),
            Identity::Key(key) => (key.name.as_str(), key.role),
        };
        match role >= needed {
            true => Ok(()),
            false => Err(AccessFailure::Role {
                name: name.to_owned(),
                role,
                needed,
            }),
        }
    }
}
