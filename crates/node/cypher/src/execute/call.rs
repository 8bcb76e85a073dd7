//! Calls procedures, and lists what `SHOW` asks for.

use super::{Caller, Executor, Flow, Sink, proceed};
use crate::algorithms::Meter;
use crate::algorithms::sharded::{NodeRows, Top};
use crate::budget::{Budget, Reservation};
use crate::error::{Error, ErrorKind, Result};
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{Call, Op};
use crate::procedures::{self, Context, Field, FieldType, Procedure, Rows, Signature};
use crate::syntax::ast::Listing;
use crate::value::{Types, Value};

/// The columns of [`NodeRows`].
const NODE_COLUMN: usize = 0;
const VALUE_COLUMN: usize = 1;

enum Yielded<'a> {
    Rows(Rows),
    Stream(Box<NodeRows<'a>>, Reservation<'a>),
}

struct Held<'a>(&'a Budget<'a>, Reservation<'a>);

impl Meter for Held<'_> {
    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.1.grow(bytes)
    }

    fn work(&self, units: usize) -> Result<()> {
        self.0.work(units)
    }
}

fn is_call(op: &Op, call: &Call) -> bool {
    matches!(op, Op::Call(it) if std::ptr::eq(it, call))
}

fn slot_of(call: &Call, column: usize) -> Option<Slot> {
    call.outputs.iter().find(|it| it.0 == column).map(|it| it.1)
}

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
        let arguments = arguments.collect::<Result<Vec<_>>>()?;
        let rows = match self.invoke(procedure, &arguments, call)? {
            Yielded::Rows(rows) => rows,
            Yielded::Stream(mut rows, held) => {
                return self.yield_stream(call, &mut rows, held, sink);
            }
        };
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

    fn yield_stream(
        &mut self,
        call: &Call,
        rows: &mut NodeRows<'a>,
        held: Reservation<'a>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let mut held = Held(self.budget, held);
        let with_nodes = (call.outputs.iter()).any(|it| it.0 == NODE_COLUMN && self.is_read[it.1]);
        loop {
            let (nodes, values) = rows.next_batch(with_nodes, &mut held)?;
            if values.is_empty() {
                return Ok(Flow::Continue);
            }
            self.budget.work(values.len())?;
            for (at, value) in values.iter().enumerate() {
                for &(column, slot) in &call.outputs {
                    self.row[slot] = match column {
                        NODE_COLUMN => nodes.get(at).map_or(Value::Null, |it| Value::Node(*it)),
                        _ => value.clone(),
                    };
                }
                proceed!(sink(self));
            }
        }
    }

    /// The limit of a sort by the call's second column, if the call's rows go there and none can fail on its way.
    fn top_after(&self, call: &Call) -> Option<Top> {
        let is_safe = |expr: &Expr| match expr {
            Expr::Property(of, _) => {
                matches!(**of, Expr::Slot(it) if Some(it) == slot_of(call, NODE_COLUMN))
            }
            other => matches!(other, Expr::Slot(_)),
        };
        let ops = self.program.plan.iter().map(|it| &it.op);
        let mut later = ops.skip_while(|it| !is_call(it, call)).skip(1);
        let passes =
            |op: &Op| matches!(op, Op::Project(items) if items.iter().all(|it| is_safe(&it.1)));
        let Op::Sort(sort) = later.find(|it| !passes(it))? else {
            return None;
        };
        let rows = |bound: &Expr| match bound.given(&self.options.parameters)? {
            Value::Int(count) => usize::try_from(*count).ok(),
            _ => None,
        };
        let skip = sort.window.skip.as_ref().map_or(Some(0), rows)?;
        let count = skip.saturating_add(rows(sort.window.limit.as_ref()?)?);
        let &(Expr::Slot(first), descends) = sort.keys.first()? else {
            return None;
        };
        (Some(first) == slot_of(call, VALUE_COLUMN) && sort.keys.iter().all(|it| is_safe(&it.0)))
            .then_some(Top { count, descends })
    }

    fn invoke(
        &mut self,
        procedure: Procedure<'_>,
        arguments: &[Value],
        call: &Call,
    ) -> Result<Yielded<'a>> {
        // A call may take long without counting any work.
        self.budget.check_interrupt()?;
        let top = self.top_after(call);
        // In a subquery, or after a write, a commit would split what the statement must keep together.
        let is_outermost = self.program.plan.iter().any(|it| is_call(&it.op, call));
        let may_commit = is_outermost && !self.graph.buffer.has_entities();
        let caller = Caller {
            options: self.options,
            procedures: self.procedures,
            running_operators: self.running_operators,
            text: self.text,
        };
        let mut context = Context::new(&mut self.graph, caller, procedure.signature().writes);
        (context.top, context.commit) = (top, self.options.commit_batch.filter(|_| may_commit));
        let rows = match procedure {
            Procedure::BuiltIn(procedure) => (procedure.call)(arguments, &mut context),
            Procedure::Supplied(signature) => {
                let supplied = self
                    .options
                    .procedures
                    .ok_or_else(|| unavailable(&signature.name))?;
                supplied.call(signature, arguments, &mut context)
            }
        }?;
        Ok(match context.into_stream() {
            Some((stream, held)) => Yielded::Stream(Box::new(stream), held),
            None => Yielded::Rows(rows),
        })
    }

    pub(super) fn show(
        &mut self,
        listing: Listing,
        columns: &[(&str, Slot)],
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        for row in procedures::listing_rows(listing, &self.graph, self.procedures, self.options)? {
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
        (FieldType::Integer, _) if let Some(number) = value.as_whole() => Ok(Value::Int(number)),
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
