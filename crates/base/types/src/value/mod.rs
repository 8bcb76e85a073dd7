//! The one value that filters, indexes, constraints and Cypher compare: [`ValueRef`].
//!
//! The stored types are forms of it. [`Value`] owns one, [`PropertyValue`] holds the simple ones of a record, and
//! Cypher's value adds the types that are stored under [`tags`]. Each lends a `ValueRef` without a copy.
//!
//! What must hold: [`ValueRef::compare`], [`ValueRef::equality_key`] and the order of [`NumberKey`] agree, so that an
//! index finds what a scan finds. The derived `==` of the stored types tells whether a stored form has changed, and
//! so tells 3 from 3.0.

mod cell;
mod compare;
mod number;
mod properties;
pub mod tags;

pub use cell::{Cell, doubles, singles};
pub use number::{Number, NumberKey};
pub use properties::{PropertiesRef, join_properties, split_properties, top_level_keys};

use crate::model::{PropertyValue, Value, Values};

/// A borrowed value, whichever type stores it.
#[derive(Clone, Copy, Debug)]
pub enum ValueRef<'a> {
    Null,
    Boolean(bool),
    Number(Number),
    Text(&'a str),
    List(ListRef<'a>),
    Object(&'a Values),
}

/// The two stored forms of a list.
#[derive(Clone, Copy, Debug)]
pub enum ListRef<'a> {
    Texts(&'a [String]),
    Values(&'a [Value]),
}

impl<'a> ValueRef<'a> {
    /// Whether it is neither a list nor an object.
    #[inline]
    pub fn is_scalar(self) -> bool {
        !matches!(self, Self::List(_) | Self::Object(_))
    }

    /// The members of a list. Any other value has none.
    #[inline]
    pub fn members(self) -> impl Iterator<Item = ValueRef<'a>> {
        let (texts, values): (&[String], &[Value]) = match self {
            Self::List(ListRef::Texts(texts)) => (texts, &[]),
            Self::List(ListRef::Values(values)) => (&[], values),
            _ => (&[], &[]),
        };
        let texts = texts.iter().map(|text| Self::Text(text));
        texts.chain(values.iter().map(Value::view))
    }

    /// The objects in which a property path continues: the value itself, or those in a list, however deeply lists nest.
    #[inline]
    pub fn objects(self) -> impl Iterator<Item = &'a Values> {
        let (own, mut items) = match self {
            Self::Object(fields) => (Some(fields), [].iter()),
            Self::List(ListRef::Values(items)) => (None, items.iter()),
            _ => (None, [].iter()),
        };
        let mut outer = Vec::new();
        own.into_iter().chain(std::iter::from_fn(move || {
            loop {
                match items.next() {
                    Some(Value::Object(fields)) => return Some(fields),
                    Some(Value::List(inner)) => {
                        outer.push(std::mem::replace(&mut items, inner.iter()));
                    }
                    Some(_) => {}
                    None => items = outer.pop()?,
                }
            }
        }))
    }

    pub fn to_value(self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Boolean(boolean) => Value::Boolean(boolean),
            Self::Number(Number::Integer(integer)) => Value::Integer(integer),
            Self::Number(Number::Float(float)) => Value::Float(float),
            Self::Text(text) => Value::Text(text.to_owned()),
            Self::List(_) => Value::List(self.members().map(Self::to_value).collect()),
            Self::Object(fields) => Value::Object(fields.clone()),
        }
    }
}

impl Value {
    #[inline]
    pub fn view(&self) -> ValueRef<'_> {
        match self {
            Self::Null => ValueRef::Null,
            Self::Boolean(boolean) => ValueRef::Boolean(*boolean),
            Self::Integer(integer) => ValueRef::Number(Number::Integer(*integer)),
            Self::Float(float) => ValueRef::Number(Number::Float(*float)),
            Self::Text(text) => ValueRef::Text(text),
            Self::List(items) => ValueRef::List(ListRef::Values(items)),
            Self::Object(fields) => ValueRef::Object(fields),
        }
    }

    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    pub fn as_list(&self) -> Option<&[Self]> {
        match self {
            Self::List(items) => Some(items),
            _ => None,
        }
    }

    pub fn as_object(&self) -> Option<&Values> {
        match self {
            Self::Object(fields) => Some(fields),
            _ => None,
        }
    }
}

impl PropertyValue {
    #[inline]
    fn view(&self) -> ValueRef<'_> {
        match self {
            Self::Text(text) => ValueRef::Text(text),
            Self::Number(float) => ValueRef::Number(Number::Float(*float)),
            Self::Boolean(boolean) => ValueRef::Boolean(*boolean),
            Self::List(texts) => ValueRef::List(ListRef::Texts(texts)),
        }
    }
}

#[cfg(test)]
mod tests;
