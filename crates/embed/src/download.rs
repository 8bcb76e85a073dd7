//! Fetches files with pinned hashes from a model hub.
//!
//! A file gets its name only when its hash is right. Until then it is `NAME.partial`, which the next
//! attempt continues. A lock on the folder makes other processes wait and then find the files.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use reqwest::header::RANGE;
use reqwest::{Client, Response, StatusCode, Url};

use crate::error::Error;
use crate::http;
use crate::options::{Options, Secret};

/// How long the hub may send nothing.
const READ_WAIT: Duration = Duration::from_secs(60);
/// Transfers of one file that may break off before the download fails.
const TRANSFERS_MAX: usize = 3;
/// How often a request is repeated while the hub limits the rate or is overloaded.
const HUB_RETRIES_MAX: u32 = 5;
/// The pause before the first of them, if the hub names none. It doubles.
const HUB_PAUSE_FIRST: Duration = Duration::from_secs(1);
/// The hub counts requests over five minutes.
const HUB_PAUSE_MAX: Duration = Duration::from_secs(300);

pub struct Repository {
    pub name: &'static str,
    pub commit: &'static str,
    pub files: &'static [PinnedFile],
}

pub struct PinnedFile {
    /// In the repository, and below the folder.
    pub path: &'static str,
    pub bytes: u64,
    pub blake3: &'static str,
}

impl PinnedFile {
    pub fn check(&self, path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        if file.metadata()?.len() == self.bytes {
            let hash = blake3::Hasher::new().update_reader(file)?.finalize();
            if hash.to_hex().as_str() == self.blake3 {
                return Ok(());
            }
        }
        Err(io::Error::other(
            "the content does not have the expected hash",
        ))
    }
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Disk(#[from] io::Error),
    /// Another transfer may succeed.
    #[error("{0}")]
    Interrupted(String),
    #[error("{0}")]
    Refused(String),
    /// With the next step.
    #[error("{0}")]
    Explained(String),
}

/// Fetches the files that `folder` lacks or has damaged. Blocks; call it outside of a runtime.
pub fn fetch(options: &Options, repository: &Repository, folder: &Path) -> Result<(), Error> {
    let name = repository.name;
    if options.is_offline {
        return Err(Error::unavailable(format!(
            "the model {name} is not in {}, and HF_HUB_OFFLINE forbids its download; \
             unset that, or set ENGRAM_MODEL_DIR to a folder that holds the model",
            folder.display()
        )));
    }
    let hub = Url::parse(&options.hub).map_err(|error| {
        Error::unavailable(format!(
            "HF_ENDPOINT is not a URL: {error}; correct or unset it"
        ))
    })?;
    let token = options.hub_token.as_ref();
    fetch_locked((&hub, token), repository, folder).map_err(|failure| {
        Error::unavailable(match failure {
            Failure::Disk(error) => format!(
                "cannot store the model {name} in {}: {error}; \
                 set ENGRAM_MODEL_CACHE_DIR to a writable directory",
                folder.display()
            ),
            Failure::Interrupted(cause) | Failure::Refused(cause) => format!(
                "cannot download the model {name} from {}: {cause}; retry, set HF_ENDPOINT to a \
                 mirror, or set ENGRAM_MODEL_DIR to a folder that holds the model",
                http::origin(&hub)
            ),
            Failure::Explained(cause) => format!(
                "cannot download the model {name} from {}: {cause}, or set ENGRAM_MODEL_DIR to a \
                 folder that holds the model",
                http::origin(&hub)
            ),
        })
    })
}

fn fetch_locked(
    (hub, token): (&Url, Option<&Secret>),
    repository: &Repository,
    folder: &Path,
) -> Result<(), Failure> {
    fs::create_dir_all(folder)?;
    let lock = File::create(folder.join("lock"))?;
    if lock.try_lock().is_err() {
        tracing::info!("waiting for another process that downloads the model");
        lock.lock()?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let _entered = runtime.enter();
    let client = http::client(hub, |builder| builder.read_timeout(READ_WAIT));
    let client = client.map_err(Failure::Explained)?;
    for file in repository.files {
        let target = folder.join(file.path);
        if file.check(&target).is_err() {
            let download = Download {
                client: &client,
                hub,
                token,
                repository,
                file,
            };
            runtime.block_on(download.save(&target))?;
        }
    }
    Ok(())
}

struct Download<'a> {
    client: &'a Client,
    hub: &'a Url,
    /// Not sent on after a redirect to another host.
    token: Option<&'a Secret>,
    repository: &'a Repository,
    file: &'a PinnedFile,
}

impl Download<'_> {
    async fn save(&self, target: &Path) -> Result<(), Failure> {
        fs::create_dir_all(target.parent().unwrap_or(target))?;
        let path = target.with_added_extension("partial");
        let mut partial = File::options().create(true).append(true).open(&path)?;
        let is_continued = partial.metadata()?.len() > 0;
        self.complete(&mut partial).await?;
        if is_continued && self.file.check(&path).is_err() {
            // What an earlier process left may be the damaged part.
            partial.set_len(0)?;
            self.complete(&mut partial).await?;
        }
        if let Err(error) = self.file.check(&path) {
            fs::remove_file(&path)?;
            return Err(Failure::Refused(format!("{}: {error}", self.file.path)));
        }
        partial.sync_all()?;
        Ok(fs::rename(path, target)?)
    }

