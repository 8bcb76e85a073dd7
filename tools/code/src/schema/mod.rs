//! How a source tree is stored in a space: ids, labels, properties and relations.
//!
//! The indexer writes this layout and the queries read it. docs/guides/code.md describes it for
//! users.

mod language;
pub(crate) mod named;
mod symbol_kind;

use std::collections::BTreeMap;
use std::path::Path;

#[cfg(not(target_family = "wasm"))]
use engram_client::{Error, SpaceClient};
use engram_proto::v1::{Edge, Memory, Value};
use serde::{Deserialize, Serialize};

pub use language::Language;
pub use symbol_kind::SymbolKind;

/// The longest id of a memory, in bytes.
pub const ID_BYTES_MAX: usize = 512;
/// The longest id of a file. It leaves room for the names of its symbols.
const FILE_ID_BYTES_MAX: usize = 400;
const BRANCH_NAME_BYTES_MAX: usize = 64;
const HASH_DIGITS: usize = 16;
/// Paths of each list of the [`IndexState`].
const SAMPLE_PATHS_MAX: usize = 5;

/// The property `source` of every derived association. Any other association is authored.
pub const SOURCE: &str = "engram-code";

/// The file, in the indexed directory, that holds authored labels and links.
pub const AUTHORED_FILE: &str = ".engram-authored";

/// Labels. Each derived memory has exactly one of them.
pub mod label {
    /// A source file.
    pub const FILE: &str = "code:file";
    /// A Markdown file.
    pub const DOCUMENT: &str = "code:document";
    pub const SYMBOL: &str = "code:symbol";
    /// A file or symbol that no longer exists, kept for what a person added to it. It has no
    /// content and no derived association.
    pub const REMOVED: &str = "code:removed";
    /// The [`IndexState`](super::IndexState).
    pub const INDEX: &str = "code:index";
    /// What the other repositories of a space need to know of one.
    pub const FACTS: &str = "code:facts";

    /// The labels of what exists in the tree.
    pub const LIVE: [&str; 3] = [FILE, DOCUMENT, SYMBOL];
    /// A filter for [`LIVE`].
    pub const LIVE_FILTER: &str = r#"label in ("code:file", "code:document", "code:symbol")"#;
}

/// The derived properties of a memory. A list or a flag is absent when it is empty or false.
pub mod property {
    /// `login`; of a file, `auth.ts`.
    pub const NAME: &str = "name";
    /// Symbols only: `AuthService.login`.
    pub const QUALIFIED: &str = "qualified";
    /// `file`, `document`, or a [`SymbolKind::name`](crate::languages::SymbolKind::name).
    pub const KIND: &str = "kind";
    /// Relative to the indexed directory, separated by `/`.
    pub const PATH: &str = "path";
    /// A [`Language::name`](crate::languages::Language::name).
    pub const LANGUAGE: &str = "language";
    /// Counted from 1.
    pub const START_LINE: &str = "start_line";
    /// Inclusive.
    pub const END_LINE: &str = "end_line";
    /// Symbols only. A long one is cut.
    pub const SIGNATURE: &str = "signature";
    /// Symbols only: the hash of the whole signature.
    pub const SIGNATURE_HASH: &str = "signature_hash";
    /// The hash of the definition's own text, without that of the symbols inside it. Moving a
    /// definition does not change it.
    pub const BODY_HASH: &str = "body_hash";
    /// Files only: the hash of the whole text.
    pub const FILE_HASH: &str = "file_hash";
    /// The sorted last names of the calls that may reach the project but have no known target.
    /// `property.unresolved has "login"` finds the possible callers of a `login`.
    pub const UNRESOLVED: &str = "unresolved";
    /// The sorted last names of the calls to builtins and to code outside the project.
    pub const EXTERNAL: &str = "external";
    /// Flag: the content is only the beginning of the text.
    pub const CLIPPED: &str = "clipped";
    /// Flag, files only: syntax errors or a limit may have hidden symbols and references.
    pub const PARTIAL: &str = "partial";
    /// Documents only.
    pub const TITLE: &str = "title";
    /// Documents only: a list, from the front matter.
    pub const TAGS: &str = "tags";

    /// The only derived property of a removed memory: its former `path`, `qualified` and `hash`.
    pub const REMOVED: &str = "removed";

    /// The properties that change when a definition only moves.
    pub const LINES: [&str; 2] = [START_LINE, END_LINE];

