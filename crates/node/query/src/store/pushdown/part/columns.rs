//! The part's store as the executor reads it in batches. A read that meets something unknown fetches it for its batch.

use engram_core::planted;
use engram_core::transaction::Heading;
use engram_core::value::Cell;
use engram_cypher::Result;
use engram_cypher::store::pushdown::WantedHop;
use engram_cypher::store::{Columns, Direction, Expansion, NO_HANDLE, Piece, Token, Way};

use super::PartStore;
use super::fetch::{ascending, plain_hop};
use super::foreign::Foreign;
use super::guesses::Lack;
use super::reads::Read;
use crate::store::pushdown::holder::incoming_degrees;
use crate::store::pushdown::messages::Field;
use crate::store::pushdown::packing::Fact;
use crate::store::relationships::headings;

/// Edges, and their other ends.
type Found<'f> = [&'f mut Vec<u32>; 2];

fn cell_of(fact: Fact<'_>) -> Cell<'_> {
    match fact {
        Fact::Cell(cell) => cell,
        Fact::Unknown | Fact::Packed(_) => Cell::Omitted,
    }
}

/// A label is guessed to be there, so that a dry run finds what its pattern reads next.
fn guessed_fact(lack: Lack) -> Fact<'static> {
    match lack {
        Lack::NodeField(Field::Label(_)) => Fact::Cell(Cell::Boolean(true)),
        Lack::NodeField(Field::ElementId) => Fact::Cell(Cell::Text(b"")),
        Lack::NodeField(Field::Key(_)) | Lack::EdgeField(Field::Key(_)) => Fact::Cell(Cell::Null),
        _ => Fact::Unknown,
    }
}

fn direction_of(heading: Heading) -> Direction {
    match heading {
        Heading::Out => Direction::Outgoing,
        Heading::In => Direction::Incoming,
    }
}

impl<'p> PartStore<'p> {
    /// The fact of each foreign node, with its position.
    pub(super) fn node_facts(&self, nodes: &[u32], field: Field<Token>) -> Vec<(usize, Fact<'p>)> {
        let mirror = self.mirrored(field);
        let read = || {
            let foreign = &mut *self.foreign.borrow_mut();
            let others = nodes.iter().enumerate().filter(|it| self.is_foreign(*it.1));
            Vec::from_iter(
                others.map(|(at, node)| match mirror.and_then(|it| it.cell(*node)) {
                    Some(cell) => (at, Fact::Cell(cell)),
                    None => {
                        let number = self.number_of(foreign, *node);
                        (at, foreign.node_columns.fact(field, number))
                    }
                }),
            )
        };
        let fetch = || self.fetch_missed_facts(nodes, field);
        self.complete((Lack::NodeField(field), nodes), read, fetch)
    }

    /// As [`Self::node_facts`].
    pub(super) fn edge_facts(&self, edges: &[u32], field: Field<Token>) -> Vec<(usize, Fact<'p>)> {
        let read = || {
            let (columns, first) = (&self.foreign.borrow().edge_columns, self.view.edge_end());
            let others = edges
                .iter()
                .enumerate()
                .filter(|it| self.is_foreign_edge(*it.1));
            Vec::from_iter(
                others.map(|(at, edge)| (at, columns.fact(field, (edge - first) as usize))),
            )
        };
        let fetch = || self.fetch_missed_edge_facts(edges, field);
        self.complete((Lack::EdgeField(field), edges), read, fetch)
    }

