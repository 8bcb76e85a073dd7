//! The seams of production: tokio, the operating system's sockets and clocks, and RocksDB.
#![allow(
    clippy::disallowed_methods,
    reason = "this is the one place behind the seams"
)]

mod lanes;
mod pool;

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use engram_core::storage::{RocksOptions, Storage, StorageError};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};

use self::lanes::LaneThread;
use self::pool::Pool;
use crate::repair;
use crate::seams::private::create_private;
use crate::seams::relay;
use crate::seams::{
    BoxFuture, Clock, Datagrams, Disk, Entropy, FileWriter, Lane, Listener, Net, Seams, Stream,
    Tasks, Turn, Work,
};

/// The seams of a real process. Call inside a tokio runtime.
#[must_use]
pub fn seams(store: RocksOptions) -> Seams {
    Seams {
        clock: Arc::new(OsClock {
            start: Instant::now(),
        }),
        tasks: Arc::new(TokioTasks::default()),
        entropy: Arc::new(OsEntropy),
        net: Arc::new(OsNet),
        disk: Arc::new(OsDisk {
            store,
            open: Mutex::default(),
        }),
        version: env!("CARGO_PKG_VERSION"),
    }
}

/// The tasks of a process that is one server, with threads for blocking work that end after a burst.
#[must_use]
pub fn server_tasks() -> Arc<dyn Tasks> {
    Arc::new(TokioTasks {
        pool: Some(Pool::default()),
        ..TokioTasks::default()
    })
}

/// Threads for the tasks of a node. Half of a write is blocking work, which has threads of its own; a thread for
/// tasks that finds no core free is only woken and put to sleep again.
#[must_use]
pub fn async_threads() -> usize {
    TokioTasks::default().cores().saturating_sub(1).max(1)
}

struct OsClock {
    start: Instant,
}

#[async_trait]
impl Clock for OsClock {
    fn wall_millis(&self) -> u64 {
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        since.as_millis() as u64
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}

#[derive(Default)]
struct TokioTasks {
    log: OnceLock<LaneThread>,
    apply: OnceLock<LaneThread>,
    follow: OnceLock<LaneThread>,
    /// `None`: that of the runtime, which waits for its work when it is dropped.
    pool: Option<Pool>,
    cores: OnceLock<usize>,
}

impl Tasks for TokioTasks {
    fn spawn(&self, _name: &'static str, future: BoxFuture<()>) {
        relay::spawn(future);
    }

    fn spawn_blocking(&self, work: Work) {
        let Some(work) = relay::keep(work) else {
            return;
        };
        match &self.pool {
            Some(pool) => pool.run(work),
            None => drop(tokio::task::spawn_blocking(work)),
        }
    }

    fn spawn_in(&self, lane: Lane, work: Work) -> Option<Turn> {
        let work = match lane {
            Lane::Log | Lane::Apply => relay::keep(work)?,
            // Only its own thread has the low priority.
            Lane::Follow => work,
        };
        let thread = match lane {
            Lane::Log => &self.log,
            Lane::Apply => &self.apply,
            Lane::Follow => &self.follow,
        };
        let offered = thread.get_or_init(|| LaneThread::start(lane)).offer(work);
        offered.map_err(|work| self.spawn_blocking(work)).ok()
    }

    fn cores(&self) -> usize {
        // Asking reads the files of the control group.
        *self
            .cores
            .get_or_init(|| std::thread::available_parallelism().map_or(1, usize::from))
    }
}

struct OsEntropy;

impl Entropy for OsEntropy {
    fn fill(&self, bytes: &mut [u8]) {
        rand::rng().fill_bytes(bytes);
    }
}

struct OsNet;

#[async_trait]
impl Net for OsNet {
    async fn listen(&self, address: &str) -> std::io::Result<Box<dyn Listener>> {
        Ok(Box::new(OsListener(TcpListener::bind(address).await?)))
    }

    async fn connect(&self, address: &str) -> std::io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    async fn datagrams(&self, address: &str) -> std::io::Result<Arc<dyn Datagrams>> {
        Ok(Arc::new(OsDatagrams(UdpSocket::bind(address).await?)))
    }

    async fn resolve(&self, address: &str) -> std::io::Result<SocketAddr> {
        lookup_host(address).await?.next().ok_or_else(|| {
            std::io::Error::new(
                std::io::ErrorKind::NotFound,
                format!("{address} has no address"),
            )
        })
    }

    async fn resolve_all(&self, address: &str) -> std::io::Result<Vec<SocketAddr>> {
        Ok(lookup_host(address).await?.collect())
    }
}

struct OsListener(TcpListener);

#[async_trait]
impl Listener for OsListener {
    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }

    async fn accept(&mut self) -> std::io::Result<(Box<dyn Stream>, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        stream.set_nodelay(true)?;
        Ok((Box::new(stream), peer))
    }
}

struct OsDatagrams(UdpSocket);

