//! The log of the runs. The shell that starts them appends to it too.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

/// The log is then renamed to `log.old`.
const LOG_BYTES_MAX: u64 = 1 << 20;

pub(super) fn append<'a>(
    path: &Path,
    time: &str,
    mut lines: impl Iterator<Item = &'a str>,
) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|it| it.len() > LOG_BYTES_MAX) {
        fs::rename(path, path.with_extension("old"))?;
    }
    let mut log = io::BufWriter::new(File::options().append(true).create(true).open(path)?);
    lines.try_for_each(|line| writeln!(log, "{time} {line}"))?;
    log.flush()
}
