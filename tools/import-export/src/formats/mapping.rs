//! Decides what each column of a table becomes, from its heading, its cells and the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use engram_cypher::temporal::Zone;
use engram_types::limits::PROPERTIES_BYTES_MAX;

use super::decode::invalid;
use super::detect::Request;
use super::graph_values::{Spelling, Tagged};
use super::header::{Column, GENERATED_ID, Role, Type, choose, find, is_exported, kind_of};
use super::notation::{Notation, Order};
use super::options::{Chosen, ReadOptions, id_type};
use super::reading::{ColumnUse, Ends, Reading};
use super::records::Kind;
use super::survey::{Contents, Survey};
use super::table::{Layout, Table};
use super::values::{Decimal, shown};
use super::warnings::{flag, kept_as_text, order_flags, unused_choice};

/// The relation of associations for which neither the file nor the command line names one.
const DEFAULT_RELATION: &str = "related";
/// What pandas calls a row index that has no name.
const INDEX_HEADINGS: [&str; 3] = ["", "Unnamed: 0", "__index_level_0__"];

pub(super) struct Mapping {
    pub kind: Kind,
    pub fields: Vec<Field>,
    /// As in [`Reading::name`].
    pub name: Option<String>,
    /// The labels that stand for a label of the file.
    pub relabelled: BTreeMap<String, Vec<String>>,
    pub is_undirected: bool,
    /// `engram export` wrote the table, so the confidence of an association is all of its evidence.
    pub is_export: bool,
    /// As [`super::source::Source::lists_relationships`].
    pub lists_relationships: bool,
    pub rows: u64,
    /// As in [`Survey::total_row`].
    pub total_row: Option<u64>,
    /// `None` if it has a column of embeddings, but no rows.
    pub dimension: Option<u32>,
}

pub(super) struct Field {
    pub column: Column,
    pub role: Role,
    /// The name under which it is stored as a property, if it is.
    pub property: Option<String>,
    /// It fills a field, and is a property with the column's type too.
    pub is_kept: bool,
    pub of: Type,
    pub decimal: Decimal,
    /// Present if its cells are converted as dates.
    pub order: Option<Order>,
    /// Its place in an id of several columns.
    pub part: Option<usize>,
    pub spelling: Spelling,
}

struct Planner<'a> {
    layout: Layout,
    request: Request<'a>,
    kind: Kind,
    columns: Vec<Column>,
    survey: Survey,
    /// `engram export` wrote the table.
    is_export: bool,
    /// Its headings are those of another graph database, whose nodes and relationships have only properties.
    is_graph: bool,
    /// The decimal mark that the cells of the file prove, if they agree.
    decimal: Option<Decimal>,
    warnings: Vec<String>,
}

impl Mapping {
    /// Reads the table once.
    pub fn of(table: &Table, file: &str, request: Request<'_>) -> io::Result<(Self, Reading)> {
        let mut columns = table.columns.clone();
        let chosen = choose(&mut columns, &request.options.columns);
        columns.iter().try_for_each(check_choices)?;
        let kind = match table.layout {
            Layout::GraphMl(kind) => kind,
            _ => kind_of(&columns, request.kind).map_err(invalid)?,
        };
        if (table.layout, kind) == (Layout::EdgeList, Kind::Memories) {
            columns.iter_mut().for_each(|column| column.name.clear());
        }
        let survey = Survey::of(table, &columns)?;
        let options = request.options;
        (columns.iter_mut()).try_for_each(|column| declare_id(column, options))?;
        let is_export = request.is_export || is_exported(&table.columns);
        let mut planner = Planner {
            layout: table.layout,
            request,
            kind,
            is_export,
            is_graph: !is_export && has_graph_headings(&columns, table.layout),
            decimal: proven_decimal(&columns, &survey),
            columns,
            survey,
            warnings: Vec::new(),
        };
        planner.assign_roles()?;
        planner.prefix_ids()?;
        planner.check_float_ids()?;
        let fields = planner.fields()?;
        planner.warn_of_rows();
        let mut reading = Reading::new(file, &table.description, kind);
        (reading.chosen, reading.layout) = (chosen, Some(table.layout));
        Ok(planner.finish(fields, reading))
    }
}

/// Whether the headings are those of Neo4j, APOC or Gremlin.
fn has_graph_headings(columns: &[Column], layout: Layout) -> bool {
    let mut marked = columns.iter().filter(|it| it.is_marked);
    match layout {
        Layout::GraphMl(_) => marked.any(|it| !it.role.is_some_and(Role::is_id)),
        _ => marked.next().is_some(),
    }
}

