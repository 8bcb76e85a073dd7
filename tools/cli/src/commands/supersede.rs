//! `engram supersede`.

use clap::Args;
use engram_client::types as v1;
use engram_types::time::shown;
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::json_with;
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct SupersedeArgs {
    /// Name of the space
    space: String,
    /// Id of the new memory or document
    new: String,
    /// Id of another version of the fact
    old: String,
    /// From when the new one is valid [default: the start that it has, when it was said, or now]
    #[arg(long, value_name = "TIME")]
    valid_from: Option<String>,
}

pub(crate) async fn run(args: &SupersedeArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = v1::SupersedeRequest {
        id: args.new.clone(),
        supersedes: args.old.clone(),
        valid_from: args.valid_from.clone().unwrap_or_default(),
        ..Default::default()
    };
    let answer = client_args
        .connect()?
        .space(&args.space)
        .supersede(request)
        .await?;
    let [previous, next] =
        [&answer.previous, &answer.next].map(|id| Some(id).filter(|it| !it.is_empty()));
    let value = json_with(&answer, json!({ "id": args.new }));
    client_args.output.print(&value, || {
        let mut parts = vec![format!(
            "{} is valid from {}",
            escape(&args.new),
            shown(answer.valid_from_millis)
        )];
        parts.extend(previous.map(|id| format!("it supersedes {}", escape(id))));
        parts.extend(next.map(|id| format!("{} supersedes it", escape(id))));
        parts.join("; ")
    })?;
    Ok(Exit::Ok)
}
