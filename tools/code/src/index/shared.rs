//! Keeps the parsed files of a named repository in the space.
//!
//! A run of another repository reads them, and so resolves references in both directions without a
//! checkout. They have the form of the local cache, and are valid for one version.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engram_client::types::Memory;
use engram_client::{BatchReport, Records};
use engram_types::derivation::{CODE_FACTS_OF, CODE_FACTS_PREFIX};
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use futures::{FutureExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};

use super::cache::{seal, unseal};
use super::source::SourceFile;
use super::tree::Tree;
use super::write::{Writer, concurrently};
use super::{IndexError, Indexer, in_parallel, jobs_of};
use crate::languages::Language;
use crate::resolve::Project;
use crate::schema::{self, label, property};

const PROPERTY: &str = "code:facts";
/// As base64, this fits the properties of a memory.
const PART_BYTES_MAX: usize = 144 << 10;
const SEALED_BYTES_MAX: u64 = 256 << 20;
const FILES_PER_JOB: u64 = 256;
const PARTS_PER_PAGE: u32 = 256;
const BATCH_BYTES: u64 = 1 << 20;

/// The property of one memory.
#[derive(Debug, Serialize, Deserialize)]
struct Part {
    path: String,
    /// Of the whole file's facts.
    digest: String,
    number: usize,
    count: usize,
    data: String,
}

/// The digest and the number of parts of the files that the space has, by path.
pub(super) type Shared = HashMap<String, (String, usize)>;

fn id(path: &str, number: usize) -> String {
    format!("{CODE_FACTS_PREFIX}{}:{number}", schema::file_id(path))
}

impl Part {
    fn of(memory: &Memory) -> Option<Self> {
        serde_json::from_value(memory.json_properties().remove(PROPERTY)?).ok()
    }

    fn to_memory(&self) -> Memory {
        let mut memory = Memory {
            id: id(&self.path, self.number),
            labels: vec![label::FACTS.to_owned()],
            ..Memory::default()
        };
        memory.set_property(PROPERTY, serde_json::json!(self));
        // A purge of the file, or of one of its symbols, takes this one too.
        memory.set_property(
            CODE_FACTS_OF,
            serde_json::json!(schema::file_id(&self.path)),
        );
        memory.set_property(property::PATH, serde_json::json!(self.path));
        memory
    }
}

/// The parts of a file. `None` if their digest is the `known` one.
fn encode(path: &str, file: &SourceFile, known: Option<&String>) -> io::Result<Option<Vec<Part>>> {
    let mut portable = SourceFile {
        stamp: None,
        keys: Vec::new(),
        ..file.clone()
    };
    // Resolution needs no documentation, so the space gets no second copy of it.
    let facts = Arc::make_mut(&mut portable.facts);
    facts.doc.clear();
    facts.symbols.iter_mut().for_each(|it| it.doc.clear());
    let sealed = seal(&portable)?;
    let digest = blake3::hash(&sealed).to_hex().to_string();
    if known == Some(&digest) {
        return Ok(None);
    }
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&sealed)?;
    let packed = encoder.finish()?;
    let chunks = packed.chunks(PART_BYTES_MAX);
    let count = chunks.len();
    let part = |(number, data): (usize, &[u8])| Part {
        path: path.to_owned(),
        digest: digest.clone(),
        number,
        count,
        data: STANDARD.encode(data),
    };
    Ok(Some(chunks.enumerate().map(part).collect()))
}

/// `None` if the parts are incomplete, or of another version.
fn decode(mut parts: Vec<Part>) -> Option<SourceFile> {
    parts.sort_by_key(|it| it.number);
    let (mut packed, mut sealed) = (Vec::new(), Vec::new());
    for part in parts.get(..parts.first()?.count)? {
        STANDARD.decode_vec(&part.data, &mut packed).ok()?;
    }
    let mut decoder = DeflateDecoder::new(&packed[..]).take(SEALED_BYTES_MAX);
    decoder.read_to_end(&mut sealed).ok()?;
    unseal(&sealed)
}

fn summary(parts: &[Part]) -> (String, usize) {
    let is_whole = |first: &&Part| {
        parts.len() == first.count && parts.iter().all(|it| it.digest == first.digest)
    };
    let digest = parts.first().filter(is_whole).map(|it| it.digest.clone());
    (
        digest.unwrap_or_default(),
        parts.iter().map(|it| it.number + 1).max().unwrap_or(0),
    )
}

impl Indexer {
    /// Gives the tree the files of the other repositories. Returns what the space has of this one.
    pub(super) async fn read_shared(&mut self, writer: &Writer) -> Result<Shared, IndexError> {
        let filter = format!("label = \"{}\"", label::FACTS);
        let mut files = BTreeMap::<String, Vec<Part>>::new();
        let mut pages = writer.space.list_pages(filter, PARTS_PER_PAGE);
        while let Some(page) = pages.next().await? {
            for part in page.iter().filter_map(Part::of) {
                files.entry(part.path.clone()).or_default().push(part);
            }
        }
        let is_foreign =
            |(path, _): &(String, _)| self.tree.mount.is_foreign(path, &writer.state.before);
        let (foreign, own): (Vec<_>, Vec<_>) = files.into_iter().partition(is_foreign);
        let decode_all = |files: Vec<(String, Vec<Part>)>| {
            Vec::from_iter(
                files
                    .into_iter()
                    .filter_map(|(path, parts)| Some((path, decode(parts)?))),
            )
        };
        let decoded = in_parallel(
            &self.seams,
            jobs_of(foreign, FILES_PER_JOB, |_| 1),
            decode_all,
        );
        let (decoded, mut tree) = (decoded.concat().await, std::mem::take(&mut self.tree));
        let replace = move || {
            Arc::make_mut(&mut tree).replace_others(decoded);
            tree
        };
        self.tree = self.seams.blocking(replace).await;
        Ok(own
            .into_iter()
            .map(|(path, parts)| (path, summary(&parts)))
            .collect())
    }