    fn complete(
        &self,
        (lack, items): (Lack, &[u32]),
        read: impl Fn() -> Vec<(usize, Fact<'p>)>,
        fetch: impl FnOnce() -> Result<()>,
    ) -> Vec<(usize, Fact<'p>)> {
        let is_whole =
            |facts: &[(usize, Fact<'p>)]| !facts.iter().any(|it| matches!(it.1, Fact::Unknown));
        let mut facts = read();
        if is_whole(&facts) {
            return facts;
        }
        let unknown = facts.iter().filter(|it| matches!(it.1, Fact::Unknown));
        if self.may_guess(lack, unknown.map(|it| [items[it.0], 0])) {
            for (_, fact) in facts.iter_mut().filter(|it| matches!(it.1, Fact::Unknown)) {
                *fact = guessed_fact(lack);
            }
        } else {
            self.succeeds(|| {
                fetch()?;
                facts = read();
                is_whole(&facts).then_some(()).ok_or_else(|| self.unfit())
            });
        }
        facts
    }

    /// As [`Self::exists`]. A dry run goes on as if the node did.
    #[inline]
    fn end_exists(&self, foreign: &mut Foreign<'p>, node: u32) -> Option<bool> {
        (self.exists(foreign, node))
            .or_else(|| self.may_guess(Lack::End, [[node, 0]]).then_some(true))
    }

    /// Appends the edges at a node that the part stores. `None` if it is unknown whether an end exists.
    fn push_stored(
        &self,
        foreign: &mut Foreign<'p>,
        node: u32,
        way: usize,
        [edges, ends]: Found<'_>,
    ) -> Option<()> {
        let (heading, names, start) = (
            foreign.ways[way].heading,
            &foreign.ways[way].names,
            edges.len(),
        );
        match self.is_alone() {
            true => self.view.edges((node, heading), names, edges),
            false => self.view.all_edges((node, heading), names, edges),
        }
        let has_all = match (heading, edges.len() - start) {
            (_, 0) => true,
            (Heading::In, count) => self.is_alone() || self.has_all_sources(count),
            (Heading::Out, _) => self.has_all_ends(names),
        };
        if has_all {
            ends.extend(
                edges[start..]
                    .iter()
                    .map(|it| self.view.other_end(*it, heading)),
            );
            return Some(());
        }
        for at in start..edges.len() {
            let end = self.view.other_end(edges[at], heading);
            let exists = match heading {
                Heading::In => self.view.shows(end),
                Heading::Out => self.end_exists(foreign, end)?,
            };
            if exists {
                edges[ends.len()] = edges[at];
                ends.push(end);
            }
        }
        edges.truncate(ends.len());
        Some(())
    }

    /// Appends all edges at a node, in the order of their other ends. `None` if something has to be fetched.
    fn push_list(
        &self,
        foreign: &mut Foreign<'p>,
        node: u32,
        way: usize,
        [edges, ends]: Found<'_>,
    ) -> Option<()> {
        let (heading, start) = (foreign.ways[way].heading, edges.len());
        if node == NO_HANDLE {
            return Some(());
        }
        let is_foreign = self.is_foreign(node);
        if heading == Heading::In || !is_foreign {
            self.push_stored(foreign, node, way, [edges, ends])?;
        }
        if self.is_alone() || heading == Heading::Out && !is_foreign {
            return Some(());
        }
        let Some([first, len]) = foreign.ways[way].of_nodes.get(node) else {
            return self.may_guess(Lack::List(way), [[node, 0]]).then_some(());
        };
        let own = edges.len() - start;
        for at in first..first + len {
            let [edge, end] = foreign.listed[at as usize];
            if heading == Heading::In || self.end_exists(foreign, end)? {
                edges.push(edge);
                ends.push(end);
            }
        }
        if own > 0 && len > 0 {
            let pairs = (start..edges.len())
                .map(|at| (self.hash_in(foreign, ends[at]), edges[at], ends[at]));
            let mut pairs = Vec::from_iter(pairs);
            pairs.sort_by_key(|it| it.0);
            for (at, (_, edge, end)) in (start..).zip(pairs) {
                (edges[at], ends[at]) = (edge, end);
            }
        }
        Some(())
    }

    /// Calls `push` until it has all it needs. After a first failure, `fetch` gets that.
    fn push_whole(
        &self,
        [edges, ends]: Found<'_>,
        push: impl Fn(&mut Foreign<'p>, Found<'_>) -> Option<()>,
        fetch: impl FnOnce() -> Result<()>,
    ) {
        let start = edges.len();
        let mut attempt = || {
            let pushed = push(&mut self.foreign.borrow_mut(), [edges, ends]);
            if pushed.is_none() {
                edges.truncate(start);
                ends.truncate(start);
            }
            pushed
        };
        if attempt().is_none() {
            self.succeeds(|| fetch().and_then(|()| attempt().ok_or_else(|| self.unfit())));
        }
    }

    fn way(&self, heading: Heading, types: &[Token]) -> usize {
        self.way_of(&mut self.foreign.borrow_mut(), heading, types)
    }

    /// The edges at a node that the part stores, and their other ends.
    pub fn stored_edges(
        &self,
        (node, heading): (u32, Heading),
        types: &[Token],
    ) -> Result<[Vec<u32>; 2]> {
        let (way, [mut edges, mut ends]) = (self.way(heading, types), [Vec::new(), Vec::new()]);
        if node != NO_HANDLE && (heading == Heading::In || !self.is_foreign(node)) {
            let direction = direction_of(heading);
            self.reads
                .borrow_mut()
                .note_lists(&[node], Way { direction, types });
            let push = |foreign: &mut Foreign<'p>, found: Found<'_>| {
                self.push_stored(foreign, node, way, found)
            };
            self.push_whole([&mut edges, &mut ends], push, || {
                self.verify_stored_edges(&[node], types)
            });
        }
        self.or_failure([edges, ends])
    }

    /// Whether the own columns alone give these nodes' relationships.
    fn is_plain(&self, nodes: &[u32], way: Way<'_>) -> bool {
        way.direction == Direction::Outgoing
            && self.has_all_ends(&self.names(way.types))
            && !self.has_foreign(nodes)
    }

    /// For each node, how many edges of one heading lead to nodes with these labels.
    fn count(
        &self,
        nodes: &[u32],
        (heading, types): (Heading, &[Token]),
        labels: &[Token],
    ) -> Vec<u32> {
        let way = self.way(heading, types);
        let counts = self.foreign.borrow_mut().ways[way].counts_for(labels);
        let (hop, misses) = (self.hop_of(way, Some(counts)), self.misses());
        let names = self.names(types);
        // The lengths of lists cost no more than remembering them.
        if heading == Heading::In
            && labels.is_empty()
            && self.has_all_sources(nodes.len())
            && let Some(own) = self.unchecked.degrees(nodes, heading, &names)
        {
            return self.add_incoming(own, nodes, (way, counts), &hop);
        }
        let foreign = self.foreign.borrow();
        let known = &foreign.ways[way].counts[counts].in_all;
        let unknown = nodes.iter().filter(|it| known.get(**it).is_none());
        let unknown = ascending(unknown.copied().collect());
        drop(foreign);
        let degrees = match heading {
            _ if unknown.is_empty() => Vec::new(),
            Heading::Out => self.count_outgoing(&unknown, &hop),
            Heading::In => {
                let own = incoming_degrees(self.view, &unknown, (&names, &self.names(labels)));
                self.add_incoming(own, &unknown, (way, counts), &hop)
            }
        };
        if self.is_guessing() && self.misses() > misses && !planted!("part-keeps-guessed-counts") {
            return vec![1; nodes.len()];
        }
        let known = &mut self.foreign.borrow_mut().ways[way].counts[counts].in_all;
        unknown
            .into_iter()
            .zip(degrees)
            .for_each(|(node, degree)| known.set(node, degree));
        nodes.iter().map(|it| known.get(*it).unwrap_or(0)).collect()
    }

    fn count_outgoing(&self, nodes: &[u32], hop: &WantedHop) -> Vec<u32> {
        let (mut found, mut degrees) = (Expansion::default(), vec![0; nodes.len()]);
        self.expand(nodes, 0, hop.way(), usize::MAX, &mut found);
        let tests = Vec::from_iter(
            hop.far
                .labels
                .iter()
                .map(|it| self.have_label(&found.nodes, *it)),
        );
        for (at, origin) in found.origins.iter().enumerate() {
            degrees[*origin as usize] += u32::from(tests.iter().all(|it| it[at]));
        }
        degrees
    }

    /// Adds the incoming edges that other parts store to the `degrees` of the nodes in this one.
    fn add_incoming(
        &self,
        mut degrees: Vec<u32>,
        nodes: &[u32],
        (way, counts): (usize, usize),
        hop: &WantedHop,
    ) -> Vec<u32> {
        let elsewhere = || -> Option<Vec<u32>> {
            let way = &self.foreign.borrow().ways[way];
            let counts = &way.counts[counts];
            let listed = |node| way.of_nodes.get(node).filter(|_| counts.labels.is_empty());
            let count = |node: &u32| {
                (counts.elsewhere.get(*node))
                    .or_else(|| Some(listed(*node)?[1]))
                    .or((*node == NO_HANDLE).then_some(0))
            };
            nodes.iter().map(count).collect()
        };
        let found = elsewhere().or_else(|| {
            if self.may_guess(Lack::Degree(way, counts), nodes.iter().map(|it| [*it, 0])) {
                return Some(Vec::new());
            }
            self.succeeds(|| self.fetch_missed_lists(nodes, hop));
            elsewhere()
        });
        match found {
            Some(found) => (degrees.iter_mut().zip(found)).for_each(|(all, more)| *all += more),
            None => drop(self.succeeds(|| Err(self.unfit()))),
        }
        degrees
    }

    /// For each node, how many of its edges lead back to it, if it has these labels.
    fn count_loops(&self, nodes: &[u32], types: &[Token], labels: &[Token]) -> Vec<u32> {
        let (mut found, mut loops) = (Expansion::default(), vec![0; nodes.len()]);
        let direction = Direction::Outgoing;
        self.expand_into(
            [nodes, nodes],
            0,
            Way { direction, types },
            usize::MAX,
            &mut found,
        );
        let tests = Vec::from_iter(labels.iter().map(|it| self.have_label(&found.nodes, *it)));
        for (at, origin) in found.origins.iter().enumerate() {
            loops[*origin as usize] += u32::from(tests.iter().all(|it| it[at]));
        }
        loops
    }

    /// Appends the edges from one node to another. `None` if they have to be fetched.
    fn push_pair(
        &self,
        foreign: &Foreign<'p>,
        ends: [u32; 2],
        way: usize,
        edges: &mut Vec<u32>,
    ) -> Option<()> {
        let lists = &foreign.ways[way];
        if !self.is_foreign(ends[0]) {
            if ends[1] < self.view.vertex_end() {
                self.view.edges_between(ends, &lists.names, edges);
            }
            return Some(());
        }
        let incoming = || {
            (foreign.ways.iter()).find(|it| it.heading == Heading::In && it.types == lists.types)
        };
        let outgoing = lists
            .of_pairs
            .get(&ends)
            .copied()
            .or_else(|| lists.of_nodes.get(ends[0]));
        let (list, other) = match outgoing {
            Some(span) => (foreign.span(span), ends[1]),
            None => match incoming().and_then(|it| it.of_nodes.get(ends[1])) {
                Some(span) => (foreign.span(span), ends[0]),
                None => return self.may_guess(Lack::Pair(way), [ends]).then_some(()),
            },
        };
        let hash = self.hash_in(foreign, other);
        let first = list.partition_point(|it| self.hash_in(foreign, it[1]) < hash);
        edges.extend(
            list[first..]
                .iter()
                .take_while(|it| it[1] == other)
                .map(|it| it[0]),
        );
        Some(())
    }
}

impl<'p> Columns for PartStore<'p> {
    fn node_cells(&self, nodes: &[u32], key: Token) -> Vec<Cell<'_>> {
        self.reads.borrow_mut().note(nodes, Read::Node);
        if !self.has_foreign(nodes) {
            return self.own.node_cells(nodes, key);
        }
        let (mut cells, stored) = (vec![Cell::Null; nodes.len()], self.view.stored_nodes());
        // The positions of the own nodes, and of the others whose cell is not at hand.
        let (mut own, mut unknown) = (Vec::with_capacity(nodes.len()), Vec::new());
        let foreign = self.foreign.borrow();
        let column = foreign.node_columns.get(Field::Key(key));
        let mirror = self.mirrored(Field::Key(key));
        for (at, &node) in nodes.iter().enumerate().filter(|it| *it.1 != NO_HANDLE) {
            if let Some(cell) = mirror.and_then(|it| it.cell(node)) {
                cells[at] = cell;
                continue;
            }
            let number = (node >= stored).then(|| self.known_number(&foreign, node));
            match number.flatten().and_then(|it| column.get(it as usize)) {
                Some(Fact::Cell(cell)) => cells[at] = *cell,
                _ if self.is_foreign(node) => unknown.push(at),
                _ => own.push(at),
            }
        }
        drop(foreign);
        let nodes_at = |positions: &[usize]| Vec::from_iter(positions.iter().map(|it| nodes[*it]));
        for (at, cell) in own.iter().zip(self.own.node_cells(&nodes_at(&own), key)) {
            cells[*at] = cell;
        }
        for (at, fact) in self.node_facts(&nodes_at(&unknown), Field::Key(key)) {
            cells[unknown[at]] = cell_of(fact);
        }
        cells
    }

    fn relationship_cells(&self, edges: &[u32], key: Token) -> Vec<Cell<'_>> {
        self.reads.borrow_mut().note(edges, Read::Relationship);
        if self.foreign.borrow().edges.is_empty() {
            return self.own.relationship_cells(edges, key);
        }
        let own = edges.iter().map(|it| {
            if self.is_foreign_edge(*it) {
                NO_HANDLE
            } else {
                *it
            }
        });
        let mut cells = self.own.relationship_cells(&Vec::from_iter(own), key);
        for (at, fact) in self.edge_facts(edges, Field::Key(key)) {
            cells[at] = cell_of(fact);
        }
        cells
    }

    fn embeddings(
        &self,
        nodes: &[u32],
        key: Token,
        visit: &mut dyn FnMut(usize, &[f32]) -> Option<()>,
    ) -> Option<()> {
        self.reads.borrow_mut().note(nodes, Read::Node);
        (!self.has_foreign(nodes)).then(|| self.own.embeddings(nodes, key, visit))?
    }

    fn types(&self, edges: &[u32]) -> Option<Vec<Token>> {
        edges
            .iter()
            .map(|it| (*it != NO_HANDLE).then(|| self.kind_of(*it)))
            .collect()
    }

    fn far_ends(&self, edges: &[u32], direction: Direction) -> Option<Vec<u32>> {
        let [heading] = headings(direction) else {
            return None;
        };
        let end = |edge| self.ends_of(edge)[usize::from(*heading == Heading::Out)];
        edges
            .iter()
            .map(|it| (*it != NO_HANDLE).then(|| end(*it)))
            .collect()
    }

    fn label_sets(&self, nodes: &[u32]) -> Option<Vec<usize>> {
        self.reads.borrow_mut().note(nodes, Read::Node);
        (!self.has_foreign(nodes)).then(|| self.own.label_sets(nodes))?
    }

    fn have_label(&self, nodes: &[u32], label: Token) -> Vec<bool> {
        self.reads
            .borrow_mut()
            .note(nodes, |it| Read::Label(it, label));
        if self.universal.contains(&label) {
            return nodes.iter().map(|it| *it != NO_HANDLE).collect();
        }
        let mut answers = self.own.have_label(nodes, label);
        if self.has_foreign(nodes) {
            for (at, fact) in self.node_facts(nodes, Field::Label(label)) {
                answers[at] = cell_of(fact) == Cell::Boolean(true);
            }
        }
        answers
    }

    fn expand(
        &self,
        nodes: &[u32],
        first: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> usize {
        let (edges, ends, mut next) = (&mut found.relationships, &mut found.nodes, first);
        if self.is_plain(&nodes[first..], way) {
            let (heading, names) = (Heading::Out, self.names(way.types));
            next = (self.unchecked).expand(
                (nodes, next),
                (heading, &names),
                enough,
                [&mut found.origins, edges],
            );
            let new = edges[ends.len()..].iter();
            ends.extend(new.map(|it| self.view.other_end(*it, heading)));
        }
        let ways = Vec::from_iter(
            headings(way.direction)
                .iter()
                .map(|it| self.way(*it, way.types)),
        );
        while next < nodes.len() && edges.len() < enough {
            let node = nodes[next];
            for (turn, &number) in ways.iter().enumerate() {
                let start = edges.len();
                let push = |foreign: &mut Foreign<'p>, found: Found<'_>| {
                    self.push_list(foreign, node, number, found)
                };
                self.push_whole([edges, ends], push, || {
                    self.fetch_missed_lists(&nodes[next..], &plain_hop(way))
                });
                // The first heading has found the loops. They are adjacent.
                if turn > 0
                    && let Some(at) = (start..ends.len()).find(|it| ends[*it] == node)
                {
                    let loops = at..at + ends[at..].partition_point(|it| *it == node);
                    edges.drain(loops.clone());
                    ends.drain(loops);
                }
            }
            found.origins.resize(edges.len(), next as u32);
            next += 1;
        }
        self.reads.borrow_mut().note_lists(&nodes[first..next], way);
        next
    }

    fn expand_into(
        &self,
        [nodes, others]: [&[u32]; 2],
        mut next: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> usize {
        let number = self.way(Heading::Out, way.types);
        self.reads.borrow_mut().follow(way.types);
        while next < nodes.len() && found.nodes.len() < enough {
            let (node, other) = (nodes[next], others[next]);
            let turns = if node.max(other) == NO_HANDLE {
                0
            } else {
                1 + usize::from(node != other)
            };
            for heading in headings(way.direction).iter().take(turns) {
                let pair = if *heading == Heading::Out {
                    [node, other]
                } else {
                    [other, node]
                };
                self.reads
                    .borrow_mut()
                    .note(&[node], |_| Read::Between(pair));
                let push = |foreign: &mut Foreign<'p>, [edges, ends]: Found<'_>| {
                    self.push_pair(foreign, pair, number, edges)?;
                    ends.resize(edges.len(), other);
                    Some(())
                };
                let fetch = || self.fetch_pairs([&nodes[next..], &others[next..]], way, &[]);
                self.push_whole([&mut found.relationships, &mut found.nodes], push, fetch);
            }
            found.origins.resize(found.nodes.len(), next as u32);
            next += 1;
        }
        next
    }

    fn degrees(&self, nodes: &[u32], way: Way<'_>, labels: &[Token]) -> Option<Vec<u32>> {
        let labels = self.can_count(labels).then(|| self.tested(labels))?;
        let degrees = if self.is_alone() {
            self.own.degrees(nodes, way, &labels)?
        } else if labels.is_empty() && self.is_plain(nodes, way) {
            (self.unchecked).degrees(nodes, Heading::Out, &self.names(way.types))?
        } else {
            let mut degrees = vec![0; nodes.len()];
            for heading in headings(way.direction) {
                let counts = self.count(nodes, (*heading, way.types), &labels);
                degrees
                    .iter_mut()
                    .zip(counts)
                    .for_each(|(all, more)| *all += more);
            }
            if way.direction == Direction::Both {
                let loops = self.count_loops(nodes, way.types, &labels);
                degrees
                    .iter_mut()
                    .zip(loops)
                    .for_each(|(all, twice)| *all = all.saturating_sub(twice));
            }
            degrees
        };
        self.reads.borrow_mut().note_lists(nodes, way);
        Some(degrees)
    }

    /// Only those that leave the own nodes.
    fn count_relationships(&self, types: &[Token], labels: &[Token]) -> Option<u64> {
        if self.reads.borrow().is_listing() || !self.tested(labels).is_empty() {
            return None;
        }
        self.reads.borrow_mut().follow(types);
        let names = self.names(types);
        if self.is_alone() {
            return Some(self.view.count_edges(&names));
        }
        self.succeeds(|| self.meet_edges(usize::MAX - 1));
        Some(self.view.count_listed_edges(&names) - self.count_dangling(&names)?)
    }

    /// Only a seek asks, and a fragment makes none.
    fn degree_bounds(&self, nodes: &[u32], _: Way<'_>) -> Vec<u32> {
        vec![u32::MAX; nodes.len()]
    }

    /// Among the own nodes.
    fn first_nodes(
        &self,
        labels: &[Token],
        order: (Token, bool),
        count: usize,
    ) -> Option<Vec<u32>> {
        (!self.reads.borrow().is_listing()).then(|| self.own.first_nodes(labels, order, count))?
    }

    fn count_for_join(&self, _: &[Token], _: &[Token]) -> Option<usize> {
        None
    }

    fn threads(&self) -> usize {
        1
    }

    fn share(&self, _: usize, _: &(dyn Fn(Piece<'_>) + Sync)) {
        unreachable!("a part has one thread")
    }
}
