//! From a selection of the planner to a lookup in the attribute index, and its nodes in the order of their hashes.
//! The few nodes of a short scan are in the order of their ids instead. For drawn ids that is the order of creation.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::ops::Bound;

use engram_api::memories::cypher_values::plain_scalar;
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::planted;
use engram_core::transaction::{Lookup, ValueTest};
use engram_core::types::{MemoryHash, Value as Stored};
use engram_core::value::{Cell, Number, ValueRef};
use engram_cypher::store::{Nodes, Predicate, Selection, Test, Token};
use engram_cypher::{NodeId, Result, Store as _, Value};

use super::EngineStore;
use super::caches::{ID_TOKEN, is_node_field};
use super::decoded::decoded;

/// The first page is small, so that a `LIMIT` ends a scan early.
pub const FIRST_PAGE_NODES: planted::Limit = planted::limit(256, 12);
const PAGE_NODES: usize = 256 << 10;
/// The nodes whose handles a visit of all holds at a time.
const VISITED_NODES: planted::Limit = planted::limit(32 << 10, 8);
const COLUMN_PAGE_NODES: planted::Limit = planted::limit(4 << 10, 16);
/// Testing fewer nodes costs less than estimating another lookup.
const WIDE_MATCHES_MIN: planted::Limit<u64> = planted::limit(512, 12);
pub const COUNTS_KEPT: usize = 16;
/// Taking a node from the index costs about as much as so many comparisons in a column.
const COMPARISONS_PER_MATCH: u64 = 12;

fn end_of(bound: &Bound<Value>) -> Option<Stored> {
    match bound {
        Bound::Included(value) | Bound::Excluded(value) => plain_scalar(value),
        Bound::Unbounded => None,
    }
}

/// A text after all that begin with `prefix`.
fn text_after(prefix: &str) -> Option<Stored> {
    let prefix = prefix.trim_end_matches(char::MAX);
    let last = prefix.chars().next_back()?;
    let next = (last..=char::MAX).nth(1)?;
    Some(Stored::Text(format!(
        "{}{next}",
        &prefix[..prefix.len() - last.len_utf8()]
    )))
}

/// Passes at least the values that pass the test.
pub fn value_test(test: &Test) -> ValueTest {
    let keys = test.values().map(|values| values.iter().map(plain_scalar));
    match (keys.and_then(Iterator::collect), test) {
        (Some(keys), _) => ValueTest::OneOf(keys),
        (None, Test::Range(low, high)) => match (end_of(low), end_of(high)) {
            (None, None) => ValueTest::Exists,
            (low, high) => ValueTest::Between(low, high),
        },
        (None, Test::StartsWith(prefix)) => {
            ValueTest::Between(Some(Stored::Text(prefix.to_string())), text_after(prefix))
        }
        (None, _) => ValueTest::Exists,
    }
}

/// The least and the greatest integer that pass, if the test names nothing else.
fn integer_range(test: &ValueTest) -> Option<(i64, i64)> {
    let end = |end: Option<&Stored>, open: i64| match end {
        Some(Stored::Integer(it)) => i64::try_from(*it).ok(),
        Some(_) => None,
        None => Some(open),
    };
    let (low, high) = match test {
        ValueTest::Between(low, high) => (low.as_ref(), high.as_ref()),
        ValueTest::OneOf(values) if values.len() == 1 => (values.first(), values.first()),
        _ => return None,
    };
    end(low, i64::MIN).zip(end(high, i64::MAX))
}

#[inline]
pub fn compare(cell: Cell<'_>, other: &Stored) -> Option<Ordering> {
    match (cell, other.view()) {
        (Cell::Text(it), ValueRef::Text(other)) => Some(it.cmp(other.as_bytes())),
        (Cell::Integer(it), other) => ValueRef::Number(Number::Integer(it.into())).compare(other),
        (Cell::Float(it), other) => ValueRef::Number(Number::Float(it)).compare(other),
        (Cell::Boolean(it), other) => ValueRef::Boolean(it).compare(other),
        _ => None,
    }
}

