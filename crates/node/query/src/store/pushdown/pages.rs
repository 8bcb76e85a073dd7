//! Fills one page of a job in one part: finds its seeds behind a cursor, and packs the records that the executor makes.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use engram_core::planted;
use engram_core::transaction::{Heading, Lookup};
use engram_core::types::MemoryHash;
use engram_cypher::store::pushdown::{Form, Part, Reach, Task, WantedHop, Wants};
use engram_cypher::store::{Expansion, NO_HANDLE, Token};
use engram_cypher::{Options, Prepared, Result, Store as _, Value};

use super::messages::{self, Cursor, Layout, Page, PageRequest, Seeds};
use super::part::{Arena, PartStore};
use crate::memory::Grant;
use crate::running::limits;
use crate::store::EngineStore;

/// The seeds that run together, and so share their rounds. The first of a page are fewer, to learn what they cost.
const FIRST_SEEDS: planted::Limit = planted::limit(16 << 10, 5);
const SEEDS_MAX: planted::Limit = planted::limit(128 << 10, 20);
const SEEDS_GROWTH: usize = 8;
/// A page ends when what it has fetched from other parts takes so much, or a quarter of what a statement may cache.
const FOREIGN_BYTES_MAX: usize = 64 << 20;
/// It also ends after so many seeds or so much time, because a message waits only for a limited time.
const PAGE_SEEDS_MAX: usize = 4 << 20;
const PAGE_TIME_MAX: Duration = Duration::from_secs(10);

/// A seed that is no node of a scan.
#[derive(Clone, Copy)]
struct Seed {
    /// Among the part's input rows.
    row: u32,
    /// 1 for the second heading of an expansion.
    turn: u8,
    /// Its position in that list.
    ordinal: u32,
    relationship: u32,
    node: u32,
}

struct Filling<'f, 'p> {
    store: &'f PartStore<'p>,
    request: &'f PageRequest,
    inputs: &'f [Value],
    has_all_rows: bool,
    began: Duration,
    supply: RefCell<Supply>,
    output: RefCell<Output>,
}

/// The seeds that were found. The first `taken` have gone to the executor.
#[derive(Default)]
struct Supply {
    /// Of a scan. Those that were taken are dropped.
    nodes: Vec<u32>,
    others: Vec<Seed>,
    taken: usize,
    last_origin: u32,
    /// Where a scan goes on, or the next input row.
    after: Option<MemoryHash>,
    next_row: usize,
    is_exhausted: bool,
}

#[derive(Default)]
struct Output {
    page: Page,
    records: usize,
    /// The origin of the last record, its key, and how many records it has had.
    origin: Option<Option<u32>>,
    key: Vec<u8>,
    seen: u64,
    is_key_written: bool,
}

pub fn fill(
    site: (&EngineStore, &Arc<Layout>, usize),
    statement: &Prepared,
    request: &PageRequest,
) -> Result<Page> {
    let (arena, link) = (Arena::default(), &site.0.link);
    let mut store = PartStore::new(site, &arena);
    store.begin(request.estimates.clone(), request.lists_reads);
    let (mut reader, mut inputs) = (request.inputs.reader(), Vec::<Value>::new());
    while !reader.0.is_empty() {
        let value = reader.index().and_then(|back| match back {
            0 => reader.value(&store),
            _ => inputs.get(inputs.len().checked_sub(back)?).cloned(),
        });
        inputs.push(value.ok_or_else(|| store.unfit())?);
    }
    let Some(Value::Map(parameters)) = request.parameters.reader().value(&store) else {
        return Err(store.unfit());
    };
    let task = Task {
        fingerprint: request.fingerprint,
        fragment: request.fragment,
        form: match request.form {
            messages::Form::Rows => Form::Rows,
            messages::Form::Operands => Form::Operands,
            messages::Form::First(rows) => Form::First(rows),
            messages::Form::Groups => Form::Groups,
        },
    };
    let grant = Grant::new(&link.call.account);
    let (interrupt, memory) = (
        || store.check().and_then(|()| link.pace()),
        |bytes| grant.cover(bytes).map_err(|it| link.fail(it)),
    );
    let mut options = Options::new(request.now_unix_nanos, &|| 0);
    (options.interrupt, options.memory) = (&interrupt, &memory);
    (options.parameters, options.limits) = (parameters, limits(link));
    let filling = Filling {
        store: &store,
        request,
        inputs: &inputs,
        has_all_rows: task.form.has_all_rows(),
        began: link.seams().clock.monotonic(),
        supply: RefCell::default(),
        output: RefCell::default(),
    };
    let rows = (task, &inputs[..], request.rows.len());
    let ran = statement.run_fragment((&store, &filling), &options, rows);
    store.check()?;
    let mut page = filling.output.take().page;
    page.row_counts = ran?;
    store.report(&mut page)?;
    store.add_to_mirrors();
    Ok(page)
}

