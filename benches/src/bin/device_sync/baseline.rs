//! The process that runs PostgreSQL and times it: benches/sync/upserts.py.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context as _, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::Args;
use crate::workload::Row;

const SCRIPT: &str = "benches/sync/upserts.py";

/// Milliseconds of one round.
#[derive(Clone, Copy, Deserialize)]
pub struct BaselineTimes {
    pub upsert: f64,
    pub select: f64,
    /// A select, and an upsert into a second database.
    pub copy: f64,
}

pub struct Baseline {
    process: Child,
    answers: BufReader<ChildStdout>,
}

impl Baseline {
    pub fn start(args: &Args) -> anyhow::Result<Self> {
        let postgres = (args.postgres.as_ref())
            .context("the baseline needs POSTGRES_BIN; `make bench-sync` sets it")?;
        let mut process = Command::new(&args.python)
            .args(["-B", SCRIPT])
            .arg(postgres)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {}", args.python.display()))?;
        let answers = BufReader::new(process.stdout.take().context("no pipe")?);
        Ok(Self { process, answers })
    }

    pub fn set_rows(&mut self, rows: &[Row]) -> anyhow::Result<()> {
        self.ask(&json!({ "rows": rows }))
    }

    pub fn round(&mut self, has_index: bool) -> anyhow::Result<BaselineTimes> {
        self.ask(&json!({ "index": has_index }))
    }

    fn ask<T: DeserializeOwned>(&mut self, request: &Value) -> anyhow::Result<T> {
        let requests = self.process.stdin.as_mut().context("no pipe")?;
        let sent = requests.write_all(format!("{request}\n").as_bytes());
        sent.with_context(|| format!("{SCRIPT} ended"))?;
        let mut line = String::new();
        ensure!(self.answers.read_line(&mut line)? > 0, "{SCRIPT} ended");
        Ok(serde_json::from_str(&line)?)
    }
}

impl Drop for Baseline {
    /// Waiting closes the script's input, upon which it stops PostgreSQL.
    fn drop(&mut self) {
        drop(self.process.wait());
    }
}