/// A column has one role and one type.
fn check_choices(column: &Column) -> io::Result<()> {
    let is_role = |it: &Chosen| matches!(it, Chosen::Role(_));
    let choices = || column.choices.iter().map(|it| it.1);
    for one in choices() {
        if let Some(other) = choices().find(|it| *it != one && is_role(it) == is_role(&one)) {
            return Err(invalid(format!(
                "--column makes {} both {} and {}; choose one",
                shown(&column.heading),
                one.name(),
                other.name(),
            )));
        }
    }
    Ok(())
}

/// As in Neo4j, the property of `NAME:ID` is text, unless its heading or an option says otherwise.
fn declare_id(column: &mut Column, options: &ReadOptions) -> io::Result<()> {
    if !column.is_marked || column.role != Some(Role::Id) || column.is_retyped {
        return Ok(());
    }
    let stated = column
        .options
        .get("id-type")
        .map(|it| id_type(it))
        .transpose();
    let stated = stated
        .map_err(|why| invalid(format!("the id-type of {}: {why}", shown(&column.heading))))?;
    let is_inferred = options.keep_as_property.contains(&Role::Id);
    column.declared = stated
        .or(options.id_type)
        .or((!is_inferred).then_some(Type::Text));
    Ok(())
}

fn spelling(column: &Column, options: &ReadOptions, is_gremlin: bool) -> io::Result<Spelling> {
    let unusable =
        |why: &str| invalid(format!("the timezone of {}: {why}", shown(&column.heading)));
    let zone = column
        .options
        .get("timezone")
        .map(|it| it.parse::<Zone>())
        .transpose();
    let zone = zone.map_err(|error| unusable(error.message()))?;
    let has_seasons = zone
        .as_ref()
        .and_then(Zone::name)
        .is_some_and(|it| it != "UTC");
    if has_seasons && column.tagged == Some(Tagged::Time) {
        return Err(unusable(
            "a time has no date, so it needs an offset such as +01:00",
        ));
    }
    let separator = options.array_separator.unwrap_or(';');
    Ok(Spelling {
        separator,
        zone,
        is_gremlin,
    })
}

