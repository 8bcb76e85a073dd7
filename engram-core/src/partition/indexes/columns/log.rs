//! The memories and edges that commands have changed. A clone keeps its end while the original grows.

use std::sync::Arc;

use crate::history::Subject;

/// Positions count subjects.
#[derive(Clone, Default)]
pub struct ChangeLog {
    pub start: usize,
    last: Option<Arc<Entry>>,
}

struct Entry {
    subjects: Box<[Subject]>,
    end: usize,
    previous: Option<Arc<Entry>>,
}

/// A long chain would overflow the stack if each entry dropped the one before.
impl Drop for Entry {
    fn drop(&mut self) {
        while let Some(mut entry) = self.previous.take().and_then(Arc::into_inner) {
            self.previous = entry.previous.take();
        }
    }
}

impl ChangeLog {
    pub fn end(&self) -> usize {
        self.last.as_ref().map_or(self.start, |it| it.end)
    }

    pub fn len(&self) -> usize {
        self.end() - self.start
    }

    pub fn push(&mut self, subjects: Box<[Subject]>) {
        if !subjects.is_empty() {
            let end = self.end() + subjects.len();
            self.last = Some(Arc::new(Entry {
                subjects,
                end,
                previous: self.last.take(),
            }));
        }
    }

    /// The subjects from a position on, the newest first.
    pub fn since(&self, position: usize) -> impl Iterator<Item = &Subject> {
        let entries = std::iter::successors(self.last.as_deref(), |it| it.previous.as_deref());
        entries
            .flat_map(|it| it.subjects.iter().rev())
            .take(self.end() - position)
    }

    /// The log without what precedes a position.
    pub fn tail(&self, start: usize) -> Self {
        let mut subjects = Box::from_iter(self.since(start).cloned());
        subjects.reverse();
        let mut tail = Self { start, last: None };
        tail.push(subjects);
        tail
    }
}
