//! Loads a value once, on a thread that outlives the call that asked for it.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::{Error, catch_panic};

type Attempt<T> = watch::Receiver<Option<Result<Arc<T>, Error>>>;

/// Callers share one attempt. After a failure, the next caller starts another.
pub struct Loader<T> {
    load: Arc<dyn Fn() -> Result<T, Error> + Send + Sync>,
    attempt: Mutex<Option<Attempt<T>>>,
}

impl<T: Send + Sync + 'static> Loader<T> {
    pub fn new(load: impl Fn() -> Result<T, Error> + Send + Sync + 'static) -> Self {
        Self {
            load: Arc::new(load),
            attempt: Mutex::new(None),
        }
    }

    pub async fn get(&self) -> Result<Arc<T>, Error> {
        let mut attempt = self.attempt()?;
        let outcome = attempt.wait_for(Option::is_some).await;
        let outcome = outcome.ok().and_then(|outcome| outcome.clone());
        outcome.unwrap_or_else(|| Err(Error::unavailable("the model was not loaded; retry")))
    }

    /// Starts no attempt, and waits for none.
    pub fn loaded(&self) -> Option<Arc<T>> {
        let attempt = self.attempt.lock().clone()?;
        attempt.borrow().clone()?.ok()
    }

    fn attempt(&self) -> Result<Attempt<T>, Error> {
        let mut current = self.attempt.lock();
        if let Some(attempt) = &*current
            && !matches!(*attempt.borrow(), Some(Err(_)))
        {
            return Ok(attempt.clone());
        }
        let (sender, attempt) = watch::channel(None);
        let load = Arc::clone(&self.load);
        let thread = std::thread::Builder::new().name("embed-load".to_owned());
        let started =
            thread.spawn(move || drop(sender.send(Some(catch_panic(&*load).map(Arc::new)))));
        started.map_err(|error| {
            Error::unavailable(format!(
                "cannot start a thread to load the model: {error}; retry"
            ))
        })?;
        Ok(current.insert(attempt).clone())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures::FutureExt as _;

    use super::*;

    /// Each attempt takes its outcome from the channel.
    fn loader() -> (mpsc::Sender<Result<u32, Error>>, Loader<u32>) {
        let (sender, outcomes) = mpsc::channel();
        let outcomes = Mutex::new(outcomes);
        (sender, Loader::new(move || outcomes.lock().recv().unwrap()))
    }

    #[tokio::test]
    async fn a_cancelled_call_leaves_the_attempt_running() {
        let (outcomes, loader) = loader();
        assert!(loader.get().now_or_never().is_none());
        outcomes.send(Ok(1)).unwrap();
        drop(outcomes);
        assert_eq!(*loader.get().await.unwrap(), 1);
        assert_eq!(*loader.get().await.unwrap(), 1);
    }

    #[tokio::test]
    async fn a_failure_is_not_remembered() {
        let (outcomes, loader) = loader();
        outcomes.send(Err(Error::unavailable("offline"))).unwrap();
        outcomes.send(Ok(2)).unwrap();
        assert_eq!(loader.get().await.unwrap_err().message, "offline");
        assert_eq!(*loader.get().await.unwrap(), 2);
    }
}
