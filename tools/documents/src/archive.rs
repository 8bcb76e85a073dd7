//! The ZIP archives of XML that Office, OpenDocument and EPUB files are.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};

use engram_encoding::text::Charset;
use engram_encoding::zip::{self, Member, ZIP_MAGIC};
use roxmltree::{Document, Node, ParsingOptions};

use crate::{Error, Format, UNPACKED_BYTES_MAX};

pub(crate) struct Archive<'a> {
    zip: zip::Archive<&'a [u8]>,
    /// By name in lower case, since references often differ from names in case.
    entries: BTreeMap<String, Member>,
    /// Bytes that may still be decompressed.
    pub budget: usize,
}

impl<'a> Archive<'a> {
    pub fn open(bytes: &'a [u8], format: Format) -> Result<Self, Error> {
        if !bytes.starts_with(ZIP_MAGIC) {
            return Err(Error::OtherFormat(format));
        }
        let cut_off = |_: io::Error| Error::damaged("its end is missing");
        let zip = zip::Archive::of_bytes(bytes).map_err(cut_off)?;
        let mut entries = BTreeMap::new();
        let listed = zip.for_each_member(|member| {
            entries.insert(String::from_utf8_lossy(&member.name).to_lowercase(), member);
            Ok(())
        });
        listed.map_err(cut_off)?;
        Ok(Self {
            zip,
            entries,
            budget: UNPACKED_BYTES_MAX,
        })
    }

    pub fn has(&self, name: &str) -> bool {
        self.entries.contains_key(&name.to_lowercase())
    }

    /// The HTML or XML of an entry, if the archive has it.
    pub fn text(&mut self, name: &str) -> Result<Option<String>, Error> {
        let mut bytes = Vec::new();
        if !self.unpack(name, &mut bytes)? {
            return Ok(None);
        }
        let text = Charset::default()
            .of_markup(&bytes)
            .and_then(|it| it.decode(&bytes));
        text.map(Some)
            .map_err(|it| Error::damaged(format!("{name}: {it}")))
    }

    /// Counts all XML entries against the budget, before another reader decompresses them.
    pub fn check_markup_size(&mut self) -> Result<(), Error> {
        let is_markup = |it: &&String| it.ends_with(".xml") || it.ends_with(".rels");
        for name in Vec::from_iter(self.entries.keys().filter(is_markup).cloned()) {
            self.unpack(&name, &mut io::sink())?;
        }
        Ok(())
    }

    /// Returns whether the archive has the entry.
    fn unpack(&mut self, name: &str, to: &mut impl Write) -> Result<bool, Error> {
        let Some(entry) = self.entries.get(&name.to_lowercase()) else {
            return Ok(false);
        };
        if entry.is_encrypted {
            return Err(Error::Encrypted);
        }
        if entry.bytes > self.budget as u64 {
            return Err(Error::UnpackedSize);
        }
        let unreadable = |_| {
            Error::damaged(format!(
                "{name} has a wrong header or an unknown compression"
            ))
        };
        // The size in the header may be wrong.
        let mut reader = (self.zip.read(entry).map_err(unreadable)?).take(self.budget as u64 + 1);
        let size = io::copy(&mut reader, to).map_err(Error::damaged)?;
        self.budget = (self.budget.checked_sub(size as usize)).ok_or(Error::UnpackedSize)?;
        Ok(true)
    }

    /// The XML of an entry that a document may lack. It is then an empty element.
    pub fn optional(&mut self, name: &str) -> Result<String, Error> {
        Ok(self.text(name)?.unwrap_or_else(|| "<missing/>".to_owned()))
    }

    pub fn required(&mut self, name: &str) -> Result<String, Error> {
        self.text(name)?
            .ok_or_else(|| Error::damaged(format!("{name} is missing")))
    }
}

/// The name of the entry to which the entry `base` refers with a relative URL.
pub(crate) fn resolve(base: &str, url: &str) -> String {
    let path = url.split('#').next().unwrap_or_default();
    let path = percent_encoding::percent_decode_str(path).decode_utf8_lossy();
    let mut parts = Vec::from_iter(base.split('/').filter(|_| !path.starts_with('/')));
    parts.pop();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

pub(crate) fn parse(xml: &str) -> Result<Document<'_>, Error> {
    let options = ParsingOptions {
        allow_dtd: true,
        ..ParsingOptions::default()
    };
    Document::parse_with_options(xml.trim_start(), options).map_err(Error::damaged)
}

/// Finds elements and attributes by local name, since each format has several namespaces for one thing.
pub(crate) trait Local<'a>: Sized {
    fn all(self, name: &str) -> impl Iterator<Item = Self>;
    fn child(self, name: &str) -> Option<Self>;
    fn get(self, attribute: &str) -> Option<&'a str>;

    /// The text of the first such element.
    fn text_of(self, name: &str) -> &'a str;
}

impl<'a> Local<'a> for Node<'a, '_> {
    fn all(self, name: &str) -> impl Iterator<Item = Self> {
        self.descendants()
            .filter(move |it| it.tag_name().name() == name)
    }

    fn child(self, name: &str) -> Option<Self> {
        self.children().find(|it| it.tag_name().name() == name)
    }

    fn get(self, attribute: &str) -> Option<&'a str> {
        let found = self.attributes().find(|it| it.name() == attribute);
        found.map(|it| it.value())
    }

    fn text_of(self, name: &str) -> &'a str {
        self.all(name).find_map(|it| it.text()).unwrap_or_default()
    }
}
