//! The answers about a code graph, for people. Each function returns lines, with stored text escaped.

use std::time::{Duration, SystemTime};

use engram_code::query::{
    Call, Callees, Callers, Caveat, Cycle, Cycles, Found, Impact, Index, Item, Reference, Step,
    Unresolved, WorktreeDiff,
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
    for (name, commit) in &index.repositories {
        line.extend(
            commit
                .iter()
                .map(|it| format!("; {name} at {it:.COMMIT_DIGITS$}")),
        );
    }
    escape(&line).into_owned()
}

pub(super) fn warn_if_incomplete(output: Output, index: &Index) {
    index.warnings.iter().for_each(|it| output.warn(it));
}

pub(super) fn confidence(value: f64) -> String {
    format!("{value:.2}")
}

fn some(names: &[String]) -> String {
    let shown = escape(&names[..names.len().min(SHOWN)].join(", ")).into_owned();
    match names.len().saturating_sub(SHOWN) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

pub(super) fn described(item: &Item) -> String {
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

fn cut(is_cut: bool, shown: usize) -> Option<String> {
    is_cut.then(|| format!("cut after {shown}; raise --limit for more"))
}

fn call_row(call: &Call) -> Vec<String> {
    let line = call
        .line
        .map_or_else(|| "-".to_owned(), |line| line.to_string());
    let via = call.via.as_ref().map(|via| format!(", via {via}"));
    let how = format!("{}{}", call.how, via.unwrap_or_default());
    vec![call.item.id.clone(), line, confidence(call.confidence), how]
}

fn calls(heading: &str, calls: &[Call], is_cut: bool) -> Vec<String> {
    let headings = [heading, ">LINE", ">CONFIDENCE", "RESOLVED BY"];
    let mut lines = vec![table(&headings, calls.iter().map(call_row))];
    lines.extend(cut(is_cut, calls.len()));
    lines
}

fn references(references: &[Reference], is_cut: bool) -> Vec<String> {
    if references.is_empty() {
        return Vec::new();
    }
    let rows = references.iter().map(|it| {
        let mut row = call_row(&it.place);
        row.insert(1, it.relation.to_lowercase());
        row
    });
    let headings = ["USER", "HOW", ">LINE", ">CONFIDENCE", "RESOLVED BY"];
    let mut lines = vec!["\nUsed without a call:".to_owned(), table(&headings, rows)];
    lines.extend(cut(is_cut, references.len()));
    lines
}

/// The places with unresolved calls, and those with other unresolved uses.
fn unresolved(places: [(&[Unresolved], bool); 2]) -> Vec<String> {
    let row = |place: &Unresolved| {
        let lines = match place.lines.as_slice() {
            [] => format!("{}-{}", place.item.start_line, place.item.end_line),
            lines => some(&Vec::from_iter(lines.iter().map(u32::to_string))),
        };
        vec![place.item.id.clone(), lines, some(&place.names)]
    };
    let words = [
        ("call", "POSSIBLE CALLER", "CALLS"),
        ("use", "POSSIBLE USER", "USES"),
    ];
    let mut lines = Vec::new();
    for ((places, is_cut), (verb, who, what)) in places.into_iter().zip(words) {
        if !places.is_empty() {
            lines.push(format!(
                "\nNot resolved; these {verb} the same name, and may mean it or something else:"
            ));
            lines.push(table(&[who, ">LINES", what], places.iter().map(row)));
        }
        lines.extend(cut(is_cut, places.len()));
    }
    lines
}

fn caveats(caveats: &[Caveat]) -> Vec<String> {
    let heading = (!caveats.is_empty()).then(|| "\nIt may be in use nevertheless:".to_owned());
    let reasons = caveats.iter().map(|it| format!("- {}", escape(&it.text)));
    heading.into_iter().chain(reasons).collect()
}

pub(super) fn callers(answer: &Callers) -> Vec<String> {
    let mut lines = vec![format!("Callers of {}", described(&answer.symbol))];
    let none = if !answer.references.is_empty() {
        "not called directly, but in use"
    } else if !answer.unresolved.is_empty() || !answer.unresolved_references.is_empty() {
        "no resolved callers"
    } else if !answer.index.has_references {
        "no calls were found, and this index does not have the other uses"
    } else {
        "no callers, and no unresolved call has this name"
    };
    match answer.callers.is_empty() {
        true => lines.push(none.to_owned()),
        false => lines.extend(calls("CALLER", &answer.callers, answer.truncated)),
    }
    if answer.callers.is_empty() && answer.symbol.signature.is_empty() {
        lines.push("engram code impact shows what depends on a file".to_owned());
    }
    lines.extend(references(&answer.references, answer.references_truncated));
    lines.extend(unresolved([
        (&answer.unresolved, answer.unresolved_truncated),
        (
            &answer.unresolved_references,
            answer.unresolved_references_truncated,
        ),
    ]));
    if answer.references.is_empty() {
        lines.extend(caveats(&answer.caveats));
    }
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
    let is_resolved = answer.unresolved.is_empty() && answer.unresolved_references.is_empty();
    lines.push(match (answer.dependents.is_empty(), is_resolved) {
        (true, true) if !answer.index.has_references => {
            "no calls or imports were found, and this index does not have the other uses".to_owned()
        }
        (true, true) => "no dependents".to_owned(),
        (true, false) => "no resolved dependents".to_owned(),
        (false, _) => table(&[">CONFIDENCE", ">STEPS", "DEPENDENT", "PATH"], rows),
    });
    lines.extend(cut(answer.truncated, answer.dependents.len()));
    lines.extend(
        answer
            .depth_reached
            .then(|| "cut at the greatest depth; raise --depth to look further".to_owned()),
    );
    lines.extend(unresolved([
        (&answer.unresolved, answer.unresolved_truncated),
        (
            &answer.unresolved_references,
            answer.unresolved_references_truncated,
        ),
    ]));
    lines.extend(caveats(&answer.caveats));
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
    lines.extend(cut_of(shown, total));
    lines
}

pub(super) fn cut_of(shown: usize, total: usize) -> Option<String> {
    (shown < total).then(|| format!("cut after {shown} of {total}; raise --limit for more"))
}
