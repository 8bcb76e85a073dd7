//! Hands a notice to a webhook or a command, within a time limit.

use std::io::{self, Seek as _, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use engram_platform::process::{kill_group, start_in_own_group};
use futures::future::BoxFuture;

use crate::git::{forget_location, shell};
use crate::team::Team;
use crate::team::policy::{Channel, Notifier, host_of};

const WEBHOOK_TIME_MAX: Duration = Duration::from_secs(10);
const COMMAND_TIME_MAX: Duration = Duration::from_secs(30);
/// How long after the first attempt a notice is sent again to a webhook that asks for a pause.
const WEBHOOK_WAIT_MAX: Duration = Duration::from_secs(32);
/// A shorter pause is raised to this, which bounds the attempts.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The longest that one notice takes.
pub(super) const DELIVERY_TIME_MAX: Duration = WEBHOOK_WAIT_MAX.saturating_add(WEBHOOK_TIME_MAX);

/// An HTTP client.
pub trait Post: Send + Sync {
    /// Sends JSON to a URL without following redirects, and succeeds on a status of 2xx. The error must
    /// not contain the URL.
    fn post<'a>(&'a self, url: &'a str, json: String) -> BoxFuture<'a, Result<(), String>>;

    /// As [`Self::post`], but also tells whether the webhook asks for a pause.
    fn attempt<'a>(&'a self, url: &'a str, json: String) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move { Ok(self.post(url, json).await?) })
    }
}

/// Why a webhook did not take a notice.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Refusal {
    pub message: String,
    /// When it will take the notice, if it is only busy.
    pub retry_after: Option<Duration>,
}

impl From<String> for Refusal {
    fn from(message: String) -> Self {
        Self {
            message,
            retry_after: None,
        }
    }
}

pub(super) enum Target<'a> {
    Webhook(&'a dyn Post, String),
    /// With the digest under which it was trusted.
    Command(&'a [String], &'a str),
}

impl<'a> Target<'a> {
    pub fn of(
        notifier: &'a Notifier,
        digest: &'a str,
        post: &'a dyn Post,
    ) -> Result<Self, &'static str> {
        match &notifier.channel {
            Channel::Url(url) => Ok(Self::Webhook(post, url.clone())),
            Channel::Variable(name) => match std::env::var(name).unwrap_or_default().trim() {
                "" => Err("the variable is not set here"),
                url if host_of(url).is_some() => Ok(Self::Webhook(post, url.to_owned())),
                _ => Err("the variable does not begin with https:// or http://"),
            },
            Channel::Command(words) => Ok(Self::Command(words, digest)),
        }
    }
}

impl Team {
    pub(super) async fn deliver(&self, target: &Target<'_>, body: String) -> Result<(), String> {
        match target {
            Target::Webhook(post, url) => self.post_notice(*post, url, &body).await,
            Target::Command(words, digest) => {
                // The user may have checked out another branch during the check.
                let digest = (*digest).to_owned();
                if !self
                    .locally(move |it| Ok(it.still_has(&digest)))
                    .await
                    .unwrap_or(false)
                {
                    return Err("the hooks file or one of its scripts has changed".to_owned());
                }
                let limit = self.seams.clock.sleep(COMMAND_TIME_MAX);
                let ended = run(words, self.checkout.repository.directory(), &body, limit).await;
                ended.map_err(|it| it.to_string())
            }
        }
    }

    /// Waits when the webhook asks for it: Slack takes about one message a second.
    async fn post_notice(&self, post: &dyn Post, url: &str, body: &str) -> Result<(), String> {
        let clock = &self.seams.clock;
        let began = clock.monotonic();
        loop {
            let attempt = post.attempt(url, body.to_owned());
            let refusal = match self.seams.timeout(WEBHOOK_TIME_MAX, attempt).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(refusal)) => refusal,
                Err(_) => return Err(format!("no answer within {} s", WEBHOOK_TIME_MAX.as_secs())),
            };
            let Some(pause) = refusal.retry_after.map(|it| it.max(PAUSE_MIN)) else {
                return Err(refusal.message);
            };
            if pause > WEBHOOK_WAIT_MAX.saturating_sub(clock.monotonic() - began) {
                return Err(format!(
                    "{}, and would not take the notice within {} s",
                    refusal.message,
                    WEBHOOK_WAIT_MAX.as_secs()
                ));
            }
            clock.sleep(pause).await;
        }
    }
}

/// The command reads the notice on its standard input. What it prints is discarded, since it may have a secret.
pub(super) async fn run(
    words: &[String],
    directory: &Path,
    body: &str,
    limit: impl Future<Output = ()>,
) -> io::Result<()> {
    let mut input = tempfile::tempfile()?;
    input.write_all(format!("{body}\n").as_bytes())?;
    input.rewind()?;
    let mut command = match words[0].as_str() {
        "sh" if cfg!(windows) => shell(directory, "exec sh").into(),
        path if path.contains('/') => tokio::process::Command::new(directory.join(path)),
        name => tokio::process::Command::new(name),
    };
    forget_location(command.as_std_mut());
    start_in_own_group(command.as_std_mut());
    command
        .args(&words[1..])
        .current_dir(directory)
        .kill_on_drop(true);
    let mut child = command
        .stdin(input)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let status = tokio::select! {
        biased;
        status = child.wait() => Some(status?),
        () = limit => None,
    };
    match status {
        Some(status) if status.success() => Ok(()),
        Some(status) => Err(io::Error::other(format!("it ended with {status}"))),
        None => {
            if let Some(group) = child.id() {
                kill_group(group)?;
            }
            child.wait().await?;
            Err(io::Error::other(format!(
                "it did not end within {} s",
                COMMAND_TIME_MAX.as_secs()
            )))
        }
    }
}
