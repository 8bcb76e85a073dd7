//! An association between devices: they push operations, and pull the state that these lead to.
//!
//! The state lists its evidence in parts, so that a removal takes exactly what its device had seen,
//! whatever the hub has folded meanwhile.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::memory::ITEM_BYTES;
use super::{EdgeBase, InvalidChange, TICK_MAX, Tick, invalid, require};
use crate::edges::{EvidenceSums, check_properties};
use crate::history::{EdgeImage, OwnEvidence};
use crate::limits::HASH_SLOTS;
use crate::model::{
    ClientId, EdgeKey, HashSlot, MemoryId, PartitionId, Relation, Value, Values, values_bytes,
};
use crate::planted;

/// Parts of one association. Beyond it the oldest two become one, which only a removal that has
/// seen both removes.
pub(super) const PARTS_MAX: usize = 32;
/// Streams whose operations one removal names.
const STREAMS_MAX: usize = 1_024;
/// Observations in one operation. Their sums cannot overflow in any number of pushes that a hub will see.
const COUNT_MAX: u64 = 1 << 32;

/// The operations of one client in one partition of a device. A copy of the device's directory has
/// the same streams for the operations that it shares, and other clients from then on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
#[non_exhaustive]
pub struct Stream(pub [u8; 16]);

impl Stream {
    /// Of the operations that a device does not push until a memory's existence is decided.
    pub const DEFERRED: Self = Self([0; 16]);
    /// The same if that memory is the association's target.
    pub const INCOMING: Self = Self([0xfd; 16]);
    /// Its watermark is the time at which the backup began from which a hub was restored.
    pub const BACKUP: Self = Self([0xff; 16]);
    /// In a removal, it marks the operation as one that only removes properties.
    const PROPERTIES: Self = Self([0xfe; 16]);

    pub fn of(lineage: u64, partition: PartitionId, client: ClientId) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&lineage.to_le_bytes());
        hasher.update(&partition.0.to_le_bytes()).update(&client.0);
        let mut stream = [0; 16];
        hasher.finalize_xof().fill(&mut stream);
        Self(stream)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpId {
    pub stream: Stream,
    /// Of the device's partition.
    pub tick: Tick,
}

/// What a device had of an association when it removed it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// The hub's tick of the state that it had pulled.
    pub pulled: Tick,
    /// The first and the last of its own unacknowledged operations in each stream.
    pub own: BTreeMap<Stream, (Tick, Tick)>,
}

impl Seen {
    /// Takes in an earlier operation of the device on the same association.
    pub fn include(&mut self, op: &EdgeOp) {
        self.pulled = (op.removal.iter()).fold(self.pulled, |pulled, seen| pulled.max(seen.pulled));
        let earlier = op.removal.iter().flat_map(|seen| &seen.own);
        let earlier = earlier.filter(|(stream, _)| **stream != Stream::PROPERTIES);
        for (stream, (first, last)) in earlier.chain([(&op.id.stream, &(op.id.tick, op.id.tick))]) {
            let own = self.own.entry(*stream).or_insert((*first, *last));
            *own = (own.0.min(*first), own.1.max(*last));
        }
        self.keep_newest(STREAMS_MAX);
    }

    /// Makes its operation remove only the properties that its addition lacks. The addition must hold the whole
    /// association: a hub before 0.3 does not know the mark, and replaces what the device has seen with it.
    pub fn limit_to_properties(&mut self) {
        self.keep_newest(STREAMS_MAX - 1);
        self.own.insert(Stream::PROPERTIES, (0, 0));
    }

    fn keep_newest(&mut self, streams: usize) {
        while self.own.len() > streams {
            let oldest = self.own.values().min().copied();
            self.own.retain(|_, ticks| Some(*ticks) != oldest);
        }
    }

