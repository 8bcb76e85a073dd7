//! `engram code unused|duplicates`.

use clap::Args;
use engram_code::query::{
    Caveat, CaveatKind, DuplicateGroup, DuplicateOptions, Duplicates, Likeness, Unused,
    UnusedOptions, UnusedSymbol,
};

use super::answers::{confidence, cut_of, described};
use super::questions::{GraphArgs, print};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;

#[derive(Clone, Debug, Args)]
pub(super) struct UnusedArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// Only the symbols in this file or directory of the index
    #[arg(long, value_name = "PATH")]
    under: Option<String>,
    /// Also list what needs no use, such as tests, entry points, operators and decorated functions
    #[arg(long)]
    all: bool,
    /// Maximum number of symbols
    #[arg(long, default_value_t = UnusedOptions::default().limit)]
    limit: usize,
}

#[derive(Clone, Debug, Args)]
pub(super) struct DuplicatesArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// Only the groups with a function in this file or directory of the index
    #[arg(long, value_name = "PATH")]
    under: Option<String>,
    /// Ignore functions with fewer lines of code
    #[arg(long, value_name = "N", default_value_t = DuplicateOptions::default().min_lines)]
    min_lines: u32,
    /// How similar a copy must be, from 0.6 to 1. At 1, only names, comments and layout may differ
    #[arg(long, value_name = "S", default_value_t = DuplicateOptions::default().min_similarity)]
    min_similarity: f64,
    /// Maximum number of groups
    #[arg(long, default_value_t = DuplicateOptions::default().limit)]
    limit: usize,
}

pub(super) async fn unused(args: &UnusedArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let mut options = UnusedOptions::default();
    (options.all, options.limit) = (args.all, args.limit);
    options.under = args.under.clone().unwrap_or_default();
    let unused = args.graph.open(client_args).await?.unused(&options).await?;
    print(client_args.output, &unused, &unused.index, unused_lines)
}

pub(super) async fn duplicates(
    args: &DuplicatesArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let mut options = DuplicateOptions::default();
    (options.min_lines, options.min_similarity, options.limit) =
        (args.min_lines, args.min_similarity, args.limit);
    options.under = args.under.clone().unwrap_or_default();
    let graph = args.graph.open(client_args).await?;
    let found = graph.duplicates(&options).await?;
    print(client_args.output, &found, &found.index, duplicate_lines)
}

fn unused_lines(answer: &Unused) -> Vec<String> {
    // What the index lacks is the same for all, and is said once.
    let is_own = |caveat: &Caveat| caveat.kind != CaveatKind::Index;
    let (possible, plain): (Vec<_>, Vec<_>) = answer
        .symbols
        .iter()
        .partition(|it| it.caveats.iter().any(is_own));
    let row = |UnusedSymbol { item, caveats, .. }: &UnusedSymbol| {
        let mut row = vec![
            item.id.clone(),
            item.start_line.to_string(),
            item.kind.clone(),
        ];
        row.extend(
            caveats
                .iter()
                .find(|it| is_own(it))
                .map(|it| it.text.clone()),
        );
        row
    };
    let mut lines = vec![match plain.is_empty() {
        true if possible.is_empty() => "nothing is unused".to_owned(),
        true => "nothing is unused beyond doubt".to_owned(),
        false => table(&["UNUSED", ">LINE", "KIND"], plain.iter().copied().map(row)),
    }];
    let general = plain.iter().take(1).flat_map(|it| &it.caveats);
    lines.extend(general.map(|it| format!("but {}", it.text)));
    if !possible.is_empty() {
        let headings = ["POSSIBLY UNUSED", ">LINE", "KIND", "BUT"];
        lines.extend([
            String::new(),
            table(&headings, possible.into_iter().map(row)),
        ]);
    }
    lines.extend(cut_of(answer.symbols.len(), answer.total));
    let left_out = answer.left_out;
    lines.extend((left_out > 0).then(|| {
        format!(
            "{left_out} left out that need no use, such as tests and operators; --all lists them"
        )
    }));
    lines
}

fn duplicate_lines(answer: &Duplicates) -> Vec<String> {
    if answer.total == 0 {
        return vec!["no duplicates".to_owned()];
    }
    let group = |(number, group): (usize, &DuplicateGroup)| {
        let mut lines = vec![format!("{number}. {}", described(&group.first))];
        lines.extend(group.copies.iter().map(|it| {
            let likeness = match it.likeness {
                Likeness::Exact => "exact".to_owned(),
                Likeness::Renamed => "renamed".to_owned(),
                _ => format!("near {}", confidence(it.similarity)),
            };
            format!("   {likeness:9}  {}", described(&it.item))
        }));
        let more = group.size.saturating_sub(lines.len());
        lines.extend((more > 0).then(|| format!("   and {more} more")));
        lines
    };
    let mut lines = Vec::from_iter((1..).zip(&answer.groups).flat_map(group));
    lines.extend(cut_of(answer.groups.len(), answer.total));
    lines
}
