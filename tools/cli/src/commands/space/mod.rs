//! `engram space create|list|describe|alter|reembed|drop`.

mod keywords;
mod protection;
mod reembed;
mod scaling;
mod split;

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use engram_client::{Client, types as v1};
use engram_types::scope::split_space;
use serde_json::json;

use self::reembed::ReembedArgs;
use super::cluster::operate::Operator;
use super::cluster::watch::WaitArgs;
use super::history::retention;
use super::quota::parse_size;
use super::reindex::{self, QuantizationArg};
use crate::context::{ClientArgs, DatabaseUse, parse_half_life};
use crate::options::period::{parse_period, shown};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{
    Output, line, metric_name, quantization_name, space_json, table, unfinished_restores,
};
use crate::terminal::progress::{count_associations, count_memories, counted};
use crate::terminal::text::{escape, shell_word};
use engram_seams::Seams;

#[derive(Clone, Debug, Args)]
pub struct SpaceArgs {
    #[command(subcommand)]
    pub command: SpaceCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub enum SpaceCommand {
    /// Create a space
    Create(CreateArgs),
    /// List the spaces
    List,
    /// Show a space, its partitions and replicas
    Describe {
        /// Name of the space
        name: String,
    },
    /// Change the replicas, partitions, history or refractory period of a space, or give it a keyword index
    Alter(AlterArgs),
    /// Change the embedder of a space, or give it one
    ///
    /// The cluster embeds every content again in the background, and the old vectors answer until the
    /// new ones are complete. Ctrl-C only ends the wait. Without options, the command shows the progress.
    Reembed(ReembedArgs),
    /// Delete a space and all its data
    Drop {
        /// Name of the space
        name: String,
        /// Confirm the deletion
        #[arg(long)]
        yes: bool,
    },
}

const OTHER_CHANGES: [&str; 6] = [
    "replicas",
    "partitions",
    "keywords",
    "history",
    "refractory",
    "dry_run",
];

#[derive(Clone, Debug, Args)]
pub struct AlterArgs {
    /// Name of the space
    name: String,
    /// Number of replicas of each partition
    #[arg(long, required_unless_present_any = ["keywords", "history", "partitions", "refractory", "read_replicas", "split_at", "protect", "unprotect"])]
    replicas: Option<u32>,
    /// Split the space into this many partitions while it serves; Ctrl-C only ends the wait
    #[arg(long, conflicts_with_all = ["replicas", "keywords", "history", "on_interrupt"])]
    partitions: Option<u32>,
    /// Build a keyword index, which `add` and `search` need, or move it to the newest analyser
    #[arg(long, conflicts_with_all = ["replicas", "dry_run", "on_interrupt"])]
    keywords: bool,
    /// How long changes are kept: a duration such as 24h, forever, or off
    #[arg(long, value_name = "TIME", value_parser = retention::parse,
          conflicts_with_all = ["replicas", "keywords", "dry_run", "on_interrupt"])]
    history: Option<i64>,
    /// How long a memory that fired in a spread does not fire again: a duration such as 30s, or off
    #[arg(long, value_name = "TIME", value_parser = parse_period,
          conflicts_with_all = ["replicas", "partitions", "keywords", "history", "dry_run", "on_interrupt"])]
    refractory: Option<u64>,
    /// Replicas of each partition that serve reads and do not vote: a number, or all for every node
    #[arg(long, value_name = "N", value_parser = scaling::parse_count, conflicts_with_all = OTHER_CHANGES, conflicts_with = "on_interrupt")]
    read_replicas: Option<u32>,
    /// Split a partition in two when it exceeds this size, such as 8GiB, or none
    #[arg(long, value_name = "SIZE", value_parser = parse_size, conflicts_with_all = OTHER_CHANGES, conflicts_with = "on_interrupt")]
    split_at: Option<u64>,
    /// Refuse every drop of this space or branch
    #[arg(long, conflicts_with_all = OTHER_CHANGES, conflicts_with_all = ["read_replicas", "split_at"])]
    protect: bool,
    /// Allow a drop again
    #[arg(long, conflicts_with_all = OTHER_CHANGES, conflicts_with_all = ["read_replicas", "split_at", "protect"])]
    unprotect: bool,
    /// Show the planned moves without starting them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum MetricArg {
    #[default]
    Cosine,
    Dot,
    L2,
}

