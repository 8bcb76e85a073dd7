//! Converts in both directions from one list of fields, so that encoding and decoding cannot drift apart.
//!
//! The macros expect [`Field`], [`DecodeError`] and the module `wire` to be in scope. The control plane uses two of
//! them for its log, with a trait and an error of its own.

use std::collections::{BTreeMap, BTreeSet};

use engram_types::model::SortedMap;

use crate::convert::DecodeError;

/// A type that a log entry holds as `W`.
pub(super) trait Field<W>: Sized {
    fn encode(value: &Self) -> W;

    /// `what` names the field in an error.
    fn decode(what: &'static str, wire: W) -> Result<Self, DecodeError>;
}

impl<T: Field<W>, W> Field<Option<W>> for Option<T> {
    fn encode(value: &Self) -> Option<W> {
        value.as_ref().map(T::encode)
    }

    fn decode(what: &'static str, wire: Option<W>) -> Result<Self, DecodeError> {
        wire.map(|it| T::decode(what, it)).transpose()
    }
}

impl<T: Field<W>, W> Field<Vec<W>> for Vec<T> {
    fn encode(value: &Self) -> Vec<W> {
        value.iter().map(T::encode).collect()
    }

    fn decode(what: &'static str, wire: Vec<W>) -> Result<Self, DecodeError> {
        wire.into_iter().map(|it| T::decode(what, it)).collect()
    }
}

impl<T: Field<W> + Ord, W> Field<Vec<W>> for BTreeSet<T> {
    fn encode(value: &Self) -> Vec<W> {
        value.iter().map(T::encode).collect()
    }

    fn decode(what: &'static str, wire: Vec<W>) -> Result<Self, DecodeError> {
        wire.into_iter().map(|it| T::decode(what, it)).collect()
    }
}

impl<T: Field<W>, W> Field<BTreeMap<String, W>> for SortedMap<String, T> {
    fn encode(value: &Self) -> BTreeMap<String, W> {
        let entry = |(key, it): (&String, &T)| (key.clone(), T::encode(it));
        value.iter().map(entry).collect()
    }

    fn decode(what: &'static str, wire: BTreeMap<String, W>) -> Result<Self, DecodeError> {
        let entry = |(key, it)| Ok((key, T::decode(what, it)?));
        wire.into_iter().map(entry).collect()
    }
}

/// Types that take one expression to encode, and one to decode.
#[macro_export]
macro_rules! fields {
    ($($($own:ty),+ as $wire:ty: |$value:ident| $encode:expr, |$what:pat_param, $given:ident| $decode:expr;)*) => {$($(
        impl Field<$wire> for $own {
            fn encode($value: &Self) -> $wire {
                $encode
            }

            fn decode($what: &'static str, $given: $wire) -> Result<Self, DecodeError> {
                $decode
            }
        }
    )+)*};
}

/// A struct and its message. Fields are decoded in the order of the list.
///
/// `field = "name"` gives a field's name in errors. A struct that is not exhaustive is made by `new`, and its other
/// fields are assigned; there, `field as name` gives the name in the message.
macro_rules! message {
    ($own:ident as $wire:ident { $($field:ident $(= $what:literal)?),* }) => {
        impl Field<wire::$wire> for $own {
            fn encode(value: &Self) -> wire::$wire {
                wire::$wire { $($field: Field::encode(&value.$field)),* }
            }

            fn decode(_: &'static str, message: wire::$wire) -> Result<Self, DecodeError> {
                let wire::$wire { $($field),* } = message;
                Ok(Self { $($field: Field::decode([$($what,)? stringify!($field)][0], $field)?),* })
            }
        }
    };
    ($own:ident::new($($first:ident),*) as $wire:ident { $($field:ident $(as $name:ident)?),* }) => {
        impl Field<wire::$wire> for $own {
            fn encode(value: &Self) -> wire::$wire {
                $(let $field = Field::encode(&value.$field);)*
                wire::$wire { $($first: Field::encode(&value.$first),)* $($($name:)? $field),* }
            }

            #[allow(unused_mut, reason = "`new` may take all fields")]
            fn decode(_: &'static str, message: wire::$wire) -> Result<Self, DecodeError> {
                let wire::$wire { $($first,)* $($($name:)? $field),* } = message;
                let mut value = Self::new($(Field::decode(stringify!($first), $first)?),*);
                $(value.$field = Field::decode(stringify!($field), $field)?;)*
                Ok(value)
            }
        }
    };
}

/// An enum and the oneof with the same variants. Those in the first braces hold one field on both sides. The fields of
/// the others travel in a message, where `field as name` gives another name. Variants whose two shapes differ
/// follow `except`, as match arms.
#[macro_export]
macro_rules! oneof {
    ($own:ident as $wire:ident { $($plain:ident($only:ident),)* } and {
        $($variant:ident $(($($item:ident),*))? $({ $($field:ident $(as $name:ident)?),* })? in $message:ident,)*
    } $(except {
        encode { $($value:pat => $encoded:expr,)* }
        decode { $($given:pat => $decoded:expr,)* }
    })?) => {
        impl Field<$wire> for $own {
            fn encode(value: &Self) -> $wire {
                match value {
                    $(Self::$plain($only) => $wire::$plain(Field::encode($only)),)*
                    $(Self::$variant $(($($item),*))? $({ $($field),* })? => {
                        $($(let $field = Field::encode($field);)*)?
                        $wire::$variant(wire::$message {
                            $($($item: Field::encode($item)),*)?
                            $($($($name:)? $field),*)?
                        })
                    })*
                    $($($value => $encoded,)*)?
                }
            }

            fn decode(_: &'static str, oneof: $wire) -> Result<Self, DecodeError> {
                Ok(match oneof {
                    $($wire::$plain($only) => Self::$plain(Field::decode(stringify!($only), $only)?),)*
                    $($wire::$variant(wire::$message { $($($item),*)? $($($($name:)? $field),*)? }) => Self::$variant
                        $(($(Field::decode(stringify!($item), $item)?),*))?
                        $({ $($field: Field::decode(stringify!($field), $field)?),* })?,
                    )*
                    $($($given => $decoded,)*)?
                })
            }
        }
    };
}

/// Gives a type its public conversions, and lets other messages hold it as a required field.
macro_rules! conversions {
    ($($own:ty as $wire:ty),*) => {$(
        impl From<&$own> for $wire {
            fn from(value: &$own) -> Self {
                Field::encode(value)
            }
        }

        impl TryFrom<$wire> for $own {
            type Error = DecodeError;

            fn try_from(message: $wire) -> Result<Self, DecodeError> {
                Field::decode("", message)
            }
        }

        super::field::fields! {
            $own as Option<$wire>: |it| Some(it.into()), |what, it| super::required(what, it)?.try_into();
        }
    )*};
}

pub(super) use {conversions, fields, message, oneof};
