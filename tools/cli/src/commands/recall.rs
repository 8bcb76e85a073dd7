//! `engram recall`.

use clap::{ArgGroup, Args};
use engram_client::types as v1;
use serde_json::json;

use super::memory::hit_table;
use super::spread::{NearestArgs, ScoringArgs, show};
use crate::context::ClientArgs;
use crate::options::reads::{DirectionArg, ReadArgs};
use crate::terminal::failure::{Exit, Failure};

#[derive(Clone, Debug, Args)]
#[group(skip)]
#[command(group = ArgGroup::new("query").args(["vector_file", "like"]).required(true))]
pub struct RecallArgs {
    /// Name of the space
    pub space: String,
    #[command(flatten)]
    pub nearest: NearestArgs,
    /// Maximum number of results
    #[arg(long, default_value_t = 10)]
    pub limit: u32,
    /// Return only memories that match this filter, for example 'label = "noun.animal"'
    #[arg(
        long,
        value_name = "EXPR",
        default_value = "",
        hide_default_value = true
    )]
    pub filter: String,
    /// Multiply each score by the memory's confidence
    #[arg(long, conflicts_with = "spread")]
    pub scale_by_confidence: bool,
    /// Spread activation from the results, and rank by similarity and activation combined
    #[arg(long)]
    pub spread: bool,
    /// Number of hops to spread; requires --spread
    #[arg(long, default_value_t = 3, requires = "spread")]
    pub hops: u32,
    /// Which way activation travels along associations; requires --spread
    #[arg(long, value_enum, default_value_t, requires = "spread")]
    pub direction: DirectionArg,
    /// Also say how many memories match the filter, and whether the attribute index answers it
    #[arg(long, conflicts_with = "spread")]
    pub explain: bool,
    #[command(flatten)]
    pub read: ReadArgs,
}

pub async fn run(args: &RecallArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    use v1::nearest_seeds::Query as Near;
    use v1::recall_request::Query;
    if args.spread {
        return spread(args, client_args).await;
    }
    if args.nearest.scoring != ScoringArgs::default() {
        let message = "--nearest, --similarity-weight and --activation-weight require --spread";
        return Err(Failure::usage(message.to_owned(), "engram recall --spread"));
    }
    let nearest = args.nearest.seeds()?.unwrap_or_default();
    let request = v1::RecallRequest {
        query: nearest.query.map(|query| match query {
            Near::Vector(vector) => Query::Vector(vector),
            Near::Like(id) => Query::Like(id),
        }),
        limit: args.limit,
        filter: args.filter.clone(),
        effort: nearest.effort,
        embedding_model: nearest.embedding_model,
        scale_by_confidence: args.scale_by_confidence,
        with_content: true,
        consistency: args.read.consistency(),
        ..Default::default()
    };
    let client = client_args.connect()?;
    let space = match args.explain {
        true => args.read.past.fixed(&client, &args.space).await?,
        false => args.read.past.space(&client, &args.space)?,
    };
    let answer = space.recall(request).await?;
    let mut value = json!({ "hits": answer.hits });
    let mut explanation = String::new();
    if args.explain {
        let request = v1::CountRequest {
            filter: args.filter.clone(),
            consistency: args.read.consistency(),
            ..Default::default()
        };
        let counted = space.count(request).await?;
        value["filter"] = json!(counted);
        explanation = format!("\n{}", super::list::plan(&counted));
    }
    client_args
        .output
        .print(&value, || match answer.hits.is_empty() {
            true => format!("nothing found{explanation}"),
            false => hit_table(&answer.hits) + &explanation,
        })?;
    Ok(Exit::Ok)
}

/// Hybrid recall. What is asked more of a spread than this, `engram spread` asks.
async fn spread(args: &RecallArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = v1::SpreadRequest {
        nearest: args.nearest.seeds()?,
        hops: args.hops,
        direction: args.direction.into(),
        filter: args.filter.clone(),
        limit: args.limit,
        with_content: true,
        consistency: args.read.consistency(),
        ..Default::default()
    };
    let space = args.read.past.space(&client_args.connect()?, &args.space)?;
    let answer = space.spread(request).await?;
    show(&answer, client_args, false)
}
