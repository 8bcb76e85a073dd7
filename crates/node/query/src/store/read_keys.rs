//! The conflict keys of what a transaction has read, for each part (ADR 0064).

use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::transaction::{
    ConflictKey, Heading, KeyGroup, Observation, READ_KEYS_MAX, ReadKeys, each_or_any,
};
use engram_cypher::store::Token;
use engram_cypher::{NodeId, Result};

use super::caches::is_node_field;
use super::observed::{Detail, Holder, Observed, Read};
use super::{EngineStore, Region};

/// The keys that may stand for the relationships of all deleted nodes together.
const GROUP_KEYS: usize = 3;

/// The keys of an observation, and of reading in full whatever it finds. The followed types stand for lists of edges.
pub fn coarse_keys(holder: Holder, observation: &Observation) -> Vec<ConflictKey> {
    let mut keys = Vec::new();
    match observation {
        Observation::Exists(memory) => keys.push(ConflictKey::record(*memory)),
        Observation::Lookup(lookup) if holder.is_none() => {
            let label = lookup.labels.first().map(String::as_str);
            keys.push(KeyGroup::nodes(lookup.scope.as_deref(), label).contents());
            lookup.push_keys(&mut keys);
        }
        _ => observation.push_keys(&mut keys),
    }
    keys
}

impl EngineStore {
    /// May block. The keys of all reads so far, by part.
    pub fn read_keys(&self) -> Result<Vec<ReadKeys>> {
        let parts = self.snapshot().parts.len();
        if self.observed.is_none() {
            return Ok(vec![ReadKeys::default(); parts]);
        }
        self.list_batch_reads();
        self.list_surroundings()?;
        self.list_handles()?;
        self.list_far_ends()?;
        let Some(keys) = self.located_keys() else {
            return Ok(vec![ReadKeys::everything(); parts]);
        };
        let (mut own, mut common) = (vec![Vec::new(); parts], Vec::new());
        for (holder, key) in keys {
            match holder {
                Some(part) => own[part].push(key),
                None => common.push(key),
            }
        }
        let sets = own
            .iter()
            .map(|it| ReadKeys::from_iter(it.iter().chain(&common).copied()));
        Ok(sets.collect())
    }

    /// Replaces the regions around nodes by their reads, since no key stands for them.
    fn list_surroundings(&self) -> Result<()> {
        let is_around = |it: &Region| matches!(it, Region::Around { .. });
        let regions = self
            .notes()
            .map(|it| it.regions.clone())
            .unwrap_or_default();
        for region in &regions {
            if is_around(region) && self.is_observing() {
                self.observe_region(region)?;
            }
        }
        if let Some(mut observed) = self.notes().filter(|it| it.detail == Detail::Listed) {
            observed.regions.retain(|it| !is_around(it));
        }
        Ok(())
    }

    /// A list of edges also depends on which of their other ends exist.
    fn list_far_ends(&self) -> Result<()> {
        let Some(observed) = self.notes().filter(|it| it.detail == Detail::Listed) else {
            return Ok(());
        };
        let (parts, mut asked) = (self.snapshot().parts.len(), Vec::new());
        for (holder, read) in &observed.reads[observed.resolved..] {
            if matches!(read, Observation::Edges(..)) {
                let holders = holder.map_or(0..parts, |it| it..it + 1);
                asked.extend(holders.map(|part| (part, read.clone())));
            }
        }
        drop(observed);
        let answers = self.ask_about(&asked, GraphQuestion::FarEnds, |answer| match answer {
            GraphAnswer::FarEnds(ends) => Some(ends),
            _ => None,
        })?;
        let (snapshot, Some(mut observed)) = (self.snapshot(), self.notes()) else {
            return Ok(());
        };
        observed.resolved = observed.reads.len();
        for ((part, _), ends) in asked.iter().zip(answers) {
            match ends {
                Some(ends) => observed.add_keys(ends.into_iter().map(|(end, slot)| {
                    let holder = slot.map_or(*part, |it| snapshot.part_of(it));
                    (Some(holder), ConflictKey::existence(end))
                })),
                None => observed.detail = observed.detail.max(Detail::Coarse),
            }
        }
        Ok(())
    }

