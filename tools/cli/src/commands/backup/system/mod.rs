//! Keys, quotas, schedules and devices: what a backup holds besides the states of its spaces.
//!
//! What must hold: only a refusal that repeating cannot overcome leaves something out, and the command
//! then says so. Any other failure ends the command.

mod parts;
mod restore;
mod save;

use engram_backup::KeyEntry;
use engram_client::{Error, ErrorKind};

pub use self::parts::{Parts, part_args};
pub use self::restore::{Selection, keep_ids, restore_lines, restore_tenancy};
pub use self::save::{save, save_lines, save_tenancy, settings_of};

/// The answer, or else why this caller cannot get it from this cluster.
pub fn unless_refused<T>(answer: Result<T, Error>) -> Result<Result<T, String>, Error> {
    let error = match answer {
        Ok(answer) => return Ok(Ok(answer)),
        Err(error) => error,
    };
    Ok(Err(match (error.kind, error.code.as_str()) {
        (ErrorKind::PermissionDenied, _) => {
            format!("an admin of all spaces is needed ({})", error.message)
        }
        (_, "TOKEN_FILE_REQUIRED") => {
            "the cluster has no token file; start it with --token-file, then repeat the restore with --only keys"
                .to_owned()
        }
        (_, "KEY_EXISTS") => error.message.clone(),
        _ => return Err(error),
    }))
}

/// Whether a key reaches no other spaces than these.
fn is_confined_to(key: &KeyEntry, spaces: &[&str]) -> bool {
    key.spaces.iter().all(|it| spaces.contains(&it.as_str()))
}
