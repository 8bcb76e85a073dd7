//! Which API keys may use an embedder: `allowed_keys` in its table of the configuration file.

use serde::Deserialize;

/// Ends a pattern that is a prefix.
const WILDCARD: char = '*';
/// The longest name of a key. A key's secret is longer, so it cannot be put there by mistake.
const PATTERN_BYTES: usize = 64;

/// The names or prefixes of the keys that may use an embedder.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "toml::Value")]
pub struct AllowedKeys(Vec<String>);

impl TryFrom<toml::Value> for AllowedKeys {
    type Error = String;

    /// The error does not repeat the value, which may be a secret.
    fn try_from(list: toml::Value) -> Result<Self, String> {
        patterns(&list).map(Self).ok_or_else(|| {
            format!(
                "allowed_keys must be a list of names of API keys, or prefixes that end in '{WILDCARD}', \
                 such as [\"ops\", \"team-{WILDCARD}\"]"
            )
        })
    }
}

fn patterns(list: &toml::Value) -> Option<Vec<String>> {
    let pattern = |item: &toml::Value| {
        let text = item.as_str()?;
        let name = text.strip_suffix(WILDCARD).unwrap_or(text);
        let is_plain = |it: u8| it.is_ascii_alphanumeric() || b"-_.@".contains(&it);
        let is_valid =
            !text.is_empty() && name.len() <= PATTERN_BYTES && name.bytes().all(is_plain);
        is_valid.then(|| text.to_owned())
    };
    list.as_array()?.iter().map(pattern).collect()
}

impl AllowedKeys {
    #[must_use]
    pub fn allows(&self, key: &str) -> bool {
        self.0
            .iter()
            .any(|pattern| match pattern.strip_suffix(WILDCARD) {
                Some(prefix) => key.starts_with(prefix),
                None => key == pattern,
            })
    }
}
