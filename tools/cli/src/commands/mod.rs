//! The table of client commands. A new command is one row.

mod add;
pub mod backup;
mod bench;
pub mod cluster;
mod code;
mod consolidate;
pub mod edge;
pub mod export;
mod file;
pub mod history;
pub mod import;
mod key;
mod list;
pub mod memory;
mod quota;
mod reaches;
pub mod recall;
mod replace_edges;
pub mod search;
pub mod space;
pub mod spread;
pub mod sync;
mod update;
pub mod walk;

use clap::Subcommand;
use engram_seams::Seams;

use crate::context::{ClientArgs, DatabaseUse, WithClient};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::Output;

macro_rules! commands {
    (|$args:ident, $client:ident, $seams:ident| $($(#[$help:meta])* $name:ident($type:ty) => $run:expr,)*) => {
        #[derive(Debug, Subcommand)]
        #[non_exhaustive]
        pub enum ClientCommand {
            $($(#[$help])* $name(WithClient<$type>),)*
        }

        impl ClientCommand {
            /// The options that say where the cluster is and how to print.
            #[must_use]
            pub fn client(&self) -> &ClientArgs {
                match self {
                    $(Self::$name(with) => &with.client,)*
                }
            }

            pub fn client_mut(&mut self) -> &mut ClientArgs {
                match self {
                    $(Self::$name(with) => &mut with.client,)*
                }
            }

            async fn dispatch(&self, $seams: &Seams) -> Result<Exit, Failure> {
                let $client = self.client();
                match self {
                    $(Self::$name(WithClient { args: $args, .. }) => Box::pin($run).await,)*
                }
            }
        }
    };
}

commands! {
    |args, client, seams|
    /// Chunk, embed and link text files, directories and JSON Lines
    ///
    /// Creates the space if it does not exist. Adding a path again writes only what changed, and removes
    /// the documents that are gone. In directories, hidden files, symbolic links and what .gitignore
    /// excludes are left out.
    /// A line of JSON Lines is {"id", "title", "text", "labels": [..], "properties": {..},
    /// "entities": [..], "triples": [[subject, predicate, object], ..]}. Only "text" is required; other
    /// keys become properties.
    Add(add::AddArgs) => add::run(args, client, seams),
    /// Find the memories that answer a question in words
    Search(search::SearchArgs) => search::search(args, client),
    /// Print the passages that answer a question, within a token budget
    Context(search::ContextArgs) => search::context(args, client),
    /// Group similar episodes into semantic memories, once or on a schedule
    ///
    /// A semantic memory has the centroid of its episodes, the most central text, and an association
    /// instance_of from each. A second run changes nothing, and one that was interrupted can be repeated.
    /// Episodes are kept unless --forget-older-than is given.
    Consolidate(consolidate::ConsolidateArgs) => consolidate::run(args, client),
    /// Index source code, and ask about its symbols and calls
    Code(code::CodeArgs) => code::run(args, client, seams),
    /// Create, list, describe, alter and drop spaces
    Space(space::SpaceArgs) => space::run(args, client, seams),
    /// Load memories and associations into a space
    ///
    /// Files are JSON, CSV or TSV (with plain, Neo4j or Gremlin headers), edge lists, GraphML or
    /// Parquet, recognised by their content. A table of memories has a column "id", and one of
    /// associations has "from" and "to". --dry-run shows how the columns are understood.
    /// In JSON, a memory is an object: {"id", "content", "embedding": [..], "labels": [..],
    /// "properties": {..}, "confidence"}. An association is {"from", "to", "relation", "weight",
    /// "confidence", "properties": {..}}.
    /// A file holds one object per line, or a JSON array of objects. Row i of the
    /// .npy file (float16, float32 or float64) belongs to memory i; blank lines do not count. Any
    /// input may be a pipe, - for standard input, or compressed with gzip.
    /// A file of `engram diff` is applied as a whole, and can be applied again.
    Import(import::ImportArgs) => import::run(args, client, seams),
    /// Export a space to a directory that `engram import` can read
    Export(export::ExportArgs) => export::run(args, client, seams),
    /// Back up spaces to a directory; list, check and remove backups
    Backup(backup::BackupArgs) => backup::run(args, client, seams),
    /// Create spaces from a backup
    Restore(backup::RestoreArgs) => backup::restore(args, client, seams),
    /// Store a memory
    Remember(memory::RememberArgs) => memory::remember(args, client),
    /// Show memories by id
    Get(memory::GetArgs) => memory::get(args, client),
    /// Change the named fields of a memory and keep the rest
    Update(update::UpdateArgs) => update::run(args, client),
    /// List the memories that match a filter
    List(list::ListArgs) => list::list(args, client),
    /// Count the memories that match a filter
    Count(list::CountArgs) => list::count(args, client),
    /// Remove a memory, or all that match a filter, with their outgoing associations
    Forget(memory::ForgetArgs) => memory::forget(args, client),
    /// Associate one memory with another
    Associate(edge::AssociateArgs) => edge::associate(args, client),
    /// Add evidence of weight 1 to an association
    Strengthen(edge::StrengthenArgs) => edge::strengthen(args, client),
    /// Remove an association
    Dissociate(edge::EdgeArgs) => edge::dissociate(args, client),
    /// Atomically replace those outgoing associations of a memory that have a given source
    ///
    /// Associations with another source, or none, are never changed. Without new associations, the
    /// command only removes.
    ReplaceEdges(replace_edges::ReplaceEdgesArgs) => replace_edges::run(args, client),
    /// Show a memory's associations, or the memories within a number of hops
    Neighbors(edge::NeighborsArgs) => edge::neighbors(args, client),
    /// Find the shortest or the strongest path between two memories
    Path(walk::PathArgs) => walk::path(args, client),
    /// Say whether any path of associations leads from one memory to another
    Reaches(reaches::ReachesArgs) => reaches::run(args, client),
    /// Show the connected component of a memory
    Component(walk::ComponentArgs) => walk::component(args, client),
    /// Find the memories nearest to a vector or to another memory
    Recall(recall::RecallArgs) => recall::run(args, client),
    /// Spread activation along associations
    Spread(spread::SpreadArgs) => spread::run(args, client),
    /// Print the changes of a space as they happen
    ///
    /// The watch resumes by itself after a node fails. With --output json, each change is one line, and
    /// a line of kind "cursor" follows the changes that it covers.
    Watch(history::watch::WatchArgs) => history::watch::run(args, client),
    /// Show the changes of a memory, the newest first
    History(history::versions::HistoryArgs) => history::versions::run(args, client),
    /// Create, list and drop tags, which name a state of a space
    Tag(history::pins::TagArgs) => history::pins::tag(args, client),
    /// Create, list and drop branches; every command takes SPACE@BRANCH as its space
    Branch(history::pins::BranchArgs) => history::pins::branch(args, client),
    /// Show what differs between two states of a space and its branches
    Diff(history::diff::DiffArgs) => history::diff::run(args, client),
    /// Merge a branch into its parent, or a parent into its branch
    ///
    /// While conflicts are open, nothing is changed and the exit code is 1. The target is "ours".
    Merge(history::merge::MergeArgs) => history::merge::merge(args, client),
    /// Undo all changes since a point, as new changes
    Revert(history::merge::RevertArgs) => history::merge::revert(args, client),
    /// Work offline in a directory, and sync it with a cluster
    ///
    /// --local names this device's directory, and --endpoint the cluster. A sync that leaves conflicts open
    /// ends with exit code 1.
    Sync(sync::SyncArgs) => sync::run(args, client),
    /// Find the file that a memory refers to, in this machine's git clones
    File(file::FileArgs) => file::run(args, client),
    /// Measure throughput and latency with synthetic data in a scratch space
    ///
    /// Creates a space under a random name, loads it, waits for its index, runs a mix of operations, and
    /// drops the space, also after Ctrl-C. The load competes with the cluster's other work. The exit code
    /// is 1 if an operation failed or --rate was not reached.
    Bench(bench::BenchArgs) => bench::run(args, client, seams),
    /// Create, list and revoke API keys, which give access to some spaces
    Key(key::KeyArgs) => key::run(args, client, seams),
    /// Show or set the limits on the size of a space
    Quota(quota::QuotaArgs) => quota::run(args, client),
    /// Inspect and manage nodes and partitions
    Cluster(cluster::ClusterArgs) => cluster::run(args, client, seams),
    /// Compare the digests of every replica of a space and its branches
    Verify(cluster::VerifyArgs) => cluster::verify(args, client),
}

impl ClientCommand {
    #[must_use]
    pub fn database_use(&self) -> DatabaseUse {
        match self {
            Self::Space(with) if matches!(with.args.command, space::SpaceCommand::Create(_)) => {
                DatabaseUse::Create
            }
            Self::Sync(with) => with.args.database_use(),
            Self::File(with) => with.args.database_use(),
            Self::Add(_) | Self::Bench(_) => DatabaseUse::Create,
            Self::Code(with) if with.args.creates_space() => DatabaseUse::Create,
            Self::Import(with) if with.args.dry_run => DatabaseUse::None,
            Self::Import(with) if with.args.create => DatabaseUse::Create,
            Self::Restore(with) if !with.args.dry_run => DatabaseUse::Create,
            Self::Backup(with)
                if !matches!(with.args.command, backup::BackupCommand::Create(_)) =>
            {
                DatabaseUse::None
            }
            _ => DatabaseUse::Existing,
        }
    }

    /// # Errors
    /// The failure that the command ends with; the caller prints it.
    pub async fn run(&self, seams: &Seams) -> Result<Exit, Failure> {
        // Before anything is sent: a change would be made, and nothing said of it.
        if self.client().output == Output::Dot && !matches!(self, Self::Spread(_) | Self::Path(_)) {
            let message = "--output dot is supported only by spread and path";
            return Err(Failure::usage(message, "--output table or --output json"));
        }
        self.dispatch(seams).await
    }
}
