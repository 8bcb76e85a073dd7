#![allow(unsafe_code, reason = "the standard library lacks these calls")]

use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::sync::OnceLock;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, setrlimit};

use super::Request;

/// The program that opens an address or a file as the desktop would.
pub const OPENER: &str = if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};
/// macOS may refuse more open files than this, whatever the hard limit says.
const OPEN_FILES_FALLBACK: u64 = 10_240;

/// Raises the limit on open files towards `wanted`. Returns how many of them are allowed.
#[must_use]
pub fn claim_open_files(wanted: u64) -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let soft = current.unwrap_or(wanted);
    let raise_to = |limit: &u64| {
        let current = Some(*limit);
        *limit > soft && setrlimit(Resource::Nofile, Rlimit { current, maximum }).is_ok()
    };
    let most = wanted.min(maximum.unwrap_or(u64::MAX));
    let attempts = [most, most.min(OPEN_FILES_FALLBACK)];
    attempts
        .into_iter()
        .find(raise_to)
        .unwrap_or(soft)
        .min(wanted)
}

/// Has the system end this process, without a core dump, once it has used so much CPU time. A lower limit stays.
pub fn limit_cpu_time(time: Duration) {
    // The kernel sends SIGXCPU at the soft limit, and SIGKILL at the hard one.
    for (resource, limit) in [(Resource::Core, 0), (Resource::Cpu, time.as_secs())] {
        let (current, maximum) = (Some(limit), Some(limit + 1));
        setrlimit(resource, Rlimit { current, maximum }).ok();
    }
}

/// Whether [`limit_cpu_time`] has ended a process.
#[must_use]
pub fn exceeded_cpu_time(status: ExitStatus) -> bool {
    status.signal() == Some(libc::SIGXCPU)
}

/// The memory that this process has in RAM, or its peak where the system tells only that.
#[must_use]
pub fn resident_bytes() -> u64 {
    if !cfg!(target_os = "linux") {
        return peak_resident_bytes();
    }
    // On Linux, a process inherits the peak of its parent.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kibibytes = status
        .lines()
        .find_map(|it| it.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    kibibytes
        .and_then(|it| it.trim().parse::<u64>().ok())
        .unwrap_or(0)
        << 10
}

fn peak_resident_bytes() -> u64 {
    // SAFETY: the structure has only integers, and the call writes nothing but it.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &raw mut usage);
        usage
    };
    usage.ru_maxrss as u64
        * if cfg!(target_os = "macos") {
            1
        } else {
            1 << 10
        }
}

/// Makes this thread nicer. Where the priority belongs to the whole process, as on macOS, it stays.
pub fn lower_thread_priority(niceness: i32) -> io::Result<()> {
    if cfg!(target_os = "linux") {
        rustix::process::nice(niceness)?;
    }
    Ok(())
}

/// Does without transparent huge pages, which only Linux has.
pub fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    {
        let (on, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
        // SAFETY: this option takes no pointer.
        unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, on, unused, unused, unused) };
    }
}

/// Gives the child a process group of its own, which Ctrl-C does not reach.
pub fn start_in_own_group(command: &mut Command) {
    command.process_group(0);
}

/// On Linux, the child is killed when the thread that started it ends.
pub fn end_with_parent(command: &mut Command) {
    #[cfg(target_os = "linux")]
    // SAFETY: prctl is async-signal-safe and touches no memory of the parent.
    unsafe {
        command.pre_exec(|| {
            Ok(rustix::process::set_parent_process_death_signal(Some(
                Signal::KILL,
            ))?)
        });
    }
    #[cfg(not(target_os = "linux"))]
    let _ = command;
}

/// Puts this process out of the reach of its terminal's Ctrl-C.
pub fn leave_terminal() {
    // It fails only for a process that leads its group, which Ctrl-C does not reach either.
    let _ = rustix::process::setsid();
}

fn pid(id: u32) -> io::Result<Pid> {
    let pid = i32::try_from(id).ok().and_then(Pid::from_raw);
    pid.ok_or_else(|| io::ErrorKind::InvalidInput.into())
}

/// The process must be in [its own group](start_in_own_group).
pub fn send(id: u32, request: Request) -> io::Result<()> {
    let signal = match request {
        Request::Terminate => Signal::TERM,
        Request::Pause => Signal::STOP,
        Request::Resume => Signal::CONT,
    };
    Ok(rustix::process::kill_process(pid(id)?, signal)?)
}

/// Kills a process in [its own group](start_in_own_group), and those that it has started.
pub fn kill_group(id: u32) -> io::Result<()> {
    Ok(rustix::process::kill_process_group(pid(id)?, Signal::KILL)?)
}

/// True only if it is certain that no process has this id.
#[must_use]
pub fn is_gone(id: u32) -> bool {
    pid(id).is_ok_and(|pid| rustix::process::test_kill_process(pid) == Err(Errno::SRCH))
}

/// When a page of a mapped file cannot be read, the process prints `message` and exits with status 1.
pub fn explain_mapping_faults(message: &'static str) {
    static MESSAGE: OnceLock<&str> = OnceLock::new();
    extern "C" fn stop(_signal: libc::c_int) {
        let message = MESSAGE.get().copied().unwrap_or_default();
        // SAFETY: both calls are allowed in a signal handler, and the message is as long as it is said to be.
        unsafe {
            libc::write(libc::STDERR_FILENO, message.as_ptr().cast(), message.len());
            libc::_exit(1)
        }
    }
    // On macOS, SIGBUS also means a stack overflow.
    if cfg!(target_os = "linux") && MESSAGE.set(message).is_ok() {
        let handler = stop as extern "C" fn(libc::c_int) as libc::sighandler_t;
        // SAFETY: the handler has the signature that `signal` expects.
        unsafe { libc::signal(libc::SIGBUS, handler) };
    }
}

/// Ends the process without flushing buffers, and without the destructors of C++ statics.
pub fn exit_at_once(status: u8) -> ! {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(status.into()) }
}
