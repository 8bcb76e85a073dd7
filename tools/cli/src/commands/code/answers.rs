//! The answers about a code graph, for people. Each function returns lines, with stored text escaped.

use std::time::{Duration, SystemTime};

use engram_code::query::{
    Call, Callees, Callers, Cycle, Cycles, Found, Impact, Index, Item, Step, Unresolved,
    WorktreeDiff,
};

use crate::terminal::output::{Output, brief, table};
use crate::terminal::text::escape;

const COMMIT_DIGITS: usize = 12;
/// Changes of a diff, or names in a line, that are shown. The JSON has all.
const SHOWN: usize = 20;
/// The end of the year 9999, the latest time that RFC 3339 can express.
const LAST_MILLIS: u64 = 253_402_300_799_000;

/// Which commit and time an answer is from.
pub(super) fn provenance(index: &Index) -> String {
    let time =
        SystemTime::UNIX_EPOCH + Duration::from_millis(index.indexed_millis.min(LAST_MILLIS));
    let mut line = format!(
        "{}: indexed {}",
        index.space,
        humantime::format_rfc3339_seconds(time)
    );
    line.extend(
        index
            .commit
            .iter()
            .map(|it| format!(" from commit {it:.COMMIT_DIGITS$}")),
    );
    line.extend(index.git_branch.iter().map(|it| format!(" on {it}")));
    line.extend(index.dirty.then_some(" with uncommitted changes"));
    escape(&line).into_owned()
}

pub(super) fn warn_if_incomplete(output: Output, index: &Index) {
    if !index.complete {
        output.warn(&format!(
            "{} is being indexed, or its last run was interrupted; the answer may mix two states of the tree",
            index.space
        ));
    }
}

fn confidence(value: f64) -> String {
    format!("{value:.2}")
}

