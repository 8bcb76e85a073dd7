//! `--scope`, for the commands that take it.

use clap::Args;
use engram_types::scope::Scope;

#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct Scoped {
    /// Read and write only in this scope, such as one user or project
    #[arg(long, value_name = "NAME", value_parser = Scope::new, help_heading = None)]
    pub scope: Option<Scope>,
}
