//! The similarity of a column's vectors to one query, without building a list for each.

use engram_types::value::{Cell, doubles, singles};

use super::Batch;
use crate::execute::Executor;
use crate::functions::Function;
use crate::plan::expression::Expr;
use crate::schema::Similarity;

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
        let ([stored @ Expr::Property(..), query] | [query, stored]) = arguments else {
            return None;
        };
        let query = match query {
            Expr::Constant(value) => value,
            Expr::Once(slot, _) => self.constants.get(slot)?,
            _ => return None,
        };
        let query = query.as_list()?.to_vector().filter(|it| !it.is_empty())?;
        let mut cells = self.stored_cells(stored, batch)?;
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
