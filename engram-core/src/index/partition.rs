//! The generations of one partition together: inserts and deaths reach all of them, jobs come from
//! each, the oldest one serves until a newer one has caught up.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arc_swap::ArcSwap;
use roaring::RoaringTreemap;

use super::crew::{Alone, Crew};
use super::graph::Graph;
use super::link::{Job, LinkedWindow, link};
use super::search::Ask;
use super::{
    GENERATIONS_HELD_MAX, Generation, Hit, IndexPosition, IndexShape, IndexStatus, NewVector,
    TopologyDigest, VectorId, search, snapshot,
};
use crate::kernel::Row;
use crate::sync::{AtomicU64, Mutex, Ordering};
use crate::types::{IndexCodes, IndexParameters, Metric, Sequence};

/// The index of a partition. One applier calls [`insert`](Self::insert), [`kill`](Self::kill),
/// [`applied`](Self::applied) and [`begin_generation`](Self::begin_generation) in log order; all
/// else may be called by anyone at any time.
pub struct PartitionIndex {
    /// Ascending, never empty: the first serves, the last is the log's newest.
    pub(super) graphs: ArcSwap<Vec<Arc<Graph>>>,
    /// Held while `graphs` is replaced.
    pub(super) replacing: Mutex<()>,
    /// Held by a commit, and while a checkpoint is written.
    pub(super) committing: Mutex<()>,
    /// Set meanwhile, so that workers turn to other partitions instead of waiting.
    pub(super) is_paused: AtomicBool,
    /// Everything of the commands up to this one was inserted and killed.
    applied: AtomicU64,
}

impl PartitionIndex {
    /// An empty index at generation 1, with the fastest kernel of this CPU.
    #[must_use]
    pub fn new(parameters: IndexParameters, dimension: u32, metric: Metric) -> Self {
        Self::with_shape(IndexShape::new(parameters, dimension, metric))
    }

    #[must_use]
    pub fn with_shape(shape: IndexShape) -> Self {
        Self::beginning_with(shape, Generation::initial())
    }

    /// An empty index, of a generation without a base.
    pub(crate) fn beginning_with(shape: IndexShape, generation: Generation) -> Self {
        let graph = Arc::new(Graph::new(generation, shape));
        Self::from_graphs(vec![graph], Sequence(0))
    }

    pub(super) fn from_graphs(graphs: Vec<Arc<Graph>>, applied: Sequence) -> Self {
        assert!(!graphs.is_empty(), "an index has a generation");
        let index = Self {
            graphs: ArcSwap::from_pointee(graphs),
            replacing: Mutex::new(()),
            committing: Mutex::new(()),
            is_paused: AtomicBool::new(false),
            applied: AtomicU64::new(applied.0),
        };
        index.drop_overtaken();
        index
    }

    pub(super) fn serving(&self) -> Arc<Graph> {
        Arc::clone(&self.graphs.load()[0])
    }

    fn newest(&self) -> Arc<Graph> {
        let graphs = self.graphs.load();
        Arc::clone(&graphs[graphs.len() - 1])
    }

    /// `None` while a newer generation is being linked.
    pub(super) fn only_graph(&self) -> Option<Arc<Graph>> {
        let graphs = self.graphs.load();
        (graphs.len() == 1).then(|| Arc::clone(&graphs[0]))
    }

    /// Searches, and the jobs of windows that are sealed from this command on, read no dead vector. For the applier.
    pub(crate) fn use_stand_ins(&self, from: Sequence) {
        (self.graphs.load().iter()).for_each(|graph| graph.use_stand_ins(from));
    }

    fn complete(&self) -> Sequence {
        Sequence(self.applied.load(Ordering::Acquire))
    }