fn proven_decimal(columns: &[Column], survey: &Survey) -> Option<Decimal> {
    let is_proven = |decimal| {
        let mut columns = columns.iter().zip(&survey.columns);
        columns.any(|(column, contents)| {
            column.declared != Some(Type::Text)
                && !column.is_list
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
                    match column.name.is_empty() {
                        true => Some(Role::Skip),
                        false => Some(Role::Property),
                    }
                }
                (role @ Some(Role::Property | Role::Skip), _) => role,
                (role, _) => role.filter(|role| roles.contains(role)),
            };
        }
        self.keep_caption();
        for &role in roles {
            let mut holders = self.columns.iter().filter(|it| it.role == Some(role));
            let is_joined =
                |it: &Column| role.is_id() && (it.chosen_role().is_some() || it.is_marked);
            let second = holders.nth(1);
            if let Some(second) = second.filter(|it| role != Role::Labels && !is_joined(it)) {
                let (heading, key) = (shown(&second.heading), role.key());
                return Err(invalid(format!(
                    "{heading} is a second column for {key}; choose one with --column NAME={key}"
                )));
            }
            let fits = |at, is_synonym| self.fits(role, at, is_synonym);
            let Some(at) = find(&self.columns, role, fits) else {
                continue;
            };
            let is_evidence =
                self.is_export && self.kind == Kind::Edges && self.columns[0].is_marked;
            let is_unit = role == Role::Weight || role == Role::Confidence && !is_evidence;
            if !is_unit || self.columns[at].role.is_some() || self.is_in_unit(role, at)? {
                self.columns[at].role = Some(role);
            }
        }
        self.find_unnamed_embedding()
    }

    fn prefix_ids(&mut self) -> io::Result<()> {
        if !self.request.options.prefix_ids || self.kind == Kind::Edges {
            return Ok(());
        }
        let label = self.request.name.and_then(|it| it.split(':').next());
        let ids = self.columns.iter_mut();
        for column in ids.filter(|it| it.role == Some(Role::Id) && it.id_space.is_none()) {
            let unnamed = || invalid("--prefix-ids needs its label; write LABEL=FILE");
            column.id_space = Some(label.ok_or_else(unnamed)?.to_owned());
        }
        Ok(())
    }

    /// pandas writes a column of integers with gaps as `7.0`, which would not be the id `7` of another file.
    fn check_float_ids(&self) -> io::Result<()> {
        let is_open = |(column, contents): (&Column, &Contents)| {
            column.role.is_some_and(Role::is_id)
                && !(column.is_retyped || contents.is_typed || self.is_export)
                && contents.values > 0
                && contents.whole_floats == contents.values
        };
        let Some(at) = self
            .columns
            .iter()
            .zip(&self.survey.columns)
            .position(is_open)
        else {
            return Ok(());
        };
        let column = &self.columns[at];
        Err(invalid(format!(
            "all ids in column {} end in .0, as if a program had taken them for floats; use {} to drop that, or {} to keep it",
            shown(&column.heading),
            flag(column, at, "int"),
            flag(column, at, "string"),
        )))
    }

    /// Gephi's `Label` of a node is its caption.
    fn keep_caption(&mut self) {
        let headings = Vec::from_iter(self.columns.iter().map(|it| it.heading.as_str()));
        let has = |names: &[&str]| names.iter().all(|it| headings.contains(it));
        let is_gephi = headings.starts_with(&["Id", "Label"])
            || has(&["timeset"])
            || has(&["size", "r", "g", "b", "x", "y"]);
        let is_caption = |it: &Column| it.role.is_none() && it.name.eq_ignore_ascii_case("label");
        let at = self.columns.iter().position(is_caption);
        let Some(at) = at.filter(|_| is_gephi && self.kind == Kind::Memories) else {
            return;
        };
        let column = &mut self.columns[at];
        column.role = Some(Role::Property);
        if !column.is_retyped {
            self.warnings.push(format!(
                "it has the columns of Gephi, so {} is a caption and is stored as a property; {} \
                 makes it labels",
                shown(&column.heading),
                flag(column, at, "labels"),
            ));
        }
    }

    /// Whether a column that has the name of a role also has its contents.
    fn fits(&self, role: Role, at: usize, is_synonym: bool) -> bool {
        let contents = &self.survey.columns[at];
        // Neo4j and Gremlin mark labels and relations, so other columns are properties.
        let has_notation = matches!(self.layout, Layout::Delimited { .. })
            && self.columns.iter().any(|it| it.is_marked);
        let is_named = self.request.name.is_some();
        let is_asked = self.request.options.keep_as_property.contains(&role);
        if self.is_graph && !role.is_id() && !is_asked {
            return false;
        }
        match role {
            Role::Labels => !has_notation,
            Role::Ordinal => self.is_export,
            Role::Relation => !(is_synonym && (has_notation || is_named || contents.filled == 0)),
            Role::Direction => is_synonym && contents.is_directions(),
            Role::Embedding => {
                !is_synonym || self.survey.rows == 0 || contents.dimension.is_some_and(|it| it > 1)
            }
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
        if self.kind == Kind::Edges || has_embedding || self.is_graph {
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
        if column.is_list {
            return Ok(self.decimal.unwrap_or(Decimal::Point));
        }
        let [point, comma] = [Decimal::Point, Decimal::Comma].map(|it| contents.numbers(it));
        // Points between thousands alone prove nothing: 192.168.100.200 is not a number.
        if comma.count > point.count && (comma.is_proven || self.decimal == Some(Decimal::Comma)) {
            return Ok(Decimal::Comma);
        }
        let is_open = (!contents.is_typed || column.is_retyped)
            && comma.count == point.count
            && (must_be_numeric || contents.is_numeric(Decimal::Point));
        let Some((line, cell)) = contents.ambiguous.as_ref().filter(|_| is_open) else {
            return Ok(Decimal::Point);
        };
        // Spreadsheets separate with semicolons where the decimal mark is a comma.
        let has_semicolons = self.layout == Layout::Delimited { separator: b';' };
        // Few prices have three decimals.
        let prefers_point = !has_semicolons && column.notation.is_none();
        match self.decimal {
            Some(decimal) => Ok(decimal),
            None if cell.contains('.') && prefers_point => Ok(Decimal::Point),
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
        let holders = self.columns.iter().filter(|it| it.role == Some(role));
        let is_part = role.is_id() && holders.count() > 1;
        let part = is_part.then(|| column.chosen_role().map_or(at, |it| it.0));
        let is_kept =
            self.request.options.keep_as_property.contains(&role) || self.is_kept(role, at);
        let property = match role {
            _ if is_kept && !column.name.is_empty() => Some(column.name.clone()),
            _ if is_kept && !is_part => Some(role.key().to_owned()),
            Role::Property if column.name.is_empty() => Some(format!("column{}", at + 1)),
            Role::Property => Some(column.name.clone()),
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
            .unwrap_or_else(|| match contents.inferred(decimal) {
                // The ids 1.1 and 1.10 differ, and a content is a text whatever it says.
                Type::Integer if role == Role::Id => Type::Integer,
                _ if is_kept && matches!(role, Role::Weight | Role::Confidence) => Type::Float,
                _ if is_kept => Type::Text,
                inferred if column.is_text_or_json && inferred != Type::Json => Type::Text,
                inferred => inferred,
            });
        let order = match column.notation.filter(|_| role == Role::Property) {
            Some(notation) => self.order_of(at, notation)?,
            None => None,
        };
        let is_gremlin =
            (self.columns.iter()).any(|it| it.is_marked && it.heading.starts_with('~'));
        let field = Field {
            spelling: spelling(&column, self.request.options, is_gremlin)?,
            column,
            role,
            property,
            is_kept,
            of,
            decimal,
            order,
            part,
        };
        self.warnings.extend(unused_choice(&field, at, self.kind));
        if role == Role::Content && is_kept && contents.longest > PROPERTIES_BYTES_MAX / 2 {
            self.warnings.push(format!(
                "column {} has long texts; where one would take a row's properties past {PROPERTIES_BYTES_MAX} bytes, it is stored only as the content",
                shown(&field.column.heading)
            ));
        }
        // An export has the values that were stored.
        if !self.request.is_export {
            self.warnings.extend(kept_as_text(&field, at, &contents));
            self.warn_of_gaps(&field, &contents);
        }
        Ok(field)
    }

    /// Whether a column that fills a field is a property too. It is, unless its heading is just the field's name:
    /// whoever writes `text` or `weight:float` looks for the values under that name.
    fn is_kept(&self, role: Role, at: usize) -> bool {
        let column = &self.columns[at];
        let is_declared = column.declared.is_some() || matches!(self.layout, Layout::GraphMl(_));
        let is_field = column.chosen_role().is_some()
            || !is_declared && column.name.eq_ignore_ascii_case(role.key());
        match role {
            _ if self.is_export || column.name.is_empty() => false,
            Role::Id => true,
            Role::Content | Role::Weight | Role::Confidence => !is_field,
            _ => false,
        }
    }

    /// The order of day and month, for dates. Fails if the column cannot be converted without a guess.
    fn order_of(&self, at: usize, notation: Notation) -> io::Result<Option<Order>> {
        let (column, contents) = (&self.columns[at], &self.survey.columns[at]);
        let heading = shown(&column.heading);
        match (notation, &contents.amounts.units[..]) {
            (Notation::Date(None), _) => contents.dates.order().map(Some).map_err(|(line, cell)| {
                invalid(format!(
                    "line {line}, column {heading}: the column does not show how to read {cell}; use {}",
                    order_flags(column, at),
                ))
            }),
            (Notation::Date(order), _) => Ok(order),
            (Notation::Amount, [(_, (_, one)), (_, (line, other)), ..]) => Err(invalid(format!(
                "line {line}, column {heading}: {other} has another unit than {one}; convert them to \
                 one unit, or use {}",
                flag(column, at, "string"),
            ))),
            (Notation::Amount, _) => Ok(None),
        }
    }

    /// The loader counts the gaps in a column that has some weights or confidences.
    fn warn_of_gaps(&mut self, field: &Field, contents: &Contents) {
        let (rows, key) = (self.survey.sound_rows, field.role.key());
        let has_name = || self.request.name.is_some() || self.implied_relation().is_some();
        let (gaps, default) = match field.role {
            Role::Relation if !has_name() => (rows - contents.filled, DEFAULT_RELATION),
            Role::Weight | Role::Confidence if contents.values == 0 => (rows, "1"),
            _ => return,
        };
        let is_declared = matches!(self.layout, Layout::Delimited { .. } | Layout::Parquet);
        if gaps > 0 && (is_declared || contents.filled > 0) {
            self.warnings.push(format!(
                "column {} has no value in {gaps} of {rows} rows, so their {key} is {default}",
                shown(&field.column.heading),
            ));
        }
    }

    fn implied_relation(&self) -> Option<String> {
        let id_space = |role| {
            let column = self.columns.iter().find(|it| it.role == Some(role))?;
            column.id_space.as_deref()
        };
        relation_in_name(self.request.path, id_space(Role::From), id_space(Role::To))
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
        if self.survey.rows > 0 && self.columns.iter().any(|it| it.heading == GENERATED_ID) {
            self.warnings.push(
                "no column is an id, so no relationship can refer to its nodes; name one with --column NAME=id".to_owned(),
            );
        }
    }

    fn finish(self, fields: Vec<Field>, mut reading: Reading) -> (Mapping, Reading) {
        let with_role = |role| fields.iter().position(|it| it.role == role);
        let implied = match self.kind {
            // In Neo4j, an id space is no label. Here it is one for nodes that would have none.
            Kind::Memories => with_role(Role::Id)
                .filter(|_| with_role(Role::Labels).is_none())
                .map(|at| &fields[at].column)
                .and_then(|it| it.options.get("label").or(it.id_space.as_ref()).cloned()),
            Kind::Edges => self.implied_relation(),
        };
        let mut name = self.request.name.map(str::to_owned).or(implied);
        if self.kind == Kind::Edges {
            let named = with_role(Role::Relation).map_or(0, |at| self.survey.columns[at].filled);
            let is_overruled = named > 0 && named == self.survey.rows;
            if let Some(name) = self.request.name.filter(|_| is_overruled) {
                reading.warnings.push(format!(
                    "the relation {} is not used, because every row names its own",
                    shown(name)
                ));
            }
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
        let has_label_list = self.is_graph && self.kind == Kind::Memories;
        reading.warnings.extend(self.warnings);
        let dimension = match with_role(Role::Embedding) {
            Some(_) if self.survey.rows == 0 => None,
            Some(at) => Some(self.survey.columns[at].dimension.map_or(0, |it| it as u32)),
            None => Some(0),
        };
        let mut relabelled = BTreeMap::<_, Vec<_>>::new();
        for (old, new) in self.request.options.relabel.iter().cloned() {
            relabelled.entry(old).or_default().extend(new);
        }
        if let Some(name) = name
            .as_ref()
            .filter(|it| has_label_list && it.contains(':'))
        {
            let labels = name.split(':').filter(|it| !it.is_empty());
            let labels = labels.flat_map(|it| {
                relabelled
                    .get(it)
                    .cloned()
                    .unwrap_or_else(|| vec![it.to_owned()])
            });
            let labels = Vec::from_iter(labels);
            relabelled.insert(name.clone(), labels);
        }
        let mapping = Mapping {
            relabelled,
            kind: self.kind,
            name,
            is_undirected,
            is_export: self.is_export,
            lists_relationships: !self.is_export
                && (self.columns.iter().any(|it| it.is_marked)
                    || fields.iter().any(|it| it.is_kept)),
            rows: self.survey.rows,
            total_row: self.survey.total_row,
            dimension,
            fields,
        };
        (mapping, reading)
    }
}

impl Field {
    /// The id in a cell of this column.
    pub fn id_in<'a>(&self, cell: &'a str) -> &'a str {
        let whole = cell.strip_suffix(".0").filter(|_| self.of == Type::Integer);
        whole.unwrap_or(cell)
    }

    /// It is one of several `:ID` columns, which Neo4j joins without a separator.
    pub fn is_concatenated(&self) -> bool {
        self.part.is_some() && self.column.chosen_role().is_none()
    }

    fn described(&self, contents: &Contents) -> ColumnUse {
        let mut used_as = self.role.key().to_owned();
        if let Some(space) = &self.column.id_space {
            used_as += &format!(", as {space}:ID");
        }
        if self.part.is_some() {
            used_as = format!("part of {used_as}");
        }
        if let Some(dimension) = contents.dimension.filter(|_| self.role == Role::Embedding) {
            used_as += &format!(", dimension {dimension}");
        }
        match &self.property {
            Some(name) if self.is_kept => {
                used_as += &format!(", and property {name} ({})", self.of.name())
            }
            Some(name) if contents.is_typed && !self.column.is_retyped => {
                used_as += &format!(" {name}")
            }
            Some(name) => {
                let tagged = self.column.tagged;
                let is_list = self.column.is_list && tagged != Some(Tagged::Bytes);
                let list = if is_list { "list of " } else { "" };
                let notation = self
                    .column
                    .notation
                    .map(Notation::name)
                    .or(tagged.map(Tagged::name));
                used_as += &format!(" {name} ({list}{})", notation.unwrap_or(self.of.name()));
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
