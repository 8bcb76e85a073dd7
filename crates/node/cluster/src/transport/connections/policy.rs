//! Decides when a connection expires, and which one makes room for a new one. No I/O, no clock.

use std::time::Duration;

use crate::seams::descriptors::closing_max;

/// A connection is evicted only after this long without activity.
const EVICTABLE_AFTER: Duration = Duration::from_millis(500);
/// The same while unused connections flood the port. Clients queue behind those in the listen backlog, so
/// these times decide how long a client waits.
const FLOOD_SILENT_AFTER: Duration = Duration::from_millis(20);
const FLOOD_HANDSHAKING_AFTER: Duration = Duration::from_millis(250);
/// Time that a closing connection has to react to GOAWAY when its descriptor is needed.
const CUT_AFTER: Duration = Duration::from_millis(50);

/// How far a connection has come. Earlier stages are evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// No byte has arrived.
    Silent,
    /// Bytes have arrived, but no request.
    Handshaking,
    Used,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Open,
    /// Asked to close at this time. Calls under way go on.
    Closing(Duration),
    /// Its reads fail, so its descriptor is about to be released.
    Cut,
}

/// What is known about one connection. Times are monotonic.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub stage: Stage,
    pub phase: Phase,
    /// Open streams. They keep the connection from expiring.
    pub streams: usize,
    /// Calls under way. They also keep it from being evicted.
    pub calls: usize,
    /// The last activity; before the first request, the time of the accept.
    pub since: Duration,
}

/// The next step towards admitting a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Admit,
    /// Ask the connection at this position to close.
    Evict(usize),
    Cut(usize),
    Wait,
}

pub fn admission(connections: &[Usage], max: usize, now: Duration) -> Step {
    let open = connections.iter().filter(|it| it.phase == Phase::Open);
    if open.count() >= max {
        return victim(connections, max, now).map_or(Step::Wait, Step::Evict);
    }
    if connections.len() < max + closing_max(max) {
        return Step::Admit;
    }
    if connections.iter().any(|it| it.phase == Phase::Cut) {
        return Step::Wait;
    }
    let overdue = connections.iter().enumerate().filter_map(|(at, usage)| {
        let Phase::Closing(asked) = usage.phase else {
            return None;
        };
        let since = asked.max(usage.since);
        let is_overdue = usage.calls == 0 && now.saturating_sub(since) >= CUT_AFTER;
        is_overdue.then_some((usage.stage, since, at))
    });
    overdue.min().map_or(Step::Wait, |(.., at)| Step::Cut(at))
}

/// The open connection whose loss costs least: unused before used, without streams before with, oldest first.
fn victim(connections: &[Usage], max: usize, now: Duration) -> Option<usize> {
    let is_unused = |it: &&Usage| it.phase == Phase::Open && it.stage != Stage::Used;
    let is_flood = connections.iter().filter(is_unused).count() > (max / 4).max(1);
    let candidates = connections.iter().enumerate().filter(|(_, usage)| {
        let patience = match (is_flood, usage.stage) {
            (true, Stage::Silent) => FLOOD_SILENT_AFTER,
            (true, Stage::Handshaking) => FLOOD_HANDSHAKING_AFTER,
            (true, Stage::Used) => return false,
            (false, _) => EVICTABLE_AFTER,
        };
        usage.phase == Phase::Open
            && usage.calls == 0
            && now.saturating_sub(usage.since) >= patience
    });
    let cheapest = candidates.min_by_key(|(_, it)| (it.stage, it.streams > 0, it.since));
    cheapest.map(|(at, _)| at)
}

/// How long a connection certainly has left; zero when it has expired.
pub fn time_left(usage: &Usage, handshake: Duration, idle: Duration, now: Duration) -> Duration {
    let quiet = now.saturating_sub(usage.since);
    match usage.stage {
        // A request may come at any moment and start the idle timeout.
        Stage::Silent | Stage::Handshaking => handshake.saturating_sub(quiet).min(idle),
        Stage::Used if usage.streams > 0 => idle,
        Stage::Used => idle.saturating_sub(quiet),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    fn quiet(stage: Stage, millis: u64) -> Usage {
        Usage {
            stage,
            phase: Phase::Open,
            streams: 0,
            calls: 0,
            since: NOW - Duration::from_millis(millis),
        }
    }

    #[test]
    fn the_cheapest_connection_is_evicted_and_a_busy_one_never() {
        let streaming = Usage {
            streams: 1,
            ..quiet(Stage::Used, 9_000)
        };
        let busy = Usage {
            calls: 1,
            ..streaming
        };
        let mut all = vec![
            busy,
            quiet(Stage::Used, 10),
            streaming,
            quiet(Stage::Used, 1_000),
            quiet(Stage::Used, 2_000),
            quiet(Stage::Silent, 600),
        ];
        assert_eq!(admission(&all, all.len() + 1, NOW), Step::Admit);
        while all.len() > 2 {
            assert_eq!(admission(&all, all.len(), NOW), Step::Evict(all.len() - 1));
            all.pop();
        }
        assert_eq!(admission(&all, 2, NOW), Step::Wait);
    }

    #[test]
    fn a_flood_evicts_its_own_connections_but_a_newcomer_is_spared() {
        let idle = quiet(Stage::Used, 9_000);
        let newcomer = quiet(Stage::Silent, 30);
        assert_eq!(admission(&[newcomer, idle], 2, NOW), Step::Evict(1));
        let flood = [quiet(Stage::Silent, 1), newcomer, idle];
        assert_eq!(admission(&flood, 3, NOW), Step::Evict(1));
    }

    #[test]
    fn a_closing_connection_is_cut_only_when_its_descriptor_is_needed() {
        let closing = |calls| Usage {
            phase: Phase::Closing(NOW - CUT_AFTER),
            calls,
            ..quiet(Stage::Used, 9_000)
        };
        assert_eq!(admission(&[closing(0)], 1, NOW), Step::Admit);
        assert_eq!(admission(&[closing(1), closing(0)], 1, NOW), Step::Cut(1));
        assert_eq!(admission(&[closing(1), closing(1)], 1, NOW), Step::Wait);
    }
}
