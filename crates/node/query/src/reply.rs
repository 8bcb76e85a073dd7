//! The result of a statement as a message, or as those of a stream.
//!
//! A message can take twenty times the memory of its result, so each part is counted before it is allocated.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use engram_api::memories::cypher_values::looks_tagged;
use engram_cluster::routing::MESSAGE_BYTES_MAX;
use engram_core::value::tags;
use engram_cypher::outcome::{Node, Plan, Relationship};
use engram_cypher::{Error, ErrorKind, Outcome, Output, Prepared, Value};
use engram_proto::v1::{self, value::Kind};
use prost::Message as _;

use super::memory::{Memory, ReplyMemory};

/// Levels of lists and maps in a result. Protobuf's decoders stop at 100 messages, of which a map takes three.
const RESULT_DEPTH_MAX: usize = 26;
/// Of a message, the rows may take all but this.
const RESERVED_BYTES: usize = 256 << 10;
/// A message of a stream ends before the row that would make it larger. gRPC clients accept four times as much.
const STREAMED_MESSAGE_BYTES: usize = 1 << 20;

/// A value in its list or row, and as protobuf or JSON, apart from its text or its members.
const VALUE_BYTES: usize = size_of::<v1::Value>() + 24;
/// What a text takes beside its characters: the allocator's rounding, and its length or its quotes.
const TEXT_BYTES: usize = 16;
/// What JSON adds to a character that it escapes.
const ESCAPE_BYTES: usize = 5;
/// A node of a `BTreeMap`, and the fields that it has room for. A map of several nodes leaves each half empty.
const TREE_NODE_BYTES: usize = 640;
const TREE_NODE_FIELDS: usize = 11;

/// The form in which a door wants a result.
pub trait Reply: Send + Sized + 'static {
    /// May block. It runs before the commit, so a result that is too large changes nothing.
    fn of(outcome: Outcome, statement: &Prepared, memory: Memory) -> Result<Self, Error>;

    fn set_token(&mut self, token: v1::SessionToken);
}

pub struct QueryReply {
    pub message: v1::QueryResponse,
    /// Covers the message and its encoding as protobuf or JSON. The door keeps it until the reply is sent.
    pub memory: Option<ReplyMemory>,
}

impl Reply for QueryReply {
    fn of(outcome: Outcome, _: &Prepared, memory: Memory) -> Result<Self, Error> {
        let builder = Builder::new(memory);
        Ok(Self {
            message: builder.response(outcome, None)?,
            memory: builder.memory.for_reply(),
        })
    }

    fn set_token(&mut self, token: v1::SessionToken) {
        self.message.token = Some(token);
    }
}

/// Consecutive messages of a stream. The first has the columns, and the last has the changes and the plan.
pub struct Messages {
    pub messages: Vec<v1::QueryResponse>,
    /// As in [`QueryReply`].
    pub memory: Option<ReplyMemory>,
}

impl Reply for Messages {
    fn of(outcome: Outcome, _: &Prepared, memory: Memory) -> Result<Self, Error> {
        let (builder, mut messages) = (Builder::new(memory), Vec::new());
        let last = builder.response(outcome, Some(&mut messages))?;
        messages.push(last);
        let memory = builder.memory.for_reply();
        Ok(Self { messages, memory })
    }

    fn set_token(&mut self, token: v1::SessionToken) {
        for message in &mut self.messages {
            message.token = Some(token.clone());
        }
    }
}

fn of(kind: Kind) -> v1::Value {
    v1::Value { kind: Some(kind) }
}

fn below(levels: usize) -> Result<usize, Error> {
    levels.checked_sub(1).ok_or_else(|| {
        let message =
            format!("a result is nested deeper than {RESULT_DEPTH_MAX} levels; flatten it");
        Error::new(ErrorKind::Limit, "ValueTooDeep", message)
    })
}

type Built = Result<v1::Value, Error>;

struct Builder {
    memory: Memory,
    bytes: Cell<usize>,
}

impl Builder {
    fn new(memory: Memory) -> Self {
        Self {
            memory,
            bytes: Cell::new(0),
        }
    }

    fn charge(&self, bytes: usize) -> Result<(), Error> {
        let total = self.bytes.get().saturating_add(bytes);
        self.bytes.set(total);
        self.memory.check_reply(total)?;
        self.memory.cover(total)
    }

