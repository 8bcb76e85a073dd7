//! Makes the next cluster map without copying the last (ADR 0043).
//!
//! Readers keep a published map for as long as they like, so it cannot be changed. An earlier one that nobody holds any
//! more can: it applies the few commands that it has missed, and becomes the next.

use std::collections::VecDeque;
use std::sync::Arc;

use super::command::{ControlCommand, ControlReply};
use super::map::ClusterMap;

/// Earlier maps that are kept. If all are held, the next one is a copy.
const SPARES_MAX: usize = 3;
/// A map that has missed more commands is given up.
const MISSED_MAX: usize = 1_024;

pub(super) struct Versions {
    newest: Arc<ClusterMap>,
    /// Oldest first.
    spares: VecDeque<Arc<ClusterMap>>,
    /// The commands that led to the newest map.
    recent: VecDeque<ControlCommand>,
}

impl Versions {
    /// `map` has a directory.
    pub fn new(map: Arc<ClusterMap>) -> Self {
        Self {
            newest: map,
            spares: VecDeque::new(),
            recent: VecDeque::new(),
        }
    }

    pub fn newest(&self) -> &Arc<ClusterMap> {
        &self.newest
    }

    /// The map after these commands, and their replies. It counts once it is given to [`Self::advance`].
    pub fn after(&mut self, commands: &[ControlCommand]) -> (ClusterMap, Vec<ControlReply>) {
        let mut map = self
            .take_spare()
            .unwrap_or_else(|| self.newest.indexed_copy());
        let missed = (self.newest.index - map.index) as usize;
        for command in self.recent.range(self.recent.len() - missed..) {
            map.apply_indexed(command);
        }
        let replies = commands.iter().map(|it| map.apply_indexed(it)).collect();
        (map, replies)
    }

    pub fn advance(&mut self, map: ClusterMap, commands: Vec<ControlCommand>) {
        self.spares
            .push_back(std::mem::replace(&mut self.newest, Arc::new(map)));
        self.recent.extend(commands);
        self.recent
            .drain(..self.recent.len().saturating_sub(MISSED_MAX));
        let oldest = self.newest.index - self.recent.len() as u64;
        self.spares
            .drain(..self.spares.len().saturating_sub(SPARES_MAX));
        self.spares.retain(|spare| spare.index >= oldest);
    }

    fn take_spare(&mut self) -> Option<ClusterMap> {
        let place = self
            .spares
            .iter()
            .rposition(|it| Arc::strong_count(it) == 1)?;
        Arc::into_inner(self.spares.remove(place)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::apply::apply;
    use crate::control::samples;

    #[test]
    fn reused_maps_equal_plain_ones_and_held_ones_do_not_change() {
        let mut plain = ClusterMap::default();
        let mut versions = Versions::new(Arc::new(plain.clone().indexed()));
        let (mut held, mut created) = (Vec::new(), 0);
        let create = |n| ControlCommand::CreateSpace(samples::space(&format!("s{n}"), &[&[1]]));
        let drop = |n| ControlCommand::DropSpace {
            name: format!("s{n}"),
        };
        let commands = samples::commands().into_iter();
        for command in commands
            .chain((0..100).map(create))
            .chain((0..100).step_by(7).map(drop))
        {
            let before = plain.clone();
            let (map, replies) = versions.after(std::slice::from_ref(&command));
            assert_eq!(replies, [apply(&mut plain, &command)]);
            assert!(map.directory().is_some() && map == plain);
            map.validate();
            for group in plain.groups.values() {
                assert!(
                    map.partitions_of(group.id)
                        .eq(plain.partitions_of(group.id))
                );
                assert_eq!(map.wanted_replicas(group), plain.wanted_replicas(group));
            }
            let ids = before.spaces.keys().chain(plain.spaces.keys()).copied();
            let changed = ids.filter(|id| before.spaces.get(id) != plain.spaces.get(id));
            assert_eq!(map.changed_since(before.index), Some(changed.collect()));
            versions.advance(map, vec![command]);
            if plain.index % 20 < 5 {
                held.push((Arc::clone(versions.newest()), plain.clone()));
            }
            created += usize::from(plain.spaces.len() > before.spaces.len());
        }
        assert!(created >= 100 && held.iter().all(|(map, then)| **map == *then));

        let mut copy = ClusterMap::clone(versions.newest());
        copy.spaces
            .values_mut()
            .for_each(|it| it.config.name.push('x'));
        assert!(copy.space("s1").is_none() && copy.space("s1x").is_some());
    }
}