    /// Adds a vector; searches find it when this returns.
    ///
    /// # Panics
    /// When it does not come in order of the log: the id after the last one, a sequence that was
    /// not declared [`applied`](Self::applied) yet, the space's dimension.
    pub fn insert(&self, vector: NewVector<'_>) {
        self.assert_open(vector.sequence);
        let graphs = self.graphs.load_full();
        let dimension = graphs[0].shape.dimension as usize;
        assert!(
            vector.components.len() == dimension,
            "vector {} has the wrong length",
            vector.id
        );
        let row = Row::new(vector.components);
        let level = graphs[0].level_of(vector.owner);
        for graph in graphs.iter() {
            graph.push(vector.id, &row, level, vector.sequence);
        }
    }

    /// Marks a vector dead: searches that begin later do not find it. Killing twice, or killing
    /// what no generation here holds, changes nothing.
    ///
    /// # Panics
    /// When `at` was declared [`applied`](Self::applied) already.
    pub fn kill(&self, id: VectorId, at: Sequence) {
        self.assert_open(at);
        self.graphs
            .load_full()
            .iter()
            .for_each(|graph| graph.kill(id, at));
    }

    fn assert_open(&self, at: Sequence) {
        let complete = self.complete();
        assert!(
            at > complete,
            "command {at} changes the index after {complete} was applied"
        );
    }

    /// Declares that everything of the command at `at` was inserted and killed: only then are the
    /// windows that it sealed offered as jobs, since a death at `at` itself counts for them. Call
    /// it after each command that touched the index. If that command wore the newest generation
    /// out, the next one is returned: store it with the command, then
    /// [`begin_generation`](Self::begin_generation). The answer is a pure function of the log.
    #[must_use = "a generation that is due must be stored and begun"]
    pub fn applied(&self, at: Sequence) -> Option<Generation> {
        self.applied.fetch_max(at.0, Ordering::AcqRel);
        let newest = self.newest();
        newest.is_worn().then(|| Self::next_generation(&newest, at))
    }

    /// As [`applied`](Self::applied), of a command that asks for a generation: the next one, worn
    /// out or not.
    #[must_use = "a generation that is due must be stored and begun"]
    pub fn renewed(&self, at: Sequence) -> Generation {
        self.applied.fetch_max(at.0, Ordering::AcqRel);
        Self::next_generation(&self.newest(), at)
    }

    /// The generation of what lives in the newest one.
    fn next_generation(newest: &Graph, at: Sequence) -> Generation {
        let slots = newest.published();
        let live = (0..slots)
            .filter(|slot| newest.is_live(*slot))
            .map(|slot| newest.id(slot).0);
        let base: RoaringTreemap = live.collect();
        // Of the last slot the vector says nothing: a base does not end with the newest one.
        let since = u64::from(slots).saturating_sub(newest.generation.base_len());
        let first = VectorId(newest.generation.first.0 + since);
        Generation {
            number: newest.generation.number + 1,
            start: at,
            base,
            first,
        }
    }

    /// Starts a generation that [`applied`](Self::applied) has returned. Its jobs copy the vectors
    /// of its base from the generation that serves now, which has all that lives.
    ///
    /// Jobs go to older generations first, so with [`GENERATIONS_HELD_MAX`] of them the last has
    /// begun for nothing: the new one takes its place. The one before goes on, so that one takes
    /// over at some time however often the log starts another.
    ///
    /// # Panics
    /// When it is not the next generation, or its base is not what lives here.
    pub fn begin_generation(&self, generation: Generation) {
        self.begin_generation_with(generation, self.newest().shape.parameters);
    }

    /// As [`Self::begin_generation`]. If the codes change, call [`Job::fill_base`] before each of its jobs.
    pub(crate) fn begin_generation_with(
        &self,
        generation: Generation,
        parameters: IndexParameters,
    ) {
        let serving = self.serving();
        let shape = IndexShape {
            parameters,
            ..serving.shape
        };
        let number = self.newest().generation.number + 1;
        assert!(
            generation.number == number,
            "generation {number} comes next"
        );
        let graph = Graph::begin(generation, shape, &serving);
        {
            let _replacing = self.replacing.lock();
            let mut graphs = self.graphs.load().to_vec();
            graphs.truncate(GENERATIONS_HELD_MAX - 1);
            graphs.push(Arc::new(graph));
            self.graphs.store(Arc::new(graphs));
        }
        self.drop_overtaken();
    }

