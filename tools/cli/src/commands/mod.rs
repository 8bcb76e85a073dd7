//! The client commands. A new one is a file in this folder, and here its `mod` line and its row.

mod activity;
mod add;
mod backup;
mod bench;
pub mod cluster;
mod code;
mod compact;
mod console;
mod consolidate;
mod contents;
mod edge;
mod export;
mod file;
mod history;
mod import;
mod key;
mod list;
mod mcp;
pub mod memory;
pub mod pack;
mod query;
mod quota;
mod reaches;
mod recall;
mod reindex;
mod replace_edges;
pub mod search;
mod space;
pub mod spread;
mod supersede;
mod sync;
mod update;
mod walk;

use clap::parser::ValueSource;
use clap::{ArgMatches, Subcommand};
use engram_seams::Seams;
use engram_types::scope::Scope;
use futures::future::LocalBoxFuture;

use crate::context::{ClientArgs, DatabaseUse, Open, WithClient};
use crate::options::scope::Scoped;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::help::Group;
use crate::terminal::output::Output;

/// An `async fn` is compiled in the crate that polls it. Behind this type it is compiled only here.
pub type Running<'a> = LocalBoxFuture<'a, Result<Exit, Failure>>;

/// The rows stand in their groups of `engram --help`. A row is the help text, the arguments and the
/// call that runs the command. Three parts are optional: `Scoped` for `--scope`, `database`, unless
/// the command needs an existing one, and `accepts_dot` for `--output dot`.
macro_rules! commands {
    (|$args:ident, $client:ident, $seams:ident, $open:ident| $($group:ident {$(
        $(#[$help:meta])* $name:ident($type:ty $(, $scoped:ident)?) => $run:expr
        $(, database: $database:expr)? $(, accepts_dot: $dot:literal)?;
    )*})*) => {
        #[derive(Debug, Subcommand)]
        pub enum ClientCommand {
            $($(
                $(#[$help])*
                #[command(display_order = Group::$group as usize)]
                $name(WithClient<$type $(, $scoped)?>),
            )*)*
        }

        impl ClientCommand {
            /// The options that say where the cluster is and how to print.
            #[must_use]
            pub fn client(&self) -> &ClientArgs {
                match self {
                    $($(Self::$name(with) => &with.client,)*)*
                }
            }

            fn client_mut(&mut self) -> &mut ClientArgs {
                match self {
                    $($(Self::$name(with) => &mut with.client,)*)*
                }
            }

            #[allow(unused_variables, reason = "not every row looks at its arguments")]
            fn database_use(&self) -> DatabaseUse {
                match self {
                    $($($(Self::$name(WithClient { args: $args, .. }) => $database,)?)*)*
                    _ => DatabaseUse::Existing,
                }
            }

            fn scope(&self) -> Option<Scope> {
                match self {
                    $($($(Self::$name(WithClient { shared: $scoped { scope }, .. }) => scope.clone(),)?)*)*
                    _ => None,
                }
            }

            fn accepts_dot(&self) -> bool {
                match self {
                    $($($(Self::$name(_) => $dot,)?)*)*
                    _ => false,
                }
            }

            fn dispatch<'a>(&'a self, $seams: &'a Seams, $open: Open) -> Running<'a> {
                let $client = self.client();
                #[allow(unused_variables, reason = "not every command has arguments")]
                match self {
                    $($(Self::$name(WithClient { args: $args, .. }) => Box::pin($run),)*)*
                }
            }
        }
    };
}

commands! {
    |args, client, seams, open|
    Start {
        /// Chunk, embed and link text files, directories and JSON Lines
        ///
        /// Creates the space if it does not exist. Adding a path again writes only what changed, and removes
        /// the documents that are gone. In directories, hidden files, symbolic links and what .gitignore
        /// excludes are left out. Links between Markdown files become associations.
        /// A line of JSON Lines is {"id", "title", "text", "labels": [..], "properties": {..},
        /// "entities": [..], "triples": [[subject, predicate, object], ..]}. Only "text" is required; other
        /// keys become properties.
        /// A line of --messages is {"id", "session", "time", "speaker", "role", "text"}. Only "text" or
        /// "content" is required. Adding a longer transcript again adds only its new turns.
        Add(add::AddArgs, Scoped) => add::run(args, client, seams),
            database: DatabaseUse::Create;
        /// Find the memories that answer a question in words
        Search(search::SearchArgs, Scoped) => search::search(args, client);
        /// Print the passages that answer a question, within a token budget
        Context(search::ContextArgs, Scoped) => search::context(args, client);
        /// Serve memory to an agent over the Model Context Protocol
        ///
        /// Offers the nine tools of the reference memory server, and remember, search, context, related, list,
        /// read_session and forget. It speaks on standard input and output unless --http is given, and creates its
        /// space if that is missing.
        Mcp(mcp::McpArgs, Scoped) => mcp::run(args, client, open),
            // It opens the directory itself, after it has checked its arguments.
            database: DatabaseUse::None, accepts_dot: true;
    }
    Memories {
        /// Store a memory
        Remember(memory::RememberArgs, Scoped) => memory::remember(args, client);
        /// Show memories by id
        Get(memory::GetArgs, Scoped) => memory::get(args, client);
        /// Change the named fields of a memory and keep the rest
        Update(update::UpdateArgs, Scoped) => update::run(args, client);
        /// Make a memory a new version of the fact that another one states
        ///
        /// The earlier one is valid until the later one begins, so a search finds the one that holds at its time.
        /// Nothing is deleted. Versions may arrive in any order.
        Supersede(supersede::SupersedeArgs, Scoped) => supersede::run(args, client);
        /// List the memories that match a filter
        List(list::ListArgs, Scoped) => list::list(args, client);
        /// Count the memories that match a filter
        Count(list::CountArgs, Scoped) => list::count(args, client);
        /// List the scopes of a space, with what each holds
        Scopes(contents::ContentsArgs, Scoped) => contents::scopes(args, client);
        /// List the documents of a space
        Documents(contents::ContentsArgs, Scoped) => contents::documents(args, client);
        /// List the conversations of a space
        Sessions(contents::ContentsArgs, Scoped) => contents::sessions(args, client);
        /// Print the messages of a conversation, in the order spoken
        Messages(contents::MessagesArgs, Scoped) => contents::messages(args, client);
        /// Remove a memory, or all that match a filter, with their associations
        Forget(memory::ForgetArgs, Scoped) => memory::forget(args, client);
        /// Find the memories nearest to a vector or to another memory
        Recall(recall::RecallArgs, Scoped) => recall::run(args, client);
        /// Group similar episodes into semantic memories, once or on a schedule
        ///
        /// A semantic memory has the centroid of its episodes, the most central text, and an association
        /// instance_of from each. A second run changes nothing, and one that was interrupted can be repeated.
        /// Episodes are kept unless --forget-older-than is given.
        Consolidate(consolidate::ConsolidateArgs, Scoped) => consolidate::run(args, client);
    }
    Graph {
        /// Run Cypher: a statement, a file of statements, or an interactive shell
        ///
        /// Memories are nodes, and associations are relationships. Each statement is a transaction of its
        /// own, except with --transaction or between the lines :begin and :commit. A file stops at its first
        /// error, and what was committed before that stays. With --output json, each statement prints one
        /// line: {"columns": [..], "rows": [[..]]}, with "changes" and "plan" if it has any.
        #[command(mut_arg("output", query::with_csv), mut_arg("deadline", query::with_long_default))]
        Query(query::QueryArgs, Scoped) => query::run(args, client);
        /// Associate one memory with another
        Associate(edge::AssociateArgs, Scoped) => edge::associate(args, client);
        /// Add evidence of weight 1 to an association
        Strengthen(edge::StrengthenArgs, Scoped) => edge::strengthen(args, client);
        /// Remove an association
        Dissociate(edge::EdgeArgs, Scoped) => edge::dissociate(args, client);
        /// Atomically replace those outgoing associations of a memory that have a given source
        ///
        /// Associations with another source, or none, are never changed. Without new associations, the
        /// command only removes.
        ReplaceEdges(replace_edges::ReplaceEdgesArgs, Scoped) => replace_edges::run(args, client);
        /// Show a memory's associations, or the memories within a number of hops
        Neighbors(edge::NeighborsArgs, Scoped) => edge::neighbors(args, client);
        /// Find the shortest or the strongest path between two memories
        Path(walk::PathArgs, Scoped) => walk::path(args, client),
            accepts_dot: true;
        /// Say whether any path of associations leads from one memory to another
        Reaches(reaches::ReachesArgs, Scoped) => reaches::run(args, client);
        /// Show the connected component of a memory
        Component(walk::ComponentArgs, Scoped) => walk::component(args, client);
        /// Spread activation along associations
        Spread(spread::SpreadArgs, Scoped) => spread::run(args, client),
            accepts_dot: true;
    }
    History {
        /// Print the changes of a space as they happen
        ///
        /// The watch resumes by itself after a node fails. With --output json, each change is one line, and
        /// a line of kind "cursor" follows the changes that it covers.
        Watch(history::watch::WatchArgs, Scoped) => history::watch::run(args, client);
        /// Show the changes of a memory, the newest first
        History(history::versions::HistoryArgs, Scoped) => history::versions::run(args, client);
        /// Create, list and drop tags, which name a state of a space
        Tag(history::pins::TagArgs) => history::pins::tag(args, client);
        /// Create, list and drop branches; every command takes SPACE@BRANCH as its space
        Branch(history::pins::BranchArgs) => history::pins::branch(args, client);
        /// Show what differs between two states of a space and its branches
        Diff(history::diff::DiffArgs, Scoped) => history::diff::run(args, client);
        /// Merge a branch into its parent, or a parent into its branch
        ///
        /// While conflicts are open, nothing is changed and the exit code is 1. The target is "ours".
        Merge(history::merge::MergeArgs) => history::merge::merge(args, client);
        /// Undo all changes since a point, as new changes
        Revert(history::merge::RevertArgs, Scoped) => history::merge::revert(args, client);
        /// Work offline in a directory, and sync it with a cluster
        ///
        /// --local names this device's directory, and --endpoint the cluster. A sync that leaves conflicts open
        /// ends with exit code 1.
        Sync(sync::SyncArgs) => sync::run(args, client),
            database: args.database_use();
    }
    Data {
        /// Create, list, describe, alter and drop spaces
        Space(space::SpaceArgs) => space::run(args, client, seams),
            database: args.database_use();
        /// Switch the vector index of a space and its branches to another quantization
        ///
        /// The new index is built while the old one answers. Scores do not change. Ctrl-C only ends the wait, and
        /// `engram space describe` shows the progress.
        Reindex(reindex::ReindexArgs) => reindex::run(args, client, seams);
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
        Import(import::ImportArgs, Scoped) => import::run(args, client, seams),
            database: args.database_use();
        /// Export a space to a directory that `engram import` can read
        Export(export::ExportArgs, Scoped) => export::run(args, client, seams);
        /// Find the file that a memory refers to, in this machine's git clones
        File(file::FileArgs) => file::run(args, client),
            database: args.database_use();
        /// Index source code, and ask about its symbols and calls
        Code(code::CodeArgs) => code::run(args, client, seams),
            database: args.database_use();
    }
    Operations {
        /// Inspect and manage nodes and partitions
        Cluster(cluster::ClusterArgs) => cluster::run(args, client, seams);
        /// Show the running transactions and background jobs, end a transaction, or see which statements cost most
        ///
        /// It covers all nodes. A key sees only its own statements, unless it is an admin.
        Activity(activity::ActivityArgs) => activity::run(args, client);
        /// Open the web console
        ///
        /// For a cluster, this opens the console that its nodes serve, which asks for a key if it needs one. With
        /// --local, it serves the console on a loopback port until Ctrl-C, under a link with a secret.
        Console(console::ConsoleArgs) => console::run(args, client, seams),
            accepts_dot: true;
        /// Compare the digests of every replica of a space and its branches
        Verify(cluster::VerifyArgs) => cluster::verify(args, client);
        /// Free the disk space of deleted data now, on every node
        ///
        /// Nodes do this by themselves where much can be freed. This command rewrites each node's whole store, while
        /// it serves, and prints the bytes before and after. The exit code is 1 if a node could not finish.
        Compact(compact::CompactArgs) => compact::run(client, seams);
        /// Back up spaces to a directory; list, check and remove backups
        Backup(backup::BackupArgs) => backup::run(args, client, seams),
            database: args.database_use();
        /// Create spaces from a backup, with their keys, quotas, schedules and devices, or one from a pack
        Restore(backup::RestoreArgs, Scoped) => backup::restore(args, open, client, seams),
            database: args.database_use();
        /// Measure throughput and latency with synthetic data in a scratch space
        ///
        /// Creates a space under a random name, loads it, waits for its index, runs a mix of operations, and
        /// drops the space, also after Ctrl-C. The load competes with the cluster's other work. The exit code
        /// is 1 if an operation failed or --rate was not reached.
        Bench(bench::BenchArgs) => bench::run(args, client, seams),
            database: DatabaseUse::Create;
    }
    Access {
        /// Create, list and revoke API keys, which give access to some spaces
        Key(key::KeyArgs) => key::run(args, client, seams);
        /// Show or set the limits on the size of a space, or of its scopes
        Quota(quota::QuotaArgs, Scoped) => quota::run(args, client);
    }
}

impl ClientCommand {
    /// Runs the command that was parsed from `matches`, on its directory if it names one.
    pub fn run<'a>(
        &'a mut self,
        matches: &'a ArgMatches,
        seams: &'a Seams,
        open: Open,
    ) -> Running<'a> {
        Box::pin(async move {
            // A sync uses both the directory and the cluster.
            if let Self::Sync(sync) = self {
                if sync.client.pack.is_some() {
                    return Err(Failure::usage(
                        "a pack is read-only, and cannot sync",
                        "engram restore FILE",
                    ));
                }
                let source = matches.value_source("endpoint");
                sync.client.has_endpoint_flag = source == Some(ValueSource::CommandLine);
            } else {
                self.client_mut().choose_target(matches)?;
            }
            self.client_mut().scope = self.scope();
            self.check_output()?;
            let usage = self.database_use();
            self.client_mut().open_local(usage, open).await?;
            let ended = self.dispatch(seams, open).await;
            self.client().close_local().await;
            ended
        })
    }

    /// Before anything is sent: a change would be made, and nothing said of it.
    fn check_output(&self) -> Result<(), Failure> {
        if self.client().output == Output::Dot && !self.accepts_dot() {
            let message = "--output dot is supported only by spread and path";
            return Err(Failure::usage(message, "--output table or --output json"));
        }
        Ok(())
    }
}
