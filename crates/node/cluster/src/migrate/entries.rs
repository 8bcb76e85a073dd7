//! Log entries of 0.3 and 0.4, which wrapped transactions and internal commands in a command of history.
//!
//! They are converted when they are read. Their stored bytes stay, because the hash of a partition's log covers them.

use bytes::Bytes;
use engram_core::command::PartitionCommand;
use engram_core::transaction::Commit;
use engram_core::types::{PartitionId, Release};
use engram_proto::convert::{
    DecodeError, decode_group_command, decode_record, encode_record, release_of,
};
use engram_proto::log::{self, partition_command::Command};
use prost::Message as _;

/// The first byte of a record.
const RECORD: u8 = 1;
/// Stood in place of that before a commit.
const COMMIT: u8 = 0;
/// The places that these variants had in `HistoryCommand`.
const OLD_SET_CODES: u8 = 7;
const OLD_INTERNAL: u8 = 8;
/// Its place in `InternalCommand`.
const SET_CODES: u8 = 8;

/// Decodes an entry of a data group, whichever release up to `reads` has logged it.
pub(crate) fn decode_entry(
    reads: Release,
    entry: &[u8],
) -> Result<(PartitionId, PartitionCommand), DecodeError> {
    let is_old = release_of(entry) < Release::FIFTH;
    let converted = is_old.then(|| unwrapped(entry)).flatten();
    decode_group_command(reads, converted.as_deref().unwrap_or(entry))
}

/// The entry as it is written now; `None` if it wraps nothing.
fn unwrapped(entry: &[u8]) -> Option<Vec<u8>> {
    let mut message = log::GroupCommand::decode(entry).ok()?;
    let place = message.command.as_mut()?.command.as_mut()?;
    let Command::History(log::History { stamp, command }) = place else {
        return None;
    };
    let internal = |start: &[u8], rest: &[u8]| {
        let (stamp, command) = (*stamp, [start, rest].concat().into());
        Command::Internal(log::Internal { stamp, command })
    };
    *place = match &command[..] {
        [COMMIT, ..] => Command::Commit(encode_record(&commit(command.slice(1..))?)),
        [RECORD, OLD_SET_CODES, rest @ ..] => internal(&[RECORD, SET_CODES], rest),
        [RECORD, OLD_INTERNAL, rest @ ..] => internal(&[RECORD], rest),
        _ => return None,
    };
    Some(message.encode_to_vec())
}

fn commit(message: Bytes) -> Option<Commit> {
    let message = log::Commit::decode(message).ok()?;
    Some(Commit {
        premises: decode_record(&message.premises).ok()?,
        edges: decode_record(&message.edges).ok()?,
        write: message.write?.try_into().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use engram_core::command::{InternalCommand, Write};
    use engram_core::history::HistoryCommand;
    use engram_core::keys;
    use engram_core::types::{ClientId, Hlc, IndexCodes};

    use super::*;

    #[test]
    fn what_history_wrapped_is_read_as_a_command_of_its_own() {
        let stamp = Hlc(5);
        let (premises, edges) = Default::default();
        let write = Write {
            client: ClientId([1; 16]),
            counter: 1,
            retried: false,
            stamp,
            ops: Vec::new(),
        };
        let commit = Commit {
            premises,
            edges,
            write,
        };
        let message = log::Commit {
            premises: keys::encode(&commit.premises).into(),
            edges: keys::encode(&commit.edges).into(),
            write: Some((&commit.write).into()),
        };
        let internal = |command| PartitionCommand::Internal { stamp, command };
        let (codes, map_index) = (IndexCodes::Int8, 9);
        let unpin = HistoryCommand::Unpin { pin: 8 };
        let cases = [
            (
                [vec![0], message.encode_to_vec()].concat(),
                PartitionCommand::Commit(Box::new(commit)),
            ),
            (
                keys::encode(&(7_u8, codes, map_index)),
                internal(InternalCommand::SetCodes { codes, map_index }),
            ),
            (
                vec![1, 8, 5, 1],
                internal(InternalCommand::AnnounceIdProperties { is_complete: true }),
            ),
            (
                vec![1, 3, 8],
                PartitionCommand::History {
                    stamp,
                    command: unpin,
                },
            ),
        ];
        for (bytes, expected) in cases {
            let (stamp, command) = (stamp.0, bytes.into());
            let command = Some(Command::History(log::History { stamp, command }));
            let entry = log::GroupCommand {
                partition: 3,
                command: Some(log::PartitionCommand { command }),
                release: Release::FOURTH.number(),
            };
            let decoded = decode_entry(Release::CURRENT, &entry.encode_to_vec());
            assert_eq!(decoded, Ok((PartitionId(3), expected)));
        }
    }
}
