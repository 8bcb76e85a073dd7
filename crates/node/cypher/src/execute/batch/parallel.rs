//! Shares a large scan among threads (ADR 0058).
//!
//! The scan starts on the statement's thread, which measures the work for each node and what the consumer keeps. If much
//! is left and little is kept, rounds of consecutive pieces go to other executors, and their results are merged in order.
//!
//! What must hold: merging a piece has the effect of running it here. A piece that fails does run here, so errors and the
//! memory limit are those of one thread.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use super::Consumer;
use super::scan::Pipeline;
use crate::budget::Budget;
use crate::error::Result;
use crate::execute::Executor;
use crate::execute::aggregate::Aggregating;
use crate::execute::count::Counting;
use crate::execute::sort::Sorting;
use crate::execute::table::Collecting;
use crate::functions::Aggregator;
use crate::options::Options;
use crate::plan::expression::Slot;
use crate::plan::operator::{Aggregate, Count, Operator, Sort};
use crate::store::{Nodes, Piece};
use crate::transaction::{Buffer, Graph};
use crate::value::Value;

static SHARES_SMALL_SCANS: AtomicBool = AtomicBool::new(false);

/// For tests: from now on this process shares even small scans among threads. No answer changes.
pub fn share_small_scans() {
    SHARES_SMALL_SCANS.store(true, Ordering::Relaxed);
}

/// The usual size, and the one for tests and the simulation.
struct Scaled(usize, usize);

impl Scaled {
    fn get(self) -> usize {
        match SHARES_SMALL_SCANS.load(Ordering::Relaxed) {
            true => self.1,
            false => engram_types::planted::limit(self.0, self.1).get(),
        }
    }
}

/// The nodes between two decisions.
const MEASURED_NODES: Scaled = Scaled(4_096, 64);
/// The units of work in a piece: a millisecond or two, beside which starting a thread costs little.
const PIECE_WORK: Scaled = Scaled(1 << 17, 256);
/// Each piece builds its own groups, so the consumer may keep only so many bytes for a piece's worth of work.
const KEPT_BYTES_PER_PIECE: usize = 64 << 10;
const PIECE_BYTES: usize = 4 << 20;
/// Pieces differ in their work, so each thread gets several.
const PIECES_PER_THREAD: usize = 4;
const PIECES_PER_ROUND: usize = 64;

