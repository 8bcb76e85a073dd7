// The parts of the HTTP API (docs/reference/openapi.json) that the console reads.

/** A 64-bit integer. It is a bigint where a number would lose digits. */
type Wide = number | bigint;

interface Space {
  name: string;
  embedder: string;
  keywords: boolean;
  refractory_millis: number;
  dimension: number;
  partitions: number;
  replicas: number;
}

interface Memory {
  id: string;
  content: string;
  labels: string[];
  properties: Record<string, unknown>;
  confidence?: number;
  version: Wide;
  created_millis: number;
  updated_millis: number;
  expires_at_millis?: Wide;
}

interface Edge {
  from: string;
  to: string;
  relation: string;
  weight: number;
  evidence: number;
  properties: Record<string, unknown>;
}

interface Step {
  id: string;
  relation: string;
  reversed?: boolean;
}

interface Explanation {
  vector?: number;
  keyword?: number;
  relevance: number;
  activation: number;
  path: Step[];
  support: number;
}

interface SearchHit {
  id: string;
  score: number;
  memory?: Memory;
  explanation?: Explanation;
}

interface ScopeSummary {
  name: string;
  memories: number;
  documents: number;
  messages: number;
}

interface DocumentSummary {
  id: string;
  title: string;
  chunks: number;
  updated_millis: number;
  preview: string;
}

interface SessionSummary {
  name: string;
  scope: string;
  messages: number;
  first_millis: Wide;
  last_millis: Wide;
  preview: string;
}

interface ChatMessage {
  id: string;
  time_millis: Wide;
  speaker: string;
  role: string;
  text: string;
}

interface SpreadResult {
  activated: { id: string; score: number; path: Step[]; path_reversed: boolean[] }[];
  activated_total: number;
  edges_followed: number;
  missing_seeds: string[];
  accounting?: { excluded_partitions: Wide[] };
  refractory: number;
}

interface Change {
  kind: string;
  origin: string;
  id: string;
  id_hash: string;
  to_hash: string;
  memory?: Memory;
  edge?: Edge;
  millis: number;
  resolved: boolean;
}

interface MergeResult {
  state: string;
  memories: number;
  edges: number;
  open_conflict_count: number;
  conflicts: { id: string; fields: string[]; resolved: boolean; base?: Memory; ours?: Memory; theirs?: Memory }[];
  dropped_edge_count: number;
}

interface QueryResult {
  columns: string[];
  rows: { values: unknown[] }[];
  changes: Record<string, number>;
  plan: { depth: number; name: string; details: string; estimated_rows: unknown; rows?: Wide }[];
}

interface QueryNode {
  id: string;
  labels: string[];
  properties: Record<string, unknown>;
  content?: string;
}

interface QueryRelationship {
  type: string;
  start: string;
  end: string;
  properties: Record<string, unknown>;
}

/** What `Text/Add` takes. */
interface TextDocument {
  id: string;
  text: string;
  title?: string;
  format?: string;
  labels?: string[];
  properties?: Record<string, unknown>;
}

interface Difference {
  base_memory?: Memory;
  target_memory?: Memory;
  base_edge?: Edge;
  target_edge?: Edge;
}

interface HistoryDescription {
  retention_millis: number;
  changes: number;
  bytes: number;
  oldest_millis: number;
  tags: { name: string; millis: number }[];
  branches: { name: string; parent: string; cursor: string; millis: number }[];
  branch?: HistoryDescription["branches"][0];
}

interface RunningTransaction {
  id: string;
  space: string;
  caller: string;
  address: string;
  statement: string;
  status: string;
  elapsed_millis: number;
  memory_bytes: number;
}

interface BackgroundJob {
  kind: string;
  space: string;
  done: number;
  total: number;
  unit: string;
  detail: string;
}

interface StatementStatistics {
  shape: string;
  space: string;
  caller: string;
  calls: number;
  failures: number;
  total_micros: number;
  max_micros: number;
  max_memory_bytes: number;
}

interface ClusterStatus {
  version: string;
  control_leader: Wide;
  nodes: number;
  nodes_alive: number;
  spaces: number;
  partitions: number;
  partitions_without_primary: number;
  verification_events: { kind: string; space: string; partition: Wide; node: Wide; reason: string }[];
}

interface ClusterNode {
  id: Wide;
  client_address: string;
  zone: string;
  liveness: string;
  state: string;
  replicas: number;
  primaries: number;
  version: string;
  votes: boolean;
}

interface Replica {
  node: Wide;
  reachable: boolean;
  stopped: string;
  sequence: number;
  memories: number;
  edges: number;
  bytes: number;
}

interface Partition {
  id: Wide;
  space: string;
  primary: Wide;
  replicas: Replica[];
}

