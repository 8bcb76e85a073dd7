//! The types after `IS ::`.

use super::Parser;
use crate::Result;
use crate::syntax::ast::Type;
use crate::value::Types;

/// A phrase comes before those that it starts with.
const NAMES: [(&str, Types); 37] = [
    ("BOOLEAN", Types::BOOLEAN),
    ("BOOL", Types::BOOLEAN),
    ("STRING", Types::STRING),
    ("VARCHAR", Types::STRING),
    ("INTEGER", Types::INTEGER),
    ("INT", Types::INTEGER),
    ("SIGNED INTEGER", Types::INTEGER),
    ("FLOAT", Types::FLOAT),
    ("DATE", Types::DATE),
    ("LOCAL TIME", Types::LOCAL_TIME),
    ("TIME WITHOUT TIME ZONE", Types::LOCAL_TIME),
    ("TIME WITHOUT TIMEZONE", Types::LOCAL_TIME),
    ("ZONED TIME", Types::TIME),
    ("TIME WITH TIME ZONE", Types::TIME),
    ("TIME WITH TIMEZONE", Types::TIME),
    ("LOCAL DATETIME", Types::LOCAL_DATE_TIME),
    ("TIMESTAMP WITHOUT TIME ZONE", Types::LOCAL_DATE_TIME),
    ("TIMESTAMP WITHOUT TIMEZONE", Types::LOCAL_DATE_TIME),
    ("ZONED DATETIME", Types::DATE_TIME),
    ("TIMESTAMP WITH TIME ZONE", Types::DATE_TIME),
    ("TIMESTAMP WITH TIMEZONE", Types::DATE_TIME),
    ("DURATION", Types::DURATION),
    ("POINT", Types::POINT),
    ("NODE", Types::NODE),
    ("VERTEX", Types::NODE),
    ("ANY NODE", Types::NODE),
    ("RELATIONSHIP", Types::RELATIONSHIP),
    ("EDGE", Types::RELATIONSHIP),
    ("ANY RELATIONSHIP", Types::RELATIONSHIP),
    ("PATH", Types::PATH),
    ("MAP", Types::MAP),
    ("ANY MAP", Types::MAP),
    ("NULL", Types::NULL),
    ("ANY VERTEX", Types::NODE),
    ("ANY EDGE", Types::RELATIONSHIP),
    ("ANY VALUE", Types::ANY),
    ("ANY", Types::ANY),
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
            let (types, elements) = (Types::NONE, None);
            return Ok(Type { types, elements });
        }
        let (types, elements) = if self.skip("LIST") || self.skip("ARRAY") {
            self.expect("<")?;
            let elements = self.types()?;
            self.expect(">")?;
            (Types::LIST, Some(elements))
        } else {
            let types = self.choose(&NAMES).ok_or_else(|| self.expected("a type"))?;
            (types, None)
        };
        let types = match self.skip("NOT NULL") || self.skip("!") {
            true => types.without(Types::NULL),
            false => types.or(Types::NULL),
        };
        Ok(Type { types, elements })
    }
}
