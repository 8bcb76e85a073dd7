//! The bytes of the log's variant `history`, which also carries internal commands. They are a record, or a commit
//! behind a zero, with which no record begins.

use bytes::Bytes;
use engram_types::command::InternalCommand;
use engram_types::history::HistoryCommand;
use engram_types::transaction::Commit;
use prost::Message as _;

use super::required;
use crate::convert::{DecodeError, decode_record, encode_record};
use crate::log as wire;

const MARK: u8 = 0;

pub(super) fn encode(command: &HistoryCommand) -> Bytes {
    let HistoryCommand::Internal(InternalCommand::Commit(commit)) = command else {
        return encode_record(command);
    };
    let message = wire::Commit {
        premises: encode_record(&commit.premises),
        edges: encode_record(&commit.edges),
        write: Some((&commit.write).into()),
    };
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(MARK);
    message.encode_raw(&mut bytes);
    bytes.into()
}

pub(super) fn decode(bytes: &Bytes) -> Result<HistoryCommand, DecodeError> {
    if bytes.first() != Some(&MARK) {
        return decode_record(bytes);
    }
    let message = wire::Commit::decode(bytes.slice(1..))?;
    let unknown = (bytes.len() - 1).abs_diff(message.encoded_len());
    if unknown > 0 {
        return Err(DecodeError::UnknownFields { unknown });
    }
    let commit = Box::new(Commit {
        premises: decode_record(&message.premises)?,
        edges: decode_record(&message.edges)?,
        write: required("write", message.write)?.try_into()?,
    });
    Ok(HistoryCommand::Internal(InternalCommand::Commit(commit)))
}

#[cfg(test)]
mod tests {
    use engram_types::command::{PartitionCommand, Write};
    use engram_types::model::{ClientId, Hlc, IndexCodes};

    use super::*;

    #[test]
    fn internal_commands_keep_their_places_in_the_log_of_0_3() {
        let write = Write {
            client: ClientId([1; 16]),
            counter: 1,
            retried: false,
            stamp: Hlc(5),
            ops: Vec::new(),
        };
        let (premises, edges) = Default::default();
        let commit = InternalCommand::Commit(Box::new(Commit {
            premises,
            edges,
            write,
        }));
        let set_codes = InternalCommand::SetCodes {
            codes: IndexCodes::Int8,
            map_index: 9,
        };
        for (command, stamp, start) in [(commit, 5, [0, 0x0a]), (set_codes, 0, [1, 7])] {
            let message = wire::PartitionCommand::from(&PartitionCommand::from(command.clone()));
            let Some(wire::partition_command::Command::History(history)) = &message.command else {
                panic!("{message:?} is in another variant");
            };
            assert_eq!((history.stamp, &history.command[..2]), (stamp, &start[..]));
            let decoded = PartitionCommand::try_from(message).unwrap();
            assert_eq!(*decoded.internal().unwrap().1, command);
        }
    }
}
