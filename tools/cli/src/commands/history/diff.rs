//! `engram diff`.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use engram_client::types as v1;
use engram_platform::files::ordinary_temporary_in;
use serde::Serialize;
use serde_json::json;

use super::change::{arrow, excerpts, fields, weighted};
use crate::context::ClientArgs;
use crate::options::point::revision;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, brief, decimal, line};
use crate::terminal::progress::thousands;
use crate::terminal::text::escape;
use engram_import_export::formats::diff_file::{Header, Writer};

/// Characters of a field's old or new value.
const VALUE_CHARACTERS: usize = 48;

#[derive(Clone, Debug, Args)]
pub struct DiffArgs {
    /// The space or branch to compare with, optionally with :POINT, as in notes:v1
    base: String,
    /// The space or branch that the differences lead to, optionally with :POINT
    target: String,
    /// Write the differences to a file that `engram import` applies; --output json prints that file
    #[arg(long, value_name = "FILE")]
    output_file: Option<PathBuf>,
    /// Maximum number of differences in the summary; the file always has all
    #[arg(long, default_value_t = 100)]
    limit: usize,
}

#[derive(Default, Serialize)]
struct Counts {
    added: u64,
    changed: u64,
    removed: u64,
}

impl Counts {
    fn count(&mut self, sides: (bool, bool)) {
        match sides {
            (false, true) => self.added += 1,
            (true, true) => self.changed += 1,
            (true, false) => self.removed += 1,
            (false, false) => {}
        }
    }

    fn text(&self) -> String {
        let [added, changed, removed] = [self.added, self.changed, self.removed].map(thousands);
        format!("{added} added, {changed} changed, {removed} removed")
    }
}

pub(crate) async fn run(args: &DiffArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let output = client_args.output;
    let is_file = args.output_file.is_some() || output == Output::Json;
    let request = v1::DiffRequest {
        base: revision(&args.base, None)?,
        target: revision(&args.target, None)?,
        with_embedding: is_file,
        ..Default::default()
    };
    let mut stream = client_args.connect()?.diff(request.clone()).await?;
    let header = Header {
        base: &request.base,
        target: &request.target,
        base_cursor: stream.base_cursor(),
        target_cursor: stream.target_cursor(),
    };
    let mut writer = is_file.then(|| Writer::new(&header)).transpose()?;
    let (mut memories, mut edges) = (Counts::default(), Counts::default());
    // The first by id, so that the summary does not depend on the partitions.
    let (mut shown, mut hidden) = (BTreeSet::new(), 0);
    while let Some(differences) = stream.next().await? {
        for it in differences {
            memories.count((it.base_memory.is_some(), it.target_memory.is_some()));
            edges.count((it.base_edge.is_some(), it.target_edge.is_some()));
            match &mut writer {
                Some(writer) => writer.add(it)?,
                None => shown.extend(described(&it)),
            }
            if shown.len() > args.limit {
                shown.pop_last();
                hidden += 1;
            }
        }
    }
    let totals = format!(
        "memories: {}\nassociations: {}",
        memories.text(),
        edges.text()
    );
    match (writer, &args.output_file) {
        (Some(writer), Some(path)) => {
            let failed = |error| format!("{}: {error}", path.display());
            save(writer, path).map_err(|it| Failure::usage(failed(it), "another --output-file"))?;
            let file = path.to_string_lossy();
            let value = json!({ "file": file, "memories": memories, "edges": edges });
            output.print(&value, || format!("{totals}\nwritten to {}", escape(&file)))?;
        }
        (Some(writer), None) => {
            for text in writer.lines()? {
                if !output.stream(&[text?])? {
                    break;
                }
            }
        }
        (None, _) => {
            let mut lines = Vec::from_iter(shown.into_iter().map(|(.., text)| text));
            if hidden > 0 {
                lines.push(format!("and {} more; try: --limit N", thousands(hidden)));
            }
            lines.push(totals);
            line(&lines.join("\n"))?;
        }
    }
    Ok(Exit::Ok)
}

/// A regular file is replaced only by a complete one, since half a diff would apply without an error.
fn save(writer: Writer, path: &Path) -> io::Result<()> {
    let write = |file: &std::fs::File| {
        let mut file = BufWriter::new(file);
        for line in writer.lines()? {
            writeln!(file, "{}", line?)?;
        }
        file.flush()
    };
    if path.symlink_metadata().is_ok_and(|it| !it.is_file()) {
        return write(&std::fs::File::create(path)?);
    }
    let directory = path.parent().filter(|it| !it.as_os_str().is_empty());
    let file = ordinary_temporary_in(directory.unwrap_or(Path::new(".")))?;
    write(file.as_file())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

/// Whether it is an association, the name to sort by, and the text.
fn described(difference: &v1::Difference) -> Option<(bool, String, String)> {
    let memory = |sign, it: &v1::Memory, rest: String| {
        let text = format!("{sign} {}  {rest}", escape(&it.id));
        Some((false, it.id.clone(), text))
    };
    match (&difference.base_memory, &difference.target_memory) {
        (None, Some(new)) => return memory('+', new, brief(&new.content)),
        (Some(old), None) => return memory('-', old, brief(&old.content)),
        (Some(old), Some(new)) => return memory('~', new, changed_fields(old, new)),
        (None, None) => {}
    }
    let (edge, text) = match (&difference.base_edge, &difference.target_edge) {
        (None, Some(new)) => (new, format!("+ {}", weighted(new))),
        (Some(old), None) => (old, format!("- {}", arrow(old))),
        (Some(old), Some(new)) => {
            let (weight, evidence) = (decimal(old.weight), decimal(old.evidence));
            let properties = match old.properties == new.properties {
                true => "",
                false => "; other properties",
            };
            let before = format!("(was {weight}, {evidence}{properties})");
            (new, format!("~ {} {before}", weighted(new)))
        }
        (None, None) => return None,
    };
    Some((true, arrow(edge), text))
}

fn changed_fields(old: &v1::Memory, new: &v1::Memory) -> String {
    let (old, new) = (fields(old), fields(new));
    let names = BTreeSet::from_iter(old.keys().chain(new.keys())).into_iter();
    let changed = names.filter(|name| old.get(*name) != new.get(*name));
    let changed = Vec::from_iter(changed.map(|name| {
        let [old, new] = excerpts([old.get(name), new.get(name)], VALUE_CHARACTERS);
        format!("{}: {old} -> {new}", escape(name))
    }));
    match changed.is_empty() {
        true => "embedding".to_owned(),
        false => changed.join("\n    "),
    }
}
