//! Commands and options, from the definition that parses them.

use std::collections::BTreeSet;

use clap::{Arg, ArgAction, Command};

/// Separates a command from an argument that it cannot do without.
pub const REQUIRES: &str = " requires ";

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

pub fn facts(root: Command) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    for (name, command) in all(root) {
        // A global option is listed with the top-level command that passes it down.
        let is_nested = name.matches(' ').count() > 1;
        for arg in arguments(&command).filter(|arg| !(is_nested && arg.is_global_set())) {
            let longs = arg
                .get_long()
                .into_iter()
                .chain(arg.get_all_aliases().unwrap_or_default());
            let position = arg
                .get_index()
                .map(|index| format!("<{index}:{}>", arg.get_id()));
            let spellings: Vec<String> =
                longs.map(|it| format!("--{it}")).chain(position).collect();
            if let Some(spelling) = spellings.first().filter(|_| arg.is_required_set()) {
                facts.insert(format!("{name}{REQUIRES}{spelling}"));
            }
            for spelling in spellings {
                facts.extend(
                    traits(arg)
                        .iter()
                        .map(|it| format!("{name} {spelling} {it}")),
                );
            }
        }
        facts.insert(name);
    }
    facts
}

fn traits(arg: &Arg) -> Vec<String> {
    let values = arg.get_num_args().unwrap_or_default();
    let flags = [
        (values.min_values() == 0, "is a switch"),
        (values.takes_values(), "takes a value"),
        (matches!(arg.get_action(), ArgAction::Append), "repeats"),
        (arg.is_global_set(), "is global"),
    ];
    let flags = flags.iter().filter(|(holds, _)| *holds);
    let mut traits: Vec<String> = flags.map(|(_, text)| (*text).to_owned()).collect();
    let shorts = arg
        .get_short()
        .into_iter()
        .chain(arg.get_all_short_aliases().unwrap_or_default());
    traits.extend(shorts.map(|short| format!("is also -{short}")));
    traits.extend(
        arg.get_env()
            .map(|name| format!("reads {}", name.display())),
    );
    traits.extend(
        arg.get_value_delimiter()
            .map(|it| format!("splits at '{it}'")),
    );
    for value in arg.get_possible_values() {
        traits.extend(
            value
                .get_name_and_aliases()
                .map(|it| format!("accepts {it}")),
        );
    }
    traits
}
