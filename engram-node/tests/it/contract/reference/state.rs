//! The table of the kinds of state against the operations.

use engram_core::state::StateKind;

use super::Page;

const HEADINGS: [&str; 9] = [
    "Kind",
    "Purge",
    "Counts towards a quota",
    "Backup and restore",
    "Export",
    "Split",
    "Branch and merge",
    "Sync",
    "Drop of the space",
];

pub fn page(old: &str) -> Page {
    let mut page = Page::below_marker(old);
    let kinds = || StateKind::ALL.iter().copied();
    let described = kinds().map(|it| [it.name(), it.description(), it.home().text()]);
    let described = Vec::from_iter(described.map(|row| row.map(str::to_owned)));
    page.paragraph("## Kinds");
    page.table(["Kind", "What it is", "Stored in"], &described);

    let answers = Vec::from_iter(kinds().map(answers));
    page.paragraph("## Operations");
    page.table(HEADINGS, &answers);
    for row in answers.iter().filter(|row| row.contains(&String::new())) {
        page.problems.push(format!("{} has an empty cell.", row[0]));
    }
    page
}

fn answers(kind: StateKind) -> [String; HEADINGS.len()] {
    let part = kind.usage_part();
    let usage = part.map_or("No".to_owned(), |it| format!("As `{}`", it.text()));
    let row = [
        kind.name(),
        kind.on_purge().text(),
        usage.as_str(),
        kind.on_backup().text(),
        kind.on_export().text(),
        kind.on_split().text(),
        kind.on_branch().text(),
        kind.on_sync().text(),
        kind.on_drop().text(),
    ];
    row.map(str::to_owned)
}
