//! Reads a SCIP file, one document at a time. Only the fields that the indexer uses are declared.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::Path;

use prost::Message;

const FILE_BYTES_MAX: u64 = 4 << 30;
const DOCUMENT_BYTES_MAX: u64 = 64 << 20;
const METADATA: u64 = 1;
const DOCUMENT: u64 = 2;
const LENGTH_DELIMITED: u64 = 2;
const ROLE_DEFINITION: i32 = 1;
const ROLE_IMPORT: i32 = 2;

#[derive(Message)]
pub(super) struct WireMetadata {
    #[prost(string, tag = "3")]
    pub project_root: String,
}

#[derive(Message)]
pub(super) struct WireDocument {
    #[prost(string, tag = "1")]
    pub relative_path: String,
    #[prost(message, repeated, tag = "2")]
    pub occurrences: Vec<WireOccurrence>,
    #[prost(message, repeated, tag = "3")]
    pub symbols: Vec<WireSymbol>,
    #[prost(bytes = "vec", tag = "5")]
    pub text: Vec<u8>,
    #[prost(int32, tag = "6")]
    pub position_encoding: i32,
}

#[derive(Message)]
pub(super) struct WireOccurrence {
    /// The older form of the two ranges below.
    #[prost(int32, repeated, tag = "1")]
    pub range: Vec<i32>,
    #[prost(string, tag = "2")]
    pub symbol: String,
    #[prost(int32, tag = "3")]
    pub roles: i32,
    #[prost(message, optional, tag = "8")]
    pub single_line: Option<WireRange>,
    #[prost(message, optional, tag = "9")]
    pub multi_line: Option<WireRange>,
}

/// The numbers of either typed range, in the order of the older form.
#[derive(Message)]
pub(super) struct WireRange {
    #[prost(int32, tag = "1")]
    pub first: i32,
    #[prost(int32, tag = "2")]
    pub second: i32,
    #[prost(int32, tag = "3")]
    pub third: i32,
    #[prost(int32, tag = "4")]
    pub fourth: i32,
}

#[derive(Message)]
pub(super) struct WireSymbol {
    #[prost(string, tag = "1")]
    pub symbol: String,
    #[prost(message, repeated, tag = "4")]
    pub relationships: Vec<WireRelationship>,
}

#[derive(Message)]
pub(super) struct WireRelationship {
    #[prost(string, tag = "1")]
    pub symbol: String,
    #[prost(bool, tag = "3")]
    pub is_implementation: bool,
}

/// An index into [`Symbols::names`].
pub(super) type SymbolId = usize;

/// The symbols of all files that were read. A local one is distinct for each document.
#[derive(Default)]
pub(super) struct Symbols {
    ids: HashMap<String, SymbolId>,
    /// Empty for a local symbol.
    pub names: Vec<String>,
}

pub(super) struct Index {
    /// A URI, perhaps on another machine.
    pub project_root: String,
    pub documents: Vec<Document>,
}

pub(super) struct Document {
    pub path: String,
    /// The hash of the text that was compiled, if the index has that.
    pub text_hash: Option<String>,
    pub encoding: i32,
    /// In the order of the text.
    pub occurrences: Vec<Occurrence>,
    /// Where the last of them ends.
    pub last_line: u32,
    /// A symbol of this document, and one that it implements.
    pub implementations: Vec<(SymbolId, SymbolId)>,
}

/// Lines count from 0. One that spans lines is taken as empty.
pub(super) struct Occurrence {
    pub line: u32,
    pub start: u32,
    pub end: u32,
    pub symbol: SymbolId,
    pub is_definition: bool,
    pub is_import: bool,
}

/// The error says what is wrong with the file.
pub(super) fn read(path: &Path, symbols: &mut Symbols) -> Result<Index, String> {
    let file = File::open(path).map_err(|error| error.to_string())?;
    let size = file.metadata().map_err(|error| error.to_string())?.len();
    if size > FILE_BYTES_MAX {
        return Err(format!("it is larger than {} GiB", FILE_BYTES_MAX >> 30));
    }
    let decoded = decode(&mut BufReader::new(file.take(FILE_BYTES_MAX)), symbols);
    decoded.map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => "it is cut off, or is no SCIP index".to_owned(),
        io::ErrorKind::InvalidData => "it is no SCIP index in binary form".to_owned(),
        _ => error.to_string(),
    })
}

