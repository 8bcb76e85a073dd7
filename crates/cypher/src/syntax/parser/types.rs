//! The types after `IS ::`.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{Type, TypeKind};

/// A phrase comes before those that it starts with.
const NAMES: [(&str, TypeKind); 37] = [
    ("BOOLEAN", TypeKind::Boolean),
    ("BOOL", TypeKind::Boolean),
    ("STRING", TypeKind::String),
    ("VARCHAR", TypeKind::String),
    ("INTEGER", TypeKind::Integer),
    ("INT", TypeKind::Integer),
    ("SIGNED INTEGER", TypeKind::Integer),
    ("FLOAT", TypeKind::Float),
    ("DATE", TypeKind::Date),
    ("LOCAL TIME", TypeKind::LocalTime),
    ("TIME WITHOUT TIME ZONE", TypeKind::LocalTime),
    ("TIME WITHOUT TIMEZONE", TypeKind::LocalTime),
    ("ZONED TIME", TypeKind::ZonedTime),
    ("TIME WITH TIME ZONE", TypeKind::ZonedTime),
    ("TIME WITH TIMEZONE", TypeKind::ZonedTime),
    ("LOCAL DATETIME", TypeKind::LocalDateTime),
    ("TIMESTAMP WITHOUT TIME ZONE", TypeKind::LocalDateTime),
    ("TIMESTAMP WITHOUT TIMEZONE", TypeKind::LocalDateTime),
    ("ZONED DATETIME", TypeKind::ZonedDateTime),
    ("TIMESTAMP WITH TIME ZONE", TypeKind::ZonedDateTime),
    ("TIMESTAMP WITH TIMEZONE", TypeKind::ZonedDateTime),
    ("DURATION", TypeKind::Duration),
    ("POINT", TypeKind::Point),
    ("NODE", TypeKind::Node),
    ("VERTEX", TypeKind::Node),
    ("ANY NODE", TypeKind::Node),
    ("RELATIONSHIP", TypeKind::Relationship),
    ("EDGE", TypeKind::Relationship),
    ("ANY RELATIONSHIP", TypeKind::Relationship),
    ("PATH", TypeKind::Path),
    ("MAP", TypeKind::Map),
    ("ANY MAP", TypeKind::Map),
    ("NULL", TypeKind::Nothing),
    ("ANY VERTEX", TypeKind::Node),
    ("ANY EDGE", TypeKind::Relationship),
    ("ANY VALUE", TypeKind::Any),
    ("ANY", TypeKind::Any),
];

impl Parser<'_> {
    /// `INTEGER | LIST<FLOAT NOT NULL>`
    pub(super) fn types(&mut self) -> Result<Vec<Type>> {
        let mut types = Vec::new();
        while types.is_empty() || self.separator != Some(self.index) && self.skip("|") {
            types.push(self.nested(Self::single_type)?);
        }
        Ok(types)
    }

    fn single_type(&mut self) -> Result<Type> {
        if self.skip("NOTHING") {
            let (kind, nullable) = (TypeKind::Nothing, false);
            return Ok(Type { kind, nullable });
        }
        let kind = if self.skip("LIST") || self.skip("ARRAY") {
            self.expect("<")?;
            let elements = self.types()?;
            self.expect(">")?;
            TypeKind::List(elements)
        } else {
            self.choose(&NAMES).ok_or_else(|| self.expected("a type"))?
        };
        let nullable = !self.skip("NOT NULL") && !self.skip("!");
        Ok(Type { kind, nullable })
    }
}
