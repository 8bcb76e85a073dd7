//! The report of a run: one HTML file without scripts or external resources.

mod charts;

use crate::events::{Actor, Event, Fault, History};
use crate::judge::{Judgement, Status, Verdict};

const STYLE: &str = include_str!("style.css");
/// Characters of a value that a table shows.
const VALUE_CHARS_MAX: usize = 400;

pub fn render(history: &History, judgement: &Judgement) -> String {
    let (settings, faults) = (&judgement.settings, history.faults());
    let title = escape(&format!(
        "{} on {} nodes",
        settings.nemesis(),
        settings.nodes
    ));
    let violations = judgement.verdicts.iter().map(|it| violations(history, it));
    let sections = [
        format!("<h1>{title}: {}</h1>", status(judgement.status)),
        format!("<p>{}</p>", escape(&overview(judgement))),
        format!("<h2>Verdicts</h2>{}", verdicts(judgement)),
        violations.collect(),
        format!("<h2>Latency</h2>{}", charts::latency(history, &faults)),
        format!(
            "<h2>Operations per second</h2>{}",
            charts::throughput(history, &faults)
        ),
        format!("<h2>Faults</h2>{}", fault_table(&faults, judgement)),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\">\
         <title>Engram: {title}</title><style>{STYLE}</style></head>\n<body>{}</body></html>\n",
        sections.join("\n")
    )
}

fn overview(judgement: &Judgement) -> String {
    let settings = &judgement.settings;
    let tls = if settings.tls { "with" } else { "without" };
    let planted = settings.planted.as_ref();
    format!(
        "{} s at up to {} operations per second, through {}, {tls} TLS, seed {}. \
         {} operations were acknowledged, {} refused, and {} have an unknown outcome.{}",
        settings.seconds,
        settings.rate,
        settings.network,
        settings.seed,
        judgement.acknowledged,
        judgement.refused,
        judgement.unknown,
        planted.map_or_else(String::new, |bug| format!(" Planted bug: {bug}.")),
    )
}

fn verdicts(judgement: &Judgement) -> String {
    let verdicts = judgement.verdicts.iter();
    let rows = verdicts.map(|it| [escape(&it.checker), status(it.status), escape(&it.summary)]);
    table("verdicts", ["Checker", "Verdict", "Details"], rows)
}

fn violations(history: &History, verdict: &Verdict) -> String {
    let event = |index: &usize| {
        let position = history.events.binary_search_by_key(index, |it| it.index);
        position.ok().map(|position| &history.events[position])
    };
    let findings = verdict.findings.iter().map(|finding| {
        let rows = finding.events.iter().filter_map(event).map(event_row);
        let header = [
            "Index",
            "Time",
            "Process",
            "Node",
            "Type",
            "Operation",
            "Value",
        ];
        let heading = escape(&format!("{}: {}", verdict.checker, finding.message));
        let events = table("violation", header, rows);
        format!("<h3 class=\"failed\">{heading}</h3>{events}")
    });
    findings.collect()
}

fn event_row(event: &Event) -> [String; 7] {
    let process = match event.process {
        Actor::Client(number) => number.to_string(),
        other => format!("{other:?}").to_lowercase(),
    };
    let mut value = format!("{} {}", event.value, event.error);
    if let Some((end, _)) = value.char_indices().nth(VALUE_CHARS_MAX) {
        value.replace_range(end.., "…");
    }
    [
        event.index.to_string(),
        format!("{:.3} s", event.seconds()),
        process,
        event.node.map_or_else(String::new, |it| format!("n{it}")),
        format!("{:?}", event.kind).to_lowercase(),
        escape(&event.f),
        escape(&value),
    ]
}

fn fault_table(faults: &[Fault], judgement: &Judgement) -> String {
    let rows = faults.iter().zip(&judgement.recovery_seconds);
    let rows = rows.map(|(fault, recovery)| {
        [
            format!("{:.1}–{:.1} s", fault.start, fault.stop),
            escape(&fault.nemesis),
            escape(&fault.description),
            recovery.map_or_else(|| "not observed".to_owned(), |it| format!("{it:.2} s")),
            escape(fault.proof.as_deref().unwrap_or("none")),
        ]
    });
    let header = [
        "Time",
        "Nemesis",
        "Fault",
        "Time to recover",
        "Proof of effect",
    ];
    table("faults", header, rows)
        + "<p>The time to recover runs from the end of a fault until every client has succeeded \
           again. It includes the pause that a client makes between operations.</p>"
}

/// The cells are HTML.
fn table<const N: usize>(
    class: &str,
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows = rows.map(|cells| format!("<tr><td>{}</td></tr>\n", cells.join("</td><td>")));
    let (header, rows) = (header.join("</th><th>"), rows.collect::<String>());
    format!("<table class=\"{class}\"><tr><th>{header}</th></tr>\n{rows}</table>")
}

fn status(status: Status) -> String {
    format!("<span class=\"{status}\">{status}</span>")
}

fn escape(text: &str) -> String {
    let entities = [
        ('&', "&amp;"),
        ('<', "&lt;"),
        ('>', "&gt;"),
        ('"', "&quot;"),
    ];
    let replace = |text: String, (from, to)| text.replace::<char>(from, to);
    entities.into_iter().fold(text.to_owned(), replace)
}
