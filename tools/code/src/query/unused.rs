//! The symbols that nothing uses.
//!
//! It reads the space three times, so that it holds only the candidates: the associations, the
//! symbols, and the texts that have the name of a candidate.

use std::collections::{BTreeMap, HashMap, HashSet};

use engram_client::types::{Edge, Memory};
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::limits::{BASES_MAX, LISTED_MAX, SCANNED_MAX};
use super::{Caveat, CaveatKind, CodeGraph, Error, Index, Item};
use crate::languages::SymbolKind;
use crate::questions::caveats::{Lineage, containers, external_call, mention};
use crate::questions::error::within;
use crate::questions::item::text_property;
use crate::schema::{self, mark, property, relation, words};

/// A script without one of these words is no module, and all that it defines is global.
const MODULE_WORDS: [&str; 4] = ["import", "export", "exports", "require"];

/// What [`CodeGraph::unused`] lists.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct UnusedOptions {
    /// Most symbols.
    pub limit: usize,
    /// Only the symbols in this file or directory. Empty: all.
    pub under: String,
    /// Also those that need no use, such as tests and operators.
    pub all: bool,
}

impl Default for UnusedOptions {
    fn default() -> Self {
        Self {
            limit: 100,
            under: String::new(),
            all: false,
        }
    }
}

/// The answer of [`CodeGraph::unused`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Unused {
    pub index: Index,
    /// Those with the least doubt first. The members of a listed symbol are left out.
    pub symbols: Vec<UnusedSymbol>,
    /// Their number, including those beyond the limit.
    pub total: usize,
    pub truncated: bool,
    /// Symbols that were left out because they need no use, such as tests and operators.
    pub left_out: usize,
}

#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct UnusedSymbol {
    #[serde(flatten)]
    pub item: Item,
    /// Why it is only possibly unused. Empty: no reason is known.
    pub caveats: Vec<Caveat>,
}

#[derive(Default)]
struct Survey {
    used: HashSet<String>,
    bases: HashMap<String, Vec<String>>,
    with_outside_base: HashSet<String>,
    public_interfaces: HashSet<String>,
    /// The scripts that are modules.
    modules: HashSet<String>,
    candidates: BTreeMap<String, Item>,
    /// For the name of each candidate, the first place of each kind that has it.
    places: HashMap<String, BTreeMap<CaveatKind, String>>,
}

/// The definitions of one name in a file stand for each other: they are overloads, or for other platforms.
fn without_number(id: &str) -> &str {
    let numbered = id.rsplit_once('#');
    let numbered = numbered.filter(|(_, number)| number.parse::<u32>().is_ok());
    numbered.map_or(id, |(first, _)| first)
}

impl Survey {
    /// A use of a member is one of its type. Nothing keeps itself in use.
    fn add_edge(&mut self, edge: Edge) {
        if !relation::USES.contains(&edge.relation.as_str()) {
            return;
        }
        let is_inside = |id: &str| edge.from == id || containers(&edge.from).any(|it| it == id);
        for id in std::iter::once(edge.to.as_str()).chain(containers(&edge.to)) {
            if !is_inside(id) && !self.used.contains(without_number(id)) {
                self.used.insert(without_number(id).to_owned());
            }
        }
        if edge.relation == relation::IMPLEMENTS {
            self.bases.entry(edge.from).or_default().push(edge.to);
        }
    }

    fn add_symbol(&mut self, memory: &Memory, under: &str) {
        let Some(item) = Item::live(memory) else {
            return;
        };
        if item.has_mark(mark::OUTSIDE_BASE) {
            self.with_outside_base.insert(item.id.clone());
        }
        if item.is_public_interface() {
            self.public_interfaces.insert(item.id.clone());
        }
        if item.is_script() && words(&memory.content).any(|it| MODULE_WORDS.contains(&it)) {
            self.modules.insert(schema::file_id_of(&item.id).to_owned());
        }
        let is_candidate = item.is_symbol() && !item.is(SymbolKind::Module) && item.is_under(under);
        if is_candidate && !self.used.contains(without_number(&item.id)) {
            for name in [&item.details.name, item.word()] {
                self.places.entry(name.to_owned()).or_default();
            }
            self.candidates.insert(item.id.clone(), item);
        }
    }

    fn add_text(&mut self, memory: &Memory) {
        let Some(item) = Item::live(memory) else {
            return;
        };
        let mut note = |kind: CaveatKind, name: &str| {
            let places = self.places.get_mut(name);
            if let Some(places) =
                places.filter(|it| it.get(&kind).is_none_or(|first| item.id < *first))
                && (kind != CaveatKind::Mentioned || item.may_mention(name))
            {
                places.insert(kind, item.id.clone());
            }
        };
        let details = &item.details;
        for name in details.calls.names.iter().chain(&details.uses.names) {
            note(CaveatKind::Unresolved, name);
        }
        for name in &details.external {
            note(CaveatKind::ExternalCall, name);
        }
        let more = text_property(memory, property::MORE_WORDS);
        for name in words(&memory.content).chain(words(&more)) {
            note(CaveatKind::Mentioned, name);
        }
    }