    /// Counts the text twice, for the message and for its encoding.
    fn charge_text(&self, text: &str) -> Result<(), Error> {
        let is_escaped = |byte: &u8| matches!(byte, ..b' ' | b'"' | b'\\');
        let escapes = text.bytes().filter(is_escaped).count();
        self.charge(TEXT_BYTES + 2 * text.len() + ESCAPE_BYTES * escapes)
    }

    /// With `earlier`, it puts full messages there, and returns the last.
    fn response(
        &self,
        outcome: Outcome,
        mut earlier: Option<&mut Vec<v1::QueryResponse>>,
    ) -> Result<v1::QueryResponse, Error> {
        outcome
            .columns
            .iter()
            .try_for_each(|it| self.charge_text(it))?;
        self.charge(outcome.rows.len() * VALUE_BYTES)?;
        let changes = outcome.counters.named().filter(|(_, count)| *count > 0);
        let mut response = v1::QueryResponse {
            columns: outcome.columns,
            rows: Vec::with_capacity(outcome.rows.len()),
            changes: changes.map(|(name, it)| (name.to_owned(), it)).collect(),
            ..Default::default()
        };
        if let Some(plan) = &outcome.plan {
            self.flatten(plan, 0, &mut response.plan)?;
        }
        let (head, mut bytes) = (response.encoded_len() + RESERVED_BYTES, 0);
        let is_streamed = earlier.is_some();
        check_length(head, is_streamed)?;
        for row in outcome.rows {
            let row = v1::QueryRow {
                values: self.values(&row, |it| self.output(it, RESULT_DEPTH_MAX))?,
            };
            let length = prost::encoding::message::encoded_len(2, &row);
            if let Some(earlier) = &mut earlier
                && bytes > 0
                && bytes + length > STREAMED_MESSAGE_BYTES
            {
                earlier.push(v1::QueryResponse {
                    columns: std::mem::take(&mut response.columns),
                    rows: Vec::from_iter(response.rows.drain(..)),
                    ..Default::default()
                });
                bytes = 0;
            }
            bytes += length;
            check_length(head + bytes, is_streamed)?;
            response.rows.push(row);
        }
        Ok(response)
    }

    fn flatten(
        &self,
        plan: &Plan,
        depth: u32,
        operators: &mut Vec<v1::PlanOperator>,
    ) -> Result<(), Error> {
        for step in plan {
            self.charge(TREE_NODE_BYTES)?;
            self.charge_text(&step.details)?;
            operators.push(v1::PlanOperator {
                depth,
                name: step.operator.to_owned(),
                details: step.details.clone(),
                estimated_rows: step.estimated_rows,
                rows: step.rows,
            });
            for child in &step.children {
                self.flatten(child, depth + 1, operators)?;
            }
        }
        Ok(())
    }

    fn text(&self, text: &str) -> Built {
        self.charge_text(text)?;
        Ok(of(Kind::Text(text.to_owned())))
    }

    fn values<T>(&self, items: &[T], build: impl Fn(&T) -> Built) -> Result<Vec<v1::Value>, Error> {
        self.charge(items.len() * VALUE_BYTES)?;
        let mut values = Vec::with_capacity(items.len());
        for item in items {
            values.push(build(item)?);
        }
        Ok(values)
    }

    fn list<T>(&self, items: &[T], build: impl Fn(&T) -> Built) -> Built {
        let items = self.values(items, build)?;
        Ok(of(Kind::List(v1::ValueList { items })))
    }

