//! The body of a notice: `text` in Slack's markup, and the same facts as fields.

use engram_seams::terminal::escape;
use serde_json::{Value, json};

use super::ledger::Told;
use crate::query::Home;
use crate::team::policy::Topic;
use crate::team::{BranchConflict, Check};

/// The conflicts that `text` names. The fields have all.
const LINES_MAX: usize = 10;
const NAME_CHARACTERS_MAX: usize = 120;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Notice {
    Conflicts(Vec<BranchConflict>),
    Resolved {
        gone: Vec<Told>,
        /// The branch whose merge or deletion ended them.
        closed: Option<String>,
    },
    Escalated,
    Cleared,
}

/// Inline code, in which no name can mention a person or become a link. Slack cannot escape a backtick.
pub(super) fn quote(name: &str) -> String {
    let mut text = String::from('`');
    for (count, character) in escape(name).chars().enumerate() {
        match character {
            _ if count == NAME_CHARACTERS_MAX => return text + "…`",
            '&' => text += "&amp;",
            '<' => text += "&lt;",
            '>' => text += "&gt;",
            '`' => text.push('\''),
            _ => text.push(character),
        }
    }
    text + "`"
}

fn conflicts(count: usize, adjective: &str) -> String {
    format!(
        "{count} {adjective} conflict{}",
        if count == 1 { "" } else { "s" }
    )
}

impl Notice {
    pub fn topic(&self) -> Topic {
        match self {
            Self::Conflicts(_) => Topic::Conflict,
            Self::Resolved { .. } => Topic::Resolved,
            Self::Escalated | Self::Cleared => Topic::Escalated,
        }
    }

    pub fn body(&self, home: &Home, branches: &[String], check: &Check) -> Value {
        let names = Vec::from_iter(branches.iter().map(|it| quote(it))).join(" and ");
        let branch = branches.first().map_or("", String::as_str);
        let listed = |conflicts: Vec<&BranchConflict>| {
            let lines = Vec::from_iter(conflicts.iter().map(|it| it.describe(quote)));
            let field = |it: &&BranchConflict| {
                let mut field = json!(it);
                field["id"] = Told::of(it).id.into();
                field
            };
            (lines, Value::from_iter(conflicts.iter().map(field)))
        };
        let (event, headline, (lines, fields)) = match self {
            Self::Conflicts(fresh) => {
                let headline = format!("{} between {names}", conflicts(fresh.len(), "new"));
                ("conflict", headline, listed(fresh.iter().collect()))
            }
            Self::Resolved { gone, closed } => {
                let mut headline = format!("{} between {names}", conflicts(gone.len(), "resolved"));
                headline.extend(
                    closed
                        .iter()
                        .map(|it| format!(", because {} is no longer open", quote(it))),
                );
                let lines = gone.iter().map(|it| quote(&it.subject));
                ("resolved", headline, (lines.collect(), json!(gone)))
            }
            Self::Escalated => {
                let count = check.escalated.get(branch).copied().unwrap_or(0);
                let state = if check.blocks { "is blocked by" } else { "has" };
                let open = check.conflicts.iter().filter(|it| it.is_open_for(branch));
                (
                    "escalated",
                    format!("{names} {state} {}", conflicts(count, "open")),
                    listed(open.collect()),
                )
            }
            Self::Cleared => (
                "cleared",
                format!("{names} is no longer escalated"),
                listed(Vec::new()),
            ),
        };
        let mut text = format!(
            "{}: {headline}",
            quote(home.name.as_ref().unwrap_or(&home.space))
        );
        text.extend(lines.iter().take(LINES_MAX).map(|it| format!("\n• {it}")));
        text.extend(
            (lines.len() > LINES_MAX).then(|| format!("\nand {} more", lines.len() - LINES_MAX)),
        );
        json!({
            "text": text,
            "event": event,
            "space": home.space,
            "repository": home.name,
            "branches": branches,
            "conflicts": fields,
        })
    }
}
