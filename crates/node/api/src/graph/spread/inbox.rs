//! Messages that wait for one participant: bounded in their number and in what they carry. Filled by the
//! registry, emptied by the participant's task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use engram_core::spread::{Content, Message};
use tokio::sync::mpsc;

/// Messages that wait for one participant.
const WORDS_MAX: usize = 1_024;
/// Amounts in all of them. A single word always fits.
pub const AMOUNTS_MAX: usize = 4_000_000;

/// Where words are put in.
pub struct Slot {
    words: mpsc::Sender<Message>,
    amounts: Arc<AtomicUsize>,
    /// Told at once, also while a step goes on: nobody waits for what it works out.
    called_off: Arc<AtomicBool>,
}

/// Where the participant takes them out.
pub struct Inbox {
    words: mpsc::Receiver<Message>,
    amounts: Arc<AtomicUsize>,
}

/// `called_off` is set when the coordinator is done with the participant, or a later attempt takes its place.
pub fn inbox(called_off: Arc<AtomicBool>) -> (Slot, Inbox) {
    let (sender, words) = mpsc::channel(WORDS_MAX);
    let amounts = Arc::new(AtomicUsize::new(0));
    let slot = Slot {
        words: sender,
        amounts: Arc::clone(&amounts),
        called_off,
    };
    (slot, Inbox { words, amounts })
}

impl Slot {
    /// A participant that is over needs no more words: it takes them all. The caller sees to it that
    /// one word is put in at a time.
    ///
    /// # Errors
    /// When too much waits already.
    pub fn put(&self, word: Message) -> Result<(), String> {
        if matches!(word.content, Content::Over) {
            self.called_off.store(true, Ordering::Relaxed);
        }
        let carried = word.amounts() as usize;
        let waiting = self.amounts.load(Ordering::Relaxed);
        if waiting > 0 && waiting + carried > AMOUNTS_MAX {
            return Err(format!("{waiting} activation updates are already queued"));
        }
        // First, since it may be taken out at once.
        self.amounts.fetch_add(carried, Ordering::Relaxed);
        match self.words.try_send(word) {
            Err(mpsc::error::TrySendError::Full(_)) => {
                self.amounts.fetch_sub(carried, Ordering::Relaxed);
                Err(format!("{WORDS_MAX} messages are already queued"))
            }
            Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => Ok(()),
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.called_off.store(true, Ordering::Relaxed);
    }
}

impl Inbox {
    /// The next word; `None` when a later attempt has taken this one's place.
    pub async fn next(&mut self) -> Option<Message> {
        let word = self.words.recv().await?;
        Some(self.out(word))
    }

    /// The next word, if one waits.
    pub fn take(&mut self) -> Option<Message> {
        let word = self.words.try_recv().ok()?;
        Some(self.out(word))
    }

    fn out(&self, word: Message) -> Message {
        self.amounts
            .fetch_sub(word.amounts() as usize, Ordering::Relaxed);
        word
    }

    /// Whether a later attempt has taken this one's place.
    pub fn is_closed(&self) -> bool {
        self.words.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{frame_of, message};
    use super::*;

    #[test]
    fn a_step_is_told_at_once_that_nobody_waits_for_it() {
        let (let_go, replaced) = (Arc::new(AtomicBool::new(false)), Arc::default());
        let (slot, _inbox) = inbox(Arc::clone(&let_go));
        assert_eq!(
            slot.put(message(1, 1, Content::Excluded([].into()))),
            Ok(())
        );
        assert!(!let_go.load(Ordering::Relaxed));
        assert_eq!(slot.put(message(1, 1, Content::Over)), Ok(()));
        assert!(let_go.load(Ordering::Relaxed));
        drop(inbox(Arc::clone(&replaced)));
        assert!(replaced.load(Ordering::Relaxed));
    }

    #[test]
    fn what_waits_is_bounded_in_number_and_size() {
        let (slot, mut inbox) = inbox(Arc::default());
        let small = frame_of(1);
        let puts = (0..2_000).take_while(|_| slot.put(small.clone()).is_ok());
        assert_eq!(puts.count(), WORDS_MAX);
        while inbox.take().is_some() {}

        slot.amounts.store(AMOUNTS_MAX - 3, Ordering::Relaxed);
        assert_eq!(slot.put(frame_of(2)), Ok(()));
        assert!(slot.put(frame_of(2)).is_err(), "both are too much");
        assert_eq!(slot.put(small), Ok(()));
        while inbox.take().is_some() {}
        assert_eq!(slot.put(frame_of(3)), Ok(()), "it was emptied");
    }
}
