//! The first reading of the inputs, which finds what is wrong with them before anything is stored.

use std::collections::BTreeMap;

use engram_client::types as v1;
use engram_import_export::Error;
use engram_types::limits::MEMORY_ID_BYTES_MAX;
use engram_types::text::document;

use super::input::{Input, Problem, place, unreadable};
use super::summary::Summary;

/// Where a record was first seen.
struct Seen {
    input: usize,
    line: Option<u64>,
    digest: [u8; 16],
}

#[derive(Default)]
pub(super) struct Checked {
    records: BTreeMap<String, Seen>,
    /// For each input, whether it is to be added.
    pub is_usable: Vec<bool>,
    pub documents: u64,
}

impl Checked {
    /// A file that was found in a directory is skipped if it cannot be used; a named one is an error.
    pub fn of(inputs: &mut [Input], summary: &mut Summary) -> Result<Self, Error> {
        let mut checked = Self::default();
        for position in 0..inputs.len() {
            let result = checked.check(inputs, position);
            let input = &inputs[position];
            checked.is_usable.push(result.is_ok());
            match result {
                Ok(documents) => checked.documents += documents,
                Err(problem) if input.directory.is_none() => {
                    return Err(unreadable(&input.path, &problem));
                }
                Err(problem) => {
                    checked.records.retain(|_, seen| seen.input != position);
                    summary.skip(&input.path, &problem);
                }
            }
        }
        Ok(checked)
    }

    /// The id of each record, with the position of its input.
    pub fn records(&self) -> impl Iterator<Item = (&str, usize)> {
        self.records
            .iter()
            .map(|(id, seen)| (id.as_str(), seen.input))
    }

    /// Returns the number of documents.
    fn check(&mut self, inputs: &mut [Input], position: usize) -> Result<u64, Problem> {
        let (earlier, rest) = inputs.split_at_mut(position);
        let input = &mut rest[0];
        if input.directory.is_some() && !input.is_records() {
            return Ok(1);
        }
        let (path, is_pipe) = (input.path.clone(), input.pipe.is_some());
        let (mut documents, mut count) = (input.documents(false)?, 0);
        while let Some((document, line)) = documents.next()? {
            count += u64::from(!is_blank(&document));
            if document.id.is_empty() {
                continue;
            }
            // Every id is kept until the end.
            if document.id.len() > MEMORY_ID_BYTES_MAX {
                let reason = format!("the id is longer than {MEMORY_ID_BYTES_MAX} bytes");
                return Err(Problem::new(line, reason));
            }
            let digest = digest(&document);
            let seen = Seen {
                input: position,
                line,
                digest,
            };
            let seen = self.records.entry(document.id.clone()).or_insert(seen);
            if seen.digest != digest {
                let first = earlier.get(seen.input).map_or(&path, |input| &input.path);
                let (id, first) = (document.id, place(first, seen.line));
                let reason = format!("another document has the id {id:?}, in {first}");
                return Err(Problem::new(line, reason));
            }
        }
        // An empty pipe is often a failed command before it.
        match count {
            0 if is_pipe => Err(Problem::new(None, "it has no text")),
            _ => Ok(count),
        }
    }
}

pub(super) fn is_blank(document: &v1::Document) -> bool {
    document::is_blank(&document.text) && document::is_blank(&document.title)
}

/// Equal for documents with the same content, labels and properties.
pub(super) fn digest(document: &v1::Document) -> [u8; 16] {
    let properties = document
        .properties
        .iter()
        .map(|(key, value)| (key, value.to_json()));
    let triples = document
        .triples
        .iter()
        .map(|it| [&it.subject, &it.predicate, &it.object]);
    let fields = serde_json::json!([
        document.title,
        document.labels,
        BTreeMap::from_iter(properties),
        document.entities,
        Vec::from_iter(triples),
    ]);
    let (mut hasher, mut digest) = (blake3::Hasher::new(), [0; 16]);
    hasher.update(fields.to_string().as_bytes());
    hasher.update(document.text.as_bytes());
    hasher.finalize_xof().fill(&mut digest);
    digest
}
