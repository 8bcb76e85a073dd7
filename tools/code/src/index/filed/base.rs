//! What a space knows of the authored file: the facts on which the two last agreed.
//!
//! Each memory that the file names lists, in [`property::FILED`], the id that the file has for it and
//! the lines that begin with it. The list is authored data, so it follows a rename and forks with a
//! branch like any other.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::Path;

use engram_client::types::{Memory, UpdateRequest};
use engram_client::{Error, Records, SpaceClient};
use prost::Message as _;

use super::format::{Document, Fact, Facts, Line, Weight};
use crate::index::write::store;
use crate::schema::{hash_text, property};

const MEMORIES_PER_CALL: usize = 256;
const BYTES_PER_CALL: usize = 1 << 20;
/// Begins an entry that is an id. No line begins with it.
const ID_ENTRY: char = '=';
/// Begins an entry whose line only the file of one directory is known to have: its hash follows, then
/// a space and the line. A commit or a clone that lacks this line has not removed it.
const LOCAL_ENTRY: &str = "=/";

/// The entries of each memory.
pub(super) type Entries = BTreeMap<String, BTreeSet<String>>;

#[derive(Debug, Default)]
pub(super) struct Base {
    /// What the ids of the space have before those of the file.
    prefix: String,
    entries: Entries,
    /// What the entries begin with that are local to the directory of the file.
    local: String,
    /// The id in the space of each id of the file. They differ after a rename.
    holders: HashMap<String, String>,
}

impl Base {
    pub async fn read(space: &SpaceClient, root: &Path, prefix: &str) -> Result<Self, Error> {
        let root = root.canonicalize().unwrap_or_else(|_| root.to_owned());
        let mut base = Self {
            local: format!("{LOCAL_ENTRY}{} ", hash_text(&root.to_string_lossy())),
            prefix: prefix.to_owned(),
            ..Self::default()
        };
        let filter = format!("exists(property.{:?})", property::FILED);
        let mut pages = space.list_pages(filter, MEMORIES_PER_CALL as u32);
        while let Some(page) = pages.next().await? {
            page.iter().for_each(|it| base.add(it));
        }
        Ok(base)
    }

    fn add(&mut self, memory: &Memory) {
        let Some(own) = memory.id.strip_prefix(&self.prefix) else {
            return;
        };
        let list = memory.json_properties().remove(property::FILED);
        let entries: BTreeSet<String> = list
            .and_then(|list| serde_json::from_value(list).ok())
            .unwrap_or_default();
        let names = entries.iter().filter(|it| !it.starts_with(LOCAL_ENTRY));
        for name in names.filter_map(|it| it.strip_prefix(ID_ENTRY)) {
            if name == own || !self.holders.contains_key(name) {
                self.holders.insert(name.to_owned(), memory.id.clone());
            }
        }
        self.entries.insert(memory.id.clone(), entries);
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn has(&self, id: &str) -> bool {
        self.entries.contains_key(id)
    }

    fn id_of(&self, name: &str) -> String {
        let holder = self.holders.get(name).cloned();
        holder.unwrap_or_else(|| format!("{}{name}", self.prefix))
    }

    /// With the ids of the space.
    pub fn facts(&self) -> Facts {
        self.facts_of(true)
    }

    /// Without those that no run of the indexer has read from the file yet.
    pub fn shared_facts(&self) -> Facts {
        self.facts_of(false)
    }

    fn facts_of(&self, with_local: bool) -> Facts {
        let mut facts = Facts::new();
        for (id, entries) in &self.entries {
            let local = entries.iter().filter_map(|it| it.strip_prefix(&self.local));
            let shared = entries.iter().filter(|it| !it.starts_with(ID_ENTRY));
            let lines = (shared.map(String::as_str)).chain(local.filter(|_| with_local));
            for (fact, weight, _) in lines.filter_map(|line| Fact::parse(line).ok()) {
                let claim = fact.map_ids(|name| self.id_of(name)).claim;
                let id = id.clone();
                facts.insert(Fact { id, claim }, weight);
            }
        }
        facts
    }

    /// The lines of a file by their facts with the ids of the space, each with the fact as written.
    pub fn resolve<'a>(
        &self,
        document: &'a Document,
        is_live: impl Fn(&str) -> bool,
    ) -> BTreeMap<Fact, (&'a Fact, &'a Line)> {
        let names = document.lines.keys().flat_map(Fact::ids);
        let names: HashSet<&str> = names.map(String::as_str).collect();
        let id_of = |name: &str| {
            let (holder, plain) = (self.id_of(name), format!("{}{name}", self.prefix));
            // A file that knows the new id means something new by the old one.
            let is_reused = names.contains(&holder[self.prefix.len()..]) && is_live(&plain);
            if is_reused { plain } else { holder }
        };
        let lines = document.lines.iter();
        lines.map(|it| (it.0.map_ids(id_of), it)).collect()
    }

    /// As [`note`], for a line that is new in the file of this directory.
    pub fn note_local(&self, entries: &mut Entries, fact: &Fact, written: &Fact, weight: Weight) {
        note_line(
            entries,
            fact,
            written,
            self.local.clone() + &written.to_line(weight),
        );
    }

    /// The updates that make `entries` the base, by id.
    pub fn updates_to(&self, entries: &Entries) -> BTreeMap<String, UpdateRequest> {
        let ids = self.entries.keys().chain(entries.keys());
        let changed = ids.filter(|id| self.entries.get(*id) != entries.get(*id));
        let update = |id: &String| {
            let (mut update, key) = (update_of(id), property::FILED.to_owned());
            match entries.get(id) {
                Some(list) => {
                    let list = serde_json::Value::from_iter(list.iter().cloned());
                    update.set_properties.insert(key, list.into());
                }
                None => update.unset_properties.push(key),
            }
            (id.clone(), update)
        };
        changed.map(update).collect()
    }
}

/// Notes that the space has `fact`, and that the file has it as `written`.
pub(super) fn note(entries: &mut Entries, fact: &Fact, written: &Fact, weight: Weight) {
    note_line(entries, fact, written, written.to_line(weight));
}

fn note_line(entries: &mut Entries, fact: &Fact, written: &Fact, entry: String) {
    for (id, name) in fact.ids().zip(written.ids()) {
        let own = entries.entry(id.clone()).or_default();
        own.insert(format!("{ID_ENTRY}{name}"));
    }
    let own = entries.entry(fact.id.clone()).or_default();
    own.insert(entry);
}

pub(super) fn update_of(id: &str) -> UpdateRequest {
    UpdateRequest {
        id: id.to_owned(),
        ..Default::default()
    }
}

/// Returns a warning for each update that was refused.
pub(super) async fn send(
    space: &SpaceClient,
    updates: BTreeMap<String, UpdateRequest>,
) -> Result<Vec<String>, Error> {
    let (mut importer, mut refused) = (space.importer(), Vec::new());
    let weight =
        |it: &UpdateRequest| it.encoded_len().max(BYTES_PER_CALL / MEMORIES_PER_CALL) as u64;
    for updates in crate::index::jobs_of(updates.into_values(), BYTES_PER_CALL as u64, weight) {
        for (id, reject) in store(&mut importer, Records::Updates(updates)).await?.1 {
            refused.push(format!("{id} was not updated: {}", reject.reason));
        }
    }
    Ok(refused)
}
