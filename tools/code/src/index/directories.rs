//! The events of a set of directories. Each is watched by itself, so ignored ones cost nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use notify::event::ModifyKind;
use notify::{Event, EventKind, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher as _};

use super::IndexError;

/// Something has happened to these paths.
pub struct FileEvent {
    pub paths: Vec<PathBuf>,
    /// They were created, removed or renamed, and may be directories.
    pub is_entry: bool,
}

/// Watches directories, for `code index --watch` and `add --watch`.
pub struct Directories {
    notifier: RecommendedWatcher,
    watched: BTreeSet<PathBuf>,
}

impl Directories {
    /// The handler runs on another thread, and gets `None` if events were lost.
    ///
    /// # Errors
    /// When the system refuses another watcher.
    pub fn new(
        mut handler: impl FnMut(Option<FileEvent>) + Send + 'static,
    ) -> Result<Self, IndexError> {
        let receive = move |event: notify::Result<Event>| {
            let event = event.ok().filter(|event| !event.need_rescan());
            handler(event.map(|event| FileEvent {
                is_entry: !matches!(
                    event.kind,
                    EventKind::Access(_) | EventKind::Modify(ModifyKind::Data(_))
                ),
                paths: event.paths,
            }));
        };
        let config = notify::Config::default()
            .with_follow_symlinks(false)
            .with_event_kinds(EventKindMask::CORE);
        Ok(Self {
            notifier: RecommendedWatcher::new(receive, config).map_err(|it| watch_error(&it))?,
            watched: BTreeSet::new(),
        })
    }

    /// Watches these directories and no others. Returns whether any is new.
    ///
    /// # Errors
    /// When the system refuses another watch.
    pub fn watch(&mut self, wanted: &BTreeSet<PathBuf>) -> Result<bool, IndexError> {
        for directory in &self.watched - wanted {
            self.unwatch(&directory);
        }
        let count = self.watched.len();
        for directory in wanted - &self.watched {
            match self.notifier.watch(&directory, RecursiveMode::NonRecursive) {
                Ok(()) => drop(self.watched.insert(directory)),
                // The next walk reports it as unreadable, or does not find it.
                Err(_) if directory.read_dir().is_err() => {}
                Err(error) => return Err(watch_error(&error)),
            }
        }
        Ok(self.watched.len() > count)
    }

    /// Stops watching the directories at and below `entries`, which may have been replaced. Returns
    /// whether any of `entries` is or was a directory.
    pub fn forget(&mut self, entries: &BTreeSet<PathBuf>) -> bool {
        let mut has_directories = false;
        for entry in entries {
            let below = self
                .watched
                .range(entry.clone()..)
                .take_while(|it| it.starts_with(entry));
            let below = Vec::from_iter(below.cloned());
            has_directories |= !below.is_empty() || entry.is_dir();
            below.iter().for_each(|directory| self.unwatch(directory));
        }
        has_directories
    }

    /// After events were lost, any directory may have been replaced.
    pub fn forget_all(&mut self) {
        self.forget(&self.watched.clone());
    }

    fn unwatch(&mut self, directory: &Path) {
        self.watched.remove(directory);
        // The watch of a deleted directory has ended by itself.
        drop(self.notifier.unwatch(directory));
    }
}

fn watch_error(error: &notify::Error) -> IndexError {
    IndexError::Watch(error.to_string())
}