    pub(super) fn covers(&self, origin: &Origin) -> bool {
        let is_own = |id: OpId| {
            let ticks = self.own.get(&id.stream);
            ticks.is_some_and(|(first, last)| (*first..=*last).contains(&id.tick))
        };
        origin.tick <= self.pulled
            || origin.op.is_some_and(is_own)
            || planted!("sync-removal-takes-unseen-evidence")
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Addition {
    pub from: Option<MemoryId>,
    pub to: MemoryId,
    pub evidence: Option<EvidenceSums>,
    pub properties: Values,
    /// The device had it before it registered. If the hub has the very same evidence, one is a copy
    /// of the other.
    pub is_initial: bool,
}

/// One change of an association: a removal, an addition, or both in this order.
#[derive(Clone, Debug, PartialEq)]
pub struct EdgeOp {
    pub key: EdgeKey,
    /// Of the source.
    pub slot: HashSlot,
    pub id: OpId,
    pub removal: Option<Seen>,
    pub addition: Option<Addition>,
    /// Without one, the operation conflicts with nothing.
    pub base: Option<EdgeBase>,
}

/// An operation's removal and base. The first two variants have the bytes of the `Option` that releases before 0.5 wrote.
#[derive(Serialize, Deserialize)]
enum Premises<S, B> {
    None,
    Removal(S),
    Based(Option<S>, B),
}

impl Serialize for EdgeOp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let premises = match (self.removal.as_ref(), self.base.as_ref()) {
            (None, None) => Premises::None,
            (Some(seen), None) => Premises::Removal(seen),
            (removal, Some(base)) => Premises::Based(removal, base),
        };
        (&self.key, self.slot, self.id, premises, &self.addition).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for EdgeOp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (key, slot, id, premises, addition) = Deserialize::deserialize(deserializer)?;
        let (removal, base) = match premises {
            Premises::None => (None, None),
            Premises::Removal(seen) => (Some(seen), None),
            Premises::Based(removal, base) => (removal, Some(base)),
        };
        Ok(Self {
            key,
            slot,
            id,
            removal,
            addition,
            base,
        })
    }
}

impl Addition {
    /// What turns `before` into `after`, and whether all of `before` has to be removed first.
    pub fn between(
        (before, after): (Option<&EdgeImage>, Option<&EdgeImage>),
        has_lost_evidence: bool,
        from: Option<MemoryId>,
    ) -> (bool, Option<Self>) {
        let mut own = OwnEvidence::default();
        let mut keys = before.iter().flat_map(|it| it.properties.keys());
        let has_lost_keys = keys.any(|key| after.is_none_or(|it| !it.properties.contains_key(key)));
        let evidence = |image: Option<&EdgeImage>| image.map(|it| it.evidence);
        let is_reset = before.is_some() && (has_lost_evidence || has_lost_keys);
        own.note(evidence(before), evidence(after), is_reset);
        let addition = after.map(|after| {
            let mut properties = after.properties.clone();
            if let Some(before) = before.filter(|_| !own.is_reset) {
                properties.retain(|key, value| before.properties.get(key) != Some(value));
            }
            Self {
                from,
                to: after.to.clone(),
                evidence: own.added,
                properties,
                is_initial: false,
            }
        });
        let adds = |it: &Self| it.evidence.is_some() || !it.properties.is_empty();
        (own.is_reset, addition.filter(adds))
    }
}

impl EdgeOp {
    /// Its removal, unless that is [limited to properties](Seen::limit_to_properties).
    #[must_use]
    pub fn evidence_removal(&self) -> Option<&Seen> {
        let is_whole = |seen: &&Seen| !seen.own.contains_key(&Stream::PROPERTIES);
        self.removal.as_ref().filter(is_whole)
    }

    /// # Errors
    /// When no device could have made it.
    pub fn check(&self) -> Result<(), InvalidChange> {
        let own = self
            .removal
            .iter()
            .flat_map(|seen| seen.own.values())
            .map(|(_, last)| last);
        let fits = own.clone().count() <= STREAMS_MAX;
        let fits = fits && own.chain([&self.id.tick]).all(|tick| *tick <= TICK_MAX);
        require(fits, "an operation's ticks are out of range")?;
        let added = self.addition.as_ref();
        let count = added
            .and_then(|it| it.evidence)
            .map_or(0, |sums| sums.count);
        require(count <= COUNT_MAX, "an operation has too many observations")?;
        let ends = added.map(|it| (it.from.as_ref(), &it.to));
        check_edge((&self.key, self.slot), ends)?;
        added.map_or(Ok(()), |it| {
            check_contents(it.evidence.iter(), &it.properties)
        })
    }

    /// About the size of its encoding.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let removal = self.removal.as_ref().map_or(0, |seen| seen.own.len() * 40);
        let addition = |it: &Addition| ids_bytes(&it.from, &it.to) + values_bytes(&it.properties);
        let base = self.base.as_ref().map_or(0, EdgeBase::bytes);
        ITEM_BYTES + removal + base + self.addition.as_ref().map_or(0, addition)
    }
}

fn ids_bytes(from: &Option<MemoryId>, to: &MemoryId) -> usize {
    from.iter().chain([to]).map(|id| id.as_str().len()).sum()
}

fn check_edge(
    (key, slot): (&EdgeKey, HashSlot),
    ends: Option<(Option<&MemoryId>, &MemoryId)>,
) -> Result<(), InvalidChange> {
    require(
        Relation::is_name(key.relation.as_str()),
        "a relation is empty or too long",
    )?;
    require(slot.0 < HASH_SLOTS, "a hash slot is out of range")?;
    let is_source = |id: &MemoryId| id.hash() == key.from && id.hash_slot() == slot;
    let is_named = ends.is_none_or(|(from, to)| from.is_none_or(is_source) && to.hash() == key.to);
    require(is_named, "an association is sent under another's key")
}

