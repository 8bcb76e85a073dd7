//! GraphML as two tables, of nodes and of edges, whose columns are the keys.

use std::collections::HashMap;
use std::io;

use super::events::{Element, Events, Item};
use super::scan::{Usage, may_repeat, names, scan};
use super::{ORDINAL_MARK, ORDINAL_SYMBOL, with_mark};
use crate::formats::decode::invalid;
use crate::formats::detect::Request;
use crate::formats::graph_values::not_finite;
use crate::formats::header::{Column, Role, Type};
use crate::formats::lines::LINE_BYTES_MAX;
use crate::formats::records::Kind;
use crate::formats::source::Source;
use crate::formats::table::{Cell, Layout, Row, Table, check_width};
use crate::formats::values::{Decimal, shown, typed};

/// yEd keeps the caption of a node or edge among its graphics.
const CAPTION: &str = "caption";

pub(in crate::formats) fn tables(source: &Source, request: Request<'_>) -> io::Result<Vec<Table>> {
    // Its errors name a file that is not GraphML better than those of the scan.
    Reader::new(source, Kind::Memories, &Usage::default())?;
    let usages = scan(source)?;
    let table = |kind: Kind| {
        let (source, usage) = (source.clone(), usages[kind as usize].clone());
        Ok(Table {
            layout: Layout::GraphMl(kind),
            description: "GraphML".to_owned(),
            columns: Reader::new(&source, kind, &usage)?.columns,
            rows: Box::new(move || {
                let mut reader = Reader::new(&source, kind, &usage)?;
                Ok(Box::new(std::iter::from_fn(move || {
                    reader.next_row().transpose()
                })))
            }),
        })
    };
    let kinds = [Kind::Memories, Kind::Edges].into_iter();
    kinds
        .filter(|kind| request.kind.is_none_or(|it| it == *kind))
        .map(table)
        .collect()
}

enum Open {
    Graph {
        is_undirected: bool,
    },
    /// With the bytes of its data so far.
    Record(Row, usize),
    Other,
}

struct Reader {
    events: Events,
    kind: Kind,
    columns: Vec<Column>,
    defaults: Vec<Cell>,
    /// The column and type of each key. networkx declares one name once for each type that it has.
    keys: HashMap<String, (usize, Type)>,
    /// Of the names and defaults of the keys. Every row starts as a copy of the defaults.
    key_bytes: usize,
    /// The column of the attribute with labels or a relation, if the file has it.
    attribute: Option<usize>,
    open: Vec<Open>,
}

impl Reader {
    /// Reads up to the first graph.
    fn new(source: &Source, kind: Kind, usage: &Usage) -> io::Result<Self> {
        let mut columns = match kind {
            Kind::Memories => vec![Column::marked("<node id>", Role::Id)],
            Kind::Edges => vec![
                Column::marked("<edge source>", Role::From),
                Column::marked("<edge target>", Role::To),
            ],
        };
        let attribute = usage.has_attribute.then_some(columns.len());
        columns.extend(attribute.map(|_| Column {
            role: Some(match kind {
                Kind::Memories => Role::Labels,
                Kind::Edges => Role::Relation,
            }),
            is_marked: true,
            ..Column::plain(names(kind).1)
        }));
        let mut reader = Self {
            events: Events::new(source.text()?),
            kind,
            defaults: vec![Cell::Empty; columns.len()],
            columns,
            keys: HashMap::new(),
            key_bytes: 0,
            attribute,
            open: Vec::new(),
        };
        let (mut has_root, mut is_gephi) = (false, false);
        while let Some(item) = reader.events.next_item()? {
            let Item::Open(element) = item else { continue };
            match element.name.as_str() {
                "graphml" => has_root = true,
                other if !has_root => {
                    let root = shown(other);
                    return Err(invalid(format!(
                        "it is XML with the root {root}, not GraphML"
                    )));
                }
                "key" => {
                    is_gephi |= element.get("id") == Some("edgelabel");
                    reader.declare(&element, usage)?;
                }
                "graph" => {
                    reader.finish_columns(usage, is_gephi)?;
                    reader.enter(&element)?;
                    return Ok(reader);
                }
                _ => drop(reader.events.text()?),
            }
        }
        Err(invalid("it has no <graph>"))
    }

