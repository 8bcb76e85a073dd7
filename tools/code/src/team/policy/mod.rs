//! The hooks file: what a team wants to happen on a conflict.
//!
//! A [`Policy`] comes only from `trust`, so an untrusted file has no effect.

#[cfg(test)]
mod tests;
mod trust;

use globset::{Glob, GlobMatcher};
use serde::Deserialize;

pub use self::trust::Trust;
pub(super) use self::trust::default_store;
use super::check::{BUILT_IN_KINDS, BranchConflict, Resolution};
use super::patterns::Patterns;
use super::rules::{Rule, RuleText};
use crate::schema::hash_text;

/// In the indexed directory.
pub const HOOKS_FILE: &str = ".engram-hooks.toml";
/// Of each kind of table.
const ENTRIES_MAX: usize = 64;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    notify: Vec<NotifyText>,
    resolve: Vec<ResolveText>,
    escalate: Option<Escalation>,
    rule: Vec<RuleText>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NotifyText {
    webhook: Option<String>,
    webhook_env: Option<String>,
    command: Option<CommandText>,
    on: Option<Vec<Topic>>,
}

#[derive(Debug, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a shell command, or a list of a program and its arguments"
)]
enum CommandText {
    Shell(String),
    Words(Vec<String>),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ResolveText {
    #[serde(default)]
    kinds: Vec<String>,
    #[serde(default)]
    paths: Vec<String>,
    prefer: Option<String>,
    reason: String,
}

/// What a notifier can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Topic {
    Conflict,
    Resolved,
    Escalated,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Escalation {
    /// A branch with more open conflicts is escalated.
    pub above: usize,
    #[serde(default)]
    pub block: bool,
}

/// It has no `Debug`, because a URL is a secret.
#[derive(Clone)]
pub(super) enum Channel {
    Url(String),
    /// The name of the variable that has the URL.
    Variable(String),
    Command(Vec<String>),
}

#[derive(Clone)]
pub(super) struct Notifier {
    pub channel: Channel,
    /// `None`: all.
    pub topics: Option<Vec<Topic>>,
}

struct Resolver {
    kinds: Vec<String>,
    paths: Patterns,
    prefer: Option<GlobMatcher>,
    reason: String,
}

/// The default one does nothing.
#[derive(Default)]
pub(super) struct Policy {
    /// Of the file and its scripts.
    pub digest: String,
    pub notifiers: Vec<Notifier>,
    resolvers: Vec<Resolver>,
    pub escalation: Option<Escalation>,
    pub rules: Vec<Rule>,
}

impl CommandText {
    fn words(&self) -> Vec<String> {
        match self {
            Self::Shell(line) => vec!["sh".to_owned(), "-c".to_owned(), line.clone()],
            Self::Words(words) => words.clone(),
        }
    }
}

/// The host and port of an HTTP URL. The rest can hold a secret.
pub(super) fn host_of(url: &str) -> Option<&str> {
    let rest = url
        .strip_prefix("https://")
        .or(url.strip_prefix("http://"))?;
    let authority = rest.split(['/', '\\', '?', '#']).next()?;
    authority.rsplit('@').next().filter(|it| !it.is_empty())
}

impl Notifier {
    fn new(text: NotifyText) -> Result<Self, String> {
        let is_name = |it: &str| {
            !it.is_empty()
                && it
                    .bytes()
                    .all(|it| it.is_ascii_alphanumeric() || it == b'_')
        };
        let channel = match (
            text.webhook,
            text.webhook_env,
            text.command.map(|it| it.words()),
        ) {
            (Some(url), None, None) if host_of(&url).is_some() => Ok(Channel::Url(url)),
            (Some(_), None, None) => {
                Err("webhook must begin with https:// or http://; webhook_env names a variable")
            }
            (None, Some(name), None) if is_name(&name) => Ok(Channel::Variable(name)),
            (None, Some(_), None) => Err("webhook_env must be the name of an environment variable"),
            (None, None, Some(words)) if !words.is_empty() => Ok(Channel::Command(words)),
            _ => Err("it needs exactly one of webhook, webhook_env and command"),
        }?;
        Ok(Self {
            channel,
            topics: text.on,
        })
    }

    /// Without a secret.
    pub fn describe(&self) -> String {
        match &self.channel {
            Channel::Url(url) => format!("the webhook at {}", host_of(url).unwrap_or_default()),
            Channel::Variable(name) => format!("the webhook in ${name}"),
            Channel::Command(words) => format!("the command {}", words[0]),
        }
    }

