//! Statements about indexes, constraints and databases, and `SHOW`.

use super::Parser;
use super::projection::renaming;
use crate::Result;
use crate::schema::{DefinitionKind, EntityKind};
use crate::syntax::ast::{
    Clause, ClauseKind, Command, CommandKind, Definition, Listing, ObjectName, Projection, Query,
    Show, SingleQuery,
};
use crate::syntax::error_at;
use crate::syntax::lexer::TokenKind;

const INDEX_KINDS: [(&str, DefinitionKind); 6] = [
    ("RANGE", DefinitionKind::RangeIndex),
    ("TEXT", DefinitionKind::TextIndex),
    ("POINT", DefinitionKind::PointIndex),
    ("VECTOR", DefinitionKind::VectorIndex),
    ("FULLTEXT", DefinitionKind::FullTextIndex),
    ("LOOKUP", DefinitionKind::LookupIndex),
];

const LISTINGS: [(&str, Listing); 8] = [
    ("CONSTRAINTS", Listing::Constraints),
    ("CONSTRAINT", Listing::Constraints),
    ("PROCEDURES", Listing::Procedures),
    ("PROCEDURE", Listing::Procedures),
    ("FUNCTIONS", Listing::Functions),
    ("FUNCTION", Listing::Functions),
    ("DATABASES", Listing::Databases),
    ("DATABASE", Listing::Databases),
];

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
            return self.constraint().map(CommandKind::CreateConstraint);
        }
        if self.at("LOOKUP") {
            return Err(self.error("labels and types need no lookup index; remove this statement"));
        }
        let kind = self.index_kind().unwrap_or(DefinitionKind::RangeIndex);
        self.expect("INDEX")?;
        let definition = self.index_definition(kind)?;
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

    fn object_name(&mut self) -> Result<ObjectName> {
        if self.kind() == TokenKind::Parameter {
            return Ok(ObjectName::Parameter(self.parameter()));
        }
        Ok(ObjectName::Literal(self.qualified_name("a name")?.text))
    }

    fn index_definition(&mut self, kind: DefinitionKind) -> Result<Definition> {
        let is_fulltext = kind == DefinitionKind::FullTextIndex;
        let (mut definition, variable) = self.definition_head(is_fulltext)?;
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

    fn constraint(&mut self) -> Result<Definition> {
        let (mut definition, variable) = self.definition_head(false)?;
        self.expect("REQUIRE")?;
        definition.properties = self.property_list(&variable)?;
        let unique = [
            "IS UNIQUE",
            "IS NODE UNIQUE",
            "IS RELATIONSHIP UNIQUE",
            "IS REL UNIQUE",
        ];
        if !unique.iter().any(|phrase| self.skip(phrase)) {
            return Err(
                self.error("expected IS UNIQUE, the only kind of constraint that is supported")
            );
        }
        self.options(definition)
    }

    fn options(&mut self, mut definition: Definition) -> Result<Definition> {
        if self.eat("OPTIONS") {
            let options = self.properties()?;
            definition.options = Some(options.ok_or_else(|| self.expected("a parameter"))?);
        }
        Ok(definition)
    }

    /// `name IF NOT EXISTS FOR (n:Label)` or `.. FOR ()-[r:TYPE]-()`, and the pattern's variable.
    fn definition_head(&mut self, many_labels: bool) -> Result<(Definition, String)> {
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
        self.expect(":")?;
        let mut labels = Vec::new();
        while labels.is_empty() || many_labels && self.eat("|") {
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

    /// `SHOW ..`, as the clauses that [`Show`] describes.
    pub(super) fn show(&mut self) -> Result<Query> {
        let start = self.span();
        self.advance();
        let listing = self.listing()?;
        let all_columns = self.eat("YIELD");
        let mut kinds = vec![ClauseKind::Show(Box::new(Show {
            listing,
            all_columns,
        }))];
        if all_columns {
            let yields = self.yield_body()?;
            let result = self.show_result(&yields)?;
            kinds.push(ClauseKind::With(yields));
            kinds.extend(result.map(ClauseKind::Return));
        } else if let Some(predicate) = self.where_clause()? {
            kinds.push(ClauseKind::With(Box::new(Projection {
                star: true,
                predicate: Some(predicate),
                ..Projection::default()
            })));
        }
        let span = self.span_from(start);
        let clauses = kinds
            .into_iter()
            .map(|kind| Clause { kind, span })
            .collect();
        Ok(Query {
            parts: vec![SingleQuery { clauses, span }],
            all: false,
        })
    }

    fn show_result(&mut self, yields: &Projection) -> Result<Option<Box<Projection>>> {
        if self.eat("RETURN") {
            return self.return_body().map(Some);
        }
        let names = yields.items.iter().map(|item| &item.name);
        let result = Projection {
            items: names
                .map(|name| renaming(name.clone(), name.clone()))
                .collect(),
            ..Projection::default()
        };
        Ok((!yields.star).then(|| Box::new(result)))
    }

    fn listing(&mut self) -> Result<Listing> {
        let kind = if self.skip("ALL") {
            None
        } else {
            self.index_kind()
        };
        if self.eat("INDEXES") || self.skip("INDEX") {
            return Ok(Listing::Indexes(kind));
        }
        if kind.is_some() {
            return Err(self.expected("INDEXES"));
        }
        // Every constraint is one of uniqueness.
        if self.skip("UNIQUE") || self.skip("UNIQUENESS") {
            if !self.skip("CONSTRAINT") {
                self.expect("CONSTRAINTS")?;
            }
            return Ok(Listing::Constraints);
        }
        self.choose(&LISTINGS).ok_or_else(|| {
            self.note("CONSTRAINTS");
            self.note("PROCEDURES");
            self.note("FUNCTIONS");
            self.note("TRANSACTIONS");
            self.expected("DATABASES")
        })
    }
}
