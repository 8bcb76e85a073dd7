//! Fetches files from a model hub.
//!
//! A file gets its name only when its hash is right or becomes its pin. Until then it is `NAME.partial`, which the next
//! attempt continues. A lock on the folder makes other processes wait and then find the files.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use engram_types::backoff::Backoff;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use reqwest::header::{ETAG, RANGE};
use reqwest::{Client, Response, StatusCode, Url};
use tokio::runtime::Runtime;

use crate::error::Error;
use crate::hub_token::{HubToken, Secret};
use crate::options::Options;

/// The branch that holds the current version of a model.
pub const MAIN: &str = "main";
/// How long the hub may send nothing.
const READ_WAIT: Duration = Duration::from_secs(60);
/// Transfers of one file that may break off before the download fails.
const TRANSFERS_MAX: usize = 3;
/// How often a request is repeated while the hub limits the rate, is overloaded or drops the connection.
const HUB_RETRIES_MAX: u32 = 5;
/// How often it is repeated if the hub is unreachable or silent. It is less, so that a user who is offline soon knows.
const HUB_RECONNECTS_MAX: u32 = 2;
/// Applies if the hub names no pause.
const HUB_BACKOFF: Backoff = Backoff::doubling(Duration::from_secs(1));
/// The hub counts requests over five minutes.
const HUB_PAUSE_MAX: Duration = Duration::from_secs(300);

pub struct Repository {
    pub name: &'static str,
    pub commit: &'static str,
    pub files: &'static [PinnedFile<'static>],
}

pub struct PinnedFile<'a> {
    /// In the repository, and below the folder.
    pub path: &'a str,
    pub bytes: u64,
    pub blake3: &'a str,
}

impl PinnedFile<'_> {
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
    #[error("{0}: status {1}")]
    Status(String, StatusCode),
    /// With the next step.
    #[error("{0}")]
    Explained(String),
}

/// Fetches the files that `folder` lacks or has damaged. Blocks; call it outside of a runtime.
pub fn fetch(options: &Options, repository: &Repository, folder: &Path) -> Result<(), Error> {
    let session = Session::start(options, repository.name, folder)?;
    (repository.files.iter()).try_for_each(|file| session.fetch_pinned(repository.commit, file))
}

/// Where the file `target` is until it is accepted.
pub fn partial_path(target: &Path) -> PathBuf {
    target.with_added_extension("partial")
}

/// Says which version an unpinned partial file is a part of.
fn version_path(target: &Path) -> PathBuf {
    target.with_added_extension("version")
}

/// Gives a file of [`Session::fetch_unpinned`] its name.
pub fn accept(target: &Path) -> io::Result<()> {
    fs::rename(partial_path(target), target)?;
    fs::remove_file(version_path(target))
}

/// Whether `text` can stand for a revision in a URL.
pub fn is_commit(text: &str) -> bool {
    (1..=64).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_hexdigit())
}

/// A complete file at its [`partial_path`].
pub struct Fetched {
    pub commit: Option<String>,
}

/// Holds the lock on one model's folder. Its methods block; use it outside of a runtime.
pub struct Session<'a> {
    name: &'a str,
    folder: PathBuf,
    hub: Url,
    /// Not sent on after a redirect to another host.
    token: Option<Secret>,
    client: Client,
    runtime: Runtime,
    _lock: File,
}

impl<'a> Session<'a> {
    pub fn start(options: &'a Options, name: &'a str, folder: &Path) -> Result<Self, Error> {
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
        let start = || {
            let lock = lock(folder)?;
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            let entered = runtime.enter();
            let client = engram_http::client(&hub, |builder| builder.read_timeout(READ_WAIT));
            drop(entered);
            Ok(Self {
                name,
                folder: folder.to_owned(),
                hub: hub.clone(),
                token: options.hub_token.as_ref().and_then(HubToken::read),
                client: client.map_err(Failure::Explained)?,
                runtime,
                _lock: lock,
            })
        };
        start().map_err(|failure: Failure| failure.explain(name, folder, &hub))
    }

    /// Does nothing if the folder has the file intact.
    pub(crate) fn fetch_pinned(&self, revision: &str, file: &PinnedFile) -> Result<(), Error> {
        let target = self.folder.join(file.path);
        if file.check(&target).is_ok() {
            return Ok(());
        }
        let download = Download {
            session: self,
            revision,
            path: file.path,
            bytes: file.bytes,
            tag: None,
        };
        self.run(download.save(file, &target))
    }

    /// Fetches a file whose hash is not known yet. `None` if the repository lacks it.
    pub(crate) fn fetch_unpinned(
        &self,
        revision: &str,
        path: &str,
        bytes_max: u64,
    ) -> Result<Option<Fetched>, Error> {
        let download = Download {
            session: self,
            revision,
            path,
            bytes: bytes_max,
            tag: None,
        };
        self.run(async {
            match download.fetch_unpinned().await {
                // The hub also answers so for a repository that does not exist.
                Err(it @ Failure::Status(_, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)) => {
                    Err(Failure::Explained(format!(
                        "{it}; check the name, set HF_TOKEN if the model is private or gated"
                    )))
                }
                outcome => outcome,
            }
        })
    }

