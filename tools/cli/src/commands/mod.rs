//! The client commands. A new one is a file in this folder, and here its `mod` line and its row.

mod activity;
mod add;
pub mod backup;
mod bench;
pub mod cluster;
mod code;
mod compact;
mod console;
mod consolidate;
mod contents;
pub mod edge;
pub mod export;
mod file;
pub mod history;
pub mod import;
mod key;
mod list;
mod mcp;
pub mod memory;
#[doc(hidden)]
pub mod pack;
mod query;
mod quota;
mod reaches;
pub mod recall;
mod reindex;
mod replace_edges;
pub mod search;
pub mod space;
pub mod spread;
mod supersede;
pub mod sync;
mod update;
pub mod walk;

use clap::parser::ValueSource;
use clap::{ArgMatches, Subcommand};
use engram_seams::Seams;
use futures::future::LocalBoxFuture;

use crate::context::{ClientArgs, DatabaseUse, Open, WithClient};
use crate::options::scope;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::help::Group;
use crate::terminal::output::Output;

/// An `async fn` is compiled in the crate that polls it. Behind this type it is compiled only here.
#[doc(hidden)]
pub type Running<'a> = LocalBoxFuture<'a, Result<Exit, Failure>>;

/// The rows stand in their groups of `engram --help`. A row is the help text, the arguments and the
/// call that runs the command. Two parts are optional: `database`, unless the command needs an
/// existing one, and `accepts_dot` for `--output dot`.
macro_rules! commands {
    (|$args:ident, $client:ident, $seams:ident, $open:ident, $matches:ident| $($group:ident {$(
        $(#[$help:meta])* $name:ident($type:ty) => $run:expr
        $(, database: $database:expr)? $(, accepts_dot: $dot:literal)?;
    )*})*) => {
        #[derive(Debug, Subcommand)]
        #[non_exhaustive]
        pub enum ClientCommand {
            $($(
                $(#[$help])*
                #[command(display_order = Group::$group as usize)]
                $name(WithClient<$type>),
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

            pub fn client_mut(&mut self) -> &mut ClientArgs {
                match self {
                    $($(Self::$name(with) => &mut with.client,)*)*
                }
            }

            #[must_use]
            #[allow(unused_variables, reason = "not every row looks at its arguments")]
            pub fn database_use(&self) -> DatabaseUse {
                match self {
                    $($($(Self::$name(WithClient { args: $args, .. }) => $database,)?)*)*
                    _ => DatabaseUse::Existing,
                }
            }

            fn accepts_dot(&self) -> bool {
                match self {
                    $($($(Self::$name(_) => $dot,)?)*)*
                    _ => false,
                }
            }

            fn dispatch<'a>(&'a self, $seams: &'a Seams, $open: Option<Open>, $matches: Option<&'a ArgMatches>) -> Running<'a> {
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
    |args, client, seams, open, matches|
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
        #[command(arg = scope::arg())]
        Add(add::AddArgs) => add::run(args, client, seams),
            database: DatabaseUse::Create;
        /// Find the memories that answer a question in words
        #[command(arg = scope::arg())]
        Search(search::SearchArgs) => search::search(args, client);
        /// Print the passages that answer a question, within a token budget
        #[command(arg = scope::arg())]
        Context(search::ContextArgs) => search::context(args, client);
        /// Serve memory to an agent over the Model Context Protocol
        ///
        /// Offers the nine tools of the reference memory server, and remember, search, context, related, list,
        /// read_session and forget. It speaks on standard input and output unless --http is given, and creates its
        /// space if that is missing.
        #[command(arg = scope::arg())]
        Mcp(mcp::McpArgs) => mcp::run(args, matches, client, open),
            // It opens the directory itself, after it has checked its arguments.
            database: DatabaseUse::None, accepts_dot: true;
    }
    Memories {
        /// Store a memory
        #[command(arg = scope::arg())]
        Remember(memory::RememberArgs) => memory::remember(args, client);
        /// Show memories by id
        #[command(arg = scope::arg())]
        Get(memory::GetArgs) => memory::get(args, client);
        /// Change the named fields of a memory and keep the rest
        #[command(arg = scope::arg())]
        Update(update::UpdateArgs) => update::run(args, client);
        /// Make a memory a new version of the fact that another one states
        ///
        /// The earlier one is valid until the later one begins, so a search finds the one that holds at its time.
        /// Nothing is deleted. Versions may arrive in any order.
        #[command(arg = scope::arg())]
        Supersede(supersede::SupersedeArgs) => supersede::run(args, client);
        /// List the memories that match a filter
        #[command(arg = scope::arg())]
        List(list::ListArgs) => list::list(args, client);
        /// Count the memories that match a filter
        #[command(arg = scope::arg())]
        Count(list::CountArgs) => list::count(args, client);
        /// List the scopes of a space, with what each holds
        #[command(arg = scope::arg())]
        Scopes(contents::ContentsArgs) => contents::scopes(args, client);
        /// List the documents of a space
        #[command(arg = scope::arg())]
        Documents(contents::ContentsArgs) => contents::documents(args, client);
        /// List the conversations of a space
        #[command(arg = scope::arg())]
        Sessions(contents::ContentsArgs) => contents::sessions(args, client);
        /// Print the messages of a conversation, in the order spoken
        #[command(arg = scope::arg())]
        Messages(contents::MessagesArgs) => contents::messages(args, client);
        /// Remove a memory, or all that match a filter, with their associations
        #[command(arg = scope::arg())]
        Forget(memory::ForgetArgs) => memory::forget(args, client);
        /// Find the memories nearest to a vector or to another memory
        #[command(arg = scope::arg())]
        Recall(recall::RecallArgs) => recall::run(args, client);
        /// Group similar episodes into semantic memories, once or on a schedule
        ///
        /// A semantic memory has the centroid of its episodes, the most central text, and an association
        /// instance_of from each. A second run changes nothing, and one that was interrupted can be repeated.
        /// Episodes are kept unless --forget-older-than is given.
        #[command(arg = scope::arg())]
        Consolidate(consolidate::ConsolidateArgs) => consolidate::run(args, client);
    }
    Graph {
        /// Run Cypher: a statement, a file of statements, or an interactive shell
        ///
        /// Memories are nodes, and associations are relationships. Each statement is a transaction of its
        /// own, except with --transaction or between the lines :begin and :commit. A file stops at its first
        /// error, and what was committed before that stays. With --output json, each statement prints one
        /// line: {"columns": [..], "rows": [[..]]}, with "changes" and "plan" if it has any.
        #[command(arg = scope::arg(), mut_arg("output", query::with_csv), mut_arg("deadline", query::with_long_default))]
        Query(query::QueryArgs) => query::run(args, matches, client);
        /// Associate one memory with another
        #[command(arg = scope::arg())]
        Associate(edge::AssociateArgs) => edge::associate(args, client);
        /// Add evidence of weight 1 to an association
        #[command(arg = scope::arg())]
        Strengthen(edge::StrengthenArgs) => edge::strengthen(args, client);
        /// Remove an association
        #[command(arg = scope::arg())]
        Dissociate(edge::EdgeArgs) => edge::dissociate(args, client);
        /// Atomically replace those outgoing associations of a memory that have a given source
        ///
        /// Associations with another source, or none, are never changed. Without new associations, the
        /// command only removes.
        #[command(arg = scope::arg())]
        ReplaceEdges(replace_edges::ReplaceEdgesArgs) => replace_edges::run(args, client);
        /// Show a memory's associations, or the memories within a number of hops
        #[command(arg = scope::arg())]
        Neighbors(edge::NeighborsArgs) => edge::neighbors(args, client);
        /// Find the shortest or the strongest path between two memories
        #[command(arg = scope::arg())]
        Path(walk::PathArgs) => walk::path(args, client),
            accepts_dot: true;
        /// Say whether any path of associations leads from one memory to another
        #[command(arg = scope::arg())]
        Reaches(reaches::ReachesArgs) => reaches::run(args, client);
        /// Show the connected component of a memory
        #[command(arg = scope::arg())]
        Component(walk::ComponentArgs) => walk::component(args, client);
        /// Spread activation along associations
        #[command(arg = scope::arg())]
        Spread(spread::SpreadArgs) => spread::run(args, client),
            accepts_dot: true;
    }
    History {
        /// Print the changes of a space as they happen
        ///
        /// The watch resumes by itself after a node fails. With --output json, each change is one line, and
        /// a line of kind "cursor" follows the changes that it covers.
        #[command(arg = scope::arg())]
        Watch(history::watch::WatchArgs) => history::watch::run(args, client);
        /// Show the changes of a memory, the newest first
        #[command(arg = scope::arg())]
        History(history::versions::HistoryArgs) => history::versions::run(args, client);
        /// Create, list and drop tags, which name a state of a space
        Tag(history::pins::TagArgs) => history::pins::tag(args, client);
        /// Create, list and drop branches; every command takes SPACE@BRANCH as its space
        Branch(history::pins::BranchArgs) => history::pins::branch(args, client);
        /// Show what differs between two states of a space and its branches
        #[command(arg = scope::arg())]
        Diff(history::diff::DiffArgs) => history::diff::run(args, client);
        /// Merge a branch into its parent, or a parent into its branch
        ///
        /// While conflicts are open, nothing is changed and the exit code is 1. The target is "ours".
        Merge(history::merge::MergeArgs) => history::merge::merge(args, client);
        /// Undo all changes since a point, as new changes
        #[command(arg = scope::arg())]
        Revert(history::merge::RevertArgs) => history::merge::revert(args, client);
        /// Work offline in a directory, and sync it with a cluster
        ///
        /// --local names this device's directory, and --endpoint the cluster. A sync that leaves conflicts open
        /// ends with exit code 1.
        Sync(sync::SyncArgs) => sync::run(args, client),
            database: args.database_use();
    }
    Data {
        /// Create, list, describe, alter and drop spaces
        Space(space::SpaceArgs) => space::run_parsed(args, matches, client, seams),
            database: args.database_use();
        /// Switch the vector index of a space and its branches to other codes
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
        #[command(arg = scope::arg())]
        Import(import::ImportArgs) => import::run(args, client, seams),
            database: args.database_use();
        /// Export a space to a directory that `engram import` can read
        #[command(arg = scope::arg())]
        Export(export::ExportArgs) => export::run(args, client, seams);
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
        Backup(backup::BackupArgs) => backup::run_parsed(args, matches, client, seams),
            database: args.database_use();
        /// Create spaces from a backup, with their keys, quotas, schedules and devices, or one from a pack
        #[command(arg = backup::identity_arg(), args = backup::part_args(), arg = backup::as_of_arg(), arg = scope::arg())]
        Restore(backup::RestoreArgs) => backup::restore_parsed(args, (matches, open), client, seams),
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
        #[command(arg = scope::arg())]
        Quota(quota::QuotaArgs) => quota::run(args, client);
    }
}

impl ClientCommand {
    /// # Errors
    /// The failure that the command ends with; the caller prints it.
    pub async fn run(&self, seams: &Seams) -> Result<Exit, Failure> {
        self.check_output()?;
        self.dispatch(seams, None, None).await
    }

    /// Runs the command that was parsed from `matches`, on its directory if it names one.
    #[doc(hidden)]
    pub fn run_parsed<'a>(
        &'a mut self,
        matches: &'a ArgMatches,
        seams: &'a Seams,
        open: Open,
    ) -> Running<'a> {
        Box::pin(async move {
            // A sync uses both the directory and the cluster.
            if let Self::Sync(sync) = self {
                if matches.contains_id("pack") {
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
            if let Some(scope) = scope::of(matches) {
                self.client_mut().set_scope(scope);
            }
            self.check_output()?;
            let usage = self.database_use();
            self.client_mut().open_local(usage, open).await?;
            let ended = self.dispatch(seams, Some(open), Some(matches)).await;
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
