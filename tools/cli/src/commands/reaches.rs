//! `engram reaches`.

use clap::Args;
use engram_client::types as v1;
use serde_json::json;

use crate::context::ClientArgs;
use crate::options::reads::ReadArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct ReachesArgs {
    /// Name of the space
    space: String,
    /// Id of the start memory
    from: String,
    /// Id of the end memory
    to: String,
    /// Follow only this relation. Repeatable
    #[arg(long = "relation", value_name = "RELATION")]
    relations: Vec<String>,
    #[command(flatten)]
    read: ReadArgs,
}

pub(crate) async fn run(args: &ReachesArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = v1::ReachesRequest {
        from: args.from.clone(),
        to: args.to.clone(),
        relations: args.relations.clone(),
        consistency: args.read.consistency(),
        ..Default::default()
    };
    let space = args.read.past.space(&client_args.connect()?, &args.space)?;
    let answer = space.reaches(request).await?;
    client_args.output.print(&json!(answer), || {
        let (from, to) = (escape(&args.from), escape(&args.to));
        match (answer.reaches, answer.missing.join(", ")) {
            (true, _) => format!("{from} reaches {to}"),
            (false, missing) if missing.is_empty() => format!("{from} does not reach {to}"),
            (false, missing) => format!("no such memory: {}", escape(&missing)),
        }
    })?;
    Ok(Exit::answer(answer.reaches))
}