    /// The same in every clone, and when other parts of the file change.
    pub fn key(&self) -> String {
        let topics = self.topics.iter().flatten().map(|it| *it as u8);
        let target = match &self.channel {
            Channel::Url(text) | Channel::Variable(text) => text.clone(),
            Channel::Command(words) => words.join("\0"),
        };
        hash_text(&format!(
            "{target}\0{}",
            topics.fold(0_u8, |set, it| set | (1 << it))
        ))
    }
}

impl Resolver {
    fn new(text: ResolveText, rules: &[Rule]) -> Result<Self, String> {
        let is_kind =
            |kind: &str| BUILT_IN_KINDS.contains(&kind) || rules.iter().any(|it| it.name == kind);
        if let Some(kind) = text.kinds.iter().find(|it| !is_kind(it)) {
            let known = BUILT_IN_KINDS.join(", ");
            return Err(format!(
                "the kind {kind:?} is not {known} or the name of a rule"
            ));
        }
        let prefer = text.prefer.as_deref().map(Glob::new).transpose();
        Ok(Self {
            paths: Patterns::of_paths(&text.paths)?,
            prefer: prefer
                .map_err(|it| it.to_string())?
                .map(|it| it.compile_matcher()),
            kinds: text.kinds,
            reason: text.reason,
        })
    }

    fn decide(&self, conflict: &BranchConflict) -> Option<Resolution> {
        let sides = [&conflict.a, &conflict.b];
        let applies = (self.kinds.is_empty() || self.kinds.contains(&conflict.kind))
            && sides.iter().all(|it| self.paths.admit(&it.path));
        let winner = match self
            .prefer
            .as_ref()
            .map(|glob| sides.map(|it| glob.is_match(&it.branch)))
        {
            None => None,
            Some([true, false]) => Some(conflict.a.branch.clone()),
            Some([false, true]) => Some(conflict.b.branch.clone()),
            Some(_) => return None,
        };
        applies.then(|| Resolution {
            winner,
            reason: self.reason.clone(),
        })
    }
}

/// Converts each table of one kind. An error says which it was.
fn tables<T, U>(
    name: &str,
    texts: Vec<T>,
    mut convert: impl FnMut(T) -> Result<U, String>,
) -> Result<Vec<U>, String> {
    if texts.len() > ENTRIES_MAX {
        return Err(format!("it has more than {ENTRIES_MAX} tables [[{name}]]"));
    }
    let numbered = (1..).zip(texts);
    let each = |(number, text): (u32, T)| {
        convert(text).map_err(|it| format!("[[{name}]] number {number}: {it}"))
    };
    numbered.map(each).collect()
}

impl File {
    fn parse(text: &str) -> Result<Self, String> {
        // The error's own text would quote the line, which may have a URL.
        toml::from_str(text).map_err(|error| {
            let before = &text.as_bytes()[..error.span().map_or(0, |it| it.start)];
            let words = error
                .message()
                .split(' ')
                .map(|it| if it.contains("://") { "URL" } else { it });
            let line = memchr::memchr_iter(b'\n', before).count() + 1;
            format!("line {line}: {}", Vec::from_iter(words).join(" "))
        })
    }
}

impl Policy {
    fn new(file: File, digest: String) -> Result<Self, String> {
        let mut names = Vec::from(BUILT_IN_KINDS.map(str::to_owned));
        let rules = tables("rule", file.rule, |text| {
            if names.contains(&text.name) {
                return Err(format!("the name {:?} is taken", text.name));
            }
            names.push(text.name.clone());
            Rule::new(text)
        })?;
        Ok(Self {
            digest,
            notifiers: tables("notify", file.notify, Notifier::new)?,
            resolvers: tables("resolve", file.resolve, |it| Resolver::new(it, &rules))?,
            escalation: file.escalate,
            rules,
        })
    }

    #[cfg(test)]
    pub fn of(text: &str) -> Result<Self, String> {
        Self::new(File::parse(text)?, String::new())
    }

    /// The kinds of conflict that a check looks for.
    pub fn kinds(&self) -> Vec<String> {
        let own = self.rules.iter().map(|it| it.name.as_str());
        BUILT_IN_KINDS
            .into_iter()
            .chain(own)
            .map(str::to_owned)
            .collect()
    }

    /// The first rule that fits decides.
    pub fn decide(&self, conflict: &BranchConflict) -> Option<Resolution> {
        self.resolvers.iter().find_map(|it| it.decide(conflict))
    }
}
