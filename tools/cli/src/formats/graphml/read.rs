//! GraphML as two tables, of nodes and of edges, whose columns are the keys.

use std::collections::HashMap;
use std::io;

use super::events::{Element, Events, Item};
use crate::formats::decode::invalid;
use crate::formats::header::{Column, Role, Type};
use crate::formats::lines::LINE_BYTES_MAX;
use crate::formats::records::Kind;
use crate::formats::stored::Stored;
use crate::formats::table::{Cell, Layout, Row, Table, check_width};
use crate::formats::values::{Decimal, shown, typed};

/// yEd keeps the caption of a node or edge among its graphics.
const CAPTION: &str = "caption";

pub(in crate::formats) fn tables(stored: &Stored, wanted: Option<Kind>) -> io::Result<Vec<Table>> {
    let table = |kind: Kind| {
        let stored = stored.clone();
        Ok(Table {
            layout: Layout::GraphMl(kind),
            description: "GraphML".to_owned(),
            columns: Reader::new(&stored, kind)?.columns,
            rows: Box::new(move || {
                let mut reader = Reader::new(&stored, kind)?;
                Ok(Box::new(std::iter::from_fn(move || {
                    reader.next_row().transpose()
                })))
            }),
        })
    };
    let kinds = [Kind::Memories, Kind::Edges].into_iter();
    kinds
        .filter(|kind| wanted.is_none_or(|it| it == *kind))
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
    open: Vec<Open>,
}

impl Reader {
    /// Reads up to the first graph.
    fn new(stored: &Stored, kind: Kind) -> io::Result<Self> {
        let columns = match kind {
            Kind::Memories => vec![Column::marked("<node id>", Role::Id)],
            Kind::Edges => vec![
                Column::marked("<edge source>", Role::From),
                Column::marked("<edge target>", Role::To),
            ],
        };
        let mut reader = Self {
            events: Events::new(stored.text()?),
            kind,
            defaults: vec![Cell::Empty; columns.len()],
            columns,
            keys: HashMap::new(),
            open: Vec::new(),
        };
        let mut has_root = false;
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
                "key" => reader.declare(&element)?,
                "graph" => {
                    reader.enter(&element)?;
                    return Ok(reader);
                }
                _ => drop(reader.text()?),
            }
        }
        Err(invalid("it has no <graph>"))
    }

    fn tag(&self) -> &'static str {
        match self.kind {
            Kind::Memories => "node",
            Kind::Edges => "edge",
        }
    }

    fn declare(&mut self, key: &Element) -> io::Result<()> {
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
                Item::Open(child) if child.name == "default" => default = cell(self.text()?, of),
                Item::Open(_) => drop(self.text()?),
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
        check_width(self.keys.len())
    }

    /// The text up to the end of the current element. Of markup within it, only captions count.
    fn text(&mut self) -> io::Result<Option<String>> {
        let (mut text, mut caption, mut has_markup) = (String::new(), String::new(), false);
        let mut within: Vec<bool> = Vec::new();
        while let Some(item) = self.events.next_item()? {
            match (item, within.last()) {
                (Item::Open(child), _) => {
                    has_markup = true;
                    within.push(matches!(child.name.as_str(), "NodeLabel" | "EdgeLabel"));
                }
                (Item::Close, None) => break,
                (Item::Close, Some(_)) => drop(within.pop()),
                (Item::Text(part), None) => text.push_str(&part),
                (Item::Text(part), Some(true)) => caption.push_str(&part),
                (Item::Text(_), Some(false)) => {}
            }
            if text.len() + caption.len() > LINE_BYTES_MAX {
                return Err(self.too_long());
            }
        }
        Ok(match has_markup {
            true => Some(caption.trim().to_owned()).filter(|it| !it.is_empty()),
            false => Some(text),
        })
    }

    fn too_long(&self) -> io::Error {
        (self.events).error(format!(
            "an element has more than {LINE_BYTES_MAX} bytes of data"
        ))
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
        let text = self.text()?;
        let Some(Open::Record(row, bytes)) = self.open.last_mut() else {
            return Ok(());
        };
        *bytes += text.as_ref().map_or(0, String::len);
        let key = data.get("key").unwrap_or_default();
        match self.keys.get(key) {
            _ if *bytes > LINE_BYTES_MAX => return Err(self.too_long()),
            Some(&(at, of)) => row.cells[at] = cell(text, of),
            None => row.problem = Some(format!("no <key> declares the data {}", shown(key))),
        }
        Ok(())
    }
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
