//! Turns requests into questions for the other parts, and keeps their answers.

use engram_core::transaction::Heading;
use engram_core::types::{HashSlot, MemoryHash, Relation};
use engram_core::value::Cell;
use engram_cypher::Result;
use engram_cypher::store::{NO_HANDLE, Token};

use super::PartStore;
use super::foreign::{Foreign, Span};
use crate::store::pushdown::exchange::{NODE_BYTES_MAX, exchange};
use crate::store::pushdown::messages::{Answer, Field, ListRequest, Lists, Owners, Question};
use crate::store::pushdown::packing::{Blob, Fact, Reader};

/// What the answer to a request that may turn out useless takes at most.
const FEW_BYTES: usize = 64 << 10;
/// What a node, and an edge, takes in a question at most, without a long relation.
const NODE_BYTES: usize = 32;
const EDGE_BYTES: usize = 128;
/// Asking for a range of nodes costs less than listing so many, if they are at least one in four of it.
const RANGE_NODES_MIN: engram_core::planted::Limit = engram_core::planted::limit(1 << 10, 3);
const RANGE_SHARE: usize = 4;
/// Handles end below the executor's own.
const HANDLES_MAX: usize = 1 << 31;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// In as many rounds as that takes.
    All,
    /// What fits into a small answer.
    Few,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Items {
    Nodes,
    Edges,
}

pub struct Request {
    parts: Vec<usize>,
    /// Handles, ascending.
    items: Vec<u32>,
    subject: Subject,
    need: Need,
    may_ask_range: bool,
}

enum Subject {
    Facts(Items, Vec<Field<Token>>),
    Lists {
        way: usize,
        /// For each item, the only other end that is wanted.
        others: Option<Vec<u32>>,
        /// Of the edges, and of their other ends.
        fields: [Vec<Field<Token>>; 2],
    },
    Degrees {
        way: usize,
        counts: usize,
    },
}

/// How a question has named the first items of its request.
#[derive(Clone, Copy)]
struct Asked {
    count: usize,
    is_range: bool,
}

/// An edge of an answer: the position of its owner, the hash of its other end, its handle, and that end.
type Found = (usize, MemoryHash, [u32; 2]);

impl Request {
    fn new(parts: Vec<usize>, items: Vec<u32>, subject: Subject, need: Need) -> Self {
        Self {
            parts,
            items,
            subject,
            need,
            may_ask_range: need == Need::All,
        }
    }

    pub fn facts(
        part: usize,
        kind: Items,
        items: Vec<u32>,
        fields: &[Field<Token>],
        need: Need,
    ) -> Self {
        let existence = (kind == Items::Nodes).then_some(Field::Exists);
        let fields = existence.into_iter().chain(fields.iter().copied());
        Self::new(
            vec![part],
            items,
            Subject::Facts(kind, fields.collect()),
            need,
        )
    }

    pub fn lists(
        parts: Vec<usize>,
        way: usize,
        nodes: Vec<u32>,
        fields: [Vec<Field<Token>>; 2],
        need: Need,
    ) -> Self {
        let others = None;
        Self::new(
            parts,
            nodes,
            Subject::Lists {
                way,
                others,
                fields,
            },
            need,
        )
    }

    pub fn pairs(
        parts: Vec<usize>,
        way: usize,
        pairs: &[[u32; 2]],
        fields: Vec<Field<Token>>,
    ) -> Self {
        let (nodes, others) = pairs.iter().map(|it| (it[0], it[1])).unzip();
        let (others, fields) = (Some(others), [fields, Vec::new()]);
        Self::new(
            parts,
            nodes,
            Subject::Lists {
                way,
                others,
                fields,
            },
            Need::All,
        )
    }

    pub fn degrees(parts: Vec<usize>, (way, counts): (usize, usize), nodes: Vec<u32>) -> Self {
        Self::new(parts, nodes, Subject::Degrees { way, counts }, Need::All)
    }
}

impl<'p> PartStore<'p> {
    /// Blocks for one round.
    pub(super) fn ask(&self, asked: Vec<Vec<Question>>) -> Result<Vec<Vec<Answer>>> {
        exchange(self.link(), self.layout, asked, &self.traffic)
    }

