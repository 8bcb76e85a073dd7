//! The options that name the keys of encrypted backups.

use std::path::{Path, PathBuf};

use clap::Args;
use engram_backup::{Identities, KeyError, Recipients};

use crate::terminal::failure::Failure;
use crate::terminal::text::read_file;

/// Largest file of recipients or identities, in bytes.
const KEY_FILE_BYTES_MAX: u64 = 1 << 20;
const KEYGEN: &str =
    "age-keygen -o FILE writes an identity, and age-keygen -y FILE prints its recipient";

#[derive(Clone, Debug, Args)]
pub struct RecipientArgs {
    /// Encrypt the backup to this age public key (age1…); may be repeated
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<String>,
    /// Encrypt the backup to the public keys in this file, one on each line; may be repeated
    #[arg(long = "recipients-file", value_name = "FILE")]
    recipients_files: Vec<PathBuf>,
}

impl RecipientArgs {
    pub fn read(&self) -> Result<Recipients, Failure> {
        let mut recipients = Recipients::default();
        for key in &self.recipients {
            recipients
                .add(key)
                .map_err(|error| unusable("--recipient", &error))?;
        }
        for path in &self.recipients_files {
            let added = recipients.add(&key_file("--recipients-file", path)?);
            added.map_err(|error| unusable(&path.display().to_string(), &error))?;
        }
        Ok(recipients)
    }
}

#[derive(Clone, Debug, Args)]
pub struct IdentityArgs {
    /// File with the age secret key of encrypted backups; may be repeated
    #[arg(long, value_name = "FILE")]
    identity: Vec<PathBuf>,
}

impl IdentityArgs {
    pub fn read(&self) -> Result<Identities, Failure> {
        let mut identities = Identities::default();
        for path in &self.identity {
            let added = identities.add(&key_file("--identity", path)?);
            added.map_err(|error| unusable(&path.display().to_string(), &error))?;
        }
        Ok(identities)
    }
}

fn unusable(what: &str, error: &KeyError) -> Failure {
    Failure::usage(format!("{what}: {error}"), KEYGEN)
}

fn key_file(option: &str, path: &Path) -> Result<String, Failure> {
    // A secret key in place of the path must not reach a log.
    if path.to_string_lossy().contains("AGE-SECRET-KEY-") {
        let message = format!("{option} takes the path of a file, not a key");
        return Err(Failure::usage(message, KEYGEN));
    }
    let failed = |why: String| Failure::usage(format!("{}: {why}", path.display()), KEYGEN);
    read_file(path, KEY_FILE_BYTES_MAX).map_err(failed)
}
