//! Side effects, as the TCK defines them: the difference between the graph before and after.

use std::collections::{BTreeMap, BTreeSet};

use engram_cypher::value::Map;

use crate::datum::ListOrder;
use crate::{Database, Datum};

/// The counts that are not zero, by names such as `+nodes` and `-labels`.
pub(crate) type SideEffects = BTreeMap<String, usize>;

/// All that can be observed of a graph: what kind of thing, and which.
#[derive(Default)]
pub(crate) struct Snapshot(BTreeSet<(&'static str, String)>);

impl Snapshot {
    pub fn take(database: &mut dyn Database) -> Result<Self, String> {
        let mut snapshot = Self::default();
        for query in [
            "MATCH (n) RETURN elementId(n), n",
            "MATCH ()-[r]->() RETURN elementId(r), r",
        ] {
            let result = database.run(query, &Map::default());
            for row in result
                .map_err(|failure| format!("{query} failed: {failure}"))?
                .rows
            {
                snapshot
                    .add(&row)
                    .ok_or_else(|| format!("{query} returned {row:?}"))?;
            }
        }
        Ok(snapshot)
    }

    fn add(&mut self, row: &[Datum]) -> Option<()> {
        let (kind, id, properties) = match row {
            [Datum::String(id), Datum::Node(node)] => {
                // A label counts once, however many nodes have it.
                self.0
                    .extend(node.labels.iter().map(|label| ("labels", label.clone())));
                ("nodes", id, &node.properties)
            }
            [Datum::String(id), Datum::Relationship(r)] => ("relationships", id, &r.properties),
            _ => return None,
        };
        self.0.insert((kind, id.clone()));
        for (key, value) in properties {
            let value = value.canonical(ListOrder::Significant);
            self.0
                .insert(("properties", format!("{kind} {id:?} {key:?} {value}")));
        }
        Some(())
    }

    pub fn changes_since(&self, before: &Self) -> SideEffects {
        let mut effects = SideEffects::new();
        for (sign, with, without) in [('+', self, before), ('-', before, self)] {
            for (kind, _) in with.0.difference(&without.0) {
                *effects.entry(format!("{sign}{kind}")).or_default() += 1;
            }
        }
        effects
    }
}
