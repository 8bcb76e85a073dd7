//! Answers the questions that need nothing but one part's columns. The store shows that part alone.

use std::sync::Arc;

use engram_core::partition::{ColumnView, Name};
use engram_core::transaction::Heading;
use engram_core::types::EdgeKey;
use engram_core::value::Cell;
use engram_cypher::store::{Columns as _, NO_HANDLE, Token};
use engram_cypher::{NodeId, RelationshipId, Result, Store as _, Value};
use rustc_hash::FxHashMap;

use super::messages::{Answer, Field, ListRequest, Lists, Owners, Question, SampleSubject};
use super::packing::Blob;
use crate::store::EngineStore;

/// An answer ends with the block of so many items that fills it.
const BLOCK_ITEMS: usize = 256;
/// What an edge takes in a list, and an owner.
const ENTRY_BYTES: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Nodes,
    Edges,
}

/// A node whose relationships are wanted: its position in the question, its vertex, and the only other end.
type Owner = (usize, u32, Option<u32>);

impl EngineStore {
    fn own_view(&self) -> &ColumnView {
        &self.lent().view.parts()[0]
    }

    /// The graph has so many parts.
    pub(super) fn answer_part(&self, question: &Question, parts: usize) -> Result<Answer> {
        let view = self.own_view();
        let key = |(label, heading): &SampleSubject| {
            (label.as_deref().map(|it| view.name(it)), *heading, parts)
        };
        Ok(match question {
            Question::Matches(lookup) => Answer::Matches(self.own_matches(lookup)?),
            Question::FewMatches(lookups, most, bytes_max) => {
                self.own_few_matches(lookups, *most, *bytes_max)?
            }
            Question::Samples(subject) => {
                let kept = view.kept_samples(key(subject));
                Answer::Samples(kept.iter().map(|it| (**it).clone()).collect())
            }
            Question::KeepSample(subject, sample) => {
                view.keep_sample(key(subject), Arc::new(sample.clone()));
                Answer::Kept
            }
            Question::Facts(nodes, fields, bytes_max) => {
                let nodes = view.nodes_of(&Vec::from_iter(nodes.hashes())).into_iter();
                let nodes = Vec::from_iter(nodes.map(|it| it.unwrap_or(NO_HANDLE)));
                let (covered, columns) =
                    self.columns_of_fields((Subject::Nodes, &nodes), fields, *bytes_max)?;
                Answer::Facts(covered, columns)
            }
            Question::EdgeFacts(keys, field, bytes_max) => {
                let edge = |key: &EdgeKey| view.find_edge(key).ok_or_else(|| self.unfit());
                let edges = keys.iter().map(edge).collect::<Result<Vec<_>>>()?;
                let fields = std::slice::from_ref(field);
                let (covered, columns) =
                    self.columns_of_fields((Subject::Edges, &edges), fields, *bytes_max)?;
                Answer::Facts(covered, columns)
            }
            Question::Lists(request) => Answer::Lists(self.lists(request)?),
            Question::Degrees(owners, names, bytes_max) => {
                Answer::Lists(degrees(view, owners, names, *bytes_max))
            }
            Question::NotInBase(nodes) => {
                let absent = (0..)
                    .zip(nodes.hashes())
                    .filter(|it| !view.is_in_base(it.1));
                Answer::Positions(absent.map(|it| it.0).collect())
            }
            Question::Removed => Answer::Hashes(
                view.removed_nodes()
                    .iter()
                    .map(|it| view.hash(*it))
                    .collect(),
            ),
            Question::Changed(most) if view.changed_nodes().nth(*most).is_none() => {
                Answer::Hashes(view.changed_nodes().map(|it| view.hash(it)).collect())
            }
            Question::Changed(_)
            | Question::Unsettled
            | Question::Outline
            | Question::Copy(_)
            | Question::CountTypes(..)
            | Question::Page(_) => Answer::Declined,
        })
    }

    /// The columns of the first items, and how many those are.
    fn columns_of_fields(
        &self,
        (subject, items): (Subject, &[u32]),
        fields: &[Field<String>],
        bytes_max: usize,
    ) -> Result<(usize, Vec<Blob>)> {
        let fields = Vec::from_iter(
            fields
                .iter()
                .map(|it| it.map(|name| self.handles.borrow_mut().token(name))),
        );
        let (mut covered, mut columns) = (0, vec![Blob::default(); fields.len()]);
        for block in items.chunks(BLOCK_ITEMS) {
            self.link.check_interrupt()?;
            for (field, column) in fields.iter().zip(&mut columns) {
                self.append_column((subject, block), *field, column)?;
            }
            covered += block.len();
            if columns.iter().map(|it| it.0.len()).sum::<usize>() >= bytes_max {
                break;
            }
        }
        Ok((covered, columns))
    }

