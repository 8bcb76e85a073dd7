//! Generates the code from the `.proto` files without a system `protoc`.

use std::path::PathBuf;

const FILES: &[&str] = &[
    "engram/v1/engram.proto",
    "engram/v1/consolidation.proto",
    "engram/v1/conversations.proto",
    "engram/v1/cypher.proto",
    "engram/v1/disks.proto",
    "engram/v1/edits.proto",
    "engram/v1/history.proto",
    "engram/v1/indexes.proto",
    "engram/v1/lookup.proto",
    "engram/v1/packs.proto",
    "engram/v1/recovery.proto",
    "engram/v1/retrieval.proto",
    "engram/v1/scaling.proto",
    "engram/v1/splits.proto",
    "engram/v1/sync.proto",
    "engram/v1/tenancy.proto",
    "engram/v1/text.proto",
    "engram/v1/value.proto",
    "engram/log/v1/log.proto",
    "engram/control/v1/control.proto",
    "engram/peer/v1/bootstrap.proto",
    "engram/peer/v1/calls.proto",
    "engram/peer/v1/cluster.proto",
    "engram/peer/v1/disk.proto",
    "engram/peer/v1/forward.proto",
    "engram/peer/v1/overlay.proto",
    "engram/peer/v1/raft.proto",
    "engram/peer/v1/spread.proto",
    "engram/peer/v1/tables.proto",
    "engram/peer/v1/text.proto",
    "engram/peer/v1/volatile.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(FILES, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(
        out.join("engram.bin"),
        prost::Message::encode_to_vec(&descriptors),
    )?;
    let families = std::env::var("CARGO_CFG_TARGET_FAMILY").unwrap_or_default();
    let has_grpc = !families.contains("wasm");
    // Maps of log entries are ordered, so that a command has one encoding.
    tonic_prost_build::configure()
        .build_client(has_grpc)
        .build_server(has_grpc)
        .bytes(".")
        .btree_map(".engram.log.v1")
        .btree_map(".engram.v1.ValueObject")
        .btree_map(".engram.v1.Layout")
        .btree_map(".engram.v1.QueryRequest")
        .btree_map(".engram.v1.QueryResponse")
        .btree_map(".engram.peer.v1.CountCallsResponse")
        // Answers have a hundred of them, mostly without content.
        .boxed(".engram.v1.Activated.memory")
        .boxed(".engram.peer.v1.Call.request.read")
        .boxed(".engram.peer.v1.CallAnswer.response.read")
        .compile_fds(descriptors)?;
    Ok(())
}
