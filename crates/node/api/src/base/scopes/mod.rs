//! Calls in one scope (ADR 0046).
//!
//! A request names a scope as `SPACE{SCOPE}`. The doors [`enter`] it before the operation and [`leave`] it afterwards, so
//! operations see only stored ids and confined filters. Their copy of the space has only the scope's partition.
//!
//! What must hold: no id or filter of a request reaches an operation untranslated, and no reply shows an id outside the
//! scope. A message without a line in [`messages`] does not compile.

mod messages;
pub(crate) mod records;

use engram_core::derivation::ID_FIELDS;
use engram_core::filter::Filter;
use engram_core::planted;
use engram_core::scope::{Scope, split_space};
use engram_core::text::document::{DOCUMENT, PROPERTY, SCOPED};
use engram_core::types::{Value, Values};
use engram_proto::v1::{self, value::Kind};
use futures::{TryStreamExt as _, stream};

use super::Base;
use super::failure::{Failure, InputError};
use crate::Answers;

/// The revision that a name stands for, and its scope.
pub fn parse(name: &str) -> Result<(&str, Option<Scope>), InputError> {
    let (revision, scope) = split_space(name);
    Ok((revision, scope.map(checked).transpose()?))
}

pub(crate) fn checked(name: &str) -> Result<Scope, InputError> {
    Scope::new(name).map_err(|why| {
        InputError::Invalid(format!(
            "{why}, and ends a name, as in SPACE@BRANCH:POINT{{SCOPE}}"
        ))
    })
}

pub(super) fn takes_no_scope() -> InputError {
    InputError::Invalid("this call concerns a whole space, and takes no scope".into())
}

impl Base {
    /// Translates a request if it names a scope, and returns that.
    pub fn enter_scope(
        &self,
        scope: Option<&str>,
        request: &mut dyn ScopedRequest,
    ) -> Result<Option<Scope>, Failure> {
        let Some(scope) = scope.map(checked).transpose()? else {
            return Ok(None);
        };
        request.enter(&scope)?;
        Ok(Some(scope))
    }
}

pub(crate) fn leave<T: Ids>(scope: Option<&Scope>, mut reply: T) -> T {
    if let Some(scope) = scope {
        reply.translate(Way::Out(scope));
    }
    reply
}

pub trait ScopedRequest {
    fn enter(&mut self, scope: &Scope) -> Result<(), InputError>;
}

#[derive(Clone, Copy)]
pub enum Way<'a> {
    /// From plain ids to stored ones.
    In(&'a Scope),
    Out(&'a Scope),
}

/// What holds ids of memories.
pub trait Ids {
    /// False if one is outside the scope. The nearest list around it then drops its item.
    fn translate(&mut self, way: Way<'_>) -> bool;
}

/// An empty id stands for none.
impl Ids for String {
    fn translate(&mut self, way: Way<'_>) -> bool {
        match way {
            _ if self.is_empty() => {}
            Way::In(scope) => *self = scope.stored_id(self),
            Way::Out(scope) => {
                *self = scope.plain_id(self).unwrap_or_default().to_owned();
                return !self.is_empty();
            }
        }
        true
    }
}

impl<T: Ids> Ids for Vec<T> {
    fn translate(&mut self, way: Way<'_>) -> bool {
        self.retain_mut(|item| item.translate(way));
        true
    }
}

impl<T: Ids> Ids for Option<T> {
    fn translate(&mut self, way: Way<'_>) -> bool {
        self.as_mut().is_none_or(|it| it.translate(way))
    }
}

impl Ids for Box<v1::Memory> {
    fn translate(&mut self, way: Way<'_>) -> bool {
        (**self).translate(way)
    }
}

impl<T: Ids + Send + 'static> Ids for Answers<T> {
    fn translate(&mut self, (Way::In(scope) | Way::Out(scope)): Way<'_>) -> bool {
        let (scope, replies) = (
            scope.clone(),
            std::mem::replace(self, Box::pin(stream::empty())),
        );
        *self = Box::pin(replies.map_ok(move |reply| leave(Some(&scope), reply)));
        true
    }
}

/// The ids in a memory's property `engram`. With them an export of a scope equals that of a space of its own.
fn translate_marks(marks: Option<&mut v1::Value>, way: Way<'_>) {
    let Some(Kind::Object(marks)) = marks.and_then(|it| it.kind.as_mut()) else {
        return;
    };
    for field in ID_FIELDS {
        let ids = match marks.fields.get_mut(field) {
            Some(v1::Value {
                kind: Some(Kind::List(list)),
            }) => &mut list.items[..],
            Some(id) => std::slice::from_mut(id),
            None => continue,
        };
        for id in ids {
            if let Some(Kind::Text(id)) = &mut id.kind {
                id.translate(way);
            }
        }
    }
    match way {
        Way::In(_) if marks.fields.contains_key(DOCUMENT) => {
            let kind = Some(Kind::Boolean(true));
            marks.fields.insert(SCOPED.to_owned(), v1::Value { kind });
        }
        Way::In(_) => {}
        Way::Out(_) => drop(marks.fields.remove(SCOPED)),
    }
}

/// As [`translate_marks`], among the properties of a memory as the engine has them.
pub fn translate_marks_in(properties: &mut Values, way: Option<Way<'_>>) {
    if let Some(way) = way
        && let Some(marks) = properties.get_mut(PROPERTY)
    {
        let mut translated = v1::Value::from(&*marks);
        translate_marks(Some(&mut translated), way);
        *marks = Value::try_from(translated).unwrap_or(Value::Null);
    }
}

fn confine(filter: &mut String, scope: &Scope) -> Result<(), InputError> {
    let confined = match filter.as_str() {
        "" if planted!("scope-without-filter") => return Ok(()),
        "" => Ok(Filter::of_scope(scope)),
        text => Filter::parse(text)?.within(scope),
    };
    let what = "an id in the filter";
    *filter = (confined.map_err(|why| InputError::MemoryId { what, why })?).to_string();
    Ok(())
}