    fn run<T>(&self, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Error> {
        let outcome = self.runtime.block_on(work);
        outcome.map_err(|failure| failure.explain(self.name, &self.folder, &self.hub))
    }
}

fn lock(folder: &Path) -> io::Result<File> {
    fs::create_dir_all(folder)?;
    let lock = open_writable(&folder.join("lock"))?;
    if lock.try_lock().is_err() {
        tracing::info!("waiting for another process that downloads the model");
        lock.lock()?;
    }
    Ok(lock)
}

impl Failure {
    fn explain(&self, name: &str, folder: &Path, hub: &Url) -> Error {
        Error::unavailable(match self {
            Self::Disk(error) => format!(
                "cannot store the model {name} in {}: {error}; \
                 set ENGRAM_MODEL_CACHE_DIR to a writable directory",
                folder.display()
            ),
            Self::Interrupted(_) | Self::Refused(_) | Self::Status(..) => format!(
                "cannot download the model {name} from {}: {self}; retry, set HF_ENDPOINT to a \
                 mirror, or set ENGRAM_MODEL_DIR to a folder that holds the model",
                engram_http::origin(hub)
            ),
            Self::Explained(cause) => format!(
                "cannot download the model {name} from {}: {cause}, or set ENGRAM_MODEL_DIR to a \
                 folder that holds the model",
                engram_http::origin(hub)
            ),
        })
    }
}

fn open_partial(target: &Path) -> io::Result<File> {
    fs::create_dir_all(target.parent().unwrap_or(target))?;
    open_writable(&partial_path(target))
}

/// Keeps the file's content. Windows can neither truncate nor lock a file that is opened to append.
fn open_writable(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create(true).truncate(false).open(path)
}

#[derive(Clone, Copy)]
struct Download<'a> {
    session: &'a Session<'a>,
    revision: &'a str,
    path: &'a str,
    /// The file's length, or its limit while that is unknown.
    bytes: u64,
    /// The ETag that every part must have.
    tag: Option<&'a str>,
}

