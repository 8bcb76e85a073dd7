//! Between the keys that a declared index holds and the handles of a transaction.

use engram_core::history::Subject;
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::transaction::{Heading, Observation};
use engram_cypher::{Result, Value};

use super::EngineStore;

impl EngineStore {
    /// Of a stored node or relationship, with the part that has it.
    pub fn locate(&self, entity: &Value) -> Result<(usize, Subject)> {
        match entity {
            Value::Node(node) => {
                let (part, hash) = self.place_of(*node);
                Ok((part, Subject::Memory(hash)))
            }
            Value::Relationship(it) => {
                let (part, key) = self.key_of(*it)?;
                Ok((part, Subject::Edge(key)))
            }
            _ => Err(self.unfit()),
        }
    }

    /// The nodes and relationships that the snapshot shows for these keys. Only those of edges are observed.
    pub fn entities(&self, subjects: &[(usize, Subject)]) -> Result<Vec<Option<Value>>> {
        let homes = Vec::from_iter(subjects.iter().map(|(part, it)| (*part, it.home())));
        let homes = self.existing(&homes)?;
        let mut entities = vec![None; subjects.len()];
        let (mut sources, mut edges) = (Vec::new(), Vec::new());
        for (at, ((part, subject), home)) in subjects.iter().zip(homes).enumerate() {
            if let Subject::Edge(key) = subject {
                self.observe_in(*part, || Observation::Exists(key.from));
                self.observe_in(*part, || Observation::Between(key.from, key.to));
            }
            match (subject, home) {
                (Subject::Edge(key), Some(source)) => {
                    sources.push((at, source));
                    edges.push((*part, key.clone()));
                }
                (_, node) => entities[at] = node.map(Value::Node),
            }
        }
        let slots = self.ask_about(&edges, GraphQuestion::Targets, |answer| match answer {
            GraphAnswer::Targets(slots) => Some(slots),
            _ => None,
        })?;
        let live = sources.into_iter().zip(&edges).zip(slots);
        let (live, targets): (Vec<_>, Vec<_>) = live
            .filter_map(|((source, (_, key)), slot)| {
                Some(((source, key), (self.snapshot().part_of(slot?), key.to)))
            })
            .unzip();
        for (part, target) in &targets {
            self.observe_in(*part, || Observation::Exists(*target));
        }
        for (((at, source), key), target) in live.into_iter().zip(self.existing(&targets)?) {
            let mut handles = self.handles.borrow_mut();
            let found =
                target.map(|it| handles.neighbor((source, Heading::Out), it, &key.relation));
            entities[at] = found.map(|it| it.relationship.into());
        }
        self.account().map(|()| entities)
    }

    /// The properties of these entities are about to be read.
    pub fn prefetch<'v>(&self, entities: impl Iterator<Item = &'v Value>) -> Result<()> {
        let (mut nodes, mut relationships) = (Vec::new(), Vec::new());
        for entity in entities.take(super::RECORDS_AHEAD as usize) {
            match entity {
                Value::Node(node) => nodes.push(*node),
                Value::Relationship(it) if !self.caches.borrow().edges.contains_key(it) => {
                    relationships.push(*it);
                }
                _ => {}
            }
        }
        self.load_edges(&relationships)?;
        self.load_records(&nodes)
    }
}
