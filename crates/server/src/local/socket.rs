//! The Unix socket through which other processes reach the node that holds a data directory.
//!
//! Only the process that has the store's lock creates or removes it, so one that it finds is stale.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use engram_cluster::seams::Seams;
use engram_cluster::transport::connections::ACCEPT_PAUSE;
use tempfile::TempDir;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio_util::io::InspectReader;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::server::attached::Connections;

/// Name of the socket in a data directory.
pub const SOCKET_FILE: &str = "engram.sock";
/// Longest path in a socket address: 103 bytes on macOS, 107 on Linux.
const ADDRESS_BYTES_MAX: usize = 103;

/// A path to a directory's socket that fits into a socket address.
struct Address {
    path: PathBuf,
    /// Holds a symbolic link to the directory, if its own path is too long.
    _link: Option<TempDir>,
}

impl Address {
    fn of(directory: &Path) -> io::Result<Self> {
        let fits = |path: &Path| path.as_os_str().len() <= ADDRESS_BYTES_MAX;
        let path = directory.join(SOCKET_FILE);
        if fits(&path) {
            return Ok(Self { path, _link: None });
        }
        let linked = |temporary: TempDir| {
            let link = temporary.path().join("d");
            symlink(std::path::absolute(directory)?, &link)?;
            let (path, _link) = (link.join(SOCKET_FILE), Some(temporary));
            io::Result::Ok(Self { path, _link })
        };
        let mut private = tempfile::Builder::new();
        private.permissions(Permissions::from_mode(0o700));
        match private.tempdir().and_then(linked) {
            Ok(address) if fits(&address.path) => Ok(address),
            _ => private.tempdir_in("/tmp").and_then(linked),
        }
    }
}

/// Connects to the process that holds `directory`.
pub async fn connect(directory: &Path) -> io::Result<UnixStream> {
    let address = Address::of(directory)?;
    UnixStream::connect(&address.path).await
}

/// A socket that is being served.
pub struct Socket {
    file: SocketFile,
    accepting: DropGuard,
    /// Ends when the accepting task and all of its connections have.
    guests: mpsc::Receiver<()>,
}

/// Removed on drop, unless the directory was replaced and the path leads to another node's socket.
struct SocketFile {
    path: PathBuf,
    identity: (u64, u64),
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let metadata = fs::symlink_metadata(path)?;
    Ok((metadata.dev(), metadata.ino()))
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|found| found == self.identity) {
            // The next holder removes a file that is left.
            drop(fs::remove_file(&self.path));
        }
    }
}

impl Socket {
    /// Passes the socket's connections to `node`. `None` where the file system has no sockets: other processes then
    /// wait for their turn.
    pub fn serve(directory: &Path, node: Connections, seams: &Seams) -> Option<Self> {
        let (listener, file) = bind(directory)
            .inspect_err(|error| tracing::warn!(%error, "cannot create {SOCKET_FILE}"))
            .ok()?;
        let stop = CancellationToken::new();
        let (connected, guests) = mpsc::channel(1);
        let acceptor = Acceptor { node, connected };
        let accepting = acceptor.run(listener, seams.clone(), stop.clone());
        seams.spawn("local-socket", accepting);
        Some(Self {
            file,
            accepting: stop.drop_guard(),
            guests,
        })
    }

    /// Takes no new connections, and gives the open ones `linger` to end. Returns whether they all did.
    pub async fn close(mut self, seams: &Seams, linger: Duration) -> bool {
        drop(self.file);
        drop(self.accepting);
        seams.timeout(linger, self.guests.recv()).await.is_ok()
    }
}

fn bind(directory: &Path) -> io::Result<(UnixListener, SocketFile)> {
    let path = directory.join(SOCKET_FILE);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&Address::of(directory)?.path)?;
    let identity = identity(&path)?;
    let file = SocketFile { path, identity };
    fs::set_permissions(&file.path, Permissions::from_mode(0o600))?;
    Ok((listener, file))
}

struct Acceptor {
    node: Connections,
    connected: mpsc::Sender<()>,
}

impl Acceptor {
    async fn run(self, listener: UnixListener, seams: Seams, stop: CancellationToken) {
        while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
            match accepted {
                Ok((stream, _)) => self.admit(stream).await,
                Err(_) => seams.clock.sleep(ACCEPT_PAUSE).await,
            }
        }
        // A guest in the backlog may have sent its request. After a reset it could not tell whether that was applied.
        let Ok(listener) = listener.into_std() else {
            return;
        };
        let backlog: Vec<_> = listener.incoming().map_while(Result::ok).collect();
        drop(listener);
        for stream in backlog {
            let registered = stream.set_nonblocking(true);
            if let Ok(stream) = registered.and_then(|()| UnixStream::from_std(stream)) {
                self.admit(stream).await;
            }
        }
    }

    async fn admit(&self, stream: UnixStream) {
        // The file's mode is set only after it is bound, so the peer is checked as well.
        let owner = rustix::process::geteuid().as_raw();
        let peer = stream.peer_cred().map(|peer| peer.uid());
        if !peer.is_ok_and(|peer| peer == owner || peer == 0) {
            return;
        }
        // The closure keeps the sender for as long as the stream lives.
        let connected = self.connected.clone();
        let stream = InspectReader::new(stream, move |_: &[u8]| {
            let _keep = &connected;
        });
        self.node.add(Box::new(stream)).await;
    }
}
