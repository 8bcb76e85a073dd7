//! Asks the parts for the pages of a job, and merges their records in the order of the seeds.
//!
//! A round asks every part that is running low, so each holds at most two pages here, however slow the reader is.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use engram_api::base::failure::QueryFailure;
use engram_core::planted;
use engram_cypher::store::Selection;
use engram_cypher::store::pushdown::{Form, Job, Next, Records, Start, is_repeat};
use engram_cypher::{Result, Store as _, Value};

use super::exchange::NODE_BYTES_MAX;
use super::messages::{self, Answer, Page, PageRequest, Question, Seeds};
use super::packing::{Blob, Reader};
use crate::memory::Grant;
use crate::store::EngineStore;
use crate::store::lookups::{FIRST_PAGE_NODES, keeps_hash_order};
use crate::store::relationships::headings;

const PAGE_BYTES_MAX: planted::Limit = planted::limit(4 << 20, 512);
const PAGE_BYTES_MIN: usize = 64 << 10;
/// Each page of a statement that may stop early has so many times the records of the last.
const PAGE_GROWTH: usize = 8;
/// A scan of more nodes is faster if it waits for the columns that other nodes are building.
const RECORD_SCAN_NODES_MAX: u64 = 8 << 10;
/// The pages of one round once rows have left the node, since a slow reader keeps two rounds in memory.
const STREAMED_ROUND_BYTES: usize = 2 << 20;
/// Each page of one seed computes the earlier ones again, so after so many the statement's node takes over.
const SEED_PAGES_MAX: planted::Limit = planted::limit(8, 2);
/// A write that lists its reads needs their records anyway, so it runs no fragments, however many seeds they have.
const LISTED_WRITE_SEEDS_MAX: planted::Limit<u64> = planted::limit(u64::MAX, 4);

pub struct Gather<'s> {
    store: &'s EngineStore,
    /// By part.
    streams: Vec<Stream>,
    /// The sort key of each part's next record, for the parts other than `current`.
    heads: BinaryHeap<Reverse<(SortKey, usize)>>,
    /// The part of the last record, and its key.
    current: Option<(SortKey, usize)>,
    has_begun: bool,
    are_linked: bool,
    has_input_rows: bool,
    row_counts: Vec<u64>,
    memory: Grant,
}

/// Sorts as its bytes do. Most keys are a hash, which is one number.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    /// The first 16 bytes, padded with zeros, and how many of them there are.
    start: (u128, usize),
    rest: Vec<u8>,
}

impl SortKey {
    #[inline]
    fn set(&mut self, bytes: &[u8]) {
        self.rest.clear();
        let Some((start, rest)) = bytes.split_first_chunk() else {
            let padded = std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
            self.start = (u128::from_be_bytes(padded), bytes.len());
            return;
        };
        self.start = (u128::from_be_bytes(*start), start.len());
        if !rest.is_empty() {
            self.rest.extend_from_slice(rest);
        }
    }

    /// The key of a seed that is no node of a scan begins with the number of its input row.
    fn row(&self) -> usize {
        (self.start.0 >> (u128::BITS - u32::BITS)) as usize
    }
}

#[derive(Default)]
struct Stream {
    /// For the next page. `None` once the part has sent all.
    request: Option<Box<PageRequest>>,
    pages: VecDeque<Page>,
    /// How much of the first page has been read.
    offset: usize,
    pages_of_seed: usize,
}

/// Why the records end early.
enum Halt {
    Declined,
    Failed(engram_cypher::Error),
}

impl From<engram_cypher::Error> for Halt {
    fn from(error: engram_cypher::Error) -> Self {
        Self::Failed(error)
    }
}