impl From<MetricArg> for v1::Metric {
    fn from(metric: MetricArg) -> Self {
        match metric {
            MetricArg::Cosine => Self::Cosine,
            MetricArg::Dot => Self::Dot,
            MetricArg::L2 => Self::L2,
        }
    }
}

// What shapes a space, whoever creates it. (A doc comment would become the help of its users.)
#[derive(Clone, Debug, Args)]
pub struct ShapeArgs {
    /// Similarity metric for embeddings
    #[arg(long, value_enum, default_value_t)]
    pub metric: MetricArg,
    /// Number of partitions
    #[arg(long, default_value_t = 1)]
    pub partitions: u32,
    /// Number of replicas of each partition [default: 3, or 1 on fewer than 3 nodes]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub replicas: u32,
    /// Name of the embedding model, for example all-MiniLM-L6-v2@1
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub embedding_model: String,
}

#[derive(Clone, Debug, Args)]
pub struct CreateArgs {
    /// Name of the space
    pub name: String,
    /// Number of components in an embedding [default: the space holds no embeddings]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub dimension: u32,
    /// Embed the content of every memory with this embedder: builtin, builtin:int8, OWNER/MODEL, or one in the nodes'
    /// configuration. It decides the dimension, and implies --keywords
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub embedder: Option<String>,
    /// Keep a keyword index, which `add` and `search` need
    #[arg(long)]
    pub keywords: bool,
    #[command(flatten)]
    pub shape: ShapeArgs,
    /// Links per memory in the HNSW index [default: 16]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub m: u32,
    /// Search effort used to build the HNSW index [default: 200]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub ef_construction: u32,
    /// What the index holds of each embedding [default: int4 for cosine from 256 dimensions on, otherwise none]
    #[arg(long, value_enum)]
    pub quantization: Option<QuantizationArg>,
    /// Half-life of association weights, for example 24h
    #[arg(long, value_name = "TIME", value_parser = parse_half_life)]
    pub half_life: Option<Duration>,
    /// How long changes are kept: a duration, forever, or off [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = retention::parse)]
    pub history: Option<i64>,
    /// How long a memory that fired in a spread does not fire again, for example 30s [default: off]
    #[arg(long, value_name = "TIME", value_parser = parse_period)]
    pub refractory: Option<u64>,
    /// When no majority answers, let one replica accept the changes of associations that name no
    /// --durability. They are lost if that replica is
    #[arg(long)]
    pub allow_local_fallback: bool,
    /// Succeed if the space already exists with the same configuration
    #[arg(long)]
    pub if_not_exists: bool,
}

impl SpaceArgs {
    pub(super) fn database_use(&self) -> DatabaseUse {
        match self.command {
            SpaceCommand::Create(_) => DatabaseUse::Create,
            _ => DatabaseUse::Existing,
        }
    }
}

pub(super) async fn run(
    args: &SpaceArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let client = client_args.connect()?;
    match &args.command {
        SpaceCommand::Alter(args) => return alter(args, &client, client_args, seams).await,
        SpaceCommand::Create(create) => {
            let is_new = create.quantization.is_some()
                && engram_backup::settings::existing(&client, &create.name)
                    .await?
                    .is_none();
            let space = client.create_space(create.request()).await?;
            if let Some(quantization) = create.quantization.filter(|_| is_new) {
                quantization.apply_to_new(&client, &space).await?;
            }
            client_args.output.print(&space_json(&space), || {
                format!("created space {} ({})", space.name, summary(&space))
            })?;
        }
        SpaceCommand::Reembed(args) => {
            return reembed::run(args, &client, client_args, seams).await;
        }
        SpaceCommand::List => list(&client, client_args).await?,
        SpaceCommand::Describe { name } => {
            if client_args.local.is_some() {
                await_purges(&client, name, client_args.deadline, seams).await?;
            }
            describe(&client, client_args, name).await?;
        }
        SpaceCommand::Drop { name, yes } => {
            if !yes {
                let message = format!("dropping {} deletes everything in it", escape(name));
                return Err(Failure::usage(
                    message,
                    format!("engram space drop {} --yes", shell_word(name)),
                ));
            }
            client.drop_space(name).await?;
            client_args
                .output
                .print(&json!({ "dropped": name }), || format!("dropped {name}"))?;
        }
    }
    Ok(Exit::Ok)
}

