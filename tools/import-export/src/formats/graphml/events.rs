//! XML as elements and text, with line numbers and within limits. Entities that a document defines
//! are never expanded, and nothing that it refers to is fetched.

use std::io::{self, BufRead, BufReader, Read};

use quick_xml::XmlVersion;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};

use crate::formats::decode::{Reader, invalid};
use crate::formats::lines::{LINE_BYTES_MAX, LineCounter};

const XML_DEPTH_MAX: usize = 64;

pub(super) enum Item {
    Open(Element),
    Close,
    Text(String),
}

pub(super) struct Element {
    /// Without its namespace.
    pub name: String,
    pub line: u64,
    attributes: Vec<(String, String)>,
}

impl Element {
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    fn new(start: &BytesStart<'_>, line: u64) -> Result<Self, quick_xml::Error> {
        let mut attributes = Vec::new();
        for attribute in start.attributes() {
            let attribute = attribute?;
            let value = attribute.normalized_value(XmlVersion::Implicit1_0)?;
            attributes.push((attribute.key.into_inner().to_owned(), value.into_owned()));
        }
        let name = start.local_name().into_inner().to_owned();
        Ok(Self {
            name,
            line,
            attributes,
        })
    }
}

pub(super) struct Events {
    reader: quick_xml::Reader<Metered>,
    buffer: Vec<u8>,
    depth: usize,
}

impl Events {
    pub fn new(text: Reader<'static>) -> Self {
        let mut reader = quick_xml::Reader::from_reader(Metered {
            text: BufReader::new(text),
            counter: LineCounter::starting_at(1),
            used: 0,
        });
        reader.config_mut().expand_empty_elements = true;
        Self {
            reader,
            buffer: Vec::new(),
            depth: 0,
        }
    }

    pub fn error(&self, reason: impl std::fmt::Display) -> io::Error {
        let line = self.reader.get_ref().counter.line;
        invalid(format!("line {line}: {reason}"))
    }

    pub fn next_item(&mut self) -> io::Result<Option<Item>> {
        self.read().map_err(|reason| self.error(reason))
    }

    /// The text up to the end of the current element. Of markup within it, only captions count.
    pub fn text(&mut self) -> io::Result<Option<String>> {
        let (mut text, mut caption, mut has_markup) = (String::new(), String::new(), false);
        let mut within: Vec<bool> = Vec::new();
        while let Some(item) = self.next_item()? {
            match (item, within.last()) {
                (Item::Open(child), _) => {
                    has_markup = true;
                    within.push(matches!(child.name.as_str(), "NodeLabel" | "EdgeLabel"));
                }
                (Item::Close, None) => break,
                (Item::Close, Some(_)) => drop(within.pop()),
                (Item::Text(part), None) => text.push_str(&part),
                (Item::Text(part), Some(true)) => caption.push_str(&part),
                (Item::Text(_), Some(false)) => {}
            }
            if text.len() + caption.len() > LINE_BYTES_MAX {
                return Err(self.too_long());
            }
        }
        Ok(match has_markup {
            true => Some(caption.trim().to_owned()).filter(|it| !it.is_empty()),
            false => Some(text),
        })
    }

    pub fn too_long(&self) -> io::Error {
        self.error(format!(
            "an element has more than {LINE_BYTES_MAX} bytes of data"
        ))
    }

    pub fn keys_too_long(&self) -> io::Error {
        self.error(format!(
            "the names and defaults of the keys have more than {LINE_BYTES_MAX} bytes"
        ))
    }

    fn read(&mut self) -> Result<Option<Item>, String> {
        let malformed = |error: quick_xml::Error| match error {
            quick_xml::Error::Io(error) => error.to_string(),
            other => format!("the XML is not well-formed: {other}"),
        };
        loop {
            self.buffer.clear();
            self.reader.get_mut().used = 0;
            let line = self.reader.get_ref().counter.line;
            let item = match self
                .reader
                .read_event_into(&mut self.buffer)
                .map_err(malformed)?
            {
                Event::Start(_) if self.depth == XML_DEPTH_MAX => {
                    return Err(format!(
                        "elements are nested more than {XML_DEPTH_MAX} deep"
                    ));
                }
                Event::Start(start) => {
                    self.depth += 1;
                    Item::Open(Element::new(&start, line).map_err(malformed)?)
                }
                Event::End(_) => {
                    self.depth = self.depth.saturating_sub(1);
                    Item::Close
                }
                Event::Text(text) => Item::Text(text.xml10_content().into_owned()),
                Event::CData(text) => Item::Text(text.xml10_content().into_owned()),
                Event::GeneralRef(name) => {
                    let letter = name
                        .resolve_char_ref()
                        .map_err(malformed)?
                        .map(String::from);
                    let text = letter.or_else(|| resolve_xml_entity(&name).map(str::to_owned));
                    Item::Text(text.ok_or_else(|| {
                        format!(
                            "the entity &{:.40}; is not one of XML's own; write out its text",
                            &*name
                        )
                    })?)
                }
                Event::Eof if self.depth > 0 => {
                    return Err("the file ends inside an element; it is truncated".to_owned());
                }
                Event::Eof => return Ok(None),
                Event::Empty(_)
                | Event::Comment(_)
                | Event::Decl(_)
                | Event::PI(_)
                | Event::DocType(_) => continue,
            };
            return Ok(Some(item));
        }
    }
}

/// Counts lines, and bounds what the parser buffers for one event.
struct Metered {
    text: BufReader<Reader<'static>>,
    counter: LineCounter,
    used: usize,
}

impl Read for Metered {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

impl BufRead for Metered {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.used > LINE_BYTES_MAX {
            return Err(invalid(format!(
                "a tag or text is longer than {LINE_BYTES_MAX} bytes"
            )));
        }
        self.text.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        let buffered = self.text.buffer();
        self.counter.add(&buffered[..amount.min(buffered.len())]);
        self.used += amount;
        self.text.consume(amount);
    }
}
