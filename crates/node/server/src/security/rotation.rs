//! Reloads the token file and the cluster key of a running node.
//!
//! A file that is unusable, as it is in the middle of being replaced, never displaces the one in use.

use std::path::PathBuf;

use engram_api::jobs::Job;
use engram_api::tokens::LiveTokens;
use engram_cluster::control::ClusterId;
use engram_cluster::membership::ClusterKey;
use engram_cluster::seams::{Disk, Seams};
use tokio_util::sync::CancellationToken;

use super::renewal::RELOAD_PERIOD;
use super::{ClusterSecret, Security, SecurityError, load_tokens};

/// Appended to the name of the cluster key's file, they name optional keys that open datagrams too.
const ACCEPTED_SUFFIXES: [&str; 2] = [".old", ".new"];

#[derive(Clone)]
pub(crate) struct Secrets {
    pub tokens: Option<LiveTokens>,
    pub key: ClusterKey,
    cluster: ClusterId,
    token_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    loaded_keys: Vec<ClusterSecret>,
    last_errors: Vec<String>,
}

impl Secrets {
    /// Blocks. Reloads until `stop`.
    pub fn watch(
        security: &Security,
        cluster: ClusterId,
        seams: &Seams,
        stop: &CancellationToken,
    ) -> Self {
        let mut secrets = Self {
            tokens: security.tokens.clone().map(LiveTokens::new),
            key: ClusterKey::derive(cluster, security.cluster_key()),
            cluster,
            token_file: security.token_file.clone(),
            key_file: security.cluster_key_file.clone(),
            loaded_keys: Vec::new(),
            last_errors: Vec::new(),
        };
        if secrets.token_file.is_some() || secrets.key_file.is_some() {
            // A node may start in the middle of a change of the key.
            secrets.reload(&*seams.disk);
            Job::new("secrets", seams).until(stop).every(
                RELOAD_PERIOD,
                secrets.clone(),
                |secrets, job| {
                    Box::pin(async move {
                        let (mut next, seams) = (secrets.clone(), job.seams.clone());
                        let reload = move || {
                            next.reload(&*seams.disk);
                            next
                        };
                        *secrets = job.seams.blocking(reload).await;
                        if !secrets.last_errors.is_empty() {
                            job.record_failure();
                        }
                    })
                },
            );
        }
        secrets
    }

    fn reload(&mut self, disk: &dyn Disk) {
        let results = [self.reload_tokens(disk), self.reload_keys(disk)];
        let errors = Vec::from_iter(
            results
                .into_iter()
                .filter_map(|it| Some(it.err()?.to_string())),
        );
        for error in errors.iter().filter(|it| !self.last_errors.contains(it)) {
            tracing::warn!(%error, "a file was not reloaded; its previous contents stay in use");
        }
        self.last_errors = errors;
    }

    fn reload_tokens(&self, disk: &dyn Disk) -> Result<(), SecurityError> {
        let Some((path, live)) = self.token_file.as_ref().zip(self.tokens.as_ref()) else {
            return Ok(());
        };
        let tokens = load_tokens(path, disk)?;
        let count = tokens.len();
        // A file that is rewritten in place is empty for a moment.
        if tokens.is_empty() && !live.load().is_empty() {
            let reason = "it has no token; to refuse all tokens, restart the node";
            return Err(super::unusable("token file", path, reason));
        }
        if live.replace(tokens) {
            tracing::info!(tokens = count, "reloaded the token file");
        }
        Ok(())
    }

    fn reload_keys(&mut self, disk: &dyn Disk) -> Result<(), SecurityError> {
        let Some(path) = &self.key_file else {
            return Ok(());
        };
        let mut keys = vec![ClusterSecret::load(path, disk)?];
        for suffix in ACCEPTED_SUFFIXES {
            let mut other = path.clone().into_os_string();
            other.push(suffix);
            match ClusterSecret::load(other.as_ref(), disk) {
                Err(SecurityError::Read { source, .. })
                    if source.kind() == std::io::ErrorKind::NotFound => {}
                loaded => keys.push(loaded?),
            }
        }
        if keys != self.loaded_keys {
            let accepted = Vec::from_iter(keys[1..].iter().map(|it| &it.0[..]));
            self.key.replace(self.cluster, &keys[0].0, &accepted);
            if !self.loaded_keys.is_empty() {
                tracing::info!(also_accepted = accepted.len(), "reloaded the cluster key");
            }
            self.loaded_keys = keys;
        }
        Ok(())
    }
}
