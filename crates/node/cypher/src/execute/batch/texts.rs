//! Texts that a batch computes, as in `toLower(n.name)` and `type(r)`. They lie in a buffer of the caller, so they serve
//! tests and the keys of groups, which keep no cell.

use std::borrow::Cow;

use engram_types::value::Cell;

use super::{Batch, VALUE_BYTES_MAX};
use crate::execute::Executor;
use crate::execute::table::BYTES_PER_WORK;
use crate::functions::{Function, GraphFunction, Kind};
use crate::plan::expression::Expr;
use crate::store::Store;
use crate::value::cell::plain;
use crate::value::{Types, Value};

/// The text of each row.
#[derive(Default)]
pub(in crate::execute) struct Texts {
    bytes: Vec<u8>,
    /// `None` is null.
    bounds: Vec<Option<(usize, usize)>>,
}

impl Texts {
    /// Returns the copy, unless there is no room.
    #[inline]
    fn push(&mut self, text: &[u8]) -> Option<&mut [u8]> {
        let start = Some(self.bytes.len()).filter(|it| it + text.len() <= VALUE_BYTES_MAX)?;
        self.bytes.extend_from_slice(text);
        self.bounds.push(Some((start, self.bytes.len())));
        Some(&mut self.bytes[start..])
    }

    fn cells(&self) -> Vec<Cell<'_>> {
        let text = |(start, end): (usize, usize)| Cell::Text(&self.bytes[start..end]);
        self.bounds
            .iter()
            .map(|it| it.map_or(Cell::Null, text))
            .collect()
    }
}

/// What a function does to ASCII, if it changes the case.
fn case_change(function: &Function) -> Option<fn(&mut [u8])> {
    match function.name {
        "toLower" | "lower" => Some(<[u8]>::make_ascii_lowercase),
        "toUpper" | "upper" => Some(<[u8]>::make_ascii_uppercase),
        _ => None,
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    /// As [`Self::cells`], and also for a function that returns a text. `texts` must be empty.
    pub(in crate::execute) fn cells_with<'t>(
        &self,
        expr: &'v Expr,
        batch: &'t Batch<'v>,
        texts: &'t mut Texts,
    ) -> Option<Cow<'t, [Cell<'t>]>> {
        match expr {
            Expr::Function(function, arguments) if function.result == Types::STRING => {
                self.compute_texts(function, arguments, batch, texts)?;
                self.budget.note_work(texts.bytes.len() / BYTES_PER_WORK);
                Some(Cow::Owned(texts.cells()))
            }
            // A `Cow` cannot shorten the lifetime of its items.
            _ => Some(match self.cells(expr, batch)? {
                Cow::Borrowed(cells) => Cow::Borrowed(cells),
                Cow::Owned(cells) => Cow::Owned(cells),
            }),
        }
    }

    fn compute_texts(
        &self,
        function: &Function,
        arguments: &'v [Expr],
        batch: &Batch<'v>,
        texts: &mut Texts,
    ) -> Option<()> {
        if let (Kind::Graph(GraphFunction::Type), [Expr::Slot(slot)]) = (function.kind, arguments) {
            for kind in self.columns?.types(batch.relationships(*slot)?)? {
                texts.push(self.graph.name(kind).ok()?.as_bytes())?;
            }
            return Some(());
        }
        let (first, rest) = arguments.split_first().filter(|_| function.is_stable())?;
        let (mut inner, mut values) = (Texts::default(), vec![Value::Null]);
        for argument in rest {
            values.push(self.invariant(argument, batch)?);
        }
        let (cells, change) = (
            self.cells_with(first, batch, &mut inner)?,
            case_change(function),
        );
        for cell in cells.iter() {
            if let (Cell::Text(text), Some(change)) = (cell, change)
                && text.is_ascii()
            {
                change(texts.push(text)?);
                continue;
            }
            values[0] = plain(cell);
            let value = self.apply(function, &values).ok()?;
            if value.is_null() {
                texts.bounds.push(None);
            } else {
                texts.push(value.as_str()?.as_bytes())?;
            }
        }
        Some(())
    }
}