fn some(names: &[String]) -> String {
    let shown = escape(&names[..names.len().min(SHOWN)].join(", ")).into_owned();
    match names.len().saturating_sub(SHOWN) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

fn described(item: &Item) -> String {
    escape(&format!("{} ({}, {})", item.id, item.kind, item.location())).into_owned()
}

pub(super) fn found(found: &Found) -> Vec<String> {
    if found.hits.is_empty() {
        return vec!["nothing found".to_owned()];
    }
    let rows = found.hits.iter().map(|hit| {
        let item = &hit.item;
        let first_line = || hit.content.lines().find(|line| !line.trim().is_empty());
        let text = Some(item.signature.as_str())
            .filter(|it| !it.is_empty())
            .or_else(first_line);
        vec![
            item.id.clone(),
            item.start_line.to_string(),
            item.kind.clone(),
            brief(text.unwrap_or_default()),
        ]
    });
    vec![table(&["ID", ">LINE", "KIND", "DEFINITION"], rows)]
}

fn calls(heading: &str, calls: &[Call], is_cut: bool) -> Vec<String> {
    let rows = calls.iter().map(|call| {
        let line = call
            .line
            .map_or_else(|| "-".to_owned(), |line| line.to_string());
        let via = call.via.as_ref().map(|via| format!(", via {via}"));
        let how = format!("{}{}", call.how, via.unwrap_or_default());
        vec![call.item.id.clone(), line, confidence(call.confidence), how]
    });
    let mut lines = vec![table(
        &[heading, ">LINE", ">CONFIDENCE", "RESOLVED BY"],
        rows,
    )];
    lines.extend(is_cut.then(|| format!("cut after {}; raise --limit for more", calls.len())));
    lines
}

fn unresolved(places: &[Unresolved], is_cut: bool) -> Vec<String> {
    if places.is_empty() {
        return Vec::new();
    }
    let rows = places.iter().map(|place| {
        let Item {
            id,
            start_line,
            end_line,
            ..
        } = &place.item;
        vec![
            id.clone(),
            format!("{start_line}-{end_line}"),
            some(&place.names),
        ]
    });
    let mut lines = vec![
        "\nNot resolved; these call the same name, and may mean it or something else:".to_owned(),
        table(&["POSSIBLE CALLER", ">LINES", "CALLS"], rows),
    ];
    lines.extend(is_cut.then(|| format!("cut after {}", places.len())));
    lines
}

pub(super) fn callers(answer: &Callers) -> Vec<String> {
    let mut lines = vec![format!("Callers of {}", described(&answer.symbol))];
    match (answer.callers.is_empty(), answer.unresolved.is_empty()) {
        (true, true) => lines.push("no callers, and no unresolved call has this name".to_owned()),
        (true, false) => lines.push("no resolved callers".to_owned()),
        (false, _) => lines.extend(calls("CALLER", &answer.callers, answer.truncated)),
    }
    if answer.callers.is_empty() && answer.symbol.signature.is_empty() {
        lines.push("engram code impact shows what depends on a file".to_owned());
    }
    lines.extend(unresolved(&answer.unresolved, answer.unresolved_truncated));
    lines
}

pub(super) fn callees(answer: &Callees) -> Vec<String> {
    let mut lines = vec![format!("Callees of {}", described(&answer.symbol))];
    match (answer.callees.is_empty(), answer.unresolved.is_empty()) {
        (true, true) => lines.push("no callees in the project".to_owned()),
        (true, false) => lines.push("no resolved callees".to_owned()),
        (false, _) => lines.extend(calls("CALLEE", &answer.callees, answer.truncated)),
    }
    let groups = [
        ("Not resolved", &answer.unresolved),
        ("Outside the project", &answer.external),
    ];
    let groups = groups.into_iter().filter(|(_, names)| !names.is_empty());
    lines.extend(groups.map(|(heading, names)| format!("\n{heading}: {}", some(names))));
    lines
}

/// `calls b, calls c` for the path from `a` through `b` to `c`.
pub(super) fn path(steps: &[Step]) -> String {
    let step = |step: &Step| {
        let via = step.via.as_ref().map(|via| format!(" (via {via})"));
        let verb = step.relation.to_lowercase().replace('_', " ");
        format!("{verb} {}{}", step.to, via.unwrap_or_default())
    };
    escape(&Vec::from_iter(steps.iter().map(step)).join(", which ")).into_owned()
}

pub(super) fn diff_warnings(diff: &WorktreeDiff) -> Vec<String> {
    let stale = diff.stale.then(|| {
        let cause = match diff.stale_files.as_slice() {
            [] => format!("it is not from the checked-out commit {:.COMMIT_DIGITS$}", diff.head),
            files => format!("it has another version of {}", some(files)),
        };
        format!("the index is stale: {cause}. Dependents may be missing or gone until engram code index runs")
    });
    let unreadable = Some(&diff.unreadable_files).filter(|files| !files.is_empty());
    let unreadable = unreadable.map(|files| {
        format!(
            "cannot parse {}; all that is indexed of them counts as changed",
            some(files)
        )
    });
    stale.into_iter().chain(unreadable).collect()
}

fn changes(diff: &WorktreeDiff) -> Vec<String> {
    let base = format!("{:.COMMIT_DIGITS$}", diff.merge_base);
    if diff.changes.is_empty() {
        return vec![format!("No definition changed since {base}")];
    }
    let rows = diff
        .changes
        .iter()
        .take(SHOWN)
        .map(|it| vec![it.item.id.clone(), it.change.describe().to_owned()]);
    let mut lines = vec![table(&[&format!("SINCE {base}"), "CHANGE"], rows)];
    let more = diff.changes.len().saturating_sub(SHOWN);
    lines.extend((more > 0).then(|| format!("and {more} more; --output json lists all")));
    lines.push(String::new());
    lines
}

pub(super) fn impact(answer: &Impact) -> Vec<String> {
    let mut lines = Vec::from_iter(
        answer
            .symbol
            .iter()
            .map(|it| format!("Impact of {}", described(it))),
    );
    lines.extend(answer.diff.iter().flat_map(changes));
    let rows = answer.dependents.iter().map(|it| {
        vec![
            confidence(it.confidence),
            it.distance.to_string(),
            it.item.id.clone(),
            path(&it.path_to_change),
        ]
    });
    lines.push(
        match (answer.dependents.is_empty(), answer.unresolved.is_empty()) {
            (true, true) => "no dependents".to_owned(),
            (true, false) => "no resolved dependents".to_owned(),
            (false, _) => table(&[">CONFIDENCE", ">STEPS", "DEPENDENT", "PATH"], rows),
        },
    );
    let count = answer.dependents.len();
    lines.extend(
        answer
            .truncated
            .then(|| format!("cut after {count}; raise --limit for more")),
    );
    lines.extend(
        answer
            .depth_reached
            .then(|| "cut at the greatest depth; raise --depth to look further".to_owned()),
    );
    lines.extend(unresolved(&answer.unresolved, answer.unresolved_truncated));
    lines
}

fn cycle(number: usize, cycle: &Cycle, verb: &str) -> Vec<String> {
    let which = if cycle.shortest {
        "the shortest cycle"
    } else {
        "a short cycle"
    };
    let mut lines = vec![match cycle.size == cycle.steps.len() {
        true => format!("{number}. A cycle of {}:", cycle.size),
        false => format!(
            "{number}. {} members reach each other; {which} among them:",
            cycle.size
        ),
    }];
    lines.extend(cycle.steps.iter().map(|step| {
        let line = step
            .line
            .map(|line| format!("line {line}, "))
            .unwrap_or_default();
        let text = format!(
            "   {} {verb} {} ({line}confidence {})",
            step.from,
            step.to,
            confidence(step.confidence)
        );
        escape(&text).into_owned()
    }));
    lines
}

pub(super) fn cycles(answer: &Cycles) -> Vec<String> {
    let verb = answer.relation.to_lowercase();
    if answer.total == 0 {
        return vec![format!("no cycles of {verb}")];
    }
    let mut lines = Vec::from_iter(
        (1..)
            .zip(&answer.cycles)
            .flat_map(|(number, it)| cycle(number, it, &verb)),
    );
    let (shown, total) = (answer.cycles.len(), answer.total);
    lines.extend(
        (shown < total).then(|| format!("cut after {shown} of {total}; raise --limit for more")),
    );
    lines
}
