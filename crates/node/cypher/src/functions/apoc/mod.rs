//! The functions of APOC and GDS, Neo4j's libraries, that applications call. They are no part of the language.

mod coll;
mod convert;
mod entities;
mod map;
mod similarity;
mod text;

pub(crate) use entities::type_of;
pub(crate) use text::formatted;

use super::{Call, Function, Parameter, optional, required};
use crate::value::{List, Map, Types};
use crate::{Result, Value};

pub(super) const GROUPS: [(&str, &[Function]); 6] = [
    ("APOC: lists", coll::FUNCTIONS),
    ("APOC: maps", map::FUNCTIONS),
    ("APOC: text", text::FUNCTIONS),
    ("APOC: similar texts", similarity::FUNCTIONS),
    ("APOC: conversion", convert::FUNCTIONS),
    (
        "APOC and GDS: nodes, relationships and types",
        entities::FUNCTIONS,
    ),
];

/// Where APOC takes a map, it also takes the properties of a node or a relationship.
const KEYED: Types = Types::MAP.or(Types::ENTITY);

const fn list(name: &'static str) -> Parameter {
    required(name, Types::LIST)
}

const fn text(name: &'static str) -> Parameter {
    required(name, Types::STRING)
}

const fn any(name: &'static str) -> Parameter {
    required(name, Types::ANY)
}

/// It may be a whole float, as JavaScript sends it.
const fn whole(name: &'static str) -> Parameter {
    required(name, Types::NUMBER)
}

const fn flag(name: &'static str) -> Parameter {
    optional(name, Types::BOOLEAN)
}

fn collected<T: Into<Value>>(items: impl IntoIterator<Item = T>) -> Result<Value> {
    Value::List(List::from_iter(items)).within_limits()
}

impl<'a> Call<'a> {
    /// Null, or an argument that is left out, is an empty list.
    fn items(&self, index: usize) -> &'a [Value] {
        self.optional(index)
            .and_then(Value::as_list)
            .map_or(&[], |it| it)
    }

    fn keyed(&self, index: usize) -> Result<Map> {
        self.entries_of(self.optional(index).unwrap_or(&Value::Null))
    }

    fn text_or(&self, index: usize, default: &'a str) -> &'a str {
        self.optional(index)
            .and_then(Value::as_str)
            .unwrap_or(default)
    }

    fn flag_or(&self, index: usize, default: bool) -> bool {
        self.optional(index)
            .and_then(Value::as_bool)
            .unwrap_or(default)
    }

    fn whole_or(&self, index: usize, default: i64) -> Result<i64> {
        let Some(given) = self.optional(index).filter(|it| !it.is_null()) else {
            return Ok(default);
        };
        given
            .as_whole()
            .ok_or_else(|| self.invalid(format!("argument {} must be a whole number", index + 1)))
    }

    /// `None` if it is negative.
    fn position(&self, index: usize, default: i64) -> Result<Option<usize>> {
        Ok(usize::try_from(self.whole_or(index, default)?).ok())
    }

    /// A number below `count`, which is not 0.
    fn random_below(&self, count: usize) -> usize {
        ((u128::from(self.random()) * count as u128) >> u64::BITS) as usize
    }
}
