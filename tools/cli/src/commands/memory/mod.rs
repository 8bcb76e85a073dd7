//! `engram remember|get|forget`.

mod forget_where;
mod purge_wait;

use std::path::PathBuf;

use clap::Args;
use engram_client::types as v1;
use serde_json::{Value, json};

use self::purge_wait::Purge;
use super::file::add_reference;
use crate::context::ClientArgs;
use crate::options::compound::{ExactEdgeArgs, Numbered, Resolver};
use crate::options::ends::{self, EndsArgs};
use crate::options::fields::{ExpiryArgs, PropertyArgs};
use crate::options::reads::ReadArgs;
use crate::options::vector::VectorFile;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{brief, decimal, table};
use crate::terminal::text::escape;
use engram_seams::time::timestamp;

#[derive(Clone, Debug, Args)]
pub struct RememberArgs {
    /// Name of the space
    pub space: String,
    /// Content of the memory
    #[arg(default_value = "", hide_default_value = true)]
    pub content: String,
    /// Id of the memory, 1 to 512 bytes [default: a generated UUID]
    #[arg(long, default_value = "", hide_default_value = true)]
    pub id: String,
    /// File containing the embedding: a JSON array or a .npy file
    #[arg(long, value_name = "FILE")]
    pub vector_file: Option<VectorFile>,
    /// Label to attach. Repeatable
    #[arg(long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    #[command(flatten)]
    pub properties: PropertyArgs,
    /// Refer to this file of a git clone, in a form that resolves on other machines; it is not read
    #[arg(long, value_name = "PATH")]
    pub file: Option<PathBuf>,
    /// Confidence of the memory, in [0, 1]
    #[arg(long)]
    pub confidence: Option<f64>,
    /// Association from this memory. Repeatable
    ///
    /// The relation ends at the first ':'. If a memory has the rest as its id, that memory is the
    /// target; otherwise a trailing =NUMBER is the weight. Scripts should use --edge-to or
    /// --weighted-edge, which never split an argument.
    #[arg(long = "edge", value_name = "RELATION:TO[=WEIGHT]", value_parser = parse_edge)]
    pub edges: Vec<(String, String)>,
    #[command(flatten)]
    pub exact_edges: ExactEdgeArgs,
    #[command(flatten)]
    pub ends: EndsArgs,
    #[command(flatten)]
    pub expiry: ExpiryArgs,
    /// Write only if the memory has this version; 0 means that it must not exist
    #[arg(long, value_name = "VERSION")]
    pub expected_version: Option<u64>,
}

#[derive(Clone, Debug, Args)]
pub struct GetArgs {
    /// Name of the space
    pub space: String,
    /// Ids of the memories
    #[arg(required = true)]
    pub ids: Vec<String>,
    /// Include the embedding (with --output json)
    #[arg(long)]
    pub with_embedding: bool,
    #[command(flatten)]
    pub read: ReadArgs,
}

#[derive(Clone, Debug, Args)]
pub struct ForgetArgs {
    /// Name of the space
    pub space: String,
    /// Id of the memory
    #[arg(
        default_value = "",
        hide_default_value = true,
        required_unless_present = "many"
    )]
    pub id: String,
    #[command(flatten)]
    pub by_filter: forget_where::FilterArgs,
    /// Remove the memory only if it has this version
    #[arg(long, value_name = "VERSION")]
    pub expected_version: Option<u64>,
    /// Also erase it from the files of every replica, but not from backups; --wait or
    /// `engram space describe` shows when the purge is complete
    #[arg(long)]
    pub purge: bool,
    #[command(flatten)]
    waiting: purge_wait::PurgeWaitArgs,
}

fn parse_edge(text: &str) -> Result<(String, String), String> {
    let (relation, target) = text
        .split_once(':')
        .ok_or("expected RELATION:TO or RELATION:TO=WEIGHT")?;
    Ok((relation.to_owned(), target.to_owned()))
}

fn out_edge(relation: &str, to: &str, weight: Option<f64>) -> v1::OutEdge {
    v1::OutEdge {
        to: to.to_owned(),
        relation: relation.to_owned(),
        weight,
        confidence: None,
    }
}

impl RememberArgs {
    /// The targets of `--edge`, before any lookup. The memory's own id counts as existing.
    fn targets(&self) -> Vec<Numbered> {
        let target = |(_, text): &(String, String)| {
            let mut target = Numbered::split(text);
            if *text == self.id {
                target.keep_whole();
            }
            target
        };
        self.edges.iter().map(target).collect()
    }
}

/// Warns, and says in the JSON of a write, that only the beginning of its content is searched.
pub(crate) fn report_truncated(truncated: bool, value: &mut Value, client_args: &ClientArgs) {
    if truncated {
        value["truncated"] = true.into();
        client_args.output.warn(
            "the content is stored whole, but only its beginning is searched; `engram add` splits long texts",
        );
    }
}