/// Whether the index would find a value.
#[inline]
pub fn passes(test: &ValueTest, cell: Cell<'_>) -> bool {
    let order = |other: &Stored| compare(cell, other);
    match (cell, test) {
        (Cell::Null, _) => false,
        (_, ValueTest::Exists) => true,
        // Every range has the floats that are not finite.
        (Cell::Encoded(_), _) => match decoded(cell).and_then(|it| it.as_number()) {
            Some(number) if number.is_finite() => passes(test, Cell::Float(number)),
            number => number.is_some() && matches!(test, ValueTest::Between(..)),
        },
        (_, ValueTest::OneOf(values)) => values
            .iter()
            .any(|it| order(it).is_some_and(Ordering::is_eq)),
        (_, ValueTest::Between(low, high)) => {
            low.iter().all(|it| order(it).is_some_and(Ordering::is_ge))
                && high.iter().all(|it| order(it).is_some_and(Ordering::is_le))
        }
    }
}

pub fn is_scan(lookup: &Lookup) -> bool {
    matches!(lookup.property, None | Some((_, ValueTest::Exists)))
}

/// Whether a range has replaced an equality.
fn is_narrowed(selection: &Selection, lookup: &Lookup) -> bool {
    matches!(lookup.property, Some((_, ValueTest::Between(..))))
        && (selection.predicates.iter())
            .any(|it| !is_node_field(it.key) && matches!(value_test(&it.test), ValueTest::OneOf(_)))
}

/// Whether the nodes of a selection are in the order of their hashes even if they are few.
pub fn keeps_hash_order(selection: &Selection, lookup: &Lookup) -> bool {
    matches!(lookup.property, Some((_, ValueTest::OneOf(_))))
        || is_scan(lookup)
            && selection
                .predicates
                .iter()
                .any(|it| it.test.values().is_some())
        || is_narrowed(selection, lookup)
}

impl EngineStore {
    pub(super) fn lookup_of(&self, labels: &[Token]) -> Lookup {
        Lookup {
            scope: self.scope(),
            labels: self.handles.borrow().names(labels),
            property: None,
        }
    }

    /// With the predicate that leaves the fewest candidates. The executor checks the others.
    pub(super) fn lookup(&self, selection: &Selection) -> Result<Lookup> {
        let plain = || self.lookup_of(&selection.labels);
        let with = |it: &Predicate| Lookup {
            property: Some((
                self.handles.borrow().name(it.key).to_string(),
                value_test(&it.test),
            )),
            ..plain()
        };
        let indexed = (selection.predicates.iter()).filter(|it| !is_node_field(it.key));
        let mut lookups = Vec::from_iter(indexed.map(with));
        let rank = |it: &Lookup| match it.property {
            Some((_, ValueTest::OneOf(_))) => 0,
            Some((_, ValueTest::Between(..))) => 1,
            _ => 2,
        };
        let best = lookups.iter().map(rank).min();
        let ranges = Vec::from_iter(lookups.iter().filter(|it| rank(it) == 1).cloned());
        lookups.retain(|it| Some(rank(it)) == best);
        if lookups.len() < 2 || best != Some(0) {
            return self.or_narrower(lookups.into_iter().next().unwrap_or_else(plain), ranges);
        }
        let mut fewest = (u64::MAX, plain());
        for lookup in lookups {
            let entries = self.sum(&GraphQuestion::Entries(lookup.clone()))?;
            if entries < fewest.0 {
                fewest = (entries, lookup);
            }
        }
        self.or_narrower(fewest.1, ranges)
    }

    /// Replaces a lookup that finds many nodes by a range that finds fewer.
    fn or_narrower(&self, mut best: Lookup, ranges: Vec<Lookup>) -> Result<Lookup> {
        for range in ranges {
            if range != best
                && let matches = self.estimate_matches(best.clone())?
                && matches >= WIDE_MATCHES_MIN.get()
                && self.estimate_matches(range.clone())? < matches
            {
                best = range;
            }
        }
        Ok(best)
    }

    pub(super) fn count(&self, lookup: Lookup) -> Result<u64> {
        // An expansion asks again at each hub, and a common value is costly to count.
        if let Some((_, count)) = self.caches.borrow().counts.iter().find(|it| it.0 == lookup) {
            return Ok(*count);
        }
        let count = self.sum(&GraphQuestion::Count(lookup.clone()))?;
        let counts = &mut self.caches.borrow_mut().counts;
        counts.truncate(COUNTS_KEPT - 1);
        counts.push_front((lookup, count));
        Ok(count)
    }

    pub(super) fn sum(&self, question: &GraphQuestion) -> Result<u64> {
        let counts = self.ask_all(question)?.into_iter();
        let counts = counts.map(|answer| match answer {
            GraphAnswer::Count(count) => Ok(count),
            _ => Err(self.unfit()),
        });
        counts.sum()
    }

