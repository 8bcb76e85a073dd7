//! Who may talk to a node: TLS, bearer tokens, the cluster key, and the rule that an unprotected
//! node stays on loopback.
//!
//! ```text
//! client port   TLS, then Authorization: Bearer <token> -> Authenticator -> services
//! peer port     TLS both ways, node certificates only -> PeerGuard (cluster id) -> peer services
//! datagrams     keyed MAC with the cluster key (membership)
//! ```
//!
//! A node adds TLS to its sockets (`handshake`), below tonic.
//!
//! `server` loads a [`Security`] at start and takes the TLS material from it. What
//! must hold: what a file here says is checked when it is loaded, so that a mistake is named at
//! start and not at the first connection; secrets appear in no log and no error.

pub(crate) mod expiry;
pub(crate) mod exposure;
mod handshake;
pub mod issue;
pub mod peers;
mod plaintext;
mod renewal;
mod rotation;
pub mod tls;

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use exposure::Protection;
pub(crate) use exposure::{ExposureError, TokensAlone, check_exposure, check_tokens};
pub(crate) use peers::PeerGuard;
pub(crate) use renewal::LiveTls;
pub(crate) use rotation::Secrets;
pub(crate) use tls::TlsFiles;

use engram_api::tokens::Tokens;
use engram_cluster::seams::{Disk, Seams};
use tls::TlsMaterial;

/// A shorter cluster key could be guessed.
pub(crate) const CLUSTER_KEY_BYTES_MIN: usize = 16;

/// Names of files in a certificate directory, as `engram cert` writes them.
pub mod files {
    pub const CA_CERTIFICATE: &str = "ca.crt";
    /// Its presence makes the client port demand certificates.
    pub const CLIENT_CA: &str = "client-ca.crt";
    pub const CA_KEY: &str = "ca.key";
    pub const NODE_CERTIFICATE: &str = "node.crt";
    pub const NODE_KEY: &str = "node.key";
    pub const CLIENT_CERTIFICATE: &str = "client.crt";
    pub const CLIENT_KEY: &str = "client.key";
    pub const CLUSTER_KEY: &str = "cluster.key";
}

/// Why the security material of a node cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SecurityError {
    #[error("cannot read the {what} {}: {source}", path.display())]
    Read {
        what: &'static str,
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("the {what} {} is not usable: {reason}", path.display())]
    Unusable {
        what: &'static str,
        path: PathBuf,
        reason: String,
    },
    #[error("{}: line {line}: {reason}", path.display())]
    Token {
        path: PathBuf,
        line: usize,
        reason: &'static str,
    },
}

/// What a node's configuration says about its security.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityOptions {
    /// Directory with ca.crt, node.crt, node.key and cluster.key, as `engram cert create-node`
    /// writes it; turns TLS on for clients and nodes. With client-ca.crt in it, clients must also
    /// present a certificate of that CA.
    pub tls_dir: Option<PathBuf>,
    /// File with the hashes of the bearer tokens that clients may use (`engram token create`).
    pub token_file: Option<PathBuf>,
    /// Secret of all nodes, which authenticates membership datagrams; else cluster.key in `tls_dir`.
    pub cluster_key_file: Option<PathBuf>,
    /// Listen beyond loopback without protection.
    pub insecure: bool,
}

/// The loaded and checked security material of a node.
#[derive(Clone, Debug)]
pub struct Security {
    tls: Option<TlsMaterial>,
    pub(crate) tokens: Option<Arc<Tokens>>,
    cluster_key: Option<ClusterSecret>,
    token_file: Option<PathBuf>,
    cluster_key_file: Option<PathBuf>,
    insecure: bool,
}

#[derive(Clone, PartialEq, Eq)]
struct ClusterSecret(Vec<u8>);

impl std::fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClusterSecret(..)")
    }
}

impl Security {
    /// Loads what the options name.
    ///
    /// # Errors
    /// When a named file cannot be read or used.
    pub fn load(options: &SecurityOptions, disk: &dyn Disk) -> Result<Self, SecurityError> {
        let tls = match &options.tls_dir {
            Some(directory) => Some(TlsFiles::in_directory(directory).load(disk)?),
            None => None,
        };
        let tokens = match &options.token_file {
            Some(path) => Some(Arc::new(load_tokens(path, disk)?)),
            None => None,
        };
        let beside_tls = || Some(options.tls_dir.as_ref()?.join(files::CLUSTER_KEY));
        let cluster_key_file = options.cluster_key_file.clone().or_else(beside_tls);
        let cluster_key = cluster_key_file
            .as_ref()
            .map(|it| ClusterSecret::load(it, disk));
        Ok(Self {
            tls,
            tokens,
            cluster_key: cluster_key.transpose()?,
            token_file: options.token_file.clone(),
            cluster_key_file,
            insecure: options.insecure,
        })
    }

    /// Takes the TLS material out, to be added to the node's sockets and reloaded.
    pub(crate) fn take_tls(&mut self, seams: &Seams) -> Result<Option<LiveTls>, SecurityError> {
        let live = |tls: TlsMaterial| LiveTls::new(tls.files, tls.loaded, seams);
        self.tls.take().map(live).transpose()
    }

    /// What stands between the ports and whoever reaches them.
    #[must_use]
    pub fn protection(&self) -> Protection {
        Protection {
            tls: self.tls.is_some(),
            tokens: self.tokens.is_some(),
            cluster_key: self.cluster_key.is_some(),
            insecure: self.insecure,
        }
    }

    /// The secret for membership's datagrams.
    #[must_use]
    pub(crate) fn cluster_key(&self) -> Option<&[u8]> {
        self.cluster_key.as_ref().map(|secret| secret.0.as_slice())
    }
}

impl ClusterSecret {
    fn load(path: &Path, disk: &dyn Disk) -> Result<Self, SecurityError> {
        const WHAT: &str = "cluster key";
        let secret = read(WHAT, path, disk)?.trim_ascii().to_vec();
        if secret.len() < CLUSTER_KEY_BYTES_MIN {
            let reason = format!(
                "it has {} bytes; at least {CLUSTER_KEY_BYTES_MIN} are required",
                secret.len()
            );
            return Err(unusable(WHAT, path, reason));
        }
        Ok(Self(secret))
    }
}

/// Reads a token file.
pub(crate) fn load_tokens(path: &Path, disk: &dyn Disk) -> Result<Tokens, SecurityError> {
    const WHAT: &str = "token file";
    let text = String::from_utf8(read(WHAT, path, disk)?)
        .map_err(|_| unusable(WHAT, path, "not UTF-8"))?;
    Tokens::parse(&text).map_err(|(line, reason)| SecurityError::Token {
        path: path.into(),
        line,
        reason,
    })
}

fn read(what: &'static str, path: &Path, disk: &dyn Disk) -> Result<Vec<u8>, SecurityError> {
    disk.read_file(path).map_err(|source| SecurityError::Read {
        what,
        path: path.into(),
        source,
    })
}

fn unusable(what: &'static str, path: &Path, reason: impl Into<String>) -> SecurityError {
    SecurityError::Unusable {
        what,
        path: path.into(),
        reason: reason.into(),
    }
}
