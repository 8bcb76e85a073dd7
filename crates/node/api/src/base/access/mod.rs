//! Who calls, and whether they may (ADR 0032).
//!
//! ```text
//! headers   authenticate   token or key, role of the method, rate of the key
//! message   authorize      spaces of the operation (`rules`), rate of the device, embedder, disks, quota
//! stream    recheck        the key is still valid
//! ```
//!
//! What must hold: a refusal for a space depends on its name alone, never on whether it exists; a key
//! is accepted only by a map that the control plane has confirmed within [`lease::KEY_LEASE`].

mod audit;
mod batches;
mod embedders;
mod keys;
mod lease;
mod limiter;
mod meter;
mod principal;
mod quotas;
mod restores;
pub mod rules;
mod scope_quotas;
mod steward;
mod stored_keys;
mod tenants;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::telemetry;
use engram_core::device_sync::DeviceId;
use parking_lot::Mutex;
use tonic::Status;

pub(crate) use self::audit::Receipt;
use self::audit::{AuditLog, Kind};
use self::lease::Lease;
use self::limiter::Limiter;
pub(crate) use self::meter::Amount;
use self::principal::Identity;
pub use self::principal::Principal;
use self::quotas::Meters;
use self::rules::{Effect, Need, Reach};
pub(crate) use self::scope_quotas::Additions;
pub(crate) use self::scope_quotas::ScopeUsage;
use self::steward::Loans;
pub(crate) use self::steward::Reservation;
pub use self::steward::TellSteward;
use self::tenants::RecentTenants;
pub use self::tenants::Tenant;
use super::Base;
use super::auth::{Authenticator, bearer_token, method_name, required_role};
use super::failure::Failure;
use crate::tokens::Role;
use engram_cluster::config::AuditConfig;
use engram_cluster::control::tenancy::{Key, KeyHash};

/// Characters of a caller's text that an error or the audit log repeats.
const QUOTED_CHARS: usize = 200;

/// Why a call is refused before any work, or a key or quota cannot be changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessFailure {
    #[error("this cluster requires a key: send 'authorization: Bearer <key>'")]
    KeyRequired,
    #[error("this cluster does not recognize the key")]
    KeyNotRecognized,
    #[error("key '{0}' was revoked")]
    Revoked(String),
    #[error("token '{0}' was removed from the token file, or has a lower role now")]
    TokenWithdrawn(String),
    #[error("key '{0}' has expired")]
    Expired(String),
    #[error("this node cannot reach the control plane, so it does not know which keys are valid")]
    Unconfirmed,
    #[error("'{name}' has the role {}, but this call needs {}", role.name(), needed.name())]
    Role {
        name: String,
        role: Role,
        needed: Role,
    },
    #[error("key '{key}' has no access to the space {space:?}")]
    Space { key: String, space: String },
    #[error("key '{0}' is limited to some spaces, and this call concerns the whole cluster")]
    Cluster(String),
    #[error("key '{key}' may not use the embedder {embedder:?}")]
    Embedder { key: String, embedder: String },
    #[error("{who} has exceeded its limit of {rate} calls per second; retry in {} ms", wait.as_millis().max(1))]
    Rate {
        who: String,
        rate: u32,
        wait: Duration,
    },
    #[error("space {space:?} uses {used} of its {limit} {unit}, and this write could add {more}")]
    Quota {
        space: String,
        used: u64,
        more: u64,
        limit: u64,
        unit: &'static str,
        wait: Duration,
    },
    #[error(
        "this node has no token file, so it admits every caller, and a key would protect nothing"
    )]
    NoTokenFile,
    #[error("{0}")]
    KeyExists(String),
    #[error("no key is named {0:?}")]
    NoSuchKey(String),
    #[error("{0}")]
    Invalid(String),
}

/// The state of access control on one node.
pub struct Access {
    tokens: Authenticator,
    lease: Lease,
    limiter: Mutex<Limiter>,
    meters: Meters,
    loans: Mutex<Loans>,
    tenants: Mutex<RecentTenants>,
    audit: Arc<AuditLog>,
}

impl Access {
    #[must_use]
    pub fn new(tokens: Authenticator, audit: AuditConfig, data_dir: &Path) -> Self {
        Self {
            tokens,
            lease: Lease::default(),
            limiter: Mutex::default(),
            meters: Meters::default(),
            loans: Mutex::default(),
            tenants: Mutex::default(),
            audit: Arc::new(AuditLog::new(audit, data_dir)),
        }
    }
}

fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS).collect()
}

impl Base {
    pub fn start_access(&self) {
        self.start_lease();
        if self.state.access.audit.is_on() {
            Arc::clone(&self.state.access.audit).start(self.router().seams());
        }
    }