    /// The values that a selection wants of `_id`.
    pub(super) fn element_ids_of<'s>(&self, selection: &'s Selection) -> Option<&'s [Value]> {
        let on_id = selection.predicates.iter().filter(|it| it.key == ID_TOKEN);
        on_id.filter_map(|it| it.test.values()).next()
    }

    pub(super) fn select(&self, selection: &Selection) -> Result<Nodes<'_>> {
        if let Some(found) = self.selected_in_excerpt(selection)? {
            return Ok(Box::new(found.into_iter().map(Ok)));
        }
        if (selection.relevant.as_ref()).is_some_and(|it| self.observe_relevant(it)) {
            return Ok(self.unobserved(|| self.scan(self.lookup_of(&[]), Vec::new())));
        }
        let Some(ids) = self.element_ids_of(selection) else {
            return self.select_by_properties(selection);
        };
        let as_property = Lookup {
            property: Some((
                self.name(ID_TOKEN)?.to_string(),
                value_test(&Test::In(ids.to_vec())),
            )),
            ..self.lookup_of(&[])
        };
        let stored = ids
            .iter()
            .filter_map(|it| self.plain_to_stored(it.as_str()?).ok());
        let stored = Vec::from_iter(stored);
        let is_known = matches!((ids, &stored[..]), ([_], [id]) if self.is_looked_up(id));
        let (mut found, is_split) = (Vec::new(), self.snapshot().parts.len() > 1);
        if is_known && !is_split {
            self.observe_lookup(Some(0), &as_property);
        } else if let Some(first) = stored.first()
            && (is_known
                || is_split
                    && self.observed.is_some()
                    && self.sum(&GraphQuestion::IdProperties(as_property.clone()))? == 0)
        {
            // Watching all parts for the property would make every write by id a transaction across partitions.
            self.observe_id_properties(self.part_with(first));
        } else {
            let scan = || self.scan(as_property.clone(), Vec::new());
            found = self.unobserved(scan).collect::<Result<_>>()?;
            for part in 0..self.snapshot().parts.len() {
                self.observe_lookup(found.is_empty().then_some(part), &as_property);
            }
        }
        let stored = Vec::from_iter(stored.iter().map(|it| it.as_str()));
        found.extend(self.nodes_by_stored_id(&stored)?.into_iter().flatten());
        found.sort_unstable_by_key(|node| self.place_of(*node).1);
        found.dedup();
        Ok(Box::new(found.into_iter().map(Ok)))
    }

    fn select_by_properties(&self, selection: &Selection) -> Result<Nodes<'_>> {
        if let Some(found) = self.selected_ahead(selection) {
            return Ok(Box::new(found.into_iter().map(Ok)));
        }
        let lookup = self.lookup(selection)?;
        if let Some(found) = self.narrowed(selection, &lookup)? {
            return Ok(Box::new(found.into_iter().map(Ok)));
        }
        let (is_scan, is_narrowed) = (is_scan(&lookup), is_narrowed(selection, &lookup));
        let mut predicates = selection.predicates.iter();
        match predicates.find(|it| it.test.values().is_some()) {
            Some(predicate) if is_scan => {
                let found = self.nodes_by_value(&selection.labels, predicate)?;
                Ok(Box::new(found.into_iter().map(Ok)))
            }
            // A short range that replaces an equality keeps the order of hashes, which a hash join has too.
            _ if is_narrowed => {
                let mut rest = self.scan(lookup, selection.labels.clone());
                let first = rest.by_ref().take(FIRST_PAGE_NODES.get());
                let mut first = first.collect::<Result<Vec<_>>>()?;
                first.sort_by_cached_key(|node| self.place_of(*node).1);
                Ok(Box::new(first.into_iter().map(Ok).chain(rest)))
            }
            _ => Ok(self.scan(lookup, selection.labels.clone())),
        }
    }

    /// `labels` are those of the lookup.
    pub(super) fn scan(&self, lookup: Lookup, labels: Vec<Token>) -> Nodes<'_> {
        self.observe_lookup(None, &lookup);
        let (mut page, mut next) = (Vec::new().into_iter(), Some(None));
        Box::new(std::iter::from_fn(move || {
            while page.len() == 0 {
                match self.next_nodes((&lookup, &labels), next.take()?) {
                    Ok((nodes, last)) => (page, next) = (nodes.into_iter(), last.map(Some)),
                    Err(error) => return Some(Err(error)),
                }
            }
            page.next().map(|it| Ok(NodeId(it.into())))
        }))
    }

    /// The handles of a scan's nodes behind `after`, and where to go on if there may be more.
    #[inline(never)]
    fn next_nodes(
        &self,
        (lookup, labels): (&Lookup, &[Token]),
        after: Option<MemoryHash>,
    ) -> Result<(Vec<u32>, Option<MemoryHash>)> {
        let scanned = match self.direct.is_some() && (after.is_some() || self.is_wide(lookup)?) {
            true => Some(self.column_page(lookup, after)?),
            false => None,
        };
        // A short scan has another order, and only the index can tell that it is short.
        let scanned = scanned.filter(|it| after.is_some() || it.0.len() >= FIRST_PAGE_NODES.get());
        let (nodes, last) = match (scanned, &lookup.property) {
            (Some(page), _) => page,
            (None, _)
                if after.is_none()
                    && let Some(found) = self.range_found_ahead(lookup) =>
            {
                (self.handles_of(found, labels), None)
            }
            (None, property) => {
                // The index finds all nodes for each page, and positions take no room in tables.
                let is_whole = self.direct.is_some() && property.is_some();
                let limit = if is_whole {
                    usize::MAX
                } else {
                    after.map_or(FIRST_PAGE_NODES.get(), |_| PAGE_NODES)
                };
                let mut page = self.page(lookup, after, limit)?;
                if after.is_none() && !matches!(property, Some((_, ValueTest::OneOf(_)))) {
                    page = self.by_id_if_short(page)?;
                }
                self.account()?;
                (self.handles_of(page.0, labels), page.1)
            }
        };
        if self.direct.is_some() {
            self.note_found(lookup, labels, &nodes);
        }
        Ok((nodes, last))
    }

    /// As [`Self::next_nodes`], from the columns.
    pub(super) fn column_page(
        &self,
        lookup: &Lookup,
        after: Option<MemoryHash>,
    ) -> Result<(Vec<u32>, Option<MemoryHash>)> {
        self.link.check_interrupt()?;
        let limit = FIRST_PAGE_NODES
            .get()
            .max(COLUMN_PAGE_NODES.get() / self.lent().view.parts().len());
        let (mut nodes, last) = self.labelled(lookup, after, limit);
        if let Some((key, test)) = &lookup.property {
            nodes = self.passing(&nodes, self.token(key)?, test)?;
        }
        Ok((nodes, last))
    }

    /// A page of the nodes with a lookup's labels. Each part gives at most `limit`.
    pub(super) fn labelled(
        &self,
        lookup: &Lookup,
        after: Option<MemoryHash>,
        limit: usize,
    ) -> (Vec<u32>, Option<MemoryHash>) {
        let view = &self.lent().view;
        let names = (view.parts().iter())
            .flat_map(|part| lookup.labels.iter().map(move |it| part.name(it)));
        view.nodes(&Vec::from_iter(names), after, limit)
    }

    /// The nodes that the index would find. The observation of the lookup covers this.
    pub(super) fn passing(&self, nodes: &[u32], key: Token, test: &ValueTest) -> Result<Vec<u32>> {
        let cells = self
            .lent()
            .view
            .node_cells(nodes, &self.name_in(self.lent(), key));
        let (mut found, mut count, integers) = (vec![0; nodes.len()], 0, integer_range(test));
        for (&node, cell) in nodes.iter().zip(cells) {
            let is_found = match cell {
                Cell::Null => false,
                _ if matches!(test, ValueTest::Exists) => true,
                Cell::Integer(it) if let Some((low, high)) = integers => (low <= it) & (it <= high),
                Cell::Omitted => {
                    let record = self.unobserved_record(NodeId(node.into()))?;
                    record
                        .properties
                        .get(key)
                        .and_then(Value::cell)
                        .is_some_and(|it| passes(test, it))
                }
                _ => passes(test, cell),
            };
            // Without a branch, which the processor could not predict.
            found[count] = node;
            count += usize::from(is_found);
        }
        found.truncate(count);
        Ok(found)
    }

    /// Whether there are so many matches that testing the column is faster than sorting those of the index.
    pub(super) fn is_wide(&self, lookup: &Lookup) -> Result<bool> {
        let comparisons = match &lookup.property {
            // The index takes a key with a dot for a path.
            Some((key, _)) if key.contains('.') => return Ok(false),
            Some((_, ValueTest::OneOf(values))) => values.len() as u64,
            Some(_) => 1,
            None => return Ok(false),
        };
        let matches = self.expected_matches(lookup)?;
        let nodes = || {
            self.count(Lookup {
                property: None,
                ..lookup.clone()
            })
        };
        Ok(matches >= FIRST_PAGE_NODES.get() as u64
            && matches * COMPARISONS_PER_MATCH >= nodes()? * comparisons)
    }

    fn by_id_if_short(&self, (found, last): Page) -> Result<Page> {
        if last.is_some() || !(2..FIRST_PAGE_NODES.get()).contains(&found.len()) {
            return Ok((found, last));
        }
        let places = Vec::from_iter(found.iter().map(|(hash, part)| (*part, *hash)));
        let ids = self.ask_about(&places, GraphQuestion::Ids, |answer| match answer {
            GraphAnswer::Ids(ids) => Some(ids),
            _ => None,
        })?;
        let mut named = Vec::from_iter(ids.into_iter().zip(found));
        named.sort_unstable();
        Ok((named.into_iter().map(|it| it.1).collect(), None))
    }

    pub(super) fn labels_in_use(
        &self,
        progress: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Vec<Token>> {
        self.observe_everything();
        let (mut names, mut labels) = (BTreeSet::new(), Vec::new());
        for answer in self.ask_all(&GraphQuestion::Labels)? {
            let GraphAnswer::Labels(found) = answer else {
                return Err(self.unfit());
            };
            names.extend(found);
        }
        for name in names {
            progress(0)?;
            let label = self.token(&name)?;
            labels.extend((self.count(self.lookup_of(&[label]))? > 0).then_some(label));
        }
        Ok(labels)
    }

    pub(super) fn handles_of(&self, found: Vec<(MemoryHash, usize)>, labels: &[Token]) -> Vec<u32> {
        let labels = if self.direct.is_some() { &[] } else { labels };
        let mut handles = self.handles.borrow_mut();
        let nodes = found.into_iter().map(|(hash, part)| {
            let node = handles.node(part, hash);
            (labels.iter()).for_each(|label| handles.note_label(node, *label, true));
            node.0 as u32
        });
        nodes.collect()
    }

    /// Memories behind `after` with their parts, and where to go on if there may be more.
    pub(super) fn page(
        &self,
        lookup: &Lookup,
        after: Option<MemoryHash>,
        limit: usize,
    ) -> Result<Page> {
        // A statement may look up a node for each row, and a question copies the lookup.
        if let [part] = &self.snapshot().parts[..]
            && let Some(view) = part.view()
        {
            let found = view
                .find_page(lookup, after, limit)
                .and_then(|it| view.check().map(|()| it));
            let found = found.map_err(|it| self.link.fail(part.unreadable(&it)))?;
            let end = found.last().copied().filter(|_| found.len() == limit);
            return Ok((found.into_iter().map(|hash| (hash, 0)).collect(), end));
        }
        let question = GraphQuestion::Find {
            lookup: lookup.clone(),
            after,
            limit,
        };
        let (mut all, mut end) = (Vec::new(), None);
        for (part, answer) in self.ask_all(&question)?.into_iter().enumerate() {
            let GraphAnswer::Found(found) = answer else {
                return Err(self.unfit());
            };
            if let Some(last) = found.last().filter(|_| found.len() == limit) {
                end = Some(end.map_or(*last, |end: MemoryHash| end.min(*last)));
            }
            all.extend(found.into_iter().map(|hash| (hash, part)));
        }
        all.retain(|(hash, _)| end.is_none_or(|end| *hash <= end));
        all.sort();
        Ok((all, end))
    }

    /// Visits the nodes with some labels in the order of their hashes, and frees the handles of each page.
    pub(super) fn visit_in_pages(
        &self,
        labels: &[Token],
        visit: &mut dyn FnMut(NodeId) -> Result<()>,
    ) -> Result<()> {
        let (lookup, mut next) = (self.lookup_of(labels), Some(None));
        let limit = VISITED_NODES.get().div_ceil(self.snapshot().parts.len());
        self.observe_lookup(None, &lookup);
        while let Some(after) = next {
            let (found, last) = self.page(&lookup, after, limit)?;
            // Listed reads name their handles, and are few.
            let kept = (!self.is_observing()).then(|| self.handles.borrow().counts());
            let nodes = self.handles_of(found, labels);
            self.note_found(&lookup, labels, &nodes);
            (nodes.into_iter()).try_for_each(|it| visit(NodeId(it.into())))?;
            if let Some(kept) = kept {
                self.handles.borrow_mut().truncate(kept);
                self.caches.borrow_mut().clear();
            }
            self.account()?;
            next = last.map(Some);
        }
        Ok(())
    }
}

type Page = (Vec<(MemoryHash, usize)>, Option<MemoryHash>);
