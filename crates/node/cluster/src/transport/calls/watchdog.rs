//! Finds out that nobody answers on a connection in frames any more. No I/O, no clock.

use std::time::Duration;

pub(super) const TICK: Duration = Duration::from_secs(2);
/// Ticks without a byte after which an idle connection is probed.
const IDLE_TICKS: u32 = 15;
/// Ticks without a byte after a ping, after which the connection is given up.
const ANSWER_TICKS: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Wait,
    Ping,
    Close,
}

#[derive(Default)]
pub(super) struct Watchdog {
    silent_ticks: u32,
    /// The value of `silent_ticks` at the unanswered ping.
    pinged_at: Option<u32>,
}

impl Watchdog {
    /// `heard`: bytes arrived since the last tick. `is_awaited`: a call was made since then, or still waits.
    pub fn tick(&mut self, heard: bool, is_awaited: bool) -> Action {
        if heard {
            *self = Self::default();
            return Action::Wait;
        }
        self.silent_ticks += 1;
        match self.pinged_at {
            Some(at) if self.silent_ticks >= at + ANSWER_TICKS => Action::Close,
            None if is_awaited || self.silent_ticks >= IDLE_TICKS => {
                self.pinged_at = Some(self.silent_ticks);
                Action::Ping
            }
            _ => Action::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Action::{Close, Ping, Wait};
    use super::*;

    #[test]
    fn only_an_unanswered_ping_closes_a_connection() {
        let mut watchdog = Watchdog::default();
        let slow_call = [false, true, false, false, true].map(|heard| watchdog.tick(heard, true));
        assert_eq!(slow_call, [Ping, Wait, Ping, Wait, Wait]);
        assert!((1..IDLE_TICKS).all(|_| watchdog.tick(false, false) == Wait));
        assert_eq!(
            [(); 3].map(|()| watchdog.tick(false, false)),
            [Ping, Wait, Close]
        );
    }
}