    /// The next window to link, of the oldest generation that has one; at most one job per
    /// generation is out. Run it anywhere; when it is dropped without a commit it is offered again.
    #[must_use]
    pub fn next_job(&self) -> Option<Job> {
        let complete = self.complete();
        self.graphs.load().iter().find_map(|graph| {
            let mut progress = graph.progress.lock();
            let number = progress.digests.len();
            let window = graph
                .window(number)
                .filter(|window| window.seal <= complete)?;
            if progress.lease.strong_count() > 0 {
                return None;
            }
            let lease = Arc::new(());
            progress.lease = Arc::downgrade(&lease);
            Some(Job {
                graph: Arc::clone(graph),
                number,
                window,
                last_linked: progress.last_linked,
                digest: progress.digests.last().copied().unwrap_or_default(),
                lease,
            })
        })
    }

    /// Computes a job's links. Changes nothing; may take long; runs beside everything else.
    #[must_use]
    pub fn run(&self, job: &Job) -> LinkedWindow {
        self.run_with(job, &Alone)
    }

    /// As [`run`](Self::run), with the help of a crew: the links are the same.
    #[must_use]
    pub fn run_with(&self, job: &Job, crew: &dyn Crew) -> LinkedWindow {
        link(job, crew)
    }

    /// Puts a job's links into the graph. The result of a job that was done by another meanwhile is
    /// dropped. When this brings a newer generation up to date, it serves from now on, and the
    /// older ones go.
    #[allow(clippy::needless_pass_by_value, reason = "a result is committed once")]
    pub fn commit(&self, linked: LinkedWindow) {
        {
            let _committing = self.committing.lock();
            // A checkpoint may have replaced the job's graph by an equal one.
            let graphs = self.graphs.load_full();
            let is_same = |it: &&Arc<Graph>| it.generation.number == linked.graph.generation.number;
            let graph = graphs.iter().find(is_same).unwrap_or(&linked.graph);
            graph.fill_base_like(&linked.graph);
            let mut progress = graph.progress.lock();
            if progress.digests.len() != linked.number {
                return;
            }
            let lists = linked.lists.iter();
            let lists = lists.map(|list| (list.slot, list.level, list.neighbours.as_slice()));
            let is_twin = |slot, _| linked.twins.contains(&slot);
            graph.publish_links(lists, is_twin, linked.entry, linked.end);
            progress.last_linked = linked.last_linked;
            progress.digests.push(linked.digest);
        }
        self.drop_overtaken();
    }

    /// Drops the generations before the newest one that has caught up.
    fn drop_overtaken(&self) {
        if self.graphs.load().len() == 1 {
            return;
        }
        let _replacing = self.replacing.lock();
        let graphs = self.graphs.load_full();
        let serving = graphs
            .iter()
            .rposition(|graph| graph.is_caught_up())
            .unwrap_or(0);
        if serving > 0 {
            self.graphs.store(Arc::new(graphs[serving..].to_vec()));
        }
    }

    /// The `limit` nearest live vectors that `accept` takes, nearest first. Approximate where the
    /// index is large; fewer than `limit` only when no more exist. `effort` (the beam's width) is
    /// at least `limit`. Under cosine the query need not be of unit length.
    ///
    /// # Panics
    /// When the query has not the space's dimension.
    pub fn search(
        &self,
        query: &[f32],
        limit: usize,
        effort: usize,
        accept: &dyn Fn(VectorId) -> bool,
    ) -> Vec<Hit> {
        self.search_stored(query, limit, effort, accept, &|_| None)
    }

