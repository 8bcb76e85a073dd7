//! What a run adds, and how.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use engram_import_export::Bars;
use engram_import_export::formats::decode::Charset;
use indicatif::ProgressBar;
use jiff::tz::TimeZone;
use serde_json::Value;

use crate::input::Format;
use crate::messages::{DateOrder, Mapping};

const BAR_TICK: Duration = Duration::from_millis(500);

/// The flags of `engram add`, whose help explains them.
pub struct Options {
    pub space: String,
    /// Those of the documents, or of the messages.
    pub paths: Vec<PathBuf>,
    pub session: Option<String>,
    pub append: bool,
    pub mappings: Vec<Mapping>,
    pub date_order: Option<DateOrder>,
    pub timezone: Option<TimeZone>,
    pub supersedes: Option<String>,
    pub labels: Vec<String>,
    pub properties: BTreeMap<String, Value>,
    pub title: Option<String>,
    pub id: Option<String>,
    /// Empty for a space without one.
    pub embedder: Option<String>,
    pub no_links: bool,
    pub no_remove: bool,
    pub yes: bool,
    pub format: Option<Format>,
    pub charset: Charset,
    /// The directory of `--local`, whose files are never added.
    pub database: Option<PathBuf>,
    pub bars: Bars,
}

impl Options {
    pub(crate) fn adding_bar(&self, total: u64) -> ProgressBar {
        let bar = (self.bars)("add", Some(total));
        bar.enable_steady_tick(BAR_TICK);
        bar
    }
}
