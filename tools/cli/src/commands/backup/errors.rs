//! The exit codes and next steps of the errors of backups.

use engram_backup::{BackupError, OpenError, RepositoryError};
use engram_types::scope::split_space;

use crate::terminal::failure::{Exit, Failure};

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        use BackupError as E;
        let message = error.to_string();
        match error {
            E::Client(error) => error.into(),
            E::Load(error) => Self::of_steps(error),
            E::Repository(error) => error.into(),
            E::Open(error) => error.into(),
            E::ManifestTooLarge(_) => Self::new(
                Exit::Refused,
                message,
                "back up fewer spaces at a time with --space",
            ),
            E::Unfit(_) => Self::new(
                Exit::Unavailable,
                message,
                "engram cluster nodes, to compare versions",
            ),
            E::Unacknowledged { .. } => Self::new(Exit::Unavailable, message, ""),
            E::AnotherCluster => {
                let next = "engram restore PLACE to get its data; follow this cluster into another directory or prefix";
                Self::new(Exit::Refused, message, next)
            }
            E::Refused { code, next, .. } => Self {
                code: code.to_owned(),
                ..Self::new(Exit::Refused, message, next)
            },
            E::NotBegun(name, cause) => {
                let failure = Self::from(*cause);
                let message = format!("space {name}: {}", failure.message);
                Self { message, ..failure }
            }
            E::Interrupted(name, cause) => interrupted((*cause).into(), &name),
        }
    }
}

/// The end of a command that has left `name` unfinished.
fn interrupted(failure: Failure, name: &str) -> Failure {
    let again = "the same command again, which continues";
    let next = match failure.exit {
        _ if failure.code == "RESTORE_TAKEN_OVER" => return failure,
        Exit::Refused if failure.code == "QUOTA_EXCEEDED" => {
            let space = split_space(name).0;
            format!("engram quota {space} --memories none --bytes none; then {again}")
        }
        Exit::Refused | Exit::Usage if !failure.next.is_empty() => {
            format!("{}; then {again}", failure.next)
        }
        _ => again.to_owned(),
    };
    let message = format!(
        "{}; {name} is unusable until its restore has finished",
        failure.message
    );
    Failure {
        message,
        next,
        ..failure
    }
}

impl From<RepositoryError> for Failure {
    fn from(error: RepositoryError) -> Self {
        use RepositoryError as E;
        let (exit, next) = match &error {
            E::Io { .. } => (Exit::Usage, ""),
            E::NotARepository { .. } => (
                Exit::Usage,
                "check the location; a new repository needs an empty or nonexistent one",
            ),
            E::NoSuchPlace { .. } => (Exit::Usage, "engram backup --help"),
            E::Store { .. } => (
                Exit::Unavailable,
                "check the credentials (AWS_PROFILE or AWS_ACCESS_KEY_ID), AWS_REGION and AWS_ENDPOINT_URL",
            ),
            E::NoBackup { .. } => (Exit::Refused, "engram backup list PLACE"),
            E::BackupExists { .. } => (Exit::Refused, "choose another --id, or retry in a second"),
            E::Locked { .. } => (Exit::Refused, "retry when the other command has finished"),
            E::LockedSince { .. } => (
                Exit::Refused,
                "retry when it has finished; if it was killed, run engram backup unlock PLACE",
            ),
            E::Newer { .. } => (Exit::Refused, "upgrade engram"),
            E::Unsafe { .. } | E::TooLarge { .. } => (
                Exit::Refused,
                "use an intact copy of the repository that contains only regular files",
            ),
            E::NoChunk { .. } | E::DamagedChunk { .. } | E::Manifest { .. } => {
                (Exit::Refused, "engram backup verify PLACE")
            }
        };
        Self::new(exit, error.to_string(), next)
    }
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