impl EngineStore {
    /// The seeds of a scan in the order of [`Self::select`], and for each part whether it has any. Observes the scan.
    fn scan_seeds(
        &self,
        job: &Job<'_>,
        selection: &Selection,
    ) -> Result<Option<(Seeds, Vec<bool>)>> {
        if self.element_ids_of(selection).is_some() {
            return Ok(None);
        }
        let lookup = self.lookup(selection)?;
        if self.narrowed(selection, &lookup)?.is_some() {
            return Ok(None);
        }
        let size = self.estimate_matches(lookup.clone())?;
        if job.writes && size <= LISTED_WRITE_SEEDS_MAX.get() && self.can_observe(size) {
            return Ok(None);
        }
        let Some(parts) = self.surveyed(&lookup)? else {
            let is_building = (self.pushdown.outlines.borrow().iter()).any(|it| it.is_building);
            return match is_building && size > RECORD_SCAN_NODES_MAX && self.link.awaits_columns() {
                true => Err(self.link.fail(QueryFailure::ColumnsPending)),
                false => Ok(None),
            };
        };
        let is_short =
            parts.iter().map(|it| it.at_least).sum::<u64>() < FIRST_PAGE_NODES.get() as u64;
        let is_by_id = is_short && !keeps_hash_order(selection, &lookup);
        if !(selection.relevant.as_ref()).is_some_and(|it| self.observe_relevant(it)) {
            self.observe_lookup(None, &lookup);
        }
        if job.records_wanted.is_none() && !self.can_observe(size) {
            self.stop_listing();
        }
        let seeds = Seeds::Scan {
            is_wide: lookup.property.is_none() || self.is_wide(&lookup)?,
            lookup,
            is_by_id,
        };
        Ok(Some((
            seeds,
            parts.iter().map(|it| it.at_least > 0).collect(),
        )))
    }

    /// The seeds of a job, and for each part the input rows that it gets.
    fn route(&self, job: &Job<'_>, start: &Start<'_>) -> Result<Option<(Seeds, Vec<Vec<u32>>)>> {
        let (parts, width) = (self.snapshot().parts.len(), job.inputs.len() / job.rows);
        let part_of = |row: u32, column: usize| match job.inputs.get(row as usize * width + column)
        {
            Some(Value::Node(node)) => Some(self.place_of(*node).0),
            _ => None,
        };
        let is_small_write =
            job.writes && job.rows as u64 <= LISTED_WRITE_SEEDS_MAX.get() && self.is_observing();
        Ok(match start {
            Start::Scan(selection) => self.scan_seeds(job, selection)?.map(|(seeds, has_any)| {
                (
                    seeds,
                    has_any
                        .into_iter()
                        .map(|it| Vec::from_iter(it.then_some(0)))
                        .collect(),
                )
            }),
            _ if is_small_write || !self.has_all_columns()? => None,
            Start::Node(column) => {
                // A row without a node stays with the one before it, and the first ones here if they can.
                let here = (self.snapshot().parts.iter()).position(|it| !it.is_remote());
                let (mut rows, mut last) = (vec![Vec::new(); parts], here.unwrap_or(0));
                for row in 0..job.rows as u32 {
                    last = part_of(row, *column).unwrap_or(last);
                    rows[last].push(row);
                }
                Some((Seeds::Rows, rows))
            }
            Start::Edges(column, way) => {
                let seeds = Seeds::Edges {
                    column: *column,
                    headings: headings(way.direction).to_vec(),
                    types: self.handles.borrow().names(way.types),
                };
                Some((seeds, vec![Vec::from_iter(0..job.rows as u32); parts]))
            }
        })
    }

    fn page_bytes(&self, form: Form) -> usize {
        let (snapshot, local) = (self.snapshot(), self.link.base().router().local());
        let mut nodes = Vec::from_iter(
            snapshot
                .views()
                .map(|it| it.address().map_or(local, |it| it.node)),
        );
        nodes.sort_unstable();
        let per_node = nodes
            .chunk_by(|a, b| a == b)
            .map(<[_]>::len)
            .max()
            .unwrap_or(1);
        // A stream of rows keeps its pages for as long as its reader pauses.
        let share = if matches!(form, Form::Rows) { 16 } else { 2 };
        let here = self.memory.cache_bytes_max() / share / nodes.len();
        (here.min(NODE_BYTES_MAX / 2 / per_node).max(PAGE_BYTES_MIN)).min(PAGE_BYTES_MAX.get())
    }
}

