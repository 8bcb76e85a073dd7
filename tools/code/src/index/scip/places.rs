//! Lays the occurrences of a document over the present text of its file.
//!
//! SCIP has no hash of a file, so a change shows only in names that are not where they should be.

use std::collections::HashSet;

use super::wire::{Document, Occurrence, Symbols};
use crate::languages::FileFacts;
use crate::languages::ir::UseKind;

/// Words that stand for a symbol of another name.
const PRONOUNS: [&str; 7] = ["self", "Self", "this", "super", "crate", "cls", "default"];

/// What the columns of a document count.
type Width = fn(char) -> usize;

pub(super) struct Place<'d> {
    pub occurrence: &'d Occurrence,
    /// Counted from 1.
    pub line: u32,
    /// In bytes, as `offset` is from the start of the file.
    pub column: u32,
    pub offset: u32,
    pub word: String,
    pub is_before_parenthesis: bool,
    is_after_as: bool,
}

/// `None` if the file has changed since it was compiled. `is_newer`: its time suggests that it has.
pub(super) fn of<'d>(
    document: &'d Document,
    symbols: &Symbols,
    (text, facts): (&str, &FileFacts),
    is_newer: bool,
) -> Option<Vec<Place<'d>>> {
    let is_same = (document.text_hash.as_ref()).map(|it| *it == crate::schema::hash_text(text));
    let all: [Width; 3] = [char::len_utf8, char::len_utf16, |_| 1];
    let widths = match document.encoding {
        known @ 1..=3 => &all[known as usize - 1..known as usize],
        _ => &all[..],
    };
    let mut offset = 0;
    let lines = Vec::from_iter(text.split('\n').map(|line| {
        offset += line.len() + 1;
        (offset - line.len() - 1, line)
    }));
    // A compiler may count a byte order mark, which the text no longer has.
    let readings = widths
        .iter()
        .flat_map(|width| [(width, 0), (width, width('\u{feff}'))]);
    let laid = readings.filter_map(|(width, mark)| {
        let places = document
            .occurrences
            .iter()
            .map(|it| place(it, &lines, *width, mark));
        places.collect::<Option<Vec<_>>>()
    });
    let is_misspelt = |it: &&Place| {
        let name = symbols.identifier(it.occurrence.symbol);
        name.is_some_and(|name| !it.word.contains(name)) && !PRONOUNS.contains(&it.word.as_str())
    };
    let places = laid.min_by_key(|places| places.iter().filter(is_misspelt).count())?;
    if let Some(is_same) = is_same {
        return is_same.then_some(places);
    }
    let mut definitions = (places.iter())
        .filter(|it| {
            it.occurrence.is_definition && symbols.identifier(it.occurrence.symbol).is_some()
        })
        .peekable();
    if definitions.peek().is_some() && definitions.all(|it| is_misspelt(&it)) {
        return None;
    }
    if is_newer {
        let uses = facts.program.uses.iter();
        let imports = uses
            .clone()
            .filter(|it| matches!(it.kind, UseKind::ImportItem(_)));
        let imports: HashSet<_> = imports.map(|it| (it.line, it.column)).collect();
        let is_alias = |it: &&Place| it.is_after_as || imports.contains(&(it.line, it.column));
        let aliases: HashSet<_> = places.iter().filter(is_alias).map(|it| &it.word).collect();
        let is_edited = |it: &Place| it.word.starts_with(is_letter) && !aliases.contains(&it.word);
        let calls = uses
            .filter(|it| matches!(it.kind, UseKind::Call(_)))
            .map(|it| it.line);
        let mut lines = calls.chain(facts.symbols.iter().map(|it| it.start_line));
        if places.iter().filter(is_misspelt).any(is_edited)
            || lines.any(|it| it > document.last_line + 1)
        {
            return None;
        }
    }
    Some(places)
}

fn is_letter(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// `None` if the range is beyond its line, or cuts a word.
fn place<'d>(
    occurrence: &'d Occurrence,
    lines: &[(usize, &str)],
    width: Width,
    mark: usize,
) -> Option<Place<'d>> {
    let (offset, line) = *lines.get(occurrence.line as usize)?;
    let byte = |column: u32| {
        let column = (column as usize).saturating_sub(if occurrence.line == 0 { mark } else { 0 });
        let (mut units, mut letters) = (0, line.chars());
        while units < column {
            units += width(letters.next()?);
        }
        (units == column).then(|| line.len() - letters.as_str().len())
    };
    let (start, end) = (byte(occurrence.start)?, byte(occurrence.end)?);
    let (before, word, after) = (&line[..start], line.get(start..end)?, &line[end..]);
    let is_cut = before.ends_with(is_letter) && word.starts_with(is_letter)
        || word.ends_with(is_letter) && after.starts_with(is_letter);
    (!is_cut).then(|| Place {
        occurrence,
        line: occurrence.line + 1,
        column: start as u32,
        offset: (offset + start) as u32,
        // rust-analyzer takes the spaces around an operator for uses of its method.
        word: word.trim().to_owned(),
        is_before_parenthesis: after.starts_with('('),
        is_after_as: before.trim_end().rsplit(' ').next() == Some("as"),
    })
}
