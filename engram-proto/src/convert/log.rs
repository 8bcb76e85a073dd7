//! `engram.log.v1` <-> `engram_types::command`. Called by whoever proposes entries, by the replica
//! that applies them, and by the exchange of overlay deltas.
//!
//! What must hold: encode then decode is the identity, a command has one encoding, and an entry
//! with any part that this version does not know is refused whole, since replicas of two versions
//! that applied different parts of it would drift apart.

mod command;
mod config;
mod edges;
mod field;
mod load;
mod memory;
mod op;
mod overlay;
mod reembed;
mod scalars;
mod text;

use bytes::Bytes;
use engram_types::command::{Applied, PartitionCommand};
use engram_types::model::{ClientId, MemoryId, PartitionId, Relation, Release, Unit};
use engram_types::storage::TableRef;
use prost::Message as _;
use prost::encoding::{WireType, decode_key, decode_varint};

use super::{DecodeError, fixed};
use crate::log as wire;

/// The bytes of a log entry that is applied by the rules of `release`.
#[must_use]
pub fn encode_group_command(
    release: Release,
    partition: PartitionId,
    command: &PartitionCommand,
) -> Bytes {
    let command = Some(command.into());
    wire::GroupCommand {
        partition: partition.0,
        command,
        release: match release {
            Release::FIRST => 0,
            later => later.number(),
        },
    }
    .encode_to_vec()
    .into()
}

/// An entry for a program that reads `reads` and what was released before.
///
/// # Errors
/// When any part of the entry is malformed or not known to this version.
pub fn decode_group_command(
    reads: Release,
    bytes: &[u8],
) -> Result<(PartitionId, PartitionCommand), DecodeError> {
    let message = wire::GroupCommand::decode(bytes)?;
    let release = Release::from_number(message.release);
    if release > reads {
        return Err(DecodeError::Release { release, reads });
    }
    // prost drops fields it does not know; what it kept must account for every byte.
    match bytes.len().checked_sub(message.encoded_len()) {
        Some(0) => {}
        Some(unknown) => return Err(DecodeError::UnknownFields { unknown }),
        None => {
            return Err(DecodeError::Malformed(
                "an encoding shorter than its content".into(),
            ));
        }
    }
    let command = message.command.ok_or(DecodeError::Missing("command"))?;
    Ok((PartitionId(message.partition), command.try_into()?))
}

/// The release whose rules apply an entry that [`decode_group_command`] has accepted.
#[must_use]
pub fn release_of(entry: &[u8]) -> Release {
    /// The field of [`wire::GroupCommand`], so that the command is skipped.
    #[derive(Clone, prost::Message)]
    struct Named {
        #[prost(uint32, tag = "3")]
        release: u32,
    }
    let number = Named::decode(entry).map_or(0, |named| named.release);
    Release::from_number(number).max(Release::FIRST)
}

/// The tables that an entry needs: none, at the cost of a few bytes, unless it is a load.
#[must_use]
pub fn tables_of(entry: &[u8]) -> Vec<TableRef> {
    if command_tag(entry) != Some(load::TAG) {
        return Vec::new();
    }
    // Whoever applies it looks at its release.
    match decode_group_command(Release::from_number(u32::MAX), entry) {
        Ok((_, PartitionCommand::Load(load))) => load.tables,
        Ok(_) | Err(_) => Vec::new(),
    }
}

/// The field of [`wire::PartitionCommand`] that an entry has.
fn command_tag(mut entry: &[u8]) -> Option<u32> {
    const COMMAND: u32 = 2;
    let bytes = &mut entry;
    loop {
        let (tag, wire_type) = decode_key(bytes).ok()?;
        let value = match wire_type {
            WireType::Varint | WireType::LengthDelimited => decode_varint(bytes).ok()?,
            _ => return None,
        };
        if tag == COMMAND {
            return decode_key(bytes).ok().map(|(tag, _)| tag);
        }
        if wire_type == WireType::LengthDelimited {
            *bytes = bytes.get(usize::try_from(value).ok()?..)?;
        }
    }
}

/// The bytes of an answer.
#[must_use]
pub fn encode_applied(applied: &Applied) -> Bytes {
    wire::Applied::from(applied).encode_to_vec().into()
}

/// # Errors
/// When the answer is malformed or an outcome is of an unknown kind.
pub fn decode_applied(bytes: &[u8]) -> Result<Applied, DecodeError> {
    wire::Applied::decode(bytes)?.try_into()
}

fn unit(what: &'static str, bits: u64) -> Result<Unit, DecodeError> {
    Unit::from_bits(bits).ok_or(DecodeError::OutOfRange { what, actual: bits })
}

fn memory_id(what: &'static str, id: String) -> Result<MemoryId, DecodeError> {
    MemoryId::new(id).map_err(|why| DecodeError::MemoryId { what, why })
}

fn relation(name: String) -> Result<Relation, DecodeError> {
    Relation::new(&name).ok_or(DecodeError::Relation(name))
}

fn required<T>(what: &'static str, part: Option<T>) -> Result<T, DecodeError> {
    part.ok_or(DecodeError::Missing(what))
}

/// A part of a oneof: empty when the sender set a kind that this version does not know.
fn known<T>(what: &'static str, part: Option<T>) -> Result<T, DecodeError> {
    part.ok_or(DecodeError::NotUnderstood(what))
}

fn all<A, B: TryFrom<A, Error = DecodeError>>(items: Vec<A>) -> Result<Vec<B>, DecodeError> {
    items.into_iter().map(B::try_from).collect()
}

fn client(bytes: &[u8]) -> Result<ClientId, DecodeError> {
    fixed("client", bytes).map(ClientId)
}

fn floats_to_bytes(components: &[f32]) -> Bytes {
    components
        .iter()
        .flat_map(|value| value.to_le_bytes())
        .collect::<Vec<u8>>()
        .into()
}

fn floats_from_bytes(bytes: &[u8]) -> Result<Vec<f32>, DecodeError> {
    let (components, rest) = bytes.as_chunks::<4>();
    if !rest.is_empty() {
        let expected = components.len() * 4;
        return Err(DecodeError::Length {
            what: "embedding",
            expected,
            actual: bytes.len(),
        });
    }
    Ok(components
        .iter()
        .map(|four| f32::from_le_bytes(*four))
        .collect())
}

#[cfg(test)]
mod tests;
