//! `--scope`. The released argument types can gain no field, so its value is read from the matches.

use clap::{Arg, ArgMatches};
use engram_types::scope::Scope;

const ID: &str = "scope";

pub(crate) fn arg() -> Arg {
    Arg::new(ID)
        .long(ID)
        .value_name("NAME")
        .value_parser(Scope::new)
        .help("Use only the memories of this scope, such as one user or project")
}

pub(crate) fn of(matches: &ArgMatches) -> Option<&str> {
    Some(matches.try_get_one::<Scope>(ID).ok()??.name())
}
