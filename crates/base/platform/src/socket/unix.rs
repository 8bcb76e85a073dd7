use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tempfile::TempDir;
use tokio::net::{UnixListener, UnixStream};

pub(super) use crate::files::identity;

pub type Stream = UnixStream;

pub(super) fn private_directory_in(parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(parent)
}

pub(super) async fn connect(path: &Path) -> io::Result<Stream> {
    Stream::connect(path).await
}

/// The file's mode is set only after it is bound, so the peer is checked as well.
fn is_trusted(stream: &Stream) -> bool {
    let owner = rustix::process::geteuid().as_raw();
    stream
        .peer_cred()
        .is_ok_and(|peer| [owner, 0].contains(&peer.uid()))
}

pub struct Listener(UnixListener);

impl Listener {
    pub(super) fn bind(path: &Path) -> io::Result<Self> {
        let listener = UnixListener::bind(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        Ok(Self(listener))
    }

    /// The next connection of this user or of the administrator. Cancelling it loses none.
    pub async fn accept(&self) -> io::Result<Stream> {
        loop {
            let (stream, _) = self.0.accept().await?;
            if is_trusted(&stream) {
                return Ok(stream);
            }
        }
    }

    /// Stops listening, and returns the connections that were waiting to be accepted.
    #[must_use]
    pub fn into_backlog(self) -> Vec<Stream> {
        let Ok(listener) = self.0.into_std() else {
            return Vec::new();
        };
        let waiting = listener.incoming().map_while(Result::ok);
        let streams =
            waiting.flat_map(|it| it.set_nonblocking(true).and_then(|()| Stream::from_std(it)));
        streams.filter(is_trusted).collect()
    }
}