interface Move {
  partitions: { partition: Wide; space: string }[];
  from: Wide[];
  to: Wide[];
  cause: string;
  phase: string;
  cancelled: boolean;
  bytes: number;
  bytes_sent: number;
  entries_left: number;
}

/** The reply of each call, or one line of it for a stream. */
interface Replies {
  "Spaces/ListSpaces": { spaces: Space[] };
  "Spaces/DescribeSpace": { edges: number };
  "Usage/GetUsage": { parts: { name: string; bytes: number }[] };
  "Tickets/Issue": { ticket: string };
  "Cypher/Query": QueryResult;
  "Text/Add": { documents: { id: string; done: boolean; unchanged: boolean; chunks: number }[] };
  "Memories/Remember": { id: string };
  "Memories/Forget": { existed: boolean };
  "Edits/Update": { truncated: boolean };
  "History/GetCursor": { cursor: string };
  "History/Watch": { changes: Change[]; cursor: string };
  "History/Merge": MergeResult;
  "Sync/ReadDevice": { record: string };
  "Sync/WriteDevice": { record: string };
  "Text/Search": { hits: SearchHit[]; truncated: boolean };
  "Lookup/List": { memories: Memory[]; next_page_token: string };
  "Contents/ListScopes": { scopes: ScopeSummary[]; next_page_token: string };
  "Contents/ListDocuments": { documents: DocumentSummary[]; next_page_token: string; total: number };
  "Contents/ListSessions": { sessions: SessionSummary[]; next_page_token: string };
  "Contents/ReadSession": { messages: ChatMessage[]; next_page_token: string };
  "Lookup/Count": { count: number };
  "Lookup/Missing": { missing: string[] };
  "Memories/Get": { memories: Memory[] };
  "Memories/Neighbors": { edges: Edge[]; truncated: boolean };
  "Memories/Spread": { result?: SpreadResult };
  "Memories/Export": { memories: Memory[]; edges: Edge[] };
  "History/ListVersions": { changes: Change[]; next_until: Wide };
  "History/DescribeHistory": HistoryDescription;
  "History/Diff": { differences: Difference[] };
  "Cluster/Status": ClusterStatus;
  "Cluster/ListNodes": { nodes: ClusterNode[] };
  "Cluster/ListPartitions": { partitions: Partition[] };
  "Cluster/ListMoves": { moves: Move[] };
  "Activity/ListTransactions": { transactions: RunningTransaction[]; silent_nodes: Wide[]; omitted: number };
  "Activity/TerminateTransactions": { terminations: { outcome: string }[] };
  "Activity/ListJobs": { jobs: BackgroundJob[] };
  "Activity/ListStatementStatistics": { statements: StatementStatistics[]; silent_nodes: Wide[] };
}

// The console's own types.

type Child = Node | string | false | null | undefined | Child[];

/** What a view is opened with. */
interface Context {
  /** A space, a branch, or either at a point of its history. */
  space: string;
  /** The settings of the root space, if the key may list it. */
  settings: Space | undefined;
  params: URLSearchParams;
  /** Aborted when the user leaves the view. */
  signal: AbortSignal;
  /** The key may write, and `space` is not of the past. */
  mayWrite: boolean;
}

/** A memory that two sides have changed. A side that lacks it is undefined. */
interface Conflict {
  id: string;
  /** As the rules of a merge name them. */
  fields: string[];
  /** Null if it is not known. */
  base?: Memory | null;
  ours?: Memory;
  theirs?: Memory;
  /** In a conflict over an association, instead of the three above. */
  base_edge?: Edge;
  ours_edge?: Edge;
  theirs_edge?: Edge;
}

type Choice = "ours" | "theirs";

interface Vertex {
  id: string;
  caption: string;
  labels: string[];
  /** The number of its label's colour, or -1. */
  colour: number;
  /** The relations of its associations to itself. */
  loops: string[];
  index: number;
  x: number;
  y: number;
  degree: number;
  /** Total activation in the current spread, and the same on a logarithmic scale from 0 to 1. */
  activation: number;
  heat: number;
  /** Length of the strongest path to it, or -1 if the spread did not reach it. */
  hop: number;
  path: Step[];
}

interface Link {
  source: Vertex;
  target: Vertex;
  /** The first hop in which a strongest path runs from `source` to `target`, or Infinity. */
  hop: number;
  /** The ends to which an association points. */
  heads: Vertex[];
  relations: string[];
}

/** What the layout's worker gets: x and y of each vertex, and both ends of each link. */
interface LayoutRequest {
  positions: Float32Array;
  links: Uint32Array;
  animate: boolean;
}

declare module "*/vendor/marked.js";

/** The global of the D3 files in vendor/. */
declare const d3: any;
