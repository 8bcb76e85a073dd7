//! Creates and drops indexes, constraints and databases.

use std::sync::Arc;

use engram_types::transaction::requirements::{KEY_OPTION, TYPE_OPTION};

use super::{Executor, type_error};
use crate::error::{Error, ErrorKind, Result, invalid};
use crate::options::Options;
use crate::outcome::Outcome;
use crate::plan::Program;
use crate::procedures::required_databases;
use crate::schema::{Definition, DefinitionKind};
use crate::store::Store;
use crate::syntax::ast::{self, CommandKind, ObjectName, Requirement};
use crate::transaction::Graph;
use crate::value::Value;

/// `settings` computes the command's `OPTIONS`.
pub(crate) fn run_command<'a>(
    command: &CommandKind,
    settings: &'a Program,
    graph: Graph<'a>,
    options: &'a Options<'a>,
) -> Result<Outcome> {
    let mut executor = Executor::new(settings, graph, options, &[]);
    let settings = executor.run_into_table(&settings.plan, &[settings.columns[0].1])?;
    let settings = &settings.row(0)[0];
    match command {
        CommandKind::CreateIndex { kind, definition } => {
            executor.define((*kind, None), definition, settings)
        }
        CommandKind::CreateConstraint(it, requirement) => {
            executor.define(stored_form(requirement), it, settings)
        }
        CommandKind::DropIndex { name, if_exists } => executor.undefine(name, *if_exists, "index"),
        CommandKind::DropConstraint { name, if_exists } => {
            executor.undefine(name, *if_exists, "constraint")
        }
        CommandKind::CreateDatabase {
            name,
            if_not_exists,
            or_replace,
        } => executor.create_database(name, *if_not_exists, *or_replace),
        CommandKind::DropDatabase { name, if_exists } => executor.drop_database(name, *if_exists),
    }?;
    Ok(Outcome {
        counters: executor.graph.counters,
        ..Outcome::default()
    })
}

/// The kind of a definition, and the option that completes it.
type StoredForm = (DefinitionKind, Option<(&'static str, Value)>);

fn stored_form(requirement: &Requirement) -> StoredForm {
    match requirement {
        Requirement::Unique => (DefinitionKind::UniqueConstraint, None),
        Requirement::Key => (
            DefinitionKind::UniqueConstraint,
            Some((KEY_OPTION, true.into())),
        ),
        Requirement::NotNull => (DefinitionKind::ExistenceConstraint, None),
        Requirement::Typed(types) => (
            DefinitionKind::TypeConstraint,
            Some((TYPE_OPTION, types.as_str().into())),
        ),
    }
}

fn schema_error(code: &'static str, message: String) -> Result<()> {
    Err(Error::new(ErrorKind::Schema, code, message))
}

impl Executor<'_> {
    fn object_name(&self, name: &ObjectName) -> Result<Arc<str>> {
        let value = match name {
            ObjectName::Literal(name) => name.as_str().into(),
            ObjectName::Parameter(name) => self
                .options
                .parameters
                .get(name)
                .cloned()
                .unwrap_or_default(),
        };
        match value {
            Value::String(name) if !name.is_empty() => Ok(name),
            other => Err(type_error("a name that is not empty", &other)),
        }
    }

    fn define(
        &mut self,
        (kind, option): StoredForm,
        source: &ast::Definition,
        settings: &Value,
    ) -> Result<()> {
        let schema = self.graph.schema()?;
        let names = |names: &[String]| names.iter().map(|it| it.as_str().into()).collect();
        let mut new = Definition::new(
            "".into(),
            kind,
            source.entity,
            names(&source.labels),
            names(&source.properties),
        );
        new.name = match &source.name {
            Some(name) => self.object_name(name)?,
            None => schema.free_name(&new),
        };
        if !settings.is_null() {
            new.options = self.as_map(settings)?.iter().cloned().collect();
        }
        if new
            .options
            .keys()
            .any(|it| [KEY_OPTION, TYPE_OPTION].contains(&&**it))
        {
            return Err(invalid(format!(
                "the options {KEY_OPTION} and {TYPE_OPTION} are reserved"
            )));
        }
        new.options
            .extend(option.map(|(key, value)| (key.into(), value)));
        self.graph
            .define_if_free(new, (source.name.is_some(), source.if_not_exists))
    }

    fn undefine(&mut self, name: &ObjectName, if_exists: bool, wanted: &str) -> Result<()> {
        let name = self.object_name(name)?;
        match self.graph.schema()?.get(&name) {
            Some(it) if it.noun() != wanted => {
                let message = format!(
                    "`{name}` is no {wanted}; use DROP {}",
                    it.noun().to_uppercase()
                );
                schema_error("SchemaKindMismatch", message)
            }
            Some(it) => self.graph.undefine(it),
            None if if_exists => Ok(()),
            None if self.graph.usable_schema()?.get(&name).is_some() => schema_error(
                "SchemaRuleNotFound",
                format!("`{name}` belongs to the whole space; drop it without naming a scope"),
            ),
            None => schema_error(
                "SchemaRuleNotFound",
                format!("there is no {wanted} `{name}`; add IF EXISTS"),
            ),
        }
    }

    fn create_database(
        &self,
        name: &ObjectName,
        if_not_exists: bool,
        or_replace: bool,
    ) -> Result<()> {
        let (databases, name) = (
            required_databases(self.options.databases)?,
            self.object_name(name)?,
        );
        match databases.names()?.iter().any(|it| **it == *name) {
            true if or_replace => databases.remove(&name)?,
            true if if_not_exists => return Ok(()),
            true => {
                let message = format!("the database `{name}` already exists; add IF NOT EXISTS");
                return schema_error("ExistingDatabaseFound", message);
            }
            false => {}
        }
        databases.create(&name)
    }

    fn drop_database(&self, name: &ObjectName, if_exists: bool) -> Result<()> {
        let (databases, name) = (
            required_databases(self.options.databases)?,
            self.object_name(name)?,
        );
        match databases.names()?.iter().any(|it| **it == *name) {
            true => databases.remove(&name),
            false if if_exists => Ok(()),
            false => schema_error(
                "DatabaseNotFound",
                format!("there is no database `{name}`; add IF EXISTS"),
            ),
        }
    }
}
