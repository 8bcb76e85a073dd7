//! `engram code authored`.

use clap::Args;
use engram_code::query::Authored;

use super::questions::{BranchArgs, print};
use crate::context::ClientArgs;
use crate::options::point::AsOfArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub(super) struct AuthoredArgs {
    #[command(flatten)]
    which: BranchArgs,
    /// Change nothing; the exit code is 1 if a line would be added or removed
    #[arg(long)]
    check: bool,
}

pub(super) async fn run(args: &AuthoredArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let (output, directory) = (client_args.output, &args.which.path);
    let graph = args.which.open(&AsOfArgs::default(), client_args).await?;
    let authored = match args.check {
        true => graph.compare_authored(directory).await?,
        false => graph.save_authored(directory).await?,
    };
    authored.warnings.iter().for_each(|it| output.warn(it));
    print(output, &authored, &authored.index, lines)?;
    let is_same = authored.added.is_empty() && authored.removed.is_empty();
    Ok(Exit::answer(is_same || !args.check))
}

fn lines(answer: &Authored) -> Vec<String> {
    let changes = [('-', &answer.removed), ('+', &answer.added)].into_iter();
    let changes =
        changes.flat_map(|(sign, lines)| lines.iter().map(move |it| format!("{sign} {it}")));
    let mut lines = Vec::from_iter(changes);
    lines.push(format!(
        "{}: labels and links: {}",
        answer.path, answer.facts
    ));
    let left_out = answer.left_out;
    lines.extend(
        (left_out > 0).then(|| format!("links to or from other memories, left out: {left_out}")),
    );
    lines.iter().map(|it| escape(it).into_owned()).collect()
}
