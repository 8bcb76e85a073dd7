//! The bounds of the server. docs/guides/mcp.md lists them.

/// One message from a client, on either transport.
pub const REQUEST_BYTES_MAX: usize = 4 << 20;
/// Messages in one batch.
pub(crate) const BATCH_MESSAGES_MAX: usize = 1_000;
/// What is read of an HTTP body that is too large, in search of its id.
pub(crate) const REFUSED_BODY_BYTES_MAX: usize = 64 << 20;
/// Requests that are answered one by one if their batch cannot be read.
pub(crate) const REFUSED_IDS_MAX: usize = 65_536;
/// The id, with its key, of a request that cannot be read. The answer to a longer one has the id null.
pub(crate) const REFUSED_ID_BYTES_MAX: usize = 256;
/// The text of one page of an answer, unless the options say otherwise. Clients cut a result of
/// about 10,000 tokens before their model sees it.
pub const PAGE_BYTES_DEFAULT: usize = 24 << 10;
/// The smallest page that can be configured.
pub const PAGE_BYTES_MIN: usize = 4 << 10;
/// The largest page that can be configured.
pub const PAGE_BYTES_MAX: usize = 16 << 20;
/// Tool calls that run at once. Others wait.
pub const CALLS_MAX: usize = 32;
/// An entity's name or type, or a relation's type. Three of them fit into a memory's properties.
pub const NAME_BYTES_MAX: usize = 64 << 10;
/// An entity with its observations: the content of one memory.
pub(crate) const ENTITY_BYTES_MAX: usize = 1 << 20;
/// The entities, or the relations, that one read of the graph holds in memory.
pub(crate) const GRAPH_BYTES_MAX: usize = 256 << 20;
/// An imported file.
pub const FILE_BYTES_MAX: usize = 256 << 20;
/// Attempts to change an entity. Each one fails only because another writer succeeded.
pub const ATTEMPTS_MAX: usize = 1_000;
/// Hits that the pages of one search have together.
pub const HITS_MAX: usize = 100;
/// Associations that the pages of one `related` have together.
pub(crate) const RELATED_MAX: usize = 10_000;
/// Results in a page of `search` or `related`, ids of a `forget`, and links of a `remember`.
pub const ITEMS_MAX: usize = 100;
/// The nodes, and the relationships, that `cypher_schema` examines.
pub(crate) const SCHEMA_ENTITIES_MAX: u64 = 1_000_000;
/// Entries in each list of `cypher_schema`.
pub(crate) const SCHEMA_ROWS_MAX: usize = 1_000;
