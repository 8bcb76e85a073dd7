//! Opens the files that an import names, or those of an export.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engram_client::types as v1;
use engram_seams::terminal::shell_word;

use crate::Error;
use crate::bulk::input::{Input, Rows};
use crate::formats::error::io_error;
use crate::formats::layout::{self, Manifest};
use crate::formats::record::{MemoryRecord, read};
use crate::formats::records::Kind;
use crate::formats::source::Source;
use crate::formats::stream::{Stream, identity, name_of};
use crate::formats::{self, Opened, ReadOptions, Reading, Request};

/// What the user names, as the arguments of `engram import` with these names.
pub struct Files<'a> {
    pub space: &'a str,
    pub files: &'a [PathBuf],
    pub memories: &'a [PathBuf],
    pub embeddings: Option<PathBuf>,
    pub edges: &'a [PathBuf],
    /// The directory of an export.
    pub from: Option<&'a Path>,
    pub colocates: bool,
    pub require_ends: bool,
    pub create_ends: bool,
    pub reading: &'a ReadOptions,
}

/// The records of an import.
#[derive(Default)]
pub struct Inputs {
    pub all: Vec<Input>,
    /// One for each input.
    pub readings: Vec<Reading>,
    /// With `--from`, the request that creates a copy of the exported space.
    pub exported: Option<v1::CreateSpaceRequest>,
    /// Instead of records, the only file is a diff.
    pub diff: Option<Box<Source>>,
}

/// A file on the command line.
#[derive(Clone)]
pub struct Named {
    pub path: PathBuf,
    kind: Option<Kind>,
    /// Its label or relation.
    name: Option<String>,
    embeddings: Option<PathBuf>,
    /// The file that has its header, which may be this one.
    header: Option<PathBuf>,
}

impl Named {
    /// Splits `NAME=FILE`, unless a file has the whole argument as its name.
    fn parse(argument: &Path, kind: Option<Kind>) -> Self {
        let parts = argument.to_str().and_then(|it| it.split_once('='));
        let is_name = |name: &str| !name.is_empty() && !name.contains('/');
        let parts = parts.filter(|(name, _)| is_name(name) && !argument.exists());
        Self {
            path: parts
                .map_or(argument, |(_, path)| Path::new(path))
                .to_owned(),
            kind,
            name: parts.map(|(name, _)| name.to_owned()),
            embeddings: None,
            header: None,
        }
    }

    /// Splits neo4j-admin's `HEADER,ROWS,..`, unless a file has all that as its name.
    fn into_group(self) -> Vec<Self> {
        let list = self.path.to_str().filter(|_| !self.path.exists());
        let Some((list, (first, _))) = list.and_then(|it| Some((it, it.split_once(',')?))) else {
            return vec![self];
        };
        let member = |path: &str| Self {
            path: path.into(),
            header: Some(first.into()),
            ..self.clone()
        };
        list.split(',').map(member).collect()
    }

    fn is_header(&self) -> bool {
        self.header.as_ref() == Some(&self.path)
    }

    pub fn all(args: &Files<'_>) -> Vec<Self> {
        let memories = args.memories.iter().map(|it| Self {
            embeddings: args.embeddings.clone(),
            ..Self::parse(it, Some(Kind::Memories))
        });
        let edges = args
            .edges
            .iter()
            .map(|it| Self::parse(it, Some(Kind::Edges)));
        let others = args.files.iter().map(|it| Self::parse(it, None));
        let all = memories.chain(edges).chain(others);
        all.flat_map(Self::into_group).collect()
    }
}

impl Inputs {
    pub fn open(args: &Files<'_>) -> Result<Self, Error> {
        let mut inputs = Self::default();
        let files = match args.from {
            Some(directory) => {
                let (files, request) = files_of_export(args, directory)?;
                inputs.exported = Some(request);
                files
            }
            None => Named::all(args),
        };
        check_combination(args, &files)?;
        // A missing file is found before any pipe is read.
        let open = |file: &Named| Stream::open(&file.path).map_err(io_error(&name_of(&file.path)));
        let streams = files.iter().map(open).collect::<Result<Vec<_>, _>>()?;
        for (file, stream) in files.iter().zip(streams) {
            let name = name_of(&file.path);
            let source = Source::of_file(&name, stream.into_file().map_err(io_error(&name))?);
            inputs.add(args, file, source)?;
        }
        if let Some(column) = args.reading.unused_column(&inputs.readings)
            && (inputs.diff.is_some() || !inputs.is_empty()?)
        {
            let message = format!("no table has the column {column:?} that --column names");
            return Err(Error::usage(
                message,
                "--dry-run without it, which lists the columns",
            ));
        }
        let is_json = |it: &Reading| it.kind == Kind::Edges && !it.is_table();
        if args.reading.is_undirected() && inputs.readings.iter().any(is_json) {
            let message = "--undirected does not apply to JSON";
            return Err(Error::usage(message, "a record for each direction"));
        }
        let has_memories = inputs.has(Kind::Memories);
        let may_create = !args.require_ends && args.from.is_none();
        for (input, reading) in inputs.all.iter_mut().zip(&inputs.readings) {
            if input.source.kind == Kind::Edges {
                input.source.creates_ends =
                    args.create_ends || (may_create && reading.is_edge_list(has_memories));
            }
        }
        Ok(inputs)
    }

