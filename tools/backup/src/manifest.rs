//! What a backup says of itself: a header line with format version and hash, then JSON.
//!
//! ```text
//! engram-backup 1 <BLAKE3 of the rest, 64 hexadecimal digits>\n
//! { ... }
//! ```

use std::collections::BTreeMap;
use std::fmt;

use engram_seams::time::timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{BranchEntry, CHUNK_FILE_BYTES_MAX, MANIFEST_BYTES_MAX, PointEntry};

/// The word that a manifest begins with, and the format of a manifest alone.
const MAGIC: &str = "engram-backup";
pub(crate) const FORMAT: u32 = 1;
/// Longest name of a backup, in bytes.
const ID_BYTES_MAX: usize = 64;

/// The name of a backup. It is part of a file name, so it holds nothing that a path could mean.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BackupId(String);

/// The BLAKE3 of a chunk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ChunkHash(pub [u8; 32]);

/// Why a manifest cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    #[error("the manifest has no valid header")]
    Header,
    #[error("the manifest has format {found}, which this version does not support")]
    Format { found: u32 },
    #[error("the manifest is damaged: its content does not match its hash")]
    Damaged,
    #[error("the manifest is malformed at line {line}, column {column}")]
    Malformed { line: usize, column: usize },
    #[error("the manifest belongs to backup {found}")]
    OtherId { found: BackupId },
    #[error("{0}")]
    Impossible(&'static str),
}

/// One backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    pub id: BackupId,
    /// 32 hexadecimal digits.
    pub cluster: String,
    /// Of the program that wrote it.
    pub version: String,
    pub started_millis: u64,
    pub finished_millis: u64,
    pub spaces: Vec<SpaceEntry>,
}

/// A space: what it takes to create it again, and its partitions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SpaceEntry {
    pub name: String,
    pub dimension: u32,
    pub metric: String,
    pub replicas: u32,
    pub m: u32,
    pub ef_construction: u32,
    pub quantization: String,
    pub embedding_model: String,
    pub decay: Option<DecayEntry>,
    /// Of releases up to 0.4, whose spaces now all refuse it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuses_local_fallback: bool,
    /// Written only where it is so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_local_fallback: bool,
    /// Like the policy, this and `keywords` are written only for a space that has them.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub embedder: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keywords: bool,
    /// The retention as the API writes it; `None`: the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_millis: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refractory_millis: Option<u64>,
    /// Its newest state.
    pub partitions: Vec<PartitionEntry>,
    /// A program that does not know these refuses the backup, and so never deletes their chunks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, PointEntry>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub branches: Vec<BranchEntry>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DecayEntry {
    Exponential { half_life_millis: u64 },
    PowerLaw { scale_millis: u64, exponent: f64 },
}

/// A partition at one sequence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartitionEntry {
    pub partition: u64,
    /// Everything of this partition is of this sequence.
    pub sequence: u64,
    /// Changes of associations beside the log that are in it.
    pub local_changes: u64,
    pub memories: u64,
    pub edges: u64,
    /// Associations that begin at no memory, and that the backup therefore leaves out.
    pub edges_without_source: u64,
    /// In order: memories, then associations.
    pub chunks: Vec<ChunkEntry>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChunkEntry {
    pub hash: ChunkHash,
    pub bytes: u64,
    pub memories: u64,
    pub edges: u64,
}

impl BackupId {
    /// Letters, digits, `-`, `_` and `.`, not first.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_id = (1..=ID_BYTES_MAX).contains(&text.len())
            && text.bytes().all(fits)
            && !text.starts_with(['.', '-']);
        is_id.then(|| Self(text.to_owned()))
    }

    /// By the time of its start, in UTC, so that the order of names is that of time.
    #[must_use]
    pub fn of_time(wall_millis: u64) -> Self {
        Self(timestamp(wall_millis).replace(['-', ':'], ""))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for BackupId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        Self::new(&text).ok_or("not the name of a backup")
    }
}

impl From<BackupId> for String {
    fn from(id: BackupId) -> Self {
        id.0
    }
}

impl ChunkHash {
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(*blake3::hash(bytes).as_bytes())
    }

    /// From 64 hexadecimal digits, lower case: a chunk has one name.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.as_bytes();
        let lower = |digit: &u8| digit.is_ascii_digit() || (b'a'..=b'f').contains(digit);
        if digits.len() != 64 || !digits.iter().all(lower) {
            return None;
        }
        blake3::Hash::from_hex(digits)
            .ok()
            .map(|hash| Self(*hash.as_bytes()))
    }
}

