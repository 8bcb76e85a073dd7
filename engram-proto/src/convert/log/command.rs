//! A partition's commands, and what applying one answers.

use bytes::Bytes;
use engram_types::command::{
    Applied, InternalCommand, OpOutcome, OverlayDelta, PartitionCommand, Reembed,
};
use engram_types::device_sync::SyncCommand;
use engram_types::history::HistoryCommand;
use engram_types::limits::HASH_SLOTS;
use engram_types::model::{Hlc, SlotRange, SpaceConfig};
use engram_types::split::SplitCommand;
use engram_types::transaction::Commit;

use super::field::{Field, conversions, fields, message, oneof};
use super::op::check_order;
use super::{known, required};
use crate::convert::{DecodeError, decode_record, encode_record};
use crate::log::{self as wire, partition_command::Command};

conversions! { PartitionCommand as wire::PartitionCommand, Applied as wire::Applied }

oneof! { PartitionCommand as Command {
    Load(load),
    Reembed(reembed),
    Split(command),
    Commit(commit),
} and {
    Adopt { deltas } in Adopt,
    Fold { frontier, edges } in Fold,
    Mark { mark } in Mark,
    History { stamp, command } in History,
    Sync { stamp, command } in DeviceSync,
    Internal { stamp, command } in Internal,
    Renew in Renew,
    Drop in Drop,
} except {
    encode {
        Self::Write(write) => Command::Write(encode_record(write)),
        Self::Create { config, slots } => Command::Create(create(config, *slots)),
        Self::CreateWithHistory { config, slots, fork, stamp } => Command::CreateWithHistory(wire::CreateWithHistory {
            create: Some(create(config, *slots)),
            fork: fork.as_ref().map(encode_record).unwrap_or_default(),
            stamp: stamp.0,
        }),
    }
    decode {
        Command::Write(write) => Self::Write(decode_record(&write)?),
        Command::OldWrite(write) => Self::Write(write.try_into()?),
        Command::Create(create) => Self::Create {
            config: required("config", create.config)?.try_into()?,
            slots: slot_range(create.slot_start, create.slot_end)?,
        },
        Command::CreateWithHistory(wire::CreateWithHistory { create, fork, stamp }) => {
            let create = required("create", create)?;
            Self::CreateWithHistory {
                config: required("config", create.config)?.try_into()?,
                slots: slot_range(create.slot_start, create.slot_end)?,
                fork: (!fork.is_empty()).then(|| decode_record(&fork)).transpose()?,
                stamp: Hlc(stamp),
            }
        },
    }
} }

message! { Applied as Applied { sequence, outcomes } }

fields! {
    PartitionCommand as wire::PartitionCommand:
        |it| wire::PartitionCommand { command: Some(Field::encode(it)) },
        |what, it| {
            let command: Self = Field::decode(what, known("a command", it.command)?)?;
            command.write().map_or(Ok(()), check_order).map(|()| command)
        };
    Reembed as wire::Reembed: |it| it.into(), |_, it| it.try_into();
    OverlayDelta as wire::OverlayDelta: |it| it.into(), |_, it| it.try_into();
    Box<Commit>, HistoryCommand, InternalCommand, SyncCommand, SplitCommand as Bytes: |it| encode_record(it), |_, it| decode_record(&it);
    (u32, OpOutcome) as wire::Outcome:
        |it| wire::Outcome { index: it.0, outcome: Some((&it.1).into()) },
        |_, it| Ok((it.index, known("an outcome", it.outcome)?.try_into()?));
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
