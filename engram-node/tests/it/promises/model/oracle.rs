//! The model: every acknowledged change is an event, and a place is the set of events that have reached it.
//!
//! A sync or a merge joins two such sets, and a restore or a rollback puts an older one back. What a place may show
//! follows from its set alone. Where changes were concurrent, the model accepts any of them as the winner.

use std::collections::{BTreeMap, BTreeSet};

use super::Checked;
use super::state::{Edge, Markers, RELATION, State};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    Hub,
    Laptop,
    Phone,
    /// Of the hub's space, as is the tag.
    Branch,
    Tag,
}

impl Place {
    /// The places that are a node's own space, in the order of the nodes.
    pub const ROOTS: [Self; 3] = [Self::Hub, Self::Laptop, Self::Phone];

    pub fn root(self) -> Self {
        match self {
            Self::Hub | Self::Branch | Self::Tag => Self::Hub,
            Self::Laptop | Self::Phone => self,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// A new version. One without markers is a forget.
    Version(Markers),
    Expire,
    Purge,
    /// The associations to this target go with its forget.
    Detach(String),
    /// To this target.
    Associate(String),
    Dissociate(String),
    /// Of the index or the constraint whose name is the event's id. No name is declared twice.
    Declare,
    Drop,
}

/// Positions in the list of events.
type Known = BTreeSet<usize>;

#[derive(Clone)]
struct Event {
    id: String,
    change: Change,
    /// What its place knew.
    past: Known,
    /// The concurrent versions between which it decided.
    decides: Known,
}

impl Event {
    fn version(&self) -> Option<&Markers> {
        match &self.change {
            Change::Version(markers) => Some(markers),
            _ => None,
        }
    }

    fn forgets(&self) -> bool {
        self.version().is_some_and(Markers::is_empty)
    }
}

/// What the hub, its branch and its tag knew when they were copied.
#[derive(Clone, Default)]
pub struct HubCopy(BTreeMap<Place, Known>);

pub struct Oracle {
    events: Vec<Event>,
    places: BTreeMap<Place, Known>,
    /// Whether the hub has lost a part of its history.
    was_put_back: bool,
}

pub fn is_document(id: &str) -> bool {
    id.starts_with("doc")
}

/// Whether another of a memory's versions is concurrent with the forget at this position.
fn is_contested(versions: &[(usize, &Event)], at: usize, forget: &Event) -> bool {
    let mut others = versions.iter().filter(|(other, _)| *other != at);
    others.any(|(other, it)| !it.past.contains(&at) && !forget.past.contains(other))
}

/// An edit that wins against a forget brings its side's associations. Only a removal after that decision is sure to hold.
fn may_overrule(versions: &[(usize, &Event)], removal: &Event) -> bool {
    versions.iter().any(|(at, it)| {
        let mut known = versions.iter().filter(|(it, _)| removal.past.contains(it));
        let is_decided = known.any(|(_, decision)| decision.decides.contains(at));
        it.forgets() && is_contested(versions, *at, it) && !is_decided
    })
}

impl Oracle {
    pub fn new() -> Self {
        Self {
            events: Vec::new(),
            places: Place::ROOTS.map(|it| (it, Known::new())).into(),
            was_put_back: false,
        }
    }

    pub fn has(&self, place: Place) -> bool {
        self.places.contains_key(&place)
    }

    pub fn places(&self) -> Vec<Place> {
        self.places.keys().copied().collect()
    }

    pub fn record(&mut self, place: Place, id: &str, change: Change) {
        self.push(&[place], id, change, Known::new());
    }

    fn push(&mut self, places: &[Place], id: &str, change: Change, decides: Known) {
        let (id, past) = (id.to_owned(), self.places[&places[0]].clone());
        for place in places {
            let known = self.places.entry(*place).or_default();
            known.insert(self.events.len());
        }
        self.events.push(Event {
            id,
            change,
            past,
            decides,
        });
    }

    /// `to` learns all that `from` knows, and begins to exist.
    pub fn carry(&mut self, from: Place, to: Place) {
        let known = self.places[&from].clone();
        self.places.entry(to).or_default().extend(known);
    }

    pub fn remove(&mut self, place: Place) {
        self.places.remove(&place);
    }

    /// Takes what `state` shows as the outcome of each conflict. The places know the same.
    pub fn decide(&mut self, places: &[Place], state: &State) {
        for id in self.ids(places[0]) {
            let heads = self.heads(places[0], &id);
            if heads.len() > 1 {
                self.push(places, &id, Change::Version(state.markers_of(&id)), heads);
            }
        }
    }

    pub fn copy_hub(&self) -> HubCopy {
        let mut places = self.places.clone();
        places.retain(|place, _| place.root() == Place::Hub);
        HubCopy(places)
    }

    /// The hub no longer knows of the merges since the copy. What the branch had not yet merged therefore counts as
    /// new, even if a device brings back the result of such a merge.
    pub fn put_back(&mut self, copy: &HubCopy) {
        self.places.retain(|place, _| place.root() != Place::Hub);
        self.places.extend(copy.0.clone());
        self.was_put_back = true;
        let Some(branch) = copy.0.get(&Place::Branch) else {
            return;
        };
        let unmerged = branch.difference(&copy.0[&Place::Hub]).copied();
        let renamed: BTreeMap<usize, usize> = unmerged.zip(self.events.len()..).collect();
        let rename = |known: &Known| -> Known {
            let name = |it: &usize| *renamed.get(it).unwrap_or(it);
            known.iter().map(name).collect()
        };
        for old in renamed.keys() {
            let mut event = self.events[*old].clone();
            (event.past, event.decides) = (rename(&event.past), rename(&event.decides));
            self.events.push(event);
        }
        self.places.insert(Place::Branch, rename(branch));
    }

    /// The notes and documents of which the place has heard.
    pub fn ids(&self, place: Place) -> BTreeSet<String> {
        let known = self.places[&place].iter();
        let events = known.map(|it| &self.events[*it]);
        let events = events.filter(|it| !matches!(it.change, Change::Declare | Change::Drop));
        events.map(|it| it.id.clone()).collect()
    }

    /// Whether it was purged or has expired anywhere.
    pub fn is_retired(&self, id: &str) -> bool {
        let mut events = self.events.iter();
        events.any(|it| it.id == id && matches!(it.change, Change::Purge | Change::Expire))
    }

    pub fn purged(&self, place: Place) -> BTreeSet<String> {
        let mut ids = self.ids(place.root());
        ids.retain(|id| self.knows(place.root(), id, &Change::Purge));
        ids
    }

    /// The markers that the place must not hold: all that a purged memory ever had, anywhere.
    pub fn erased(&self, place: Place) -> Markers {
        let purged = self.purged(place);
        let events = self.events.iter().filter(|it| purged.contains(&it.id));
        let versions = events.filter_map(Event::version);
        versions.flatten().cloned().collect()
    }

    fn about(&self, place: Place, id: &str) -> Vec<(usize, &Event)> {
        let known = self.places[&place].iter();
        let events = known.map(|it| (*it, &self.events[*it]));
        events.filter(|(_, event)| event.id == id).collect()
    }

    fn knows(&self, place: Place, id: &str, change: &Change) -> bool {
        let events = self.about(place, id);
        events.iter().any(|(_, it)| it.change == *change)
    }

    fn versions(&self, place: Place, id: &str) -> Vec<(usize, &Event)> {
        let mut events = self.about(place, id);
        events.retain(|(_, it)| it.version().is_some());
        events
    }

    /// The versions that no other has replaced.
    fn heads(&self, place: Place, id: &str) -> Known {
        let versions = self.versions(place, id);
        let is_head = |at: &usize| !versions.iter().any(|(_, it)| it.past.contains(at));
        versions.iter().map(|(at, _)| *at).filter(is_head).collect()
    }

    pub fn check(&self, place: Place, state: &State) -> Checked {
        if let Some(marker) = self.erased(place).intersection(&state.mentioned).next() {
            let mut holders = state.memories.clone();
            holders.retain(|_, markers| markers.contains(marker));
            fail!("purge: {place:?} shows {marker}, in {:?}", holders.keys());
        }
        self.check_schema(place, state)?;
        let purged = self.purged(place);
        for id in BTreeSet::from_iter(self.events.iter().map(|it| &it.id)) {
            let shown = state.markers_of(id);
            if !purged.contains(id) && !self.allows(place, id, &shown) {
                let heads = self.heads(place, id).into_iter();
                let heads = Vec::from_iter(heads.filter_map(|it| self.events[it].version()));
                fail!("memory: {place:?} shows {id} as {shown:?}, not as one of {heads:?}");
            }
        }
        let mut edges = BTreeSet::from_iter(state.edges.keys().cloned());
        edges.extend(self.events.iter().filter_map(|it| match &it.change {
            Change::Associate(to) => Some(Edge {
                from: it.id.clone(),
                to: to.clone(),
                relation: RELATION.into(),
            }),
            _ => None,
        }));
        edges.retain(|it| it.relation == RELATION && state.has(&it.from) && state.has(&it.to));
        for edge in edges {
            let shown = state.edges.get(&edge).copied().unwrap_or_default();
            let (least, most) = self.evidence(place, &edge);
            if shown < least as f64 || shown > most as f64 {
                fail!("evidence: {place:?} shows {shown} for {edge:?}, not {least} to {most}");
            }
        }
        Ok(())
    }

    /// A definition is wherever its declaration is known and its drop is not. A sync that has lost its base may
    /// bring a dropped one back.
    fn check_schema(&self, place: Place, state: &State) -> Checked {
        let declared = self.events.iter().filter(|it| it.change == Change::Declare);
        for name in declared.map(|it| &it.id) {
            let is_dropped = self.knows(place, name, &Change::Drop);
            let is_expected = self.knows(place, name, &Change::Declare) && !is_dropped;
            let is_open = is_dropped && self.was_put_back;
            if !is_open && state.definitions.contains(name) != is_expected {
                let shown = &state.definitions;
                fail!("schema: {place:?} is wrong about {name}, and shows {shown:?}");
            }
        }
        Ok(())
    }

    fn allows(&self, place: Place, id: &str, shown: &Markers) -> bool {
        let (heads, versions) = (self.heads(place, id), self.versions(place, id));
        // The chunks of a document travel one by one, so a conflict may mix them until it is added again.
        let has_decided = |it: &(usize, &Event)| !it.1.decides.is_empty();
        let is_added = |it: &Event| it.decides.is_empty() && !it.forgets();
        let is_mixed = heads.len() > 1
            || (versions.iter().any(has_decided)
                && !heads.iter().all(|it| is_added(&self.events[*it])));
        if is_document(id) && is_mixed {
            let markers = versions.iter().filter_map(|(_, it)| it.version());
            return shown.is_subset(&markers.flatten().cloned().collect());
        }
        // Each place removes an expired memory by itself, which can win against any later version.
        let may_be_absent = heads.is_empty() || self.knows(place, id, &Change::Expire);
        (may_be_absent && shown.is_empty())
            || (heads.iter()).any(|it| self.events[*it].version() == Some(shown))
    }

    /// How many observations of an association must count, and how many may.
    fn evidence(&self, place: Place, edge: &Edge) -> (usize, usize) {
        let events = self.about(place, &edge.from);
        let (sources, targets) = (
            self.versions(place, &edge.from),
            self.versions(place, &edge.to),
        );
        let has_expired = [&edge.from, &edge.to]
            .iter()
            .any(|id| self.knows(place, id, &Change::Expire));
        let (mut least, mut most) = (0, 0);
        for (at, observation) in &events {
            let detach = Change::Detach(edge.to.clone());
            let removes = |it: &Event| {
                (it.change == Change::Dissociate(edge.to.clone()) || it.change == detach)
                    && it.past.contains(at)
            };
            if observation.change != Change::Associate(edge.to.clone()) {
                continue;
            }
            let removals = Vec::from_iter(events.iter().filter(|(_, it)| removes(it)));
            let may_be_overruled = removals.iter().all(|(_, removal)| {
                may_overrule(&sources, removal) || may_overrule(&targets, removal)
            });
            let is_later =
                |it: &&(usize, &Event)| it.1.forgets() && !observation.past.contains(&it.0);
            let forgets = Vec::from_iter(sources.iter().filter(is_later));
            if !removals.is_empty() {
                let mut of_target = targets.iter().filter(is_later);
                let is_reattached = !has_expired
                    && forgets.is_empty()
                    && removals.iter().all(|(_, it)| it.change == detach)
                    && of_target.all(|(forget, _)| self.is_overruled(&targets, *forget, *at));
                least += usize::from(is_reattached && may_be_overruled);
                most += usize::from(may_be_overruled);
                continue;
            }
            let is_taken = (forgets.iter())
                .any(|(forget, it)| it.past.contains(at) && !is_contested(&sources, *forget, it));
            let is_safe = !has_expired
                && !targets.iter().any(|it| is_later(&it))
                && (forgets.iter()).all(|(forget, _)| self.is_overruled(&sources, *forget, *at));
            least += usize::from(is_safe && !is_taken);
            // The target's winner may bring it back to a source that was created again.
            let may_return = forgets.iter().all(|(_, it)| may_overrule(&targets, it));
            most += usize::from(!is_taken || may_return);
        }
        (least, most)
    }

    /// Whether a forget has lost its conflict against an edit whose side had the observation.
    fn is_overruled(
        &self,
        versions: &[(usize, &Event)],
        forget: usize,
        observation: usize,
    ) -> bool {
        versions.iter().any(|(_, decision)| {
            let mut rivals = decision.decides.iter().map(|it| &self.events[*it]);
            decision.decides.contains(&forget)
                && !decision.forgets()
                && rivals.any(|it| it.change == decision.change && it.past.contains(&observation))
        })
    }
}

#[test]
fn the_model_accepts_either_winner_and_nothing_else() {
    let version = |marker: &str| Change::Version([marker.to_owned()].into());
    let showing = |marker: &str| State {
        memories: [("n1".to_owned(), [marker.to_owned()].into())].into(),
        mentioned: [marker.to_owned()].into(),
        ..State::default()
    };
    let mut oracle = Oracle::new();
    oracle.record(Place::Hub, "n1", version("first"));
    oracle.carry(Place::Hub, Place::Laptop);
    oracle.record(Place::Hub, "n1", version("ours"));
    oracle.record(Place::Laptop, "n1", version("theirs"));
    let accepted = |oracle: &Oracle| {
        let markers = ["first", "ours", "theirs"];
        markers.map(|it| oracle.check(Place::Hub, &showing(it)).is_ok())
    };
    assert_eq!(accepted(&oracle), [false, true, false]);
    oracle.carry(Place::Laptop, Place::Hub);
    assert_eq!(accepted(&oracle), [false, true, true]);
    oracle.decide(&[Place::Hub], &showing("theirs"));
    assert_eq!(accepted(&oracle), [false, false, true]);
    assert!(oracle.check(Place::Hub, &State::default()).is_err());
    oracle.record(Place::Hub, "n1", Change::Purge);
    assert_eq!(accepted(&oracle), [false; 3]);
    assert!(oracle.check(Place::Hub, &State::default()).is_ok());
}