    fn lineage(&self, item: &Item) -> Lineage {
        let (mut classes, mut next) = (Vec::from_iter(containers(&item.id).take(1)), 0);
        while next < classes.len() {
            let bases = self.bases.get(classes[next]).into_iter().flatten();
            classes.extend(bases.map(String::as_str).take(BASES_MAX - classes.len()));
            next += 1;
        }
        Lineage {
            overrides: !classes.is_empty()
                && !item.is(SymbolKind::Class)
                && self.bases.contains_key(&item.id),
            is_promised: classes
                .first()
                .is_some_and(|it| self.public_interfaces.contains(*it)),
            is_outside: classes
                .iter()
                .any(|it| self.with_outside_base.contains(*it)),
        }
    }

    fn caveats(&self, item: &Item) -> Vec<Caveat> {
        let mut caveats = item.caveats(self.lineage(item));
        let places = [&item.details.name, item.word()].map(|name| self.places.get(name));
        let places = places.into_iter().flatten().flatten();
        // One place is enough, and the others are mostly the same.
        let mut places = places.filter_map(|(kind, place)| match kind {
            CaveatKind::Unresolved => {
                Some(kind.because(format!("{place} has an unresolved use of this name")))
            }
            CaveatKind::ExternalCall => item.is(SymbolKind::Method).then(|| external_call(place)),
            _ => Some(mention(place)),
        });
        caveats.extend(places.next());
        let is_global = item.is_script() && !self.modules.contains(schema::file_id_of(&item.id));
        if is_global && caveats.iter().all(|it| it.kind != CaveatKind::Public) {
            caveats.push(
                CaveatKind::Public
                    .because("its file is no module, so a page or another script may use it"),
            );
        }
        caveats.sort_by_key(|it| it.kind);
        caveats
    }

    /// The list, and how many need no use.
    fn judge(&self, all: bool, general: &[Caveat]) -> (Vec<UnusedSymbol>, usize) {
        let (mut symbols, mut listed, mut left_out) = (Vec::new(), HashSet::new(), 0);
        // A container sorts before its members.
        for (id, item) in &self.candidates {
            let mut caveats = self.caveats(item);
            if containers(id).any(|it| listed.contains(it)) {
                continue;
            }
            if !all && caveats.first().is_some_and(|it| it.kind.needs_no_use()) {
                left_out += 1;
                continue;
            }
            listed.insert(id.as_str());
            caveats.extend_from_slice(general);
            let item = item.clone();
            symbols.push(UnusedSymbol { item, caveats });
        }
        let doubt = |it: &UnusedSymbol| it.caveats.first().map(|it| std::cmp::Reverse(it.kind));
        symbols.sort_by(|a, b| {
            (doubt(a), &a.item.path, a.item.start_line).cmp(&(
                doubt(b),
                &b.item.path,
                b.item.start_line,
            ))
        });
        (symbols, left_out)
    }
}

impl CodeGraph {
    /// The symbols that nothing outside themselves calls, names, imports or implements, each with
    /// the reasons to doubt that. It reads the whole space.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn unused<'a>(
        &'a self,
        options: &'a UnusedOptions,
    ) -> BoxFuture<'a, Result<Unused, Error>> {
        Box::pin(async move {
            within("the limit", options.limit, 1, LISTED_MAX)?;
            let index = self.current_index(&options.under).await?;
            let mut survey = Survey::default();
            self.each_edge(|edge| {
                survey.add_edge(edge);
                within_scan(survey.used.len())
            })
            .await?;
            self.each_memory(|memory| {
                survey.add_symbol(memory, &options.under);
                within_scan(survey.candidates.len())
            })
            .await?;
            self.each_memory(|memory| {
                survey.add_text(memory);
                Ok(())
            })
            .await?;
            // The words of a partial file are known, so it hides no use.
            let mut read = index.clone();
            read.partial.count = 0;
            let general = [read.caveats(), self.worktree_caveats(&read).await?].concat();
            let (mut symbols, left_out) = survey.judge(options.all, &general);
            let total = symbols.len();
            symbols.truncate(options.limit);
            Ok(Unused {
                index,
                truncated: total > symbols.len(),
                symbols,
                total,
                left_out,
            })
        })
    }
}

/// Fails if a question about the whole space holds too many symbols.
pub(super) fn within_scan(symbols: usize) -> Result<(), Error> {
    match symbols <= SCANNED_MAX {
        true => Ok(()),
        false => Err(Error::Invalid(format!(
            "the graph has more than {SCANNED_MAX} symbols; index a part of the tree"
        ))),
    }
}
