//! Which API keys may use an embedder: `allowed_keys` in its table of the configuration file.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::EmbedderConfig;

const FIELD: &str = "allowed_keys";
/// Ends a pattern that is a prefix.
const WILDCARD: char = '*';
/// The longest name of a key. A key's secret is longer, so it cannot be put there by mistake.
const PATTERN_BYTES: usize = 64;

/// For each embedder that not every key may use, the names or prefixes of those that may.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedKeys(BTreeMap<String, Vec<String>>);

/// A table `[embedders.NAME]` of a server. [`EmbedderConfig`] cannot gain a field.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "toml::Table")]
pub(super) struct EmbedderTable {
    pub config: EmbedderConfig,
    allowed_keys: Option<Vec<String>>,
}

impl TryFrom<toml::Table> for EmbedderTable {
    type Error = String;

    fn try_from(mut table: toml::Table) -> Result<Self, String> {
        let wrong = || {
            format!(
                "{FIELD} must be a list of names of API keys, or prefixes that end in '{WILDCARD}', \
                 such as [\"ops\", \"team-{WILDCARD}\"]"
            )
        };
        let listed = table.remove(FIELD);
        let allowed_keys = listed
            .map(|it| patterns(&it).ok_or_else(wrong))
            .transpose()?;
        let config = EmbedderConfig::deserialize(toml::Value::Table(table));
        Ok(Self {
            config: config.map_err(|error| error.message().to_owned())?,
            allowed_keys,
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
    pub(super) fn of(tables: &BTreeMap<String, EmbedderTable>) -> Self {
        let lists = tables.iter();
        let lists = lists.filter_map(|(name, it)| Some((name.clone(), it.allowed_keys.clone()?)));
        Self(lists.collect())
    }

    /// The embedders that the key of this name may not use.
    #[must_use]
    pub fn forbidden_to(&self, key: &str) -> Vec<&str> {
        let matches = |pattern: &String| match pattern.strip_suffix(WILDCARD) {
            Some(prefix) => key.starts_with(prefix),
            None => key == pattern,
        };
        let lists = self.0.iter().filter(|(_, it)| !it.iter().any(matches));
        lists.map(|(embedder, _)| embedder.as_str()).collect()
    }
}
