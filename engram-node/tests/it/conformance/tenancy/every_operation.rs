//! Every method of the descriptors, called by those who may not. A new method is refused, or fails here.

use engram_client::types as v1;
use futures::future::join_all;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor};
use serde_json::{Value, json};

use super::{FOREIGN, HIDDEN, OWN, Tenants, key, mcp, wire};

/// Methods that name no space and answer a tenant, with what concerns its own spaces.
const LISTINGS: [&str; 8] = [
    "ListSpaces",
    "Status",
    "ListNodes",
    "ListMoves",
    "DescribeDisks",
    "ListOverdueLocks",
    "ReportBackup",
    "TerminateTransactions",
];
/// Methods that take an empty name for all of the caller's spaces.
const FILTERED: [&str; 4] = [
    "ListPartitions",
    "ListJobs",
    "ListTransactions",
    "ListStatementStatistics",
];
/// Methods that name a space and are for an admin of all spaces nevertheless.
const CLUSTER_WIDE: [&str; 3] = ["AlterSpace", "SetQuota", "SetScaling"];
const MISSING: &str = "team-b/absent";

/// The code and the message of a refusal, or the answer as text.
type Outcome = Result<String, (String, String)>;

#[derive(Clone, Copy, Debug)]
enum Door {
    Grpc,
    Http,
}

/// One method, and for a pipeline one kind of call.
struct Operation {
    method: MethodDescriptor,
    pipelined: Option<prost_reflect::FieldDescriptor>,
}

fn operations() -> Vec<Operation> {
    let pool = DescriptorPool::decode(engram_proto::DESCRIPTORS).expect("descriptors");
    let call = pool.get_message_by_name("engram.v1.Call").expect("a call");
    let mut operations = Vec::new();
    for service in pool
        .services()
        .filter(|it| it.package_name() == "engram.v1")
    {
        for method in service.methods() {
            let kinds = match method.name() {
                "Pipeline" => Vec::from_iter(
                    call.fields()
                        .filter(|it| it.containing_oneof().is_some())
                        .map(Some),
                ),
                _ => vec![None],
            };
            operations.extend(kinds.into_iter().map(|pipelined| Operation {
                method: method.clone(),
                pipelined,
            }));
        }
    }
    operations
}

impl Operation {
    fn request(&self) -> MessageDescriptor {
        let pipelined = self
            .pipelined
            .as_ref()
            .and_then(|it| it.kind().as_message().cloned());
        pipelined.unwrap_or_else(|| self.method.input())
    }

    /// The fields that name a space.
    fn space_fields(&self) -> Vec<&'static str> {
        let request = self.request();
        let names: &[&'static str] = match self.method.parent_service().name() {
            "Spaces" | "Splits" => &["name"],
            "History" => &["space", "revision", "base", "source", "target"],
            _ => &["space"],
        };
        let present = names
            .iter()
            .filter(|it| request.get_field_by_name(it).is_some());
        present.copied().collect()
    }

    fn doors(&self) -> &'static [Door] {
        match self.method.is_client_streaming() && self.method.name() != "Import" {
            true => &[Door::Grpc],
            false => &[Door::Grpc, Door::Http],
        }
    }

    /// Calls it with `space` in `field`, and the caller's own space in the other fields of spaces.
    async fn call(
        &self,
        (address, door): (&str, Door),
        secret: Option<&str>,
        field: &str,
        space: &str,
    ) -> Outcome {
        let mut texts = Vec::from_iter(
            self.space_fields()
                .into_iter()
                .map(|it| (it, if it == field { space } else { OWN })),
        );
        if self.request().get_field_by_name("id").is_some() {
            texts.push(("id", "m"));
        }
        let path = format!(
            "/{}/{}",
            self.method.parent_service().full_name(),
            self.method.name()
        );
        match door {
            Door::Grpc => self.over_grpc((address, &path), secret, &texts).await,
            Door::Http => {
                let request = Value::from_iter(texts);
                let (_, reply) = wire::http((address, &path), secret, &request).await;
                let text = |key| reply["error"][key].as_str().map(str::to_owned);
                text("code")
                    .zip(text("message"))
                    .map_or(Ok(reply.to_string()), Err)
            }
        }
    }

    async fn over_grpc(
        &self,
        target: (&str, &str),
        secret: Option<&str>,
        texts: &[(&str, &str)],
    ) -> Outcome {
        use prost_reflect::Value;
        let mut request = DynamicMessage::new(self.request());
        for (field, text) in texts {
            request.set_field_by_name(field, Value::String((*text).to_owned()));
        }
        let mut encoded = request.encode_to_vec();
        if let Some(kind) = &self.pipelined {
            let mut call = DynamicMessage::new(kind.parent_message().clone());
            call.set_field(kind, Value::Message(request));
            let calls = vec![call.transcode_to::<v1::Call>().expect("a call")];
            encoded = v1::Calls {
                calls,
                given_up: Vec::new(),
            }
            .encode_to_vec();
        }
        let refusal = |status: tonic::Status| (wire::code(&status), status.message().to_owned());
        let mut replies = wire::grpc(target, secret, vec![encoded], false)
            .await
            .map_err(refusal)?;
        let reply = replies
            .message()
            .await
            .map_err(refusal)?
            .unwrap_or_default();
        if self.pipelined.is_some() {
            let mut answers = v1::CallAnswers::decode(reply.clone())
                .expect("answers")
                .answers;
            if let Some(v1::call_answer::Answer::Failure(failure)) = answers.remove(0).answer {
                let detail = v1::ErrorDetail::decode(failure.details).expect("a detail");
                return Err((detail.code, failure.message));
            }
        }
        Ok(String::from_utf8_lossy(&reply).into_owned())
    }
}

