//! Expressions that iterate over a list.

use engram_types::planted;
use rustc_hash::FxHashSet;

use super::Executor;
use super::table::{ENTRY_BYTES, is_same};
use crate::budget::Reservation;
use crate::error::Result;
use crate::plan::expression::{Expr, Iteration, Reduce, Slot};
use crate::syntax::ast::Quantifier;
use crate::value::{List, Value, operators};

/// A shorter list is searched linearly.
pub(super) const HASHED_LENGTH_MIN: planted::Limit = planted::limit(16, 3);
/// A list is hashed once it has been searched this often, which costs about as much as hashing it.
const SEARCHES_BEFORE_HASHING: usize = 8;

/// The list that one `IN` searched last.
pub(super) struct MemberSet<'a> {
    list: Value,
    searches: usize,
    members: FxHashSet<Value>,
    held: Reservation<'a>,
}

impl<'a> Executor<'a> {
    pub(super) fn is_member(
        &mut self,
        item: &Value,
        list: &Value,
        set: Slot,
    ) -> Result<Option<bool>> {
        // For these types, equality and equivalence are the same.
        let is_simple = matches!(
            item,
            Value::Int(_) | Value::String(_) | Value::Node(_) | Value::Relationship(_)
        );
        let items = list.as_list().map_or(&[][..], |it| it);
        if is_simple
            && items.len() >= HASHED_LENGTH_MIN.get()
            && let Some(members) = self.member_set(list, set)?
        {
            let is_found = members.contains(item);
            return Ok((is_found || !members.contains(&Value::Null)).then_some(is_found));
        }
        self.weigh(list)?;
        operators::is_in(item, list)
    }

    /// The members of the list, if this `IN` has hashed them.
    pub(super) fn hashed_members(&self, list: &Value, set: Slot) -> Option<&FxHashSet<Value>> {
        let set = self
            .member_sets
            .get(&set)
            .filter(|it| is_same(&it.list, list))?;
        Some(&set.members).filter(|it| !it.is_empty())
    }

    /// The members of a list that one `IN` searches again and again, if there is memory to spare for them.
    fn member_set(&mut self, list: &Value, slot: Slot) -> Result<Option<&FxHashSet<Value>>> {
        let items = list.as_list().map_or(&[][..], |it| it);
        if self
            .member_sets
            .get(&slot)
            .is_none_or(|it| !is_same(&it.list, list))
        {
            self.member_sets.remove(&slot);
            let bytes = list.size_bytes() + items.len() * ENTRY_BYTES;
            if bytes > self.budget.bytes_left() / 4 {
                return Ok(None);
            }
            let mut set = MemberSet {
                list: list.clone(),
                searches: 0,
                members: FxHashSet::default(),
                held: self.budget.reserve(),
            };
            set.held.grow(bytes)?;
            self.member_sets.insert(slot, set);
        }
        Ok(self.member_sets.get_mut(&slot).and_then(|set| {
            set.searches += 1;
            if set.searches == SEARCHES_BEFORE_HASHING {
                set.members.extend(items.iter().cloned());
            }
            Some(&set.members).filter(|it| !it.is_empty())
        }))
    }

    /// The list to iterate over, which counts against the memory limit meanwhile; none for null.
    fn iterated(&mut self, expr: &Expr) -> Result<Option<(List, Reservation<'a>)>> {
        let (value, mut held) = (self.evaluate(expr)?, self.budget.reserve());
        held.grow(expr.new_bytes(&value))?;
        match value {
            Value::List(list) => Ok(Some((list, held))),
            Value::Null => Ok(None),
            // As in Neo4j, a property may hold one value or several.
            single => Ok(Some((List::from_iter([single]), held))),
        }
    }

    fn test_item(&mut self, iteration: &Iteration, item: &Value) -> Result<Option<bool>> {
        self.budget.work(1)?;
        self.row[iteration.slot] = item.clone();
        iteration
            .predicate
            .as_ref()
            .map_or(Ok(Some(true)), |it| self.test(it))
    }

    pub(super) fn comprehension(
        &mut self,
        iteration: &Iteration,
        projection: Option<&Expr>,
    ) -> Result<Value> {
        let Some((list, mut held)) = self.iterated(&iteration.list)? else {
            return Ok(Value::Null);
        };
        let mut values = Vec::new();
        for item in &list {
            if self.test_item(iteration, item)? == Some(true) {
                let value = projection.map_or_else(|| Ok(item.clone()), |it| self.evaluate(it))?;
                held.grow(value.size_bytes())?;
                values.push(value);
            }
        }
        self.row[iteration.slot] = Value::Null;
        Value::list(values)
    }

    pub(super) fn quantified(
        &mut self,
        quantifier: Quantifier,
        iteration: &Iteration,
    ) -> Result<Option<bool>> {
        let result = self.quantify(quantifier, iteration);
        self.row[iteration.slot] = Value::Null;
        result
    }

    fn quantify(&mut self, quantifier: Quantifier, iteration: &Iteration) -> Result<Option<bool>> {
        let Some((list, _held)) = self.iterated(&iteration.list)? else {
            return Ok(None);
        };
        let (mut has_true, mut has_null) = (false, false);
        for item in &list {
            match (quantifier, self.test_item(iteration, item)?) {
                (Quantifier::All, Some(false)) | (Quantifier::None, Some(true)) => {
                    return Ok(Some(false));
                }
                (Quantifier::Any, Some(true)) => return Ok(Some(true)),
                (Quantifier::Single, Some(true)) if has_true => return Ok(Some(false)),
                (_, Some(value)) => has_true |= value,
                (_, None) => has_null = true,
            }
        }
        Ok((!has_null).then_some(match quantifier {
            Quantifier::All | Quantifier::None => true,
            Quantifier::Any | Quantifier::Single => has_true,
        }))
    }

    pub(super) fn reduce(&mut self, reduce: &Reduce) -> Result<Value> {
        let mut total = self.evaluate(&reduce.initial)?;
        let Some((list, _held)) = self.iterated(&reduce.list)? else {
            return Ok(Value::Null);
        };
        let mut held = self.budget.reserve();
        for item in &list {
            self.budget.work(1)?;
            held.cover(total.size_bytes())?;
            (self.row[reduce.accumulator], self.row[reduce.slot]) = (total, item.clone());
            total = self.evaluate(&reduce.step)?;
        }
        (self.row[reduce.accumulator], self.row[reduce.slot]) = (Value::Null, Value::Null);
        Ok(total)
    }
}
