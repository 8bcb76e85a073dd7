//! The example in `engram --help`, and the groups in which it lists the commands.

use std::fmt::Write as _;

use clap::Command;

/// clap has only one heading for all commands, so a command has its group as its `display_order`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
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

/// Makes the help of `root` show an example and list its commands by group, each group in the order of definition.
#[doc(hidden)]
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
    root.before_help(listing).help_template(template.concat())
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
}