fn check_contents<'a>(
    mut evidence: impl Iterator<Item = &'a EvidenceSums>,
    properties: &Values,
) -> Result<(), InvalidChange> {
    let is_possible = evidence.all(EvidenceSums::is_possible);
    require(
        is_possible,
        "the evidence of an association is out of range",
    )?;
    (properties.iter()).try_for_each(|(key, value)| value.check(key).map_err(invalid))?;
    check_properties(properties).map_err(invalid)
}

/// When the hub got a part or a property, and by which operation of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    pub tick: Tick,
    pub op: Option<OpId>,
}

/// An association as the hub has it. One without evidence holds no id and no property.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SharedEdge {
    pub key: EdgeKey,
    /// Of the source.
    pub slot: HashSlot,
    /// Of its last change; 0 if the hub never had it.
    pub tick: Tick,
    /// Its source does not pass the device's filter.
    pub is_outside: bool,
    pub(super) ends: Option<(Option<MemoryId>, MemoryId)>,
    pub(super) parts: Vec<(Origin, EvidenceSums)>,
    pub(super) properties: BTreeMap<String, (Origin, Value)>,
}

impl SharedEdge {
    /// The tick of an association that the hub has not changed since its first device registered.
    pub(super) const INITIAL_TICK: Tick = 1;

    pub fn new(key: EdgeKey, slot: HashSlot) -> Self {
        Self {
            key,
            slot,
            tick: 0,
            is_outside: false,
            ends: None,
            parts: Vec::new(),
            properties: BTreeMap::new(),
        }
    }

    pub fn initial(
        (key, slot): (EdgeKey, HashSlot),
        from: Option<MemoryId>,
        image: Option<&EdgeImage>,
    ) -> Self {
        let mut edge = Self::new(key, slot);
        if let (_, Some(addition)) = Addition::between((None, image), false, from) {
            edge.change(None, Some(&addition), (Self::INITIAL_TICK, None));
        }
        edge
    }

    /// Applies a device's operation. On the device, it is a replay over the pulled state.
    pub fn apply(&mut self, op: &EdgeOp, tick: Tick) {
        match (&op.removal, &op.addition) {
            (Some(seen), Some(kept)) if op.evidence_removal().is_none() => {
                self.remove_properties(seen, &kept.properties, tick);
            }
            _ => self.apply_whole(op, tick),
        }
    }

    /// Removes the properties that were seen and are not `kept`. The evidence stays.
    pub fn remove_properties(&mut self, seen: &Seen, kept: &Values, tick: Tick) {
        self.tick = tick;
        self.properties
            .retain(|key, (origin, _)| kept.contains_key(key) || !seen.covers(origin));
    }

    /// As releases before 0.3 apply any operation.
    pub fn apply_whole(&mut self, op: &EdgeOp, tick: Tick) {
        let is_included = self
            .parts
            .iter()
            .any(|(origin, _)| origin.op == Some(op.id));
        let addition = op.addition.as_ref().filter(|_| !is_included);
        self.change(op.removal.as_ref(), addition, (tick, Some(op.id)));
    }

    pub fn change(
        &mut self,
        removal: Option<&Seen>,
        addition: Option<&Addition>,
        (tick, op): (Tick, Option<OpId>),
    ) {
        self.tick = tick;
        if let Some(seen) = removal {
            self.parts.retain(|(origin, _)| !seen.covers(origin));
            self.properties
                .retain(|_, (origin, _)| !seen.covers(origin));
        }
        if let Some(addition) = addition {
            self.add(addition, Origin { tick, op });
        }
        if self.parts.is_empty() {
            self.clear();
        }
    }

    fn add(&mut self, addition: &Addition, origin: Origin) {
        let has = |sums: &EvidenceSums| {
            self.evidence() == Some(*sums) || self.parts.iter().any(|(_, part)| part == sums)
        };
        let is_copy = |sums: &EvidenceSums| addition.is_initial && has(sums);
        let evidence = addition.evidence.filter(|sums| !is_copy(sums));
        self.parts.extend(evidence.map(|sums| (origin, sums)));
        if self.parts.len() > PARTS_MAX {
            let (_, oldest) = self.parts.remove(0);
            let (origin, sums) = &mut self.parts[0];
            origin.op = None;
            *sums = OwnEvidence::sum(Some(oldest), Some(*sums)).unwrap_or(oldest);
        }
        let known = self.ends.take().and_then(|(from, _)| from);
        self.ends = Some((addition.from.clone().or(known), addition.to.clone()));
        let marked = |(key, value): (&String, &Value)| (key.clone(), (origin, value.clone()));
        self.properties
            .extend(addition.properties.iter().map(marked));
        // The later write wins the room, as it wins a key.
        if !addition.properties.is_empty() && check_properties(&self.values()).is_err() {
            self.properties
                .retain(|key, _| addition.properties.contains_key(key));
        }
    }

