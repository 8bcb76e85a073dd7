//! The groups in which `engram --help` lists the commands.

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
    (Group::Graph, "Associations"),
    (Group::History, "History and sync"),
    (Group::Data, "Spaces, files and code"),
    (Group::Operations, "Operations"),
    (Group::Access, "Access"),
    (Group::Shell, "Shell"),
];

/// Makes the help of `root` list its commands by group, each group in the order of definition.
#[doc(hidden)]
#[must_use]
pub fn with_groups(root: Command) -> Command {
    let mut listing = String::new();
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
    let style = *root.get_styles().get_header();
    let template = [
        "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}",
        &format!("{style}Options:{style:#}\n"),
        "{options}{after-help}",
    ];
    root.before_help(listing).help_template(template.concat())
}
