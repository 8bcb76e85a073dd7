//! Converts one file in a child process, so that a crash, an endless loop or a decompression bomb
//! costs only that file.
//!
//! The parent writes the format and the encoding as a line of JSON and then the file, reads the result as JSON, and kills
//! the child at the deadline. The child limits its CPU time, and watches its resident memory. A limit on its address space
//! would not do: mimalloc reserves gigabytes that it never touches, and macOS does not enforce it.

use std::io::{self, BufRead as _, Read as _, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use engram_encoding::text::{Encoding, encoding_named};
use engram_platform::process::{exceeded_cpu_time, limit_cpu_time, resident_bytes};

use crate::{
    CONVERTED_FILE_BYTES_MAX, CONVERTED_TEXT_BYTES_MAX, Converted, Error, Format, convert,
};

/// The hidden subcommand with which the program must call [`serve`].
pub const SUBCOMMAND: &str = "convert-document";

/// CPU time that `add` allows for converting one file.
pub(crate) const CONVERSION_TIME_MAX: Duration = Duration::from_secs(60);
/// Time that `add` waits for the conversion of one file, however busy the machine is.
const CONVERSION_WAIT_MAX: Duration = Duration::from_secs(300);
/// Resident memory of the process in which `add` converts a file, in bytes.
pub(crate) const CONVERSION_MEMORY_BYTES_MAX: u64 = 1 << 30;
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(10);
const STACK_BYTES: usize = 16 << 20;
/// Escapes at most double the text, and each page adds a number.
const ANSWER_BYTES: u64 = 4 * CONVERTED_TEXT_BYTES_MAX as u64;

type Answer = Result<Converted, Error>;

/// Converts a file in a new process of this program. Blocks until that has ended.
///
/// # Errors
/// As [`convert`], and if the conversion crashes or takes too much time or memory.
pub fn convert_in_child(
    bytes: &[u8],
    format: Format,
    encoding: Option<&'static Encoding>,
) -> Result<Converted, Error> {
    if bytes.len() > CONVERTED_FILE_BYTES_MAX {
        return Err(Error::FileSize);
    }
    let mut command = Command::new(std::env::current_exe().map_err(process_error)?);
    ask(
        command.arg(SUBCOMMAND),
        bytes,
        (format, encoding.map(Encoding::name)),
        CONVERSION_WAIT_MAX,
    )
}

fn process_error(error: impl std::fmt::Display) -> Error {
    Error::Process(error.to_string())
}

fn ask(
    command: &mut Command,
    bytes: &[u8],
    header: (Format, Option<&str>),
    time: Duration,
) -> Answer {
    let header = serde_json::to_string(&header).map_err(process_error)? + "\n";
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn().map_err(process_error)?;
    let output = exchange(&mut child, &[header.as_bytes(), bytes], time);
    let status = child.wait().map_err(process_error)?;
    if exceeded_cpu_time(status) {
        return Err(Error::Time);
    }
    serde_json::from_slice(&output?).unwrap_or_else(|_| Err(Error::Crashed(status.to_string())))
}

/// Returns the child's output. The child has ended or been killed by then.
fn exchange(child: &mut Child, input: &[&[u8]], time: Duration) -> Result<Vec<u8>, Error> {
    let pipes = child.stdin.take().zip(child.stdout.take());
    let (mut stdin, stdout) = pipes.ok_or_else(|| process_error("it has no pipes"))?;
    let (sender, receiver) = mpsc::channel();
    thread::scope(|scope| {
        let started = thread::Builder::new().spawn_scoped(scope, move || {
            // Either step fails only if the child has died, which its status then explains.
            let mut output = Vec::new();
            drop(input.iter().try_for_each(|part| stdin.write_all(part)));
            drop(stdin);
            drop(stdout.take(ANSWER_BYTES).read_to_end(&mut output));
            drop(sender.send(output));
        });
        let output = started.map_err(process_error);
        let output = output.and_then(|_| receiver.recv_timeout(time).map_err(|_| Error::Time));
        drop(child.kill());
        output
    })
}

/// The child's side of [`convert_in_child`]. The process must exit with the returned status at once,
/// because the parser may still be running.
#[must_use]
pub fn serve() -> u8 {
    limit_cpu_time(CONVERSION_TIME_MAX);
    let answer = supervise(read_and_convert, CONVERSION_MEMORY_BYTES_MAX);
    let mut stdout = io::BufWriter::new(io::stdout().lock());
    let written = serde_json::to_writer(&mut stdout, &answer).is_ok() && stdout.flush().is_ok();
    u8::from(!written)
}

fn read_and_convert() -> Answer {
    let mut stdin = io::stdin().lock();
    let (mut header, mut bytes) = (String::new(), Vec::new());
    stdin.read_line(&mut header).map_err(process_error)?;
    let (format, encoding): (Format, Option<&str>) =
        serde_json::from_str(&header).map_err(process_error)?;
    stdin.read_to_end(&mut bytes).map_err(process_error)?;
    convert(
        bytes,
        format,
        encoding.and_then(|it| encoding_named(it).ok()),
    )
}

/// Runs `work` on a thread, and abandons it if the process exceeds `memory` bytes.
fn supervise(work: fn() -> Answer, memory: u64) -> Answer {
    let (sender, receiver) = mpsc::channel();
    let worker = thread::Builder::new().stack_size(STACK_BYTES);
    worker
        .spawn(move || drop(sender.send(work())))
        .map_err(process_error)?;
    loop {
        match receiver.recv_timeout(MEMORY_CHECK_INTERVAL) {
            Ok(answer) => return answer,
            Err(RecvTimeoutError::Disconnected) => return Err(Error::Crashed("panic".to_owned())),
            Err(RecvTimeoutError::Timeout) if resident_bytes() > memory => {
                return Err(Error::Memory);
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The input is larger than a pipe's buffer.
    fn ask_shell(script: &str, time: Duration) -> Answer {
        ask(
            Command::new("sh").args(["-c", script]),
            &vec![0; 1 << 20],
            (Format::Pdf, None),
            time,
        )
    }

    #[test]
    fn a_child_that_hangs_is_killed() {
        assert_eq!(
            ask_shell("exec sleep 600", Duration::from_millis(20)),
            Err(Error::Time)
        );
    }

    #[test]
    fn a_child_that_uses_up_its_cpu_time_took_too_long() {
        let script = "ulimit -c 0; kill -XCPU $$";
        assert_eq!(ask_shell(script, CONVERSION_WAIT_MAX), Err(Error::Time));
    }

    #[test]
    fn a_child_that_dies_is_reported() {
        let error = ask_shell("kill -TERM $$", CONVERSION_TIME_MAX).unwrap_err();
        assert!(
            matches!(&error, Error::Crashed(cause) if cause.contains("SIGTERM")),
            "{error}"
        );
    }

    #[test]
    fn the_answer_of_a_child_arrives() {
        let script = r#"cat >/dev/null; echo '{"Err": "Scanned"}'"#;
        assert_eq!(ask_shell(script, CONVERSION_TIME_MAX), Err(Error::Scanned));
    }

    #[test]
    fn a_panic_or_too_much_memory_ends_the_work() {
        let panicked = supervise(|| panic!("a bug in a parser"), u64::MAX);
        assert_eq!(panicked, Err(Error::Crashed("panic".to_owned())));
        let endless = || loop {
            thread::park();
        };
        assert_eq!(supervise(endless, 1), Err(Error::Memory));
    }
}
