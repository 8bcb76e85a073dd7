//! `engram forget --purge --wait`.

use std::time::Duration;

use clap::Args;
use engram_client::SpaceClient;

use super::ForgetArgs;
use crate::context::parse_duration;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::{escape, shell_word};

const WAIT_LIMIT_DEFAULT: Duration = Duration::from_secs(30 * 60);

#[derive(Clone, Debug, Default, Args)]
pub(super) struct PurgeWaitArgs {
    /// Wait until the purge has left the files of every replica
    #[arg(long, requires = "purge", conflicts_with = "dry_run")]
    wait: bool,
    /// Stop waiting after this time, with exit code 3; the purge continues [default: 30m]
    #[arg(long, value_name = "TIME", requires = "wait", value_parser = parse_duration)]
    wait_limit: Option<Duration>,
}

/// How far the purge of a command is.
pub(super) enum Purge {
    NotAsked,
    Started,
    Finished,
    /// In these spaces, at the limit of the wait.
    Late(Vec<String>),
}

impl Purge {
    /// Waits, if the command asks for it.
    pub async fn of(args: &ForgetArgs, space: &SpaceClient) -> Result<Self, Failure> {
        let PurgeWaitArgs { wait, wait_limit } = args.waiting;
        if !wait {
            return Ok(if args.purge {
                Self::Started
            } else {
                Self::NotAsked
            });
        }
        let waited = space.wait_for_purges(wait_limit.unwrap_or(WAIT_LIMIT_DEFAULT));
        let purges = Box::pin(waited).await.map_err(|error| {
            let failure = Failure::from(error);
            Failure {
                message: format!(
                    "the purge has started, but cannot be followed: {}",
                    failure.message
                ),
                outcome: None,
                ..failure
            }
        })?;
        Ok(match purges.is_finished() {
            true => Self::Finished,
            false => Self::Late(purges.unfinished),
        })
    }

    pub fn goes_on(&self) -> bool {
        matches!(self, Self::Started | Self::Late(_))
    }

    /// The lines that follow the command's own.
    pub fn text(&self, space: &str) -> String {
        let describe = |space| format!("try: engram space describe {}", shell_word(space));
        let state = match self {
            Self::NotAsked => return String::new(),
            Self::Started => format!("the purge is in progress; {}", describe(space)),
            Self::Finished => "the purge has finished on every replica".to_owned(),
            Self::Late(spaces) => format!(
                "the purge has not finished yet in {}, and continues; {}",
                escape(&spaces.join(", ")),
                describe(spaces.first().map_or(space, String::as_str))
            ),
        };
        format!("\n{state}\nbackups and packs are not purged")
    }

    /// The command's exit code, unless the wait has run out.
    pub fn exit(&self, otherwise: Exit) -> Exit {
        match self {
            Self::Late(_) => Exit::Unavailable,
            Self::NotAsked | Self::Started | Self::Finished => otherwise,
        }
    }
}
