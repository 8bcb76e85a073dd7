//! Calls procedures, and lists what `SHOW` asks for.

use super::{Executor, Flow, Sink, proceed};
use crate::error::{Error, ErrorKind, Result};
use crate::plan::expression::Slot;
use crate::plan::operator::Call;
use crate::procedures::{self, Context, Field, FieldType, Procedure, Rows, Signature};
use crate::syntax::ast::Listing;
use crate::value::{Types, Value};

impl<'a> Executor<'a> {
    pub(super) fn call(&mut self, call: &Call, sink: Sink<'_, 'a>) -> Result<Flow> {
        let procedure =
            Procedure::find(&call.name, self.procedures).ok_or_else(|| unavailable(&call.name))?;
        let signature = procedure.signature();
        let arguments = self
            .evaluate_all(&call.arguments)?
            .into_iter()
            .zip(&signature.inputs);
        let arguments = arguments.map(|(value, input)| convert(value, input, signature));
        let rows = self.invoke(procedure, &arguments.collect::<Result<Vec<_>>>()?)?;
        if signature.outputs.is_empty() {
            return sink(self);
        }
        let mut held = self.budget.reserve();
        held.grow(rows.iter().flatten().map(Value::size_bytes).sum())?;
        for row in &rows {
            self.budget.work(1)?;
            for &(column, slot) in &call.outputs {
                self.row[slot] = row.get(column).cloned().unwrap_or_default();
            }
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    fn invoke(&mut self, procedure: Procedure<'_>, arguments: &[Value]) -> Result<Rows> {
        // A call may take long without counting any work.
        self.budget.check_interrupt()?;
        let mut context = Context::new(&mut self.graph, procedure.signature().writes);
        match procedure {
            Procedure::BuiltIn(procedure) => (procedure.call)(arguments, &mut context),
            Procedure::Supplied(signature) => {
                let supplied = self
                    .options
                    .procedures
                    .ok_or_else(|| unavailable(&signature.name))?;
                supplied.call(signature, arguments, &mut context)
            }
        }
    }

    pub(super) fn show(
        &mut self,
        listing: Listing,
        columns: &[(&str, Slot)],
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        for row in procedures::listing_rows(
            listing,
            &self.graph,
            self.procedures,
            self.options.databases,
        )? {
            for &(name, slot) in columns {
                self.row[slot] = row.get(name).cloned().unwrap_or_default();
            }
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }
}

fn unavailable(name: &str) -> Error {
    let message = format!("the procedure `{name}` is not available here");
    Error::new(ErrorKind::Procedure, "ProcedureNotFound", message)
}

fn convert(value: Value, input: &Field, signature: &Signature) -> Result<Value> {
    match (input.kind, &value) {
        (FieldType::Float, Value::Int(number)) => Ok(Value::Float(*number as f64)),
        (kind, _) if value.is_null() || kind.types().contains(Types::of(&value)) => Ok(value),
        (kind, _) => {
            let message = format!(
                "the argument `{}` of {} must be {}, but is {}",
                input.name,
                signature.name,
                kind.name(),
                value.type_name()
            );
            Err(Error::new(ErrorKind::Type, "InvalidArgumentType", message))
        }
    }
}
