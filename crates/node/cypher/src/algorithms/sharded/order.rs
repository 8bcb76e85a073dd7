//! What a statement tells all shards to do in one round.

use super::Key;
use super::places::Division;
use super::sweeps::{Setup, Turn};
use super::wire::{Packed as _, Reader, items, malformed, put_all};
use crate::Result;
use crate::algorithms::page_rank::Sums;

/// The rows that `ORDER BY score LIMIT count` can return. Rows that tie with the last one are among them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Top {
    pub count: usize,
    pub descends: bool,
}

/// The round in which a message was written.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Written {
    Before,
    Now,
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
    /// Takes the edges that were sent, and prepares the partitioned PageRank.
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
    /// Reports the size of the shard.
    Measure,
    /// Takes the edges that were sent, and counts those that end at each node, for the default PageRank.
    Tally(Setup),
    /// Sends each node to the shard that sorts its key.
    Deal,
    /// Sorts them, and counts them by in-degree.
    Sort,
    /// Answers with their places in a sweep.
    Place,
    /// Tells the places to the shards whose edges end there.
    Publish,
    /// Sends the nodes and edges to the hosts of their blocks.
    Pack,
    /// Takes them, and asks for the shares that they need from other hosts.
    Unpack,
    /// Takes these requests.
    Subscribe,
    /// Sweeps one block. Only its host does anything.
    Turn(Turn),
    /// Sends the scores, divided by their total, to the shards of their nodes.
    Return {
        total: f64,
    },
    /// Makes those scores the result.
    Collect(Option<Top>),
}

impl Order {
    /// Which message of `sender` the shard `receiver` reads in this round, if any.
    pub fn reads(&self, sender: usize, receiver: usize) -> Option<Written> {
        match self {
            Self::Turn(turn) => {
                let is_read = receiver == turn.host() && sender < turn.division.hosts as usize;
                is_read.then_some(if sender < receiver {
                    Written::Now
                } else {
                    Written::Before
                })
            }
            Self::Locate
            | Self::Connect { .. }
            | Self::Rank { .. }
            | Self::Push { .. }
            | Self::Merge
            | Self::Ask
            | Self::Answer
            | Self::Tally(_)
            | Self::Deal
            | Self::Sort
            | Self::Place
            | Self::Publish
            | Self::Pack
            | Self::Unpack
            | Self::Subscribe
            | Self::Collect(_) => Some(Written::Before),
            Self::Announce
            | Self::Export
            | Self::Restart(_)
            | Self::Scores(_)
            | Self::Unite
            | Self::Roots
            | Self::Measure
            | Self::Return { .. } => None,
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
            Self::Scores(top) => put_top(7, top, &mut out),
            Self::Collect(top) => put_top(8, top, &mut out),
            Self::Unite => out.push(9),
            Self::Merge => out.push(10),
            Self::Ask => out.push(11),
            Self::Answer => out.push(12),
            Self::Roots => out.push(13),
            Self::Measure => out.push(14),
            Self::Tally(it) => {
                out.extend([15, it.is_weighted.into(), it.is_personal.into()]);
                put_all(&[it.division.hosts, it.division.laps], &mut out);
                put_all(&[it.damping, it.restart_part], &mut out);
            }
            Self::Deal => out.push(16),
            Self::Sort => out.push(17),
            Self::Place => out.push(18),
            Self::Publish => out.push(19),
            Self::Pack => out.push(20),
            Self::Unpack => out.push(21),
            Self::Subscribe => out.push(22),
            Self::Turn(it) => {
                out.push(23);
                put_all(&[it.division.hosts, it.division.laps, it.block], &mut out);
                put_all(
                    &[it.sums.changes, it.sums.total, it.sums.restarts],
                    &mut out,
                );
                put_all(it.restarts.as_slice(), &mut out);
            }
            Self::Return { total } => {
                out.push(24);
                total.put(&mut out);
            }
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
            7 => Self::Scores(read_top(&mut from)?),
            8 => Self::Collect(read_top(&mut from)?),
            9 => Self::Unite,
            10 => Self::Merge,
            11 => Self::Ask,
            12 => Self::Answer,
            13 => Self::Roots,
            14 => Self::Measure,
            15 => Self::Tally(Setup {
                is_weighted: flag(&mut from)?,
                is_personal: flag(&mut from)?,
                division: read_division(&mut from)?,
                damping: from.one()?,
                restart_part: from.one()?,
            }),
            16 => Self::Deal,
            17 => Self::Sort,
            18 => Self::Place,
            19 => Self::Publish,
            20 => Self::Pack,
            21 => Self::Unpack,
            22 => Self::Subscribe,
            23 => Self::Turn(Turn {
                division: read_division(&mut from)?,
                block: from.one()?,
                sums: Sums {
                    changes: from.one()?,
                    total: from.one()?,
                    restarts: from.one()?,
                },
                restarts: items(from.0).next(),
            }),
            24 => Self::Return { total: from.one()? },
            _ => return Err(malformed()),
        })
    }
}

fn put_top(code: u8, top: Option<Top>, out: &mut Vec<u8>) {
    out.push(code);
    if let Some(top) = top {
        out.push(top.descends.into());
        (top.count as u64).put(out);
    }
}

fn read_top(from: &mut Reader<'_>) -> Result<Option<Top>> {
    if from.0.is_empty() {
        return Ok(None);
    }
    Ok(Some(Top {
        descends: from.one::<u8>()? != 0,
        count: from.one::<u64>()?.try_into().unwrap_or(usize::MAX),
    }))
}

fn read_division(from: &mut Reader<'_>) -> Result<Division> {
    let (hosts, laps) = (from.one::<u32>()?, from.one::<u32>()?);
    let blocks = hosts.checked_mul(laps).filter(|it| *it > 0);
    blocks
        .map(|_| Division { hosts, laps })
        .ok_or_else(malformed)
}
