//! Starts the user's browser.

use std::ffi::OsStr;
use std::io::{self, Write as _};
use std::process::{Command, Stdio};

use engram_platform::process::{OPENER, start_in_own_group};
use tempfile::NamedTempFile;

use crate::terminal::output::Output;

/// Opens `target` with the program in `BROWSER`, or with the desktop's. A failure is only a warning, since the
/// address has been printed.
pub fn open(target: &OsStr, output: Output) {
    let chosen = std::env::var_os("BROWSER").filter(|it| !it.is_empty());
    let program = chosen.unwrap_or_else(|| OPENER.into());
    let mut command = Command::new(&program);
    // In a group of its own, the browser survives the Ctrl-C that stops the console.
    start_in_own_group(&mut command);
    command.arg(target).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    if let Err(error) = command.spawn() {
        let program = program.to_string_lossy();
        output.warn(&format!(
            "cannot run {program}: {error}; open the address in a browser, or set BROWSER"
        ));
    }
}

/// Opens an address that holds a secret. Other users can read a process's arguments, so the browser gets a page
/// that only this user can read and that forwards to `url`. The page is removed when the result is dropped.
pub fn open_privately(url: &str, output: Output) -> io::Result<NamedTempFile> {
    let mut builder = tempfile::Builder::new();
    let mut page = builder
        .prefix("engram-console-")
        .suffix(".html")
        .tempfile()?;
    writeln!(
        page,
        "<!doctype html><title>Engram</title><meta http-equiv=\"refresh\" content=\"0;url={url}\">\
         <a href=\"{url}\">Open the Engram console</a>"
    )?;
    open(page.path().as_os_str(), output);
    Ok(page)
}