    fn add(&mut self, args: &Files<'_>, file: &Named, source: Source) -> Result<(), Error> {
        let header = file.header.as_ref().filter(|_| !file.is_header());
        let header = header
            .map(|path| formats::header_of(path, args.reading).map_err(io_error(&name_of(path))));
        let header = header.transpose()?;
        let request = Request {
            header: header.as_deref(),
            path: &file.path,
            kind: file.kind,
            name: file.name.as_deref(),
            is_export: args.from.is_some(),
            options: args.reading,
        };
        let parts = match formats::open(source, request).map_err(io_error(&name_of(&file.path)))? {
            Opened::Records(parts) => parts,
            Opened::Diff(source) if file.name.is_none() && Named::all(args).len() == 1 => {
                self.diff = Some(source);
                Vec::new()
            }
            Opened::Diff(source) => {
                let message = format!("{} is a diff, which is imported by itself", source.name);
                return Err(Error::usage(message, "engram import SPACE FILE"));
            }
        };
        for (source, reading) in parts {
            if file.is_header() && source.is_known_empty() {
                continue;
            }
            let rows = file.embeddings.as_deref().map(Source::open).transpose()?;
            self.all.push(Input {
                source,
                embeddings: rows.map(Rows::new).transpose()?,
            });
            self.readings.push(reading);
        }
        Ok(())
    }

    pub fn has(&self, kind: Kind) -> bool {
        self.readings.iter().any(|reading| reading.kind == kind)
    }

    /// What may not have been read as its owner means it.
    pub fn warnings(&self) -> Vec<String> {
        let of_file = |it: &Reading| {
            Vec::from_iter(
                it.warnings
                    .iter()
                    .map(|text| format!("{}: {text}", it.file)),
            )
        };
        let mut warnings: Vec<String> = self.readings.iter().flat_map(of_file).collect();
        let unnamed: Vec<&Reading> = self
            .readings
            .iter()
            .filter(|it| it.lacks_relation)
            .collect();
        if let [one, other, ..] = unnamed[..] {
            warnings.push(format!(
                "{} and {} name no relation, so their associations get the same one; RELATION=FILE \
                 keeps them apart",
                one.file, other.file
            ));
        }
        warnings
    }