    /// As [`UNRESOLVED`], for imports and for the uses that are not calls.
    pub const UNRESOLVED_USES: &str = "code:unresolved_uses";
    /// Where the names of [`UNRESOLVED`] are called, as lines counted from 0 at `start_line`: `0,3 5`
    /// for two names. A long one lacks the last names.
    pub const CALL_LINES: &str = "code:call_lines";
    /// As [`CALL_LINES`], for [`UNRESOLVED_USES`].
    pub const USE_LINES: &str = "code:use_lines";
    /// Symbols only: a list of [`mark`](super::mark)s.
    pub const MARKS: &str = "code:marks";
    /// Functions and methods only: a fingerprint of the text, by which copies are found.
    pub const SHAPE: &str = "code:shape";
    /// With [`CLIPPED`]: the words that only the rest of the text has, separated by spaces.
    pub const MORE_WORDS: &str = "code:more_words";
    /// A list of those of them that end a string, as a name does that is looked up at run time.
    pub const QUOTED: &str = "code:quoted";

    /// What the [`AUTHORED_FILE`](super::AUTHORED_FILE) said of this memory when it was last read or
    /// written. It counts as authored, and so follows a rename.
    pub const FILED: &str = "code:authored";

    /// The derived properties whose names have a prefix, so that they take no name that a person uses.
    pub const PREFIXED: &[&str] = &[
        UNRESOLVED_USES,
        CALL_LINES,
        USE_LINES,
        MARKS,
        SHAPE,
        MORE_WORDS,
        QUOTED,
    ];

    /// The names of all derived properties. Any other property is authored.
    pub fn derived() -> impl Iterator<Item = &'static str> {
        DERIVED.into_iter().chain(PREFIXED.iter().copied())
    }

    pub fn is_derived(key: &str) -> bool {
        DERIVED.contains(&key) || PREFIXED.contains(&key)
    }

    /// The derived properties besides [`PREFIXED`].
    pub const DERIVED: [&str; 18] = [
        REMOVED,
        NAME,
        QUALIFIED,
        KIND,
        PATH,
        LANGUAGE,
        START_LINE,
        END_LINE,
        SIGNATURE,
        SIGNATURE_HASH,
        BODY_HASH,
        FILE_HASH,
        UNRESOLVED,
        EXTERNAL,
        CLIPPED,
        PARTIAL,
        TITLE,
        TAGS,
    ];
}

/// Signs that a symbol is used although no code names it.
pub mod mark {
    /// It has a decorator or an attribute that may register it somewhere.
    pub const DECORATED: &str = "decorated";
    /// An attribute makes it a test or a benchmark.
    pub const TEST: &str = "test";
    /// A class with a base, or a Rust item of a trait, that is not in the tree.
    pub const OUTSIDE_BASE: &str = "outside_base";
}

/// Relations. An association's weight is its confidence.
pub mod relation {
    /// From a file to each symbol that has no parent.
    pub const DEFINES: &str = "DEFINES";
    /// From a symbol to its members.
    pub const CONTAINS: &str = "CONTAINS";
    /// From a file or symbol to a file or symbol.
    pub const IMPORTS: &str = "IMPORTS";
    pub const CALLS: &str = "CALLS";
    /// From a type to its base or interface, and from a method to the one that it overrides.
    pub const IMPLEMENTS: &str = "IMPLEMENTS";
    /// From a document to what it links to.
    pub const DESCRIBES: &str = "DESCRIBES";
    /// From a file or symbol to a function, type or constant that it names without calling it.
    pub const REFERENCES: &str = "REFERENCES";

    /// Those by which code depends on other code.
    pub const USES: &[&str] = &[CALLS, REFERENCES, IMPORTS, IMPLEMENTS];
}

/// The derived properties of an association. `DEFINES` and `CONTAINS` have only `source`.
pub mod edge_property {
    pub const SOURCE: &str = "source";
    /// The line of the first of the most certain references, counted from 0 at the `start_line` of
    /// the association's source. Moving a symbol therefore changes none of its associations.
    /// [`edge_line`](super::edge_line) gives the line in the file.
    pub const LINE_OFFSET: &str = "line_offset";
    /// A [`How::name`](crate::resolve::How::name).
    pub const HOW: &str = "how";

    /// Any other property is authored.
    pub const DERIVED: [&str; 3] = [SOURCE, LINE_OFFSET, HOW];
}

/// The id of a file: its path. A path that is too long, or that has a `:` and could so be taken
/// for a symbol, is cut and ends in `~` and a hash.
pub fn file_id(path: &str) -> String {
    match path.len() <= FILE_ID_BYTES_MAX && !path.contains(':') {
        true => path.to_owned(),
        false => shortened(&path.replace(':', "_"), '~', path, FILE_ID_BYTES_MAX),
    }
}

