#![allow(unsafe_code, reason = "the standard library lacks these calls")]

use std::io;
use std::os::windows::process::CommandExt as _;
use std::process::{Command, ExitStatus};
use std::ptr::null;
use std::time::Duration;

use windows_sys::Win32::Foundation::{CloseHandle, ERROR_NOT_ENOUGH_QUOTA, STATUS_QUOTA_EXCEEDED};
use windows_sys::Win32::System::Console::{
    CTRL_BREAK_EVENT, GenerateConsoleCtrlEvent, SetConsoleCtrlHandler,
};
use windows_sys::Win32::System::JobObjects::{
    AssignProcessToJobObject, CreateJobObjectW, JOB_OBJECT_LIMIT_PROCESS_TIME,
    JOBOBJECT_BASIC_LIMIT_INFORMATION, JobObjectBasicLimitInformation, SetInformationJobObject,
};
use windows_sys::Win32::System::ProcessStatus::{K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS};
use windows_sys::Win32::System::Threading::{
    CREATE_NEW_PROCESS_GROUP, GetCurrentProcess, GetCurrentThread, OpenProcess,
    PROCESS_QUERY_LIMITED_INFORMATION, SetThreadPriority, THREAD_PRIORITY_BELOW_NORMAL,
    TerminateProcess,
};

use super::Request;
use crate::checked;

pub const OPENER: &str = "explorer";
/// The kernel's fixed limit for a process.
const HANDLES: u64 = 1 << 24;

#[must_use]
pub fn claim_open_files(wanted: u64) -> u64 {
    wanted.min(HANDLES)
}

pub fn limit_cpu_time(time: Duration) {
    let limits = JOBOBJECT_BASIC_LIMIT_INFORMATION {
        PerProcessUserTimeLimit: (time.as_nanos() / 100) as i64,
        LimitFlags: JOB_OBJECT_LIMIT_PROCESS_TIME,
        ..Default::default()
    };
    let (start, bytes) = ((&raw const limits).cast(), size_of_val(&limits) as u32);
    // SAFETY: the structure is the one of its class. Without a job, the later calls fail.
    unsafe {
        let job = CreateJobObjectW(null(), null());
        SetInformationJobObject(job, JobObjectBasicLimitInformation, start, bytes);
        AssignProcessToJobObject(job, GetCurrentProcess());
    }
}

#[must_use]
pub fn exceeded_cpu_time(status: ExitStatus) -> bool {
    let codes = [STATUS_QUOTA_EXCEEDED, ERROR_NOT_ENOUGH_QUOTA.cast_signed()];
    status.code().is_some_and(|it| codes.contains(&it))
}

#[must_use]
pub fn resident_bytes() -> u64 {
    let mut counters = PROCESS_MEMORY_COUNTERS::default();
    let bytes = size_of_val(&counters) as u32;
    // SAFETY: the call writes only the structure.
    unsafe { K32GetProcessMemoryInfo(GetCurrentProcess(), &raw mut counters, bytes) };
    counters.WorkingSetSize as u64
}

/// Priorities are strict, so one step is enough.
pub fn lower_thread_priority(_niceness: i32) -> io::Result<()> {
    // SAFETY: the handle of the current thread is always valid.
    checked(unsafe { SetThreadPriority(GetCurrentThread(), THREAD_PRIORITY_BELOW_NORMAL) })
}

/// Windows uses none unasked.
pub fn disable_huge_pages() {}

pub fn start_in_own_group(command: &mut Command) {
    command.creation_flags(CREATE_NEW_PROCESS_GROUP);
}

/// As on macOS, the child survives a parent that is killed.
pub fn end_with_parent(_command: &mut Command) {}

/// The process keeps its console, or each of its children would open a window.
pub fn leave_terminal() {
    // SAFETY: without a handler, the call only makes the process ignore Ctrl-C.
    unsafe { SetConsoleCtrlHandler(None, 1) };
}

pub fn send(id: u32, request: Request) -> io::Result<()> {
    match request {
        // SAFETY: the call takes no pointer.
        Request::Terminate => checked(unsafe { GenerateConsoleCtrlEvent(CTRL_BREAK_EVENT, id) }),
        Request::Pause | Request::Resume => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "Windows cannot pause a process",
        )),
    }
}

pub fn kill_group(id: u32) -> io::Result<()> {
    let output = Command::new("taskkill")
        .args(["/F", "/T", "/PID", &id.to_string()])
        .output()?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr))),
    }
}

#[must_use]
pub fn is_gone(id: u32) -> bool {
    // SAFETY: the call takes no pointer.
    let process = unsafe { OpenProcess(PROCESS_QUERY_LIMITED_INFORMATION, 0, id) };
    if process.is_null() {
        return io::Error::last_os_error().kind() == io::ErrorKind::InvalidInput;
    }
    // SAFETY: the handle is open, and is not used again.
    unsafe { CloseHandle(process) };
    false
}

/// A mapped file cannot be truncated, and Windows itself reports a failed disk as an in-page error.
pub fn explain_mapping_faults(_message: &'static str) {}

pub fn exit_at_once(status: u8) -> ! {
    // SAFETY: the handle of the current process is always valid.
    unsafe { TerminateProcess(GetCurrentProcess(), status.into()) };
    std::process::exit(status.into())
}
