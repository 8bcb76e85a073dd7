//! A provider's key.

use std::io;
use std::path::Path;

use tokio::io::AsyncReadExt as _;

use crate::options::Key;

const KEY_BYTES_MAX: usize = 16 << 10;

/// Has no `Debug` or `Display`, so that it cannot reach a log by accident.
pub struct ApiKey(String);

impl ApiKey {
    pub async fn read(source: &Key) -> Result<Self, String> {
        let text = match source {
            // The name is left out: a key that was put in its place would be shown.
            Key::Variable(name) => std::env::var(name).map_err(|_| {
                "the variable that api_key_env names is not set; set it in the node's environment"
                    .to_owned()
            })?,
            Key::File(path) => read_file(path)
                .await
                .map_err(|error| format!("cannot read api_key_file: {error}; check the path"))?,
        };
        let key = text.trim_start_matches('\u{feff}').trim();
        let is_one_word = !key.is_empty() && key.bytes().all(|it| it.is_ascii_graphic());
        if !is_one_word || text.len() > KEY_BYTES_MAX {
            return Err("its variable or file must hold the key and nothing else".to_owned());
        }
        Ok(Self(key.to_owned()))
    }

    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }
}

async fn read_file(path: &Path) -> io::Result<String> {
    let file = tokio::fs::File::open(path).await?;
    let mut text = String::new();
    let mut head = file.take(KEY_BYTES_MAX as u64 + 1);
    head.read_to_string(&mut text).await?;
    Ok(text)
}