    /// Brings the space's facts up to date: all if `known` lists them, or else those of `changed`.
    pub(super) async fn write_shared(
        &self,
        writer: &Writer,
        known: Option<Shared>,
        changed: BTreeSet<String>,
    ) -> Result<(), IndexError> {
        let (paths, known) = match known {
            Some(known) => {
                let own = self.tree.own_files().map(|(path, _)| path);
                (own.chain(known.keys()).cloned().collect(), known)
            }
            None => {
                let first = writer
                    .get(&Vec::from_iter(changed.iter().map(|it| id(it, 0))))
                    .await?;
                let parts = first.iter().filter_map(Part::of);
                (
                    changed,
                    parts.map(|it| (it.path, (it.digest, it.count))).collect(),
                )
            }
        };
        let tree = Arc::clone(&self.tree);
        let plan = move |paths: Vec<String>| tree.plan_shared(&paths, &known);
        let mut plans = in_parallel(&self.seams, jobs_of(paths, FILES_PER_JOB, |_| 1), plan);
        while let Some(plan) = plans.next().await {
            let (parts, surplus) =
                plan.map_err(|error| IndexError::Repository(error.to_string()))?;
            if !parts.is_empty() || !surplus.is_empty() {
                writer.state.begin().await?;
            }
            let records = |parts: Vec<Part>| {
                Ok(Records::Memories(
                    parts.iter().map(Part::to_memory).collect(),
                ))
            };
            let source = jobs_of(parts, BATCH_BYTES, |it| it.data.len() as u64);
            let source = futures::stream::iter(source).map(records);
            let mut rejected = Vec::new();
            let accept = |report: BatchReport| {
                rejected.extend(report.rejected);
                Ok(())
            };
            let mut importer = writer.space.importer();
            importer.load(source, accept, IndexError::from).await?;
            if let Some(reject) = rejected.first() {
                return Err(IndexError::Repository(format!(
                    "the space refused the facts of a file: {}",
                    reject.reason
                )));
            }
            let forget = |id| {
                async move {
                    writer.space.forget(id).await?;
                    Ok(())
                }
                .boxed()
            };
            concurrently(surplus.iter().map(String::as_str).map(forget).collect()).await?;
        }
        Ok(())
    }
}

impl Tree {
    /// The parts to write, and the ids to forget.
    fn plan_shared(
        &self,
        paths: &[String],
        known: &Shared,
    ) -> io::Result<(Vec<Part>, Vec<String>)> {
        let (mut new, mut surplus) = (Vec::new(), Vec::new());
        for path in paths {
            let is_data = |it: &SourceFile| {
                Language::of_path(path) == Some(Language::Json) && it.facts.config.is_none()
            };
            let known = known.get(path);
            let parts = match self.files.get(path).filter(|it| !is_data(it)) {
                Some(file) => encode(path, file, known.map(|it| &it.0))?,
                None => Some(Vec::new()),
            };
            if let Some(parts) = parts {
                surplus.extend(
                    (parts.len()..known.map_or(0, |it| it.1)).map(|number| id(path, number)),
                );
                new.extend(parts);
            }
        }
        Ok((new, surplus))
    }

    fn replace_others(&mut self, files: Vec<(String, SourceFile)>) {
        self.files
            .retain(|path, _| self.mount.inner(path).is_some());
        self.files.extend(files);
        // Removing a file from a project takes the longer the more files share its directories.
        self.project = Project::new();
        self.project.hold_repositories();
        for (path, file) in &self.files {
            self.project.add(path, Arc::clone(&file.facts));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_have_no_documentation_and_are_found_by_their_path() {
        let text = "'secret'\ndef f():\n    'secret'\n";
        let file = SourceFile::parse("a/m.py", text, String::new()).unwrap();
        let parts = encode("a/m.py", &file, None).unwrap().unwrap();
        let memory = parts[0].to_memory();
        assert_eq!(memory.id, "engram:code-facts:a/m.py:0");
        assert_eq!(memory.json_properties()[property::PATH], "a/m.py");
        assert!(format!("{file:?}").contains("doc: \"secret"));
        assert!(!format!("{:?}", decode(parts).unwrap()).contains("secret"));
    }

    #[test]
    fn a_large_file_is_read_back_only_from_all_its_parts() {
        let function = |n: u32| format!("def f{n}(a='{}'): pass\n", blake3::hash(&n.to_le_bytes()));
        let text = String::from_iter((0..2_500).map(function));
        let file = SourceFile::parse("a/m.py", &text, String::new()).unwrap();
        let stored = || {
            let parts = encode("a/m.py", &file, None).unwrap().unwrap();
            Vec::from_iter(
                parts
                    .iter()
                    .rev()
                    .map(|it| Part::of(&it.to_memory()).unwrap()),
            )
        };
        let (digest, count) = summary(&stored());
        assert!(count > 1 && decode(stored()).unwrap().facts == file.facts);
        assert!(encode("a/m.py", &file, Some(&digest)).unwrap().is_none());
        let some = stored().split_off(1);
        assert!(summary(&some).0.is_empty() && decode(some).is_none());
    }
}