impl Filling<'_, '_> {
    fn write_key(&self, supply: &Supply, origin: u32, key: &mut Vec<u8>) {
        key.clear();
        match &self.request.seeds {
            Seeds::Scan { is_by_id: true, .. } => {
                key.extend(self.store.stored_id(origin).into_bytes())
            }
            Seeds::Scan { .. } => key.extend(self.store.hash(origin).0),
            Seeds::Rows | Seeds::Edges { .. } => {
                self.write_seed_key(supply.others[origin as usize], key)
            }
        }
    }

    fn write_seed_key(&self, seed: Seed, key: &mut Vec<u8>) {
        key.extend(self.request.rows[seed.row as usize].to_be_bytes());
        if seed.node != NO_HANDLE {
            key.push(seed.turn);
            key.extend(self.store.hash(seed.node).0);
            key.extend(seed.ordinal.to_be_bytes());
        }
    }

    /// Whether no earlier page had all records of the seed with this key.
    fn is_due(&self, key: &[u8]) -> bool {
        self.request
            .after
            .as_ref()
            .is_none_or(|cursor| match cursor.records {
                Some(_) => key >= &cursor.key[..],
                None => key > &cursor.key[..],
            })
    }

    /// How many more seeds the page can take at once.
    fn room(&self, taken: usize, used_bytes: usize) -> usize {
        let (request, clock) = (self.request, &self.store.link().seams().clock);
        let seeds_max = match self.has_all_rows {
            true => PAGE_SEEDS_MAX,
            false => PAGE_SEEDS_MAX.min(request.records_max),
        };
        if taken == 0 {
            return FIRST_SEEDS.get().min(request.records_max);
        }
        if taken >= seeds_max || clock.monotonic() >= self.began + PAGE_TIME_MAX {
            return 0;
        }
        // Groups take about twice as much in memory as in a page.
        let sent = self.output.borrow().page.records.0.len();
        let kept = (
            if self.has_all_rows {
                0
            } else {
                used_bytes + 2 * sent
            },
            2 * request.bytes_max,
        );
        let fetched = (
            self.store.bytes(),
            FOREIGN_BYTES_MAX.min(self.store.cache_bytes_max() / 4),
        );
        let fitting = [kept, fetched].map(|(used, most)| match most.checked_sub(used) {
            Some(left) => (taken.saturating_mul(left) / used.max(1))
                .max(FIRST_SEEDS.get() / 4)
                .max(1),
            None => 0,
        });
        (fitting[0].min(fitting[1]).min(taken * SEEDS_GROWTH)).min(SEEDS_MAX.get())
    }

