//! Connects to a directory's node, and starts that node in this process when no other process runs it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_client::{Connecting, Connection, Direct, Machine};
use engram_cluster::os;
use engram_cluster::seams::{Seams, Stream};
use engram_core::storage::RocksOptions;
use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, oneshot};

use super::node::Node;
use super::{OpenError, directory, socket};

/// Pause between two attempts while another process has the lock but no socket.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Shorter than the client's own limit for a connection, after which it would not know that nothing was sent.
const CONNECT_WAIT: Duration = Duration::from_millis(1_500);

enum Role {
    Guest,
    Holder(Box<Node>),
    Closed,
}

pub struct Access {
    path: PathBuf,
    wait: Duration,
    is_pack: bool,
    seams: Seams,
    runtime: Handle,
    role: Mutex<Role>,
    /// The holder's node, for callers that cannot wait for `role`.
    direct: parking_lot::Mutex<Option<Arc<dyn Direct>>>,
}

impl Access {
    pub fn new(path: PathBuf, wait: Duration) -> Self {
        Self {
            path,
            wait,
            is_pack: false,
            seams: os::seams(RocksOptions::default()),
            runtime: Handle::current(),
            role: Mutex::new(Role::Guest),
            direct: parking_lot::Mutex::default(),
        }
    }

    /// With the node of a pack, which has no directory.
    pub fn holding(mut self, node: Node) -> Self {
        self.is_pack = true;
        *self.direct.get_mut() = Some(node.direct());
        *self.role.get_mut() = Role::Holder(Box::new(node));
        self
    }

    pub fn is_pack(&self) -> bool {
        self.is_pack
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub async fn is_holder(&self) -> bool {
        matches!(*self.role.lock().await, Role::Holder(_))
    }

    pub async fn has_upgraded(&self) -> bool {
        matches!(&*self.role.lock().await, Role::Holder(node) if node.has_upgraded)
    }

    pub fn connect(&self, create: bool) -> BoxFuture<'_, Result<Box<dyn Stream>, OpenError>> {
        Box::pin(async move {
            let clock = &self.seams.clock;
            let began = clock.monotonic();
            loop {
                if let Some(stream) = self.try_connect(create).await? {
                    return Ok(stream);
                }
                if clock.monotonic().saturating_sub(began) >= self.wait {
                    let (path, waited) = (self.path.clone(), self.wait);
                    return Err(OpenError::Busy { path, waited });
                }
                clock.sleep(RETRY_PAUSE).await;
            }
        })
    }

    /// `None` while another process has the lock and does not serve.
    async fn try_connect(&self, create: bool) -> Result<Option<Box<dyn Stream>>, OpenError> {
        let mut role = self.role.lock().await;
        match &*role {
            Role::Closed => return Err(OpenError::Closed(self.path.clone())),
            Role::Holder(node) => return Ok(Some(node.connect().await)),
            Role::Guest => {}
        }
        directory::check(&self.path, create)?;
        match socket::connect(&self.path).await {
            Ok(stream) => return Ok(Some(Box::new(stream))),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(OpenError::io(&self.path.join(socket::SOCKET_FILE))(error));
            }
            Err(_) => {}
        }
        let Some(node) = Box::pin(Node::start(&self.path)).await? else {
            return Ok(None);
        };
        let stream = node.connect().await;
        *self.direct.lock() = Some(node.direct());
        *role = Role::Holder(Box::new(node));
        Ok(Some(stream))
    }

    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut role = self.role.lock().await;
            *self.direct.lock() = None;
            if let Role::Holder(node) = std::mem::replace(&mut *role, Role::Closed) {
                Box::pin(node.stop()).await;
            }
        })
    }
}

impl Drop for Access {
    fn drop(&mut self) {
        if let Role::Holder(node) = std::mem::replace(self.role.get_mut(), Role::Closed) {
            // If the runtime has ended, the node is dropped instead, as in a crash.
            self.runtime.spawn(Box::pin(node.stop()));
        }
    }
}

/// Gives the client its connections, whatever address it asks for.
pub struct Connector(pub Arc<Access>);

impl Machine for Connector {
    fn wall_millis(&self) -> u64 {
        self.0.seams.clock.wall_millis()
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        self.0.seams.entropy.fill(bytes);
    }

    fn direct(&self) -> Option<Arc<dyn Direct>> {
        self.0.direct.lock().clone()
    }

    fn connect(&self, _address: &str) -> Connecting {
        let (access, seams) = (Arc::clone(&self.0), self.0.seams.clone());
        let (done, connected) = oneshot::channel();
        // In a task, so that a node's start goes on when this attempt is given up.
        self.0.runtime.spawn(async move {
            drop(done.send(access.connect(false).await));
        });
        Box::pin(async move {
            match seams.timeout(CONNECT_WAIT, connected).await {
                Ok(Ok(Ok(stream))) => Ok(Box::new(stream) as Box<dyn Connection>),
                Ok(Ok(Err(error))) => Err(io::Error::other(error.to_string())),
                Ok(Err(_)) | Err(_) => Err(io::ErrorKind::ConnectionRefused.into()),
            }
        })
    }
}
