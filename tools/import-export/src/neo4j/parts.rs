//! Reads the source in parts: some nodes by their ids, or the relationships that start at them.
//!
//! Pages by `SKIP` or by a range of ids would each scan the whole database, and one long statement could not resume.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, SeekFrom, Write as _};

use engram_cypher::{Map, Value};
use serde_json::json;

use super::connection::{Record, Unreadable, map};
use super::database::Database;
use super::journal::Stage;
use crate::Error;
use crate::formats::lines::LINE_BYTES_MAX;
use crate::formats::stored_json;

/// Nodes that one statement asks the source for.
const COPIED_NODES_MAX: usize = 8_192;
/// Records of one part that cannot be read. With more, the copy ends.
const UNREADABLE_RECORDS_MAX: usize = 65_536;

/// Records in a temporary file, since one node may have any number of relationships.
pub(super) struct Part {
    pub records: BufWriter<File>,
    pub count: u64,
    pub unreadable: Vec<Unreadable>,
    /// The id of its last node.
    pub last: Option<String>,
    /// The offset of the first id after it.
    pub end: u64,
}

/// Replaces the contents of `file` by the ids of all nodes, one on each line.
pub(super) async fn list_ids(
    database: &mut Database,
    file: &File,
    seen: impl Fn(u64),
) -> Result<(), Error> {
    let start = || {
        let mut file = file;
        file.set_len(0)?;
        file.rewind()?;
        Ok((BufWriter::new(file), 0))
    };
    let add = |(out, count): &mut (BufWriter<&File>, u64), _: &[String], record: Record| {
        let values =
            record.map_err(|it| io::Error::other(format!("the id of a node: {}", it.reason)))?;
        *count += 1;
        seen(*count);
        writeln!(out, "{}", json!(values.first().and_then(Value::as_str)))
    };
    let (mut out, _) = database
        .read((database.product.ids, Map::default()), start, add)
        .await?;
    out.flush()?;
    Ok(file.sync_all()?)
}

/// The part whose ids begin at `offset`; `None` after the last one.
pub(super) async fn read(
    database: &mut Database,
    stage: Stage,
    ids: &File,
    offset: u64,
) -> Result<Option<Part>, Error> {
    let (ids, end) = ids_at(ids, offset)?;
    if ids.is_empty() {
        return Ok(None);
    }
    let start = || {
        Ok(Part {
            records: BufWriter::new(tempfile::tempfile()?),
            count: 0,
            unreadable: Vec::new(),
            last: None,
            end,
        })
    };
    let statement = match stage {
        Stage::Nodes => database.product.nodes,
        Stage::Relationships => database.product.relationships,
    };
    let statement = (statement, map([("ids", ids.into())]));
    let read = database.read(statement, start, |part: &mut Part, _: &[String], record| {
        part.add(record)
    });
    read.await.map(Some)
}

fn ids_at(file: &File, offset: u64) -> io::Result<(Vec<Value>, u64)> {
    let (mut lines, mut line, mut ids) = (BufReader::new(file), String::new(), Vec::new());
    lines.seek(SeekFrom::Start(offset))?;
    while ids.len() < COPIED_NODES_MAX && lines.read_line(&mut line)? > 0 {
        ids.push(serde_json::from_str::<String>(&line)?.into());
        line.clear();
    }
    Ok((ids, lines.stream_position()?))
}

impl Part {
    fn add(&mut self, record: Record) -> io::Result<()> {
        self.count += 1;
        match record.and_then(|values| line(&values)) {
            Ok((id, line)) => {
                self.last = Some(id);
                writeln!(self.records, "{line}")
            }
            Err(it) if self.unreadable.len() == UNREADABLE_RECORDS_MAX => {
                Err(io::Error::other(format!(
                    "more than {UNREADABLE_RECORDS_MAX} records of the source cannot be read; the last: {}",
                    it.reason
                )))
            }
            Err(it) => {
                self.unreadable.push(it);
                Ok(())
            }
        }
    }
}

/// The type of a value in whose place Neo4j has sent a map, because the version of Bolt lacks it.
fn placeholder(value: &Value) -> Option<&str> {
    match value {
        Value::List(items) => items.iter().find_map(placeholder),
        Value::Map(map) if map.get("reason")?.as_str()? == "UNKNOWN_TYPE" => {
            map.get("originalType")?.as_str()
        }
        _ => None,
    }
}

/// The id of the node, and the record for the loader.
fn line(values: &[Value]) -> Result<(String, String), Unreadable> {
    let first = values
        .first()
        .and_then(Value::as_str)
        .unwrap_or_default()
        .to_owned();
    let mut stored = values.last().and_then(Value::as_map).into_iter().flatten();
    if let Some((key, original)) = stored.find_map(|(key, it)| Some((key, placeholder(it)?))) {
        let reason = format!(
            "the server sent a placeholder for the property {key:?} of type {original}, which needs a newer Bolt"
        );
        return Err(Unreadable { first, reason });
    }
    let properties = |map: &Map| {
        serde_json::Value::from_iter(map.iter().map(|(key, it)| (&**key, stored_json(it))))
    };
    let line = match values {
        [_, labels, Value::Map(map)] => {
            json!({"id": first, "labels": stored_json(labels), "properties": properties(map)})
        }
        [_, kind, target, Value::Map(map)] => json!({
            "from": first, "to": target.as_str(), "relation": kind.as_str(), "properties": properties(map),
        }),
        _ => {
            let reason = "it does not have the columns that were asked for".to_owned();
            return Err(Unreadable { first, reason });
        }
    };
    match line.to_string() {
        line if line.len() <= LINE_BYTES_MAX => Ok((first, line)),
        _ => {
            let reason = format!("it has more than {LINE_BYTES_MAX} bytes");
            Err(Unreadable { first, reason })
        }
    }
}