impl<'s> Gather<'s> {
    pub fn start(store: &'s EngineStore, job: &Job<'_>, start: &Start<'_>) -> Result<Option<Self>> {
        let Some((seeds, rows)) = store.route(job, start)? else {
            return Ok(None);
        };
        let (mut parameters, width) = (Blob::default(), job.inputs.len() / job.rows);
        let packed = parameters.value(&Value::Map(job.parameters.clone()), store);
        packed.ok_or_else(|| store.unfit())?;
        let request = PageRequest {
            text: job.text.to_owned(),
            parameters,
            now_unix_nanos: job.now_unix_nanos,
            estimates: store.pushdown.estimates.borrow().clone(),
            fingerprint: job.task.fingerprint,
            fragment: job.task.fragment,
            form: match job.task.form {
                Form::Rows => messages::Form::Rows,
                Form::Operands => messages::Form::Operands,
                Form::First(rows) => messages::Form::First(rows),
                Form::Groups => messages::Form::Groups,
            },
            seeds,
            rows: Vec::new(),
            inputs: Blob::default(),
            lists_reads: false,
            after: None,
            records_max: job.records_wanted.unwrap_or(usize::MAX).max(1),
            bytes_max: store.page_bytes(job.task.form),
        };
        let mut streams = Vec::with_capacity(rows.len());
        for rows in rows {
            let mut inputs = Blob::default();
            let mut last: &[Value] = &[];
            for row in rows
                .iter()
                .map(|it| &job.inputs[*it as usize * width..][..width])
            {
                for (at, value) in row.iter().enumerate() {
                    let repeats = last.get(at).is_some_and(|it| is_repeat(it, value));
                    inputs.number(if repeats { width as u64 } else { 0 });
                    if !repeats {
                        inputs.value(value, store).ok_or_else(|| store.unfit())?;
                    }
                }
                last = row;
            }
            let request = (!rows.is_empty()).then(|| PageRequest {
                rows,
                inputs,
                ..request.clone()
            });
            streams.push(Stream {
                request: request.map(Box::new),
                ..Stream::default()
            });
        }
        Ok(Some(Self {
            store,
            streams,
            heads: BinaryHeap::new(),
            current: None,
            has_begun: false,
            are_linked: job.leaves_part,
            has_input_rows: !matches!(start, Start::Scan(_)),
            row_counts: Vec::new(),
            memory: Grant::new(&store.link.call.account),
        }))
    }

    fn ask_round(&mut self) -> Result<(), Halt> {
        let store = self.store;
        let bytes_max = match store.link.is_streaming() {
            true => (STREAMED_ROUND_BYTES / self.streams.len()).max(PAGE_BYTES_MIN),
            false => usize::MAX,
        };
        let asked = self.streams.iter_mut().map(|stream| {
            let request = stream.request.as_mut().filter(|_| stream.pages.len() < 2);
            Vec::from_iter(request.map(|request| {
                request.lists_reads = store.is_observing();
                request.bytes_max = request.bytes_max.min(bytes_max);
                Question::Page(request.clone())
            }))
        });
        let answers = store.ask_parts(asked.collect(), self.are_linked)?;
        for (stream, mut answer) in self.streams.iter_mut().zip(answers) {
            let mut page = match answer.pop() {
                Some(Answer::Page(page)) => *page,
                Some(_) => return Err(Halt::Declined),
                None => continue,
            };
            store.observe_page(&mut page)?;
            self.row_counts
                .resize(self.row_counts.len().max(page.row_counts.len()), 0);
            (self.row_counts.iter_mut().zip(&page.row_counts)).for_each(|(all, own)| *all += own);
            stream.request = stream.request.take().filter(|_| page.next.is_some());
            if let Some(request) = &mut stream.request {
                let keys = [&request.after, &page.next].map(|it| it.as_ref().map(|it| &it.key));
                let is_full = page.records.0.len() >= request.bytes_max;
                stream.pages_of_seed = match keys[0] == keys[1] {
                    true => stream.pages_of_seed + usize::from(is_full),
                    false => 0,
                };
                if stream.pages_of_seed > SEED_PAGES_MAX.get() {
                    return Err(Halt::Declined);
                }
                request.after = page.next.take();
                request.records_max = request.records_max.saturating_mul(PAGE_GROWTH);
            }
            stream
                .pages
                .extend((!page.records.0.is_empty()).then_some(page));
        }
        let bytes = self
            .streams
            .iter()
            .flat_map(|it| &it.pages)
            .map(|it| it.records.0.len());
        self.memory.cover(bytes.sum()).map_err(|_| Halt::Declined)?;
        Ok(store.account()?)
    }

