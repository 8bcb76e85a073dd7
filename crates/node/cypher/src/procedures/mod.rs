//! Procedures: those built in, and the trait for the caller's own.

mod algorithms;
mod apoc;
mod catalog;
mod context;
mod gds;
mod listing;
mod signature;
mod structure;
pub mod transactions;

use std::sync::LazyLock;

pub(crate) use apoc::{PERIODIC_PREFIX, RelationshipFilter, failed_validation};
pub(crate) use catalog::DIALECT_VERSION;
pub use context::{Context, Written};
pub(crate) use gds::GDS_VERSION;
pub(crate) use listing::{
    constraint_type, index_type, listing_columns, listing_rows, required_databases,
};
pub use signature::{Field, FieldType, Signature};

use crate::error::Result;
use crate::value::Value;

/// What a procedure yields. Each row has one value for each output of the signature.
pub type Rows = Vec<Vec<Value>>;

/// The caller's procedures. One of them replaces a built-in procedure of the same name.
pub trait Procedures {
    /// There is one argument for each input of `signature`, of its type or null.
    fn call(
        &self,
        signature: &Signature,
        arguments: &[Value],
        context: &mut Context<'_, '_>,
    ) -> Result<Rows>;
}

pub(crate) struct BuiltIn {
    pub signature: Signature,
    /// Gets its arguments as [`Procedures::call`] does.
    pub call: fn(&[Value], &mut Context<'_, '_>) -> Result<Rows>,
}

pub(crate) fn built_ins() -> &'static [BuiltIn] {
    static ALL: LazyLock<Vec<BuiltIn>> = LazyLock::new(|| {
        let groups = [
            catalog::procedures(),
            algorithms::procedures(),
            structure::procedures(),
            apoc::procedures(),
            gds::procedures(),
        ];
        groups.into_iter().flatten().collect()
    });
    &ALL
}

/// A procedure that a statement calls.
#[derive(Clone, Copy)]
pub(crate) enum Procedure<'s> {
    BuiltIn(&'static BuiltIn),
    Supplied(&'s Signature),
}

impl<'s> Procedure<'s> {
    pub fn find(name: &str, supplied: &'s [Signature]) -> Option<Self> {
        let built_in = || built_ins().iter().find(|it| it.signature.name == name);
        let supplied = supplied.iter().find(|it| it.name == name);
        supplied
            .map(Self::Supplied)
            .or_else(|| built_in().map(Self::BuiltIn))
    }

    pub fn signature(self) -> &'s Signature {
        match self {
            Self::BuiltIn(procedure) => &procedure.signature,
            Self::Supplied(signature) => signature,
        }
    }
}
