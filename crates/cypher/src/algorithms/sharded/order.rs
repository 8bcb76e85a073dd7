//! What a statement tells all shards to do in one round.

use super::Key;
use super::wire::{Packed as _, Reader, items, malformed, put_all};
use crate::Result;

/// The rows that `ORDER BY score LIMIT count` can return. Rows that tie with the last one are among them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Top {
    pub count: usize,
    pub descends: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Order {
    /// Sends the keys of the ghosts to their shards.
    Announce,
    /// Answers with the numbers of those nodes.
    Locate,
    /// Drops the edges without a target, and sends those that are followed backwards to their targets' shards.
    Connect {
        forward: bool,
        backward: bool,
    },
    /// Makes the shard's arrays its result.
    Export,
    /// Takes the edges that were sent, and prepares PageRank.
    Rank {
        is_weighted: bool,
        is_personal: bool,
    },
    /// Adds those of these ascending keys that the shard has to the nodes at which walks restart.
    Restart(Vec<Key>),
    /// Adds what has arrived, times `gain`, and `restart` at each such node. Then passes on whole multiples of `unit`.
    Push {
        gain: f64,
        restart: f64,
        unit: f64,
    },
    /// Makes the scores the result.
    Scores(Option<Top>),
    /// Joins the ends of the shard's own edges.
    Unite,
    /// Joins the nodes that other shards have found connected.
    Merge,
    /// Asks the shards of foreign roots for their roots. It first takes the answers to the last questions.
    Ask,
    Answer,
    /// Makes the roots the result.
    Roots,
}

impl Order {
    /// Whether the round reads the messages of the round before.
    pub fn reads_messages(&self) -> bool {
        match self {
            Self::Locate
            | Self::Connect { .. }
            | Self::Rank { .. }
            | Self::Push { .. }
            | Self::Merge
            | Self::Ask
            | Self::Answer => true,
            Self::Announce
            | Self::Export
            | Self::Restart(_)
            | Self::Scores(_)
            | Self::Unite
            | Self::Roots => false,
        }
    }

    /// The first byte is part of the peer protocol.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match *self {
            Self::Announce => out.push(0),
            Self::Locate => out.push(1),
            Self::Connect { forward, backward } => out.extend([2, forward.into(), backward.into()]),
            Self::Export => out.push(3),
            Self::Rank {
                is_weighted,
                is_personal,
            } => out.extend([4, is_weighted.into(), is_personal.into()]),
            Self::Restart(ref keys) => {
                out.push(5);
                put_all(keys, &mut out);
            }
            Self::Push {
                gain,
                restart,
                unit,
            } => {
                out.push(6);
                put_all(&[gain, restart, unit], &mut out);
            }
            Self::Scores(None) => out.push(7),
            Self::Scores(Some(top)) => {
                out.extend([8, top.descends.into()]);
                (top.count as u64).put(&mut out);
            }
            Self::Unite => out.push(9),
            Self::Merge => out.push(10),
            Self::Ask => out.push(11),
            Self::Answer => out.push(12),
            Self::Roots => out.push(13),
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut from = Reader(bytes);
        let flag = |from: &mut Reader<'_>| from.one::<u8>().map(|it| it != 0);
        Ok(match from.one::<u8>()? {
            0 => Self::Announce,
            1 => Self::Locate,
            2 => Self::Connect {
                forward: flag(&mut from)?,
                backward: flag(&mut from)?,
            },
            3 => Self::Export,
            4 => Self::Rank {
                is_weighted: flag(&mut from)?,
                is_personal: flag(&mut from)?,
            },
            5 => Self::Restart(items(from.0).collect()),
            6 => Self::Push {
                gain: from.one()?,
                restart: from.one()?,
                unit: from.one()?,
            },
            7 => Self::Scores(None),
            8 => Self::Scores(Some(Top {
                descends: flag(&mut from)?,
                count: from.one::<u64>()?.try_into().unwrap_or(usize::MAX),
            })),
            9 => Self::Unite,
            10 => Self::Merge,
            11 => Self::Ask,
            12 => Self::Answer,
            13 => Self::Roots,
            _ => return Err(malformed()),
        })
    }
}
