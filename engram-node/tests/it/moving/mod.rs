//! Moving a property graph in without loss: `engram import` of files, and `--from bolt://`.

mod copies;
mod files;
mod products;
mod source;

use serde_json::Value;

use crate::shell::Shell;

/// The rows of a statement, with tags, so that a date differs from its text.
async fn rows(shell: &Shell, space: &str, statement: &str) -> Value {
    table(shell.client(), space, statement).await
}

async fn table(client: &engram_client::Client, space: &str, statement: &str) -> Value {
    let space = client.with_deadline(crate::rig::LIMIT).space(space);
    let answer = Box::pin(space.query(statement)).await;
    let rows = answer
        .unwrap_or_else(|error| panic!("{statement}: {error:?}"))
        .rows;
    let row = |it: &engram_client::types::QueryRow| {
        Value::from_iter(it.values.iter().map(|it| it.to_json()))
    };
    rows.iter().map(row).collect()
}
