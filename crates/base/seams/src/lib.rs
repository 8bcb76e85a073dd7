//! The seams between the node and the machine it runs on: clock, timers, tasks, randomness,
//! sockets, datagrams and disk. Production uses `engram_cluster::os`; a simulation brings its own, and runs one program as
//! several releases.
//!
//! What must hold: no code behind them calls the wall clock, the system RNG, a socket, a
//! timer or `tokio::spawn` (clippy's `disallowed-methods` keeps it so).

pub mod private;
pub mod settings;
mod signals;
pub mod terminal;
pub mod time;

pub use signals::signals;

use std::cell::Cell;
use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use async_trait::async_trait;
use engram_types::model::Release;
use engram_types::storage::{Storage, StorageError};
use tokio::io::{AsyncRead, AsyncWrite};

/// A boxed future that may cross threads.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send + 'static>>;

/// Time. Monotonic time decides timers and timeouts; wall time only stamps data.
#[async_trait]
pub trait Clock: Send + Sync {
    /// Milliseconds since the Unix epoch. It may jump in both directions.
    fn wall_millis(&self) -> u64;
    /// Time since the process started. It never goes back.
    fn monotonic(&self) -> Duration;
    async fn sleep(&self, duration: Duration);
}

/// A piece of blocking work.
pub type Work = Box<dyn FnOnce() + Send>;

/// The blocking work of every write, by its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Writing and syncing the logs.
    Log,
    /// Applying entries.
    Apply,
    /// Applying entries for which nobody waits. It gives way to all other work, and starts none: a new thread would
    /// give way as well.
    Follow,
}

/// Keeps a lane taken, until whoever gave it work has the result.
pub type Turn = tokio::sync::OwnedSemaphorePermit;

