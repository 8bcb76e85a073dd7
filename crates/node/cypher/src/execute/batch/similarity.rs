//! The similarity of a column's vectors to one query, without building a list for each.

use engram_types::value::{Cell, doubles, singles};

use super::Batch;
use crate::execute::Executor;
use crate::functions::Function;
use crate::plan::expression::Expr;
use crate::schema::Similarity;

const COMPONENTS_PER_WORK: usize = 8;

/// The measure that a function computes, if any.
pub fn of(function: &Function) -> Option<Similarity> {
    match function.name {
        "vector.similarity.cosine" => Some(Similarity::Cosine),
        "vector.similarity.euclidean" => Some(Similarity::Euclidean),
        _ => None,
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    /// Both measures are symmetric to the last bit, so the query may be either argument.
    pub(super) fn similarities(
        &self,
        similarity: Similarity,
        arguments: &[Expr],
        batch: &Batch<'v>,
    ) -> Option<Vec<Cell<'v>>> {
        let [a, b] = arguments else {
            return None;
        };
        let (stored, query) = match self.invariant(b, batch) {
            Some(query) => (a, query),
            None => (b, self.invariant(a, batch)?),
        };
        let query = query.as_list()?.to_vector().filter(|it| !it.is_empty())?;
        let mut cells = self.stored_cells(stored, batch)?;
        self.budget
            .note_work(batch.len * query.len() / COMPONENTS_PER_WORK);
        if cells.contains(&Cell::Omitted) {
            return self.map_embeddings(stored, batch, |it| {
                score(similarity, it.iter().map(|it| f64::from(*it)), &query)
            });
        }
        for cell in &mut cells {
            *cell = match *cell {
                Cell::Null => Cell::Null,
                Cell::Vector {
                    bytes,
                    is_double: true,
                    ..
                } => score(similarity, doubles(bytes), &query)?,
                Cell::Vector { bytes, .. } => score(similarity, singles(bytes), &query)?,
                _ => return None,
            };
        }
        Some(cells)
    }

    /// If the expression is the embedding of the batch's nodes: a cell for each that has one, and null for the others.
    pub(super) fn map_embeddings(
        &self,
        expr: &Expr,
        batch: &Batch<'v>,
        cell: impl Fn(&[f32]) -> Option<Cell<'static>>,
    ) -> Option<Vec<Cell<'v>>> {
        let (nodes, key) = match expr {
            Expr::Property(node, key) if let Expr::Slot(slot) = **node => {
                (batch.nodes(slot)?, key.token)
            }
            _ => return None,
        };
        let mut cells = vec![Cell::Null; batch.len];
        self.columns()?
            .embeddings(nodes, key, &mut |at, components| {
                cells[at] = cell(components)?;
                Some(())
            })?;
        Some(cells)
    }
}

fn score(
    similarity: Similarity,
    vector: impl ExactSizeIterator<Item = f64>,
    query: &[f64],
) -> Option<Cell<'static>> {
    (vector.len() == query.len())
        .then(|| similarity.of(vector.zip(query.iter().copied())))?
        .map(Cell::Float)
}