    /// Additions that give its evidence back part by part, and that a hub with those parts ignores. Each comes with
    /// the tick of its part.
    pub fn copies(&self) -> Vec<(Tick, Addition)> {
        let Some((from, to)) = &self.ends else {
            return Vec::new();
        };
        let copy = |(origin, sums): &(Origin, EvidenceSums)| {
            let addition = Addition {
                from: from.clone(),
                to: to.clone(),
                evidence: Some(*sums),
                properties: Values::new(),
                is_initial: true,
            };
            (origin.tick, addition)
        };
        self.parts.iter().map(copy).collect()
    }

    /// Whether it has the operation's evidence, also as a copy that another operation has added.
    pub fn has_evidence_of(&self, op: &EdgeOp) -> bool {
        let evidence = op.addition.as_ref().and_then(|it| it.evidence);
        self.parts
            .iter()
            .any(|(origin, sums)| origin.tick < Tick::MAX && Some(*sums) == evidence)
    }

    /// Removes all but its name and its tick.
    pub fn clear(&mut self) {
        (self.ends, self.parts, self.properties) = Default::default();
    }

    pub(super) fn evidence(&self) -> Option<EvidenceSums> {
        let parts = self.parts.iter().map(|(_, sums)| Some(*sums));
        parts.fold(None, OwnEvidence::sum)
    }

    pub(super) fn values(&self) -> Values {
        let values = self.properties.iter();
        values
            .map(|(key, (_, value))| (key.clone(), value.clone()))
            .collect()
    }

    pub fn source(&self) -> Option<&MemoryId> {
        self.ends.as_ref()?.0.as_ref()
    }

    pub fn image(&self) -> Option<EdgeImage> {
        Some(EdgeImage {
            to: self.ends.as_ref()?.1.clone(),
            evidence: self.evidence()?,
            properties: self.values(),
        })
    }

    /// # Errors
    /// When no hub could have it.
    pub fn check(&self) -> Result<(), InvalidChange> {
        let fits = self.parts.len() <= PARTS_MAX && self.tick <= TICK_MAX;
        require(fits, "the state of an association is out of range")?;
        let ends = self.ends.as_ref().map(|(from, to)| (from.as_ref(), to));
        check_edge((&self.key, self.slot), ends)?;
        let parts = self.parts.iter().map(|(_, sums)| sums);
        check_contents(parts, &self.values())
    }

    /// About the size of its encoding.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let ends = self
            .ends
            .as_ref()
            .map_or(0, |(from, to)| ids_bytes(from, to));
        let property = |(key, (_, value)): (&String, &(Origin, Value))| key.len() + value.bytes();
        let properties = self.properties.iter().map(property).sum::<usize>();
        ITEM_BYTES + ends + properties + (self.parts.len() + self.properties.len()) * 64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Hlc;

    #[test]
    fn a_hub_of_any_release_applies_the_removal_of_a_property() {
        let [from, to] = ["a", "b"].map(|it| MemoryId::new(it).unwrap());
        let key = EdgeKey::of(&from, &to, &Relation::new("r").unwrap());
        let image = |keys: &[&str]| EdgeImage {
            to: to.clone(),
            evidence: EvidenceSums {
                sum_wc: 1,
                sum_c: 1,
                count: 1,
                newest: Hlc(1),
            },
            properties: Values::from_iter(keys.iter().map(|it| (it.to_string(), Value::Null))),
        };
        let (slot, rest) = (from.hash_slot(), image(&["y"]));
        let shared = SharedEdge::initial((key.clone(), slot), None, Some(&image(&["x", "y"])));
        let mut seen = Seen {
            pulled: shared.tick,
            ..Seen::default()
        };
        seen.limit_to_properties();
        let op = EdgeOp {
            key,
            slot,
            id: OpId {
                stream: Stream([1; 16]),
                tick: 2,
            },
            removal: Some(seen),
            addition: Addition::between((None, Some(&rest)), false, None).1,
            base: None,
        };
        op.check().unwrap();
        let released = (&op.key, op.slot, op.id, &op.removal, &op.addition);
        assert_eq!(crate::record::encode(&op), crate::record::encode(&released));
        for apply in [SharedEdge::apply, SharedEdge::apply_whole] {
            let mut hub = shared.clone();
            apply(&mut hub, &op, 3);
            assert_eq!(hub.image().as_ref(), Some(&rest));
        }
    }
}