    /// Finds further nodes of a scan.
    fn scan(
        &self,
        supply: &mut Supply,
        (lookup, is_wide, is_by_id): (&Lookup, bool, bool),
    ) -> Result<()> {
        let cursor = self.request.after.as_ref().filter(|_| !is_by_id);
        // The seed of the cursor may have further records.
        let resumed =
            cursor.and_then(|it| u128::from_be_bytes(it.key[..].try_into().ok()?).checked_sub(1));
        let after = supply
            .after
            .or(resumed.map(|it| MemoryHash(it.to_be_bytes())));
        let (mut nodes, last) = self.store.scan(lookup, after, is_wide && !is_by_id)?;
        (supply.after, supply.is_exhausted) = (last, last.is_none());
        if is_by_id {
            nodes.sort_by_cached_key(|it| self.store.stored_id(*it));
        }
        let mut key = Vec::new();
        let sent = nodes.iter().take_while(|it| {
            self.write_key(supply, **it, &mut key);
            !self.is_due(&key)
        });
        let sent = sent.count();
        supply.nodes.extend(&nodes[sent..]);
        Ok(())
    }

    /// Finds the seeds of the next input row.
    fn take_row(&self, supply: &mut Supply, types: &[Token]) -> Result<()> {
        let (request, row) = (self.request, supply.next_row);
        supply.next_row += 1;
        supply.is_exhausted = supply.next_row == request.rows.len();
        let number = request.rows[row].to_be_bytes();
        if request
            .after
            .as_ref()
            .is_some_and(|it| it.key.first_chunk() > Some(&number))
        {
            return Ok(());
        }
        let (mut seed, first) = (
            Seed {
                row: row as u32,
                turn: 0,
                ordinal: 0,
                relationship: NO_HANDLE,
                node: NO_HANDLE,
            },
            supply.others.len(),
        );
        match &request.seeds {
            Seeds::Edges {
                column, headings, ..
            } => {
                let from = self.node_in(row, *column)?;
                for (turn, heading) in (0..).zip(headings) {
                    let [edges, ends] = self.store.stored_edges((from, *heading), types)?;
                    for (ordinal, (relationship, node)) in (0..).zip(edges.into_iter().zip(ends)) {
                        (seed.turn, seed.ordinal, seed.relationship, seed.node) =
                            (turn, ordinal, relationship, node);
                        // The first heading has found the loops.
                        supply
                            .others
                            .extend((turn == 0 || node != from).then_some(seed));
                    }
                }
            }
            _ => supply.others.push(seed),
        }
        let mut key = Vec::new();
        let sent = supply.others[first..].partition_point(|it| {
            key.clear();
            self.write_seed_key(*it, &mut key);
            !self.is_due(&key)
        });
        supply.others.drain(first..first + sent);
        Ok(())
    }

    fn node_in(&self, row: usize, column: usize) -> Result<u32> {
        let width = self.inputs.len() / self.request.rows.len();
        match self.inputs.get(row * width + column) {
            Some(Value::Node(node)) => Ok(node.0 as u32),
            Some(Value::Null) => Ok(NO_HANDLE),
            _ => Err(self.store.unfit()),
        }
    }

    /// The types that the seeds have. Before the first seed, it asks in one round whether their far ends exist.
    fn prepare_edges(&self, is_first: bool) -> Result<Vec<Token>> {
        let Seeds::Edges {
            column,
            headings,
            types,
        } = &self.request.seeds
        else {
            return Ok(Vec::new());
        };
        let types = types
            .iter()
            .map(|it| self.store.token(it))
            .collect::<Result<Vec<_>>>()?;
        if is_first && headings.contains(&Heading::Out) {
            let nodes = (0..self.request.rows.len()).map(|row| self.node_in(row, *column));
            self.store
                .verify_stored_edges(&nodes.collect::<Result<Vec<_>>>()?, &types)?;
        }
        Ok(types)
    }
}