impl Download<'_> {
    async fn save(&self, file: &PinnedFile<'_>, target: &Path) -> Result<(), Failure> {
        let (path, mut partial) = (partial_path(target), open_partial(target)?);
        let is_continued = partial.metadata()?.len() > 0;
        self.complete(&mut partial).await?;
        if is_continued && file.check(&path).is_err() {
            // What an earlier process left may be the damaged part.
            partial.set_len(0)?;
            self.complete(&mut partial).await?;
        }
        if let Err(error) = file.check(&path) {
            fs::remove_file(&path)?;
            return Err(Failure::Refused(format!("{}: {error}", self.path)));
        }
        partial.sync_all()?;
        Ok(fs::rename(path, target)?)
    }

    async fn fetch_unpinned(&self) -> Result<Option<Fetched>, Failure> {
        let mut transfers = 1;
        loop {
            let response = match self.request(0).await {
                Err(Failure::Status(_, StatusCode::NOT_FOUND)) if transfers == 1 => {
                    return Ok(None);
                }
                response => response?,
            };
            let can_continue =
                response.content_length().is_some() && response.headers().contains_key(ETAG);
            match self.save_unpinned(response).await {
                Err(Failure::Interrupted(cause)) if !can_continue && transfers < TRANSFERS_MAX => {
                    tracing::warn!(cause, "the download of the model was interrupted");
                    transfers += 1;
                }
                outcome => return outcome.map(Some),
            }
        }
    }

    /// No hash would reveal a mix of two versions, so a transfer is continued only under the same ETag.
    async fn save_unpinned(&self, response: Response) -> Result<Fetched, Failure> {
        let commit = header(&response, "x-repo-commit").filter(|it| is_commit(it));
        let (length, tag) = (response.content_length(), header(&response, ETAG.as_str()));
        if length.is_some_and(|length| length > self.bytes) {
            return Err(self.too_long());
        }
        let download = Download {
            bytes: length.unwrap_or(self.bytes),
            tag: tag.as_deref(),
            ..*self
        };
        let target = self.session.folder.join(self.path);
        let mut partial = open_partial(&target)?;
        let version = length.zip(tag.as_ref());
        let version = version.map(|(length, tag)| format!("{length} {tag}"));
        if version.is_none() || version != fs::read_to_string(version_path(&target)).ok() {
            partial.set_len(0)?;
            let noted = version.as_deref().unwrap_or_default();
            fs::write(version_path(&target), noted)?;
        }
        if partial.metadata()?.len() == 0 {
            match download.receive(response, &mut partial).await {
                Err(Failure::Interrupted(_)) if version.is_some() => {}
                outcome => outcome?,
            }
        } else {
            drop(response);
        }
        if version.is_some() {
            download.complete(&mut partial).await?;
        }
        partial.sync_all()?;
        Ok(Fetched { commit })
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
        let have = partial.metadata()?.len();
        if have >= self.bytes {
            return Ok(());
        }
        let response = self.request(have).await?;
        if self.tag.is_some() && self.tag != header(&response, ETAG.as_str()).as_deref() {
            let cause = format!("{} changed during its download", self.path);
            return Err(Failure::Refused(cause));
        }
        self.receive(response, partial).await?;
        let (path, have, bytes) = (self.path, partial.metadata()?.len(), self.bytes);
        if have < bytes {
            let cause = format!("{path} ended after {have} of {bytes} bytes");
            return Err(Failure::Interrupted(cause));
        }
        Ok(())
    }

    async fn receive(&self, mut response: Response, partial: &mut File) -> Result<(), Failure> {
        if response.status() != StatusCode::PARTIAL_CONTENT {
            partial.set_len(0)?;
        }
        let (mut have, bytes) = (partial.seek(SeekFrom::End(0))?, self.bytes);
        let mut progress =
            Progress::new(format!("{}/{}", self.session.name, self.path), have, bytes);
        let interrupted = |error| Failure::Interrupted(engram_http::describe(error));
        while let Some(piece) = response.chunk().await.map_err(interrupted)? {
            have += piece.len() as u64;
            if have > bytes {
                partial.set_len(0)?;
                return Err(self.too_long());
            }
            partial.write_all(&piece)?;
            progress.advance_to(have);
        }
        Ok(())
    }

    fn too_long(&self) -> Failure {
        Failure::Refused(format!("{} is longer than {} bytes", self.path, self.bytes))
    }

    async fn request(&self, from: u64) -> Result<Response, Failure> {
        let mut retries = 0;
        loop {
            let (failure, asked, retries_max) = match self.request_once(from).await {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) => {
                    let status = response.status();
                    let retries_max = match engram_http::is_transient(status) {
                        true => HUB_RETRIES_MAX,
                        false => 0,
                    };
                    let asked = engram_http::retry_after(response.headers());
                    (self.refusal(status), asked, retries_max)
                }
                Err(error) => {
                    let retries_max = if error.is_connect() || error.is_timeout() {
                        HUB_RECONNECTS_MAX
                    } else if error.is_request() {
                        HUB_RETRIES_MAX
                    } else {
                        0
                    };
                    let cause = engram_http::describe(error);
                    (Failure::Refused(cause), None, retries_max)
                }
            };
            let pause = asked.unwrap_or(HUB_BACKOFF.pause(retries));
            if retries >= retries_max || pause > HUB_PAUSE_MAX {
                return Err(failure);
            }
            tracing::warn!(cause = %failure, ?pause, "the download of the model has to wait");
            tokio::time::sleep(pause).await;
            retries += 1;
        }
    }

    fn refusal(&self, status: StatusCode) -> Failure {
        let cause = Failure::Status(self.path.to_owned(), status);
        match status {
            StatusCode::TOO_MANY_REQUESTS => Failure::Explained(format!(
                "{cause}; that is the hub's rate limit: retry later, set HF_TOKEN to raise it"
            )),
            _ => cause,
        }
    }

    async fn request_once(&self, from: u64) -> reqwest::Result<Response> {
        let (commit, mut token) = (self.revision, self.session.token.as_ref());
        let mut response = self.get(commit, from, token).await?;
        if token.is_some() && response.status() == StatusCode::UNAUTHORIZED {
            // The model is public, so an expired token need not stop its download.
            token = None;
            response = self.get(commit, from, token).await?;
        }
        let status = response.status();
        if commit == MAIN || status.is_success() || status == StatusCode::TOO_MANY_REQUESTS {
            return Ok(response);
        }
        // Some mirrors serve only the main branch. The hash decides either way.
        let of_main = self.get(MAIN, from, token).await?;
        // That the main branch lacks a file says nothing about a commit for which the hub has failed.
        let is_undecided = engram_http::is_transient(status) && !of_main.status().is_success();
        Ok(if is_undecided { response } else { of_main })
    }

    async fn get(
        &self,
        revision: &str,
        from: u64,
        token: Option<&Secret>,
    ) -> reqwest::Result<Response> {
        let hub = self.session.hub.as_str().trim_end_matches('/');
        let (name, path) = (self.session.name, self.path);
        let mut request = self
            .session
            .client
            .get(format!("{hub}/{name}/resolve/{revision}/{path}"));
        if let Some(Secret(token)) = token {
            request = request.bearer_auth(token);
        }
        if from > 0 {
            request = request.header(RANGE, format!("bytes={from}-"));
        }
        request.send().await
    }
}

fn header(response: &Response, name: &str) -> Option<String> {
    Some(response.headers().get(name)?.to_str().ok()?.to_owned())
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