    /// Whether no input has a record.
    pub fn is_empty(&self) -> Result<bool, Error> {
        for Input { source, .. } in &self.all {
            let failed = io_error(&source.name);
            let mut records = source.records().map_err(&failed)?;
            if records.next_record().map_err(&failed)?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The dimension of the first embedding, or 0. `None` if there are no records, and no header
    /// shows that they would have no embeddings.
    pub fn dimension(&self) -> Result<Option<u32>, Error> {
        let (mut doubt, mut is_known) = (None, false);
        for input in &self.all {
            let found = match (&input.embeddings, input.source.kind) {
                (Some(rows), _) => Ok(Some(rows.dimension() as u32)),
                (None, Kind::Memories) => dimension_of_first(&input.source),
                (None, Kind::Edges) => continue,
            };
            match found {
                Ok(None) => {}
                Ok(Some(0)) => is_known = true,
                Ok(dimension) => return Ok(dimension),
                Err(failure) => doubt = doubt.or(Some(failure)),
            }
        }
        if let Some(failure) = doubt.filter(|_| !is_known) {
            return Err(failure);
        }
        let is_open = !is_known && self.has(Kind::Memories) && self.is_empty()?;
        Ok((!is_open).then_some(0))
    }
}

fn check_combination(args: &Files<'_>, files: &[Named]) -> Result<(), Error> {
    if args.embeddings.is_some() && args.memories.len() > 1 {
        let message = "--embeddings belongs to one --memories, but several are given";
        return Err(Error::usage(message, "one import for each .npy file"));
    }
    if args.colocates && files.len() > 2 {
        let message = "--colocate takes one --memories, one --edges and no other file";
        return Err(Error::usage(message, "engram help import"));
    }
    // Several groups of files may share a header.
    let records = files.iter().filter(|file| !file.is_header());
    let records = records.map(|file| (&file.path, file.kind));
    let mut seen = BTreeMap::new();
    for (path, kind) in records.chain(args.embeddings.iter().map(|path| (path, None))) {
        let Some(earlier) = identity(path).and_then(|it| seen.insert(it, kind)) else {
            continue;
        };
        // GraphML can be given once for each kind of record.
        let reason = match earlier.zip(kind) {
            _ if !path.is_file() => "a pipe can be read only once, but it is given for two inputs",
            Some((earlier, kind)) if earlier != kind => continue,
            _ => "it is given twice",
        };
        return Err(io_error(&name_of(path))(std::io::Error::other(reason)).into());
    }
    Ok(())
}

/// The files of an export, and the request that creates a copy of its space.
fn files_of_export(
    args: &Files<'_>,
    directory: &Path,
) -> Result<(Vec<Named>, v1::CreateSpaceRequest), Error> {
    let path = |name: &str| directory.join(name);
    let Some(manifest) = Manifest::read(directory)? else {
        let word = |name: &str| shell_word(&path(name).to_string_lossy()).into_owned();
        return Err(Error::usage(
            format!("{} does not exist", path(layout::MANIFEST).display()),
            format!(
                "for an export of Engram 0.1, which has no settings: --memories {} --embeddings {} --edges {}",
                word(layout::MEMORIES),
                word(layout::EMBEDDINGS),
                word(layout::EDGES),
            ),
        ));
    };
    let unusable = |reason: String| {
        let message = format!("{}: {reason}", path(layout::MANIFEST).display());
        Error::usage(message, "the release of engram that wrote the export")
    };
    let request = manifest.settings.request(args.space);
    let request = request.map_err(|unknown| unusable(unknown.to_string()))?;
    let mut files = Vec::new();
    for name in manifest.files.iter().filter(|it| *it != layout::EMBEDDINGS) {
        // Only known names, so that a manifest cannot point outside its directory.
        let optional = [
            layout::BARE_MEMORIES,
            layout::DANGLING_EDGES,
            layout::SCHEMAS,
        ];
        if !optional.contains(&name.as_str()) && !formats::ExportFormat::has_file(name) {
            return Err(unusable(format!("unknown file {name:?}")));
        }
        let kinds = [
            ("memories", Kind::Memories),
            ("edges", Kind::Edges),
            (layout::SCHEMAS, Kind::Memories),
        ];
        let has_rows = name == layout::MEMORIES && request.dimension > 0;
        files.push(Named {
            path: path(name),
            kind: kinds
                .into_iter()
                .find(|(start, _)| name.starts_with(start))
                .map(|it| it.1),
            name: None,
            embeddings: has_rows.then(|| path(layout::EMBEDDINGS)),
            header: None,
        });
    }
    Ok((files, request))
}

/// The dimension of the first embedding, or 0. If there is none, a record that cannot be read may hide
/// it, and is reported as the cause. `None` if the source is empty and leaves it open.
fn dimension_of_first(source: &Source) -> Result<Option<u32>, Error> {
    let file = source.name.clone();
    if let Some(conversion) = source.conversion() {
        return Ok(conversion.dimension);
    }
    // The properties stay unparsed, because a file without embeddings is read to its end.
    let mut lines = source.lines().map_err(io_error(&file))?;
    let (mut malformed, mut is_empty) = (None, true);
    while let Some(line) = lines.next_line().map_err(io_error(&file))? {
        is_empty = false;
        let text = line.text.map_err(|error| error.to_string().into());
        match text.and_then(read::<MemoryRecord>).map(|it| it.embedding) {
            Ok(Some(embedding)) if !embedding.is_empty() => {
                return Ok(Some(embedding.len() as u32));
            }
            Ok(_) => {}
            Err(bad) => {
                malformed.get_or_insert((line.number, bad.reason));
            }
        }
    }
    match malformed {
        Some((line, reason)) => Err(Error::usage(
            format!("{file}, line {line}: {reason}"),
            "correct the line; `engram help import` describes the format",
        )),
        None => Ok((!is_empty).then_some(0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dimension_is_that_of_the_first_embedding() {
        let dimension = |text: &'static str| {
            dimension_of_first(&Source::embedded("m.jsonl", text.as_bytes()))
                .ok()
                .flatten()
        };
        assert_eq!(
            dimension("nonsense\n{\"id\":\"a\"}\n{\"id\":\"b\",\"embedding\":[1,2,3]}\n"),
            Some(3)
        );
        assert_eq!(dimension("{\"id\":\"a\"}\n"), Some(0));
        assert_eq!(dimension("nonsense\n"), None);
    }
}
