//! The requests to stop that a process gets. Once it has listened for one, that no longer ends it.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::io;

pub use system::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    Interrupt = 2,
    Terminate = 15,
}

impl Stop {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Interrupt => "SIGINT",
            Self::Terminate => "SIGTERM",
        }
    }

    /// What a shell reports of a process that the signal has ended.
    #[must_use]
    pub fn exit_code(self) -> i32 {
        128 + self as i32
    }
}

/// Listens for both requests.
pub struct Stops {
    interrupts: Interrupts,
    terminations: Terminations,
}

impl Stops {
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            terminations: Terminations::listen()?,
            interrupts: interrupts()?,
        })
    }

    pub async fn recv(&mut self) -> Stop {
        tokio::select! {
            biased;
            () = self.terminations.recv() => Stop::Terminate,
            _ = self.interrupts.recv() => Stop::Interrupt,
        }
    }
}
