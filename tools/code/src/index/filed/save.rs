//! Gives the authored file the changes of a space.

use std::collections::{BTreeSet, HashMap};
use std::io::Write as _;
use std::path::Path;

use engram_client::SpaceClient;
use engram_client::types::ExportRequest;
use engram_platform::files::ordinary_temporary_in;

use super::base::{self, Base, Entries};
use super::format::{Claim, Document, Fact, Facts, Line, RESERVED_PREFIX, WEIGHT_ONE, weight_of};
use super::{AuthoredFile, dead_lines};
use crate::index::stored::is_live;
use crate::query::{Authored, Error, Index};
use crate::schema::{self, AUTHORED_FILE, label};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Mode {
    /// The space is the index of this tree. Another one only adds to the file.
    pub is_own: bool,
    pub writes: bool,
}

/// The labels and links of a space.
#[derive(Default)]
struct Held {
    facts: Facts,
    /// The files and symbols, and whether each still exists.
    ids: HashMap<String, bool>,
    /// Links between them and other memories.
    left_out: u64,
}

impl Held {
    async fn read(space: &SpaceClient, prefix: &str) -> Result<Self, Error> {
        let request = ExportRequest {
            memories: true,
            edges: true,
            ..Default::default()
        };
        let (mut export, mut held) = (Box::pin(space.export(request)).await?, Self::default());
        while let Some(batch) = export.next().await? {
            for memory in batch.memories {
                let is_live = is_live(&memory);
                let is_code = is_live || memory.labels.iter().any(|it| it == label::REMOVED);
                if !is_code || !memory.id.starts_with(prefix) {
                    continue;
                }
                let labels = memory.labels.into_iter();
                for label in labels.filter(|it| !it.starts_with(RESERVED_PREFIX)) {
                    let (id, claim) = (memory.id.clone(), Claim::Label(label));
                    held.facts.insert(Fact { id, claim }, WEIGHT_ONE);
                }
                held.ids.insert(memory.id, is_live);
            }
            for edge in batch.edges.into_iter().filter(|it| !schema::is_derived(it)) {
                let (id, relation, to) = (edge.from, edge.relation, edge.to);
                let claim = Claim::Link { relation, to };
                held.facts
                    .insert(Fact { id, claim }, weight_of(edge.weight));
            }
        }
        held.facts.retain(|fact, _| {
            let is_code = |id: &String| held.ids.contains_key(id);
            let is_inside = fact.ids().all(is_code);
            held.left_out += u64::from(!is_inside && fact.ids().any(is_code));
            is_inside
        });
        Ok(held)
    }

    fn is_live(&self, id: &str) -> bool {
        self.ids.get(id) == Some(&true)
    }
}

/// `prefix` is what the ids of the space have before those of the file.
pub(crate) async fn save(
    (space, index): (&SpaceClient, Index),
    (root, prefix): (&Path, &str),
    file: AuthoredFile,
    mode: Mode,
) -> Result<Authored, Error> {
    let (base, held) = (
        Base::read(space, root, prefix).await?,
        Held::read(space, prefix).await?,
    );
    let lines = base.resolve(&file.document, |id| held.is_live(id));
    let had = if mode.is_own {
        base.facts()
    } else {
        Facts::new()
    };
    let shared = base.shared_facts();
    let (mut merged, mut entries, mut dead) = (Document::default(), Entries::new(), Vec::new());
    for fact in BTreeSet::from_iter(lines.keys().chain(had.keys()).chain(held.facts.keys())) {
        let (line, before, now) = (
            lines.get(fact).map(|it| it.1),
            had.get(fact),
            held.facts.get(fact),
        );
        let missing = fact.ids().find(|id| !held.is_live(id));
        if missing.is_some() && line.is_none() && before.is_none() {
            continue;
        }
        let written = fact.map_ids(|id| id[prefix.len()..].to_owned());
        match now {
            Some(weight) if shared.contains_key(fact) => {
                base::note(&mut entries, fact, &written, *weight)
            }
            Some(weight) => base.note_local(&mut entries, fact, &written, *weight),
            None => {}
        }
        let weight = if now == before {
            line.map(|it| &it.weight)
        } else {
            now
        };
        if let Some(&weight) = weight {
            let line = Line {
                weight,
                ..line.cloned().unwrap_or_default()
            };
            dead.extend(missing.map(|id| (written.clone(), id[prefix.len()..].to_owned())));
            merged.lines.insert(written, line);
        }
    }
    merged.end.clone_from(&file.document.end);

    let as_lines = |document: &Document| {
        let lines = document.lines.iter();
        BTreeSet::from_iter(lines.map(|(fact, line)| fact.to_line(line.weight)))
    };
    let (old, new, text) = (
        as_lines(&file.document),
        as_lines(&merged),
        merged.to_text(),
    );
    let path = root.join(AUTHORED_FILE);
    let mut shown = file.document.clone();
    if mode.writes && (old != new || !old.is_empty()) {
        write(&path, &text)
            .map_err(|error| Error::Invalid(format!("cannot write {}: {error}", path.display())))?;
        shown = Document::parse(&text).map_err(Error::Invalid)?;
    }
    let number = |(fact, id): (Fact, String)| Some((shown.lines.get(&fact)?.number, id));
    let mut warnings = dead_lines(dead.into_iter().filter_map(number).collect());
    if mode.writes && mode.is_own {
        warnings.extend(base::send(space, base.updates_to(&entries)).await?);
    }
    Ok(Authored {
        index,
        path: path.display().to_string(),
        facts: new.len(),
        added: new.difference(&old).cloned().collect(),
        removed: old.difference(&new).cloned().collect(),
        left_out: held.left_out,
        warnings,
    })
}

/// Replaces the file in one step, unless it has this text.
fn write(path: &Path, text: &str) -> std::io::Result<()> {
    if std::fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(());
    }
    let mut file = ordinary_temporary_in(path.parent().unwrap_or(path))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}
