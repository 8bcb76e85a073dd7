//! Windows 10 has `AF_UNIX`, which gRPC's clients can reach, unlike a named pipe. tokio has no type for it, but its
//! `TcpStream` polls, reads and writes any stream socket.

use std::io;
use std::path::Path;

use socket2::{Domain, SockAddr, SockRef, Socket, Type};
use tempfile::TempDir;
use tokio::io::Interest;

use crate::files::{Identity, identity_of, make_private, open_entry};

const BACKLOG: i32 = 1_024;

pub type Stream = tokio::net::TcpStream;

pub(super) fn identity(path: &Path) -> io::Result<Identity> {
    identity_of(&open_entry(path, 0)?)
}

pub(super) fn private_directory_in(parent: &Path) -> io::Result<TempDir> {
    let directory = TempDir::new_in(parent)?;
    make_private(directory.path())?;
    Ok(directory)
}

fn register(socket: Socket) -> io::Result<Stream> {
    socket.set_nonblocking(true)?;
    Stream::from_std(socket.into())
}

pub(super) async fn connect(path: &Path) -> io::Result<Stream> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    // It does not wait for the listener to accept.
    socket.connect(&SockAddr::unix(path)?)?;
    register(socket)
}

/// Not a `TcpListener`, which would refuse the address of a peer.
pub struct Listener(Stream);

impl Listener {
    pub(super) fn bind(path: &Path) -> io::Result<Self> {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.bind(&SockAddr::unix(path)?)?;
        // Connecting needs the right to write the file.
        make_private(path)?;
        socket.listen(BACKLOG)?;
        register(socket).map(Self)
    }

    fn try_accept(&self) -> io::Result<Stream> {
        register(SockRef::from(&self.0).accept()?.0)
    }

    pub async fn accept(&self) -> io::Result<Stream> {
        self.0
            .async_io(Interest::READABLE, || self.try_accept())
            .await
    }

    #[must_use]
    pub fn into_backlog(self) -> Vec<Stream> {
        std::iter::from_fn(|| self.try_accept().ok()).collect()
    }
}
