//! The keys of encrypted backups, in the text forms of `age-keygen`.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;

/// Recipients of one backup. Each adds up to 2 KiB to every chunk.
pub const RECIPIENTS_MAX: usize = 64;
const SECRET_PREFIX: &str = "AGE-SECRET-KEY-";

/// Why a text is not a usable key. No message shows the text, which may be a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error("it contains no key")]
    Empty,
    #[error("line {0} is not an age public key (age1…)")]
    NotARecipient(usize),
    #[error("line {0} is a secret key, where a public key (age1…) is needed")]
    Secret(usize),
    #[error("line {0} is not an age secret key ({SECRET_PREFIX}…) without a passphrase")]
    NotAnIdentity(usize),
    #[error("a backup can have at most {RECIPIENTS_MAX} recipients")]
    TooMany,
    #[error("post-quantum recipients (age1pq1…) cannot be combined with others")]
    Mixed,
}

/// The public keys that a backup is encrypted to.
#[derive(Clone, Default)]
pub struct Recipients {
    keys: Vec<Arc<dyn age::Recipient + Send + Sync>>,
    pub(crate) names: BTreeSet<String>,
}

/// Secret keys, any of which may open a backup.
#[derive(Default)]
pub struct Identities(Vec<Box<dyn age::Identity + Send + Sync>>);

/// The lines that are neither blank nor comments, with their numbers.
fn key_lines(text: &str) -> Result<Vec<(usize, &str)>, KeyError> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let is_key = |(_, line): &(usize, &str)| !line.is_empty() && !line.starts_with('#');
    let keys = Vec::from_iter((1..).zip(lines).filter(is_key));
    match keys.is_empty() {
        true => Err(KeyError::Empty),
        false => Ok(keys),
    }
}

#[allow(deprecated, reason = "age-keygen makes X25519 keys by default")]
fn recipient(text: &str) -> Option<Arc<dyn age::Recipient + Send + Sync>> {
    match text.parse::<age::x25519::Recipient>() {
        Ok(key) => Some(Arc::new(key)),
        Err(_) => Some(Arc::new(text.parse::<age::pq::Recipient>().ok()?)),
    }
}

fn identity(text: &str) -> Option<Box<dyn age::Identity + Send + Sync>> {
    match text.parse::<age::x25519::Identity>() {
        Ok(key) => Some(Box::new(key)),
        Err(_) => Some(Box::new(text.parse::<age::pq::Identity>().ok()?)),
    }
}

impl Recipients {
    /// Adds one key, or a file of them.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn add(&mut self, text: &str) -> Result<(), KeyError> {
        for (number, line) in key_lines(text)? {
            if line.starts_with(SECRET_PREFIX) {
                return Err(KeyError::Secret(number));
            }
            let key = recipient(line).ok_or(KeyError::NotARecipient(number))?;
            if self.names.insert(line.to_owned()) {
                self.keys.push(key);
            }
            if self.keys.len() > RECIPIENTS_MAX {
                return Err(KeyError::TooMany);
            }
        }
        self.encryptor().map(drop)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    fn encryptor(&self) -> Result<age::Encryptor, KeyError> {
        let keys = self.keys.iter().map(|key| &**key as &dyn age::Recipient);
        age::Encryptor::with_recipients(keys).map_err(|_| KeyError::Mixed)
    }

    pub(crate) fn encrypt(&self, plaintext: &[u8]) -> io::Result<Vec<u8>> {
        let encryptor = self.encryptor().map_err(io::Error::other)?;
        let mut writer = encryptor.wrap_output(Vec::new())?;
        writer.write_all(plaintext)?;
        writer.finish()
    }
}

pub(crate) enum Undecrypted {
    OtherKey,
    Damaged,
}

impl Identities {
    /// Adds the keys of an identity file.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn add(&mut self, text: &str) -> Result<(), KeyError> {
        for (number, line) in key_lines(text)? {
            self.0
                .push(identity(line).ok_or(KeyError::NotAnIdentity(number))?);
        }
        Ok(())
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn decrypt(&self, ciphertext: &[u8]) -> Result<Vec<u8>, Undecrypted> {
        let keys = self.0.iter().map(|key| &**key as &dyn age::Identity);
        let reader = age::Decryptor::new_buffered(ciphertext).and_then(|it| it.decrypt(keys));
        let mut reader = reader.map_err(|error| match error {
            age::DecryptError::NoMatchingKeys => Undecrypted::OtherKey,
            _ => Undecrypted::Damaged,
        })?;
        let mut plaintext = Vec::with_capacity(ciphertext.len());
        match reader.read_to_end(&mut plaintext) {
            Ok(_) => Ok(plaintext),
            Err(_) => Err(Undecrypted::Damaged),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use age::secrecy::ExposeSecret as _;

    use super::*;

    pub fn pair() -> (Recipients, Identities) {
        let secret = age::pq::Identity::generate();
        let (mut recipients, mut identities) = (Recipients::default(), Identities::default());
        recipients
            .add(&secret.to_public().to_string())
            .expect("a public key");
        let file = format!(
            "\u{feff}# created\r\n\r\n{}\r\n",
            secret.to_string().expose_secret()
        );
        identities.add(&file).expect("a secret key");
        (recipients, identities)
    }

    #[test]
    fn what_is_no_key_is_named_by_its_line() {
        let add = |text: &str| Recipients::default().add(text);
        assert_eq!(add("# nothing\n"), Err(KeyError::Empty));
        assert_eq!(add("\nage1short"), Err(KeyError::NotARecipient(2)));
        assert_eq!(add("AGE-SECRET-KEY-1X"), Err(KeyError::Secret(1)));
        let classic = "age1t7rxyev2z3rw82stdlrrepyc39nvn86l5078zqkf5uasdy86jp6svpy7pa";
        assert_eq!(add(classic), Ok(()));
        assert_eq!(pair().0.add(classic), Err(KeyError::Mixed));
        assert_eq!(
            Identities::default().add(classic),
            Err(KeyError::NotAnIdentity(1))
        );
    }
}