/// Where tasks run.
pub trait Tasks: Send + Sync {
    /// Runs a future in the background; `name` is for logs.
    fn spawn(&self, name: &'static str, future: BoxFuture<()>);
    /// Runs blocking work (storage, linking) off the async threads.
    fn spawn_blocking(&self, work: Work);
    /// The same on the thread of a lane, where there is one and it is free.
    fn spawn_in(&self, _lane: Lane, work: Work) -> Option<Turn> {
        self.spawn_blocking(work);
        None
    }
    /// Suspends the blocking work that calls it until `ready` is. The future must need no runtime, like the end of a
    /// channel. The caller must hold no lock that other work takes, since both may run on one thread.
    fn wait(&self, mut ready: Pin<&mut dyn Future<Output = ()>>) {
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        let mut context = Context::from_waker(&waker);
        while ready.as_mut().poll(&mut context).is_pending() {
            std::thread::park();
        }
    }
    /// Whether blocking work may block its thread. It may not where it takes turns with the tasks on one thread.
    fn work_can_wait(&self) -> bool {
        true
    }
    /// How much blocking work can go on at once.
    fn cores(&self) -> usize;
}

struct Unpark(std::thread::Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Random bytes, for identities and jitter.
pub trait Entropy: Send + Sync {
    fn fill(&self, bytes: &mut [u8]);
}

/// A byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A listening socket.
#[async_trait]
pub trait Listener: Send {
    fn local_addr(&self) -> std::io::Result<SocketAddr>;
    async fn accept(&mut self) -> std::io::Result<(Box<dyn Stream>, SocketAddr)>;
}

/// A datagram socket.
#[async_trait]
pub trait Datagrams: Send + Sync {
    fn local_addr(&self) -> std::io::Result<SocketAddr>;
    async fn send_to(&self, bytes: &[u8], target: SocketAddr) -> std::io::Result<()>;
    async fn receive_from(&self, buffer: &mut [u8]) -> std::io::Result<(usize, SocketAddr)>;
}

/// Sockets.
#[async_trait]
pub trait Net: Send + Sync {
    async fn listen(&self, address: &str) -> std::io::Result<Box<dyn Listener>>;
    /// `address` is `host:port`.
    async fn connect(&self, address: &str) -> std::io::Result<Box<dyn Stream>>;
    async fn datagrams(&self, address: &str) -> std::io::Result<Arc<dyn Datagrams>>;
    async fn resolve(&self, address: &str) -> std::io::Result<SocketAddr>;
    /// Every address of `host:port`, in the resolver's order.
    async fn resolve_all(&self, address: &str) -> std::io::Result<Vec<SocketAddr>> {
        Ok(vec![self.resolve(address).await?])
    }
}

/// Durable state: the ordered store, and whole files for checkpoints, snapshots and staging.
pub trait Disk: Send + Sync {
    /// Opens or creates the store in `directory`.
    ///
    /// # Errors
    /// When the directory is unusable, in use, or its data is damaged.
    fn open_store(&self, directory: &Path) -> Result<Arc<dyn Storage>, StorageError>;
    /// # Errors
    /// When the file cannot be read, or is larger than [`settings::SETTINGS_FILE_BYTES_MAX`].
    fn read_file(&self, path: &Path) -> std::io::Result<Vec<u8>>;
    /// Writes a file whole, durable on return, or not at all.
    ///
    /// # Errors
    /// When it cannot be written or synced.
    fn write_file(&self, path: &Path, bytes: &[u8]) -> std::io::Result<()>;
    /// Adds to the end of a file, which is created if it is missing. It need not be durable on return.
    ///
    /// # Errors
    /// When it cannot be written.
    fn append_file(&self, path: &Path, bytes: &[u8]) -> std::io::Result<()> {
        let mut whole = Vec::new();
        match self.open_file(path) {
            Ok(mut file) => {
                std::io::Read::read_to_end(&mut file, &mut whole)?;
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        whole.extend_from_slice(bytes);
        self.write_file(path, &whole)
    }
    /// # Errors
    /// When the file exists but cannot be removed.
    fn remove_file(&self, path: &Path) -> std::io::Result<()>;
    /// Begins a file that is written piece by piece. Nothing is at `path` before
    /// [`FileWriter::finish`]; a writer dropped before that leaves nothing behind.
    ///
    /// # Errors
    /// When it cannot be created.
    fn create_file(&self, path: &Path) -> std::io::Result<Box<dyn FileWriter>>;
    /// # Errors
    /// When the file cannot be opened.
    fn open_file(&self, path: &Path) -> std::io::Result<Box<dyn std::io::Read + Send>>;
    /// The file as the operating system has it, so that it can be mapped. `None` from a disk without such files.
    ///
    /// # Errors
    /// When the file cannot be opened.
    fn open_native_file(&self, _path: &Path) -> std::io::Result<Option<std::fs::File>> {
        Ok(None)
    }
    /// Moves a file, replacing what is at `to`, durable on return.
    ///
    /// # Errors
    /// When it cannot be moved.
    fn rename_file(&self, from: &Path, to: &Path) -> std::io::Result<()>;
    /// # Errors
    /// When there is no such file.
    fn file_bytes(&self, path: &Path) -> std::io::Result<u64>;
    /// Names of the files in a directory, in order; none when it does not exist.
    ///
    /// # Errors
    /// When the directory cannot be read.
    fn list_files(&self, directory: &Path) -> std::io::Result<Vec<String>>;
    /// Bytes that there is room for where the directory is.
    ///
    /// # Errors
    /// When that cannot be told.
    fn free_bytes(&self, directory: &Path) -> std::io::Result<u64>;
}

/// A file in the making.
pub trait FileWriter: std::io::Write + Send {
    /// Makes the file durable and visible under its path.
    ///
    /// # Errors
    /// When it cannot be synced or moved to its path; nothing is there then.
    fn finish(self: Box<Self>) -> std::io::Result<()>;
}

/// All seams of one node. Cheap to clone.
#[derive(Clone)]
pub struct Seams {
    pub clock: Arc<dyn Clock>,
    pub tasks: Arc<dyn Tasks>,
    pub entropy: Arc<dyn Entropy>,
    pub net: Arc<dyn Net>,
    pub disk: Arc<dyn Disk>,
    /// Of this program, such as `0.1.0`.
    pub version: &'static str,
}

/// A duration passed before the future was ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {0:?}")]
pub struct TimedOut(pub Duration);

/// The first multiple of `period` after `now`. What is looked at periodically is looked at then, so that an idle
/// node wakes once for all of it: waking costs more than most looks.
#[must_use]
pub fn next_look(now: Duration, period: Duration) -> Duration {
    let past = now.as_nanos() % period.as_nanos();
    now + period - Duration::from_nanos(past as u64)
}

thread_local! {
    static IS_DELIVERING: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread is handing over the result of blocking work, and so is about to be free.
#[must_use]
pub fn is_delivering() -> bool {
    IS_DELIVERING.get()
}

/// Work for another thread, and what it will come to.
pub fn with_result<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> (Work, impl Future<Output = T>) {
    let (done, result) = tokio::sync::oneshot::channel();
    let work = Box::new(move || {
        let value = work();
        IS_DELIVERING.set(true);
        // The receiver is gone only when the caller was cancelled: nobody wants the result.
        let _unwanted = done.send(value);
        IS_DELIVERING.set(false);
    });
    let result = async {
        result
            .await
            .unwrap_or_else(|_| panic!("blocking work panicked"))
    };
    (work, result)
}

impl Seams {
    /// Waits for the [`next_look`], which may be at once.
    pub async fn until_next_look(&self, period: Duration) {
        let now = self.clock.monotonic();
        self.clock.sleep(next_look(now, period) - now).await;
    }

    /// The newest release that this program reads.
    #[must_use]
    pub fn release(&self) -> Release {
        Release::of(self.version).unwrap_or_default()
    }

    /// Runs `future` in the background.
    pub fn spawn(&self, name: &'static str, future: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(name, Box::pin(future));
    }

    /// Runs blocking `work` off the async threads and waits for its result.
    ///
    /// # Panics
    /// When `work` panicked.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (work, result) = with_result(work);
        self.tasks.spawn_blocking(work);
        result.await
    }

    /// From blocking work: waits for the output of a future, as [`Tasks::wait`] does.
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        let mut output = None;
        (self.tasks).wait(std::pin::pin!(async { output = Some(future.await) }));
        output.expect("the wait ends when the future is ready")
    }

    /// As [`Self::blocking`], in a lane.
    ///
    /// # Panics
    /// When `work` panicked.
    pub async fn in_lane<T: Send + 'static>(
        &self,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (work, result) = with_result(work);
        let _turn = self.tasks.spawn_in(lane, work);
        result.await
    }

    /// # Errors
    /// [`TimedOut`] when `limit` passes first; the future is dropped then.
    pub async fn timeout<T>(
        &self,
        limit: Duration,
        future: impl Future<Output = T>,
    ) -> Result<T, TimedOut> {
        tokio::select! {
            biased;
            value = future => Ok(value),
            // A future that is ready at once allocates no timer.
            () = async { self.clock.sleep(limit).await } => Err(TimedOut(limit)),
        }
    }

    /// 16 random bytes.
    #[must_use]
    pub fn random_id(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        self.entropy.fill(&mut bytes);
        bytes
    }
}
