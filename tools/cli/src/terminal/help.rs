//! The example in `engram --help`, the groups in which it lists the commands, and the flags that `-h` shows.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// clap has only one heading for all commands, so a command has its group as its `display_order`.
#[derive(Clone, Copy, Debug)]
pub enum Group {
    /// Above the numbers that clap gives to commands without one.
    Start = 1_000,
    Memories,
    Graph,
    History,
    Data,
    Operations,
    Access,
    Shell,
}

const HEADINGS: [(Group, &str); 8] = [
    (Group::Start, "Start here"),
    (Group::Memories, "Memories"),
    (Group::Graph, "Cypher and associations"),
    (Group::History, "History and sync"),
    (Group::Data, "Spaces, files and code"),
    (Group::Operations, "Operations"),
    (Group::Access, "Access"),
    (Group::Shell, "Shell"),
];

const EXAMPLE: &str = r#"  echo "Ada has tea at four." | engram add notes --id tea --local ./memory
  engram search notes "when is tea?" --local ./memory

With --local DIR, a command works on a directory and needs no server.
With --endpoint, it connects to a cluster."#;

/// The flags that `-h` shows of a command with many. `--help` shows all.
const COMMON_FLAGS: &[(&str, &str)] = &[
    ("add", "messages label property id embedder watch scope"),
    ("associate", "relation weight replace source property scope"),
    ("bench", "memories dimension mix rate clients duration"),
    ("code index", "space repo rev watch embedder full"),
    ("consolidate", "filter similarity dry-run every scope"),
    ("context", "tokens mode filter since until as-of scope"),
    (
        "import",
        "memories edges embeddings from create replace column dry-run scope",
    ),
    ("mcp", "space read-only import code cypher http scope"),
    ("recall", "vector-file like limit filter spread as-of scope"),
    ("remember", "id label property edge vector-file scope"),
    ("restore", "id as-of space as identity dry-run scope"),
    (
        "search",
        "limit mode filter since until explain as-of scope",
    ),
    (
        "space alter",
        "replicas partitions keywords history dry-run",
    ),
    (
        "space create",
        "embedder dimension keywords metric partitions replicas",
    ),
    (
        "spread",
        "seed like hops direction relation filter limit explain scope",
    ),
    (
        "start",
        "data-dir listen peer-listen join initial-members config tls-dir token-file insecure",
    ),
    (
        "update",
        "content label unset-label property unset-property scope",
    ),
];
/// The same for the connection options of every client command.
const COMMON_CONNECTION_FLAGS: &str = "endpoint local output";

/// `path` names `command` as in [`COMMON_FLAGS`], and is empty for `engram` itself.
fn shorten(command: Command, path: &str) -> Command {
    let own = COMMON_FLAGS.iter().find(|it| it.0 == path).map(|it| it.1);
    let hide_if_rare = |arg: Arg| {
        let common = match arg.get_help_heading() {
            Some("Cluster") => Some(COMMON_CONNECTION_FLAGS),
            _ => own,
        };
        let is_rare = |(common, long): (&str, &str)| !common.split(' ').any(|it| it == long);
        let is_rare = common.zip(arg.get_long()).is_some_and(is_rare);
        arg.hide_short_help(is_rare)
    };
    command.mut_args(hide_if_rare).mut_subcommands(|child| {
        let path = format!("{path} {}", child.get_name());
        shorten(child, path.trim_start())
    })
}

/// Makes the help of `root` show an example and list its commands by group, each group in the order of definition.
/// The short help of each command then has only its common flags.
#[must_use]
pub fn with_groups(root: Command) -> Command {
    let style = *root.get_styles().get_header();
    let mut listing = format!("{style}Example:{style:#}\n{EXAMPLE}\n\n");
    for (group, heading) in HEADINGS {
        let members = root.get_subcommands();
        let members = members.filter(|it| it.get_display_order() == group as usize);
        let members = members
            .enumerate()
            .map(|(at, it)| it.clone().display_order(at));
        let mut section = Command::new("engram")
            .subcommands(members)
            .subcommand_help_heading(heading)
            .disable_help_flag(true)
            .disable_help_subcommand(true)
            .help_template("{all-args}");
        let _ = writeln!(listing, "{}", section.render_help().ansi());
    }
    listing.push_str("`engram help COMMAND` describes a command and its options.");
    let template = [
        "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}",
        &format!("{style}Options:{style:#}\n"),
        "{options}{after-help}",
    ];
    shorten(root, "")
        .before_help(listing)
        .help_template(template.concat())
}

#[cfg(test)]
mod tests {
    use clap::Subcommand as _;

    use super::*;
    use crate::ClientCommand;

    #[test]
    fn the_help_has_a_local_example_and_lists_query_under_cypher() {
        let root = ClientCommand::augment_subcommands(Command::new("engram"));
        let help = with_groups(root).render_help().to_string();
        for part in [
            "Example:\n  echo ",
            "--local DIR",
            "Cypher and associations:\n  query ",
        ] {
            assert!(help.contains(part), "{part} is not in {help}");
        }
    }

    #[test]
    fn the_common_flags_exist() {
        let root = ClientCommand::augment_subcommands(Command::new("engram"));
        // `start` belongs to the crate of the binary, whose tests look at its help.
        for (path, flags) in COMMON_FLAGS.iter().filter(|it| it.0 != "start") {
            let command = path.split(' ').fold(&root, |parent, name| {
                parent.find_subcommand(name).expect(path)
            });
            for flag in flags.split(' ') {
                let mut arguments = command.get_arguments();
                assert!(
                    arguments.any(|it| it.get_long() == Some(flag)),
                    "{path} --{flag}"
                );
            }
        }
        with_groups(root).debug_assert();
    }
}
