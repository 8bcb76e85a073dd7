//! `engram spread`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::iter;
use std::time::Duration;

use clap::{Args, ValueEnum};
use engram_client::types as v1;
use serde_json::{Value, json};

use super::walk::arrows;
use crate::context::{ClientArgs, parse_half_life};
use crate::options::compound::{Numbered, Resolver, is_outage, number, split_number};
use crate::options::reads::{DirectionArg, ReadArgs};
use crate::options::vector::VectorFile;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, brief, json_with, line, quoted, relation_text, table};
use crate::terminal::progress::{count_associations, count_memories, counted};
use crate::terminal::text::escape;

/// Activation that a seed of 1.0 injects.
const UNIT: f64 = 4_294_967_296.0;

#[derive(Clone, Debug, Args)]
pub struct SpreadArgs {
    /// Name of the space
    pub space: String,
    /// Memory to start from, optionally with its activation. Repeatable
    ///
    /// If a memory has the whole argument as its id, that memory is the seed; otherwise a trailing
    /// =NUMBER is the activation. Scripts should use --seed-id or --weighted-seed, which never split
    /// an argument.
    #[arg(
        long = "seed",
        value_name = "ID[=A]",
        required_unless_present_any = ["vector_file", "like", "seed_id", "weighted_seed"]
    )]
    pub seeds: Vec<String>,
    /// Seed of activation 1, with the id taken exactly as given. Repeatable
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    pub seed_id: Vec<String>,
    /// As --seed-id, with an activation. Repeatable
    #[arg(long, num_args = 2, value_names = ["ID", "ACTIVATION"], allow_hyphen_values = true)]
    pub weighted_seed: Vec<String>,
    #[command(flatten)]
    pub nearest: NearestArgs,
    /// Number of hops to spread
    #[arg(long, default_value_t = 3)]
    pub hops: u32,
    /// Which way activation travels along associations; `in` and `both` need exact mode and every
    /// partition
    #[arg(long, value_enum, default_value_t)]
    pub direction: DirectionArg,
    /// Algorithm used to compute the spread
    #[arg(long, value_enum, default_value_t)]
    pub mode: ModeArg,
    /// Fraction of a memory's activation that is passed on at each hop, in [0, 1] [default: 0.5]
    #[arg(long)]
    pub decay: Option<f64>,
    /// Minimum activation for a memory to be counted and to pass activation on
    #[arg(long, default_value_t = 0.0)]
    pub threshold: f64,
    /// How a memory's activation is divided among its associations
    #[arg(long, value_enum, default_value_t)]
    pub normalization: NormalizationArg,
    /// Follow only this relation. Repeatable
    #[arg(long = "relation", value_name = "RELATION")]
    pub relations: Vec<String>,
    /// Scale a relation by a factor in [0, 1], given after the last '='. Repeatable
    #[arg(long = "relation-factor", value_name = "RELATION=F", value_parser = parse_factor)]
    pub relation_factors: Vec<(String, f64)>,
    /// Scale activation that reaches an already activated memory by this factor in [0, 1]
    #[arg(long, value_name = "F")]
    pub revisit_factor: Option<f64>,
    /// Number of hops before a memory may pass activation on again
    #[arg(long, value_name = "HOPS", default_value_t = 0)]
    pub refractory_hops: u32,
    /// Follow only this many of each memory's strongest associations; 0 follows all
    #[arg(long, value_name = "EDGES", default_value_t = 0)]
    pub fan_limit: u32,
    /// Activate only memories that match this filter
    #[arg(
        long,
        value_name = "EXPR",
        default_value = "",
        hide_default_value = true
    )]
    pub filter: String,
    /// Maximum number of memories to show
    #[arg(long, default_value_t = 20)]
    pub limit: u32,
    /// Show the strongest path to each memory
    #[arg(long)]
    pub explain: bool,
    #[command(flatten)]
    pub read: ReadArgs,
    /// In async mode, count activation below this value but do not pass it on
    #[arg(long, value_name = "A", default_value_t = 0.0)]
    pub cut_off: f64,
    /// Fail if a partition is unreachable instead of returning a partial result
    #[arg(long)]
    pub require_complete: bool,
    /// Half-life of association weights, overriding the space's setting; `none` disables decay
    #[arg(long, value_name = "TIME", value_parser = parse_half_life)]
    pub half_life: Option<Duration>,
    /// Strengthen the associations that carried activation; C is the confidence added to the one
    /// that carried the most [default: 0.05]
    #[arg(long, value_name = "C", num_args = 0..=1, default_missing_value = "0.05")]
    pub reinforce: Option<f64>,
}

