//! The cases' JSON as calls of the Rust client, and the answers as JSON. It covers the fields that cases use.

use engram_client::{Client, Error, Outcome, types as v1};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::conformance::door::Refusal;

pub async fn call(client: &Client, method: &str, request: &Value) -> Result<Value, Refusal> {
    let answer = match method.split_once('/') {
        Some(("Spaces", _)) => Box::pin(on_spaces(client, method, request)).await,
        Some(("Text", _)) => Box::pin(on_text(client, method, request)).await,
        Some(("Contents" | "Conversations", _)) => {
            Box::pin(on_contents(client, method, request)).await
        }
        Some(("History", _)) => Box::pin(on_history(client, method, request)).await,
        _ => Box::pin(on_memories(client, method, request)).await,
    };
    answer.map_err(|error| Refusal {
        code: error.code,
        message: error.message,
        is_not_applied: error.outcome == Outcome::NotApplied,
    })
}

fn field<T: DeserializeOwned + Default>(message: &Value, key: &str) -> T {
    let given = message.get(key).map(T::deserialize);
    given.map_or_else(T::default, |parsed| parsed.expect("the field's type"))
}

/// A message with the named fields taken from JSON, and the others as given or by default.
macro_rules! message {
    ($type:ident, $json:expr, [$($name:ident),*] $(, $other:ident: $value:expr)*) => {
        v1::$type {
            $($name: field($json, stringify!($name)),)*
            $($other: $value,)*
            ..Default::default()
        }
    };
}

fn memory_of(json: &Value) -> v1::Memory {
    let mut memory = message!(
        Memory,
        json,
        [
            id,
            content,
            embedding,
            labels,
            confidence,
            expires_at_millis
        ]
    );
    for (key, value) in field::<serde_json::Map<String, Value>>(json, "properties") {
        memory.set_property(key, value);
    }
    memory
}

fn update_of(json: &Value) -> v1::UpdateRequest {
    let set = field::<serde_json::Map<String, Value>>(json, "set_properties");
    let set = set.into_iter().map(|(key, value)| (key, value.into()));
    message!(UpdateRequest, json, [
        id, expected_version, content, embedding, unset_embedding, clear_labels, remove_labels, add_labels,
        clear_properties, unset_properties, confidence, expires_at_millis, unset_expiry
    ], set_properties: set.collect())
}

fn memory_json(memory: &v1::Memory) -> Value {
    json!({
        "id": memory.id,
        "content": memory.content,
        "embedding": memory.embedding,
        "labels": memory.labels,
        "properties": memory.json_properties(),
        "confidence": memory.confidence,
        "version": memory.version,
        "created_millis": memory.created_millis,
        "expires_at_millis": memory.expires_at_millis,
    })
}

fn with_ids<T>(members: &[T], id: impl Fn(&T) -> &String) -> Value {
    members.iter().map(|it| json!({"id": id(it)})).collect()
}

async fn on_spaces(client: &Client, method: &str, json: &Value) -> Result<Value, Error> {
    Ok(match method {
        "Spaces/CreateSpace" => {
            let request = message!(
                CreateSpaceRequest,
                json,
                [name, dimension, partitions, replicas, keywords]
            );
            json!({"dimension": client.create_space(request).await?.dimension})
        }
        "Spaces/DescribeSpace" => {
            let described = client
                .describe_space(&field::<String>(json, "name"))
                .await?;
            json!({"memories": described.memories, "edges": described.edges})
        }
        _ => panic!("no translation of {method}"),
    })
}

async fn on_contents(client: &Client, method: &str, json: &Value) -> Result<Value, Error> {
    let space = client.space(field::<String>(json, "space"));
    macro_rules! page {
        ($call:ident($type:ident, $selector:ident), $list:ident, $key:ident) => {{
            let request = message!($type, json, [$selector, limit, page_token]);
            let page = space.$call(request).await?;
            let entries = page.$list.iter().map(|it| json!({stringify!($key): it.$key}));
            json!({stringify!($list): Value::from_iter(entries), "next_page_token": page.next_page_token})
        }};
    }
    Ok(match method {
        "Contents/ListScopes" => page!(list_scopes(ListScopesRequest, prefix), scopes, name),
        "Contents/ListDocuments" => {
            page!(list_documents(ListDocumentsRequest, prefix), documents, id)
        }
        "Contents/ListSessions" => page!(
            list_sessions(ListSessionsRequest, prefix),
            sessions,
            messages
        ),
        "Contents/ReadSession" => page!(read_session(ReadSessionRequest, session), messages, text),
        "Conversations/AddMessages" => {
            let messages = field::<Vec<Value>>(json, "messages")
                .into_iter()
                .map(Into::into);
            let request =
                message!(AddMessagesRequest, json, [session], messages: messages.collect());
            json!({"messages": with_ids(&space.add_messages(request).await?.messages, |it| &it.id)})
        }
        _ => panic!("no translation of {method}"),
    })
}

