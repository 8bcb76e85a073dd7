//! `engram quota`.

use clap::Args;
use engram_client::types as v1;
use serde_json::{Value, json};

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;

#[derive(Clone, Debug, Args)]
pub struct QuotaArgs {
    /// Name of the space; its branches count towards its quota
    space: String,
    /// Set the limit on memories, or remove it with "none"
    #[arg(long, value_name = "N", value_parser = parse_count)]
    memories: Option<u64>,
    /// Set the limit on the size of the space with its indexes, history and branches, such as 500MB or 2GiB, or "none"
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    bytes: Option<u64>,
    /// Show or set the default for each scope that has no limits of its own
    #[arg(long, conflicts_with = "scope")]
    each_scope: bool,
}

/// 0 is no limit.
fn parse_count(text: &str) -> Result<u64, String> {
    match (text, text.parse::<u64>()) {
        ("none", _) => Ok(0),
        (_, Ok(count @ 1..)) => Ok(count),
        _ => Err("expected a whole number of at least 1, or none".into()),
    }
}

pub(super) fn parse_size(text: &str) -> Result<u64, String> {
    const UNITS: [(&str, u64); 8] = [
        ("kB", 1_000),
        ("MB", 1_000_000),
        ("GB", 1_000_000_000),
        ("TB", 1_000_000_000_000),
        ("KiB", 1 << 10),
        ("MiB", 1 << 20),
        ("GiB", 1 << 30),
        ("TiB", 1 << 40),
    ];
    let split = |(unit, bytes): (&str, u64)| Some((text.strip_suffix(unit)?, bytes));
    let (count, unit) = UNITS.into_iter().find_map(split).unwrap_or((text, 1));
    let bytes = parse_count(count).ok().and_then(|it| it.checked_mul(unit));
    bytes.ok_or_else(|| {
        "expected a whole number of bytes, a size such as 500MB or 2GiB, or none".into()
    })
}

pub(crate) async fn run(args: &QuotaArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let client = client_args.connect()?.without_scope();
    let scope = client_args.scope().or(args.each_scope.then_some("*"));
    let name = scope.map_or(args.space.clone(), |it| format!("{}{{{it}}}", args.space));
    let (quota, measured) = if args.memories.is_some() || args.bytes.is_some() {
        let request = v1::SetQuotaRequest {
            space: name.clone(),
            memories: args.memories,
            bytes: args.bytes,
        };
        let quota = client.set_quota(request).await?;
        // The change is made, even if the space does not exist or cannot be measured now.
        let measured = client.quota(&name).await.ok();
        // A scope without limits of its own has the default.
        let default = measured
            .and_then(|it| it.quota)
            .filter(|_| scope.is_some() && quota == v1::Quota::default());
        (default.unwrap_or(quota), measured)
    } else {
        let measured = client.quota(&name).await?;
        (measured.quota.unwrap_or_default(), Some(measured))
    };
    let measured = measured.filter(|_| !args.each_scope);
    let limit = |number: u64| (number > 0).then_some(number);
    let memories = (measured.map(|it| it.used_memories), limit(quota.memories));
    let parts = match measured {
        Some(_) if scope.is_none() => client.usage(&args.space).await.unwrap_or_default(),
        _ => Vec::new(),
    };
    let total = parts.iter().map(|it| it.bytes).reduce(u64::saturating_add);
    let bytes = (
        total.or(measured.and_then(|it| it.used_bytes)),
        limit(quota.bytes),
    );
    let by_name = Value::from_iter(parts.iter().map(|it| (it.name.as_str(), it.bytes)));
    let value = json!({
        "space": name,
        "memories": { "used": memories.0, "limit": memories.1 },
        "bytes": { "used": bytes.0, "limit": bytes.1, "parts": by_name },
    });
    let row = |name: &str, (used, limit): (Option<u64>, Option<u64>)| {
        let shown = |number: Option<u64>, absent: &str| {
            number.map_or(absent.to_owned(), |it| it.to_string())
        };
        vec![name.to_owned(), shown(used, "-"), shown(limit, "none")]
    };
    client_args.output.print(&value, || {
        let totals = [row("memories", memories), row("bytes", bytes)];
        let part = |it: &v1::UsagePart| {
            vec![
                format!("  {}", it.name),
                it.bytes.to_string(),
                String::new(),
            ]
        };
        let rows = totals.into_iter().chain(parts.iter().map(part));
        table(&["RESOURCE", ">USED", ">LIMIT"], rows)
    })?;
    Ok(Exit::Ok)
}
