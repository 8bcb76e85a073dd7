use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

pub type Interrupts = Signal;

/// Listens for Ctrl-C alone.
pub fn interrupts() -> io::Result<Interrupts> {
    signal(SignalKind::interrupt())
}

pub(super) struct Terminations(Signal);

impl Terminations {
    pub fn listen() -> io::Result<Self> {
        signal(SignalKind::terminate()).map(Self)
    }

    pub async fn recv(&mut self) {
        self.0.recv().await;
    }
}
