//! The conflict keys of a command's changes. Locks store them, so they are a function of the log alone.

use super::{ChangeSet, TouchedEdge};
use crate::edges::{EdgeRecord, Properties};
use crate::partition::indexes::attributes::{Indexed, MemoryChange};
use crate::partition::records::borrowed::Fields;
use crate::planted;
use crate::scope::split_id;
use crate::transaction::{ConflictKey, Heading, KeyGroup, SCHEMA_LABEL, WriteKeys};
use crate::types::{EdgeKey, Release};
use crate::value::ValueRef;

/// The values that the conflict keys of one command name. A further one conflicts with any lookup by its property.
const NAMED_VALUES_MAX: usize = 1 << 16;

/// Any name, and then each of these.
fn any_and<'a>(names: impl IntoIterator<Item = &'a str>) -> impl Iterator<Item = Option<&'a str>> {
    [None].into_iter().chain(names.into_iter().map(Some))
}

#[derive(Default)]
struct Collector {
    /// The keys of the current record.
    keys: Vec<ConflictKey>,
    values: usize,
    is_incomplete: bool,
}

impl ChangeSet {
    pub(crate) fn conflict_keys(&self) -> WriteKeys {
        let mut collector = Collector::default();
        let mut memories = self.indexed.attributes.iter();
        let mut edges = self.edges.iter().filter(|it| it.1.is_changed());
        let by_record = std::iter::from_fn(|| {
            match memories.next() {
                Some(change) => collector.memory(change),
                None => collector.edge(edges.next()?),
            }
            Some(std::mem::take(&mut collector.keys))
        });
        let announced = (self.announces_id_properties).then_some(ConflictKey::ID_PROPERTIES);
        let keys: WriteKeys = by_record.flatten().chain(announced).collect();
        match collector.is_incomplete || self.load.is_some() {
            true => WriteKeys::everything(),
            false => keys,
        }
    }

    pub(super) fn may_have_keys(&self) -> bool {
        !self.indexed.attributes.is_empty()
            || self.changed_edge_keys().next().is_some()
            || self.load.is_some()
            || self.announces_id_properties
    }
}

impl Collector {
    /// A value appears in a group, or disappears.
    fn value(&mut self, group: KeyGroup, (name, value): (&str, ValueRef<'_>)) {
        self.keys.push(group.property(name));
        self.values += 1;
        if !planted!("changes-lack-value-keys") {
            let value = (self.values <= NAMED_VALUES_MAX).then_some(value);
            self.keys.push(group.value(name, value));
        }
    }

    fn memory(&mut self, change: &MemoryChange) {
        let Some(either) = change.after.as_ref().or(change.before.as_ref()) else {
            return;
        };
        let scope = split_id(either.id()).0;
        let before = change.before.as_ref().map(Indexed::fields);
        let after = change.after.as_ref().map(Indexed::fields);
        // Expiry and the label of schemas hide a memory, so a change of either counts as a removal and a creation.
        let visibility =
            |it: &Fields<'_>| (it.expires_at_millis, it.labels.contains(&SCHEMA_LABEL));
        let stays = before.as_ref().map(visibility) == after.as_ref().map(visibility);
        self.keys.push(ConflictKey::record(change.hash));
        if !stays {
            self.keys.push(ConflictKey::existence(change.hash));
        }
        if !stays || before.as_ref().map(|it| &it.labels) != after.as_ref().map(|it| &it.labels) {
            self.keys.push(ConflictKey::labels(change.hash));
        }
        for (is_before, own, other) in [(true, &before, &after), (false, &after, &before)] {
            let Some(own) = own else { continue };
            for label in any_and(own.labels.iter().copied()) {
                let other = (other.as_ref())
                    .filter(|it| stays && label.is_none_or(|label| it.labels.contains(&label)));
                for group in any_and(scope).map(|scope| KeyGroup::nodes(scope, label)) {
                    self.keys.extend(is_before.then(|| group.contents()));
                    if let Some(other) = other {
                        (own.properties_not_in(other)).for_each(|it| self.value(group, it));
                    } else {
                        self.keys.push(group.members());
                        own.properties().for_each(|it| self.value(group, it));
                    }
                }
            }
        }
    }

    fn edge(&mut self, (key, edge): (&EdgeKey, &TouchedEdge)) {
        let (records, none) = (
            [edge.record.before(), edge.record.now()],
            Properties::default(),
        );
        let evidence = |it: &EdgeRecord| Some(it.state.value()).filter(|it| it.is_live());
        let [before, after] = records.map(|it| it.and_then(evidence));
        let [old, new] =
            [edge.properties.before(), edge.properties.now()].map(|it| it.unwrap_or(&none));
        // Folding changes records, but nothing that readers see.
        if before == after && old.has_values_of(new, Release::CURRENT) {
            return;
        }
        let Some(record) = records[0].or(records[1]) else {
            self.is_incomplete = true;
            return;
        };
        // A scope shows an edge only if both ends are in it.
        let (scope, stays) = (
            split_id(record.to.as_str()).0,
            before.is_some() == after.is_some(),
        );
        self.keys.push(ConflictKey::pair(key.from, key.to));
        for kind in any_and([key.relation.type_name()]) {
            if !stays {
                self.keys
                    .push(ConflictKey::edges(key.from, Heading::Out, kind));
                self.keys
                    .push(ConflictKey::edges(key.to, Heading::In, kind));
            }
            for group in any_and(scope).map(|scope| KeyGroup::edges(scope, kind)) {
                self.keys.extend((!stays).then(|| group.members()));
                self.keys.extend(before.map(|_| group.contents()));
                // A lookup of edges by value always names a type.
                if kind.is_some() {
                    let values = old.not_in(new).chain(new.not_in(old));
                    values.for_each(|(name, it)| self.value(group, (name.as_str(), it.view())));
                }
            }
        }
    }
}