impl fmt::Display for ChunkHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(blake3::Hash::from_bytes(self.0).to_hex().as_str())
    }
}

impl fmt::Debug for ChunkHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl TryFrom<String> for ChunkHash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        Self::parse(&text).ok_or("not the hash of a chunk")
    }
}

impl From<ChunkHash> for String {
    fn from(hash: ChunkHash) -> Self {
        hash.to_string()
    }
}

pub(crate) fn to_json(value: &impl Serialize) -> Vec<u8> {
    // Into memory, and nothing in it refuses to be serialised.
    serde_json::to_vec_pretty(value).unwrap_or_else(|error| panic!("a manifest as JSON: {error}"))
}

pub(crate) fn from_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ManifestError> {
    serde_json::from_slice(body).map_err(|error| ManifestError::Malformed {
        line: error.line(),
        column: error.column(),
    })
}

/// Puts the header line before a body.
pub(crate) fn framed(format: u32, body: &[u8]) -> Vec<u8> {
    let head = format!("{MAGIC} {format} {}\n", ChunkHash::of(body));
    [head.as_bytes(), body].concat()
}

/// The format of a file, and its body, which has the hash that the header names.
pub(crate) fn unframed(bytes: &[u8], format_max: u32) -> Result<(u32, &[u8]), ManifestError> {
    if bytes.len() as u64 > MANIFEST_BYTES_MAX {
        return Err(ManifestError::Impossible(
            "the manifest exceeds the size limit",
        ));
    }
    let end = bytes.iter().take(128).position(|byte| *byte == b'\n');
    let end = end.ok_or(ManifestError::Header)?;
    let (head, body) = (&bytes[..end], &bytes[end + 1..]);
    let head = std::str::from_utf8(head).map_err(|_| ManifestError::Header)?;
    let parts: Vec<&str> = head.split(' ').collect();
    let [MAGIC, format, hash] = parts[..] else {
        return Err(ManifestError::Header);
    };
    let found: u32 = format.parse().map_err(|_| ManifestError::Header)?;
    if !(FORMAT..=format_max).contains(&found) {
        return Err(ManifestError::Format { found });
    }
    let hash = ChunkHash::parse(hash).ok_or(ManifestError::Header)?;
    match hash == ChunkHash::of(body) {
        true => Ok((found, body)),
        false => Err(ManifestError::Damaged),
    }
}

impl Manifest {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        framed(FORMAT, &to_json(self))
    }

    /// Reads the first format; [`Stored`](super::Stored) reads all.
    ///
    /// # Errors
    /// See [`ManifestError`].
    pub fn decode(id: &BackupId, bytes: &[u8]) -> Result<Self, ManifestError> {
        let manifest: Self = from_json(unframed(bytes, FORMAT)?.1)?;
        manifest.check(id)?;
        Ok(manifest)
    }

    /// What a hash does not show: it can be computed over anything.
    pub(crate) fn check(&self, id: &BackupId) -> Result<(), ManifestError> {
        if self.id != *id {
            let found = self.id.clone();
            return Err(ManifestError::OtherId { found });
        }
        let mut names: Vec<&str> = self
            .spaces
            .iter()
            .map(|space| space.name.as_str())
            .collect();
        names.sort_unstable();
        if names.windows(2).any(|two| two[0] == two[1]) {
            return Err(ManifestError::Impossible(
                "the manifest lists a space twice",
            ));
        }
        // A record takes at least one byte. With these bounds no total can overflow.
        let is_possible = |chunk: &ChunkEntry| {
            chunk.bytes <= CHUNK_FILE_BYTES_MAX
                && chunk.memories.saturating_add(chunk.edges) <= CHUNK_FILE_BYTES_MAX
        };
        if !self.chunks().all(is_possible) {
            return Err(ManifestError::Impossible(
                "the manifest lists a chunk that exceeds the size limit",
            ));
        }
        for partition in self.spaces.iter().flat_map(SpaceEntry::states).flatten() {
            let total = |count: fn(&ChunkEntry) -> u64| {
                partition
                    .chunks
                    .iter()
                    .try_fold(0_u64, |sum, chunk| sum.checked_add(count(chunk)))
            };
            let adds_up = total(|chunk| chunk.memories) == Some(partition.memories)
                && total(|chunk| chunk.edges) == Some(partition.edges)
                && total(|chunk| chunk.bytes).is_some();
            if !adds_up {
                return Err(ManifestError::Impossible(
                    "the counts in the manifest do not add up",
                ));
            }
        }
        self.spaces.iter().try_for_each(SpaceEntry::check_history)
    }

    #[must_use]
    pub fn space(&self, name: &str) -> Option<&SpaceEntry> {
        self.spaces.iter().find(|space| space.name == name)
    }

    /// Every chunk of every state of every space; one may come more than once.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkEntry> {
        self.spaces.iter().flat_map(SpaceEntry::all_chunks)
    }
}