async fn on_text(client: &Client, method: &str, json: &Value) -> Result<Value, Error> {
    let space = client.space(field::<String>(json, "space"));
    let mode = json["mode"]
        .as_str()
        .and_then(v1::SearchMode::from_str_name);
    let mode = mode.unwrap_or_default().into();
    Ok(match method {
        "Text/Add" => {
            let documents = field::<Vec<Value>>(json, "documents");
            let documents = documents
                .iter()
                .map(|it| message!(Document, it, [id, title, text, labels, single_hit]));
            let request = message!(AddRequest, json, [remove], documents: documents.collect());
            let answer = space.add(request).await?;
            let document = |it: &v1::AddedDocument| json!({"id": it.id, "unchanged": it.unchanged, "chunks": it.chunks});
            json!({
                "documents": answer.documents.iter().map(document).collect::<Value>(),
                "complete": answer.complete,
                "chunks_removed": answer.chunks_removed,
            })
        }
        "Text/Search" => {
            let request = message!(SearchRequest, json, [query, limit, filter], mode: mode);
            json!({"hits": with_ids(&space.search(request).await?.hits, |it| &it.id)})
        }
        "Text/Context" => {
            let request = message!(ContextRequest, json, [query, tokens, filter], mode: mode);
            let answer = space.context(request).await?;
            json!({"text": answer.text, "tokens": answer.tokens, "passages": with_ids(&answer.passages, |it| &it.id)})
        }
        "Text/Reembed" => {
            let answer = space
                .reembed(message!(ReembedRequest, json, [embedder, cancel, revision]))
                .await?;
            json!({"state": answer.state().as_str_name(), "dimension": answer.dimension})
        }
        "Text/IndexKeywords" => json!({"pending": space.index_keywords().await?.pending}),
        _ => panic!("no translation of {method}"),
    })
}

async fn on_history(client: &Client, method: &str, json: &Value) -> Result<Value, Error> {
    let space = client.space(field::<String>(json, "space") + &field::<String>(json, "revision"));
    let name = field::<String>(json, "name");
    let optional = |memory: &Option<v1::Memory>| memory.as_ref().map(memory_json);
    let changes = |changes: &[v1::Change]| -> Value {
        let change = |it: &v1::Change| json!({"kind": it.kind().as_str_name(), "memory": optional(&it.memory)});
        changes.iter().map(change).collect()
    };
    let merged = |answer: v1::MergeResponse| {
        let conflicts = answer
            .conflicts
            .iter()
            .map(|it| json!({"theirs": optional(&it.theirs)}));
        json!({"state": answer.state().as_str_name(), "conflicts": conflicts.collect::<Value>()})
    };
    Ok(match method {
        "History/Watch" => {
            let mut watch = space.watch(message!(WatchRequest, json, [from])).await?;
            let mut response = watch.next().await?;
            while response.changes.is_empty() {
                response = watch.next().await?;
            }
            json!({"changes": changes(&response.changes), "cursor": response.cursor})
        }
        "History/GetCursor" => json!({"cursor": space.cursor().await?}),
        "History/ListVersions" => {
            let request = message!(ListVersionsRequest, json, [id]);
            json!({"changes": changes(&space.versions(request).await?.changes)})
        }
        "History/DescribeHistory" => {
            let answer = space.describe_history().await?;
            json!({
                "retention_millis": answer.retention_millis,
                "tags": answer.tags.iter().map(|it| json!({"name": it.name})).collect::<Value>(),
                "branches": answer.branches.iter().map(|it| json!({"name": it.name})).collect::<Value>(),
            })
        }
        "History/SetRetention" => {
            json!(space.set_retention(field(json, "retention_millis")).await?)
        }
        "History/CreateTag" => json!({"cursor": space.create_tag(&name).await?.cursor}),
        "History/DropTag" => json!(space.drop_tag(&name).await?),
        "History/CreateBranch" => json!({"name": space.create_branch(&name).await?.name}),
        "History/Diff" => {
            let mut stream = client
                .diff(message!(
                    DiffRequest,
                    json,
                    [base, target, ignored_properties]
                ))
                .await?;
            let mut all = Vec::new();
            while let Some(batch) = stream.next().await? {
                all.extend(
                    batch
                        .iter()
                        .map(|it| json!({"target_memory": optional(&it.target_memory)})),
                );
            }
            json!({"differences": all})
        }
        "History/Merge" => {
            let rule = |it: &Value| v1::MergeRule {
                field: field(it, "field"),
                choice: v1::MergeChoice::from_str_name(&field::<String>(it, "choice"))
                    .unwrap_or_default()
                    .into(),
            };
            let rules = field::<Vec<Value>>(json, "rules")
                .iter()
                .map(rule)
                .collect();
            merged(
                client
                    .merge(message!(MergeRequest, json, [source, target], rules: rules))
                    .await?,
            )
        }
        "History/Revert" => merged(
            client
                .revert(message!(RevertRequest, json, [revision]))
                .await?,
        ),
        _ => panic!("no translation of {method}"),
    })
}

