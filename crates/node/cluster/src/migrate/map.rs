//! The cluster map of releases 0.1 to 0.4. Each of its formats from 5 to 11 appends a section to the one before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engram_core::text::AnalyserVersion;
use engram_core::types::{GroupId, NodeId, Release, SpaceConfig, SpaceId};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::control::extensions::{LastRun, Schedule};
use crate::control::map::MapError;
use crate::control::scaling::Scaling;
use crate::control::tenancy::{Key, Quota};
use crate::control::{
    ClusterId, ClusterMap, GroupRecord, LocalFallback, NodeRecord, PartitionRecord, Reembedding,
    SpaceHistory, SpaceRecord, Splits, TextSettings,
};

/// It lacks the last two fields of [`Head`], which then have these bytes.
const FORMAT_WITHOUT_RELEASE: u8 = 3;
const FIRST_RELEASE: [u8; 2] = [0, 1];
const LAST_FORMAT: u8 = 11;

#[derive(Deserialize)]
struct Head {
    cluster: ClusterId,
    index: u64,
    nodes: BTreeMap<NodeId, NodeRecord>,
    spaces: BTreeMap<SpaceId, Space>,
    dropping: BTreeMap<SpaceId, Space>,
    groups: BTreeMap<GroupId, GroupRecord>,
    next: [u64; 6],
    left: BTreeMap<NodeId, [u8; 16]>,
    control: BTreeSet<NodeId>,
    release: Release,
}

type Space = (SpaceConfig, u32, Vec<PartitionRecord>, LocalFallback);
type Text = (Option<String>, Option<Reembedding>, bool);
type Extensions = (Splits, u64, Option<Schedule>, Option<LastRun>, bool);

/// The sections of a map that are not read yet.
struct Sections<'a> {
    format: u8,
    rest: &'a [u8],
}

impl Sections<'_> {
    /// The next section, which the format `since` has added.
    fn next<T: DeserializeOwned + Default>(&mut self, since: u8) -> Result<T, MapError> {
        if self.format < since {
            return Ok(T::default());
        }
        let (section, rest) = postcard::take_from_bytes(self.rest)?;
        self.rest = rest;
        Ok(section)
    }

    /// Reads a section that has an entry for some of the spaces.
    fn each<T: DeserializeOwned>(
        &mut self,
        since: u8,
        map: &mut ClusterMap,
        set: fn(&mut SpaceRecord, T),
    ) -> Result<(), MapError> {
        for (id, entry) in self.next::<Vec<(SpaceId, T)>>(since)? {
            if let Some(space) = map.spaces.get_mut(&id).or(map.dropping.get_mut(&id)) {
                set(space, entry);
            }
        }
        Ok(())
    }
}

/// Decodes a map of any release.
pub(super) fn decode(bytes: &[u8]) -> Result<ClusterMap, MapError> {
    let (format, rest) = match bytes {
        [FORMAT_WITHOUT_RELEASE, rest @ ..] => {
            return decode(&[&[4], rest, &FIRST_RELEASE].concat());
        }
        [format @ 4..=LAST_FORMAT, rest @ ..] => (*format, rest),
        _ => return ClusterMap::decode(bytes),
    };
    let (head, rest) = postcard::take_from_bytes::<Head>(rest)?;
    let (mut map, mut sections) = (head.into_map(), Sections { format, rest });
    sections.each(
        5,
        &mut map,
        |space, (embedder, reembedding, is_reembedded): Text| {
            space.text = Some(TextSettings {
                embedder,
                reembedding,
                is_reembedded,
                analyser: AnalyserVersion::First,
            });
        },
    )?;
    sections.each(6, &mut map, |space, history: SpaceHistory| {
        space.history = Some(Arc::new(history));
    })?;
    sections.each(7, &mut map, |space, old: Extensions| {
        let it = Arc::make_mut(&mut space.extensions);
        (
            it.splits,
            it.refractory_millis,
            it.schedule,
            it.last_run,
            it.was_consolidated,
        ) = old;
    })?;
    let (keys, quotas) = sections.next::<(Vec<Key>, BTreeMap<String, Quota>)>(8)?;
    sections.each(9, &mut map, |space, analyser: AnalyserVersion| {
        space.text.iter_mut().for_each(|it| it.analyser = analyser);
    })?;
    let tenancy = Arc::make_mut(&mut map.tenancy);
    tenancy.keys = keys.into_iter().map(|it| (it.hash, Arc::new(it))).collect();
    tenancy.quotas = quotas;
    tenancy.scaling = sections.next::<Scaling>(10)?;
    sections.each(11, &mut map, |space, ()| {
        Arc::make_mut(&mut space.extensions).is_protected = true;
    })?;
    sections.each(11, &mut map, |space, ()| {
        Arc::make_mut(&mut Arc::make_mut(&mut space.extensions).numbering).is_short = true;
    })?;
    // Otherwise a type has changed its fields, and this module needs a copy of what they were.
    match sections.rest {
        [] => Ok(map),
        _ => Err(postcard::DeserializerError::TrailingBytes.into()),
    }
}

impl Head {
    fn into_map(self) -> ClusterMap {
        let space = |(id, (config, replicas, partitions, local_fallback))| {
            let space = SpaceRecord {
                config,
                replicas,
                partitions,
                local_fallback,
                text: None,
                history: None,
                extensions: Arc::default(),
                as_of: None,
            };
            (id, space)
        };
        let [
            next_node,
            next_space,
            next_partition,
            next_group,
            next_mark,
            next_move,
        ] = self.next;
        ClusterMap {
            cluster: self.cluster,
            index: self.index,
            nodes: self.nodes,
            spaces: self.spaces.into_iter().map(space).collect(),
            dropping: self.dropping.into_iter().map(space).collect(),
            groups: self.groups,
            next_node,
            next_space,
            next_partition,
            next_group,
            next_mark,
            next_move,
            left: self.left,
            control: self.control,
            release: self.release,
            tenancy: Arc::default(),
        }
    }
}
