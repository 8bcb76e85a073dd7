//! The network of a local node: its ports accept nothing, and it reaches no other host.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use engram_cluster::seams::{Datagrams, Listener, Net, Stream};

use crate::server::attached::NO_ADDRESS;

pub struct NoNetwork;

#[async_trait]
impl Net for NoNetwork {
    async fn listen(&self, _address: &str) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(Self))
    }

    async fn connect(&self, _address: &str) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::NetworkUnreachable.into())
    }

    async fn datagrams(&self, _address: &str) -> io::Result<Arc<dyn Datagrams>> {
        Ok(Arc::new(Self))
    }

    async fn resolve(&self, _address: &str) -> io::Result<SocketAddr> {
        Ok(NO_ADDRESS)
    }
}

#[async_trait]
impl Listener for NoNetwork {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(NO_ADDRESS)
    }

    async fn accept(&mut self) -> io::Result<(Box<dyn Stream>, SocketAddr)> {
        pending().await
    }
}

#[async_trait]
impl Datagrams for NoNetwork {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(NO_ADDRESS)
    }

    async fn send_to(&self, _bytes: &[u8], _target: SocketAddr) -> io::Result<()> {
        Ok(())
    }

    async fn receive_from(&self, _buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        pending().await
    }
}
