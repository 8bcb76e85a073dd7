//! Points in a space's past, which any read may name (ADR 0026).

mod anchors;
mod revisions;

pub(in crate::api) use self::revisions::POINT_SEPARATOR;