impl Part for Filling<'_, '_> {
    fn next_seeds(&self, used_bytes: usize, seeds: &mut Expansion) -> Result<()> {
        let supply = &mut *self.supply.borrow_mut();
        let (room, types) = (
            self.room(supply.taken, used_bytes),
            self.prepare_edges(supply.next_row == 0)?,
        );
        let waiting = |it: &Supply| it.nodes.len() + it.others.len().saturating_sub(it.taken);
        while waiting(supply) < room && !supply.is_exhausted {
            self.store.check()?;
            match &self.request.seeds {
                Seeds::Scan {
                    lookup,
                    is_wide,
                    is_by_id,
                } => self.scan(supply, (lookup, *is_wide, *is_by_id))?,
                Seeds::Rows | Seeds::Edges { .. } => self.take_row(supply, &types)?,
            }
        }
        let count = room.min(waiting(supply));
        *seeds = Expansion::default();
        if count == 0 {
            if waiting(supply) > 0 || !supply.is_exhausted {
                let mut key = Vec::new();
                self.write_key(supply, supply.last_origin, &mut key);
                self.output.borrow_mut().page.next = Some(Cursor { key, records: None });
            }
            return Ok(());
        }
        if let Seeds::Scan { .. } = self.request.seeds {
            (seeds.origins, seeds.nodes) = (vec![0; count], supply.nodes.drain(..count).collect());
            supply.last_origin = seeds.nodes[count - 1];
        } else {
            for seed in &supply.others[supply.taken..][..count] {
                seeds.origins.push(seed.row);
                seeds.relationships.push(seed.relationship);
                seeds.nodes.push(seed.node);
            }
            supply.last_origin = (supply.taken + count - 1) as u32;
        }
        supply.taken += count;
        Ok(())
    }

    fn sort_key(&self, origin: u32) -> Vec<u8> {
        let mut key = Vec::new();
        self.write_key(&self.supply.borrow(), origin, &mut key);
        key
    }

    fn emit(&self, origin: Option<u32>, record: &[Value]) -> Result<bool> {
        let (output, request) = (&mut *self.output.borrow_mut(), self.request);
        if output.origin.replace(origin) != Some(origin) {
            (output.seen, output.is_key_written) = (0, false);
            match origin {
                Some(origin) => self.write_key(&self.supply.borrow(), origin, &mut output.key),
                // The one group of an aggregation without keys.
                None => output.key = vec![0; size_of::<u32>()],
            }
        }
        output.seen += 1;
        if let Some(Cursor {
            key,
            records: Some(sent),
        }) = &request.after
            && output.seen <= *sent
            && output.key == *key
        {
            return Ok(true);
        }
        let (records, is_known) = (
            &mut output.page.records,
            std::mem::replace(&mut output.is_key_written, true),
        );
        records.bytes(if is_known { &[] } else { &output.key });
        (record
            .iter()
            .try_for_each(|it| records.value(it, self.store)))
        .ok_or_else(|| self.store.unfit())?;
        let bytes = records.0.len();
        (output.page.width, output.records) = (record.len(), output.records + 1);
        if !self.has_all_rows {
            return Ok(bytes < request.bytes_max);
        }
        let is_full = output.records >= request.records_max || bytes >= request.bytes_max;
        if is_full {
            let (key, records) = (output.key.clone(), Some(output.seen));
            output.page.next = Some(Cursor { key, records });
        }
        Ok(!is_full)
    }

    fn lacks(&self, nodes: &[u32], wants: &Wants, reach: Reach) -> bool {
        self.store.lacks(nodes, wants, reach)
    }

    fn fetch(&self, nodes: &[u32], wants: &Wants, reach: Reach) -> Result<()> {
        self.store.fetch(nodes, wants, reach)
    }

    fn fetch_between(&self, nodes: [&[u32]; 2], hop: &WantedHop) -> Result<()> {
        self.store.fetch_pairs(nodes, hop.way(), &hop.keys)
    }

    fn start_guessing(&self) {
        self.store.start_guessing();
    }

    fn fetch_guessed(&self) -> Result<()> {
        self.store.fetch_guessed()
    }

    fn misses(&self) -> usize {
        self.store.misses()
    }

    fn guesses(&self) -> usize {
        self.store.guesses()
    }
}
