//! The file of `engram merge --rules`, and the value of `--resolve`.

use std::path::Path;

use engram_client::types as v1;
use serde::Deserialize;

use crate::terminal::failure::Failure;
use crate::terminal::text::read_file;

const RULES_FILE_BYTES_MAX: u64 = 1 << 20;
const EXAMPLE: &str = r#"a file like {"rules": [{"field": "content", "choice": "prefer-newer"}], "max_conflicts": 10}"#;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
pub(crate) struct Rules {
    #[serde(default)]
    rules: Vec<Rule>,
    #[serde(default)]
    pub max_conflicts: Option<u64>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with a field and a choice")]
struct Rule {
    field: String,
    choice: Choice,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Choice {
    Ours,
    Theirs,
    PreferNewer,
    PreferLonger,
}

impl Rules {
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let failed = |why: String| Failure::usage(format!("{}: {why}", path.display()), EXAMPLE);
        let text = read_file(path, RULES_FILE_BYTES_MAX).map_err(failed)?;
        serde_json::from_str(&text).map_err(|error| failed(error.to_string()))
    }

    /// `rest` decides the fields that no rule names.
    pub fn to_api(&self, rest: Option<v1::MergeChoice>) -> Vec<v1::MergeRule> {
        let rule = |rule: &Rule| {
            let choice = match rule.choice {
                Choice::Ours => v1::MergeChoice::Ours,
                Choice::Theirs => v1::MergeChoice::Theirs,
                Choice::PreferNewer => v1::MergeChoice::Newer,
                Choice::PreferLonger => v1::MergeChoice::Longer,
            };
            v1::MergeRule {
                field: rule.field.clone(),
                choice: choice.into(),
            }
        };
        let rest = rest.map(|choice| v1::MergeRule {
            field: "*".to_owned(),
            choice: choice.into(),
        });
        self.rules.iter().map(rule).chain(rest).collect()
    }
}

/// `ID=ours` or `ID=theirs`; the id may hold `=`.
pub(super) fn parse_resolution(text: &str) -> Result<v1::MergeResolution, String> {
    let (id, choice) = match text.rsplit_once('=') {
        Some((id, "ours")) => (id, v1::MergeChoice::Ours),
        Some((id, "theirs")) => (id, v1::MergeChoice::Theirs),
        _ => return Err("expected ID=ours or ID=theirs".to_owned()),
    };
    Ok(v1::MergeResolution {
        id: id.to_owned(),
        choice: choice.into(),
    })
}