    fn object<'a>(&self, given: impl IntoIterator<Item = (&'a str, Built)>) -> Built {
        let mut fields = BTreeMap::new();
        for (key, value) in given {
            self.charge(match fields.len() {
                0 => TREE_NODE_BYTES,
                1..TREE_NODE_FIELDS => 0,
                _ => 2 * TREE_NODE_BYTES / TREE_NODE_FIELDS,
            })?;
            self.charge_text(key)?;
            fields.insert(key.to_owned(), value?);
        }
        Ok(of(Kind::Object(v1::ValueObject { fields })))
    }

    fn tagged(&self, tag: &str, value: Built) -> Built {
        self.object([(tags::key(tag).as_str(), value)])
    }

    /// A map of the user's, or with `is_plain` one whose place in the result says that it is a map.
    fn map<'a, T: 'a>(
        &self,
        entries: impl ExactSizeIterator<Item = (&'a Arc<str>, &'a T)> + Clone,
        (levels, is_plain): (usize, bool),
        build: fn(&Self, &T, usize) -> Built,
    ) -> Built {
        let needs_tag = !is_plain && looks_tagged(entries.clone().map(|(key, _)| key));
        let levels = below(if needs_tag { below(levels)? } else { levels })?;
        let fields = self.object(entries.map(|(key, it)| (&**key, build(self, it, levels))));
        match needs_tag {
            true => self.tagged(tags::MAP, fields),
            false => fields,
        }
    }

    fn value(&self, given: &Value, levels: usize) -> Built {
        if let Some((tag, text)) = given.to_tagged_text() {
            return self.tagged(tag, self.text(&text));
        }
        match given {
            Value::Bool(boolean) => Ok(of(Kind::Boolean(*boolean))),
            Value::Int(integer) => Ok(of(Kind::Integer(*integer))),
            Value::Float(float) => Ok(of(Kind::Float(*float))),
            Value::String(text) => self.text(text),
            Value::List(items) => {
                let levels = below(levels)?;
                self.list(&items[..], |it| self.value(it, levels))
            }
            Value::Map(entries) => {
                let entries = entries.iter().map(|(key, it)| (key, it));
                self.map(entries, (levels, false), Self::value)
            }
            _ => Ok(of(Kind::Null(true))),
        }
    }

    fn output(&self, given: &Output, levels: usize) -> Built {
        match given {
            Output::Value(plain) => self.value(plain, levels),
            Output::List(items) => {
                let levels = below(levels)?;
                self.list(items, |it| self.output(it, levels))
            }
            Output::Map(entries) => self.map(entries.iter(), (levels, false), Self::output),
            Output::Node(it) => self.node(it, levels),
            Output::Relationship(it) => self.relationship(it, levels),
            Output::Path(path) => {
                let levels = below(below(below(levels)?)?)?;
                let nodes = self.list(&path.nodes, |it| self.node(it, levels));
                let steps = self.list(&path.relationships, |it| self.relationship(it, levels));
                let parts = [("nodes", nodes), ("relationships", steps)];
                self.tagged("path", self.object(parts))
            }
        }
    }

    fn node(&self, node: &Node, levels: usize) -> Built {
        let levels = below(below(levels)?)?;
        let properties = self.map(node.properties.iter(), (levels, true), Self::value);
        let parts = [
            ("id", self.text(&node.identity.element_id)),
            ("number", Ok(of(Kind::Integer(node.identity.id)))),
            ("labels", self.list(&node.labels, |it| self.text(it))),
            ("properties", properties),
        ];
        let content = node.content.as_deref().map(|it| ("content", self.text(it)));
        self.tagged("node", self.object(parts.into_iter().chain(content)))
    }

    fn relationship(&self, it: &Relationship, levels: usize) -> Built {
        let levels = below(below(levels)?)?;
        let properties = self.map(it.properties.iter(), (levels, true), Self::value);
        let parts = [
            ("id", self.text(&it.identity.element_id)),
            ("number", Ok(of(Kind::Integer(it.identity.id)))),
            ("type", self.text(&it.kind)),
            ("start", self.text(&it.start.element_id)),
            ("start_number", Ok(of(Kind::Integer(it.start.id)))),
            ("end", self.text(&it.end.element_id)),
            ("end_number", Ok(of(Kind::Integer(it.end.id)))),
            ("properties", properties),
        ];
        self.tagged("relationship", self.object(parts))
    }
}

fn check_length(encoded_bytes: usize, is_streamed: bool) -> Result<(), Error> {
    if encoded_bytes <= MESSAGE_BYTES_MAX {
        return Ok(());
    }
    let message = match is_streamed {
        true => format!(
            "one row has more than {MESSAGE_BYTES_MAX} bytes; return its lists as rows, with UNWIND"
        ),
        false => format!(
            "the result has more than {MESSAGE_BYTES_MAX} bytes; stream it with query_stream or \
             CypherStreams/StreamQuery, or return less"
        ),
    };
    Err(Error::new(ErrorKind::Limit, "ResultTooLarge", message))
}