    fn tag(&self) -> &'static str {
        names(self.kind).0
    }

    /// Adds the keys that are used without being declared, and the roles that other programs mean.
    fn finish_columns(&mut self, usage: &Usage, is_gephi: bool) -> io::Result<()> {
        for key in usage.keys.iter().filter(|it| !it.is_empty()) {
            if !self.keys.contains_key(key) {
                let at = self.add_key(key, key, Type::Text, Cell::Empty)?;
                self.columns[at].is_untyped = true;
            }
        }
        let (key, role) = match self.kind {
            _ if self.attribute.is_some() => return Ok(()),
            Kind::Memories if is_gephi => ("label", Role::Property),
            Kind::Memories => ("labelV", Role::Labels),
            Kind::Edges => ("labelE", Role::Relation),
        };
        if let Some((at, _)) = self.keys.get(key) {
            self.columns[*at].role = Some(role);
        }
        Ok(())
    }

    fn declare(&mut self, key: &Element, usage: &Usage) -> io::Result<()> {
        let of = key
            .get("attr.type")
            .and_then(Type::named)
            .unwrap_or(Type::Text);
        // Neo4j gives the type of the members, and writes the list as JSON.
        let of = if key.get("attr.list").is_some() {
            Type::Json
        } else {
            of
        };
        let mut default = Cell::Empty;
        while let Some(item) = self.events.next_item()? {
            match item {
                Item::Open(child) if child.name == "default" => {
                    let text = self.events.text()?;
                    self.key_bytes += text.as_ref().map_or(0, String::len);
                    default = cell(text, of);
                }
                Item::Open(_) => drop(self.events.text()?),
                Item::Close => break,
                Item::Text(_) => {}
            }
        }
        let applies = key
            .get("for")
            .is_none_or(|it| it == "all" || it == self.tag());
        let Some(id) = key.get("id").filter(|_| applies) else {
            return Ok(());
        };
        let name = key
            .get("attr.name")
            .or(key.get("yfiles.type").map(|_| CAPTION))
            .unwrap_or(id);
        if !(usage.has_attribute && may_repeat(self.kind, id)) || usage.keys.contains(id) {
            let at = self.add_key(id, name, of, default)?;
            self.columns[at].is_untyped = key.get("attr.type").or(key.get("yfiles.type")).is_none();
        }
        Ok(())
    }

    /// Returns its column.
    fn add_key(&mut self, id: &str, name: &str, of: Type, default: Cell) -> io::Result<usize> {
        self.key_bytes += id.len() + name.len();
        if self.key_bytes > LINE_BYTES_MAX {
            return Err(self.events.keys_too_long());
        }
        let known = self
            .columns
            .iter()
            .position(|it| !it.is_marked && it.name == name);
        let at = known.unwrap_or(self.columns.len());
        if known.is_none() {
            self.columns.push(Column::plain(name));
            self.defaults.push(default);
        }
        self.keys.insert(id.to_owned(), (at, of));
        check_width(self.keys.len().max(at))?;
        Ok(at)
    }

    fn next_row(&mut self) -> io::Result<Option<Row>> {
        while let Some(item) = self.events.next_item()? {
            match item {
                Item::Open(element) => self.enter(&element)?,
                Item::Close => {
                    if let Some(Open::Record(row, _)) = self.open.pop() {
                        return Ok(Some(row));
                    }
                }
                Item::Text(_) => {}
            }
        }
        Ok(None)
    }

    fn enter(&mut self, element: &Element) -> io::Result<()> {
        let open = match element.name.as_str() {
            "data" => return self.add_data(element),
            "graph" => Open::Graph {
                is_undirected: element.get("edgedefault") == Some("undirected"),
            },
            "hyperedge" => {
                let reason =
                    "an association has two ends, so a <hyperedge> cannot be imported; remove it";
                return Err(self.events.error(reason));
            }
            name if name == self.tag() => Open::Record(self.row(element), 0),
            _ => Open::Other,
        };
        self.open.push(open);
        Ok(())
    }

    fn row(&self, element: &Element) -> Row {
        let ids: &[&str] = match self.kind {
            Kind::Memories => &["id"],
            Kind::Edges => &["source", "target"],
        };
        let mut cells = self.defaults.clone();
        for (cell, name) in cells.iter_mut().zip(ids) {
            *cell = element
                .get(name)
                .map_or(Cell::Empty, |id| Cell::Value(id.into()));
        }
        if let Some((at, text)) = self.attribute.zip(element.get(names(self.kind).1)) {
            cells[at] = Cell::Value(text.into());
        }
        let by_default = self.open.iter().rev().find_map(|open| match open {
            Open::Graph { is_undirected } => Some(*is_undirected),
            Open::Record(..) | Open::Other => None,
        });
        let stated = element.get("directed").map(|it| it == "false" || it == "0");
        Row {
            line: element.line,
            cells,
            is_undirected: self.kind == Kind::Edges && stated.or(by_default) == Some(true),
            ..Row::default()
        }
    }

    fn add_data(&mut self, data: &Element) -> io::Result<()> {
        let text = self.events.text()?;
        let Some(Open::Record(row, bytes)) = self.open.last_mut() else {
            return Ok(());
        };
        *bytes += text.as_ref().map_or(0, String::len);
        let key = data.get("key").unwrap_or_default();
        let is_text =
            |at: usize| matches!(&row.cells[at], Cell::Value(it) if it.as_str() == text.as_deref());
        if may_repeat(self.kind, key) && self.attribute.is_some_and(is_text) {
            return Ok(());
        }
        // APOC joins labels with colons, which in other files are part of a name.
        let text = match key == "labelV" && has_id_of_apoc(row) {
            true => text.map(|it| format!(":{it}")),
            false => text,
        };
        match self.keys.get(key) {
            _ if *bytes > LINE_BYTES_MAX => return Err(self.events.too_long()),
            Some(&(at, of)) if self.columns[at].name == Role::Relation.key() => {
                let text = text.map(|it| with_mark(it, ORDINAL_SYMBOL, ORDINAL_MARK));
                row.cells[at] = cell(text, of);
            }
            Some(&(at, Type::Float)) => {
                let special = text.as_deref().and_then(not_finite);
                row.cells[at] = special.map_or_else(|| cell(text, Type::Float), Cell::Value);
            }
            Some(&(at, of)) => row.cells[at] = cell(text, of),
            None => row.problem = Some("a <data> has no key".to_owned()),
        }
        Ok(())
    }
}

/// `n` and a number.
fn has_id_of_apoc(row: &Row) -> bool {
    let Some(Cell::Value(id)) = row.cells.first() else {
        return false;
    };
    let number = id.as_str().and_then(|it| it.strip_prefix('n'));
    number.is_some_and(|it| it.parse::<u64>().is_ok())
}

fn cell(text: Option<String>, of: Type) -> Cell {
    let Some(text) = text else { return Cell::Empty };
    // Numbers in XML have no separators between thousands.
    if matches!(of, Type::Integer | Type::Float) && text.contains(',') {
        return Cell::Bad(format!("{} is not a number of XML", shown(&text)));
    }
    match typed(&text, of, Decimal::Point) {
        Ok(Some(value)) => Cell::Value(value),
        Ok(None) if text.trim().eq_ignore_ascii_case("nan") => Cell::NotANumber,
        Ok(None) => Cell::Empty,
        Err(reason) => Cell::Bad(reason),
    }
}