    /// As [`search`](Self::search). Where the index keeps no full vectors, `stored` reads those of
    /// the vectors that are nearest by their codes; distances of what it does not give are those of
    /// the codes.
    ///
    /// # Panics
    /// When the query, or what `stored` gives, has not the space's dimension.
    pub fn search_stored(
        &self,
        query: &[f32],
        limit: usize,
        effort: usize,
        accept: &dyn Fn(VectorId) -> bool,
        stored: &dyn Fn(VectorId) -> Option<Vec<f32>>,
    ) -> Vec<Hit> {
        let ask = Ask {
            query,
            limit,
            effort,
            accept,
            stored,
        };
        search::search(&self.serving(), ask)
    }

    /// As [`search_stored`](Self::search_stored), when all that is accepted is among `count`
    /// candidates. Without a count it scans them. A scan asks `confirm` in place of `accept`.
    pub(crate) fn search_among(
        &self,
        ask: Ask<'_>,
        count: Option<usize>,
        candidates: &mut dyn Iterator<Item = VectorId>,
        confirm: &dyn Fn(VectorId) -> bool,
    ) -> Vec<Hit> {
        search::search_among(
            &self.serving(),
            ask,
            count.unwrap_or(0),
            candidates,
            confirm,
        )
    }

    /// As [`search`](Self::search), exactly, by comparing with all accepted live vectors. Where the
    /// index keeps codes alone, exactly by these.
    ///
    /// # Panics
    /// When the query has not the space's dimension.
    pub fn scan(&self, query: &[f32], limit: usize, accept: &dyn Fn(VectorId) -> bool) -> Vec<Hit> {
        let ask = Ask {
            query,
            limit,
            effort: limit,
            accept,
            stored: &|_| None,
        };
        search::scan(&self.serving(), ask)
    }

    /// The newest generation of the log and the jobs sealed in it: what a verification mark
    /// records. The same on all replicas at the same point of the log.
    #[must_use]
    pub fn sealed(&self) -> IndexPosition {
        let newest = self.newest();
        IndexPosition {
            generation: newest.generation.number,
            jobs: newest.jobs_sealed() as u64,
        }
    }

    /// The digest at a position, once its job is done. None also when the generation is not held
    /// here: dropped, or older than where a rebuild began.
    #[must_use]
    pub(crate) fn digest_at(&self, position: IndexPosition) -> Option<TopologyDigest> {
        let graphs = self.graphs.load();
        let graph = graphs
            .iter()
            .find(|graph| graph.generation.number == position.generation)?;
        match usize::try_from(position.jobs).ok()?.checked_sub(1) {
            Some(last) => graph.progress.lock().digests.get(last).copied(),
            None => Some(TopologyDigest::default()),
        }
    }

    /// Whether the links in memory have the digests that their jobs computed, and how many bytes
    /// they take. Commits wait while their generation is read.
    pub(crate) fn check_links(&self) -> (bool, u64) {
        let graphs = self.graphs.load_full();
        let checked = graphs.iter().map(|graph| super::check::links(graph));
        checked.fold((true, 0), |all, one| (all.0 && one.0, all.1 + one.1))
    }

    /// Where the newest generation is, and the jobs that wait in all of them.
    #[must_use]
    pub fn progress(&self) -> (IndexPosition, u64) {
        let graphs = self.graphs.load();
        let newest = &graphs[graphs.len() - 1];
        let position = IndexPosition {
            generation: newest.generation.number,
            jobs: newest.jobs_done() as u64,
        };
        let waiting = |graph: &Arc<Graph>| {
            let done = graph.jobs_done();
            graph.jobs_sealed().saturating_sub(done) as u64
        };
        (position, graphs.iter().map(waiting).sum())
    }

    /// Whether a job waits.
    #[must_use]
    pub fn has_jobs(&self) -> bool {
        self.graphs.load().iter().any(|graph| graph.has_jobs())
    }

    /// The command after which the newest generation began.
    #[must_use]
    pub(crate) fn newest_start(&self) -> Sequence {
        self.newest().generation.start
    }