pub async fn remember(args: &RememberArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let client = client_args.connect()?;
    let exact_edges = args.exact_edges.read(out_edge)?;
    let mut properties = args.properties.read()?;
    add_reference(&mut properties, args.file.as_deref())?;
    let embedding = args.vector_file.as_ref().map(VectorFile::read);
    let memory = v1::Memory {
        id: args.id.clone(),
        content: args.content.clone(),
        embedding: embedding.transpose()?.unwrap_or_default(),
        labels: args.labels.clone(),
        properties: (properties.into_iter().map(|(key, it)| (key, it.into()))).collect(),
        expires_at_millis: args.expiry.millis(),
        confidence: args.confidence,
        ..Default::default()
    };
    let resolver = Resolver {
        client: &client,
        args: client_args,
        space: &args.space,
        stale: false,
        exact_flags: "--edge-to RELATION ID or --weighted-edge RELATION ID WEIGHT",
    };
    let mut targets = args.targets();
    let resolved = resolver.resolve(&mut targets).await;
    resolved.map_err(|error| resolver.undecided(error))?;
    let edges = args.edges.iter().zip(&targets);
    let edges = edges.map(|((relation, _), to)| out_edge(relation, &to.id, to.number));
    let request = v1::RememberRequest {
        memory: Some(memory),
        edges: edges.chain(exact_edges).collect(),
        expected_version: args.expected_version,
        ..Default::default()
    };
    let space = client.space(&args.space);
    let done = space.remember_checked(request, args.ends.policy()).await;
    let done = done.map_err(|error| resolver.refused(&targets, error))?;
    let answer = &done.answer;
    let mut value =
        json!({ "id": answer.id, "version": answer.version, "created": answer.created });
    ends::add_json(&mut value, &done.ends);
    report_truncated(answer.truncated, &mut value, client_args);
    client_args.output.print(&value, || {
        let verb = if answer.created {
            "remembered"
        } else {
            "replaced"
        };
        let ends = ends::text(&done.ends, &answer.id);
        format!(
            "{verb} {} (version {}){ends}",
            escape(&answer.id),
            answer.version
        )
    })?;
    resolver.explain_missing(&targets, ends::missing(&done.ends).unwrap_or_default());
    Ok(Exit::Ok)
}

pub async fn get(args: &GetArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = v1::GetRequest {
        ids: args.ids.clone(),
        with_embedding: args.with_embedding,
        consistency: args.read.consistency(),
        ..Default::default()
    };
    let space = args.read.past.space(&client_args.connect()?, &args.space)?;
    let answer = space.get_with(request).await?;
    client_args
        .output
        .print(&json!(answer), || get_text(&answer))?;
    Ok(Exit::answer(answer.missing.is_empty()))
}

fn get_text(answer: &v1::GetResponse) -> String {
    let mut parts: Vec<String> = answer.memories.iter().map(memory_text).collect();
    parts.extend(
        answer
            .missing
            .iter()
            .map(|id| format!("{}: no such memory", escape(id))),
    );
    parts.join("\n\n")
}

fn memory_text(memory: &v1::Memory) -> String {
    let mut rows = vec![
        vec!["id".to_owned(), memory.id.clone()],
        vec!["content".to_owned(), memory.content.clone()],
        vec!["labels".to_owned(), memory.labels.join(", ")],
    ];
    let properties = memory.json_properties().into_iter();
    rows.extend(properties.map(|(key, value)| vec![key, value.to_string()]));
    if let Some(millis) = memory.expires_at_millis {
        rows.push(vec!["expires".to_owned(), timestamp(millis.unsigned_abs())]);
    }
    rows.push(vec![
        "confidence".to_owned(),
        decimal(memory.confidence.unwrap_or(1.0)),
    ]);
    rows.push(vec!["version".to_owned(), memory.version.to_string()]);
    rows.iter()
        .map(|row| format!("{:<12} {}", escape(&row[0]), escape(&row[1])))
        .collect::<Vec<_>>()
        .join("\n")
}

pub async fn forget(args: &ForgetArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    if let Some(filter) = &args.by_filter.chosen(&args.space, client_args)? {
        return forget_where::run(args, filter, client_args).await;
    }
    let request = v1::ForgetRequest {
        id: args.id.clone(),
        expected_version: args.expected_version,
        purge: args.purge,
        ..Default::default()
    };
    let space = client_args.connect()?.space(&args.space);
    let v1::ForgetResponse {
        existed, detached, ..
    } = space.forget_with(request).await?;
    let purge = Purge::of(args, &space).await?;
    let value = json!({ "id": args.id, "existed": existed, "detached": detached, "purging": purge.goes_on() });
    client_args.output.print(&value, || {
        let mut forgot = match existed {
            true => format!("forgot {}", escape(&args.id)),
            false => format!("{}: no such memory", escape(&args.id)),
        };
        if detached > 0 {
            forgot = format!("{forgot}\nincoming associations removed: {detached}");
        }
        forgot + &purge.text(&args.space)
    })?;
    Ok(purge.exit(Exit::answer(existed || detached > 0)))
}

/// Memories as rows.
#[must_use]
pub fn hit_table(hits: &[v1::Hit]) -> String {
    let rows = hits.iter().map(|hit| {
        let content = hit.memory.as_ref().map(|memory| brief(&memory.content));
        vec![
            decimal(hit.score),
            hit.id.clone(),
            content.unwrap_or_default(),
        ]
    });
    table(&[">SCORE", "ID", "CONTENT"], rows)
}