    /// Reads the key of a part's next record into `key`, which holds that of its last. Returns whether there is one.
    fn advance(&mut self, part: usize, key: &mut SortKey) -> Result<bool, Halt> {
        loop {
            let stream = &mut self.streams[part];
            match stream.pages.front().map(|it| &it.records.0) {
                Some(bytes) if stream.offset < bytes.len() => {
                    let mut reader = Reader(&bytes[stream.offset..]);
                    let next = reader.bytes().ok_or(Halt::Declined)?;
                    if !next.is_empty() {
                        key.set(next);
                    }
                    stream.offset = bytes.len() - reader.0.len();
                    return Ok(true);
                }
                Some(_) => {
                    stream.pages.pop_front();
                    stream.offset = 0;
                }
                None if stream.request.is_some() => self.ask_round()?,
                None => return Ok(false),
            }
        }
    }

    /// Returns the number of its input row.
    fn next_record(&mut self, record: &mut Vec<Value>) -> Result<Option<usize>, Halt> {
        if !std::mem::replace(&mut self.has_begun, true) {
            for part in 0..self.streams.len() {
                let mut key = SortKey::default();
                if self.advance(part, &mut key)? {
                    self.heads.push(Reverse((key, part)));
                }
            }
        }
        let mut next = self.current.take();
        if let Some((key, part)) = &mut next
            && !self.advance(*part, key)?
        {
            next = None;
        }
        match &mut next {
            Some(own) => {
                if let Some(mut first) = self.heads.peek_mut().filter(|it| it.0 < *own) {
                    std::mem::swap(&mut first.0, own);
                }
            }
            None => next = self.heads.pop().map(|it| it.0),
        }
        let Some((key, part)) = next else {
            return Ok(None);
        };
        let stream = &mut self.streams[part];
        let page = stream.pages.front().ok_or(Halt::Declined)?;
        let mut reader = Reader(&page.records.0[stream.offset..]);
        record.clear();
        for _ in 0..page.width {
            record.push(reader.value(self.store).ok_or(Halt::Declined)?);
        }
        stream.offset = page.records.0.len() - reader.0.len();
        let row = if self.has_input_rows { key.row() } else { 0 };
        self.current = Some((key, part));
        Ok(Some(row))
    }
}

impl EngineStore {
    /// Takes over what a part has read for a page.
    fn observe_page(&self, page: &mut Page) -> Result<()> {
        if self.observed.is_none() || planted!("gather-forgets-reads") {
            return Ok(());
        }
        for types in &page.followed {
            let types = types.iter().map(|it| self.token(it));
            self.observe_types(&types.collect::<Result<Vec<_>>>()?);
        }
        let Some(reads) = page.reads.take() else {
            self.stop_listing();
            return Ok(());
        };
        for (holder, read) in reads {
            match holder {
                _ if !self.is_observing() => break,
                Some(part) => self.observe_in(part, || read),
                None => self.observe(|| read),
            }
        }
        Ok(())
    }
}

impl Records for Gather<'_> {
    fn next(&mut self, record: &mut Vec<Value>) -> Result<Next> {
        match self.next_record(record) {
            Ok(Some(row)) => Ok(Next::Record(row)),
            Ok(None) => self.store.account().map(|()| Next::End),
            Err(Halt::Declined) => {
                metrics::counter!("engram_query_fragments_declined_total").increment(1);
                self.store.link.check_interrupt().map(|()| Next::Declined)
            }
            Err(Halt::Failed(error)) => Err(error),
        }
    }

    fn row_counts(&self) -> &[u64] {
        &self.row_counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_as_their_bytes() {
        let lengths = [0, 1, 4, 15, 16, 17, 25];
        let all = lengths
            .iter()
            .flat_map(|len| [0, 1].map(|it| vec![it; *len]));
        let all = Vec::from_iter(all);
        let key = |bytes: &[u8]| {
            let mut key = SortKey::default();
            key.set(&[9; 20]);
            key.set(bytes);
            key
        };
        for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (a, b))) {
            assert_eq!(key(a).cmp(&key(b)), a.cmp(b), "{a:?} {b:?}");
        }
        assert_eq!(key(&[0, 0, 1, 2, 7]).row(), 258);
    }
}
