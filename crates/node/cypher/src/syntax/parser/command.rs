//! Statements about indexes, constraints and databases.

use engram_types::transaction::requirements::TYPE_SEPARATOR;

use super::Parser;
use super::types::STORABLE;
use crate::Result;
use crate::schema::{DefinitionKind, EntityKind};
use crate::syntax::ast::{Command, CommandKind, Definition, ObjectName, Requirement, Type};
use crate::syntax::error_at;
use crate::syntax::lexer::TokenKind;
use crate::value::Types;

const INDEX_KINDS: [(&str, DefinitionKind); 6] = [
    ("RANGE", DefinitionKind::RangeIndex),
    ("TEXT", DefinitionKind::TextIndex),
    ("POINT", DefinitionKind::PointIndex),
    ("VECTOR", DefinitionKind::VectorIndex),
    ("FULLTEXT", DefinitionKind::FullTextIndex),
    ("LOOKUP", DefinitionKind::LookupIndex),
];

const ENTITIES: [(&str, EntityKind); 3] = [
    ("NODE", EntityKind::Node),
    ("RELATIONSHIP", EntityKind::Relationship),
    ("REL", EntityKind::Relationship),
];

/// The stored form of the types of a constraint. `None` if a property cannot have one of them.
fn declared_type(types: &[Type]) -> Option<String> {
    let name = |types: Types| {
        (STORABLE.contains(types) && types.names().count() == 1).then(|| types.to_string())
    };
    let mut names = Vec::new();
    for it in types {
        let own = it.types.without(Types::NULL);
        names.push(match it.elements.as_deref() {
            _ if own == it.types => return None,
            None => (false, name(own)?),
            Some([item]) => (true, format!("LIST<{} NOT NULL>", name(item.types)?)),
            Some(_) => return None,
        });
    }
    names.sort();
    names.dedup();
    Some(Vec::from_iter(names.into_iter().map(|it| it.1)).join(TYPE_SEPARATOR))
}