/// The id of a symbol: `src/auth.ts:AuthService.login`. One that is too long is cut and ends in
/// `~` and a hash.
pub fn symbol_id(path: &str, qualified: &str) -> String {
    let id = [file_id(path).as_str(), ":", qualified].concat();
    match id.len() <= ID_BYTES_MAX {
        true => id,
        false => shortened(&id, '~', &id, ID_BYTES_MAX),
    }
}

/// The id of the file that a file's or symbol's id belongs to.
pub fn file_id_of(id: &str) -> &str {
    id.split_once(':').map_or(id, |(file, _)| file)
}

fn shortened(readable: &str, separator: char, unique: &str, bytes_max: usize) -> String {
    let kept = readable.floor_char_boundary(bytes_max - HASH_DIGITS - 1);
    format!("{}{separator}{}", &readable[..kept], hash_text(unique))
}

/// The form of all hashes in properties: 16 hexadecimal digits of BLAKE3.
pub fn hash_text(text: &str) -> String {
    let hash = blake3::hash(text.as_bytes());
    let digit = |at: usize| (hash.as_bytes()[at / 2] >> (4 - at % 2 * 4)) & 0xf;
    String::from_iter(
        (0..HASH_DIGITS).map(|at| char::from(b"0123456789abcdef"[usize::from(digit(at))])),
    )
}

/// All that could be a name, also in strings and comments.
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    parts.filter(|part| part.starts_with(|first: char| !first.is_ascii_digit()))
}

/// The name of the Engram branch of a git branch: the same, if Engram allows it. Otherwise other
/// characters become `-`, and a hash is appended.
pub fn branch_name(git_branch: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);
    if (1..=BRANCH_NAME_BYTES_MAX).contains(&git_branch.len()) && git_branch.chars().all(is_allowed)
    {
        return git_branch.to_owned();
    }
    let readable = git_branch.replace(|c| !is_allowed(c), "-");
    shortened(&readable, '-', git_branch, BRANCH_NAME_BYTES_MAX)
}

/// The name of the Engram branch of the worktree with this git directory, while its `HEAD` is detached.
pub fn detached_branch_name(git_dir: &Path) -> String {
    let hash = seahash::hash(git_dir.as_os_str().as_encoded_bytes());
    format!("detached-{:08x}", hash as u32)
}

/// The space that holds a git branch: `space` itself for the default branch, which is the
/// [`IndexState::git_branch`] of `space`, and otherwise `space@BRANCH`.
pub fn space_of_branch(space: &str, default_branch: Option<&str>, git_branch: &str) -> String {
    match default_branch == Some(git_branch) {
        true => space.to_owned(),
        false => format!("{space}@{}", branch_name(git_branch)),
    }
}

/// Whether the indexer wrote the association.
pub fn is_derived(edge: &Edge) -> bool {
    let source = edge.properties.get(edge_property::SOURCE);
    source.and_then(Value::as_text) == Some(SOURCE)
}

/// How a derived reference was resolved.
pub fn edge_how(edge: &Edge) -> Option<&str> {
    edge.properties.get(edge_property::HOW)?.as_text()
}

/// The line of a derived reference in its file, given the `start_line` of its source.
pub fn edge_line(edge: &Edge, source_start_line: u32) -> Option<u32> {
    let offset = edge
        .properties
        .get(edge_property::LINE_OFFSET)?
        .to_json()
        .as_i64()?;
    u32::try_from(offset.checked_add(source_start_line.into())?).ok()
}

/// What a space or branch was indexed from. It is the memory [`IndexState::ID`], whose properties
/// are these fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct IndexState {
    /// Absent without git, and before the first commit.
    pub commit: Option<String>,
    /// Absent without git, and for a detached `HEAD`.
    pub git_branch: Option<String>,
    /// The tree differed from the commit.
    pub dirty: bool,
    /// When the last finished run read the tree, in milliseconds since the Unix epoch. 0: never.
    pub indexed_millis: u64,
    /// False while a run writes, and after one was interrupted: the graph may then be a mixture of
    /// two trees, and the other fields describe the last finished run.
    pub complete: bool,
    /// Files and documents.
    pub files: u64,
    pub symbols: u64,
    /// Files that could not be indexed.
    pub skipped: u64,
    /// Source files that were not read, such as those of another language.
    pub unread: u64,
    /// Files with the property [`partial`](property::PARTIAL).
    pub partial: u64,
    /// A [`sample`](Self::sample) of each of these three.
    pub skipped_paths: Vec<String>,
    pub unread_paths: Vec<String>,
    pub partial_paths: Vec<String>,
    /// The [`FORMAT`](Self::FORMAT) of the indexer. 0: it stored no uses other than calls.
    pub format: u32,
    /// Files whose references come from a compiler's index.
    pub compiled: u64,
    /// In a space of several repositories: the state of each. The counts above are then sums.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub repositories: BTreeMap<String, Self>,
    /// The one of them that was indexed last, and that the commit and the branch above belong to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// Absent if a release before 0.5 wrote the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tree: Option<TreeIdentity>,
    /// Changes with every run that writes. A local cache is valid for one value.
    pub run: String,
    /// While incomplete: the server's time of the first run that did not finish, if that is not
    /// the time of this record.
    pub unfinished_since_millis: Option<i64>,
}

