//! Whether the user has trusted a clone's hooks file, as it is now and with the scripts that it names.
//! Everything here blocks.
//!
//! The digests are kept in the user's home, where no repository or archive can bring its own.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use engram_platform::files::mode;
use engram_seams::terminal::shell_word;
use serde::Serialize;

use super::{Channel, File, HOOKS_FILE, Policy};
use crate::encoding::decode;
use crate::team::checkout::{read_if_present, read_json, remove_if_present, write_json};
use crate::team::{Checkout, TeamError};

const FILE_BYTES_MAX: u64 = 256 << 10;
const SCRIPT_BYTES_MAX: u64 = 64 << 20;
const SCRIPT_EXTENSIONS: [&str; 8] = ["sh", "bash", "py", "js", "mjs", "ts", "rb", "pl"];
/// Branches can have different versions of the file.
const TRUSTED_VERSIONS_MAX: usize = 32;

/// The state of a clone's hooks file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Trust {
    NoFile,
    Trusted,
    Untrusted,
    /// Another version of the file or of its scripts was trusted.
    Changed,
    Invalid {
        error: String,
    },
}

impl Trust {
    /// Why the file has no effect, if there is one.
    pub fn warning(&self) -> Option<String> {
        let why = match self {
            Self::NoFile | Self::Trusted => return None,
            Self::Invalid { error } => return Some(format!("{HOOKS_FILE} has no effect: {error}")),
            Self::Untrusted => "it is not trusted",
            Self::Changed => "it or one of its scripts has changed",
        };
        Some(format!(
            "{HOOKS_FILE} has no effect, because {why}; read it, and run engram code hooks trust"
        ))
    }
}

/// A hooks file as it is on disk.
struct Version {
    file: File,
    /// The words of its commands that name files.
    scripts: Vec<String>,
    digest: String,
}

/// Where this user's trust is kept.
pub(in crate::team) fn default_store() -> Option<PathBuf> {
    engram_platform::directories::state().map(|it| it.join("engram/trusted"))
}

/// Whatever could be a path in a command: each argument, and its parts as a shell would split them.
fn possible_paths(words: &[String]) -> BTreeSet<&str> {
    let mut paths = BTreeSet::new();
    for word in words {
        paths.insert(word.as_str());
        paths.extend(word.split(['\'', '"']));
        paths.extend(word.split(|it: char| it.is_whitespace() || "'\"`;&|<>()=".contains(it)));
    }
    // As in `$PWD/notify.sh`.
    let below = paths.iter().filter(|it| it.starts_with(['$', '/']));
    let below = Vec::from_iter(below.filter_map(|it| Some(it.split_once('/')?.1)));
    paths.extend(below);
    paths
}

impl Checkout {
    /// The error is about the file's content.
    fn version(&self) -> Result<Option<Version>, String> {
        let path = self.repository.directory().join(HOOKS_FILE);
        match path.symlink_metadata() {
            Ok(it) if !it.is_file() => return Err("it is not a regular file".to_owned()),
            Ok(it) if it.len() > FILE_BYTES_MAX => {
                return Err(format!("it is larger than {} KiB", FILE_BYTES_MAX >> 10));
            }
            _ => {}
        }
        let Some(bytes) = read_if_present(&path).map_err(|it| it.to_string())? else {
            return Ok(None);
        };
        let file = File::parse(&decode(&bytes).map_err(|it| it.to_string())?)?;
        let (mut digest, mut scripts) = (blake3::Hasher::new(), Vec::new());
        digest.update(blake3::hash(&bytes).as_bytes());
        let commands = file.notify.iter().filter_map(|it| it.command.as_ref());
        let words = Vec::from_iter(commands.flat_map(|it| it.words()));
        for word in possible_paths(&words) {
            if self.is_script(word) {
                let hash = self.hash_of_script(word)?;
                digest
                    .update(blake3::hash(word.as_bytes()).as_bytes())
                    .update(hash.as_bytes());
                scripts.push(word.to_owned());
            }
        }
        Ok(Some(Version {
            file,
            scripts,
            digest: digest.finalize().to_hex().to_string(),
        }))
    }

    /// Whether a word names a file of the working tree, other than one that a command writes there.
    fn is_script(&self, word: &str) -> bool {
        let (path, top) = (
            self.repository.directory().join(word),
            self.repository.top(),
        );
        // A link counts wherever it leads, and so does whatever leads into the tree.
        let is_link = |it: &Path| it.starts_with(top.directory()) && it.is_symlink();
        let is_inside =
            |it: PathBuf| it.starts_with(top.directory()) && !it.starts_with(&self.common_dir);
        let Some(metadata) = path.metadata().ok().filter(fs::Metadata::is_file) else {
            return false;
        };
        if !path.ancestors().any(is_link) && !path.canonicalize().is_ok_and(is_inside) {
            return false;
        }
        let untracked =
            self.repository
                .output(&["ls-files", "--others", "--", &format!(":(literal){word}")]);
        // No checkout brings an untracked file, so that counts only if it looks like a program.
        !untracked.is_ok_and(|it| !it.is_empty())
            || mode(&metadata).is_none_or(|it| it & 0o111 != 0)
            || path
                .extension()
                .is_some_and(|it| SCRIPT_EXTENSIONS.iter().any(|known| it == *known))
    }

