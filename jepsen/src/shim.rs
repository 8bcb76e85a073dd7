//! Controls `shim.c`, the library that injects disk and clock faults into one node.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::process;

const SOURCE: &str = include_str!("shim.c");
const CONTROL_BYTES: usize = 64;
/// RocksDB's diagnostic log, which it never syncs or reads.
const INFO_LOG: &str = "LOG";

/// The 64-bit words of the control file: first the switches, then the library's counters.
#[derive(Clone, Copy, Debug)]
pub enum Word {
    DiskFull,
    FailSyncs,
    SyncDelayMillis,
    ClockOffsetSeconds,
    RefusedWrites,
    FailedSyncs,
    ShiftedReadings,
}

/// The end of a file that no sync has covered.
#[derive(Debug, PartialEq, Eq)]
pub struct Tail {
    pub path: PathBuf,
    pub synced: u64,
    pub length: u64,
}

/// Builds the library in `directory` and returns its path.
pub async fn compile(directory: &Path) -> Result<PathBuf> {
    let (source, library) = (directory.join("shim.c"), directory.join("shim.so"));
    fs::write(&source, SOURCE)?;
    let mut cc = process::command("cc");
    cc.args(["-shared", "-fPIC", "-O2", "-pthread", "-o"]);
    cc.arg(&library).arg(&source).arg("-ldl");
    process::output(cc).await?;
    Ok(library)
}

pub struct Shim {
    library: PathBuf,
    data: PathBuf,
    control: File,
}

impl Shim {
    /// `data` must be a canonical path. The library's own files are created beside it.
    pub fn new(library: &Path, data: &Path) -> Result<Self> {
        let path = data.with_extension("control");
        fs::write(&path, [0; CONTROL_BYTES])?;
        fs::write(data.with_extension("journal"), [])?;
        Ok(Self {
            library: library.to_owned(),
            data: data.to_owned(),
            control: File::options().read(true).write(true).open(path)?,
        })
    }

    pub fn preload(&self, command: &mut Command) {
        command
            .env("LD_PRELOAD", &self.library)
            .env("JEPSEN_DATA", &self.data)
            .env("JEPSEN_CONTROL", self.data.with_extension("control"))
            .env("JEPSEN_JOURNAL", self.data.with_extension("journal"));
    }

    pub fn set(&self, word: Word, value: i64) -> Result<()> {
        let offset = word as u64 * 8;
        Ok(self.control.write_all_at(&value.to_ne_bytes(), offset)?)
    }

    /// Reads a counter and resets it.
    pub fn take(&self, word: Word) -> Result<i64> {
        let mut bytes = [0; 8];
        self.control.read_exact_at(&mut bytes, word as u64 * 8)?;
        self.set(word, 0)?;
        Ok(i64::from_ne_bytes(bytes))
    }

    /// Switches all faults off.
    pub fn reset(&self) -> Result<()> {
        Ok(self.control.write_all_at(&[0; CONTROL_BYTES], 0)?)
    }

    /// What a power cut may take. The node must not be running.
    ///
    /// A record of a truncated file, or of a reused inode, can only make this less than the truth.
    pub fn unsynced(&self) -> Result<Vec<Tail>> {
        let journal = fs::read(self.data.with_extension("journal"))?;
        let (records, _) = journal.as_chunks::<8>().0.as_chunks::<2>();
        let records = records.iter().map(|it| it.map(u64::from_ne_bytes).into());
        let lengths: BTreeMap<u64, u64> = records.collect();
        let mut tails = Vec::new();
        for path in files(&self.data)? {
            let status = path.metadata()?;
            let synced = lengths.get(&status.ino()).copied().unwrap_or(0);
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if synced < status.len() && !name.starts_with(INFO_LOG) {
                tails.push(Tail {
                    path,
                    synced,
                    length: status.len(),
                });
            }
        }
        Ok(tails)
    }

    /// Declares the files durable as they are, as after a reboot. The node must not be running.
    pub fn mark_synced(&self) -> Result<()> {
        let mut journal = Vec::new();
        for path in files(&self.data)? {
            let status = path.metadata()?;
            journal.extend(status.ino().to_ne_bytes());
            journal.extend(status.len().to_ne_bytes());
        }
        Ok(fs::write(self.data.with_extension("journal"), journal)?)
    }
}

/// The regular files below a directory, in order. Links are not followed.
pub fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            found.extend(files(&entry.path())?);
        } else if kind.is_file() {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    async fn shell(shim: &Shim, script: &str) -> Result<String> {
        let mut command = process::command("sh");
        command.args(["-ec", script]).current_dir(&shim.data);
        command.env("LC_ALL", "C");
        shim.preload(&mut command);
        process::output(command).await
    }

    async fn shim() -> (tempfile::TempDir, Shim) {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        fs::create_dir(root.join("data")).unwrap();
        let library = compile(&root).await.unwrap();
        (directory, Shim::new(&library, &root.join("data")).unwrap())
    }

    #[tokio::test]
    async fn the_journal_knows_synced_lengths_across_renames() {
        let (_directory, shim) = shim().await;
        let script =
            "printf abc >a; sync a; printf de >>a; mv a b; printf f >c; printf g >d; sync -d d";
        shell(&shim, script).await.unwrap();
        let tail = |name, synced, length| Tail {
            path: shim.data.join(name),
            synced,
            length,
        };
        assert_eq!(shim.unsynced().unwrap(), [tail("b", 3, 5), tail("c", 0, 1)]);
        shim.mark_synced().unwrap();
        assert_eq!(shim.unsynced().unwrap(), []);
    }

    #[tokio::test]
    async fn disk_faults_stay_inside_the_data_directory() {
        let (_directory, shim) = shim().await;
        for (switch, counter, message) in [
            (Word::DiskFull, Word::RefusedWrites, "No space left"),
            (Word::FailSyncs, Word::FailedSyncs, "Input/output error"),
        ] {
            let write = |path| format!("dd if=/dev/zero of={path} count=1 conv=fsync");
            shim.set(switch, 1).unwrap();
            shell(&shim, &write("../data-beside")).await.unwrap();
            assert_eq!(shim.take(counter).unwrap(), 0);
            let error = shell(&shim, &write("inside")).await.unwrap_err();
            assert!(error.to_string().contains(message), "{error}");
            assert!(shim.take(counter).unwrap() > 0);
            shim.reset().unwrap();
        }
    }

    #[tokio::test]
    async fn the_wall_clock_is_shifted() {
        const YEAR: i64 = 365 * 86_400;
        let (_directory, shim) = shim().await;
        let now = async || -> i64 {
            let printed = shell(&shim, "date +%s").await.unwrap();
            printed.trim().parse().unwrap()
        };
        let before = now().await;
        shim.set(Word::ClockOffsetSeconds, YEAR).unwrap();
        assert!(now().await - before > YEAR / 2);
        assert!(shim.take(Word::ShiftedReadings).unwrap() > 0);
    }
}