impl Parser<'_> {
    /// After the `CREATE` of a query comes a pattern: `(`, or `name =`.
    pub(super) fn at_command(&self) -> bool {
        let names_object = self.is_name(self.index + 1) && !self.at_ahead(2, "=");
        self.at("DROP") || self.at("CREATE") && names_object
    }

    pub(super) fn command(&mut self) -> Result<Command> {
        let start = self.span();
        let kind = if self.skip("DROP") {
            self.drop_command()?
        } else {
            self.create_command()?
        };
        let span = self.span_from(start);
        Ok(Command { kind, span })
    }

    fn drop_command(&mut self) -> Result<CommandKind> {
        if self.eat("INDEX") {
            let (name, if_exists) = (self.object_name()?, self.eat("IF EXISTS"));
            return Ok(CommandKind::DropIndex { name, if_exists });
        }
        if self.eat("CONSTRAINT") {
            let (name, if_exists) = (self.object_name()?, self.eat("IF EXISTS"));
            return Ok(CommandKind::DropConstraint { name, if_exists });
        }
        self.expect("DATABASE")?;
        let (name, if_exists) = (self.object_name()?, self.eat("IF EXISTS"));
        self.skip("DESTROY DATA");
        self.wait_option();
        Ok(CommandKind::DropDatabase { name, if_exists })
    }

    fn create_command(&mut self) -> Result<CommandKind> {
        self.expect("CREATE")?;
        self.note("(");
        let or_replace = self.skip("OR REPLACE");
        if or_replace || self.at("DATABASE") {
            self.expect("DATABASE")?;
            let name = self.object_name()?;
            let if_not_exists = !or_replace && self.eat("IF NOT EXISTS");
            self.wait_option();
            return Ok(CommandKind::CreateDatabase {
                name,
                if_not_exists,
                or_replace,
            });
        }
        self.note("DATABASE");
        if self.eat("CONSTRAINT") {
            return self.constraint();
        }
        let kind = self.index_kind().unwrap_or(DefinitionKind::RangeIndex);
        self.expect("INDEX")?;
        let definition = match kind {
            DefinitionKind::LookupIndex => self.lookup_definition()?,
            _ => self.index_definition(kind)?,
        };
        Ok(CommandKind::CreateIndex { kind, definition })
    }

    /// These commands always finish before they answer, which satisfies `WAIT` and `NOWAIT` alike.
    fn wait_option(&mut self) {
        if self.skip("WAIT") && self.kind() == TokenKind::Number {
            self.advance();
            self.choose(&[("SECONDS", ()), ("SECOND", ()), ("SEC", ())]);
        } else {
            self.skip("NOWAIT");
        }
    }

    pub(super) fn index_kind(&mut self) -> Option<DefinitionKind> {
        self.choose(&INDEX_KINDS)
    }

    pub(super) fn object_name(&mut self) -> Result<ObjectName> {
        if self.kind() == TokenKind::Parameter {
            return Ok(ObjectName::Parameter(self.parameter()));
        }
        Ok(ObjectName::Literal(self.qualified_name("a name")?.text))
    }

    fn index_definition(&mut self, kind: DefinitionKind) -> Result<Definition> {
        let is_fulltext = kind == DefinitionKind::FullTextIndex;
        let (mut definition, variable) =
            self.definition_head(if is_fulltext { usize::MAX } else { 1 })?;
        self.expect("ON")?;
        let start = self.span();
        definition.properties = if is_fulltext {
            self.expect("EACH [")?;
            self.properties_until("]", &variable)?
        } else {
            self.property_list(&variable)?
        };
        if definition.properties.len() > 1 && !is_fulltext && kind != DefinitionKind::RangeIndex {
            return Err(self.error_at(start, "this kind of index covers exactly one property"));
        }
        self.options(definition)
    }

    /// `FOR (n) ON EACH labels(n)` or `FOR ()-[r]-() ON EACH type(r)`
    fn lookup_definition(&mut self) -> Result<Definition> {
        let (definition, _) = self.definition_head(0)?;
        self.expect("ON")?;
        self.skip("EACH");
        self.expect(match definition.entity {
            EntityKind::Node => "LABELS (",
            EntityKind::Relationship => "TYPE (",
        })?;
        self.identifier("a variable")?;
        self.expect(")")?;
        self.options(definition)
    }

    fn constraint(&mut self) -> Result<CommandKind> {
        let (mut definition, variable) = self.definition_head(1)?;
        self.expect("REQUIRE")?;
        let start = self.span();
        definition.properties = self.property_list(&variable)?;
        let requirement = self.requirement(definition.entity)?;
        if definition.properties.len() > 1
            && !matches!(requirement, Requirement::Unique | Requirement::Key)
        {
            return Err(self.error_at(start, "this kind of constraint covers exactly one property"));
        }
        Ok(CommandKind::CreateConstraint(
            self.options(definition)?,
            requirement,
        ))
    }

    fn requirement(&mut self, entity: EntityKind) -> Result<Requirement> {
        if self.skip("::") || self.skip("IS ::") || self.skip("IS TYPED") {
            let start = self.span();
            let message = "a constraint takes types that a property can have, such as STRING | LIST<FLOAT NOT NULL>, and no NOT NULL but on the items of a list";
            let declared = declared_type(&self.types()?);
            return declared
                .map(Requirement::Typed)
                .ok_or_else(|| self.error_at(start, message));
        }
        self.expect("IS")?;
        if self.eat("NOT NULL") {
            return Ok(Requirement::NotNull);
        }
        let start = self.span();
        if self.entity_kind().is_some_and(|it| it != entity) {
            return Err(self.error_at(
                start,
                "this word does not fit the pattern after FOR; leave it out",
            ));
        }
        if self.eat("KEY") {
            return Ok(Requirement::Key);
        }
        self.expect("UNIQUE").map(|()| Requirement::Unique)
    }

    pub(super) fn entity_kind(&mut self) -> Option<EntityKind> {
        self.choose(&ENTITIES)
    }

    fn options(&mut self, mut definition: Definition) -> Result<Definition> {
        if self.eat("OPTIONS") {
            let options = self.properties()?;
            definition.options = Some(options.ok_or_else(|| self.expected("a parameter"))?);
        }
        Ok(definition)
    }

    /// `name IF NOT EXISTS FOR (n:Label)` or `.. FOR ()-[r:TYPE]-()`, and the pattern's variable.
    fn definition_head(&mut self, labels_max: usize) -> Result<(Definition, String)> {
        if self.at_phrase("ON :") || self.at_phrase("ON (") {
            let message = "this form is obsolete; write FOR (n:Label), then ON (n.key) for an index or REQUIRE n.key IS UNIQUE for a constraint";
            return Err(self.error(message));
        }
        let unnamed = self.at_phrase("FOR (") || self.at_phrase("IF NOT");
        let name = (!unnamed).then(|| self.object_name()).transpose()?;
        let if_not_exists = self.eat("IF NOT EXISTS");
        self.expect("FOR (")?;
        let mut entity = EntityKind::Node;
        if self.skip(")") {
            entity = EntityKind::Relationship;
            self.skip("<");
            self.expect("- [")?;
        }
        let variable = self.identifier("a variable")?;
        let mut labels = Vec::new();
        while labels.len() < labels_max && (labels.is_empty() || self.at("|")) {
            self.expect(if labels.is_empty() { ":" } else { "|" })?;
            labels.push(self.identifier("a label or a type")?);
        }
        if entity == EntityKind::Relationship {
            self.expect("] -")?;
            self.skip(">");
            self.expect("(")?;
        }
        self.expect(")")?;
        let definition = Definition {
            name,
            if_not_exists,
            entity,
            labels,
            properties: Vec::new(),
            options: None,
        };
        Ok((definition, variable))
    }

    /// `n.a` or `(n.a, n.b)`
    fn property_list(&mut self, variable: &str) -> Result<Vec<String>> {
        if self.eat("(") {
            return self.properties_until(")", variable);
        }
        Ok(vec![self.property_name(variable)?])
    }

    fn properties_until(&mut self, closing: &'static str, variable: &str) -> Result<Vec<String>> {
        let mut properties = Vec::new();
        while properties.is_empty() || self.eat(",") {
            properties.push(self.property_name(variable)?);
        }
        self.expect(closing)?;
        Ok(properties)
    }

    fn property_name(&mut self, variable: &str) -> Result<String> {
        let name = self.name("a variable")?;
        if name.text != variable {
            let message = format!(
                "the variable `{}` is not defined; use `{variable}`",
                name.text
            );
            return Err(error_at(self.text, name.span, "UndefinedVariable", message));
        }
        self.expect(".")?;
        self.identifier("a property name")
    }
}