    fn hash_of_script(&self, word: &str) -> Result<blake3::Hash, String> {
        let path = self.repository.directory().join(word);
        let mut hasher = blake3::Hasher::new();
        let file = fs::File::open(&path).map(|it| it.take(SCRIPT_BYTES_MAX + 1));
        let read = file.and_then(|it| hasher.update_reader(it).map(|it| it.count()));
        match read.map_err(|it| format!("cannot read {word}: {it}"))? {
            0..=SCRIPT_BYTES_MAX => Ok(hasher.finalize()),
            _ => Err(format!(
                "{word} is larger than {} MiB",
                SCRIPT_BYTES_MAX >> 20
            )),
        }
    }

    /// All worktrees of a clone share it.
    fn trust_file(&self) -> Option<PathBuf> {
        let below_top = self.below_top();
        let place = [&self.common_dir, &below_top].map(|it| it.as_os_str().as_encoded_bytes());
        let name = format!("{}.json", blake3::hash(&place.join(&0)).to_hex());
        self.trust_store.as_ref().map(|it| it.join(name))
    }

    fn trusted_digests(&self) -> Vec<String> {
        let digests = self.trust_file().and_then(|it| read_json(&it).ok()?);
        digests.unwrap_or_default()
    }

    /// The policy does nothing unless the file is trusted.
    pub(in crate::team) fn policy(&self) -> (Trust, Policy) {
        let (trusted, invalid) = (self.trusted_digests(), |error| Trust::Invalid { error });
        let trust = match self.version() {
            Ok(Some(it)) if trusted.contains(&it.digest) => match Policy::new(it.file, it.digest) {
                Ok(policy) => return (Trust::Trusted, policy),
                Err(error) => invalid(error),
            },
            Ok(Some(_)) if trusted.is_empty() => Trust::Untrusted,
            Ok(Some(_)) => Trust::Changed,
            Ok(None) => Trust::NoFile,
            Err(error) => invalid(error),
        };
        (trust, Policy::default())
    }

    /// Whether a checkout has changed neither the file nor its scripts since `policy` was read.
    pub(in crate::team) fn still_has(&self, digest: &str) -> bool {
        matches!(self.version(), Ok(Some(it)) if it.digest == digest)
    }

    pub fn trust(&self) -> Trust {
        self.policy().0
    }

    /// Trusts the hooks file and its scripts as they are. Returns what they may do from now on.
    ///
    /// # Errors
    /// When the file is missing or invalid, or the user has no home directory.
    pub fn grant_trust(&self) -> Result<Vec<String>, TeamError> {
        let invalid = |it: String| {
            TeamError::invalid(
                format!("{HOOKS_FILE}: {it}"),
                "see docs/guides/code-team.md",
            )
        };
        let missing = || format!("{} has no such file", self.repository.directory().display());
        let version = self
            .version()
            .and_then(|it| it.ok_or_else(missing))
            .map_err(invalid)?;
        let policy = Policy::new(version.file, version.digest).map_err(invalid)?;
        let no_home = || {
            TeamError::invalid(
                "there is no place to keep the trust",
                "set HOME or XDG_STATE_HOME",
            )
        };
        let mut digests = self.trusted_digests();
        digests.retain(|it| *it != policy.digest);
        digests.insert(0, policy.digest.clone());
        digests.truncate(TRUSTED_VERSIONS_MAX);
        write_json(&self.trust_file().ok_or_else(no_home)?, &digests)?;
        let notifiers = policy.notifiers.iter().map(|it| match &it.channel {
            Channel::Command(words) => {
                let words = words.iter().map(|it| shell_word(it));
                format!("run {}", Vec::from_iter(words).join(" "))
            }
            Channel::Url(_) | Channel::Variable(_) => format!("notify {}", it.describe()),
        });
        let scripts = version
            .scripts
            .iter()
            .map(|it| format!("use {it} as it is now"));
        let rules = policy
            .rules
            .iter()
            .map(|it| format!("apply the rule {}", it.name));
        let resolvers = policy
            .resolvers
            .iter()
            .map(|it| format!("resolve conflicts: {}", it.reason));
        let escalation = policy.escalation.map(|it| {
            let verb = if it.block { "block" } else { "escalate" };
            format!("{verb} a branch with more than {} open conflicts", it.above)
        });
        Ok(notifiers
            .chain(scripts)
            .chain(rules)
            .chain(resolvers)
            .chain(escalation)
            .collect())
    }

    /// Withdraws the trust in all versions of the hooks file.
    ///
    /// # Errors
    /// When the record cannot be removed.
    pub fn revoke_trust(&self) -> Result<(), TeamError> {
        self.trust_file()
            .map_or(Ok(()), |it| remove_if_present(&it))
    }
}