/// The consumer that a piece feeds.
pub(in crate::execute) enum Task<'v> {
    Aggregate(&'v Aggregate),
    /// With the slot whose nodes do not repeat.
    Count(&'v Count, Option<Slot>),
    /// With the number of rows that are wanted, and the keys that a row must beat.
    Sort(&'v Sort, usize, Option<Vec<Value>>),
    Collect(&'v [Slot]),
}

/// What that consumer holds at the end of the piece.
#[derive(Default)]
pub(in crate::execute) struct Partial {
    /// The rows, or the keys of the groups, one after another.
    pub values: Vec<Value>,
    pub aggregators: Vec<Aggregator>,
    pub totals: Vec<i64>,
    /// Under `PROFILE`.
    pub row_counts: Vec<u64>,
}

impl<'a: 'v, 'v> Executor<'a> {
    /// Gives a consumer all rows that the steps make of a scan.
    pub(super) fn feed_scan(
        &mut self,
        pipeline: &Pipeline<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        let (mut candidates, operators) = (self.candidates(pipeline.scan)?, pipeline.operators);
        let (work_before, bytes_before) = (self.budget.work_done(), self.budget.bytes_left());
        // The evaluator takes the first rows, until constants and the bound of a sort are known.
        let (mut size, mut scanned, mut may_share) = (
            8,
            0_u64,
            self.program.is_pure && self.graph.buffer.is_empty(),
        );
        loop {
            let nodes = self.next_nodes(&mut candidates, size)?;
            self.feed_nodes(operators, &nodes, consumer)?;
            if nodes.len() < size {
                return Ok(());
            }
            (scanned, size) = (scanned + size as u64, MEASURED_NODES.get().min(8 * size));
            let work = (self.budget.work_done() - work_before).max(scanned);
            let room = KEPT_BYTES_PER_PIECE as u64 * work.min(PIECE_WORK.get() as u64)
                / PIECE_WORK.get() as u64;
            let kept = bytes_before.saturating_sub(self.budget.bytes_left()) as u64;
            if may_share && size == MEASURED_NODES.get() && kept <= room && self.pieces() > 1 {
                let piece_nodes = (PIECE_WORK.get() as u64 * scanned).div_ceil(work) as usize;
                while self.share_round((&mut candidates, piece_nodes), operators, consumer)? {}
                may_share = false;
            }
        }
    }

    /// How many pieces a round may have now. They take at most a quarter of the memory that is left.
    fn pieces(&self) -> usize {
        let threads = self
            .columns
            .map(|it| it.threads())
            .filter(|it| *it > 1 && !self.is_piece);
        let pieces = threads.map_or(0, |it| PIECES_PER_ROUND.min(it * PIECES_PER_THREAD));
        pieces.min(self.budget.bytes_left() / 4 / PIECE_BYTES)
    }

    /// Returns whether another round is worthwhile.
    fn share_round(
        &mut self,
        (candidates, piece_nodes): (&mut Nodes<'_>, usize),
        operators: &'v [Operator],
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<bool> {
        let wanted = self.pieces().max(1) * piece_nodes;
        let nodes = self.next_nodes(candidates, wanted)?;
        let (count, mut goes_on) = (nodes.len() / piece_nodes, nodes.len() == wanted);
        let Some(task) = consumer.task().filter(|_| count > 1) else {
            return self
                .feed_nodes(operators, &nodes, consumer)
                .map(|()| goes_on && count == 1);
        };
        let pieces = Vec::from_iter(nodes.chunks(nodes.len().div_ceil(count)));
        let (partials, bytes_before) = (
            self.run_pieces(&task, operators, &pieces),
            self.budget.bytes_left(),
        );
        let mut can_merge = true;
        for (nodes, partial) in pieces.into_iter().zip(partials) {
            if let Some(partial) = partial.into_inner().filter(|_| can_merge) {
                self.budget.work(nodes.len())?;
                self.add_counted_rows(&partial.row_counts);
                consumer.merge(self, partial)?;
            } else {
                self.feed_nodes(operators, nodes, consumer)?;
                (can_merge, goes_on) = (consumer.task().is_some(), false);
            }
        }
        Ok(goes_on
            && bytes_before.saturating_sub(self.budget.bytes_left())
                <= count * KEPT_BYTES_PER_PIECE)
    }

    /// A piece that fails, or finds no memory, has no result.
    fn run_pieces(
        &self,
        task: &Task<'_>,
        operators: &[Operator],
        pieces: &[&[u32]],
    ) -> Vec<OnceLock<Partial>> {
        let (partials, mut held) = (
            Vec::from_iter(pieces.iter().map(|_| OnceLock::new())),
            self.budget.reserve(),
        );
        let (program, row, constants) = (self.program, &self.row, &self.constants);
        let (now, limits, depth) = (
            self.options.now_unix_nanos,
            self.options.limits,
            self.running_operators,
        );
        let (counts_rows, parameters) = (self.row_counts.is_some(), &self.options.parameters);
        let run = |piece: &Piece<'_>| -> Result<Partial> {
            let mut options = Options::new(now, &|| 0);
            (options.interrupt, options.limits) = (piece.interrupt, limits);
            options.limits.memory_bytes_max = PIECE_BYTES;
            options.parameters = parameters.clone();
            let (budget, mut buffer) = (Budget::new(&options), Buffer::default());
            let graph = Graph::new(piece.store, &mut buffer, &budget, options.limits)?;
            let mut executor = Executor::new(program, graph, &options, &[]);
            (executor.running_operators, executor.is_piece) = (depth, true);
            if counts_rows {
                executor.start_counting();
            }
            executor.row.clone_from(row);
            executor.constants.clone_from(constants);
            executor.run_task(task, operators, pieces[piece.number])
        };
        if let Some(columns) = self.columns
            && held.grow(pieces.len() * PIECE_BYTES).is_ok()
        {
            columns.share(pieces.len(), &|piece| {
                if let Ok(partial) = run(&piece) {
                    partials[piece.number].get_or_init(|| partial);
                }
            });
        }
        partials
    }

    fn run_task(
        &mut self,
        task: &Task<'v>,
        operators: &'v [Operator],
        nodes: &[u32],
    ) -> Result<Partial> {
        let mut consumer: Box<dyn Consumer<'a, 'v> + 'v> = match *task {
            Task::Aggregate(aggregate) => Box::new(Aggregating::new(
                self.budget,
                aggregate,
                Aggregator::partial,
            )?),
            Task::Count(count, unique) => Box::new(Counting::new(self.budget, count, unique)?),
            Task::Sort(sort, end, ref bound) => {
                Box::new(Sorting::new(self.budget, sort, end, bound.clone()))
            }
            Task::Collect(slots) => Box::new(Collecting::new(self.budget, slots)),
        };
        self.feed_nodes(operators, nodes, &mut *consumer)?;
        Ok(Partial {
            row_counts: self.counted_rows(),
            ..consumer.take_partial()
        })
    }
}
