//! The operation that gives a restored hub what it has lost of an association.
//!
//! The lost states of an association form one line, and each device holds one of them. The operation
//! replaces the hub's share of that line, and leaves what the hub has got since. All devices send it in
//! one stream, under the tick of their state, so only the newest state counts, and only once.

use super::edge::{Origin, PARTS_MAX};
use super::{Addition, EdgeOp, OpId, Seen, SharedEdge, Stream, TICK_MAX, Tick};
use crate::edges::EvidenceSums;
use crate::history::OwnEvidence;
use crate::model::{EdgeKey, Values};

type Part = (Origin, EvidenceSums);

/// What a device knows beside its state of an association.
#[derive(Clone, Copy, Debug, Default)]
pub struct Resending {
    /// The hub has kept its history up to this tick.
    pub horizon: Tick,
    /// A pending removal has taken from the state, which makes it newer than others of its tick.
    pub has_removal: bool,
    pub has_filter: bool,
    /// The device gives up its state, and takes the hub's.
    pub yields: bool,
}

impl Stream {
    fn of_edge(purpose: &str, key: &EdgeKey) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key(purpose);
        hasher.update(&key.from.0).update(&key.to.0);
        hasher.update(key.relation.as_str().as_bytes());
        let mut stream = [0; 16];
        hasher.finalize_xof().fill(&mut stream);
        Self(stream)
    }
}

impl Seen {
    fn take(&mut self, origin: &Origin) {
        match origin.op {
            None => self.pulled = self.pulled.max(origin.tick),
            Some(OpId { stream, tick }) => {
                let own = self.own.entry(stream).or_insert((tick, tick));
                *own = (own.0.min(tick), own.1.max(tick));
            }
        }
    }
}

fn total<'a>(parts: impl Iterator<Item = &'a Part>) -> Option<EvidenceSums> {
    let sums = parts.map(|(_, sums)| Some(*sums));
    sums.fold(None, OwnEvidence::sum)
}

impl SharedEdge {
    /// `None` if the hub has lost nothing of this state.
    #[must_use]
    pub fn resend(&self, hub: &Self, how: Resending) -> Option<EdgeOp> {
        let is_same = self == hub || self.tick == hub.tick && self.tick > Self::INITIAL_TICK;
        if self.tick <= how.horizon || is_same {
            return None;
        }
        let tick = (2 * self.tick + u64::from(how.has_removal)).min(TICK_MAX);
        let op = |purpose| EdgeOp {
            key: self.key.clone(),
            slot: self.slot,
            id: OpId {
                stream: Stream::of_edge(purpose, &self.key),
                tick,
            },
            removal: None,
            addition: None,
            base: None,
        };
        let mut replacing = op("engram resent state");
        let is_usable = !self.is_outside && !how.yields && !self.is_mixed_into(hub);
        if is_usable && let Some((removal, addition)) = self.difference(hub, replacing.id, how) {
            (replacing.removal, replacing.addition) = (Some(removal), addition);
            return Some(replacing);
        }
        // A device takes only states that are newer than its own.
        (hub.tick < self.tick).then(|| op("engram renewed tick"))
    }

    /// Whether the hub's first part may sum up evidence of this state and later evidence.
    fn is_mixed_into(&self, hub: &Self) -> bool {
        let Some(first @ (origin, sums)) = hub.parts.first() else {
            return false;
        };
        match origin.tick == Self::INITIAL_TICK {
            true => {
                let has_more = self.evidence().is_some_and(|it| it.without(sums).is_some());
                sums.newest.0 > self.tick && !self.parts.contains(first) && !has_more
            }
            false => hub.parts.len() == PARTS_MAX && origin.op.is_none() && origin.tick > self.tick,
        }
    }

    fn difference(&self, hub: &Self, id: OpId, how: Resending) -> Option<(Seen, Option<Addition>)> {
        let mut seen = Seen::default();
        seen.own.insert(id.stream, (0, id.tick));
        // The author of a lost operation may still have it pending, so it is marked as applied. That marks
        // the earlier ones of its stream too, which a device with a filter may not have.
        for (origin, _) in &self.parts {
            let is_lost = origin.tick > how.horizon && !hub.parts.iter().any(|it| it.0 == *origin);
            let is_repeated = hub.parts.iter().any(|it| it.0.op == origin.op);
            if origin.op.is_some() && is_lost && (is_repeated || !how.has_filter) {
                seen.take(origin);
            }
        }
        let is_old = |part: &&Part| part.0.tick <= self.tick && !seen.covers(&part.0);
        let old = Vec::from_iter(hub.parts.iter().filter(is_old).copied());
        let (cut, oldest) = self.compare_oldest(&old, how.horizon, &mut seen);
        let properties = hub.properties.iter();
        let properties = properties.filter(|(key, (origin, _))| {
            origin.tick <= self.tick && !self.properties.contains_key(*key)
        });
        let removed = (old.iter()).filter(|part| part.0.tick > cut && !self.parts.contains(part));
        for origin in removed.map(|it| &it.0).chain(properties.map(|it| &it.1.0)) {
            seen.take(origin);
        }

        // What the hub had by its horizon and lacks now, it has removed.
        let is_missing = |part: &&Part| match hub.parts.contains(part) {
            true => seen.covers(&part.0),
            false => part.0.tick > how.horizon,
        };
        let later = self.parts.iter().filter(|part| part.0.tick > cut);
        let oldest = match seen.pulled > 0 && old.iter().any(|part| part.0.tick <= cut) {
            true => total(self.parts.iter().filter(|part| part.0.tick <= cut)),
            false => oldest,
        };
        let evidence = OwnEvidence::sum(oldest, total(later.filter(is_missing)));
        let properties = self.missing_properties(hub, &seen, how.horizon);
        let adds = evidence.is_some() || !properties.is_empty();
        let addition = self
            .ends
            .clone()
            .filter(|_| adds)
            .map(|(from, to)| Addition {
                from,
                to,
                evidence,
                properties,
                is_initial: true,
            });
        let mut held =
            (hub.parts.iter().map(|it| &it.0)).chain(hub.properties.values().map(|it| &it.0));
        // An empty state is sent even so: it keeps another device from sending an older one.
        let is_needed = addition.is_some() || self.parts.is_empty();
        (is_needed || held.any(|origin| seen.covers(origin))).then_some((seen, addition))
    }

