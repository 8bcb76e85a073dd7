//! What is known of a value before the statement runs.

use crate::value::Types;

/// Every value may also be null, so null is in neither set, and its literal has the type `ANY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StaticType {
    pub types: Types,
    /// The types of the elements, if the value is a list.
    pub elements: Types,
}

impl StaticType {
    pub const ANY: Self = Self::of(Types::ANY);
    pub const BOOLEAN: Self = Self::of(Types::BOOLEAN);
    pub const INTEGER: Self = Self::of(Types::INTEGER);
    pub const MAP: Self = Self::of(Types::MAP);
    pub const PATH: Self = Self::of(Types::PATH);

    pub const fn of(types: Types) -> Self {
        Self {
            types: types.without(Types::NULL),
            elements: Types::ANY.without(Types::NULL),
        }
    }

    pub const fn list_of(element: Self) -> Self {
        Self {
            types: Types::LIST,
            elements: element.types,
        }
    }

    /// What iterating over the value, or indexing it, gives.
    pub fn element(self) -> Self {
        if self.is(Types::LIST) {
            Self::of(self.elements)
        } else {
            Self::ANY
        }
    }

    pub fn or(self, other: Self) -> Self {
        Self {
            types: self.types.or(other.types),
            elements: self.elements.or(other.elements),
        }
    }

    pub fn may_be(self, types: Types) -> bool {
        self.types.intersects(types)
    }

    /// Whether the value certainly has one of `types`.
    pub fn is(self, types: Types) -> bool {
        types.contains(self.types)
    }
}
