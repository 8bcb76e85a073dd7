//! The pages of options, generated from the help texts.

use clap::{Arg, ArgAction, Command};

use super::{Page, one_line};
use crate::contract::surface::{self, commands::arguments};

fn visible(command: &Command) -> impl Iterator<Item = &Arg> {
    arguments(command).filter(|arg| !arg.is_hide_set())
}

fn usage(arg: &Arg) -> String {
    let value = arg.get_value_names().and_then(<[_]>::first);
    let value = value.map_or_else(|| arg.get_id().as_str().to_uppercase(), ToString::to_string);
    let values = arg.get_num_args().unwrap_or_default();
    let short = arg
        .get_short()
        .map(|it| format!("`-{it}`, "))
        .unwrap_or_default();
    match arg.get_long() {
        None => format!("`{value}`"),
        Some(long) if !values.takes_values() => format!("{short}`--{long}`"),
        Some(long) if values.min_values() == 0 => format!("{short}`--{long}[={value}]`"),
        Some(long) => format!("{short}`--{long} {value}`"),
    }
}

fn variable(arg: &Arg) -> String {
    arg.get_env()
        .map(|it| format!("`{}`", it.display()))
        .unwrap_or_default()
}

/// The default and the meaning. Defaults that clap does not know stand in the help text.
fn describe(arg: &Arg, page: &mut Page) -> [String; 2] {
    let help = arg.get_long_help().or(arg.get_help());
    let help = one_line(&help.map(ToString::to_string).unwrap_or_default());
    if help.is_empty() {
        page.problems
            .push(format!("Add a doc comment to the option {}.", usage(arg)));
    }
    let stated = help
        .strip_suffix(']')
        .and_then(|it| it.rsplit_once("[default: "));
    let (meaning, default) = match (stated, arg.get_default_values().first()) {
        (Some((meaning, default)), _) => (meaning, default.to_owned()),
        (None, Some(value))
            if arg.get_action().takes_values() && !arg.is_hide_default_value_set() =>
        {
            (help.as_str(), value.display().to_string())
        }
        _ if arg.is_required_set() => (help.as_str(), "required".to_owned()),
        _ => (help.as_str(), String::new()),
    };
    let mut meaning = format!("{}.", meaning.trim_end_matches([' ', '.']));
    let values = arg.get_possible_values();
    let values = values
        .iter()
        .filter(|it| !it.is_hide_set())
        .map(|it| match it.get_help() {
            Some(help) => format!("`{}` ({})", it.get_name(), one_line(&help.to_string())),
            None => format!("`{}`", it.get_name()),
        });
    let values: Vec<String> = values.collect();
    if !values.is_empty() {
        meaning.push_str(&format!(" Values: {}.", values.join(", ")));
    }
    if matches!(arg.get_action(), ArgAction::Append) && !meaning.to_lowercase().contains("repeat") {
        meaning.push_str(" May be repeated.");
    }
    [default, meaning]
}

pub fn configuration(old: &str) -> Page {
    let mut page = Page::below_marker(old);
    let commands = surface::commands::all(engram_node::cli::definition());
    let find = |name: &str| {
        &commands
            .iter()
            .find(|(it, _)| it == name)
            .expect("a command")
            .1
    };

    let mut keys = surface::configuration::keys();
    let mut rows = Vec::new();
    for arg in visible(find("engram start")) {
        let key = keys
            .iter()
            .find(|key| key.rsplit('.').next() == Some(arg.get_id().as_str()))
            .cloned();
        let key = key
            .and_then(|key| keys.take(&key))
            .map(|key| format!("`{key}`"));
        let [default, meaning] = describe(arg, &mut page);
        rows.push([
            usage(arg),
            variable(arg),
            key.unwrap_or_default(),
            default,
            meaning,
        ]);
    }
    // These have no flag; docs/guides/embedders.md describes them.
    keys.remove("embedders");
    keys.remove("allowed_models");
    for key in keys {
        page.problems.push(format!(
            "The file key `{key}` needs a field of that name in `StartArgs`."
        ));
    }
    page.paragraph("## Options of a node");
    page.table(
        ["flag", "environment", "file key", "default", "meaning"],
        &rows,
    );

    let mut rows = Vec::new();
    for arg in visible(find("engram get")).filter(|arg| arg.is_global_set()) {
        let [default, meaning] = describe(arg, &mut page);
        rows.push([usage(arg), variable(arg), default, meaning]);
    }
    page.paragraph("## Connection options");
    page.paragraph("Every command that talks to a cluster takes these options.");
    page.table(["flag", "environment", "default", "meaning"], &rows);
    page
}

pub fn commands(old: &str) -> Page {
    let mut page = Page::below_marker(old);
    for (name, command) in surface::commands::all(engram_node::cli::definition()) {
        if command.has_subcommands() || command.is_hide_set() {
            continue;
        }
        page.paragraph(&format!("## {name}"));
        let about = command.get_long_about().or(command.get_about());
        let about = about.map(ToString::to_string).unwrap_or_default();
        // Indented lines are laid out for a terminal.
        if about.contains("\n  ") {
            page.paragraph(&format!("```text\n{about}\n```"));
        } else {
            page.paragraph(&about);
        }
        if name == "engram start" {
            page.paragraph("See [configuration](configuration.md#options-of-a-node).");
            continue;
        }
        let mut rows = Vec::new();
        for arg in visible(&command).filter(|arg| !arg.is_global_set()) {
            let [default, mut meaning] = describe(arg, &mut page);
            if arg.get_env().is_some() {
                meaning.push_str(&format!(" Environment: {}.", variable(arg)));
            }
            rows.push([usage(arg), default, meaning]);
        }
        page.table(["argument", "default", "meaning"], &rows);
    }
    page
}
