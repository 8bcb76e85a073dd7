//! The audit log: one line of JSON for each refusal, administrative change and, on request, write.
//!
//! Each kind has files of its own, so that a flood of one kind rotates no other away. What must hold: a
//! line holds no secret, no content and no memory id; recording never waits for the disk; and what is
//! left out is counted in the log.

use std::fmt::Write as _;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::config::{AuditConfig, AuditLevel};
use engram_cluster::seams::{Disk, Seams};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::Notify;
use tonic::Status;

use super::limiter::Bucket;
use super::principal::Principal;
use super::quoted;
use super::rules::{Effect, Need};
use super::steward::Reservation;
use crate::jobs::Job;

/// Refusals of one kind that are recorded per second.
const AUDIT_REFUSALS_PER_SECOND_MAX: u32 = 100;
/// Bytes of one kind that may wait for the disk.
const AUDIT_QUEUE_BYTES_MAX: usize = 4 << 20;
/// Rotated files that are kept of each kind.
const AUDIT_OLD_FILES_MAX: usize = 3;
/// Between two writes, so that a flood is written in batches.
const WRITE_PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Refusal,
    /// A refusal for a rate or a quota.
    Limit,
    Change,
    Write,
    /// A change by a key that is limited to some spaces.
    TenantChange,
}

impl Kind {
    pub(crate) fn change_by(principal: &Principal) -> Self {
        match principal.sees_all_spaces() {
            true => Self::Change,
            false => Self::TenantChange,
        }
    }
}

/// In the order of [`Kind`].
const FILE_STEMS: [&str; 5] = ["refusals", "limits", "changes", "writes", "tenant-changes"];

#[derive(Serialize)]
pub struct Entry {
    operation: String,
    /// `key:NAME`, `token:NAME` or `anonymous`.
    caller: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    space: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    detail: String,
    result: String,
}

impl Entry {
    pub fn new(
        principal: &Principal,
        operation: &str,
        space: Option<&str>,
        detail: &str,
        result: &str,
    ) -> Self {
        Self {
            operation: snake_case(operation),
            caller: principal.label(),
            address: principal.address.map(|it| it.to_string()),
            space: space.map(|it| without_secrets(&quoted(it))),
            detail: without_secrets(detail),
            result: result.to_owned(),
        }
    }
}

/// A user may have pasted a secret where a name belongs, as in `engram key revoke SECRET`.
fn without_secrets(text: &str) -> String {
    const SECRET_DIGITS: usize = 64;
    let mut parts = text.split("engram_");
    let mut safe = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let digits = part.strip_prefix("key_").unwrap_or(part);
        let rest = digits.trim_start_matches(|it: char| it.is_ascii_hexdigit());
        // A quoted secret may have been cut short.
        match digits.len() - rest.len() >= SECRET_DIGITS / 2 {
            true => safe.extend(["[secret]", rest]),
            false => safe.extend(["engram_", part]),
        }
    }
    safe
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

pub(super) fn code_of(status: &Status) -> String {
    engram_proto::errors::detail(status).map_or_else(|| "unknown".to_owned(), |it| it.code)
}

/// A line of printable ASCII, whatever the caller's text is.
fn line(millis: u64, fields: &impl Serialize) -> String {
    #[derive(Serialize)]
    struct Line<'a, T> {
        time: String,
        #[serde(flatten)]
        fields: &'a T,
    }
    let time = std::time::UNIX_EPOCH + Duration::from_millis(millis);
    let time = humantime::format_rfc3339_millis(time).to_string();
    let json = serde_json::to_string(&Line { time, fields }).unwrap_or_default();
    let mut line = String::with_capacity(json.len() + 1);
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => line.push(char::from(byte)),
            _ => {
                let _ = write!(line, "\\u{unit:04x}");
            }
        }
    }
    line + "\n"
}

#[derive(Default)]
struct Queue {
    lines: String,
    omitted: u64,
    bucket: Bucket,
}

pub(super) struct AuditLog {
    config: AuditConfig,
    directory: PathBuf,
    queues: [Mutex<Queue>; FILE_STEMS.len()],
    has_news: Notify,
}

/// Records a call when it is dropped. A call that was cancelled has the result `unknown`.
/// It also holds a write's room in its quota.
pub struct Receipt(Option<Box<Pending>>, Option<Reservation>);

struct Pending {
    log: Arc<AuditLog>,
    seams: Seams,
    kind: Kind,
    entry: Entry,
}

impl Receipt {
    pub(super) fn holding(mut self, room: Option<Reservation>) -> Self {
        self.1 = room;
        self
    }

    /// Records how the call ended.
    pub fn finish(mut self, failure: Option<&Status>) {
        if let Some(pending) = &mut self.0 {
            pending.entry.result = failure.map_or_else(|| "ok".to_owned(), code_of);
        }
    }

