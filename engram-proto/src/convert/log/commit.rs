//! The commit of a transaction in the log. It travels in the bytes of a history command, behind a zero, with which no
//! record begins.

use bytes::Bytes;
use engram_types::transaction::Commit;
use prost::Message as _;

use super::required;
use crate::convert::{DecodeError, decode_record, encode_record};
use crate::log as wire;

const MARK: u8 = 0;

pub(super) fn encode(commit: &Commit) -> Bytes {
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

/// `None` if the bytes are those of another command.
pub(super) fn decode(bytes: &Bytes) -> Option<Result<Commit, DecodeError>> {
    (bytes.first() == Some(&MARK)).then(|| {
        let message = wire::Commit::decode(bytes.slice(1..))?;
        let unknown = (bytes.len() - 1).abs_diff(message.encoded_len());
        if unknown > 0 {
            return Err(DecodeError::UnknownFields { unknown });
        }
        Ok(Commit {
            premises: decode_record(&message.premises)?,
            edges: decode_record(&message.edges)?,
            write: required("write", message.write)?.try_into()?,
        })
    })
}
