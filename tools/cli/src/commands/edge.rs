//! `engram associate|strengthen|dissociate|neighbors`.

use clap::{Args, ValueEnum};
use engram_client::{Ends, types as v1};
use engram_types::edges::SOURCE;
use futures::future::LocalBoxFuture;
use serde_json::json;

use super::walk::{Around, RuleArgs, around};
use crate::context::ClientArgs;
use crate::options::ends::{self, EndsArgs};
use crate::options::fields::PropertyArgs;
use crate::options::reads::DirectionArg;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{brief, decimal, relation_text, table};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct EdgeArgs {
    /// Name of the space
    pub space: String,
    /// Id of the source memory
    pub from: String,
    /// Id of the target memory
    pub to: String,
    /// Relation (type) of the association
    #[arg(long)]
    pub relation: String,
    /// Durability required before the write is acknowledged [default: majority, with the fallback
    /// to local in a space that allows it]
    #[arg(long, value_enum)]
    pub durability: Option<DurabilityArg>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DurabilityArg {
    /// Written to disk on a majority of the replicas
    Majority,
    /// Written to disk on one replica, and replicated asynchronously
    Local,
}

#[derive(Clone, Debug, Args)]
pub struct AssociateArgs {
    #[command(flatten)]
    pub edge: EdgeArgs,
    /// Weight of the association, in [0, 1]
    #[arg(long, default_value_t = 1.0)]
    pub weight: f64,
    /// Confidence of this evidence, in [0, 1]
    #[arg(long, default_value_t = 1.0)]
    pub confidence: f64,
    /// Replace the association's evidence and properties instead of adding to them
    #[arg(long)]
    pub replace: bool,
    /// Who or what asserts the association; sets the property "source"
    #[arg(long, value_name = "TEXT")]
    pub source: Option<String>,
    #[command(flatten)]
    pub properties: PropertyArgs,
    #[command(flatten)]
    pub ends: EndsArgs,
}

#[derive(Clone, Debug, Args)]
pub struct StrengthenArgs {
    #[command(flatten)]
    pub edge: EdgeArgs,
    /// Confidence of this evidence, in [0, 1]
    #[arg(long, default_value_t = 1.0)]
    pub confidence: f64,
    #[command(flatten)]
    pub ends: EndsArgs,
}

#[derive(Clone, Debug, Args)]
pub struct NeighborsArgs {
    /// Name of the space
    pub space: String,
    /// Id of the memory
    pub id: String,
    /// Direction of the associations to follow
    #[arg(long, value_enum, default_value_t)]
    pub direction: DirectionArg,
    /// List the memories within this many hops instead of the associations
    #[arg(long)]
    pub hops: Option<std::num::NonZeroU32>,
    /// Maximum number of results
    #[arg(long, default_value_t = 100)]
    pub limit: u32,
    #[command(flatten)]
    pub rules: RuleArgs,
}

impl EdgeArgs {
    fn edge(&self) -> v1::EdgeRef {
        v1::EdgeRef {
            from: self.from.clone(),
            to: self.to.clone(),
            relation: self.relation.clone(),
        }
    }

    fn durability(&self) -> i32 {
        match self.durability {
            None => v1::Durability::Unspecified.into(),
            Some(DurabilityArg::Majority) => v1::Durability::Majority.into(),
            Some(DurabilityArg::Local) => v1::Durability::Local.into(),
        }
    }

    fn report(
        &self,
        args: &ClientArgs,
        verb: &str,
        answer: &v1::EdgeChangeResponse,
        ends: Option<&Ends>,
    ) -> Result<Exit, Failure> {
        let achieved = match answer.durability() {
            v1::Durability::Local => "local",
            v1::Durability::Majority | v1::Durability::Unspecified => "majority",
        };
        let mut value = json!({
            "from": self.from, "to": self.to, "relation": self.relation, "durability": achieved,
        });
        if let Some(ends) = ends {
            ends::add_json(&mut value, ends);
        }
        args.output.print(&value, || {
            let [from, to, relation] = [&self.from, &self.to, &self.relation].map(|it| escape(it));
            let ends = ends.map_or_else(String::new, |ends| ends::text(ends, &self.from));
            let note = match achieved {
                "local" => " (on one replica so far; replication is asynchronous)",
                _ => "",
            };
            format!("{verb} {from} -{relation}-> {to}{note}{ends}")
        })?;
        Ok(Exit::Ok)
    }
}

impl AssociateArgs {
    /// The write, if it has properties or replaces.
    fn edge_write(&self) -> Result<Option<v1::EdgeWrite>, Failure> {
        let mut properties = self.properties.read()?;
        if let Some(source) = &self.source
            && properties.insert(SOURCE.into(), json!(source)).is_some()
        {
            let message = "the source is given twice: with --source and as a property";
            return Err(Failure::usage(message, "--source TEXT alone"));
        }
        if properties.is_empty() && !self.replace {
            return Ok(None);
        }
        if self.edge.durability == Some(DurabilityArg::Local) {
            let message = "properties, --source and --replace need a majority of the replicas";
            return Err(Failure::usage(message, "--durability majority"));
        }
        let v1::EdgeRef { from, to, relation } = self.edge.edge();
        let properties = properties.into_iter();
        Ok(Some(v1::EdgeWrite {
            from,
            to,
            relation,
            weight: Some(self.weight),
            confidence: Some(self.confidence),
            properties: properties.map(|(key, json)| (key, json.into())).collect(),
            replace: self.replace,
        }))
    }
}

pub async fn associate(args: &AssociateArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let edge = args.edge_write()?;
    let space = client_args.connect()?.space(&args.edge.space);
    let write: LocalBoxFuture<'_, _> = match edge {
        Some(_) => Box::pin(space.put_edge(v1::PutEdgeRequest {
            edge,
            ..Default::default()
        })),
        None => Box::pin(space.associate(v1::AssociateRequest {
            edge: Some(args.edge.edge()),
            weight: Some(args.weight),
            confidence: Some(args.confidence),
            durability: args.edge.durability(),
            ..Default::default()
        })),
    };
    let done = space
        .check_ends(args.edge.edge(), args.ends.policy(), write)
        .await?;
    args.edge
        .report(client_args, "associated", &done.answer, Some(&done.ends))
}