    pub(super) fn run(&self, mut requests: Vec<Request>) -> Result<()> {
        while !requests.is_empty() {
            let mut counts = vec![0; self.layout.parts];
            (requests.iter().flat_map(|it| &it.parts)).for_each(|part| counts[*part] += 1);
            let most = counts.into_iter().max().unwrap_or(1).max(1);
            let bytes_max = NODE_BYTES_MAX / self.layout.parts_per_node() / most;
            let (mut asked, mut how) = (vec![Vec::new(); self.layout.parts], Vec::new());
            for request in &requests {
                let (question, named) = self
                    .question(request, bytes_max)
                    .ok_or_else(|| self.unfit())?;
                (request.parts.iter()).for_each(|part| asked[*part].push(question.clone()));
                how.push(named);
            }
            let mut answers = Vec::from_iter(self.ask(asked)?.into_iter().map(Vec::into_iter));
            for (request, named) in requests.iter_mut().zip(how) {
                let own = Vec::from_iter(request.parts.iter().filter_map(|it| answers[*it].next()));
                let covered = self.take(request, named, own).ok_or_else(|| self.unfit())?;
                request.may_ask_range &= covered > 0;
                request.items.drain(..covered);
                if let Subject::Lists {
                    others: Some(others),
                    ..
                } = &mut request.subject
                {
                    others.drain(..covered);
                }
            }
            requests.retain(|it| it.need == Need::All && !it.items.is_empty());
            self.account()?;
        }
        Ok(())
    }

    fn account(&self) -> Result<()> {
        let foreign = self.foreign.borrow();
        let nodes = self.view.vertex_end() as usize + foreign.nodes.len();
        if nodes.max(self.view.edge_end() as usize + foreign.edges.len()) >= HANDLES_MAX {
            return Err(self.unfit());
        }
        (self.own.memory.cover(foreign.bytes())).map_err(|it| self.link().fail(it))
    }

    fn question(&self, request: &Request, bytes_max: usize) -> Option<(Question, Asked)> {
        let (foreign, is_needed) = (&*self.foreign.borrow(), request.need == Need::All);
        let bytes_max = if is_needed {
            bytes_max
        } else {
            bytes_max.min(FEW_BYTES)
        };
        let item_bytes = match request.subject {
            Subject::Facts(Items::Edges, _) => EDGE_BYTES,
            _ => NODE_BYTES,
        };
        let items = &request.items[..request.items.len().min((bytes_max / item_bytes).max(1))];
        let hashes = || Blob::from_iter(items.iter().map(|it| self.hash_in(foreign, *it)));
        let named = |fields: &[Field<Token>]| {
            let handles = self.own.handles.borrow();
            Vec::from_iter(
                fields
                    .iter()
                    .map(|it| it.map(|it| handles.name(*it).to_string())),
            )
        };
        let range = match &request.subject {
            Subject::Lists {
                way, others: None, ..
            }
            | Subject::Degrees { way, .. }
                if request.may_ask_range && foreign.ways[*way].heading == Heading::In =>
            {
                self.range_of(&request.items)
            }
            _ => None,
        };
        let asked = Asked {
            count: if range.is_some() {
                request.items.len()
            } else {
                items.len()
            },
            is_range: range.is_some(),
        };
        let question = match &request.subject {
            Subject::Facts(Items::Nodes, fields) => {
                Question::Facts(hashes(), named(fields), bytes_max / 2)
            }
            Subject::Facts(Items::Edges, fields) => {
                let keys = items.iter().map(|it| self.key_of(foreign, *it));
                Question::EdgeFacts(
                    keys.collect::<Option<_>>()?,
                    named(fields).pop()?,
                    bytes_max / 2,
                )
            }
            Subject::Degrees { way, counts } => {
                let way = &foreign.ways[*way];
                let names = [&way.types, &way.counts[*counts].labels].map(|it| self.texts(it));
                Question::Degrees(
                    range.unwrap_or_else(|| Owners::Listed(hashes())),
                    names,
                    bytes_max,
                )
            }
            Subject::Lists {
                way,
                others,
                fields,
            } => Question::Lists(Box::new(ListRequest {
                owners: match others {
                    Some(others) => {
                        let ends = items.iter().zip(others).flat_map(|it| [*it.0, *it.1]);
                        Owners::Pairs(ends.map(|it| self.hash_in(foreign, it)).collect())
                    }
                    None => range.unwrap_or_else(|| Owners::Listed(hashes())),
                },
                heading: foreign.ways[*way].heading,
                types: self.texts(&foreign.ways[*way].types),
                edge_fields: named(&fields[0]),
                end_fields: named(&fields[1]),
                bytes_max,
                is_needed,
            })),
        };
        Some((question, asked))
    }

