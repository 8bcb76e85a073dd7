//! `--history` of `engram space create|alter`, and what `engram space describe` says about history.

use std::time::Duration;

use engram_client::{Client, SpaceClient, types as v1};
use engram_seams::time::timestamp;
use serde_json::{Value, json};

use crate::context::ClientArgs;
use crate::options::period;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::counted;
use crate::terminal::text::escape;

/// How the API writes `forever`.
const FOREVER: i64 = -1;
/// `space describe` is also used while partitions are down, and must not wait long for them.
const DESCRIBE_LIMIT: Duration = Duration::from_secs(5);

/// The retention in milliseconds, as the API takes it.
pub(crate) fn parse(text: &str) -> Result<i64, String> {
    match text {
        "off" => Ok(0),
        "forever" => Ok(FOREVER),
        _ => (period::parse_millis(text).ok())
            .and_then(|millis| i64::try_from(millis).ok())
            .filter(|millis| *millis >= 1_000)
            .ok_or_else(|| "expected a duration of at least 1s such as 24h, forever or off".into()),
    }
}

fn shown(millis: i64) -> String {
    match millis {
        0 => "off".to_owned(),
        ..0 => "kept for ever".to_owned(),
        _ => format!("kept for {}", period::shown(millis.unsigned_abs())),
    }
}

pub(crate) async fn alter(
    space: &SpaceClient,
    millis: i64,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    space.set_retention(millis).await?;
    let value = json!({ "space": space.name(), "history_millis": millis });
    let text = || format!("the history of {} is {}", space.name(), shown(millis));
    client_args.output.print(&value, text)?;
    Ok(Exit::Ok)
}

/// The JSON and the lines about a space's history. The JSON is null if it is off.
pub(crate) async fn describe(
    client: &Client,
    space: &v1::Space,
    is_confirmed: bool,
    client_args: &ClientArgs,
) -> (Value, String) {
    let head = format!("history: {}", shown(space.history_millis));
    if space.history_millis == 0 {
        return (Value::Null, head);
    }
    let client = client.with_deadline(client_args.deadline.min(DESCRIBE_LIMIT));
    let described = match is_confirmed {
        true => (client.space(&space.name).describe_history().await).map_err(|it| it.to_string()),
        false => Err("no majority answers".to_owned()),
    };
    match described {
        Ok(history) => (json!(history), head + &details(&history)),
        Err(cause) => (
            json!({ "retention_millis": space.history_millis, "error": cause }),
            format!("{head}; its size is unknown: {}", escape(&cause)),
        ),
    }
}

fn details(history: &v1::DescribeHistoryResponse) -> String {
    let time = |millis: i64| timestamp(millis.unsigned_abs());
    let mut text = format!(
        "; {}, {:.1} MiB on each replica",
        counted(history.changes, "change", "changes"),
        history.bytes as f64 / f64::from(1 << 20),
    );
    if history.oldest_millis > 0 {
        // Rounded up, because the time is shown in seconds and `--as-of` must accept it.
        let oldest = time(history.oldest_millis.saturating_add(999));
        text += &format!("; readable since {oldest}");
    }
    let tags = history.tags.iter().map(|it| (it.millis, "tag", &it.name));
    let branches = history.branches.iter();
    let branches = branches.map(|it| (it.millis, "branch", &it.name));
    if let Some((millis, kind, name)) = tags.chain(branches).min() {
        text += &format!(
            "\npinned since {} by {kind} {} (tags: {}, branches: {})",
            time(millis),
            escape(name),
            history.tags.len(),
            history.branches.len(),
        );
    }
    if let Some(branch) = &history.branch {
        let (parent, time) = (escape(&branch.parent), time(branch.millis));
        text += &format!("\na branch of {parent} as of {time}");
    }
    if !history.merging_from.is_empty() {
        let source = escape(&history.merging_from);
        text += &format!("\nchanges from {source} are being applied");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_shown_as_readable_is_not_before_the_oldest_point() {
        for (oldest_millis, shown) in [(1_000, "00:00:01Z"), (1_001, "00:00:02Z")] {
            let text = details(&v1::DescribeHistoryResponse {
                oldest_millis,
                ..Default::default()
            });
            assert!(text.ends_with(shown), "{text}");
        }
    }
}
