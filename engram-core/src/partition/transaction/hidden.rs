//! The memories that a graph view does not show: those that have expired, and those that hold a schema.

use std::collections::BTreeSet;

use crate::partition::indexes::attributes::{Attributes, Row};
use crate::transaction::SCHEMA_LABEL;

/// Each scope may have a schema, so only a few are listed. More are told by their label.
const FEW: usize = 4;

pub struct Hidden {
    /// The expired memories, and the schemas unless there are many.
    rows: BTreeSet<Row>,
    has_many_schemas: bool,
}

impl Hidden {
    pub fn of(attributes: &Attributes, now_millis: u64) -> Self {
        let mut rows = BTreeSet::from_iter(attributes.expired(now_millis));
        let has_many_schemas = attributes.labelled(SCHEMA_LABEL).nth(FEW).is_some();
        if !has_many_schemas {
            rows.extend(attributes.labelled(SCHEMA_LABEL));
        }

        Self {
            rows,
            has_many_schemas,
        }
    }

    #[inline]
    pub fn contains(&self, attributes: &Attributes, row: Row) -> bool {
        self.rows.contains(&row) || self.has_many_schemas && attributes.has_label(SCHEMA_LABEL, row)
    }

    /// `None` if they are not all listed.
    pub fn rows(&self) -> Option<&BTreeSet<Row>> {
        (!self.has_many_schemas).then_some(&self.rows)
    }
}
