//! The report of lines that were not imported.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::formats::error::{LoadError, io_error};

/// A line that was refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reject {
    pub file: String,
    pub line: u64,
    pub code: String,
    pub reason: String,
    /// The line as it was, so that it can be mended and imported; empty when it is no text.
    pub record: String,
}

impl From<Reject> for LoadError {
    fn from(reject: Reject) -> Self {
        Self::Stopped {
            file: reject.file,
            line: reject.line,
            code: reject.code,
            reason: reject.reason,
        }
    }
}

/// Writes rejected lines to a file that is made when the first one comes.
#[derive(Debug)]
pub struct Rejects {
    path: PathBuf,
    file: Option<BufWriter<File>>,
    count: u64,
    first: Option<Reject>,
}

impl Rejects {
    pub fn new(path: PathBuf) -> Self {
        Self {
            path,
            file: None,
            count: 0,
            first: None,
        }
    }

    /// Whether the report can be written again from its start, unlike a pipe.
    pub(super) fn can_restart(&self) -> bool {
        self.path.is_file() || !self.path.exists()
    }

    /// For another pass, which finds the rejected lines again.
    pub(super) fn restart(&mut self) {
        *self = Self::new(self.path.clone());
    }

    /// # Errors
    /// When the report cannot be written.
    pub fn add(&mut self, reject: Reject) -> Result<(), LoadError> {
        let mut write = || {
            let file = match &mut self.file {
                Some(file) => file,
                None => self.file.insert(BufWriter::new(File::create(&self.path)?)),
            };
            serde_json::to_writer(&mut *file, &reject)?;
            file.write_all(b"\n")
        };
        write().map_err(|it| self.failed(it))?;
        self.count += 1;
        self.first.get_or_insert(reject);
        Ok(())
    }

    /// # Errors
    /// When the report cannot be written.
    pub fn flush(&mut self) -> Result<(), LoadError> {
        let flushed = self.file.as_mut().map_or(Ok(()), BufWriter::flush);
        flushed.map_err(|it| self.failed(it))
    }

    fn failed(&self, error: std::io::Error) -> LoadError {
        io_error(&self.path.display().to_string())(error)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn first(&self) -> Option<&Reject> {
        self.first.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_exists_only_when_something_was_rejected() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("rejected.jsonl");
        let mut rejects = Rejects::new(path.clone());
        rejects.flush().expect("nothing to write");
        assert!(!path.exists());
        let reject = |line| Reject {
            file: "m.jsonl".into(),
            line,
            code: "MALFORMED_LINE".into(),
            reason: "expected value".into(),
            record: "{\"id\":".into(),
        };
        rejects.add(reject(3)).expect("writable");
        rejects.add(reject(7)).expect("writable");
        rejects.flush().expect("writable");
        let text = std::fs::read_to_string(&path).expect("written");
        assert_eq!(text.lines().count(), 2);
        assert!(text.starts_with(r#"{"file":"m.jsonl","line":3,"#), "{text}");
        assert_eq!(
            (rejects.count(), rejects.first().map(|first| first.line)),
            (2, Some(3))
        );
    }
}
