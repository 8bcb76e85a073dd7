//! The changes that a following backup appends to a repository, in numbered files (ADR 0072).
//!
//! ```text
//! changes/NUMBER   engram-backup 1 HASH \n header \n sections, as one age file if the header says so
//! section          line tag (32 bytes), two lengths (u32, little-endian), written records, removed keys
//! ```
//!
//! The header is never encrypted, so that a follower can resume and prune without a secret key. It names spaces by tags.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::manifest::{FORMAT, framed, from_json, unframed};
use super::{
    BackupId, ChunkHash, Identities, ManifestError, OpenError, Recipients, Repository,
    RepositoryError,
};

/// Largest file of a segment, in bytes.
pub(crate) const SEGMENT_BYTES_MAX: u64 = 64 << 20;
pub(crate) const SEGMENTS: &str = "changes";
const TAG_CONTEXT: &str = "Engram backups, segments: the tag of a name";

pub(crate) fn file_name(number: u64) -> String {
    format!("{number:020}")
}

/// The numbers that file names stand for, in order.
pub(crate) fn numbers<'a>(names: impl Iterator<Item = &'a str>) -> Vec<u64> {
    let numbers = names.filter_map(|name| name.parse().ok().filter(|it| file_name(*it) == name));
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_unstable();
    numbers
}

/// How errors and `restore --id` name a segment.
#[must_use]
pub fn segment_id(number: u64) -> BackupId {
    BackupId::new(&format!("moment-{number}"))
        .unwrap_or_else(|| unreachable!("it is short and plain"))
}

#[must_use]
pub fn segment_number(id: &BackupId) -> Option<u64> {
    id.as_str().strip_prefix("moment-")?.parse().ok()
}

/// Hides a name from whoever does not know the cluster's random id.
#[must_use]
pub fn line_tag(cluster: &str, name: &str) -> ChunkHash {
    ChunkHash(blake3::derive_key(
        TAG_CONTEXT,
        format!("{cluster}\n{name}").as_bytes(),
    ))
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    pub number: u64,
    /// Later than every change in it, and never earlier than that of the segment before.
    pub written_millis: u64,
    pub is_encrypted: bool,
    /// In the last segment of a round.
    pub moment: Option<Moment>,
}

/// A state that can be restored: a full backup, and the segments that bring each of its spaces and branches further.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Moment {
    /// The tag of the empty name.
    pub cluster: ChunkHash,
    pub base: BackupId,
    pub lines: BTreeMap<ChunkHash, LineState>,
    /// It has a line for each space and branch that existed at this time.
    pub listed_millis: u64,
    /// The follower has read the cluster without a pause since this time. Release 0.4 did not write it.
    #[serde(default)]
    pub since_millis: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LineState {
    /// From where its changes are read next. `None` if they cannot be, so that it needs a full backup.
    pub cursor: Option<String>,
    /// Its records in these segments apply to the base. Those of later ones belong to an unfinished round.
    pub segments: std::ops::Range<u64>,
    /// The state has every write that was acknowledged before this time.
    pub millis: u64,
}

/// One page of the changes of a space or branch.
pub struct Section<'a> {
    pub line: ChunkHash,
    pub written: &'a [u8],
    pub removed: &'a [u8],
}

impl<'a> Section<'a> {
    pub fn append_to(&self, sections: &mut Vec<u8>) {
        sections.extend(self.line.0);
        sections.extend((self.written.len() as u32).to_le_bytes());
        sections.extend((self.removed.len() as u32).to_le_bytes());
        sections.extend_from_slice(self.written);
        sections.extend_from_slice(self.removed);
    }

    /// Takes the first section off `sections`. `None` if it is cut short.
    pub(crate) fn take_from(sections: &mut &'a [u8]) -> Option<Self> {
        let (line, rest) = sections.split_first_chunk()?;
        let (written_bytes, rest) = rest.split_first_chunk()?;
        let (removed_bytes, rest) = rest.split_first_chunk()?;
        let (written, rest) = rest.split_at_checked(u32::from_le_bytes(*written_bytes) as usize)?;
        let (removed, rest) = rest.split_at_checked(u32::from_le_bytes(*removed_bytes) as usize)?;
        *sections = rest;
        let line = ChunkHash(*line);
        Some(Self {
            line,
            written,
            removed,
        })
    }
}

pub struct Segment {
    pub header: Header,
    body: Vec<u8>,
}

impl Segment {
    pub fn write(
        repository: &dyn Repository,
        (header, sections): (&Header, &[u8]),
        recipients: &Recipients,
    ) -> Result<(), RepositoryError> {
        let path = segment_id(header.number).as_str().into();
        let encode = || {
            let mut body = serde_json::to_vec(header)?;
            body.push(b'\n');
            match header.is_encrypted {
                true => body.extend(recipients.encrypt(sections)?),
                false => body.extend_from_slice(sections),
            }
            Ok(framed(FORMAT, &body))
        };
        match encode() {
            Err(source) => Err(RepositoryError::Io { path, source }),
            Ok(file) if file.len() as u64 > SEGMENT_BYTES_MAX => {
                let (bytes, max) = (file.len() as u64, SEGMENT_BYTES_MAX);
                Err(RepositoryError::TooLarge { path, bytes, max })
            }
            Ok(file) => repository.put_segment(header.number, &file),
        }
    }

    /// Checks it against its hash.
    pub fn read(repository: &dyn Repository, number: u64) -> Result<Self, RepositoryError> {
        let file = repository.segment(number)?;
        let decode = || {
            let (_, body) = unframed(&file, FORMAT)?;
            let end = body.iter().position(|byte| *byte == b'\n');
            let end = end.ok_or(ManifestError::Header)?;
            let (header, body) = (from_json::<Header>(&body[..end])?, body[end + 1..].to_vec());
            match header.number == number {
                true => Ok(Self { header, body }),
                false => Err(ManifestError::OtherId {
                    found: segment_id(header.number),
                }),
            }
        };
        let id = segment_id(number);
        decode().map_err(|why| RepositoryError::Manifest { id, why })
    }

    pub(crate) fn into_sections(self, identities: &Identities) -> Result<Vec<u8>, OpenError> {
        let id = segment_id(self.header.number);
        match self.header.is_encrypted {
            false => Ok(self.body),
            true if identities.is_empty() => Err(OpenError::NoIdentity(id)),
            true => (identities.decrypt(&self.body)).map_err(|_| OpenError::WrongIdentity(id)),
        }
    }

    /// The header of the last moment that was written by this time. `numbers` are those of all segments.
    pub fn last_moment(
        repository: &dyn Repository,
        numbers: &[u64],
        millis: u64,
    ) -> Result<Option<Header>, RepositoryError> {
        let header = |at: usize| Self::read(repository, numbers[at]).map(|it| it.header);
        let (mut low, mut high) = (
            if millis == u64::MAX { numbers.len() } else { 0 },
            numbers.len(),
        );
        while low < high {
            let middle = low.midpoint(high);
            match header(middle)?.written_millis <= millis {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        let mut earlier = (0..low).rev().map(header);
        (earlier.find(|it| !it.as_ref().is_ok_and(|it| it.moment.is_none()))).transpose()
    }
}
