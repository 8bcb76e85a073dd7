//! Decides which calls the slow-query log reports.

use std::time::Duration;

use parking_lot::Mutex;

/// Lines per second. An overloaded node, on which every call is slow, must not flood its log.
const SLOW_LINES_MAX: u32 = 10;
const WINDOW: Duration = Duration::from_secs(1);

pub struct SlowLog {
    pub threshold: Duration,
    window: Mutex<Window>,
}

#[derive(Default)]
struct Window {
    ends: Duration,
    lines: u32,
    skipped: u64,
}

impl SlowLog {
    pub fn new(threshold: Duration) -> Self {
        Self {
            threshold,
            window: Mutex::default(),
        }
    }

    /// Asks for a line. If it may be written, returns how many were refused since the last one.
    pub fn admit(&self, now: Duration) -> Option<u64> {
        let mut window = self.window.lock();
        if now >= window.ends {
            window.ends = now + WINDOW;
            window.lines = 0;
        }
        if window.lines == SLOW_LINES_MAX {
            window.skipped += 1;
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.skipped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_beyond_the_rate_are_counted_in_the_next_line() {
        let log = SlowLog::new(WINDOW);
        let lines = (0..25).filter_map(|millis| log.admit(Duration::from_millis(millis)));
        assert_eq!(lines.collect::<Vec<_>>(), [0; 10]);
        assert_eq!(log.admit(WINDOW), Some(15));
        assert_eq!(log.admit(WINDOW), Some(0));
    }
}