    /// `None` unless the nodes are the part's own, and most of those between their hashes.
    fn range_of(&self, nodes: &[u32]) -> Option<Owners> {
        let stored = &nodes[..nodes.partition_point(|it| *it < self.view.stored_nodes())];
        let span = (stored.last()? - stored.first()?) as usize;
        if stored.len() < RANGE_NODES_MIN.get().max(span / RANGE_SHARE) || self.has_foreign(nodes) {
            return None;
        }
        let ends = [stored.first()?, stored.last()?]
            .into_iter()
            .chain(&nodes[stored.len()..]);
        let hashes = ends.map(|it| self.view.hash(*it));
        let slots = self.layout.site(self.part)?.place.slots;
        Some(Owners::Between(
            [hashes.clone().min()?, hashes.max()?],
            slots,
        ))
    }

    /// Returns how many items the answers cover.
    fn take(&self, request: &Request, asked: Asked, mut answers: Vec<Answer>) -> Option<usize> {
        let foreign = &mut *self.foreign.borrow_mut();
        if let Subject::Facts(kind, fields) = &request.subject {
            let Answer::Facts(covered, columns) = answers.pop()? else {
                return None;
            };
            let numbers = request.items.get(..covered)?.iter().map(|it| match kind {
                Items::Nodes => self.number_of(foreign, *it),
                Items::Edges => (*it - self.view.edge_end()) as usize,
            });
            let numbers = Vec::from_iter(numbers);
            self.take_columns(foreign, (*kind, &numbers), fields, columns)?;
            return Some(covered).filter(|it| *it > 0);
        }
        let lists = answers.into_iter().map(|it| match it {
            Answer::Lists(lists) => Some(lists),
            _ => None,
        });
        let lists = lists.collect::<Option<Vec<_>>>()?;
        let covered = lists.iter().map(|it| it.covered).min()?.min(asked.count);
        let owners = (&request.items[..covered], asked.is_range);
        match &request.subject {
            Subject::Degrees { way, counts } => {
                let mut sums = vec![0; covered];
                for list in &lists {
                    self.each_owner(list, owners, &mut |at, count| {
                        at.into_iter().for_each(|at| sums[at] += count as u32);
                        Some(())
                    })?;
                }
                let known = &mut foreign.ways[*way].counts[*counts].elsewhere;
                owners
                    .0
                    .iter()
                    .zip(sums)
                    .for_each(|(node, sum)| known.set(*node, sum));
            }
            Subject::Lists {
                way,
                others,
                fields,
            } => {
                let mut found = Vec::new();
                for (part, list) in request.parts.iter().zip(lists) {
                    self.take_lists(foreign, (*part, list), (*way, owners), fields, &mut found)?;
                }
                // Stable, since the edges between two nodes are in the order of their relations.
                found.sort_by_key(|it| (it.0, it.1));
                let mut rest = &found[..];
                for (at, node) in owners.0.iter().enumerate() {
                    let own = rest.split_off(..rest.iter().take_while(|it| it.0 == at).count())?;
                    let span: Span = [foreign.listed.len() as u32, own.len() as u32];
                    foreign.listed.extend(own.iter().map(|it| it.2));
                    match others {
                        Some(others) => drop(
                            foreign.ways[*way]
                                .of_pairs
                                .insert([*node, others[at]], span),
                        ),
                        None => foreign.ways[*way].of_nodes.set(*node, span),
                    }
                }
            }
            Subject::Facts(..) => {}
        }
        Some(covered)
    }

    /// Tells `visit` the count of each owner of an answer, with its position if it is among `owners`.
    fn each_owner(
        &self,
        lists: &Lists,
        (owners, is_range): (&[u32], bool),
        visit: &mut dyn FnMut(Option<usize>, usize) -> Option<()>,
    ) -> Option<()> {
        let (mut reader, mut hashes, mut counts) = (lists.owners.reader(), Vec::new(), Vec::new());
        while !reader.0.is_empty() {
            if is_range {
                hashes.push(reader.hash()?);
                counts.push(reader.index()?);
            } else {
                let at = Some(reader.index()?).filter(|it| *it < owners.len());
                visit(at, reader.index()?)?;
            }
        }
        // A scan of all nodes has no gaps.
        let position = |node: u32| {
            let guess = node.checked_sub(*owners.first()?)? as usize;
            match owners.get(guess) == Some(&node) {
                true => Some(guess),
                false => owners.binary_search(&node).ok(),
            }
        };
        let mut nodes = self.view.nodes_of(&hashes).into_iter().zip(counts);
        nodes.try_for_each(|(node, count)| visit(node.and_then(position), count))
    }