    fn append_column(
        &self,
        (subject, items): (Subject, &[u32]),
        field: Field<Token>,
        column: &mut Blob,
    ) -> Result<()> {
        let cells = match (field, subject) {
            (Field::Exists, _) => items
                .iter()
                .map(|it| Cell::Boolean(*it != NO_HANDLE))
                .collect(),
            (Field::Label(label), _) => self
                .have_label(items, label)
                .into_iter()
                .map(Cell::Boolean)
                .collect(),
            (Field::Key(key), Subject::Nodes) => self.node_cells(items, key),
            (Field::Key(key), Subject::Edges) => self.relationship_cells(items, key),
            _ => items
                .iter()
                .map(|it| {
                    if *it == NO_HANDLE {
                        Cell::Null
                    } else {
                        Cell::Omitted
                    }
                })
                .collect(),
        };
        for (item, cell) in items.iter().zip(cells) {
            if !column.cell(cell) {
                let value = self.field_value((subject, u64::from(*item)), field)?;
                column.packed(&value, self).ok_or_else(|| self.unfit())?;
            }
        }
        Ok(())
    }

    fn field_value(&self, (subject, item): (Subject, u64), field: Field<Token>) -> Result<Value> {
        let name = |token| Value::String(Arc::clone(self.handles.borrow().name(token)));
        let entries = |all: Vec<(Token, Value)>| {
            Value::List(all.into_iter().flat_map(|it| [name(it.0), it.1]).collect())
        };
        match (field, subject) {
            (Field::Key(key), Subject::Nodes) => self.property(NodeId(item), key),
            (Field::Key(key), Subject::Edges) => {
                self.relationship_property(RelationshipId(item), key)
            }
            (Field::Properties, Subject::Nodes) => self.properties(NodeId(item)).map(entries),
            (Field::Properties, Subject::Edges) => self
                .relationship_properties(RelationshipId(item))
                .map(entries),
            (Field::Labels, Subject::Nodes) => Ok(Value::List(
                self.labels(NodeId(item))?.into_iter().map(name).collect(),
            )),
            (Field::ElementId, Subject::Nodes) => self.element_id(NodeId(item)).map(Value::String),
            _ => Err(self.unfit()),
        }
    }

    fn lists(&self, request: &ListRequest) -> Result<Lists> {
        let (view, heading) = (self.own_view(), request.heading);
        let types = Vec::from_iter(request.types.iter().map(|it| view.name(it)));
        let owners = owners_in(view, &request.owners, &types);
        let Some((mut lists, found, counts)) = stored_lists(view, request, &owners, &types) else {
            return Ok(Lists::default());
        };
        // In loops without branches, the cache misses overlap.
        let all_ends = Vec::from_iter(found.iter().map(|it| view.other_end(*it, heading)));
        let hashes = Vec::from_iter(all_ends.iter().map(|it| view.hash(*it)));
        let (mut edges, mut ends, mut names) = (Vec::new(), Vec::new(), FxHashMap::default());
        let mut rest = found.iter().zip(all_ends).zip(hashes);
        lists.edges.0.reserve(found.len() * ENTRY_BYTES);
        for (&(at, vertex, _), count) in owners.iter().zip(counts) {
            let before = edges.len();
            for ((&edge, end), hash) in rest.by_ref().take(count) {
                let slot = match view.shows(end) {
                    true => 0,
                    false
                        if heading == Heading::Out
                            && let Some(slot) = view.remote_slot(edge) =>
                    {
                        u64::from(slot.0) + 1
                    }
                    false => continue,
                };
                let relation = view.relation(edge);
                lists.edges.hash(hash);
                lists
                    .edges
                    .number(*names.entry(relation).or_insert_with(|| {
                        lists.relations.push(view.text(relation).to_string());
                        lists.relations.len() as u64 - 1
                    }));
                lists.edges.number(slot);
                edges.push(edge);
                ends.push(end);
            }
            lists.add_owner((view, &request.owners), (at, vertex), edges.len() - before);
        }
        let room = request.bytes_max / 4;
        let (with_edges, mut columns) =
            self.columns_of_fields((Subject::Edges, &edges), &request.edge_fields, room)?;
        let (with_ends, more) =
            self.columns_of_fields((Subject::Nodes, &ends), &request.end_fields, room)?;
        columns.extend(more);
        if with_edges.min(with_ends) == edges.len() {
            lists.columns = columns;
        }
        Ok(lists)
    }
}

