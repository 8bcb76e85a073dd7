//! What surrounds a statement on a node: the files that it may read, its caller and the settings.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::failure::QueryFailure;
use engram_cypher::{Environment, Error, Map, Value};
use engram_encoding::streams::{Reader, gunzipped};
use engram_encoding::zip::unzipped;

use super::csv_sources::{CsvSources, Opened, path_in, unreadable};
use super::link::Link;
use super::running::limits;
use super::{QueryRoom, Statement};

/// The parameter in which a client supplies files to `LOAD CSV`: a map from each name to its bytes or its text.
const FILES_PARAMETER: &str = "engram.files";

/// Takes the supplied files out of the parameters, which also travel to other nodes.
pub(super) fn without_files(parameters: Map) -> (Map, Map) {
    match parameters.get(FILES_PARAMETER).and_then(Value::as_map) {
        None => (parameters, Map::default()),
        Some(files) => (
            parameters
                .iter()
                .filter(|it| *it.0 != *FILES_PARAMETER)
                .cloned()
                .collect(),
            files.clone(),
        ),
    }
}

impl QueryRoom {
    pub fn allow_csv_from(&self, sources: CsvSources) {
        self.queries.csv_sources.get_or_init(|| sources);
    }
}

pub(super) struct Surroundings<'a>(pub &'a Link, pub &'a Statement);

impl Surroundings<'_> {
    fn sources(&self) -> &CsvSources {
        self.0
            .queries()
            .csv_sources
            .get_or_init(CsvSources::default)
    }

    /// A supplied file goes by the last part of the path.
    fn supplied(&self, url: &str) -> Option<Reader<'static>> {
        let bytes: Arc<[u8]> = match self.1.files.get(path_in(url)?.rsplit('/').next()?)? {
            Value::Bytes(bytes) => Arc::clone(bytes),
            Value::String(text) => Arc::clone(text).into(),
            _ => return None,
        };
        Some(Box::new(Cursor::new(bytes)))
    }
}

impl Environment for Surroundings<'_> {
    fn open(&self, url: &str) -> Result<Opened, Error> {
        let (source, declared) = match self.supplied(url) {
            Some(source) => (source, None),
            None => self.sources().open(url, self.0)?,
        };
        let bytes = gunzipped(source).and_then(|it| unzipped(it.1));
        bytes.map(|it| (it, declared)).map_err(|error| {
            error.downcast().unwrap_or_else(|error| {
                unreadable(format!("LOAD CSV cannot read the file: {error}"))
            })
        })
    }

    fn database(&self) -> String {
        self.0.call.space.clone()
    }

    fn user(&self) -> (String, String) {
        let caller = &self.0.call.caller;
        let name = caller
            .key()
            .map_or_else(|| caller.label(), |it| it.name.clone());
        (name, caller.role_name().to_owned())
    }

    fn settings(&self) -> Vec<(&'static str, Value, &'static str)> {
        let (limits, address) = (limits(self.0), self.0.queries().bolt_address.get());
        vec![
            (
                "db.memory.transaction.max",
                Value::Int(limits.memory_bytes_max as i64),
                "The bytes of memory that one statement may use.",
            ),
            (
                "db.transaction.entities_written.max",
                Value::Int(limits.entities_written_max as i64),
                "The nodes and relationships that one transaction may write.",
            ),
            (
                "dbms.security.allow_csv_import_from_file_urls",
                (!self.sources().is_empty()).into(),
                "Whether the node was started with --load-csv-from.",
            ),
            (
                "server.bolt.enabled",
                address.is_some().into(),
                "Whether the node serves Bolt.",
            ),
        ]
    }

    fn sleep(&self, time: Duration) -> Result<(), Error> {
        self.0.wait(|link| async move {
            let slept = link
                .while_running(link.seams().clock.sleep(time.min(2 * link.work_left())))
                .await?;
            Ok(slept.ok_or(QueryFailure::Timeout)?)
        })?;
        self.0.check_interrupt()
    }
}