pub async fn strengthen(args: &StrengthenArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = v1::StrengthenRequest {
        edge: Some(args.edge.edge()),
        confidence: Some(args.confidence),
        durability: args.edge.durability(),
        ..Default::default()
    };
    let space = client_args.connect()?.space(&args.edge.space);
    let write = Box::pin(space.strengthen(request));
    let done = space
        .check_ends(args.edge.edge(), args.ends.policy(), write)
        .await?;
    args.edge
        .report(client_args, "strengthened", &done.answer, Some(&done.ends))
}

pub async fn dissociate(args: &EdgeArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = v1::DissociateRequest {
        edge: Some(args.edge()),
        durability: args.durability(),
        ..Default::default()
    };
    let answer = client_args
        .connect()?
        .space(&args.space)
        .dissociate(request)
        .await?;
    args.report(client_args, "dissociated", &answer, None)
}

pub async fn neighbors(args: &NeighborsArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    if let Some(hops) = args.hops {
        let asked = Around {
            space: &args.space,
            id: &args.id,
            direction: args.direction,
            hops: hops.get(),
            limit: args.limit,
            rules: &args.rules,
        };
        return around(asked, client_args).await;
    }
    if !args.rules.filter.is_empty() {
        let message = "--filter requires --hops";
        return Err(Failure::usage(message, "engram neighbors --hops"));
    }
    let request = v1::NeighborsRequest {
        id: args.id.clone(),
        direction: args.direction.into(),
        relations: args.rules.relations.clone(),
        limit: args.limit,
        consistency: args.rules.read.consistency(),
        ..Default::default()
    };
    let space = args
        .rules
        .read
        .past
        .space(&client_args.connect()?, &args.space)?;
    let answer = space.neighbors(request).await?;
    client_args
        .output
        .print(&json!(answer), || neighbors_text(args, &answer))?;
    Ok(Exit::Ok)
}

fn neighbors_text(args: &NeighborsArgs, answer: &v1::NeighborsResponse) -> String {
    if answer.edges.is_empty() {
        return format!("{} has no matching associations", escape(&args.id));
    }
    let header = [
        ">WEIGHT",
        ">EVIDENCE",
        "FROM",
        "RELATION",
        "TO",
        "PROPERTIES",
    ];
    let has_properties = answer.edges.iter().any(|edge| !edge.properties.is_empty());
    let header = &header[..header.len() - usize::from(!has_properties)];
    let rows = answer.edges.iter().map(|edge| {
        let mut row = vec![
            decimal(edge.weight),
            decimal(edge.evidence),
            edge.from.clone(),
            relation_text(&edge.relation),
            edge.to.clone(),
        ];
        row.extend(has_properties.then(|| brief(&json!(edge.json_properties()).to_string())));
        row
    });
    let mut text = table(header, rows);
    if answer.truncated {
        text.push_str(&format!(
            "\n\nthere are more results; try: --limit {}",
            args.limit.saturating_mul(10)
        ));
    }
    text
}
