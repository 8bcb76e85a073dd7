//! Records of a Raft log, and the partition or control commands in them.

use engram_cluster::consensus::log::Header;
use engram_cluster::consensus::log::record::{CHAIN_START, decode, encode};
use engram_cluster::consensus::runtime::{Command, Entry, Payload};
use engram_cluster::control::wire::{decode_command, encode_command};
use engram_cluster::control::{ControlCommand, LocalFallback, MoveCause, NewMove, NewSpace};
use engram_core::command::PartitionCommand;
use engram_core::types::{GroupId, NodeId, Release, SlotRange};
use engram_proto::convert::{decode_group_command, encode_group_command};

use crate::samples;

pub fn seeds() -> Vec<Vec<u8>> {
    let mut commands = samples::commands();
    commands.push(PartitionCommand::Create {
        config: samples::config(),
        slots: SlotRange::ALL,
    });
    let data = commands
        .iter()
        .map(|command| encode_group_command(Release::FIRST, samples::PARTITION, command));
    let control = [
        ControlCommand::CreateSpace(NewSpace {
            config: samples::config(),
            replicas: 1,
            placement: vec![vec![NodeId(1)]],
            local_fallback: LocalFallback::default(),
        }),
        ControlCommand::StartMove(NewMove {
            group: GroupId(1),
            expected: vec![NodeId(1)],
            goal: vec![NodeId(2)],
            cause: MoveCause::Operator,
            now_millis: 1,
        }),
    ];
    let commands = data.chain(control.iter().map(encode_command));
    let payloads = commands.map(|bytes| Payload::Normal(Command(bytes)));
    let others = [Payload::Blank, Payload::Membership(samples::membership())];
    let record = |payload| {
        let log_id = samples::log_id(9);
        encode(CHAIN_START, &Entry { log_id, payload }).0
    };
    payloads.chain(others).map(record).collect()
}

pub fn check(input: &[u8]) -> bool {
    // A command without its record can change length without a matching change of the frame.
    check_command(input);
    check_record(input) || check_record(&with_checksum(input))
}

fn with_checksum(input: &[u8]) -> Vec<u8> {
    let mut record = input.to_vec();
    if let [version, a, b, c, d, rest @ ..] = &mut record[..] {
        let covered = [&CHAIN_START.to_be_bytes()[..], &[*version], rest].concat();
        [*a, *b, *c, *d] = crc32c::crc32c(&covered).to_be_bytes();
    }
    record
}

fn check_record(bytes: &[u8]) -> bool {
    let index = Header::read(bytes).map_or(0, |header| header.id.index);
    let Ok((entry, _)) = decode(CHAIN_START, index, bytes) else {
        return false;
    };
    let (written, checksum) = encode(CHAIN_START, &entry);
    let (again, _) = decode(CHAIN_START, index, &written).expect("a written record");
    assert_eq!(encode(CHAIN_START, &again), (written, checksum));
    assert!(decode(CHAIN_START + 1, index, bytes).is_err());
    if let Payload::Normal(command) = &entry.payload {
        check_command(&command.0);
    }
    true
}

fn check_command(bytes: &[u8]) {
    let newest = Release::from_number(u32::MAX);
    // Bytes are compared, because a property may be NaN.
    let rewrite = |bytes: &[u8]| {
        let (partition, command) = decode_group_command(newest, bytes).ok()?;
        Some(encode_group_command(newest, partition, &command))
    };
    if let Some(written) = rewrite(bytes) {
        assert_eq!(rewrite(&written), Some(written));
    }
    if let Ok(command) = decode_command(bytes) {
        assert_eq!(
            decode_command(&encode_command(&command)).ok(),
            Some(command)
        );
    }
}
