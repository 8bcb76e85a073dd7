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

/// The types that a property can have, apart from lists of them.
pub(super) const STORABLE: Types = Types::BOOLEAN
    .or(Types::STRING)
    .or(Types::NUMBER)
    .or(Types::TEMPORAL)
    .or(Types::DURATION)
    .or(Types::POINT);

fn plain(types: Types) -> Type {
    Type {
        types,
        elements: None,
    }
}

fn list_of(elements: Vec<Type>) -> Type {
    Type {
        types: Types::LIST.or(Types::NULL),
        elements: Some(elements),
    }
}

impl Parser<'_> {
    /// `INTEGER | LIST<FLOAT NOT NULL>`
    pub(super) fn types(&mut self) -> Result<Vec<Type>> {
        let mut types = Vec::new();
        while types.is_empty() || self.separator != Some(self.index) && self.skip("|") {
            types.extend(self.nested(Self::suffixed_type)?);
        }
        Ok(types)
    }

    /// `INTEGER NOT NULL LIST`
    fn suffixed_type(&mut self) -> Result<Vec<Type>> {
        let mut types = self.named_type()?;
        loop {
            if self.skip("NOT NULL") || self.skip("!") {
                types
                    .iter_mut()
                    .for_each(|it| it.types = it.types.without(Types::NULL));
            }
            if !self.skip("LIST") && !self.skip("ARRAY") {
                return Ok(types);
            }
            self.deepen()?;
            types = vec![list_of(types)];
        }
    }

    /// The alternatives that one name stands for.
    fn named_type(&mut self) -> Result<Vec<Type>> {
        Ok(if self.skip("NOTHING") {
            vec![plain(Types::NONE)]
        } else if self.skip("LIST") || self.skip("ARRAY") {
            self.expect("<")?;
            vec![list_of(self.types_until_bracket()?)]
        } else if self.skip("ANY <") || self.skip("ANY VALUE <") {
            self.types_until_bracket()?
        } else if self.skip("PROPERTY VALUE") || self.skip("ANY PROPERTY VALUE") {
            vec![
                plain(STORABLE.or(Types::BYTES).or(Types::NULL)),
                list_of(vec![plain(STORABLE)]),
            ]
        } else {
            let types = self.choose(&NAMES).ok_or_else(|| self.expected("a type"))?;
            vec![plain(types.or(Types::NULL))]
        })
    }

    fn types_until_bracket(&mut self) -> Result<Vec<Type>> {
        let types = self.types()?;
        self.expect(">").map(|()| types)
    }
}
