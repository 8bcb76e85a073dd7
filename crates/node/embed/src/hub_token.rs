//! The token for the model hub, found where the hub's own tools keep it.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::PathBuf;

/// Longest token that is read from a file.
const HUB_TOKEN_BYTES_MAX: u64 = 16 << 10;

/// A text that `Debug` does not show.
#[derive(Clone)]
pub struct Secret(pub String);

impl std::fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("[secret]")
    }
}

#[derive(Clone, Debug)]
pub enum HubToken {
    Given(Secret),
    /// The file that `hf auth login` writes. Only a download reads it.
    File(PathBuf),
}

impl HubToken {
    /// `variable` gives the environment's values that are not empty, and `cache` is the user's cache directory.
    pub fn find(variable: impl Fn(&str) -> Option<String>, cache: Option<PathBuf>) -> Option<Self> {
        if let Some(token) = variable("HF_TOKEN") {
            return Some(Self::Given(Secret(token)));
        }
        if is_true(variable("HF_HUB_DISABLE_IMPLICIT_TOKEN").as_deref()) {
            return None;
        }
        let path = |name: &str| {
            let path = PathBuf::from(variable(name)?);
            match path.strip_prefix("~") {
                Ok(rest) => Some(std::env::home_dir()?.join(rest)),
                Err(_) => Some(path),
            }
        };
        let home = path("HF_HOME").or_else(|| Some(cache?.join("huggingface")));
        let file = path("HF_TOKEN_PATH").or_else(|| Some(home?.join("token")));
        file.map(Self::File)
    }

    /// Blocks. An unusable file counts as no token, since most models are public.
    pub fn read(&self) -> Option<Secret> {
        let path = match self {
            Self::Given(token) => return Some(token.clone()),
            Self::File(path) => path,
        };
        let text = File::open(path).and_then(|it| io::read_to_string(it.take(HUB_TOKEN_BYTES_MAX)));
        let cause = match text.as_deref().map(str::trim) {
            Ok("") => return None,
            Ok(token) if token.bytes().all(|it| it.is_ascii_graphic()) => {
                return Some(Secret(token.to_owned()));
            }
            Ok(_) => "it does not hold one token".to_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => error.to_string(),
        };
        tracing::warn!(path = %path.display(), cause, "the file of the hub's token is ignored");
        None
    }
}

/// Reads a switch as the hub's tools do.
pub fn is_true(value: Option<&str>) -> bool {
    let value = value.unwrap_or_default().to_lowercase();
    matches!(value.as_str(), "1" | "on" | "yes" | "true")
}