async fn on_memories(client: &Client, method: &str, json: &Value) -> Result<Value, Error> {
    let space = client.space(field::<String>(json, "space"));
    let all = |memories: &[v1::Memory]| memories.iter().map(memory_json).collect::<Value>();
    Ok(match method {
        "Memories/Remember" => {
            let request = message!(RememberRequest, json, [expected_version], memory: Some(memory_of(&json["memory"])));
            let answer = space.remember_with(request).await?;
            json!({"version": answer.version, "created": answer.created})
        }
        "Memories/Get" => {
            let answer = space
                .get_with(message!(GetRequest, json, [ids, with_embedding]))
                .await?;
            json!({"memories": all(&answer.memories), "missing": answer.missing})
        }
        "Memories/Forget" => {
            let request = message!(ForgetRequest, json, [id, expected_version]);
            json!({"existed": space.forget_with(request).await?.existed})
        }
        "Memories/Associate" => {
            let [from, to, relation] =
                ["from", "to", "relation"].map(|key| field(&json["edge"], key));
            let edge = Some(v1::EdgeRef { from, to, relation });
            space
                .associate(message!(AssociateRequest, json, [weight], edge: edge))
                .await?;
            json!({})
        }
        "Memories/Neighbors" => {
            let answer = space
                .neighbors(message!(NeighborsRequest, json, [id]))
                .await?;
            json!({"edges": answer.edges.iter().map(|it| json!({"to": it.to})).collect::<Value>()})
        }
        "Memories/Neighborhood" => {
            let request = message!(NeighborhoodRequest, json, [ids, hops, filter]);
            json!({"members": with_ids(&space.neighborhood(request).await?.members, |it| &it.id)})
        }
        "Memories/FindPath" => {
            let request = message!(FindPathRequest, json, [from, to, filter]);
            json!({"steps": with_ids(&space.find_path(request).await?.steps, |it| &it.id)})
        }
        "Memories/Recall" => {
            let query = match json["like"].as_str() {
                Some(id) => v1::recall_request::Query::Like(id.to_owned()),
                None => v1::recall_request::Query::Vector(v1::Vector {
                    components: field(&json["vector"], "components"),
                }),
            };
            let request = message!(RecallRequest, json, [limit, filter], query: Some(query));
            json!({"hits": with_ids(&space.recall(request).await?.hits, |it| &it.id)})
        }
        "Memories/Spread" => {
            let seeds = vec![message!(Seed, &json["seeds"][0], [id])];
            let request = message!(SpreadRequest, json, [hops, limit, filter], seeds: seeds);
            let result = space.spread(request).await?;
            json!({"result": {"activated": with_ids(&result.activated, |it| &it.id)}})
        }
        "Memories/Export" => {
            let mut batches = space
                .export(message!(ExportRequest, json, [memories]))
                .await?;
            let mut memories = Vec::new();
            while let Some(batch) = batches.next().await? {
                memories.extend(batch.memories);
            }
            json!({"memories": all(&memories)})
        }
        "Lookup/List" => {
            let answer = space
                .list(message!(ListRequest, json, [filter, limit, page_token]))
                .await?;
            json!({"memories": all(&answer.memories), "next_page_token": answer.next_page_token, "cursor": answer.cursor})
        }
        "Lookup/Count" => {
            json!({"count": space.count(message!(CountRequest, json, [filter])).await?.count})
        }
        "Edits/Update" => json!({"version": space.update(update_of(json)).await?.version}),
        "Edits/UpdateMany" => {
            let updates =
                Vec::from_iter(field::<Vec<Value>>(json, "updates").iter().map(update_of));
            let request = message!(UpdateManyRequest, json, [], updates: updates);
            let ack = space.update_many(request).await?;
            let reject = |it: &v1::ImportReject| json!({"position": it.position, "code": it.code});
            json!({"memories": ack.memories, "rejected": Vec::from_iter(ack.rejected.iter().map(reject))})
        }
        "Edits/ForgetWhere" => {
            let answer = space
                .forget_where(message!(ForgetWhereRequest, json, [filter]))
                .await?;
            json!({"forgotten": answer.forgotten, "complete": answer.complete})
        }
        _ => panic!("no translation of {method}"),
    })
}