impl SpaceEntry {
    /// The chunks of its newest state.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkEntry> {
        self.partitions
            .iter()
            .flat_map(|partition| &partition.chunks)
    }

    #[must_use]
    pub fn memories(&self) -> u64 {
        self.partitions.iter().map(|part| part.memories).sum()
    }

    #[must_use]
    pub fn edges(&self) -> u64 {
        self.partitions.iter().map(|part| part.edges).sum()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn manifest(id: &str) -> Manifest {
        let chunk = |name: &str, memories, edges| ChunkEntry {
            hash: ChunkHash::of(name.as_bytes()),
            bytes: name.len() as u64,
            memories,
            edges,
        };
        Manifest {
            id: BackupId::new(id).expect("an id"),
            cluster: "0".repeat(32),
            version: "0.1.0".into(),
            started_millis: 1,
            finished_millis: 2,
            spaces: vec![SpaceEntry {
                name: "words".into(),
                dimension: 4,
                metric: "cosine".into(),
                replicas: 3,
                m: 16,
                ef_construction: 200,
                quantization: "none".into(),
                embedding_model: String::new(),
                decay: Some(DecayEntry::Exponential {
                    half_life_millis: 5,
                }),
                refuses_local_fallback: false,
                allows_local_fallback: false,
                embedder: String::new(),
                keywords: false,
                history_millis: None,
                refractory_millis: None,
                tags: BTreeMap::new(),
                branches: Vec::new(),
                partitions: vec![PartitionEntry {
                    partition: 1,
                    sequence: 9,
                    local_changes: 0,
                    memories: 3,
                    edges: 2,
                    edges_without_source: 0,
                    chunks: vec![chunk("one", 3, 0), chunk("two", 0, 2)],
                }],
            }],
        }
    }

    fn sealed(body: &[u8]) -> Vec<u8> {
        let mut bytes = format!("{MAGIC} {FORMAT} {}\n", ChunkHash::of(body)).into_bytes();
        bytes.extend(body);
        bytes
    }

    #[test]
    fn names_say_when_and_mean_no_path() {
        let names = [0, 951_782_399_999, 951_782_400_000, 1_795_734_901_000]
            .map(|millis| BackupId::of_time(millis).to_string());
        let expected = [
            "19700101T000000Z",
            "20000228T235959Z",
            "20000229T000000Z",
            "20261126T231501Z",
        ];
        assert_eq!(names, expected);
        assert!(names.iter().all(|name| BackupId::new(name).is_some()));
        let long = "a".repeat(65);
        for bad in [
            "", ".", "..", "../a", "a/b", "a\\b", "/a", "a\0", "%2e%2e", ".a", "-a", "a b", &long,
        ] {
            assert_eq!(BackupId::new(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_hash_has_one_name() {
        let hash = ChunkHash::of(b"x");
        assert_eq!(ChunkHash::parse(&hash.to_string()), Some(hash));
        assert_eq!(ChunkHash::parse(&hash.to_string().to_uppercase()), None);
        assert_eq!(ChunkHash::parse("../../etc/passwd"), None);
    }

    #[test]
    fn a_manifest_reads_back_and_damage_shows() {
        let written = manifest("a");
        let bytes = written.encode();
        assert_eq!(Manifest::decode(&written.id, &bytes), Ok(written.clone()));
        for place in 0..bytes.len() {
            let mut bent = bytes.clone();
            bent[place] ^= 1;
            assert!(Manifest::decode(&written.id, &bent).is_err(), "{place}");
            assert!(Manifest::decode(&written.id, &bytes[..place]).is_err());
        }
        let other = BackupId::new("b").expect("an id");
        let found = Manifest::decode(&other, &bytes);
        assert!(matches!(found, Err(ManifestError::OtherId { .. })));
        let newer = String::from_utf8(bytes).expect("text");
        let newer = newer.replacen("engram-backup 1", "engram-backup 2", 1);
        let found = Manifest::decode(&written.id, newer.as_bytes());
        assert_eq!(found, Err(ManifestError::Format { found: 2 }));
    }

    #[test]
    fn the_policy_of_falling_back_is_kept_and_not_written_where_it_is_the_usual_one() {
        let usual = manifest("a");
        let bytes = usual.encode();
        let text = String::from_utf8(bytes).expect("text");
        assert!(!text.contains("local_fallback"), "as it was always written");
        let mut allowing = usual;
        allowing.spaces[0].allows_local_fallback = true;
        let read = Manifest::decode(&allowing.id, &allowing.encode());
        assert_eq!(read, Ok(allowing));
    }

    #[test]
    fn text_settings_are_kept_and_written_only_where_a_space_has_them() {
        let mut manifest = manifest("a");
        let text = String::from_utf8(manifest.encode()).expect("text");
        assert!(!text.contains("embedder") && !text.contains("keywords"));
        let space = &mut manifest.spaces[0];
        (space.embedder, space.keywords) = ("builtin".into(), true);
        let read = Manifest::decode(&manifest.id, &manifest.encode());
        assert_eq!(read, Ok(manifest));
    }

    #[test]
    fn history_is_written_only_where_a_space_has_it_and_must_be_whole() {
        let mut manifest = manifest("a");
        let text = String::from_utf8(manifest.encode()).expect("text");
        assert!(
            !["history", "tags", "branches"]
                .iter()
                .any(|key| text.contains(key))
        );
        let mut fork = PointEntry::new(7);
        fork.partitions = manifest.spaces[0].partitions.clone();
        let mut branch = BranchEntry::new("idea".into(), None, fork.clone());
        branch.partitions = fork.partitions;
        branch.partitions[0].chunks[0].hash = ChunkHash::of(b"own");
        manifest.spaces[0].branches.push(branch);
        let read = Manifest::decode(&manifest.id, &manifest.encode());
        assert_eq!(read.as_ref(), Ok(&manifest));
        assert_eq!(manifest.chunks().count(), 3, "shared chunks come once");
        let damages: [fn(&mut BranchEntry); 4] = [
            |branch| branch.parent = Some("idea".into()),
            |branch| branch.name = "idea:v1".into(),
            |branch| branch.partitions.clear(),
            |branch| branch.fork.partitions[0].edges += 1,
        ];
        for damage in damages {
            let mut damaged = manifest.clone();
            damage(&mut damaged.spaces[0].branches[0]);
            let read = Manifest::decode(&damaged.id, &damaged.encode());
            assert!(
                matches!(read, Err(ManifestError::Impossible(_))),
                "{read:?}"
            );
        }
    }

    #[test]
    fn a_right_hash_over_wrong_content_does_not_help() {
        let id = BackupId::new("a").expect("an id");
        let with = |from: &str, to: &str| {
            let body = serde_json::to_string(&manifest("a")).expect("JSON");
            assert!(body.contains(from), "{body}");
            Manifest::decode(&id, &sealed(body.replacen(from, to, 1).as_bytes()))
        };
        let hash = ChunkHash::of(b"one").to_string();
        assert!(with(&hash, "../../../../../../../../etc/passwd").is_err());
        assert!(with(&hash, &"0".repeat(63)).is_err());
        assert!(with("\"memories\":3", "\"memories\":4").is_err());
        assert!(with("\"memories\":3", "\"memories\":18446744073709551615").is_err());
        assert!(with("\"id\":\"a\"", "\"id\":\"../a\"").is_err());
        assert!(with("\"version\"", "\"surprise\":1,\"version\"").is_err());
    }

    #[test]
    fn impossible_sizes_are_refused() {
        for (bytes, memories) in [(CHUNK_FILE_BYTES_MAX + 1, 1), (1, u64::MAX)] {
            let mut manifest = manifest("a");
            let partition = &mut manifest.spaces[0].partitions[0];
            partition.chunks = vec![ChunkEntry {
                hash: ChunkHash::of(b""),
                bytes,
                memories,
                edges: 0,
            }];
            (partition.memories, partition.edges) = (memories, 0);
            let decoded = Manifest::decode(&manifest.id, &manifest.encode());
            assert!(matches!(decoded, Err(ManifestError::Impossible(_))));
        }
    }
}
