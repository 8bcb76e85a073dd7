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
use crate::formats::jsonl::{Embeddings, MemoryLine};
pub use crate::options::compound::split_number;
use crate::options::compound::{Numbered, Resolver, number};
use crate::options::ends::{self, EndsArgs};
use crate::options::fields::{ExpiryArgs, all_properties, parse_property};
use crate::options::point::AsOfArgs;
pub use crate::options::reads::consistency;
use crate::options::vector::{VectorFile, metric_of};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{brief, decimal, memory_json, table};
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
    /// Property; the key ends at the first '=', and the value is JSON if valid, otherwise text.
    /// Repeatable
    #[arg(long = "property", value_name = "KEY=VALUE", value_parser = parse_property)]
    pub properties: Vec<(String, Value)>,
    /// Property with a text value; both are taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["KEY", "TEXT"], allow_hyphen_values = true)]
    pub property_text: Vec<String>,
    /// Property with a JSON value; the key is taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["KEY", "JSON"], allow_hyphen_values = true)]
    pub property_json: Vec<String>,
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
    /// Association of weight 1, with relation and id taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["RELATION", "ID"], allow_hyphen_values = true)]
    pub edge_to: Vec<String>,
    /// As --edge-to, with a weight in [0, 1]. Repeatable
    #[arg(long, num_args = 3, value_names = ["RELATION", "ID", "WEIGHT"], allow_hyphen_values = true)]
    pub weighted_edge: Vec<String>,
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
    /// Read from any replica; the result may be out of date
    #[arg(long)]
    pub stale: bool,
    #[command(flatten)]
    pub past: AsOfArgs,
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
    /// The edges of `--edge-to` and `--weighted-edge`.
    fn exact_edges(&self) -> Result<Vec<v1::OutEdge>, Failure> {
        let plain = self.edge_to.chunks_exact(2);
        let plain = plain.map(|words| Ok(out_edge(&words[0], &words[1], None)));
        let weighted = self.weighted_edge.chunks_exact(3).map(|words| {
            let weight = number("--weighted-edge", &words[2])?;
            Ok(out_edge(&words[0], &words[1], Some(weight)))
        });
        plain.chain(weighted).collect()
    }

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
    let exact_edges = args.exact_edges()?;
    let mut properties =
        all_properties(&args.properties, &args.property_text, &args.property_json)?;
    add_reference(&mut properties, args.file.as_deref())?;
    let line = MemoryLine {
        // An empty id is filled in by the client; for the check it has to be one.
        id: if args.id.is_empty() {
            "-".to_owned()
        } else {
            args.id.clone()
        },
        content: args.content.clone(),
        labels: args.labels.clone(),
        properties,
        expires_at_millis: args.expiry.millis(),
        confidence: args.confidence,
        ..Default::default()
    };
    let row = args
        .vector_file
        .as_ref()
        .map(VectorFile::read)
        .transpose()?;
    let space = client
        .describe_space(&args.space)
        .await?
        .space
        .unwrap_or_default();
    let embeddings = Embeddings {
        dimension: space.dimension,
        metric: metric_of(space.metric()),
    };
    let checked = line.into_memory(row, embeddings);
    let mut memory =
        checked.map_err(|bad| Failure::new(Exit::Refused, bad.reason, "engram remember --help"))?;
    memory.id.clone_from(&args.id);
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
        consistency: consistency(args.stale),
        ..Default::default()
    };
    let space = args.past.space(&client_args.connect()?, &args.space)?;
    let answer = space.get_with(request).await?;
    let value = json!({
        "memories": answer.memories.iter().map(memory_json).collect::<Vec<_>>(),
        "missing": answer.missing,
    });
    client_args.output.print(&value, || get_text(&answer))?;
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
    let v1::ForgetAndDetachResponse {
        existed, detached, ..
    } = space.forget_and_detach(request).await?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_split_off_only_when_they_are_numbers() {
        assert_eq!(split_number("dog=0.5"), ("dog".into(), Some(0.5)));
        assert_eq!(split_number("a=b"), ("a=b".into(), None));
        assert_eq!(split_number("a=b=1"), ("a=b".into(), Some(1.0)));
    }

    #[test]
    fn property_values_are_json_or_text() {
        assert_eq!(parse_property("a=1"), Ok(("a".into(), json!(1))));
        assert_eq!(parse_property("a=[\"x\"]"), Ok(("a".into(), json!(["x"]))));
        assert_eq!(
            parse_property("a=plain text"),
            Ok(("a".into(), json!("plain text")))
        );
        assert!(parse_property("a").is_err());
    }
}