    /// A first part without an operation may be the sum of several, so both sides are compared by their
    /// sums up to it. Returns its tick, and the evidence up to there that the hub lacks.
    fn compare_oldest(
        &self,
        old: &[Part],
        horizon: Tick,
        seen: &mut Seen,
    ) -> (Tick, Option<EvidenceSums>) {
        let firsts = self.parts.first().into_iter().chain(old.first());
        let summed = firsts.filter(|part| part.0.op.is_none());
        let cut = summed.map(|part| part.0.tick).max().unwrap_or(0);
        let [ours, theirs] = [&self.parts[..], old]
            .map(|parts| total(parts.iter().filter(|part| part.0.tick <= cut)));
        let rest = match theirs {
            _ if ours == theirs => return (cut, None),
            None => ours,
            Some(theirs) => ours.and_then(|ours| ours.without(&theirs)),
        };
        if rest.is_none() {
            seen.pulled = cut;
        }
        (cut, rest.filter(|_| cut > horizon))
    }

    fn missing_properties(&self, hub: &Self, seen: &Seen, horizon: Tick) -> Values {
        let properties = self.properties.iter();
        let missing = properties.filter(|(key, (origin, _))| match hub.properties.get(*key) {
            Some((theirs, _)) => {
                seen.covers(theirs) || theirs != origin && theirs.tick <= self.tick
            }
            None => origin.tick > horizon,
        });
        missing
            .map(|(key, (_, value))| (key.clone(), value.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{HashSlot, Hlc, MemoryId, Relation};

    /// The hub is copied at this tick, and the copy is put back at `RESTORED`.
    const COPIED: Tick = 100;
    const RESTORED: Tick = 1_000;

    fn name() -> MemoryId {
        MemoryId::new("a").expect("an id")
    }

    fn observe(edge: &mut SharedEdge, ticks: std::ops::Range<Tick>) {
        for tick in ticks {
            let evidence = EvidenceSums {
                sum_wc: tick.into(),
                sum_c: 1 << 32,
                count: 1,
                newest: Hlc(tick),
            };
            let addition = Addition {
                from: None,
                to: name(),
                evidence: Some(evidence),
                properties: Values::new(),
                is_initial: false,
            };
            // Every other observation comes from a device.
            let stream = Stream([1; 16]);
            let op = (tick % 2 == 1).then_some(OpId { stream, tick });
            edge.change(None, Some(&addition), (tick, op));
        }
    }

    fn remove(edge: &mut SharedEdge, tick: Tick) {
        let all = Seen {
            pulled: tick,
            ..Seen::default()
        };
        edge.change(Some(&all), None, (tick, None));
    }

    /// The hub after each of the states has been sent, with the watermark that a hub keeps.
    fn healed(mut hub: SharedEdge, states: [&SharedEdge; 2]) -> Option<EvidenceSums> {
        let (mut watermarks, horizon) = (std::collections::BTreeMap::new(), COPIED);
        for (tick, state) in (2 * RESTORED..).zip(states) {
            let how = Resending {
                horizon,
                ..Resending::default()
            };
            if let Some(op) = state.resend(&hub, how) {
                op.check().expect("is valid");
                let applied = watermarks.entry(op.id.stream).or_insert(0);
                if *applied < op.id.tick {
                    *applied = op.id.tick;
                    hub.apply(&op, tick);
                }
            }
        }
        hub.evidence()
    }

    #[test]
    fn two_devices_restore_the_newest_state_once_in_either_order() {
        let key = EdgeKey::of(&name(), &name(), &Relation::new("r").expect("a relation"));
        let counts = [0, 1, 2, 40];
        let cases = counts.iter().flat_map(|a| counts.map(|b| (*a, b)));
        for ((kept, lost), removal) in cases.flat_map(|it| [0, 1, 2].map(|at| (it, at))) {
            let mut hub = SharedEdge::new(key.clone(), HashSlot(0));
            observe(&mut hub, 10..10 + kept);
            let mut older = hub.clone();
            if removal == 1 {
                remove(&mut older, 150);
            }
            observe(&mut older, 200..200 + lost);
            let mut newer = older.clone();
            if removal == 2 {
                remove(&mut newer, 250);
            }
            observe(&mut newer, 300..300 + lost);
            let mut expected = newer.clone();
            for edge in [&mut hub, &mut expected] {
                observe(edge, RESTORED..RESTORED + u64::from(kept < 40));
            }
            for states in [[&older, &newer], [&newer, &older]] {
                let found = healed(hub.clone(), states);
                assert_eq!(found, expected.evidence(), "{kept} {lost} {removal}");
            }
        }
    }
}