// The query of a recall, which a spread can start from. (A doc comment would become the help of its users.)
#[derive(Clone, Debug, Default, Args)]
#[group(skip)]
pub struct NearestArgs {
    /// Start from the memories nearest to the vector in this file: a JSON array of numbers, or a
    /// .npy file with one row
    #[arg(long, value_name = "FILE", conflicts_with = "like")]
    pub vector_file: Option<VectorFile>,
    /// Start from the memories nearest to this one
    #[arg(long, value_name = "ID")]
    pub like: Option<String>,
    #[command(flatten)]
    pub scoring: ScoringArgs,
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
}

// How a hybrid recall is scored.
#[derive(Clone, Debug, Default, PartialEq, Args)]
#[group(skip)]
pub struct ScoringArgs {
    /// Number of nearest memories from which a spread starts [default: 10]
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub nearest: u32,
    /// Weight of similarity in the combined score, in [0, 1] [default: 0.5]
    #[arg(long, value_name = "W")]
    pub similarity_weight: Option<f64>,
    /// Weight of activation in the combined score, in [0, 1] [default: 0.5]
    #[arg(long, value_name = "W")]
    pub activation_weight: Option<f64>,
}

impl NearestArgs {
    pub fn seeds(&self) -> Result<Option<v1::NearestSeeds>, Failure> {
        use v1::nearest_seeds::Query;
        let query = match (&self.vector_file, &self.like) {
            (Some(file), _) => Query::Vector(v1::Vector {
                components: file.read()?,
            }),
            (None, Some(like)) => Query::Like(like.clone()),
            (None, None) => return Ok(None),
        };
        Ok(Some(v1::NearestSeeds {
            effort: self.effort,
            embedding_model: self.embedding_model.clone(),
            query: Some(query),
            count: self.scoring.nearest,
            similarity_weight: self.scoring.similarity_weight,
            activation_weight: self.scoring.activation_weight,
        }))
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ModeArg {
    /// Synchronous hops; the result does not depend on the cluster layout
    #[default]
    Exact,
    /// No barrier between hops; supports only linear rules and reports an error bound
    Async,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum NormalizationArg {
    /// Divide activation among the associations in proportion to their weights
    #[default]
    Fan,
    /// Every association carries activation times weight
    None,
}

fn seed(id: &str, activation: Option<f64>) -> v1::Seed {
    let id = id.to_owned();
    v1::Seed { id, activation }
}

fn parse_factor(text: &str) -> Result<(String, f64), String> {
    match split_number(text) {
        (relation, Some(factor)) => Ok((relation, factor)),
        _ => Err("expected RELATION=NUMBER".to_owned()),
    }
}

fn edge_decay(half_life: Duration) -> v1::Decay {
    use v1::decay::{Exponential, Law};
    let half_life_millis = half_life.as_millis() as u64;
    let law = (half_life_millis > 0).then_some(Law::Exponential(Exponential { half_life_millis }));
    v1::Decay { law }
}

impl SpreadArgs {
    /// The seeds of `--seed-id` and `--weighted-seed`.
    fn exact_seeds(&self) -> Result<Vec<v1::Seed>, Failure> {
        let plain = self.seed_id.iter().map(|id| Ok(seed(id, None)));
        let weighted = self.weighted_seed.as_chunks::<2>().0.iter().map(|words| {
            let activation = number("--weighted-seed", &words[1])?;
            Ok(seed(&words[0], Some(activation)))
        });
        plain.chain(weighted).collect()
    }

    /// The seeds of `--seed`.
    async fn resolved_seeds(&self, resolver: &Resolver<'_>) -> Result<Vec<Numbered>, Failure> {
        let mut seeds: Vec<_> = self.seeds.iter().map(|it| Numbered::split(it)).collect();
        if !seeds.iter().any(Numbered::is_ambiguous) {
            return Ok(seeds);
        }
        // Waits for a node with the full deadline; the lookup has less.
        resolver.client.list_spaces().await?;
        match resolver.resolve(&mut seeds).await {
            Ok(()) => {}
            // A spread answers without the partitions that have no reachable replica.
            Err(error) if is_outage(&error) && !self.require_complete => {
                resolver.args.output.warn(&format!(
                    "reading \"=NUMBER\" in --seed as the activation, because the ids could not be looked up: {}",
                    error.message
                ));
            }
            Err(error) => return Err(resolver.undecided(error)),
        }
        Ok(seeds)
    }

    /// The request without the seeds of `--seed`.
    fn request(&self, explain: bool) -> Result<v1::SpreadRequest, Failure> {
        Ok(v1::SpreadRequest {
            seeds: self.exact_seeds()?,
            nearest: self.nearest.seeds()?,
            hops: self.hops,
            direction: self.direction.into(),
            mode: match self.mode {
                ModeArg::Exact => v1::SpreadMode::Exact.into(),
                ModeArg::Async => v1::SpreadMode::Async.into(),
            },
            decay: self.decay,
            threshold: self.threshold,
            normalization: match self.normalization {
                NormalizationArg::Fan => v1::Normalization::Fan.into(),
                NormalizationArg::None => v1::Normalization::None.into(),
            },
            relations: self.relations.clone(),
            relation_factors: self.relation_factors.iter().cloned().collect(),
            revisit_factor: self.revisit_factor,
            refractory_hops: self.refractory_hops,
            fan_limit: self.fan_limit,
            filter: self.filter.clone(),
            limit: self.limit,
            explain,
            consistency: self.read.consistency(),
            cut_off: self.cut_off,
            require_complete: self.require_complete,
            edge_decay: self.half_life.map(edge_decay),
            reinforcement: self.reinforce.map(|confidence| v1::Reinforcement {
                confidence: Some(confidence),
                ..Default::default()
            }),
            ..Default::default()
        })
    }
}

pub async fn run(args: &SpreadArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    // A drawing is made of the paths, where there are any.
    let is_drawing = client_args.output == Output::Dot && args.mode == ModeArg::Exact;
    let explain = args.explain || is_drawing;
    let mut request = args.request(explain)?;
    let client = client_args.connect()?;
    let space = args.read.past.fixed(&client, &args.space).await?;
    let resolver = Resolver {
        client: &client,
        args: client_args,
        space: space.name(),
        stale: args.read.stale,
        exact_flags: "--seed-id ID or --weighted-seed ID ACTIVATION",
    };
    let seeds = args.resolved_seeds(&resolver).await?;
    request
        .seeds
        .extend(seeds.iter().map(|it| seed(&it.id, it.number)));
    let answer = space.spread(request).await;
    let answer = answer.map_err(|error| resolver.refused(&seeds, error))?;
    resolver.explain_missing(&seeds, &answer.missing_seeds);
    show(&answer, client_args, args.explain)
}

/// Prints an answer as the user wants it.
pub fn show(
    answer: &v1::SpreadResult,
    client_args: &ClientArgs,
    explain: bool,
) -> Result<Exit, Failure> {
    match client_args.output {
        Output::Dot => line(&dot(answer))?,
        output => output.print(&json(answer), || text(answer, explain))?,
    }
    Ok(Exit::answer(answer.missing_seeds.is_empty()))
}

fn json(answer: &v1::SpreadResult) -> Value {
    let step = |(step, reversed): (&v1::PathStep, bool)| json!({ "id": step.id, "relation": step.relation, "share": step.share, "reversed": reversed });
    let activated = answer.activated.iter().map(|memory| {
        json_with(
            memory,
            json!({ "path": Value::from_iter(steps(memory).map(step)) }),
        )
    });
    json_with(answer, json!({ "activated": Value::from_iter(activated) }))
}

/// What a partial answer lacks; nothing about a whole one.
fn loss(accounting: &v1::SpreadAccounting) -> Option<String> {
    if accounting.missing <= 0.0 && accounting.excluded_partitions.is_empty() {
        return None;
    }
    let partitions = accounting.excluded_partitions.iter();
    let partitions: Vec<String> = partitions.map(u64::to_string).collect();
    let bound = match accounting.error_bound {
        Some(bound) => format!("the total error is at most {bound:.6}"),
        None => "no error bound exists for these rules".to_owned(),
    };
    Some(format!(
        "partial: confidence {:.4}; {:.6} of {:.6} is missing; without partitions {}; {bound}",
        accounting.confidence,
        accounting.missing,
        accounting.injected,
        partitions.join(", "),
    ))
}

/// The most activated memories, and how far the activation got.
#[must_use]
pub fn text(result: &v1::SpreadResult, explain: bool) -> String {
    let is_hybrid = result.hybrid.is_some();
    let with_content = result.activated.iter().any(|one| one.memory.is_some());
    let mut headings = Vec::new();
    if is_hybrid {
        headings.extend([">COMBINED", ">SIMILARITY"]);
    }
    headings.extend([">ACTIVATION", "ID"]);
    if with_content {
        headings.push("CONTENT");
    }
    if explain {
        headings.push("STRONGEST PATH");
    }
    let score = |score: Option<f64>| score.map(|score| format!("{score:.4}"));
    let rows = result.activated.iter().map(|memory| {
        let mut row = Vec::new();
        if is_hybrid {
            let scores = [memory.combined, memory.similarity];
            row.extend(scores.map(|one| score(one).unwrap_or_default()));
        }
        row.push(format!("{:.6}", activation(memory.activation)));
        row.push(memory.id.clone());
        if with_content {
            let content = memory.memory.as_ref().map(|memory| brief(&memory.content));
            row.push(content.unwrap_or_default());
        }
        if explain {
            row.push(path_text(steps(memory)));
        }
        row
    });
    let mut text = table(&headings, rows);
    let total = counted(
        result.activated_total,
        "activated memory",
        "activated memories",
    );
    let edges = count_associations(result.edges_followed);
    // The first entry is that of the seeds. An `async` spread has none.
    let hops = match result.hops.len().saturating_sub(1) {
        0 => String::new(),
        1 => " in 1 hop".into(),
        hops => format!(" in {hops} hops"),
    };
    let _ = write!(
        text,
        "\n\n{} of {total}; {edges} followed{hops}",
        result.activated.len()
    );
    if let Some(hybrid) = &result.hybrid {
        let _ = write!(
            text,
            "\nstarted from the {} nearest; combined = {} x nearness + {} x activation / greatest",
            hybrid.seeds.len(),
            hybrid.similarity_weight,
            hybrid.activation_weight,
        );
        if !hybrid.unsearched_partitions.is_empty() {
            let partitions = hybrid.unsearched_partitions.iter();
            let partitions: Vec<String> = partitions.map(u64::to_string).collect();
            let _ = write!(text, "; not searched: partitions {}", partitions.join(", "));
        }
    }
    if result.refractory > 0 {
        let count = count_memories(result.refractory);
        let _ = write!(text, "\n{count} in the refractory period sent nothing");
    }
    if result.reinforced > 0 {
        let _ = write!(
            text,
            "\n{} strengthened",
            count_associations(result.reinforced.into())
        );
    }
    for seed in &result.missing_seeds {
        let _ = write!(text, "\nseed {}: no such memory", escape(seed));
    }
    if let Some(loss) = result.accounting.as_ref().and_then(loss) {
        let _ = write!(text, "\n{loss}");
    }
    text
}

fn activation(integer: u64) -> f64 {
    integer as f64 / UNIT
}

/// `dog -hypernym-> canine -hypernym-> carnivore`.
#[must_use]
pub fn path(steps: &[v1::PathStep]) -> String {
    path_text(steps.iter().map(|step| (step, false)))
}

/// The steps of a memory's path, each with whether it ran against its association.
fn steps(memory: &v1::Activated) -> impl Iterator<Item = (&v1::PathStep, bool)> {
    let reversed = memory.path_reversed.iter().copied();
    memory.path.iter().zip(reversed.chain(iter::repeat(false)))
}

fn path_text<'a>(steps: impl Iterator<Item = (&'a v1::PathStep, bool)>) -> String {
    arrows(steps.map(|(step, is_reversed)| (&*step.relation, &*step.id, is_reversed)))
}

/// The strongest paths as a graph: memories by activation, edges by what they carried.
fn dot(result: &v1::SpreadResult) -> String {
    let mut text = String::from("digraph spread {\n  rankdir=LR;\n  node [shape=box];\n");
    for memory in &result.activated {
        let label = format!("{}\n{:.4}", memory.id, activation(memory.activation));
        let _ = writeln!(text, "  {} [label={}];", quoted(&memory.id), quoted(&label));
    }
    let mut drawn = BTreeSet::new();
    for memory in &result.activated {
        for (before, (step, is_reversed)) in memory.path.iter().zip(steps(memory).skip(1)) {
            let (from, to) = match is_reversed {
                false => (&before.id, &step.id),
                true => (&step.id, &before.id),
            };
            if drawn.insert((from, &step.relation, to)) {
                let (from, to) = (quoted(from), quoted(to));
                let label = quoted(&relation_text(&step.relation));
                let _ = writeln!(text, "  {from} -> {to} [label={label}];");
            }
        }
    }
    text.push('}');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(id: &str, relation: &str) -> v1::PathStep {
        v1::PathStep {
            id: id.into(),
            relation: relation.into(),
            share: 1,
        }
    }

    fn result() -> v1::SpreadResult {
        let steps = vec![step("dog", ""), step("say \"cat\"", "r")];
        let activated = vec![v1::Activated {
            id: "say \"cat\"".into(),
            activation: 1 << 31,
            score: 0.5,
            path: steps,
            ..Default::default()
        }];
        v1::SpreadResult {
            activated,
            activated_total: 9,
            ..Default::default()
        }
    }

    #[test]
    fn paths_read_from_seed_to_memory() {
        assert_eq!(path(&result().activated[0].path), "dog -r-> say \"cat\"");
    }

    #[test]
    fn a_reversed_step_shows_the_stored_direction() {
        let mut result = result();
        result.activated[0].path_reversed = vec![false, true];
        assert!(text(&result, true).contains("dog <-r- say"));
        assert!(dot(&result).contains(r#"" -> "dog" [label="r"];"#));
    }

    #[test]
    fn drawings_escape_ids() {
        let text = dot(&result());
        assert!(
            text.contains(r#""dog" -> "say \"cat\"" [label="r"];"#),
            "{text}"
        );
        assert!(text.contains(r#"[label="say \"cat\"\n0.5000"]"#), "{text}");
    }

    #[test]
    fn a_partial_answer_says_what_it_lacks() {
        let mut result = result();
        result.accounting = Some(v1::SpreadAccounting {
            confidence: 0.75,
            injected: 1.0,
            missing: 0.25,
            excluded_partitions: vec![7],
            error_bound: Some(0.4375),
            ..Default::default()
        });
        let text = text(&result, false);
        let expected = "partial: confidence 0.7500; 0.250000 of 1.000000 is missing; without partitions 7; the total error is at most 0.437500";
        assert!(text.ends_with(expected), "{text}");
    }

    #[test]
    fn a_hybrid_recall_states_its_weights() {
        let mut result = result();
        result.activated[0].similarity = Some(0.75);
        result.activated[0].combined = Some(0.625);
        let memory = v1::Memory {
            content: "a cat".into(),
            ..Default::default()
        };
        result.activated[0].memory = Some(memory.into());
        result.hybrid = Some(v1::HybridScoring {
            similarity_weight: 0.5,
            activation_weight: 0.25,
            seeds: vec![v1::NearestSeed::default(); 3],
            unsearched_partitions: vec![4],
        });
        let text = text(&result, false);
        for part in [
            "COMBINED",
            "0.6250",
            "0.7500",
            "a cat",
            "started from the 3 nearest; combined = 0.5 x nearness + 0.25 x activation / greatest",
            "not searched: partitions 4",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn missing_seeds_are_named() {
        let mut answer = result();
        answer.missing_seeds.push("nobody".into());
        let text = text(&answer, true);
        assert!(
            text.contains("1 of 9 activated") && text.contains("seed nobody"),
            "{text}"
        );
    }
}