async fn alter(
    args: &AlterArgs,
    client: &Client,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let AlterArgs { name, wait, .. } = args;
    let space = client.space(name);
    if args.protect || args.unprotect {
        protection::alter((&space, name), args.protect, client_args).await
    } else if args.read_replicas.is_some() || args.split_at.is_some() {
        let request = v1::SetScalingRequest {
            read_replicas: args.read_replicas,
            split_bytes: args.split_at,
            ..Default::default()
        };
        scaling::alter((client, name), request, wait, client_args, seams).await
    } else if let Some(partitions) = args.partitions {
        let request = v1::SplitSpaceRequest {
            name: name.clone(),
            partitions,
            dry_run: args.dry_run,
        };
        split::alter(client, request, wait, client_args, seams).await
    } else if let Some(millis) = args.refractory {
        let space = space.set_refractory_period(millis).await?;
        let text = || format!("altered space {} ({})", space.name, summary(&space));
        client_args.output.print(&space_json(&space), text)?;
        Ok(Exit::Ok)
    } else if let Some(millis) = args.history {
        retention::alter(&space, millis, client_args).await
    } else if let Some(replicas) = args.replicas {
        let operator = Operator {
            client,
            args: client_args,
            seams,
        };
        operator.alter(name, replicas, args.dry_run, wait).await
    } else {
        keywords::alter(client, name, wait, client_args, seams).await
    }
}

impl CreateArgs {
    fn request(&self) -> v1::CreateSpaceRequest {
        let half_life = self.half_life.filter(|half_life| !half_life.is_zero());
        let decay = half_life.map(|half_life| v1::Decay {
            law: Some(v1::decay::Law::Exponential(v1::decay::Exponential {
                half_life_millis: half_life.as_millis() as u64,
            })),
        });
        v1::CreateSpaceRequest {
            m: self.m,
            ef_construction: self.ef_construction,
            quantization: self.quantization.map_or(0, QuantizationArg::in_request),
            decay,
            local_fallback: match self.allow_local_fallback {
                true => v1::LocalFallback::Allowed.into(),
                false => v1::LocalFallback::Refused.into(),
            },
            if_not_exists: self.if_not_exists,
            embedder: self
                .embedder
                .as_deref()
                .map_or("", embedder_name)
                .to_owned(),
            keywords: self.keywords,
            history_millis: self.history,
            refractory_millis: self.refractory.unwrap_or(0),
            ..self.shape.request(&self.name, self.dimension)
        }
    }
}

impl ShapeArgs {
    pub fn request(&self, name: &str, dimension: u32) -> v1::CreateSpaceRequest {
        v1::CreateSpaceRequest {
            name: name.to_owned(),
            dimension,
            metric: v1::Metric::from(self.metric).into(),
            partitions: self.partitions,
            replicas: self.replicas,
            embedding_model: self.embedding_model.clone(),
            ..Default::default()
        }
    }
}

/// The value of `--embedder` as the API takes it.
pub(crate) fn embedder_name(option: &str) -> &str {
    if option == "none" { "" } else { option }
}

fn summary(space: &v1::Space) -> String {
    let quantization = match space.quantization() {
        v1::Quantization::Unspecified => String::new(),
        quantization => format!("{}, ", quantization_name(quantization)),
    };
    let embeddings = match space.dimension {
        0 => "no embeddings".to_owned(),
        dimension => format!("dimension {dimension}, {}", metric_name(space.metric())),
    };
    let text = match (space.embedder.as_str(), space.keywords) {
        ("", false) => String::new(),
        ("", true) => "keywords, ".to_owned(),
        (embedder, _) => format!("embedder {embedder}, keywords, "),
    };
    let refractory = match space.refractory_millis {
        0 => String::new(),
        millis => format!("refractory period {}, ", shown(millis)),
    };
    format!(
        "{embeddings}, {text}{quantization}{refractory}{} x {}",
        counted(space.partitions.into(), "partition", "partitions"),
        counted(space.replicas.into(), "replica", "replicas")
    )
}

async fn list(client: &Client, args: &ClientArgs) -> Result<(), Failure> {
    let spaces = client.list_spaces().await?;
    let value = json!({ "spaces": spaces.iter().map(space_json).collect::<Vec<_>>() });
    args.output.print(&value, || {
        if spaces.is_empty() {
            return "no spaces yet; try: engram space create NAME --dimension N".to_owned();
        }
        let headings = [
            "NAME",
            ">DIMENSION",
            "METRIC",
            ">PARTITIONS",
            ">REPLICAS",
            "MODEL",
            "EMBEDDER",
            "KEYWORDS",
        ];
        let rows = spaces.iter().map(|space| {
            vec![
                space.name.clone(),
                space.dimension.to_string(),
                metric_name(space.metric()).to_owned(),
                space.partitions.to_string(),
                space.replicas.to_string(),
                space.embedding_model.clone(),
                space.embedder.clone(),
                if space.keywords { "yes" } else { "no" }.to_owned(),
            ]
        });
        let notes = spaces.iter().flat_map(unfinished_restores);
        notes.fold(table(&headings, rows), |all, it| format!("{all}\n{it}"))
    })
}

