//! The two maps in which a memory stores its properties, seen as one, and the paths into them.

use super::ValueRef;
use crate::model::{PropertyValue, SimpleValues, Value, Values, set_property};

/// All properties of a memory.
#[derive(Clone, Copy)]
pub struct PropertiesRef<'a> {
    simple: &'a SimpleValues,
    exact: &'a Values,
}

impl<'a> PropertiesRef<'a> {
    pub fn new(simple: &'a SimpleValues, exact: &'a Values) -> Self {
        Self { simple, exact }
    }

    pub fn get(self, key: &str) -> Option<ValueRef<'a>> {
        let simple = self.simple.get(key).map(PropertyValue::view);
        simple.or_else(|| Some(self.exact.get(key)?.view()))
    }

    /// Visits one map after the other, so the keys are not sorted.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = (&'a String, ValueRef<'a>)> {
        let simple = self.simple.iter().map(|(key, it)| (key, it.view()));
        simple.chain(self.exact.iter().map(|(key, it)| (key, it.view())))
    }

    /// Whether any value at `path` passes. A dot separates two keys or is part of one key.
    pub(crate) fn any_at(self, path: &str, passes: &dyn Fn(ValueRef<'_>) -> bool) -> bool {
        self.simple.get(path).is_some_and(|it| passes(it.view()))
            || any_in(self.exact, path, passes)
    }
}

fn any_in(object: &Values, path: &str, passes: &dyn Fn(ValueRef<'_>) -> bool) -> bool {
    let below = |(dot, _)| {
        let has_rest = |inner| any_in(inner, &path[dot + 1..], passes);
        let outer = object.get(&path[..dot]);
        outer.is_some_and(|it| it.view().objects().any(has_rest))
    };
    object.get(path).is_some_and(|it| passes(it.view())) || path.match_indices('.').any(below)
}

/// The keys of the properties that may have values at `path`.
pub fn top_level_keys(path: &str) -> impl Iterator<Item = &str> {
    let outer = path.match_indices('.').map(|(dot, _)| &path[..dot]);
    outer.chain([path])
}

/// Turns a memory's two maps into one.
pub fn join_properties(simple: SimpleValues, mut exact: Values) -> Values {
    exact.extend(simple.into_iter().map(|(key, it)| (key, it.into())));
    exact
}

/// The inverse of [`join_properties`].
pub fn split_properties(mut all: Values) -> (SimpleValues, Values) {
    let mut simple = SimpleValues::new();
    simple.reserve(all.values().filter(|it| it.is_simple()).count());
    for (key, value) in all.extract_if(Value::is_simple) {
        set_property(&mut simple, &mut Values::new(), key, value);
    }
    all.shrink_to_fit();
    (simple, all)
}
