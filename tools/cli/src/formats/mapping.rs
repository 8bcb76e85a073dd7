//! Decides what each column of a table becomes, from its heading, its cells and the command line.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::decode::invalid;
use super::detect::Request;
use super::header::{Column, Role, Type, choose, find, kind_of};
use super::reading::{ColumnUse, Ends, Reading};
use super::records::Kind;
use super::survey::{Contents, Survey};
use super::table::{Layout, Table};
use super::values::{Decimal, shown};
use crate::terminal::text::shell_word;

/// The relation of associations for which neither the file nor the command line names one.
const DEFAULT_RELATION: &str = "related";
/// What pandas calls a row index that has no name.
const INDEX_HEADINGS: [&str; 3] = ["", "Unnamed: 0", "__index_level_0__"];

pub(super) struct Mapping {
    pub kind: Kind,
    pub fields: Vec<Field>,
    /// As in [`Reading::name`].
    pub name: Option<String>,
    pub is_undirected: bool,
    pub rows: u64,
    pub dimension: u32,
}

pub(super) struct Field {
    pub column: Column,
    pub role: Role,
    /// The name under which it is stored as a property, if it is.
    pub property: Option<String>,
    pub of: Type,
    pub decimal: Decimal,
}

struct Planner<'a> {
    layout: Layout,
    request: Request<'a>,
    kind: Kind,
    columns: Vec<Column>,
    survey: Survey,
    /// The decimal mark that the cells of the file prove, if they agree.
    decimal: Option<Decimal>,
    warnings: Vec<String>,
}

impl Mapping {
    /// Reads the table once.
    pub fn of(table: &Table, file: &str, request: Request<'_>) -> io::Result<(Self, Reading)> {
        let mut columns = table.columns.clone();
        let chosen = choose(&mut columns, &request.options.columns);
        let kind = match table.layout {
            Layout::GraphMl(kind) => kind,
            _ => kind_of(&columns, request.kind).map_err(invalid)?,
        };
        if (table.layout, kind) == (Layout::EdgeList, Kind::Memories) {
            columns.iter_mut().for_each(|column| column.name.clear());
        }
        let survey = Survey::of(table)?;
        let mut planner = Planner {
            layout: table.layout,
            request,
            kind,
            decimal: proven_decimal(&columns, &survey),
            columns,
            survey,
            warnings: Vec::new(),
        };
        planner.assign_roles()?;
        let fields = planner.fields()?;
        planner.warn_of_rows();
        let mut reading = Reading::new(file, &table.description, kind);
        reading.chosen = chosen;
        Ok(planner.finish(fields, reading))
    }
}

fn proven_decimal(columns: &[Column], survey: &Survey) -> Option<Decimal> {
    let is_proven = |decimal| {
        let mut columns = columns.iter().zip(&survey.columns);
        columns.any(|(column, contents)| {
            column.declared != Some(Type::Text)
                && contents.is_numeric(decimal)
                && contents.numbers(decimal).is_proven
        })
    };
    match (is_proven(Decimal::Point), is_proven(Decimal::Comma)) {
        (true, false) => Some(Decimal::Point),
        (false, true) => Some(Decimal::Comma),
        _ => None,
    }
}