/// A line about purges that are not done.
fn purging(partitions: &[u64]) -> String {
    let ids: Vec<String> = partitions.iter().map(u64::to_string).collect();
    match ids.is_empty() {
        true => String::new(),
        false => format!("\npurges in progress in partitions {}", ids.join(", ")),
    }
}

/// A node checks its purges again after each start, and a one-shot command would end before it has.
async fn await_purges(
    client: &Client,
    name: &str,
    limit: Duration,
    seams: &Seams,
) -> Result<(), Failure> {
    const PAUSE: Duration = Duration::from_millis(100);
    let end = seams.clock.monotonic() + limit;
    while !client.describe_space(name).await?.purging.is_empty() && seams.clock.monotonic() < end {
        seams.clock.sleep(PAUSE).await;
    }
    Ok(())
}

fn has_majority(partition: &v1::Partition) -> bool {
    let reachable = partition.replicas.iter().filter(|it| it.reachable);
    reachable.count() * 2 > partition.replicas.len()
}

async fn describe(client: &Client, args: &ClientArgs, name: &str) -> Result<(), Failure> {
    let scope = split_space(name).1;
    let client = &scope.map_or_else(|| client.clone(), |it| client.with_scope(it));
    let mut answer = client.describe_space(name).await?;
    // For a scope they show only purges.
    answer.partitions.retain(|_| scope.is_none());
    let space = answer.space.unwrap_or_default();
    let (history, history_text) = retention::describe(client, &space, answer.confirmed, args).await;
    // Its partitions may be out of reach, which the rest of the description is there to show.
    let codes =
        match answer.confirmed && space.dimension > 0 && answer.partitions.iter().all(has_majority)
        {
            true => client.space(name).describe_index().await.ok(),
            false => None,
        };
    let layout = match answer.confirmed {
        true => scaling::describe(&client.space(name)).await.ok().flatten(),
        false => None,
    };
    let history_text =
        (layout.iter().map(scaling::text)).fold(history_text, |all, it| format!("{all}\n{it}"));
    let protection = match answer.confirmed {
        true => client.space(name).protection().await.ok(),
        false => None,
    };
    let history_text = match protection.as_ref().is_some_and(|it| it.is_protected) {
        true => format!("{history_text}\nprotected against a drop"),
        false => history_text,
    };
    let history_text =
        unfinished_restores(&space).fold(history_text, |all, it| format!("{all}\n{it}"));
    let value = json!({
        "space": space_json(&space),
        "protected": protection.map(|it| it.is_protected),
        "scaling": layout.as_ref().map(scaling::to_json),
        "index": codes.as_ref().map(reindex::index_json),
        "history": history,
        "confirmed": answer.confirmed,
        "memories": answer.memories,
        "edges": answer.edges,
        "index_bytes": answer.index_bytes,
        "purging": answer.purging,
        "partitions": answer.partitions,
    });
    args.output.print(&value, || {
        let memories = count_memories(answer.memories);
        let edges = count_associations(answer.edges);
        let index = format!(
            "index: {:.1} MiB of memory on all replicas{}{}",
            answer.index_bytes as f64 / f64::from(1 << 20),
            codes.map_or_else(String::new, |it| format!(", {}", reindex::index_text(&it))),
            purging(&answer.purging)
        );
        format!(
            "{} ({})\n{memories}, {edges}\n{index}\n{history_text}\n\n{}",
            space.name,
            summary(&space),
            super::cluster::partition_table(&answer.partitions)
        )
    })?;
    if !answer.confirmed && args.output == Output::Table {
        line(
            "\nnot confirmed by a majority: this is one node's view and may be out of date; try: engram cluster status",
        )?;
    }
    if answer.memories == 0 && space.restores.is_empty() && args.output == Output::Table {
        let name = shell_word(name);
        line(&match space.keywords {
            true => format!("\nempty; try: engram add {name} PATH"),
            false => format!("\nempty; try: engram import {name} --memories FILE.jsonl"),
        })?;
    }
    Ok(())
}