    async fn complete(&self, partial: &mut File) -> Result<(), Failure> {
        for _ in 1..TRANSFERS_MAX {
            match self.transfer(partial).await {
                Err(Failure::Interrupted(cause)) => {
                    tracing::warn!(cause, "the download of the model was interrupted");
                }
                outcome => return outcome,
            }
        }
        self.transfer(partial).await
    }

    /// Appends what `partial` lacks.
    async fn transfer(&self, partial: &mut File) -> Result<(), Failure> {
        let PinnedFile { path, bytes, .. } = *self.file;
        let mut have = partial.metadata()?.len();
        if have >= bytes {
            return Ok(());
        }
        let mut response = self.request(have).await?;
        if response.status() != StatusCode::PARTIAL_CONTENT {
            partial.set_len(0)?;
            have = 0;
        }
        let mut progress = Progress::new(format!("{}/{path}", self.repository.name), have, bytes);
        let interrupted = |error| Failure::Interrupted(http::describe(error));
        while let Some(piece) = response.chunk().await.map_err(interrupted)? {
            have += piece.len() as u64;
            if have > bytes {
                partial.set_len(0)?;
                let cause = format!("{path} is longer than {bytes} bytes");
                return Err(Failure::Refused(cause));
            }
            partial.write_all(&piece)?;
            progress.advance_to(have);
        }
        if have < bytes {
            let cause = format!("{path} ended after {have} of {bytes} bytes");
            return Err(Failure::Interrupted(cause));
        }
        Ok(())
    }

    async fn request(&self, from: u64) -> Result<Response, Failure> {
        let mut retries = 0;
        let status = loop {
            let response = self.request_once(from).await?;
            let status = response.status();
            if status.is_success() {
                return Ok(response);
            }
            let pause = http::retry_after(response.headers());
            let pause = pause.unwrap_or(HUB_PAUSE_FIRST * 2_u32.pow(retries));
            let may_pass = matches!(status.as_u16(), 429 | 503) && pause <= HUB_PAUSE_MAX;
            if !may_pass || retries == HUB_RETRIES_MAX {
                break status;
            }
            tracing::warn!(%status, ?pause, "the download of the model has to wait");
            tokio::time::sleep(pause).await;
            retries += 1;
        };
        let cause = format!("{}: status {status}", self.file.path);
        Err(match status {
            StatusCode::TOO_MANY_REQUESTS => Failure::Explained(format!(
                "{cause}; that is the hub's rate limit: retry later, set HF_TOKEN to raise it"
            )),
            _ => Failure::Refused(cause),
        })
    }

    async fn request_once(&self, from: u64) -> Result<Response, Failure> {
        let (commit, mut token) = (self.repository.commit, self.token);
        let mut response = self.get(commit, from, token).await?;
        if token.is_some() && response.status() == StatusCode::UNAUTHORIZED {
            // The model is public, so an expired token need not stop its download.
            token = None;
            response = self.get(commit, from, token).await?;
        }
        if response.status().is_success() || response.status() == StatusCode::TOO_MANY_REQUESTS {
            return Ok(response);
        }
        // Some mirrors serve only the main branch. The hash decides either way.
        self.get("main", from, token).await
    }

    async fn get(
        &self,
        revision: &str,
        from: u64,
        token: Option<&Secret>,
    ) -> Result<Response, Failure> {
        let hub = self.hub.as_str().trim_end_matches('/');
        let (name, path) = (self.repository.name, self.file.path);
        let mut request = self
            .client
            .get(format!("{hub}/{name}/resolve/{revision}/{path}"));
        if let Some(Secret(token)) = token {
            request = request.bearer_auth(token);
        }
        if from > 0 {
            request = request.header(RANGE, format!("bytes={from}-"));
        }
        let response = request.send().await;
        response.map_err(|error| Failure::Refused(http::describe(error)))
    }
}

/// A bar on a terminal, and otherwise a log line for each tenth.
enum Progress {
    Bar(ProgressBar),
    Log { name: String, bytes: u64, next: u64 },
}

impl Progress {
    fn new(name: String, have: u64, bytes: u64) -> Self {
        if !io::stderr().is_terminal() {
            let next = have;
            return Self::Log { name, bytes, next };
        }
        let style = ProgressStyle::with_template("{msg} {wide_bar} {bytes}/{total_bytes} {eta}");
        let bar = ProgressBar::new(bytes)
            .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
            .with_message(format!("Downloading {name}"))
            .with_position(have)
            .with_finish(ProgressFinish::AndClear);
        Self::Bar(bar)
    }

    fn advance_to(&mut self, have: u64) {
        match self {
            Self::Bar(bar) => bar.set_position(have),
            Self::Log { name, bytes, next } if have >= *next => {
                tracing::info!(file = %name, have, bytes = *bytes, "downloading the model");
                *next = (have + *bytes / 10).min(*bytes);
            }
            Self::Log { .. } => {}
        }
    }
}