fn decode(input: &mut impl BufRead, symbols: &mut Symbols) -> io::Result<Index> {
    let (mut project_root, mut documents, mut bytes) = (String::new(), Vec::new(), Vec::new());
    while !input.fill_buf()?.is_empty() {
        let key = varint(input)?;
        if key & 7 != LENGTH_DELIMITED {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let length = varint(input)?;
        if length > DOCUMENT_BYTES_MAX {
            let limit = DOCUMENT_BYTES_MAX >> 20;
            return Err(io::Error::other(format!(
                "it has a document of more than {limit} MiB"
            )));
        }
        bytes.clear();
        if input.by_ref().take(length).read_to_end(&mut bytes)? as u64 != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match key >> 3 {
            METADATA => project_root = WireMetadata::decode(&bytes[..])?.project_root,
            DOCUMENT => documents.push(symbols.compact(WireDocument::decode(&bytes[..])?)),
            _ => {}
        }
    }
    Ok(Index {
        project_root,
        documents,
    })
}

fn varint(input: &mut impl BufRead) -> io::Result<u64> {
    let (mut value, mut byte) = (0, [0]);
    for shift in (0..u64::BITS).step_by(7) {
        input.read_exact(&mut byte)?;
        value |= u64::from(byte[0] & 0x7f) << shift;
        if byte[0] < 0x80 {
            return Ok(value);
        }
    }
    Err(io::ErrorKind::InvalidData.into())
}

impl Symbols {
    fn compact(&mut self, document: WireDocument) -> Document {
        let mut locals = HashMap::new();
        let mut id = |symbol: String| {
            let is_local = symbol.starts_with("local ");
            let ids = if is_local { &mut locals } else { &mut self.ids };
            *ids.entry(symbol).or_insert_with_key(|symbol| {
                self.names.push(if is_local {
                    String::new()
                } else {
                    symbol.clone()
                });
                self.names.len() - 1
            })
        };
        let mut occurrences = Vec::with_capacity(document.occurrences.len());
        let mut last_line = 0;
        for found in document.occurrences {
            let range = match (found.single_line, found.multi_line) {
                (Some(it), _) => vec![it.first, it.second, it.third],
                (_, Some(it)) => vec![it.first, it.second, it.third, it.fourth],
                (None, None) => found.range,
            };
            last_line = last_line.max(match range[..] {
                [_, _, last, 0] => last.saturating_sub(1),
                [line, _, _] | [_, _, line, _] => line,
                _ => 0,
            });
            let place = match range[..] {
                [line, start, end] => [line, start, end],
                [line, start, last, end] => [line, start, if last == line { end } else { start }],
                _ => continue,
            };
            if let [Ok(line), Ok(start), Ok(end)] = place.map(u32::try_from)
                && !found.symbol.is_empty()
            {
                occurrences.push(Occurrence {
                    line,
                    start,
                    end,
                    symbol: id(found.symbol),
                    is_definition: found.roles & ROLE_DEFINITION != 0,
                    is_import: found.roles & ROLE_IMPORT != 0,
                });
            }
        }
        occurrences.sort_by_key(|it| (it.line, it.start));
        let mut implementations = Vec::new();
        for symbol in document.symbols {
            for base in symbol
                .relationships
                .into_iter()
                .filter(|it| it.is_implementation)
            {
                implementations.push((id(symbol.symbol.clone()), id(base.symbol)));
            }
        }
        let text = engram_encoding::text::decode(&document.text).ok();
        Document {
            path: document
                .relative_path
                .replace('\\', "/")
                .trim_start_matches("./")
                .to_owned(),
            text_hash: (text.filter(|it| !it.is_empty())).map(|it| crate::schema::hash_text(&it)),
            encoding: document.position_encoding,
            occurrences,
            last_line: last_line.unsigned_abs(),
            implementations,
        }
    }

    /// The identifier that a symbol is written as. `None` for a module, whose uses have many
    /// spellings, and for a local symbol or a parameter.
    pub fn identifier(&self, symbol: SymbolId) -> Option<&str> {
        let text = self.names[symbol].strip_suffix(['.', '#', '!'])?;
        let text = match text.strip_suffix(')') {
            Some(method) => method.rsplit_once('(')?.0,
            None => text,
        };
        let before =
            text.trim_end_matches(|it: char| it.is_alphanumeric() || it == '_' || it == '$');
        Some(&text[before.len()..]).filter(|it| !it.is_empty())
    }

    /// The package manager and the package.
    pub fn package(&self, symbol: SymbolId) -> Option<(&str, &str)> {
        let mut words = self.names[symbol].split(' ').skip(1);
        words.next().zip(words.next())
    }

    pub fn is_module(&self, symbol: SymbolId) -> bool {
        self.names[symbol].ends_with('/') || self.names[symbol].ends_with("/__init__:")
    }

    /// A parameter or a type parameter.
    pub fn is_parameter(&self, symbol: SymbolId) -> bool {
        self.names[symbol].ends_with([')', ']'])
    }
}