impl Planner<'_> {
    fn assign_roles(&mut self) -> io::Result<()> {
        let roles = Role::of(self.kind);
        for column in &mut self.columns {
            column.role = match (column.role, self.kind) {
                (Some(Role::Labels), Kind::Edges) if column.is_marked => Some(Role::Relation),
                // An association is identified by its ends and its relation.
                (Some(Role::Id), Kind::Edges) if column.is_marked && !column.is_retyped => {
                    Some(Role::Skip)
                }
                (role @ Some(Role::Property | Role::Skip), _) => role,
                (role, _) => role.filter(|role| roles.contains(role)),
            };
        }
        for &role in roles {
            let mut holders = self.columns.iter().filter(|it| it.role == Some(role));
            if let Some(second) = holders.nth(1).filter(|_| role != Role::Labels) {
                let (heading, key) = (shown(&second.heading), role.key());
                return Err(invalid(format!(
                    "{heading} is a second column for {key}; choose one with --column NAME={key}"
                )));
            }
            let fits = |at, is_synonym| self.fits(role, at, is_synonym);
            let Some(at) = find(&self.columns, role, fits) else {
                continue;
            };
            let is_unit = matches!(role, Role::Weight | Role::Confidence);
            if !is_unit || self.columns[at].role.is_some() || self.is_in_unit(role, at)? {
                self.columns[at].role = Some(role);
            }
        }
        self.find_unnamed_embedding()
    }

    /// Whether a column that has the name of a role also has its contents.
    fn fits(&self, role: Role, at: usize, is_synonym: bool) -> bool {
        let contents = &self.survey.columns[at];
        // Neo4j and Gremlin mark labels and relations, so other columns are properties.
        let has_notation = matches!(self.layout, Layout::Delimited { .. })
            && self.columns.iter().any(|it| it.is_marked);
        let is_named = self.request.name.is_some();
        match role {
            Role::Labels => !has_notation,
            Role::Relation => !(is_synonym && (has_notation || is_named || contents.filled == 0)),
            Role::Direction => is_synonym && contents.is_directions(),
            Role::Embedding => !is_synonym || contents.dimension.is_some_and(|it| it > 1),
            Role::Properties => contents.is_object || contents.values == 0,
            _ => true,
        }
    }

    /// Other tools allow any weight. Such a column is kept as a property instead of being rejected.
    fn is_in_unit(&mut self, role: Role, at: usize) -> io::Result<bool> {
        let contents = &self.survey.columns[at];
        let numbers = contents.numbers(self.decimal_of(at, true)?);
        let cause = numbers.outside_unit.as_ref();
        let Some((line, value)) = cause.or(numbers.other.as_ref().filter(|_| numbers.count == 0))
        else {
            return Ok(true);
        };
        let (name, key) = (&self.columns[at].name, role.key());
        self.warnings.push(format!(
            "line {line}: the {key} {value} is not from 0 to 1, so the column is stored as the \
             property {} and every {key} is 1; {} rejects such rows instead",
            shown(name),
            flag(&self.columns[at], at, key),
        ));
        Ok(false)
    }

    fn find_unnamed_embedding(&mut self) -> io::Result<()> {
        let has_embedding = self
            .columns
            .iter()
            .any(|it| it.role == Some(Role::Embedding));
        if self.kind == Kind::Edges || has_embedding {
            return Ok(());
        }
        let columns = self.columns.iter_mut().zip(&self.survey.columns);
        let mut vectors = columns.filter(|(column, contents)| {
            column.role.is_none() && !column.is_retyped && contents.is_vectors()
        });
        match (vectors.next(), vectors.next()) {
            (Some((only, _)), None) => only.role = Some(Role::Embedding),
            (Some((one, _)), Some((other, _))) => {
                return Err(invalid(format!(
                    "both {} and {} hold vectors; choose one with --column NAME=embedding, or keep \
                     them as properties with --column NAME=json",
                    shown(&one.heading),
                    shown(&other.heading),
                )));
            }
            (None, _) => {}
        }
        Ok(())
    }

    /// `must_be_numeric`: cells that are not numbers are rejected, and do not make the column text.
    fn decimal_of(&self, at: usize, must_be_numeric: bool) -> io::Result<Decimal> {
        let (column, contents) = (&self.columns[at], &self.survey.columns[at]);
        if let Some(decimal) = self.request.options.decimal {
            return Ok(decimal);
        }
        let [point, comma] = [Decimal::Point, Decimal::Comma].map(|it| contents.numbers(it));
        // Points between thousands alone prove nothing: 192.168.100.200 is not a number.
        if comma.count > point.count && (comma.is_proven || self.decimal == Some(Decimal::Comma)) {
            return Ok(Decimal::Comma);
        }
        let is_open = !contents.is_typed
            && comma.count == point.count
            && (must_be_numeric || contents.is_numeric(Decimal::Point));
        let Some((line, cell)) = contents.ambiguous.as_ref().filter(|_| is_open) else {
            return Ok(Decimal::Point);
        };
        // Spreadsheets separate with semicolons where the decimal mark is a comma.
        let has_semicolons = self.layout == Layout::Delimited { separator: b';' };
        match self.decimal {
            Some(decimal) => Ok(decimal),
            None if cell.contains('.') && !has_semicolons => Ok(Decimal::Point),
            None => Err(invalid(format!(
                "line {line}, column {}: the mark in {cell} can separate decimals or thousands; \
                 use --decimal point or --decimal comma, or {}",
                shown(&column.heading),
                flag(column, at, "string"),
            ))),
        }
    }

    fn fields(&mut self) -> io::Result<Vec<Field>> {
        let mut names = BTreeSet::new();
        let mut fields = Vec::new();
        for at in 0..self.columns.len() {
            let field = self.field(at)?;
            if let Some(name) = field
                .property
                .as_ref()
                .filter(|it| !names.insert((*it).clone()))
            {
                return Err(invalid(format!(
                    "two columns are named {}; rename one, or use --column {}=skip",
                    shown(name),
                    at + 1,
                )));
            }
            fields.push(field);
        }
        Ok(fields)
    }

    fn field(&mut self, at: usize) -> io::Result<Field> {
        let (column, contents) = (self.columns[at].clone(), self.survey.columns[at].clone());
        let is_index = (at == 0 || contents.is_typed)
            && INDEX_HEADINGS.contains(&column.heading.as_str())
            && !column.is_retyped
            && contents.is_numeric(Decimal::Point);
        let role = match column.role {
            Some(role) => role,
            None if is_index || (column.name.is_empty() && contents.filled == 0) => Role::Skip,
            None => Role::Property,
        };
        let property = match role {
            Role::Property if column.name.is_empty() => Some(format!("column{}", at + 1)),
            Role::Property => Some(column.name.clone()),
            // As in Neo4j, `code:ID` is a property too, unless that would only repeat the id.
            Role::Id if column.is_marked && (column.name != "id" || column.id_space.is_some()) => {
                Some(column.name.clone()).filter(|name| !name.is_empty())
            }
            _ => None,
        };
        let decimal = match (role, column.declared) {
            (
                Role::Weight | Role::Confidence | Role::Expires | Role::Created | Role::Updated,
                _,
            )
            | (Role::Property, Some(Type::Integer | Type::Float)) => self.decimal_of(at, true)?,
            (Role::Property, None) => self.decimal_of(at, false)?,
            _ => Decimal::Point,
        };
        let of = column
            .declared
            .unwrap_or_else(|| contents.inferred(decimal));
        if role == Role::Property && column.declared.is_none() && !contents.is_typed {
            self.warn_of_stray_text(at, &contents, decimal);
        }
        Ok(Field {
            column,
            role,
            property,
            of,
            decimal,
        })
    }

    fn warn_of_stray_text(&mut self, at: usize, contents: &Contents, decimal: Decimal) {
        let (column, numbers) = (&self.columns[at], contents.numbers(decimal));
        let is_mostly_numbers = contents.codes == 0 && numbers.count * 2 >= contents.values;
        if let Some((line, cell)) = numbers.other.as_ref().filter(|_| is_mostly_numbers) {
            self.warnings.push(format!(
                "line {line}: {cell} is not a number, so all of column {} is stored as text; {} \
                 rejects such rows instead",
                shown(&column.heading),
                flag(column, at, "float"),
            ));
        }
    }

    fn warn_of_rows(&mut self) {
        if !matches!(self.layout, Layout::Delimited { .. }) {
            return;
        }
        if let Some((count, line)) = self.survey.short_rows {
            self.warnings.push(format!(
                "line {line} has fewer cells than the header ({count} such lines in all); the \
                 missing cells are read as empty"
            ));
        }
        if let Some(line) = self.survey.total_row {
            self.warnings.push(format!(
                "line {line} looks like a row of totals, but is read as a record"
            ));
        }
    }

    fn finish(self, fields: Vec<Field>, mut reading: Reading) -> (Mapping, Reading) {
        let with_role = |role| fields.iter().position(|it| it.role == role);
        let id_space = |role| fields[with_role(role)?].column.id_space.as_deref();
        let implied = match self.kind {
            Kind::Memories => id_space(Role::Id).map(str::to_owned),
            Kind::Edges => {
                relation_in_name(self.request.path, id_space(Role::From), id_space(Role::To))
            }
        };
        let mut name = self.request.name.map(str::to_owned).or(implied);
        if self.kind == Kind::Edges {
            let named = with_role(Role::Relation).map_or(0, |at| self.survey.columns[at].filled);
            reading.lacks_relation = name.is_none() && named == 0 && self.survey.rows > 0;
            name = match named < self.survey.rows {
                true => name.or(Some(DEFAULT_RELATION.to_owned())),
                false => None,
            };
            reading.ends = match self.layout {
                Layout::EdgeList => Ends::Implied,
                _ if self.columns.iter().any(|it| it.is_marked) => Ends::Listed,
                _ => Ends::Either,
            };
        }
        let is_undirected = self.kind == Kind::Edges && self.request.options.undirected;
        if is_undirected || self.survey.has_undirected {
            reading.format += ", undirected edges in both directions";
        }
        let columns = fields.iter().zip(&self.survey.columns);
        let used = columns.filter(|(field, contents)| {
            contents.filled > 0 || !field.column.name.is_empty() && self.layout != Layout::EdgeList
        });
        reading.columns = used
            .map(|(field, contents)| field.described(contents))
            .collect();
        reading.name.clone_from(&name);
        reading.warnings = self.warnings;
        let dimension = with_role(Role::Embedding).and_then(|at| self.survey.columns[at].dimension);
        let mapping = Mapping {
            kind: self.kind,
            name,
            is_undirected,
            rows: self.survey.rows,
            dimension: dimension.map_or(0, |it| it as u32),
            fields,
        };
        (mapping, reading)
    }
}

