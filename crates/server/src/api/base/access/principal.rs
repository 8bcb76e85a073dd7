//! The authenticated caller of a request.

use std::net::SocketAddr;
use std::sync::Arc;

use engram_cluster::control::tenancy::Key;

use super::AccessFailure;
use crate::api::base::auth::Caller;
use crate::security::Role;

/// Travels in the extensions of a request.
#[derive(Clone, Debug)]
pub(crate) struct Principal {
    pub(super) identity: Identity,
    pub(super) address: Option<SocketAddr>,
}

#[derive(Clone, Debug)]
pub(super) enum Identity {
    /// Admitted only while the cluster is open.
    Anonymous,
    /// A token of the token file, which reaches all spaces.
    Token(Caller),
    /// As it was when the call began.
    Key(Arc<Key>),
}

impl Principal {
    pub fn of<T>(request: &tonic::Request<T>) -> Self {
        let extensions = request.extensions();
        extensions.get::<Self>().cloned().unwrap_or_else(|| {
            // The services are behind the plain token layer, or behind none.
            let caller = extensions.get::<Caller>().cloned();
            Self {
                identity: caller.map_or(Identity::Anonymous, Identity::Token),
                address: None,
            }
        })
    }

    pub fn key(&self) -> Option<&Key> {
        match &self.identity {
            Identity::Key(key) => Some(key),
            Identity::Anonymous | Identity::Token(_) => None,
        }
    }

    /// Whether listings show this space to the caller.
    pub fn sees(&self, space: &str) -> bool {
        self.key().is_none_or(|key| key.covers(space))
    }

    /// Whether the caller reaches the space or any of its scopes.
    pub fn sees_part_of(&self, space: &str) -> bool {
        self.key().is_none_or(|key| key.covers_part_of(space))
    }

    pub fn sees_all_spaces(&self) -> bool {
        self.key().is_none_or(Key::covers_all_spaces)
    }

    pub(super) fn require(&self, needed: Role) -> Result<(), AccessFailure> {
        let (name, role) = match &self.identity {
            Identity::Anonymous => return Ok(()),
            Identity::Token(caller) => (&*caller.name, caller.role),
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
