//! The lookups of a batch of rows, fetched together before the first is made.

use engram_api::memories::cypher_values::plain_scalar;
use engram_core::keys::encode;
use engram_core::partition::GraphQuestion;
use engram_core::transaction::{Lookup, ValueTest};
use engram_core::types::{MemoryHash, MemoryId, Value as Stored};
use engram_cypher::store::{Selection, Test, Token};
use engram_cypher::{NodeId, Result, Store as _, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::EngineStore;
use super::caches::{ENTRY_BYTES, ID_TOKEN, is_node_field};
use super::lookups::FIRST_PAGE_NODES;

/// If a batch finds more nodes for each value, its rows are looked up one by one, and each then has a batch of its own.
const NODES_PER_VALUE_MAX: usize = 16;
/// A longer text is looked up by itself, which bounds the size of a question.
const LOOKED_UP_BYTES_MAX: usize = 1 << 10;

#[derive(Default)]
pub struct LookedUp {
    /// By labels and key, and then by value. The nodes are in the order of their hashes.
    by_value: FxHashMap<(Vec<Token>, Token), FxHashMap<Value, Vec<NodeId>>>,
    /// The ids that no stored property `_id` has, each with its node.
    pub by_id: FxHashMap<MemoryHash, Option<NodeId>>,
    /// The nodes of short ranges with their parts, in the order of their ids. By the encoded lookup.
    by_range: FxHashMap<Vec<u8>, Vec<(MemoryHash, usize)>>,
}

impl EngineStore {
    /// Fetches the nodes with these labels that have any of the values of one key. This is no read yet.
    pub(super) fn look_up_ahead(
        &self,
        labels: &[Token],
        keys: &[(Token, Vec<Value>)],
    ) -> Result<()> {
        let ids = keys.iter().filter(|it| it.0 == ID_TOKEN);
        if ids.clone().next().is_some() {
            return self.look_up_ids_ahead(ids.flat_map(|it| &it.1));
        }
        let mut choices = Vec::new();
        for (key, values) in keys.iter().filter(|it| !is_node_field(it.0)) {
            let caches = self.caches.borrow();
            let known = caches.looked_up.by_value.get(&(labels.to_vec(), *key));
            let is_new = |it: &&Value| {
                it.size_bytes() <= LOOKED_UP_BYTES_MAX
                    && !known.is_some_and(|all| all.contains_key(*it))
            };
            let wanted = values.iter().filter(is_new);
            let wanted = Vec::from_iter(wanted.filter_map(|it| Some((it, plain_scalar(it)?))));
            if wanted.len() > 1 {
                choices.push((*key, wanted));
            }
        }
        let (mut best, is_only) = (None, choices.len() == 1);
        for (key, wanted) in choices {
            let (values, stored): (Vec<&Value>, Vec<Stored>) = wanted.into_iter().unzip();
            let lookup = self.lookup_by(labels, key, stored);
            let entries = match is_only {
                true => 0,
                false => self.sum(&GraphQuestion::Entries(lookup.clone()))?,
            };
            if best.as_ref().is_none_or(|(fewest, _)| entries < *fewest) {
                best = Some((entries, (key, values, lookup)));
            }
        }
        match best {
            Some((_, (key, values, lookup))) => {
                self.fetch_by_value(labels, (key, &values), &lookup)
            }
            None => Ok(()),
        }
    }

    fn lookup_by(&self, labels: &[Token], key: Token, values: Vec<Stored>) -> Lookup {
        let name = self.handles.borrow().name(key).to_string();
        Lookup {
            property: Some((name, ValueTest::OneOf(values))),
            ..self.lookup_of(labels)
        }
    }

    fn fetch_by_value(
        &self,
        labels: &[Token],
        (key, values): (Token, &[&Value]),
        lookup: &Lookup,
    ) -> Result<()> {
        let most = values.len() * NODES_PER_VALUE_MAX;
        let (found, None) = self.page(lookup, None, most)? else {
            return Ok(());
        };
        if found.len() > most {
            return Ok(());
        }
        let handles = self.handles_of(found, &[]).into_iter();
        let nodes = Vec::from_iter(handles.map(|it| NodeId(it.into())));
        self.load_records(&nodes)?;
        let mut by_value =
            FxHashMap::from_iter(values.iter().map(|it| ((*it).clone(), Vec::new())));
        for &node in &nodes {
            let value = self.unobserved(|| self.property(node, key))?;
            by_value.entry(value).and_modify(|it| it.push(node));
        }
        {
            let mut caches = self.caches.borrow_mut();
            let bytes = by_value.keys().map(|it| ENTRY_BYTES + it.size_bytes());
            caches.bytes += bytes.sum::<usize>() + size_of_val(&*nodes);
            let known = caches.looked_up.by_value.entry((labels.to_vec(), key));
            known.or_default().extend(by_value);
        }
        self.account()
    }

    /// Finds the nodes of those ranges that are short, in one round. This is no read yet.
    pub(super) fn look_up_ranges_ahead(&self, selections: &[Selection]) -> Result<()> {
        let (mut lookups, mut wanted) = (Vec::new(), FxHashSet::default());
        for selection in selections {
            let lookup = self.lookup(selection)?;
            if matches!(lookup.property, Some((_, ValueTest::Between(..))))
                && wanted.insert(encode(&lookup))
            {
                lookups.push(lookup);
            }
        }
        if lookups.len() < 2 {
            return Ok(());
        }
        let found = self.few_matches_in_parts(&lookups, FIRST_PAGE_NODES.get())?;
        {
            let mut caches = self.caches.borrow_mut();
            for (lookup, nodes) in lookups
                .iter()
                .zip(found)
                .filter_map(|it| Some((it.0, it.1?)))
            {
                let name = encode(lookup);
                caches.bytes += ENTRY_BYTES + name.len() + size_of_val(&*nodes);
                caches.looked_up.by_range.insert(name, nodes);
            }
        }
        self.account()
    }

    /// All nodes of a lookup, if it is a range that was looked up ahead.
    pub(super) fn range_found_ahead(&self, lookup: &Lookup) -> Option<Vec<(MemoryHash, usize)>> {
        let caches = self.caches.borrow();
        let known = Some(&caches.looked_up.by_range).filter(|it| !it.is_empty())?;
        known.get(&encode(lookup)).cloned()
    }

    fn look_up_ids_ahead<'v>(&self, ids: impl Iterator<Item = &'v Value>) -> Result<()> {
        let (mut texts, mut places) = (Vec::new(), Vec::new());
        for text in ids.filter_map(Value::as_str) {
            if let Ok(id) = self.plain_to_stored(text)
                && !self.is_looked_up(&id)
            {
                texts.push(Stored::Text(text.to_owned()));
                places.push((self.part_with(&id), id.hash()));
            }
        }
        if places.len() < 2 {
            return Ok(());
        }
        let as_property = self.lookup_by(&[], ID_TOKEN, texts);
        if self.sum(&GraphQuestion::IdProperties(as_property))? > 0 {
            return Ok(());
        }
        let found = self.existing(&places)?;
        self.load_records(&Vec::from_iter(found.iter().flatten().copied()))?;
        {
            let mut caches = self.caches.borrow_mut();
            caches.bytes += ENTRY_BYTES * places.len();
            let hashes = places.iter().map(|it| it.1);
            caches.looked_up.by_id.extend(hashes.zip(found));
        }
        self.account()
    }

    pub(super) fn is_looked_up(&self, id: &MemoryId) -> bool {
        let known = &self.caches.borrow().looked_up.by_id;
        !known.is_empty() && known.contains_key(&id.hash())
    }

    /// The nodes of a selection by a property, if they were fetched ahead.
    pub(super) fn selected_ahead(&self, selection: &Selection) -> Option<Vec<NodeId>> {
        let caches = self.caches.borrow();
        let known = Some(&caches.looked_up.by_value).filter(|it| !it.is_empty())?;
        let (key, value, nodes) = selection.predicates.iter().find_map(|it| {
            let Test::Equals(value) = &it.test else {
                return None;
            };
            let nodes = known.get(&(selection.labels.clone(), it.key))?.get(value)?;
            Some((it.key, plain_scalar(value)?, nodes.clone()))
        })?;
        drop(caches);
        self.observe_lookup(None, &self.lookup_by(&selection.labels, key, vec![value]));
        let mut handles = self.handles.borrow_mut();
        for node in &nodes {
            (selection.labels.iter()).for_each(|it| handles.note_label(*node, *it, true));
        }
        Some(nodes)
    }
}