    fn take_lists(
        &self,
        foreign: &mut Foreign<'p>,
        (part, mut lists): (usize, Lists),
        (way, owners): (usize, (&[u32], bool)),
        fields: &[Vec<Field<Token>>; 2],
        found: &mut Vec<Found>,
    ) -> Option<()> {
        let relations = lists
            .relations
            .iter()
            .map(|it| Some(self.relation_tokens(&Relation::new(it)?)));
        let (relations, heading) = (
            relations.collect::<Option<Vec<_>>>()?,
            foreign.ways[way].heading,
        );
        // For each edge of the answer, the positions of it and of its end, which the columns are about.
        let mut numbers = [Vec::new(), Vec::new()];
        let (mut reader, mut hashes, mut details) = (lists.edges.reader(), Vec::new(), Vec::new());
        while !reader.0.is_empty() {
            hashes.push(reader.hash()?);
            details.push((*relations.get(reader.index()?)?, reader.index()?));
        }
        foreign.reserve_edges(hashes.len());
        found.reserve(hashes.len());
        let mut edges = hashes.iter().zip(self.view.ends_of(&hashes)).zip(details);
        self.each_owner(&lists, owners, &mut |at, count| {
            for _ in 0..count {
                let ((&hash, vertex), (relation, slot)) = edges.next()?;
                let end = at.map_or(NO_HANDLE, |_| {
                    self.far_end(foreign, (part, hash), vertex, slot)
                });
                let Some(at) = at.filter(|_| end != NO_HANDLE) else {
                    numbers.iter_mut().for_each(|it| it.push(usize::MAX));
                    continue;
                };
                let ends = match heading {
                    Heading::Out => [owners.0[at], end],
                    Heading::In => [end, owners.0[at]],
                };
                let edge = self.meet_edge(foreign, ends, relation);
                found.push((at, hash, [edge, end]));
                numbers[0].push((edge - self.view.edge_end()) as usize);
                numbers[1].push(if fields[1].is_empty() {
                    usize::MAX
                } else {
                    self.number_of(foreign, end)
                });
            }
            Some(())
        })?;
        if !lists.columns.is_empty() {
            let of_ends = lists
                .columns
                .split_off(fields[0].len().min(lists.columns.len()));
            self.take_columns(
                foreign,
                (Items::Edges, &numbers[0]),
                &fields[0],
                lists.columns,
            )?;
            self.take_columns(foreign, (Items::Nodes, &numbers[1]), &fields[1], of_ends)?;
        }
        Some(())
    }

    /// The handle of the end of an edge that `part` stores. [`NO_HANDLE`] if it is known to be missing.
    fn far_end(
        &self,
        foreign: &mut Foreign<'p>,
        (part, hash): (usize, MemoryHash),
        vertex: Option<u32>,
        slot: usize,
    ) -> u32 {
        let Some(slot) = slot.checked_sub(1) else {
            return self.meet(foreign, (part, hash), vertex, Some(true));
        };
        match self.part_of(HashSlot(slot as u16)).filter(|it| *it != part) {
            Some(home) if home == self.part => {
                (vertex.filter(|it| self.view.shows(*it))).unwrap_or(NO_HANDLE)
            }
            Some(home) => self.meet(foreign, (home, hash), vertex, None),
            None => NO_HANDLE,
        }
    }

    /// Each column has a fact for each of `numbers`, which are positions among the foreign nodes or edges.
    fn take_columns(
        &self,
        foreign: &mut Foreign<'p>,
        (kind, numbers): (Items, &[usize]),
        fields: &[Field<Token>],
        columns: Vec<Blob>,
    ) -> Option<()> {
        for (field, column) in fields.iter().zip(columns) {
            let mut reader = Reader(self.keep(foreign, column.0));
            if *field == Field::Exists {
                for number in numbers {
                    let exists = matches!(reader.fact()?, Fact::Cell(Cell::Boolean(true)));
                    foreign.nodes[*number].exists = Some(exists);
                }
                continue;
            }
            let facts = match kind {
                Items::Nodes => foreign.node_columns.edit(*field, foreign.nodes.len()),
                Items::Edges => foreign.edge_columns.edit(*field, foreign.edges.len()),
            };
            for number in numbers {
                let fact = reader.fact()?;
                facts.get_mut(*number).into_iter().for_each(|it| *it = fact);
            }
        }
        Some(())
    }
}