    /// The command after which the serving generation began, if it has this number.
    #[must_use]
    pub(crate) fn serving_start(&self, number: u64) -> Option<Sequence> {
        let serving = self.serving();
        (serving.generation.number == number).then_some(serving.generation.start)
    }

    /// The codes that searches go by, and whether a generation with others is to take over.
    pub(crate) fn codes(&self) -> (IndexCodes, bool) {
        let graphs = self.graphs.load();
        let serving = graphs[0].shape.parameters.codes();
        (
            serving,
            graphs
                .iter()
                .any(|it| it.shape.parameters.codes() != serving),
        )
    }

    /// Slots of the serving generation that every search scans.
    #[must_use]
    pub fn tail(&self) -> u32 {
        let serving = self.serving();
        // Read first: linked slots were published.
        let linked = serving.linked();
        serving.published() - linked
    }

    /// As [`Self::tail`], except after a split, which leaves all vectors unlinked: writers then get
    /// half of the linking, until the other half has worked off what the split left.
    #[must_use]
    pub fn backlog(&self) -> u32 {
        let serving = self.serving();
        let (linked, generation) = (serving.linked(), &serving.generation);
        let is_first = generation.number == Generation::initial().number;
        let inherited = if is_first {
            generation.base_len() as u32
        } else {
            0
        };
        (serving.published() - linked).saturating_sub(inherited.saturating_sub(linked / 2))
    }

    #[must_use]
    pub fn status(&self) -> IndexStatus {
        let graphs = self.graphs.load();
        let (serving, newest) = (&graphs[0], &graphs[graphs.len() - 1]);
        let position = |graph: &Graph| IndexPosition {
            generation: graph.generation.number,
            jobs: graph.jobs_done() as u64,
        };
        let (newest_position, jobs_waiting) = self.progress();
        let linked = serving.linked();
        let dead = serving.dead();
        let slots = serving.published();
        let bytes = graphs.iter().map(|graph| graph.bytes());
        let (walked, full) = bytes.fold((0, 0), |sum, graph| (sum.0 + graph.0, sum.1 + graph.1));
        IndexStatus {
            serving: position(serving),
            newest: newest_position,
            newest_sealed: newest.jobs_sealed() as u64,
            jobs_waiting,
            generations: graphs.len() as u32,
            tail: slots - linked,
            live: slots.saturating_sub(dead),
            dead,
            walked_bytes: walked as u64,
            bytes: (walked + full) as u64,
        }
    }

    /// The part of the status's bytes that is not in a checkpoint.
    pub(crate) fn resident_bytes(&self) -> usize {
        self.graphs
            .load()
            .iter()
            .map(|it| it.resident_bytes())
            .sum()
    }

    /// Writes the links of all generations held here that have the newest codes. Vectors and deaths are not in it: storage has
    /// them. Commits wait while their generation's links are copied to memory.
    ///
    /// # Errors
    /// When the sink does not take it.
    pub fn save(&self, sink: &mut dyn std::io::Write) -> Result<(), snapshot::SnapshotError> {
        let mut graphs = self.graphs.load().to_vec();
        let shape = graphs[graphs.len() - 1].shape;
        graphs.retain(|it| it.shape.parameters == shape.parameters);
        snapshot::save(shape, &graphs, sink)
    }

    /// Linked slots of the serving generation: those that walks can reach, and all. Takes long; for checks.
    #[must_use]
    pub fn reachable(&self) -> (usize, usize) {
        let graph = self.serving();
        let linked = (0..graph.linked())
            .filter(|slot| graph.is_linked(*slot))
            .count();
        let mut reached = BTreeSet::new();
        let mut open: Vec<u32> = graph.entry().into_iter().collect();
        while let Some(slot) = open.pop() {
            if reached.insert(slot) {
                open.extend(graph.neighbours(slot, 0));
            }
        }
        (reached.len(), linked)
    }
}