impl Lists {
    fn add_owner(
        &mut self,
        (view, owners): (&ColumnView, &Owners),
        (at, vertex): (usize, u32),
        edges: usize,
    ) {
        if edges > 0 {
            match owners {
                Owners::Between(..) => self.owners.hash(view.hash(vertex)),
                Owners::Listed(_) | Owners::Pairs(_) => self.owners.number(at as u64),
            }
            self.owners.number(edges as u64);
        }
    }
}

/// An answer that says how many owners it covers, the edges of these, and how many each has. `None` for a range that
/// does not fit.
fn stored_lists(
    view: &ColumnView,
    request: &ListRequest,
    owners: &[Owner],
    types: &[Name],
) -> Option<(Lists, Vec<u32>, Vec<usize>)> {
    let (mut edges, mut counts) = (Vec::new(), Vec::with_capacity(owners.len()));
    let mut lists = Lists {
        covered: usize::MAX,
        ..Lists::default()
    };
    for &(at, vertex, other) in owners {
        let before = edges.len();
        match other {
            Some(other) => view.edges_between([vertex, other], types, &mut edges),
            None => view.all_edges((vertex, request.heading), types, &mut edges),
        }
        let is_first = before == 0 && request.is_needed;
        if edges.len() * 2 * ENTRY_BYTES > request.bytes_max && !is_first {
            if let Owners::Between(..) = request.owners {
                return None;
            }
            edges.truncate(before);
            lists.covered = at;
            break;
        }
        counts.push(edges.len() - before);
    }
    Some((lists, edges, counts))
}

/// At least those at which the part has edges of these types.
fn owners_in(view: &ColumnView, owners: &Owners, types: &[Name]) -> Vec<Owner> {
    match owners {
        Owners::Listed(nodes) => {
            let nodes = view.ends_of(&Vec::from_iter(nodes.hashes())).into_iter();
            let known = nodes
                .enumerate()
                .filter_map(|(at, it)| Some((at, it?, None)));
            known.collect()
        }
        Owners::Pairs(pairs) => {
            let ends = view.ends_of(&Vec::from_iter(pairs.hashes()));
            let pairs = ends.as_chunks().0.iter().enumerate();
            let pairs = pairs.filter_map(|(at, &[from, to])| Some((at, from?, Some(to?))));
            pairs.collect()
        }
        Owners::Between(hashes, slots) => {
            let ends = view.ends_between(*hashes, *slots, types).into_iter();
            ends.map(|it| (0, it, None)).collect()
        }
    }
}

fn degrees(
    view: &ColumnView,
    owners: &Owners,
    names: &[Vec<String>; 2],
    bytes_max: usize,
) -> Lists {
    let [types, labels] = names
        .each_ref()
        .map(|it| Vec::from_iter(it.iter().map(|it| view.name(it))));
    let (known, mut lists) = (owners_in(view, owners, &types), Lists::default());
    let vertices = Vec::from_iter(known.iter().map(|it| it.1));
    for ((at, vertex, _), degree) in
        known
            .into_iter()
            .zip(incoming_degrees(view, &vertices, (&types, &labels)))
    {
        if degree > 0 {
            lists.add_owner((view, owners), (at, vertex), degree as usize);
        }
    }
    match matches!(owners, Owners::Between(..)) && lists.owners.0.len() > bytes_max {
        true => Lists::default(),
        false => Lists {
            covered: usize::MAX,
            ..lists
        },
    }
}

/// For each vertex, how many of the part's edges of these types lead to it from nodes with all of these labels.
pub fn incoming_degrees(
    view: &ColumnView,
    vertices: &[u32],
    (types, labels): (&[Name], &[Name]),
) -> Vec<u32> {
    let listed = view.with_all_ends().degrees(vertices, Heading::In, types);
    let mut degrees =
        listed.unwrap_or_else(|| unreachable!("a view with all ends knows its degrees"));
    let labels = Vec::from_iter(labels.iter().filter(|it| !view.is_universal(**it)));
    if labels.is_empty() && view.shows_all_sources(degrees.iter().map(|it| *it as usize).sum()) {
        return degrees;
    }
    let mut edges = Vec::new();
    for (degree, vertex) in degrees.iter_mut().zip(vertices).filter(|it| *it.0 > 0) {
        view.edges((*vertex, Heading::In), types, &mut edges);
        let sources = edges.drain(..).map(|it| view.other_end(it, Heading::In));
        *degree = sources
            .filter(|it| labels.iter().all(|label| view.has_label(*it, **label)))
            .count() as u32;
    }
    degrees
}
