//! Writes the properties of a load's edges.

use super::LOAD_SEQUENCE;
use super::arena::Place;
use super::jobs::{LoadPart, Shared};
use super::rows::PropertyRow;
use super::runs::{Ranked, RankedEdge, unfit, write};
use crate::edges::{Properties, check_properties};
use crate::keys;
use crate::partition::record_digest;
use crate::planted;
use crate::storage::{Family, Storage, StorageError};
use crate::types::Values;

pub fn encode(values: Values) -> Vec<u8> {
    keys::encode(&Properties::written(LOAD_SEQUENCE, values))
}

impl Shared {
    pub fn write_properties(
        &self,
        storage: &dyn Storage,
        rows: Vec<PropertyRow>,
    ) -> Result<LoadPart, StorageError> {
        let names = &self.names;
        let ranked = |PropertyRow { edge, record }| RankedEdge {
            first: Ranked::new(names, edge.from),
            second: Ranked::new(names, edge.to),
            relation: self.relation_places[edge.relation as usize],
            row: record,
        };
        let mut rows: Vec<_> = rows.into_iter().map(ranked).collect();
        rows.sort_unstable_by(|a, b| a.cmp(b, names).then_with(|| a.row.cmp(&b.row)));
        let (mut edge_digest, mut failure) = (0_u128, None);
        let run = rows.chunk_by(RankedEdge::is_same_edge);
        let tables = write(storage, Family::Edges, run, |same, key, value| {
            *key = keys::edge_properties(self.partition, &self.key_of(&same[0]));
            match self.merged(same) {
                Ok(record) => *value = record,
                Err(error) => failure = Some(error),
            }
            edge_digest = edge_digest.wrapping_add(record_digest(key, value));
        })?;
        let part = LoadPart {
            tables,
            edge_digest,
            ..LoadPart::default()
        };
        failure.map_or(Ok(part), Err)
    }

    /// The record for all rows of one edge. For each key, the last row wins.
    fn merged(&self, rows: &[RankedEdge<Place>]) -> Result<Vec<u8>, StorageError> {
        if let [only] = rows {
            return Ok(self.records.get(only.row).to_vec());
        }
        let mut values = Values::new();
        for edge in rows {
            let given: Properties = keys::decode(self.records.get(edge.row)).map_err(unfit)?;
            values.extend(given.into_values());
            check_properties(&values).map_err(unfit)?;
            if planted!("load-keeps-first-properties") {
                break;
            }
        }
        Ok(encode(values))
    }
}
