//! Carries the parts of a result from a statement to its door, one at a time (ADR 0068).
//!
//! What must hold: the end of a statement follows all its parts; dropping the [`Rest`] cancels the statement; a result
//! without parts costs no task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engram_api::base::failure::QueryFailure;
use engram_cluster::seams::{BoxFuture, Seams};
use engram_cypher::{Error, Outcome, Prepared};
use futures::future::ready;
use tokio::sync::mpsc;

use super::store::EngineStore;
use super::{Memory, Reply};

/// The statement's end of a stream.
#[derive(Clone)]
pub struct Outlet {
    pub parts: Arc<dyn Parts>,
    pub(super) signals: Arc<Signals>,
    /// The id of the explicit transaction that the statement belongs to.
    pub transaction: Option<Arc<str>>,
}

#[derive(Default)]
pub(super) struct Signals {
    /// The reader wants no more rows.
    pub is_discarded: AtomicBool,
    /// The reader has asked for rows since the statement last looked.
    pub is_active: AtomicBool,
    /// The end of the statement matters even without its rows.
    pub must_finish: AtomicBool,
}

/// Hides the form in which the door wants its parts. Only the statement sends, so room that it has seen stays.
pub trait Parts: Send + Sync {
    /// Also returns when the reader has gone.
    fn room(&self) -> BoxFuture<()>;

    /// May block to encode the part.
    fn put(&self, part: Outcome, statement: &Prepared, store: &EngineStore) -> Result<(), Error>;
}

enum Item<R, T> {
    Part(R),
    End(Box<T>),
}

impl<R: Reply, T: Send + 'static> Parts for mpsc::Sender<Item<R, T>> {
    fn room(&self) -> BoxFuture<()> {
        let sender = self.clone();
        Box::pin(async move { drop(sender.reserve().await) })
    }

    fn put(&self, part: Outcome, statement: &Prepared, store: &EngineStore) -> Result<(), Error> {
        let mut part = R::of(part, statement, Memory::for_result(&store.link))?;
        part.set_token(store.snapshot().positions.token());
        let sent = self.try_send(Item::Part(part));
        sent.map_err(|_| store.link.fail(QueryFailure::Timeout))
    }
}

/// What a statement has produced next. `T` is what its call returns, which has the last rows.
pub enum Progress<R, T> {
    Part(R, Rest<R, T>),
    End(T),
}

/// The door's end of a stream.
pub struct Rest<R, T> {
    items: mpsc::Receiver<Item<R, T>>,
    signals: Arc<Signals>,
}

/// Runs a call until its first part or its end. After a part, the call goes on as a task.
pub async fn stream<R: Reply, T: Send + 'static>(
    seams: &Seams,
    call: impl FnOnce(Outlet) -> BoxFuture<T>,
) -> Progress<R, T> {
    let ((sender, mut items), signals) = (mpsc::channel::<Item<R, T>>(1), Arc::default());
    let mut call = call(Outlet {
        parts: Arc::new(sender.clone()),
        signals: Arc::clone(&signals),
        transaction: None,
    });
    let first = tokio::select! {
        biased;
        end = &mut call => match items.try_recv() {
            Ok(first) => {
                call = Box::pin(ready(end));
                first
            }
            Err(_) => return Progress::End(end),
        },
        Some(first) = items.recv() => first,
    };
    seams.spawn("query-stream", async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            end = call => drop(sender.send(Item::End(Box::new(end))).await),
        }
    });
    Rest { items, signals }.after(first)
}

impl<R, T> Rest<R, T> {
    fn after(self, item: Item<R, T>) -> Progress<R, T> {
        match item {
            Item::Part(part) => Progress::Part(part, self),
            Item::End(end) => Progress::End(*end),
        }
    }

    /// `None` if the call was lost, as when the node stops.
    pub async fn next(mut self) -> Option<Progress<R, T>> {
        let item = self.items.recv().await?;
        Some(self.after(item))
    }

    /// Starts the reader's idle time again.
    pub fn keep(&self) {
        self.signals.is_active.store(true, Ordering::Relaxed);
    }

    /// Whether dropping it would lose more than rows: a transaction, or a profile.
    pub fn must_finish(&self) -> bool {
        self.signals.must_finish.load(Ordering::Relaxed)
    }

    /// Lets the statement end without an error and without further parts, apart from those under way.
    pub fn discard(&self) {
        self.signals.is_discarded.store(true, Ordering::Relaxed);
    }
}
