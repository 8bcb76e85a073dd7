//! `engram recall`.

use clap::Args;
use engram_client::types as v1;
use serde_json::json;

use super::memory::hit_table;
use super::spread::{ScoringArgs, show};
use crate::context::ClientArgs;
use crate::options::point::AsOfArgs;
use crate::options::reads::{DirectionArg, consistency};
use crate::options::vector::VectorFile;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::memory_json;

#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct RecallArgs {
    /// Name of the space
    pub space: String,
    /// File containing the query vector: a JSON array of numbers, or a .npy file with one row
    #[arg(
        long,
        value_name = "FILE",
        required_unless_present = "like",
        conflicts_with = "like"
    )]
    pub vector_file: Option<VectorFile>,
    /// Use this memory's embedding as the query
    #[arg(long, value_name = "ID")]
    pub like: Option<String>,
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
    /// Search effort (HNSW ef); higher is more accurate and slower [default: chosen by the server]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub effort: u32,
    /// Model that produced the query vector
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub embedding_model: String,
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
    /// With --spread: how it is scored
    #[command(flatten)]
    pub scoring: ScoringArgs,
    /// Also say how many memories match the filter, and whether the attribute index answers it
    #[arg(long, conflicts_with = "spread")]
    pub explain: bool,
    /// Read from any replica; the result may be out of date
    #[arg(long)]
    pub stale: bool,
    #[command(flatten)]
    pub past: AsOfArgs,
}

pub async fn run(args: &RecallArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    use v1::recall_request::Query;
    let query = match (&args.vector_file, &args.like) {
        (Some(file), _) => Query::Vector(v1::Vector {
            components: file.read()?,
        }),
        (None, like) => Query::Like(like.clone().unwrap_or_default()),
    };
    if args.spread {
        return spread(args, query, client_args).await;
    }
    if args.scoring != ScoringArgs::default() {
        let message = "--nearest, --similarity-weight and --activation-weight require --spread";
        return Err(Failure::usage(message.to_owned(), "engram recall --spread"));
    }
    let request = v1::RecallRequest {
        query: Some(query),
        limit: args.limit,
        filter: args.filter.clone(),
        effort: args.effort,
        embedding_model: args.embedding_model.clone(),
        scale_by_confidence: args.scale_by_confidence,
        with_content: true,
        consistency: consistency(args.stale),
        ..Default::default()
    };
    let client = client_args.connect()?;
    let space = match args.explain {
        true => args.past.fixed(&client, &args.space).await?,
        false => args.past.space(&client, &args.space)?,
    };
    let answer = space.recall(request).await?;
    let hits = answer.hits.iter().map(|hit| {
        json!({ "id": hit.id, "score": hit.score, "memory": hit.memory.as_ref().map(memory_json) })
    });
    let mut value = json!({ "hits": hits.collect::<Vec<_>>() });
    let mut explanation = String::new();
    if args.explain {
        let request = v1::CountRequest {
            filter: args.filter.clone(),
            consistency: consistency(args.stale),
            ..Default::default()
        };
        let counted = space.count(request).await?;
        value["filter"] = json!({ "count": counted.count, "scanned": counted.scanned });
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
async fn spread(
    args: &RecallArgs,
    query: v1::recall_request::Query,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    use v1::nearest_seeds::Query as Near;
    use v1::recall_request::Query;
    let query = match query {
        Query::Vector(vector) => Near::Vector(vector),
        Query::Like(id) => Near::Like(id),
    };
    let request = v1::SpreadRequest {
        nearest: Some(v1::NearestSeeds {
            effort: args.effort,
            embedding_model: args.embedding_model.clone(),
            ..args.scoring.seeds(query)
        }),
        hops: args.hops,
        direction: args.direction.into(),
        filter: args.filter.clone(),
        limit: args.limit,
        with_content: true,
        consistency: consistency(args.stale),
        ..Default::default()
    };
    let space = args.past.space(&client_args.connect()?, &args.space)?;
    let answer = space.spread(request).await?;
    show(&answer, client_args, false)
}
