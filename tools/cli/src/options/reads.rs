//! `--stale` and `--direction`.

use clap::{Args, ValueEnum};
use engram_client::types as v1;

use super::point::AsOfArgs;

#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct ReadArgs {
    /// Read from any replica; the result may be out of date
    #[arg(long)]
    pub stale: bool,
    #[command(flatten)]
    pub past: AsOfArgs,
}

impl ReadArgs {
    pub fn consistency(&self) -> i32 {
        consistency(self.stale)
    }
}

pub fn consistency(stale: bool) -> i32 {
    match stale {
        true => v1::Consistency::Stale.into(),
        false => v1::Consistency::Linearizable.into(),
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum DirectionArg {
    #[default]
    Out,
    In,
    Both,
}

impl From<DirectionArg> for i32 {
    fn from(direction: DirectionArg) -> Self {
        use v1::neighbors_request::Direction;
        match direction {
            DirectionArg::Out => Direction::Out.into(),
            DirectionArg::In => Direction::In.into(),
            DirectionArg::Both => Direction::Both.into(),
        }
    }
}
