//! Prints the tiers of `engram code conflicts` as they become ready.

use engram_code::query::{Conflict, ConflictKind, Conflicts, Side, Tier};
use serde_json::json;

use super::answers::{path, provenance, warn_if_incomplete};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::Output;

/// `names` are those of the two branches.
pub(super) async fn print(
    mut comparison: Conflicts,
    names: [&str; 2],
    output: Output,
) -> Result<Exit, Failure> {
    let sides = comparison.sides();
    let indexes = [&sides.a, &sides.b, &sides.base];
    indexes
        .iter()
        .for_each(|index| warn_if_incomplete(output, index));
    sides
        .warning
        .iter()
        .for_each(|warning| output.warn(warning));
    output.stream(&match output {
        Output::Json => vec![json!(sides).to_string()],
        _ => vec![
            provenance(&sides.a),
            provenance(&sides.b),
            format!("base {}", provenance(&sides.base)),
        ],
    })?;
    let mut exit = Exit::Ok;
    // It goes on without a reader, because the exit code depends on the second tier.
    while let Some(tier) = comparison.next_tier().await? {
        if !tier.conflicts.is_empty() && tier.kind != ConflictKind::OverlappingImpact {
            exit = Exit::Negative;
        }
        output.stream(&match output {
            Output::Json => vec![json!(tier).to_string()],
            _ => tier_lines(&tier, names),
        })?;
    }
    Ok(exit)
}

fn tier_lines(tier: &Tier, names: [&str; 2]) -> Vec<String> {
    let title = match tier.kind {
        ConflictKind::SameSymbol => "Changed on both sides",
        ConflictKind::BrokenUse => "Removed or given a new signature, and used by the other side",
        _ => "Overlapping impact",
    };
    let count = match tier.conflicts.len() {
        0 => "none".to_owned(),
        count => count.to_string(),
    };
    let mut lines = vec![String::new(), format!("{}. {title}: {count}", tier.tier)];
    lines.extend(
        tier.conflicts
            .iter()
            .flat_map(|it| conflict_lines(it, names)),
    );
    lines.extend(
        tier.truncated.then(|| {
            "   cut by --limit or by the size of the changes; there may be more".to_owned()
        }),
    );
    lines
}

fn conflict_lines(conflict: &Conflict, [a, b]: [&str; 2]) -> [String; 3] {
    let side = |name: &str, side: &Side| {
        let change = side.change.describe();
        match side.steps.first() {
            None => format!("     {name}: {change}"),
            Some(first) if first.from == side.id => {
                format!("     {name}: {} ({change}) {}", side.id, path(&side.steps))
            }
            Some(_) => format!("     {name}: it {} ({change})", path(&side.steps)),
        }
    };
    let Conflict {
        symbol, confidence, ..
    } = conflict;
    [
        format!(
            "   {} (line {}, confidence {confidence:.2})",
            symbol.id, symbol.start_line
        ),
        side(a, &conflict.a),
        side(b, &conflict.b),
    ]
}
