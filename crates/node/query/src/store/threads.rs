//! Lends the idle cores to a large scan. Each piece of it reads the same snapshot through a store of its own.

use std::cell::RefCell;
use std::sync::Arc;

use engram_cluster::replica::Hands;
use engram_core::spread::Crew as _;
use engram_cypher::store::Piece;
use parking_lot::Mutex;

use super::EngineStore;
use super::observed::{Detail, Observed};
use super::pushdown::Copied;

impl EngineStore {
    fn hands(&self) -> &Hands {
        let hands = &self.link.queries().hands;
        hands.get_or_init(|| Hands::new(self.link.seams().tasks.cores()))
    }

    /// The statement's own thread, and the cores that no other statement uses. Pieces do not list their reads.
    pub(super) fn idle_threads(&self) -> usize {
        // A pack reads embeddings in tasks, which only the runtime's own threads can start.
        if self.is_observing() || self.link.base().pack().is_some() {
            return 1;
        }
        let others = self.link.queries().places.taken().saturating_sub(1);
        let lanes = self
            .hands()
            .lanes()
            .min(self.link.shared_cores().unwrap_or(usize::MAX));
        lanes.saturating_sub(others).max(1)
    }

    pub(super) fn run_pieces(&self, pieces: usize, work: &(dyn Fn(Piece<'_>) + Sync)) {
        let (link, view) = (&self.link, &self.lent().view);
        let (snapshot, handles) = (&*self.snapshot.borrow(), &*self.handles.borrow());
        self.stop_listing();
        let (observes, keys) = (self.notes().is_some(), Mutex::new(Vec::new()));
        let copied = self.copied.as_ref().map(Copied::for_piece);
        let run = |number| {
            let mut store = Self::sharing(link.clone(), Arc::clone(snapshot), false);
            store.observed = observes.then(|| RefCell::new(Observed::with(Detail::Coarse)));
            store.handles.get_mut().clone_from(handles);
            store.use_positions(Arc::clone(view));
            store.copied = copied.as_ref().map(|it| it());
            work(Piece {
                number,
                store: &store,
                interrupt: &|| link.check_interrupt(),
            });
            let read = store.located_keys();
            keys.lock().push(read);
        };
        match link.seams().tasks.work_can_wait() {
            true => self.hands().run(pieces, &run),
            // A simulation has one thread, which alone may read its clock.
            false => (0..pieces).rev().for_each(run),
        }
        for read in keys.into_inner() {
            match read.zip(self.notes()) {
                Some((read, mut observed)) => observed.add_keys(read),
                None => self.observe_everything(),
            }
        }
    }
}