    /// Identifies the caller of a method by the request's headers, before its body is read.
    pub async fn authenticate(
        &self,
        path: &str,
        headers: &http::HeaderMap,
        address: Option<SocketAddr>,
    ) -> Result<Principal, Status> {
        let identity = Identity::Anonymous;
        let run = headers.get(engram_client::RESTORE_HEADER);
        let mut principal = Principal {
            identity,
            address,
            restore_run: run.and_then(|it| it.to_str().ok()?.parse().ok()),
        };
        match self.identify(path, headers, &mut principal).await {
            Ok(()) => Ok(principal),
            Err(status) => {
                let operation = method_name(path).unwrap_or("unknown");
                Err(self.refuse(&principal, operation, None, status))
            }
        }
    }

    /// Names the caller in `principal` as soon as it is known, for the audit log.
    async fn identify(
        &self,
        path: &str,
        headers: &http::HeaderMap,
        principal: &mut Principal,
    ) -> Result<(), Status> {
        let tokens = &self.state.access.tokens;
        if self.is_open() {
            return Ok(());
        }
        let Some(needed) = required_role(path) else {
            return Ok(());
        };
        let denied = |failure: AccessFailure| self.status(&failure.into());
        let is_key = |token: &&[u8]| {
            token.starts_with(keys::SECRET_PREFIX.as_bytes()) && !tokens.knows(token)
        };
        let Some(secret) = bearer_token(headers).filter(is_key) else {
            let caller = tokens.caller(path, headers)?;
            let holder = caller.zip(bearer_token(headers));
            let (caller, token) = holder.ok_or_else(|| denied(AccessFailure::KeyRequired))?;
            principal.identity = Identity::Token(caller, blake3::hash(token));
            return Ok(());
        };
        let key = self.find_key(*blake3::hash(secret).as_bytes()).await;
        let key = key.map_err(denied)?;
        principal.identity = Identity::Key(Arc::clone(&key));
        self.recheck(principal).map_err(denied)?;
        self.charge(&key, None).map_err(denied)?;
        principal.require(needed).map_err(denied)
    }

    /// Whether callers need no credentials: there is no token file, and there has never been a key.
    fn is_open(&self) -> bool {
        !self.state.access.tokens.has_token_file() && self.router().map().tenancy.keys.is_empty()
    }

    async fn find_key(&self, hash: KeyHash) -> Result<Arc<Key>, AccessFailure> {
        let find = || self.router().map().tenancy.keys.get(&hash).cloned();
        if let Some(key) = find() {
            if key.revoked_millis.is_none() {
                self.wait_for_lease().await;
            }
            return Ok(key);
        }
        // Another node may have created it a moment ago.
        self.confirm_keys().await?;
        find().ok_or(AccessFailure::KeyNotRecognized)
    }

    /// Whether a caller that was authenticated earlier would still be.
    pub fn recheck(&self, principal: &Principal) -> Result<(), AccessFailure> {
        let hash = match &principal.identity {
            Identity::Key(key) => &key.hash,
            Identity::Token(caller, hash)
                if !self.state.access.tokens.grants(hash, caller.role) =>
            {
                return Err(AccessFailure::TokenWithdrawn(caller.name.to_string()));
            }
            Identity::Token(..) => return Ok(()),
            Identity::Anonymous if self.is_open() => return Ok(()),
            Identity::Anonymous => return Err(AccessFailure::KeyRequired),
        };
        // Before the map is read, which is then at least as new as the lease.
        let has_lease = self.has_lease();
        let map = self.router().map();
        let key = map.tenancy.keys.get(hash);
        let key = key.ok_or(AccessFailure::KeyNotRecognized)?;
        if key.revoked_millis.is_some() {
            return Err(AccessFailure::Revoked(key.name.clone()));
        }
        let now_millis = self.router().seams().clock.wall_millis();
        if key
            .expires_millis
            .is_some_and(|millis| millis <= now_millis)
        {
            return Err(AccessFailure::Expired(key.name.clone()));
        }
        has_lease.then_some(()).ok_or(AccessFailure::Unconfirmed)
    }

    /// Counts one call against the rate of a key, or of one of its devices.
    fn charge(&self, key: &Key, device: Option<DeviceId>) -> Result<(), AccessFailure> {
        let rate = device.map_or(key.rate, |_| key.device_rate);
        if rate == 0 {
            return Ok(());
        }
        let now = self.router().seams().clock.monotonic();
        let taken = (self.state.access.limiter.lock()).take(key.hash, device, rate, now);
        taken.map_err(|wait| {
            let who = match device {
                Some(device) => format!("device {device}"),
                None => format!("key '{}'", key.name),
            };
            AccessFailure::Rate { who, rate, wait }
        })
    }

    /// Decides on one request. The receipt takes the result to the audit log.
    pub async fn authorize(
        &self,
        principal: &Principal,
        need: Need<'_>,
    ) -> Result<Receipt, Status> {
        let authorized = self.authorize_step(principal, need).await;
        authorized.map_err(|failure| self.status(&failure))
    }

