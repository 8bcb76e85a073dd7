use std::io;

use tokio::signal::windows::{
    CtrlBreak, CtrlC, CtrlClose, CtrlShutdown, ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown,
};

pub type Interrupts = CtrlC;

pub fn interrupts() -> io::Result<Interrupts> {
    ctrl_c()
}

pub(super) struct Terminations(CtrlBreak, CtrlClose, CtrlShutdown);

impl Terminations {
    pub fn listen() -> io::Result<Self> {
        Ok(Self(ctrl_break()?, ctrl_close()?, ctrl_shutdown()?))
    }

    pub async fn recv(&mut self) {
        tokio::select! {
            _ = self.0.recv() => {}
            _ = self.1.recv() => {}
            _ = self.2.recv() => {}
        }
    }
}
