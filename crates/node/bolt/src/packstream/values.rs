//! Writes the values of a result.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_cypher::outcome::{Node, Path, Relationship};
use engram_cypher::{Output, Result, Value};

use super::{NANOS_PER_SECOND, Write as _, tag};

/// The property under which a node shows the text of its memory.
const CONTENT: &str = "_content";
/// Room is asked for in such steps.
pub(crate) const STEP_BYTES: usize = 64 << 10;

/// A value without nodes, relationships and paths, as PackStream.
pub fn encode(value: &Value) -> Vec<u8> {
    let mut encoder = Encoder::new(&|_| Ok(()));
    encoder.value(value).expect("it has all the room it wants");
    encoder.out
}

/// A result can hold one large node any number of times, so its size is checked while it is written.
pub(crate) struct Encoder<'a> {
    pub out: Vec<u8>,
    allowed: usize,
    allow: &'a dyn Fn(usize) -> Result<()>,
}

pub(super) fn seconds_and_nanos(out: &mut Vec<u8>, epoch_nanos: i128) -> &mut Vec<u8> {
    let seconds = epoch_nanos.div_euclid(NANOS_PER_SECOND);
    out.int(seconds as i64)
        .int(epoch_nanos.rem_euclid(NANOS_PER_SECOND) as i64)
}

impl<'a> Encoder<'a> {
    /// `allow` is asked before the output grows to so many bytes.
    pub fn new(allow: &'a dyn Fn(usize) -> Result<()>) -> Self {
        Self {
            out: Vec::new(),
            allowed: STEP_BYTES,
            allow,
        }
    }

    pub fn room_for(&mut self, bytes: usize) -> Result<&mut Vec<u8>> {
        if self.out.len() + bytes > self.allowed {
            self.allowed = self.out.len() + bytes + STEP_BYTES;
            (self.allow)(self.allowed)?;
        }
        Ok(&mut self.out)
    }

    pub fn output(&mut self, output: &Output) -> Result<()> {
        match output {
            Output::Value(value) => self.value(value),
            Output::List(items) => {
                self.out.list(items.len());
                items.iter().try_for_each(|it| self.output(it))
            }
            Output::Map(entries) => {
                self.out.map(entries.len());
                (entries.iter()).try_for_each(|(key, it)| self.string(key)?.output(it))
            }
            Output::Node(node) => self.node(node),
            Output::Relationship(it) => {
                let out = self.out.structure(tag::RELATIONSHIP, 8);
                out.int(it.identity.id).int(it.start.id).int(it.end.id);
                self.relationship_body(it)?;
                self.string(&it.start.element_id)?;
                self.string(&it.end.element_id).map(drop)
            }
            Output::Path(path) => self.path(path),
        }
    }

    fn string(&mut self, text: &str) -> Result<&mut Self> {
        self.room_for(text.len())?.string(text);
        Ok(self)
    }

    fn value(&mut self, value: &Value) -> Result<()> {
        match value {
            Value::String(text) => self.string(text).map(drop),
            Value::Bytes(bytes) => {
                self.room_for(bytes.len())?.binary(bytes);
                Ok(())
            }
            Value::List(items) => {
                self.room_for(0)?.list(items.len());
                items.iter().try_for_each(|it| self.value(it))
            }
            Value::Map(entries) => {
                self.room_for(0)?.map(entries.len());
                (entries.iter()).try_for_each(|(key, it)| self.string(key)?.value(it))
            }
            _ => self.room_for(0).map(|out| scalar(out, value)),
        }
    }

    fn properties(&mut self, all: &BTreeMap<Arc<str>, Value>, content: Option<&str>) -> Result<()> {
        let content = content.filter(|_| !all.contains_key(CONTENT));
        self.out.map(all.len() + usize::from(content.is_some()));
        if let Some(content) = content {
            self.string(CONTENT)?.string(content)?;
        }
        (all.iter()).try_for_each(|(key, it)| self.string(key)?.value(it))
    }

    fn node(&mut self, node: &Node) -> Result<()> {
        let out = self.out.structure(tag::NODE, 4);
        out.int(node.identity.id).strings(&node.labels);
        self.properties(&node.properties, node.content.as_deref())?;
        self.string(&node.identity.element_id).map(drop)
    }

    fn relationship_body(&mut self, it: &Relationship) -> Result<()> {
        self.string(&it.kind)?.properties(&it.properties, None)?;
        self.string(&it.identity.element_id).map(drop)
    }

    /// Each node once, the relationships, and for each step the numbers of its relationship and of its node. That of a
    /// relationship counts from 1, and is negative against its direction.
    fn path(&mut self, path: &Path) -> Result<()> {
        let (mut numbers, mut nodes) = (BTreeMap::new(), Vec::new());
        for node in &path.nodes {
            numbers.entry(&node.identity.element_id).or_insert_with(|| {
                nodes.push(node);
                nodes.len() as i64 - 1
            });
        }
        self.out.structure(tag::PATH, 3).list(nodes.len());
        nodes.iter().try_for_each(|it| self.node(it))?;
        self.out.list(path.relationships.len());
        for it in &path.relationships {
            (self.out.structure(tag::PATH_RELATIONSHIP, 4)).int(it.identity.id);
            self.relationship_body(it)?;
        }
        self.out.list(2 * path.relationships.len());
        for ((number, it), ends) in (1..).zip(&path.relationships).zip(path.nodes.windows(2)) {
            let is_forward = it.start.element_id == ends[0].identity.element_id;
            self.out.int(if is_forward { number } else { -number });
            self.out.int(numbers[&ends[1].identity.element_id]);
        }
        Ok(())
    }
}

fn scalar(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Bool(it) => out.boolean(*it),
        Value::Int(it) => out.int(*it),
        Value::Float(it) => out.float(*it),
        Value::Date(it) => out.structure(tag::DATE, 1).int(it.epoch_days()),
        Value::LocalTime(it) => out.structure(tag::LOCAL_TIME, 1).int(it.nanos_of_day()),
        Value::Time(it) => (out.structure(tag::TIME, 2))
            .int(it.local().nanos_of_day())
            .int(it.offset_seconds().into()),
        Value::LocalDateTime(it) => {
            seconds_and_nanos(out.structure(tag::LOCAL_DATE_TIME, 2), it.epoch_nanos())
        }
        Value::DateTime(it) => match it.zone().name() {
            Some(zone) => {
                seconds_and_nanos(out.structure(tag::ZONED_DATE_TIME, 3), it.epoch_nanos())
                    .string(zone)
            }
            None => seconds_and_nanos(out.structure(tag::DATE_TIME, 3), it.epoch_nanos())
                .int(it.offset_seconds().into()),
        },
        Value::Duration(it) => (out.structure(tag::DURATION, 4))
            .int(it.months())
            .int(it.days())
            .int(it.seconds())
            .int(it.nanos().into()),
        Value::Point(it) => {
            match it.coordinates().len() {
                2 => out.structure(tag::POINT_2D, 3),
                _ => out.structure(tag::POINT_3D, 4),
            };
            let coordinates = it.coordinates().iter();
            coordinates.fold(out.int(it.crs().srid()), |out, it| out.float(*it))
        }
        // An `Output` holds no handles.
        _ => out.null(),
    };
}
