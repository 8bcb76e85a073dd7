//! What a space shows, reduced to what the model speaks of.

use std::collections::{BTreeMap, BTreeSet};

use engram_client::{Error, SpaceClient, types as v1};
use engram_core::transaction::{DEFINITIONS_PROPERTY, is_schema_id};
use engram_core::types::Relation;
use rand::RngExt as _;
use rand::rngs::StdRng;

/// The relation of the associations that sequences write.
pub const RELATION: &str = "with";
/// The relation from an episode to its semantic memory.
pub const INSTANCE_OF: &str = "instance_of";
const MARKER_PREFIX: &str = "zq";
const MARKER_BYTES: usize = 14;
/// No vowels, so that stemming leaves a marker whole.
const MARKER_LETTERS: &[u8] = b"bcdfghjklmnprtvwx";

pub type Markers = BTreeSet<String>;

pub fn draw_marker(random: &mut StdRng) -> String {
    let letter = |_| char::from(MARKER_LETTERS[random.random_range(0..MARKER_LETTERS.len())]);
    let letters: String = (MARKER_PREFIX.len()..MARKER_BYTES).map(letter).collect();
    format!("{MARKER_PREFIX}{letters}")
}

/// A marker as a word of a text. It is capitalised, so a document gets a name for it.
pub fn word(marker: &str) -> String {
    format!("X{marker}")
}

pub fn markers_in(text: &str) -> Markers {
    let starts = text.match_indices(MARKER_PREFIX);
    let markers = starts.filter_map(|(at, _)| text.get(at..at + MARKER_BYTES));
    markers.map(String::from).collect()
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Edge {
    pub from: String,
    pub to: String,
    pub relation: String,
}

#[derive(Clone, Debug, Default)]
pub struct State {
    /// The markers in the content of each memory, also of chunks, names and semantic memories.
    pub memories: BTreeMap<String, Markers>,
    /// The evidence of each association, together with those that are parallel to it.
    pub edges: BTreeMap<Edge, f64>,
    /// The stored relation and the properties of each of those.
    pub parallels: BTreeMap<Edge, BTreeSet<String>>,
    /// The markers in any field of any record.
    pub mentioned: Markers,
    /// The names of the indexes and constraints.
    pub definitions: BTreeSet<String>,
}

impl State {
    pub async fn read(space: &SpaceClient) -> Result<Self, Error> {
        let request = v1::ExportRequest {
            memories: true,
            edges: true,
            ..Default::default()
        };
        let (mut stream, mut state) = (space.export(request).await?, Self::default());
        while let Some(batch) = stream.next().await? {
            state.mentioned.extend(markers_in(&format!("{batch:?}")));
            for memory in batch.memories {
                if is_schema_id(&memory.id) {
                    let listed = memory.properties[DEFINITIONS_PROPERTY].to_json();
                    let listed = listed.as_array().into_iter().flatten();
                    let names = listed.filter_map(|it| it["name"].as_str());
                    state.definitions.extend(names.map(String::from));
                    continue;
                }
                let markers = markers_in(&memory.content);
                state.memories.insert(memory.id, markers);
            }
            for it in batch.edges {
                let (from, to, relation) = (it.from, it.to, Relation::type_of(&it.relation).into());
                let edge = Edge { from, to, relation };
                let properties = BTreeMap::from_iter(it.properties);
                let parallels = state.parallels.entry(edge.clone()).or_default();
                parallels.insert(format!("{:?} {properties:?}", it.relation));
                *state.edges.entry(edge).or_default() += it.evidence;
            }
        }
        Ok(state)
    }

    pub fn has(&self, id: &str) -> bool {
        self.memories.contains_key(id)
    }

    /// Those of a note, or of all chunks of a document.
    pub fn markers_of(&self, id: &str) -> Markers {
        let is_part = |part: &str| part.split('#').next() == Some(id);
        let parts = self.memories.iter().filter(|(part, _)| is_part(part));
        parts.flat_map(|(_, markers)| markers.clone()).collect()
    }

    pub fn has_semantic_memory(&self, episode: &str) -> bool {
        let mut edges = self.edges.keys();
        edges.any(|it| it.from == episode && it.relation == INSTANCE_OF)
    }

    /// The records that `other` lacks, or has with another value.
    pub fn beyond(&self, other: &Self) -> Vec<String> {
        let memories = self.memories.iter();
        let memories = memories.filter(|(id, it)| other.memories.get(*id) != Some(*it));
        let edges = self.edges.iter();
        let edges = edges.filter(|(edge, it)| {
            other.edges.get(*edge) != Some(*it)
                || other.parallels.get(*edge) != self.parallels.get(*edge)
        });
        let memories = memories.map(|it| format!("{it:?}"));
        let edges = edges.map(|it| format!("{it:?}"));
        let definitions = self.definitions.difference(&other.definitions).cloned();
        memories.chain(edges).chain(definitions).collect()
    }
}
