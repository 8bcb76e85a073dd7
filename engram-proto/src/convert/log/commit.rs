//! A transaction in a log entry.

use bytes::Bytes;
use engram_types::command::Write;
use engram_types::model::Hlc;
use engram_types::transaction::Commit;
use prost::Message;

use super::op::{op_to_wire, ops_from_wire};
use super::{client, required};
use crate::convert::{DecodeError, decode_record, encode_record};

/// [`crate::log::Commit`], with the same bytes.
#[derive(Message)]
struct EncodedCommit {
    #[prost(bytes = "bytes", tag = "1")]
    premises: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    edges: Bytes,
    #[prost(message, optional, tag = "3")]
    write: Option<EncodedWrite>,
}

/// [`crate::log::Write`], whose operations are converted one at a time. Their messages take ten times as much memory as
/// their bytes, so those of a large commit would not stay in the processor's cache.
#[derive(Message)]
struct EncodedWrite {
    #[prost(bytes = "bytes", tag = "1")]
    client: Bytes,
    #[prost(uint64, tag = "2")]
    counter: u64,
    #[prost(bool, tag = "3")]
    retried: bool,
    #[prost(fixed64, tag = "4")]
    stamp: u64,
    #[prost(bytes = "bytes", repeated, tag = "5")]
    ops: Vec<Bytes>,
}

pub(super) fn encode(commit: &Commit) -> Bytes {
    let write = &commit.write;
    let op = |it| op_to_wire(it).encode_to_vec().into();
    let message = EncodedCommit {
        premises: encode_record(&commit.premises),
        edges: encode_record(&commit.edges),
        write: Some(EncodedWrite {
            client: write.client.0.to_vec().into(),
            counter: write.counter,
            retried: write.retried,
            stamp: write.stamp.0,
            ops: write.ops.iter().map(op).collect(),
        }),
    };
    message.encode_to_vec().into()
}

/// prost drops the fields that it does not know, so what it has kept must account for every byte.
fn decode_whole<M: Message + Default>(bytes: Bytes) -> Result<M, DecodeError> {
    let (length, message) = (bytes.len(), M::decode(bytes)?);
    match length.abs_diff(message.encoded_len()) {
        0 => Ok(message),
        unknown => Err(DecodeError::UnknownFields { unknown }),
    }
}

pub(super) fn decode(bytes: Bytes) -> Result<Commit, DecodeError> {
    let message: EncodedCommit = decode_whole(bytes)?;
    let write = required("write", message.write)?;
    Ok(Commit {
        premises: decode_record(&message.premises)?,
        edges: decode_record(&message.edges)?,
        write: Write {
            client: client(&write.client)?,
            counter: write.counter,
            retried: write.retried,
            stamp: Hlc(write.stamp),
            ops: ops_from_wire(write.ops.into_iter().map(decode_whole))?,
        },
    })
}

#[cfg(test)]
mod tests {
    use engram_types::command::Op;
    use engram_types::model::{ClientId, MemoryId};

    use super::*;
    use crate::log as wire;

    #[test]
    fn a_commit_has_the_bytes_of_its_message() {
        let expire = |index, id| (index, Op::Expire(MemoryId::new(id).unwrap()));
        let (premises, edges) = Default::default();
        let commit = Commit {
            premises,
            edges,
            write: Write {
                client: ClientId([1; 16]),
                counter: 7,
                retried: true,
                stamp: Hlc(5),
                ops: vec![expire(0, "a"), expire(3, "b")],
            },
        };
        let message = wire::Commit {
            premises: encode_record(&commit.premises),
            edges: encode_record(&commit.edges),
            write: Some((&commit.write).into()),
        };
        let bytes = encode(&commit);
        assert_eq!(bytes, message.encode_to_vec());
        assert_eq!(decode(bytes.clone()).unwrap(), commit);

        // The last operation gets a field of a later release.
        let mut later: EncodedCommit = decode_whole(bytes).unwrap();
        let op = later.write.as_mut().unwrap().ops.last_mut().unwrap();
        *op = [&op[..], &[0xf8, 0x07, 1]].concat().into();
        let refused = decode(later.encode_to_vec().into());
        assert!(matches!(
            refused,
            Err(DecodeError::UnknownFields { unknown: 3 })
        ));
    }
}