#[async_trait]
impl Datagrams for OsDatagrams {
    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }

    async fn send_to(&self, bytes: &[u8], target: SocketAddr) -> std::io::Result<()> {
        // Not every system lets an IPv6 socket send to a plain IPv4 address.
        let target = match target {
            SocketAddr::V4(v4) if self.0.local_addr()?.is_ipv6() => {
                SocketAddr::new(v4.ip().to_ipv6_mapped().into(), v4.port())
            }
            other => other,
        };
        self.0.send_to(bytes, target).await.map(drop)
    }

    async fn receive_from(&self, buffer: &mut [u8]) -> std::io::Result<(usize, SocketAddr)> {
        self.0.recv_from(buffer).await
    }
}

struct OsDisk {
    store: RocksOptions,
    /// The stores that are open, by their data directory.
    open: Mutex<BTreeMap<PathBuf, Weak<dyn Storage>>>,
}

impl OsDisk {
    /// Refuses a path in the data directory of a store that is gone: the path may belong to another node by now.
    fn check_owned(&self, path: &Path) -> std::io::Result<()> {
        let store = path
            .ancestors()
            .find_map(|it| self.open.lock().get(it)?.upgrade());
        match store.is_some_and(|store| store.is_gone()) {
            false => Ok(()),
            true => Err(std::io::Error::other(
                "the data directory was deleted, moved or replaced",
            )),
        }
    }

    fn create_directory_of(&self, path: &Path) -> std::io::Result<()> {
        self.check_owned(path)?;
        create_private(directory_of(path))
    }
}

impl Disk for OsDisk {
    fn open_store(&self, directory: &Path) -> Result<Arc<dyn Storage>, StorageError> {
        let store: Arc<dyn Storage> = Arc::new(repair::open_store(self, directory, self.store)?);
        let mut open = self.open.lock();
        open.retain(|_, store| store.strong_count() > 0);
        open.insert(directory_of(directory).to_owned(), Arc::downgrade(&store));
        Ok(store)
    }

    fn read_file(&self, path: &Path) -> std::io::Result<Vec<u8>> {
        engram_seams::settings::read(path)
    }

    fn write_file(&self, path: &Path, bytes: &[u8]) -> std::io::Result<()> {
        let mut file = self.create_file(path)?;
        file.write_all(bytes)?;
        file.finish()
    }

    fn append_file(&self, path: &Path, bytes: &[u8]) -> std::io::Result<()> {
        self.create_directory_of(path)?;
        let mut file = std::fs::File::options()
            .append(true)
            .create(true)
            .open(path)?;
        file.write_all(bytes)
    }

    fn remove_file(&self, path: &Path) -> std::io::Result<()> {
        self.check_owned(path)?;
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn create_file(&self, path: &Path) -> std::io::Result<Box<dyn FileWriter>> {
        self.create_directory_of(path)?;
        let staging = path.with_extension("staging");
        let file = std::fs::File::create(&staging)?;
        let file = Some(std::io::BufWriter::with_capacity(1 << 18, file));
        Ok(Box::new(OsFileWriter {
            file,
            staging,
            path: path.to_owned(),
        }))
    }

    fn open_file(&self, path: &Path) -> std::io::Result<Box<dyn std::io::Read + Send>> {
        let file = std::fs::File::open(path)?;
        Ok(Box::new(std::io::BufReader::with_capacity(1 << 18, file)))
    }

    fn open_native_file(&self, path: &Path) -> std::io::Result<Option<std::fs::File>> {
        std::fs::File::open(path).map(Some)
    }

    fn rename_file(&self, from: &Path, to: &Path) -> std::io::Result<()> {
        self.create_directory_of(to)?;
        std::fs::rename(from, to)?;
        sync_directory(to)
    }

    fn free_bytes(&self, directory: &Path) -> std::io::Result<u64> {
        Ok(engram_platform::files::capacity(directory)?.available)
    }

    fn file_bytes(&self, path: &Path) -> std::io::Result<u64> {
        Ok(std::fs::metadata(path)?.len())
    }

    fn list_files(&self, directory: &Path) -> std::io::Result<Vec<String>> {
        let entries = match std::fs::read_dir(directory) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut names = Vec::new();
        for entry in entries {
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }
}

fn directory_of(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new("."))
}

fn sync_directory(of: &Path) -> std::io::Result<()> {
    engram_platform::files::sync(directory_of(of))
}

struct OsFileWriter {
    /// `None` once finished.
    file: Option<std::io::BufWriter<std::fs::File>>,
    staging: PathBuf,
    path: PathBuf,
}

impl OsFileWriter {
    fn file(&mut self) -> std::io::Result<&mut std::io::BufWriter<std::fs::File>> {
        self.file
            .as_mut()
            .ok_or_else(|| std::io::Error::other("the file is finished"))
    }
}

impl std::io::Write for OsFileWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.file()?.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.file()?.flush()
    }
}

impl FileWriter for OsFileWriter {
    fn finish(mut self: Box<Self>) -> std::io::Result<()> {
        let file = self.file()?;
        file.flush()?;
        file.get_ref().sync_all()?;
        std::fs::rename(&self.staging, &self.path)?;
        self.file = None;
        sync_directory(&self.path)
    }
}

impl Drop for OsFileWriter {
    fn drop(&mut self) {
        if self.file.take().is_some() {
            // Best effort: a left-over is overwritten by the next file of that name.
            drop(std::fs::remove_file(&self.staging));
        }
    }
}
