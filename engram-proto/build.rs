//! Generates the code from the `.proto` files without a system `protoc`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

const FILES: &[&str] = &[
    "engram/v1/engram.proto",
    "engram/v1/activity.proto",
    "engram/v1/consolidation.proto",
    "engram/v1/contents.proto",
    "engram/v1/conversations.proto",
    "engram/v1/cypher.proto",
    "engram/v1/disks.proto",
    "engram/v1/edits.proto",
    "engram/v1/following.proto",
    "engram/v1/history.proto",
    "engram/v1/indexes.proto",
    "engram/v1/locks.proto",
    "engram/v1/lookup.proto",
    "engram/v1/packs.proto",
    "engram/v1/protection.proto",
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
    "engram/peer/v1/activity.proto",
    "engram/peer/v1/bootstrap.proto",
    "engram/peer/v1/calls.proto",
    "engram/peer/v1/cluster.proto",
    "engram/peer/v1/disk.proto",
    "engram/peer/v1/forward.proto",
    "engram/peer/v1/overlay.proto",
    "engram/peer/v1/raft.proto",
    "engram/peer/v1/spread.proto",
    "engram/peer/v1/tables.proto",
    "engram/peer/v1/volatile.proto",
];

/// The messages of `engram.v1` that implement `Serialize`, as `--output json` prints them. A session token is left out,
/// and an enum is a number, which the command replaces with its own word.
const SERIALIZED: &str = "\
    Activated ApiKey BackgroundJob Blocked Branch ConsolidatedGroup ConsolidationReport ConsolidationRules \
    ConsolidationSchedule ContextPassage ContextResponse CountResponse DescribeHistoryResponse Device DocumentSummary \
    FindPathResponse GetResponse Hit HopDone HybridScoring ListStatementStatisticsResponse ListTransactionsResponse \
    MergeConflict MissingActivation Move NearestSeed NeighborhoodMember NeighborhoodResponse NeighborsResponse Node \
    NodeCompaction Partition PartitionName PartitionProbe PartitionVerification PlanOperator PlannedMove PlannedTransfer \
    ReachesResponse ReembedResponse Replica ReplicaDigests RunningTransaction ScopeSummary SearchExplanation \
    SessionSummary SetNodeStateResponse Space SpreadAccounting SpreadResult StatementStatistics StatusResponse \
    SupersedeResponse Tag VerificationEvent VerifyResponse WalkStep";

/// Attributes of serde, each with the fields of those messages that get it.
const FIELD_ATTRIBUTES: [(&str, &str); 3] = [
    (
        "skip",
        "Activated.path Activated.path_reversed HopDone.attempt MergeConflict.base_edge MergeConflict.ours_edge \
         MergeConflict.theirs_edge Node.certificate_expires_millis NodeCompaction.finished ReembedResponse.revision \
         Replica.verification SearchExplanation.episodes SearchExplanation.support Space.decay Space.restores \
         SpreadResult.activated SpreadResult.direction",
    ),
    (
        "serialize_with = \"crate::convert::json::null_if_unset\"",
        "ApiKey.device_rate ApiKey.expires_millis ApiKey.rate ApiKey.revoked_millis ConsolidationSchedule.failure \
         ConsolidationSchedule.last_run_millis DescribeHistoryResponse.merging_from DescribeHistoryResponse.oldest_millis \
         Device.filter Device.retired_millis MergeConflict.ours_writer MergeConflict.theirs_writer NodeCompaction.problem \
         SessionSummary.scope Space.embedder SupersedeResponse.next SupersedeResponse.previous",
    ),
    (
        "serialize_with = \"crate::convert::json::hex\"",
        "ReplicaDigests.edge_digest ReplicaDigests.log_hash ReplicaDigests.memory_digest ReplicaDigests.topology_digest",
    ),
];

fn with_serde(mut builder: tonic_prost_build::Builder) -> tonic_prost_build::Builder {
    for message in SERIALIZED.split(' ') {
        let path = format!(".engram.v1.{message}");
        builder = builder.message_attribute(&path, "#[derive(serde::Serialize)]");
        builder = builder.field_attribute(format!("{path}.token"), "#[serde(skip)]");
    }
    for (attribute, fields) in FIELD_ATTRIBUTES {
        for field in fields.split(' ') {
            let path = format!(".engram.v1.{field}");
            builder = builder.field_attribute(path, format!("#[serde({attribute})]"));
        }
    }
    builder
}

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
    with_serde(tonic_prost_build::configure())
        .build_client(has_grpc)
        .build_server(has_grpc)
        .codec_path("crate::rpc::Codec")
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
        .compile_fds(descriptors.clone())?;
    if !has_grpc {
        return Ok(());
    }

    let (mut messages, mut unary_methods) = (BTreeSet::new(), BTreeMap::new());
    for file in &descriptors.file {
        for method in file.service.iter().flat_map(|service| &service.method) {
            messages.extend([method.input_type(), method.output_type()]);
            let is_unary = !method.client_streaming() && !method.server_streaming();
            *unary_methods.entry(file.package()).or_default() += usize::from(is_unary);
        }
    }
    std::fs::write(
        out.join("wire.rs"),
        messages.into_iter().map(wire_impl).collect::<String>(),
    )?;
    for (package, count) in unary_methods {
        let path = out.join(format!("{package}.rs"));
        std::fs::write(&path, erase_unary(&std::fs::read_to_string(&path)?, count)?)?;
    }
    Ok(())
}

fn wire_impl(message: &str) -> String {
    let path = message.replacen(".engram", "crate", 1).replace('.', "::");
    match message.starts_with(".engram.v1.") {
        true => format!("wire!({path});\n"),
        false => format!("#[cfg(feature = \"peer\")]\nwire!({path});\n"),
    }
}

/// Makes the `count` unary methods of a package share tonic's code (see `src/rpc.rs`). tonic's generator has no option
/// for that, so this edits one statement of each client method and adds one to each server method.
fn erase_unary(code: &str, count: usize) -> Result<String, &'static str> {
    const CALL: &str = "self.inner.unary(req, path, codec).await";
    const ERASED_CALL: &str = "Ok(codec.restore_response(\
        self.inner.unary(codec.erase_request(req), path, codec.erased()).await?))";
    const SERVER: &str = "let mut grpc = ";
    const SERVE: &str = "grpc.unary(method, req)";
    const ERASE: &str = "let (method, codec) = (codec.erase_method(method), codec.erased());";

    if [CALL, SERVE].map(|text| code.matches(text).count()) != [count; 2] {
        return Err("tonic generates other code for unary methods now: adapt `erase_unary`");
    }
    let code = code.replace(CALL, ERASED_CALL);
    let mut parts = code.split(SERVER);
    let mut edited = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        edited.extend([if part.contains(SERVE) { ERASE } else { "" }, SERVER, part]);
    }
    Ok(edited)
}
