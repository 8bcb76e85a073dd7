//! Child processes, signals and network namespaces: all that the harness asks of Linux directly.

use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal};
use tokio::signal::unix::{SignalKind, signal};

pub use self::os::{die_with_parent, enter_network, new_network, unshare_network};

/// A command that ignores the user's `ENGRAM_` settings, so that it reaches no other cluster.
pub fn command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"ENGRAM_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Runs a command to its end and returns what it printed.
pub async fn output(mut command: Command) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    die_with_parent(&mut command, Signal::KILL);
    let mut command = tokio::process::Command::from(command);
    let output = command.kill_on_drop(true).output().await;
    let output = output.with_context(|| format!("cannot run {program}"))?;
    ensure!(
        output.status.success(),
        "{program} ended with {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Signals a child. Its id cannot belong to another process as long as it has not been waited for.
pub fn send(child: u32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(child.try_into()?).context("the child has no process id")?;
    Ok(rustix::process::kill_process(pid, signal)?)
}

/// Ready on SIGINT, SIGTERM or SIGHUP.
pub fn interruption() -> Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    })
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "these system calls have no safe form")]
mod os {
    use std::fs::File;
    use std::io;
    use std::os::fd::AsRawFd as _;
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    use rustix::process::{Signal, set_parent_process_death_signal};

    fn check(status: libc::c_int) -> io::Result<()> {
        match status {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// Moves this thread, and the threads and processes that it starts, to an empty network.
    pub fn unshare_network() -> io::Result<()> {
        // SAFETY: the call takes no pointer.
        check(unsafe { libc::unshare(libc::CLONE_NEWNET) })
    }

    /// The child gets `signal` when the thread that started it ends, even by SIGKILL.
    pub fn die_with_parent(command: &mut Command, signal: Signal) {
        // SAFETY: the closure makes one system call and does not allocate.
        unsafe { command.pre_exec(move || Ok(set_parent_process_death_signal(Some(signal))?)) };
    }

    /// The child starts in a new network namespace, or not at all.
    pub fn new_network(command: &mut Command) {
        // SAFETY: as above.
        unsafe { command.pre_exec(unshare_network) };
    }

    /// The child starts in this network namespace, or not at all.
    pub fn enter_network(command: &mut Command, namespace: File) {
        // SAFETY: as above; the closure owns the descriptor.
        unsafe {
            command.pre_exec(move || check(libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET)))
        };
    }
}

/// Lets `check` and `list` build elsewhere; `run` refuses to start.
#[cfg(not(target_os = "linux"))]
mod os {
    use std::process::Command;

    pub fn unshare_network() -> std::io::Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    pub fn die_with_parent(_: &mut Command, _: rustix::process::Signal) {}

    pub fn new_network(_: &mut Command) {}

    pub fn enter_network(_: &mut Command, _: std::fs::File) {}
}
