//! Commands and options, from the definition that parses them.

use clap::{Arg, ArgAction, Command};

/// Every command with its full name, parents first.
pub fn all(mut root: Command) -> Vec<(String, Command)> {
    fn visit(name: &str, command: &Command, found: &mut Vec<(String, Command)>) {
        found.push((name.to_owned(), command.clone()));
        for child in command
            .get_subcommands()
            .filter(|it| it.get_name() != "help")
        {
            visit(&format!("{name} {}", child.get_name()), child, found);
        }
    }
    root.build();
    let mut found = Vec::new();
    visit("engram", &root, &mut found);
    found
}

/// The arguments of a command, without `--help` and `--version`.
pub fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_built_in = |arg: &&Arg| matches!(arg.get_action(), ArgAction::Help | ArgAction::Version);
    command.get_arguments().filter(move |arg| !is_built_in(arg))
}