/// Hashes by which a later run knows whether it reads the same tree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TreeIdentity {
    /// Of its path or URL.
    pub location: String,
    /// Of its path within its git repository.
    pub directory: Option<String>,
    /// Of that repository's first commit, unless the clone is shallow.
    pub history: Option<String>,
}

impl IndexState {
    pub const ID: &str = "engram:code-index";
    /// Rises when the indexer stores something new that answers rely on.
    pub const FORMAT: u32 = 1;

    /// The first few paths, cut to a bounded length.
    pub fn sample(paths: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<String> {
        let cut = |path: &str| path[..path.floor_char_boundary(FILE_ID_BYTES_MAX)].to_owned();
        let paths = paths.into_iter().take(SAMPLE_PATHS_MAX);
        paths.map(|path| cut(path.as_ref())).collect()
    }

    /// The state of a space, a branch or a past state. `None`: it was never indexed.
    ///
    /// # Errors
    /// When the space does not exist or cannot be read.
    #[cfg(not(target_family = "wasm"))]
    pub async fn read(space: &SpaceClient) -> Result<Option<Self>, Error> {
        Ok(space.get(Self::ID).await?.as_ref().map(Self::from_memory))
    }

    /// A record that cannot be understood reads as incomplete.
    pub fn from_memory(memory: &Memory) -> Self {
        serde_json::from_value(memory.json_properties().into()).unwrap_or_default()
    }

    pub fn to_memory(&self) -> Memory {
        to_memory(Self::ID.to_owned(), label::INDEX, self)
    }
}

/// A memory without content whose properties are the fields of `record`.
pub(crate) fn to_memory(id: String, label: &str, record: &impl Serialize) -> Memory {
    let mut memory = Memory {
        id,
        labels: vec![label.to_owned()],
        ..Memory::default()
    };
    if let Ok(serde_json::Value::Object(fields)) = serde_json::to_value(record) {
        for (key, value) in fields.into_iter().filter(|(_, value)| !value.is_null()) {
            memory.set_property(key, value);
        }
    }
    memory
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_readable_bounded_and_distinct() {
        assert_eq!(
            symbol_id("src/auth.ts", "Auth.login"),
            "src/auth.ts:Auth.login"
        );
        assert_ne!(file_id("a.py:b.py"), symbol_id("a.py", "b.py"));
        assert_ne!(file_id("a:b.py"), file_id("a_b.py"));
        let long = "é".repeat(600);
        let ids = ["a", "b"].map(|end| symbol_id(&long, &format!("{long}{end}")));
        assert_ne!(ids[0], ids[1]);
        assert!(ids[0].len() <= ID_BYTES_MAX);
        assert_eq!(file_id_of(&ids[0]), file_id(&long));
    }

    #[test]
    fn the_hash_of_a_text_is_the_start_of_its_blake3() {
        assert_eq!(hash_text("a"), blake3::hash(b"a").to_hex()[..HASH_DIGITS]);
    }

    #[test]
    fn branch_names_are_valid_and_distinct() {
        assert_eq!(branch_name("feature/12-login"), "feature/12-login");
        assert_ne!(branch_name("fix#1"), branch_name("fix+1"));
        assert!(branch_name("größe@2").starts_with("gr--e-2-"));
        assert_eq!(branch_name(&"x".repeat(200)).len(), BRANCH_NAME_BYTES_MAX);
    }

    #[test]
    fn the_state_survives_as_a_memory() {
        let state = IndexState {
            commit: Some("abc".into()),
            indexed_millis: 7,
            complete: true,
            partial_paths: IndexState::sample(["a.py"]),
            ..IndexState::default()
        };
        assert_eq!(IndexState::from_memory(&state.to_memory()), state);
    }
}