impl Field {
    fn described(&self, contents: &Contents) -> ColumnUse {
        let mut used_as = self.role.key().to_owned();
        if let Some(space) = &self.column.id_space {
            used_as += &format!(", as {space}:ID");
        }
        if let Some(dimension) = contents.dimension.filter(|_| self.role == Role::Embedding) {
            used_as += &format!(", dimension {dimension}");
        }
        match &self.property {
            Some(name) if self.role != Role::Property => {
                used_as += &format!(", and property {name}")
            }
            Some(name) if contents.is_typed && !self.column.is_retyped => {
                used_as += &format!(" {name}")
            }
            Some(name) => {
                let list = if self.column.is_list { "list of " } else { "" };
                used_as += &format!(" {name} ({list}{})", self.of.name());
            }
            None => {}
        }
        if self.decimal == Decimal::Comma && self.of == Type::Float {
            used_as += ", decimal comma";
        }
        ColumnUse {
            column: self.column.heading.clone(),
            used_as,
        }
    }
}

/// The `--column` that gives this column that use.
fn flag(column: &Column, at: usize, used_as: &str) -> String {
    match column.name.is_empty() {
        true => format!("--column {}={used_as}", at + 1),
        false => format!("--column {}={used_as}", shell_word(&column.name)),
    }
}

/// `knows` of `person_knows_person.csv`, if the outer words are the id spaces of the ends.
fn relation_in_name(path: &Path, from: Option<&str>, to: Option<&str>) -> Option<String> {
    let (from, to) = (from?, to?);
    let words: Vec<&str> = path
        .file_name()?
        .to_str()?
        .split('.')
        .next()?
        .split('_')
        .collect();
    let last = words.iter().rposition(|it| it.eq_ignore_ascii_case(to))?;
    (words[0].eq_ignore_ascii_case(from) && last > 1).then(|| words[1..last].join("_"))
}
