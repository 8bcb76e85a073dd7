//! The options that name the keys of encrypted backups.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, Args};
use engram_backup::{Identities, KeyError, OpenError, Recipients};

use crate::terminal::failure::{Exit, Failure};

/// Largest file of recipients or identities, in bytes.
const KEY_FILE_BYTES_MAX: u64 = 1 << 20;
const IDENTITY: &str = "identity";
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

/// `--identity`. The released types of the commands that take it can gain no field, so it is read from
/// the matches.
pub fn identity_arg() -> Arg {
    Arg::new(IDENTITY)
        .long(IDENTITY)
        .value_name("FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .action(ArgAction::Append)
        .help("File with the age secret key of encrypted backups; may be repeated")
}

pub fn identities(matches: Option<&ArgMatches>) -> Result<Identities, Failure> {
    let matches = matches.map(|it| it.subcommand().map_or(it, |(_, inner)| inner));
    let paths = matches.and_then(|it| it.try_get_many::<PathBuf>(IDENTITY).ok()?);
    let mut identities = Identities::default();
    for path in paths.into_iter().flatten() {
        let added = identities.add(&key_file("--identity", path)?);
        added.map_err(|error| unusable(&path.display().to_string(), &error))?;
    }
    Ok(identities)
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
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|it| it.take(KEY_FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| failed(error.to_string()))? as u64 > KEY_FILE_BYTES_MAX {
        return Err(failed(format!(
            "a file of keys has at most {KEY_FILE_BYTES_MAX} bytes"
        )));
    }
    // It follows a byte order mark, so the UTF-16 of a redirection in PowerShell is read too.
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

impl From<OpenError> for Failure {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Repository(error) => error.into(),
            error => Self::new(
                Exit::Refused,
                error.to_string(),
                "--identity FILE, with the secret key of one of the backup's recipients",
            ),
        }
    }
}