    /// `None` stands for everything. Listed reads must have become observations, with their far ends.
    pub(super) fn located_keys(&self) -> Option<Vec<(Holder, ConflictKey)>> {
        let observed = self.notes()?;
        let (is_coarse, scope) = (observed.detail == Detail::Coarse, self.scope());
        let (mut located, mut keys, scope) = (observed.keys.clone(), Vec::new(), scope.as_deref());
        for (holder, read) in &observed.reads {
            match is_coarse {
                true => keys = coarse_keys(*holder, read),
                false => read.push_keys(&mut keys),
            }
            located.extend(keys.drain(..).map(|it| (*holder, it)));
        }
        for read in &observed.by_handle {
            if let Read::Between(ends) = read {
                located.push(self.pair_key(*ends));
            }
        }
        // Forgetting a node hides its incoming edges without changing them, and no lookup covers the scanned nodes.
        if !is_coarse && (observed.regions.iter()).any(|it| matches!(it, Region::Ends(_))) {
            for (_, read) in &observed.reads {
                match read {
                    Observation::Edges(node, ..) => keys.push(ConflictKey::existence(*node)),
                    Observation::Between(from, to) => {
                        keys.extend([*from, *to].map(ConflictKey::existence))
                    }
                    _ => {}
                }
            }
        }
        for region in &observed.regions {
            self.push_region(region, is_coarse, &mut keys);
        }
        if !observed.names_all_pairs() {
            let all = KeyGroup::edges(scope, None);
            keys.extend([all.members(), all.contents()]);
        }
        if is_coarse {
            let caches = self.caches.borrow();
            let lists = caches.type_lists.iter().zip(&observed.followed);
            for ((tokens, names), _) in lists.filter(|it| *it.1) {
                for group in each_or_any(names).map(|it| KeyGroup::edges(scope, it)) {
                    keys.extend([group.members(), group.contents()]);
                }
                keys.push(KeyGroup::nodes(scope, None).contents());
                keys.extend(self.missing_ends_key(tokens));
            }
            if observed.has_old_handles {
                let all = [KeyGroup::nodes(scope, None), KeyGroup::edges(scope, None)];
                keys.extend(all.map(KeyGroup::contents));
            }
        }
        located.extend(keys.into_iter().map(|it| (None, it)));
        if is_coarse && !observed.detached.is_empty() {
            self.push_detached(&observed, &mut located);
        }
        Some(located)
    }

    /// Appends the keys of which relationships the deleted nodes have. Those of a group replace what does not fit.
    fn push_detached(&self, observed: &Observed, located: &mut Vec<(Holder, ConflictKey)>) {
        let [nodes, ends] = [&observed.detached, &observed.detached_ends].map(|all| {
            let mut distinct = all.clone();
            distinct.sort_unstable();
            distinct.dedup();
            distinct
        });
        let (scope, room) = (self.scope(), READ_KEYS_MAX - GROUP_KEYS);
        let all_nodes = KeyGroup::nodes(scope.as_deref(), None);
        if located.len() + ends.len() <= room {
            let places = ends.into_iter().map(|it| self.place_of(it));
            located.extend(places.map(|(part, end)| (Some(part), ConflictKey::existence(end))));
        } else {
            located.push((None, all_nodes.contents()));
        }
        if located.len() + 2 * nodes.len() <= room {
            for (part, node) in nodes.into_iter().map(|it| self.place_of(it)) {
                // An edge is stored with its source.
                located.push((Some(part), ConflictKey::edges(node, Heading::Out, None)));
                located.push((None, ConflictKey::edges(node, Heading::In, None)));
            }
        } else {
            located.push((None, KeyGroup::edges(scope.as_deref(), None).members()));
        }
        if self.direct.is_some() || self.has_met_missing_end.get() {
            located.extend(self.missing_ends_key(&[]).map(|it| (None, it)));
        }
    }

    /// A new node may complete an edge that lacks an end. `None` if these types surely have no such edge.
    pub(super) fn missing_ends_key(&self, types: &[Token]) -> Option<ConflictKey> {
        let has_all = (self.direct.as_ref())
            .is_some_and(|it| it.view.has_all_ends(&self.names_in(it, types)));
        (!has_all).then(|| KeyGroup::nodes(self.scope().as_deref(), None).members())
    }

    pub(super) fn pair_key(&self, ends: [NodeId; 2]) -> (Holder, ConflictKey) {
        let [(part, from), (_, to)] = ends.map(|it| self.place_of(it));
        (Some(part), ConflictKey::pair(from, to))
    }

    /// `is_coarse`: whatever the search has found counts as read in full.
    fn push_region(&self, region: &Region, is_coarse: bool, found: &mut Vec<ConflictKey>) {
        let scope = self.scope();
        let (scope, mut whole) = (scope.as_deref(), Vec::new());
        let nodes = KeyGroup::nodes(scope, None);
        match region {
            Region::Indexed { labels, keys } => {
                let mut handles = self.handles.borrow_mut();
                let has_field = keys.iter().any(|it| is_node_field(handles.token(it)));
                for group in labels.iter().map(|it| KeyGroup::nodes(scope, Some(&**it))) {
                    found.extend(keys.iter().map(|it| group.property(it)));
                    found.extend(is_coarse.then(|| group.contents()));
                    whole.extend(has_field.then_some(group));
                }
            }
            // The ends of its candidates are observed one by one.
            Region::Relationships(types) => {
                whole.extend(types.iter().map(|it| KeyGroup::edges(scope, Some(&**it))));
            }
            Region::Counted(types) => {
                let types = self.handles.borrow().names(types);
                found.extend(each_or_any(&types).map(|it| KeyGroup::edges(scope, it).members()));
                found.push(nodes.members());
            }
            Region::Ends(types) => {
                let names = self.handles.borrow().names(types);
                found.extend(each_or_any(&names).map(|it| KeyGroup::edges(scope, it).members()));
                found.extend(self.missing_ends_key(types));
                found.extend(is_coarse.then(|| nodes.contents()));
            }
            Region::AllNodes => whole.push(nodes),
            Region::WholeGraph | Region::Around { .. } => {
                whole.extend([nodes, KeyGroup::edges(scope, None)])
            }
        }
        found.extend(whole.iter().flat_map(|it| [it.members(), it.contents()]));
    }
}