    /// As [`Self::authorize`], for what an operation finds that it has to do.
    pub async fn authorize_step(
        &self,
        principal: &Principal,
        need: Need<'_>,
    ) -> Result<Receipt, Failure> {
        telemetry::note_caller(|| principal.label());
        let room = self.permit(principal, &need).await?;
        if need.space().is_some() {
            self.note_tenant(principal.tenant());
        }
        let (audit, seams) = (&self.state.access.audit, self.router().seams());
        Ok(audit.receipt(seams, principal, &need).holding(room))
    }

    pub fn note_tenant(&self, tenant: Tenant) {
        if tenant != Tenant::Anonymous {
            let now = self.router().seams().clock.monotonic();
            self.state.access.tenants.lock().note(tenant, now);
        }
    }

    /// Whether another caller has lately used a space through this node.
    pub fn has_other_tenant(&self, tenant: Tenant) -> bool {
        let now = self.router().seams().clock.monotonic();
        self.state.access.tenants.lock().has_other_than(tenant, now)
    }

    /// Audits a change that needs no admin, and so has no receipt.
    pub fn audit_change(
        &self,
        principal: &Principal,
        (operation, space): (&str, &str),
        detail: &str,
        result: &str,
    ) {
        let entry = || audit::Entry::new(principal, operation, Some(space), detail, result);
        (self.state.access.audit).record(self.router().seams(), Kind::change_by(principal), entry);
    }

    /// As [`Self::authorize_step`], but the audit log gets only a refusal.
    pub async fn permit(
        &self,
        principal: &Principal,
        need: &Need<'_>,
    ) -> Result<Option<Reservation>, Failure> {
        self.check_all(principal, need)
            .await
            .inspect_err(|failure| {
                self.refuse(
                    principal,
                    need.operation,
                    need.space(),
                    self.status(failure),
                );
            })
    }

    async fn check_all(
        &self,
        principal: &Principal,
        need: &Need<'_>,
    ) -> Result<Option<Reservation>, Failure> {
        self.check_pack(need.operation, matches!(need.effect, Effect::Read))
            .await?;
        // A large message may have taken longer to arrive than the lease lasts.
        if principal.key().is_some() {
            self.wait_for_lease().await;
        }
        self.check(principal, need)?;
        self.check_restores(principal, need).await?;
        if let Some(key) = principal.key() {
            self.check_embedder(key, need).await?;
        }
        if let Some((space, bytes)) = need.space().zip(need.added_bytes())
            && let Err(full) = self.check_disks(space, bytes)
            && !need.pushes_only_removals()
        {
            return Err(full);
        }
        match (&need.effect, need.space()) {
            (Effect::Write(growth), Some(space)) => self.check_quota(space, need, *growth).await,
            _ => Ok(None),
        }
    }

    /// As [`Self::authorize`], for a call on a pipeline, which has no headers that were counted.
    pub async fn authorize_pipelined(
        &self,
        principal: &Principal,
        need: Need<'_>,
    ) -> Result<Receipt, Status> {
        if let Some(Err(failure)) = principal.key().map(|key| self.charge(key, None)) {
            let status = self.status(&failure.into());
            return Err(self.refuse(principal, need.operation, need.space(), status));
        }
        self.authorize(principal, need).await
    }

    fn check(&self, principal: &Principal, need: &Need<'_>) -> Result<(), AccessFailure> {
        self.recheck(principal)?;
        principal.require(need.role())?;
        let Some(key) = principal.key() else {
            return Ok(());
        };
        let covered = |space: &str| match key.covers_scope(space, need.scope) {
            true => Ok(()),
            false => Err(AccessFailure::Space {
                key: key.name.clone(),
                space: quoted(
                    &need
                        .scope
                        .map_or(space.to_owned(), |it| format!("{space}{{{it}}}")),
                ),
            }),
        };
        match need.reach {
            Reach::Space(space) => covered(space)?,
            Reach::Spaces(first, second) => covered(first).and_then(|()| covered(second))?,
            Reach::Listing => {}
            Reach::Cluster if key.covers_all_spaces() => {}
            Reach::Cluster => return Err(AccessFailure::Cluster(key.name.clone())),
        }
        need.device
            .map_or(Ok(()), |device| self.charge(key, Some(device)))
    }

    /// The status that ends a stream whose key is no longer valid.
    pub fn end_stream(&self, principal: &Principal, failure: AccessFailure) -> Status {
        let status = super::status::interrupted(&failure.into());
        self.refuse(principal, "stream", None, status)
    }

    /// Counts and records a refusal.
    fn refuse(
        &self,
        principal: &Principal,
        operation: &str,
        space: Option<&str>,
        status: Status,
    ) -> Status {
        let code = audit::code_of(&status);
        metrics::counter!("engram_access_refused_total", "code" => code.clone()).increment(1);
        let kind = match status.code() {
            tonic::Code::ResourceExhausted => Kind::Limit,
            _ => Kind::Refusal,
        };
        let entry = || audit::Entry::new(principal, operation, space, status.message(), &code);
        (self.state.access.audit).record(self.router().seams(), kind, entry);
        status
    }
}