    /// For a message of a stream, whose result comes later.
    pub(super) fn admitted(mut self) -> Option<Reservation> {
        if let Some(pending) = &mut self.0 {
            pending.entry.result = "admitted".to_owned();
        }
        self.1.take()
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        if let Some(pending) = self.0.take() {
            let Pending {
                log,
                seams,
                kind,
                entry,
            } = *pending;
            log.record(&seams, kind, || entry);
        }
    }
}

impl AuditLog {
    pub fn new(config: AuditConfig, data_dir: &Path) -> Self {
        Self {
            config,
            directory: data_dir.join("audit"),
            queues: Default::default(),
            has_news: Notify::new(),
        }
    }

    pub fn is_on(&self) -> bool {
        self.config.level > AuditLevel::Off
    }

    pub fn receipt(
        self: &Arc<Self>,
        seams: &Seams,
        principal: &Principal,
        need: &Need<'_>,
    ) -> Receipt {
        let kind = match need.effect {
            Effect::Administer if self.is_on() => Kind::change_by(principal),
            Effect::Write(_) if self.config.level >= AuditLevel::Writes => Kind::Write,
            Effect::Read | Effect::Write(_) | Effect::Administer => return Receipt(None, None),
        };
        Receipt(
            Some(Box::new(Pending {
                log: Arc::clone(self),
                seams: seams.clone(),
                kind,
                entry: Entry::new(
                    principal,
                    need.operation,
                    need.space(),
                    &need.detail,
                    "unknown",
                ),
            })),
            None,
        )
    }

    pub fn record(&self, seams: &Seams, kind: Kind, entry: impl FnOnce() -> Entry) {
        if !self.is_on() {
            return;
        }
        let mut queue = self.queues[kind as usize].lock();
        let is_flood = matches!(kind, Kind::Refusal | Kind::Limit)
            && queue
                .bucket
                .take(AUDIT_REFUSALS_PER_SECOND_MAX, seams.clock.monotonic())
                .is_err();
        if is_flood || queue.lines.len() >= AUDIT_QUEUE_BYTES_MAX {
            queue.omitted += 1;
        } else {
            queue.lines += &line(seams.clock.wall_millis(), &entry());
        }
        self.has_news.notify_one();
    }

    pub fn start(self: Arc<Self>, seams: &Seams) {
        Job::new("audit-log", seams).whenever(
            (self, false),
            |(log, _), _| Box::pin(log.has_news.notified()),
            |(log, is_failing), job| Box::pin(log.write_files(is_failing, job)),
        );
    }

    async fn write_files(self: &Arc<Self>, is_failing: &mut bool, job: &Job) {
        let (log, seams) = (Arc::clone(self), job.seams.clone());
        let written = job.seams.blocking(move || log.flush(&seams)).await;
        if let (Err(error), false) = (&written, *is_failing) {
            tracing::error!(%error, directory = %self.directory.display(), "cannot write the audit log");
        }
        *is_failing = written.is_err();
        if *is_failing {
            job.record_failure();
        }
        job.seams.clock.sleep(WRITE_PAUSE).await;
    }

    fn flush(&self, seams: &Seams) -> std::io::Result<()> {
        let mut result = Ok(());
        for (queue, stem) in self.queues.iter().zip(FILE_STEMS) {
            let (mut lines, omitted) = {
                let mut queue = queue.lock();
                (
                    std::mem::take(&mut queue.lines),
                    std::mem::take(&mut queue.omitted),
                )
            };
            let entries = lines.lines().count() as u64;
            if omitted > 0 {
                lines += &line(
                    seams.clock.wall_millis(),
                    &serde_json::json!({ "omitted": omitted }),
                );
            }
            if let Err(error) = self.append(seams.disk.as_ref(), stem, &lines) {
                // The next line that can be written says how many are missing.
                queue.lock().omitted += entries + omitted;
                result = Err(error);
            }
        }
        result
    }

    /// A file exceeds its limit only if a single line does.
    fn append(&self, disk: &dyn Disk, stem: &str, mut lines: &str) -> std::io::Result<()> {
        let path = |age: usize| match age {
            0 => self.directory.join(format!("{stem}.jsonl")),
            age => self.directory.join(format!("{stem}.{age}.jsonl")),
        };
        while !lines.is_empty() {
            let used = disk.file_bytes(&path(0)).unwrap_or(0);
            let room = self
                .config
                .file_bytes
                .saturating_sub(used)
                .min(lines.len() as u64);
            let last = lines[..room as usize].rfind('\n');
            if let Some(last) = last.or_else(|| lines.find('\n').filter(|_| used == 0)) {
                let (fitting, rest) = lines.split_at(last + 1);
                disk.append_file(&path(0), fitting.as_bytes())?;
                lines = rest;
                continue;
            }
            for age in (0..AUDIT_OLD_FILES_MAX).rev() {
                match disk.rename_file(&path(age), &path(age + 1)) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                    Ok(()) | Err(_) => {}
                }
            }
        }
        Ok(())
    }
}