fn code(outcome: &Outcome) -> &str {
    outcome.as_ref().err().map_or("OK", |(code, _)| code)
}

/// All that the refused calls could have changed.
async fn state(tenants: &Tenants) -> String {
    let root = &tenants.root;
    let partitions = root.partitions(Some(FOREIGN)).await.expect("partitions");
    let sequences = Vec::from_iter(partitions.iter().map(|it| it.replicas[0].sequence));
    let nodes = Vec::from_iter(root.nodes().await.expect("nodes").iter().map(|it| it.state));
    let (spaces, keys) = (root.list_spaces().await, root.list_keys().await);
    let (quota, memory) = (
        root.quota(FOREIGN).await,
        root.space(FOREIGN).get("m").await,
    );
    format!("{sequences:?} {nodes:?} {spaces:?} {keys:?} {quota:?} {memory:?}")
}

async fn another_tenant_learns_nothing(operation: &Operation, door: (&str, Door), secret: &str) {
    let (name, fields) = (operation.method.name(), operation.space_fields());
    let what = format!("{name} through {:?}", door.1);
    if fields.is_empty() {
        let outcome = operation.call(door, Some(secret), "", "").await;
        let expected = if LISTINGS.contains(&name) {
            "OK"
        } else {
            "CLUSTER_FORBIDDEN"
        };
        assert_eq!(code(&outcome), expected, "{what}");
        assert!(
            !format!("{outcome:?}").contains("team-b"),
            "{what}: {outcome:?}"
        );
    }
    let expected = if CLUSTER_WIDE.contains(&name) {
        "CLUSTER_FORBIDDEN"
    } else {
        "SPACE_FORBIDDEN"
    };
    for field in fields {
        for suffix in ["", "@team-a/own", ":team-a/own"] {
            let mut outcomes = Vec::new();
            for space in [FOREIGN, MISSING] {
                let outcome = operation
                    .call(door, Some(secret), field, &format!("{space}{suffix}"))
                    .await;
                assert_eq!(code(&outcome), expected, "{what}, {field}: {outcome:?}");
                outcomes.push(format!("{outcome:?}").replace(space, "SPACE"));
            }
            assert_eq!(
                outcomes[0], outcomes[1],
                "{what} tells whether a space exists"
            );
        }
        let outcome = operation.call(door, Some(secret), field, "").await;
        assert_eq!(
            outcome.is_ok(),
            FILTERED.contains(&name),
            "{what}: {outcome:?}"
        );
        assert!(
            !format!("{outcome:?}").contains("team-b"),
            "{what}: {outcome:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_operation_serves_a_caller_without_access() {
    let tenants = Tenants::start(1, &[]).await;
    let (address, admin) = (tenants.address(0), v1::KeyRole::Admin);
    let tenant = tenants
        .secret(key("tenant", admin, &["team-a/*", "memory"]))
        .await;
    let expired = v1::CreateKeyRequest {
        lifetime_millis: 1,
        ..key("expired", admin, &["*"])
    };
    let expired = tenants.secret(expired).await;
    let revoked = tenants.secret(key("revoked", admin, &["*"])).await;
    let mut session = mcp::Session::start(
        address,
        Some(&revoked),
        &["--space", FOREIGN, "--read-only"],
    )
    .expect("it starts");
    assert!(
        session
            .call("search", &json!({ "query": "launch" }))
            .contains(HIDDEN)
    );
    drop(session);
    let mut session = mcp::Session::start(
        address,
        Some(&revoked),
        &["--embedder", "none", "--code", FOREIGN],
    )
    .expect("it starts");
    tenants.root.revoke_key("revoked").await.expect("revoked");
    let unknown = format!("engram_key_{:064}", 0);
    let strangers = [
        (None, "TOKEN_REQUIRED"),
        (Some(unknown.as_str()), "TOKEN_UNKNOWN"),
        (Some(expired.as_str()), "KEY_EXPIRED"),
        (Some(revoked.as_str()), "KEY_REVOKED"),
    ];

    let (before, operations) = (state(&tenants).await, operations());
    for operations in operations.chunks(16) {
        join_all(operations.iter().map(async |operation| {
            let field = operation
                .space_fields()
                .first()
                .copied()
                .unwrap_or_default();
            for &door in operation.doors() {
                for (secret, expected) in strangers {
                    let outcome = operation
                        .call((address, door), secret, field, FOREIGN)
                        .await;
                    assert_eq!(
                        code(&outcome),
                        expected,
                        "{} through {door:?}",
                        operation.method.name()
                    );
                }
                another_tenant_learns_nothing(operation, (address, door), &tenant).await;
            }
        }))
        .await;
    }
    session.every_tool_fails(FOREIGN, "KEY_REVOKED");
    for (secret, expected) in strangers {
        let said = mcp::Session::start(address, secret, &["--space", FOREIGN]).err();
        assert!(
            said.as_ref().is_some_and(|it| it.contains(expected)),
            "{said:?}"
        );
    }
    mcp::another_tenant_learns_nothing(address, &tenant);
    assert_eq!(state(&tenants).await, before);

    let client = tenants.client(0, &tenant).build().expect("a client");
    let status = client.status().await.expect("a status");
    assert_eq!(
        (status.spaces, status.partitions, status.control_index),
        (2, 2, 0)
    );
    assert_eq!(client.nodes().await.expect("nodes")[0].replicas, 2);

    // The same requests pass for a space of the tenant, so it was the name that they were refused for.
    let own = operations
        .iter()
        .filter(|it| !CLUSTER_WIDE.contains(&it.method.name()));
    join_all(own.map(async |operation| {
        if let Some(field) = operation.space_fields().first() {
            let outcome = operation
                .call((address, Door::Grpc), Some(&tenant), field, "team-a/absent")
                .await;
            assert!(
                !code(&outcome).ends_with("_FORBIDDEN"),
                "{}: {outcome:?}",
                operation.method.name()
            );
        }
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_for_one_scope_reaches_nothing_else() {
    let tenants = Tenants::start(1, &[]).await;
    let (address, own) = (tenants.address(0), format!("{OWN}{{ann}}"));
    let bob = tenants.root.space(OWN).scope("bob");
    bob.remember(super::memory("m", HIDDEN))
        .await
        .expect("stored");
    let secret = tenants
        .secret(key("ann", v1::KeyRole::Admin, &[&own]))
        .await;
    join_all(operations().iter().map(async |operation| {
        let name = operation.method.name();
        for (field, door) in (operation.space_fields().into_iter())
            .flat_map(|field| operation.doors().iter().map(move |door| (field, *door)))
        {
            for suffix in ["", "{bob}", "{ann}{bob}", "{bob}{ann}", "{an}", "{*}"] {
                let space = format!("{OWN}{suffix}");
                let outcome = operation
                    .call((address, door), Some(&secret), field, &space)
                    .await;
                assert!(outcome.is_err(), "{name} of {space}: {outcome:?}");
            }
            let outcome = format!(
                "{:?}",
                operation
                    .call((address, Door::Grpc), Some(&secret), field, &own)
                    .await
            );
            assert!(
                !outcome.contains(HIDDEN) && !outcome.contains("our own note"),
                "{name}: {outcome}"
            );
        }
    }))
    .await;
    assert_eq!(
        bob.get("m").await.expect("read").expect("there").content,
        HIDDEN
    );
    assert!(
        tenants
            .root
            .space(OWN)
            .get("m")
            .await
            .expect("read")
            .is_some()
    );

    let options = ["--space", OWN, "--scope", "ann"];
    let mut session = mcp::Session::start(address, Some(&secret), &options).expect("it starts");
    session.call("remember", &json!({ "text": "the launch is secret" }));
    let found = session.call("search", &json!({ "query": "launch" }));
    assert!(
        found.contains("is secret") && !found.contains(HIDDEN),
        "{found}"
    );
    let request = json!({ "space": OWN, "scope": "ann" });
    let (_, listed) =
        wire::http((address, "/engram.v1.Lookup/List"), Some(&secret), &request).await;
    assert!(listed.to_string().contains("is secret"), "{listed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_message_of_a_stream_and_each_request_id_stays_in_its_space() {
    let tenants = Tenants::start(1, &[]).await;
    let address = tenants.address(0);
    let secret = tenants
        .secret(key("a", v1::KeyRole::Write, &["team-a/*"]))
        .await;
    let batch = |space: &str, id| {
        let memories = vec![super::memory(id, "imported")];
        v1::ImportBatch {
            space: space.into(),
            memories,
            ..Default::default()
        }
        .encode_to_vec()
    };
    let batches = vec![
        batch(OWN, "first"),
        batch(FOREIGN, "m"),
        batch(OWN, "third"),
    ];
    let acks = wire::grpc(
        (address, "/engram.v1.Memories/Import"),
        Some(&secret),
        batches,
        false,
    )
    .await;
    let mut acks = acks.expect("a stream");
    assert!(acks.message().await.expect("the first batch").is_some());
    assert_eq!(
        wire::code(&acks.message().await.expect_err("refused")),
        "SPACE_FORBIDDEN"
    );
    let kept = tenants.root.space(FOREIGN).get("m").await.expect("read");
    assert_eq!(kept.expect("there").content, HIDDEN);
    assert_eq!(tenants.root.space(OWN).get("third").await, Ok(None));

    // Both spaces are small, so one Raft group carries them.
    let client =
        uuid::Builder::from_unix_timestamp_millis(tenants.seams.clock.wall_millis(), &[7; 10])
            .into_uuid();
    for (space, secret, id) in [
        (FOREIGN, super::ROOT_TOKEN, "theirs"),
        (OWN, secret.as_str(), "ours"),
    ] {
        let request = json!({ "space": space, "request": { "client": client.to_string(), "counter": 1 }, "memory": { "id": id } });
        let (_, reply) = wire::http(
            (address, "/engram.v1.Memories/Remember"),
            Some(secret),
            &request,
        )
        .await;
        assert_eq!(
            (&reply["id"], &reply["created"]),
            (&json!(id), &json!(true)),
            "{reply}"
        );
        assert!(
            tenants
                .root
                .space(space)
                .get(id)
                .await
                .expect("read")
                .is_some()
        );
    }

    let reader = tenants
        .secret(key("reader", v1::KeyRole::Read, &[OWN]))
        .await;
    let space = tenants
        .client(0, &reader)
        .build()
        .expect("a client")
        .space(OWN);
    assert!(space.get("m").await.expect("read").is_some());
    let refused = space.remember(super::memory("m", "changed")).await;
    assert_eq!(refused.expect_err("refused").code, "ROLE_TOO_LOW");
}
