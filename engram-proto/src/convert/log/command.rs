//! A partition's commands, and what applying one answers.

use engram_types::command::{Applied, OpOutcome, PartitionCommand};
use engram_types::limits::HASH_SLOTS;
use engram_types::model::{Hlc, MarkId, Sequence, SlotRange, SpaceConfig};

use super::{all, compat, known, required};
use crate::convert::{DecodeError, decode_record, encode_record};
use crate::log as wire;

impl From<&PartitionCommand> for wire::PartitionCommand {
    fn from(command: &PartitionCommand) -> Self {
        use wire::partition_command::Command;
        let command = match command {
            PartitionCommand::Create { config, slots } => Command::Create(create(config, *slots)),
            PartitionCommand::CreateWithHistory {
                config,
                slots,
                fork,
                stamp,
            } => Command::CreateWithHistory(wire::CreateWithHistory {
                create: Some(create(config, *slots)),
                fork: fork.as_ref().map(encode_record).unwrap_or_default(),
                stamp: stamp.0,
            }),
            PartitionCommand::History { stamp, command } => Command::History(wire::History {
                stamp: stamp.0,
                command: compat::encode(command),
            }),
            PartitionCommand::Sync { stamp, command } => Command::Sync(wire::DeviceSync {
                stamp: stamp.0,
                command: encode_record(command),
            }),
            PartitionCommand::Split(command) => Command::Split(encode_record(command)),
            PartitionCommand::Write(write) => Command::Write(write.into()),
            PartitionCommand::Adopt { deltas } => Command::Adopt(wire::Adopt {
                deltas: deltas.iter().map(Into::into).collect(),
            }),
            PartitionCommand::Fold { frontier, edges } => Command::Fold(wire::Fold {
                frontier: Some(frontier.into()),
                edges: edges.iter().map(Into::into).collect(),
            }),
            PartitionCommand::Mark { mark } => Command::Mark(wire::Mark { mark: mark.0 }),
            PartitionCommand::Load(load) => Command::Load(load.into()),
            PartitionCommand::Renew => Command::Renew(wire::Renew {}),
            PartitionCommand::Reembed(reembed) => Command::Reembed(reembed.into()),
            PartitionCommand::Drop => Command::Drop(wire::Drop {}),
        };
        Self {
            command: Some(command),
        }
    }
}

impl TryFrom<wire::PartitionCommand> for PartitionCommand {
    type Error = DecodeError;

    fn try_from(message: wire::PartitionCommand) -> Result<Self, DecodeError> {
        use wire::partition_command::Command;
        Ok(match known("a command", message.command)? {
            Command::Create(create) => Self::Create {
                config: required("config", create.config)?.try_into()?,
                slots: slot_range(create.slot_start, create.slot_end)?,
            },
            Command::CreateWithHistory(wire::CreateWithHistory {
                create,
                fork,
                stamp,
            }) => {
                let create = required("create", create)?;
                Self::CreateWithHistory {
                    config: required("config", create.config)?.try_into()?,
                    slots: slot_range(create.slot_start, create.slot_end)?,
                    fork: (!fork.is_empty())
                        .then(|| decode_record(&fork))
                        .transpose()?,
                    stamp: Hlc(stamp),
                }
            }
            Command::History(history) => Self::History {
                stamp: Hlc(history.stamp),
                command: compat::decode(&history.command)?,
            },
            Command::Sync(sync) => Self::Sync {
                stamp: Hlc(sync.stamp),
                command: decode_record(&sync.command)?,
            },
            Command::Split(command) => Self::Split(decode_record(&command)?),
            Command::Write(write) => Self::Write(write.try_into()?),
            Command::Adopt(adopt) => Self::Adopt {
                deltas: all(adopt.deltas)?,
            },
            Command::Fold(fold) => Self::Fold {
                frontier: required("frontier", fold.frontier)?.try_into()?,
                edges: all(fold.edges)?,
            },
            Command::Mark(mark) => Self::Mark {
                mark: MarkId(mark.mark),
            },
            Command::Load(load) => Self::Load(load.try_into()?),
            Command::Renew(wire::Renew {}) => Self::Renew,
            Command::Reembed(reembed) => Self::Reembed(reembed.try_into()?),
            Command::Drop(wire::Drop {}) => Self::Drop,
        })
    }
}

fn create(config: &SpaceConfig, slots: SlotRange) -> wire::Create {
    wire::Create {
        config: Some(config.into()),
        slot_start: u32::from(slots.start),
        slot_end: u32::from(slots.end),
    }
}

pub(super) fn slot_range(start: u32, end: u32) -> Result<SlotRange, DecodeError> {
    let bound = |what, slot: u32| match u16::try_from(slot) {
        Ok(slot) if slot <= HASH_SLOTS => Ok(slot),
        _ => Err(DecodeError::OutOfRange {
            what,
            actual: u64::from(slot),
        }),
    };
    let range = SlotRange {
        start: bound("slot_start", start)?,
        end: bound("slot_end", end)?,
    };
    if range.start < range.end {
        Ok(range)
    } else {
        Err(DecodeError::OutOfRange {
            what: "slot_end",
            actual: u64::from(end),
        })
    }
}

impl From<&Applied> for wire::Applied {
    fn from(applied: &Applied) -> Self {
        let outcome = |(index, outcome): &(u32, OpOutcome)| wire::Outcome {
            index: *index,
            outcome: Some(outcome.into()),
        };
        Self {
            sequence: applied.sequence.0,
            outcomes: applied.outcomes.iter().map(outcome).collect(),
        }
    }
}

impl TryFrom<wire::Applied> for Applied {
    type Error = DecodeError;

    fn try_from(message: wire::Applied) -> Result<Self, DecodeError> {
        let outcome = |outcome: wire::Outcome| -> Result<_, DecodeError> {
            Ok((
                outcome.index,
                known("an outcome", outcome.outcome)?.try_into()?,
            ))
        };
        Ok(Self {
            sequence: Sequence(message.sequence),
            outcomes: message
                .outcomes
                .into_iter()
                .map(outcome)
                .collect::<Result<_, DecodeError>>()?,
        })
    }
}
