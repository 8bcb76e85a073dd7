//! Decides what to ask the other parts, so that one hop of many rows takes one round.

use engram_core::transaction::Heading;
use engram_cypher::Result;
use engram_cypher::store::pushdown::{Reach, WantedHop, Wants};
use engram_cypher::store::{Direction, NO_HANDLE, Token, Way};

use super::PartStore;
use super::foreign::Foreign;
use super::rounds::{Items, Need, Request};
use crate::store::pushdown::messages::Field;
use crate::store::pushdown::packing::Fact;
use crate::store::relationships::headings;

/// A miss also asks for so many of the next nodes or edges.
const READ_AHEAD: usize = 4 << 10;

/// The distinct handles, without [`NO_HANDLE`].
pub(super) fn ascending(mut items: Vec<u32>) -> Vec<u32> {
    items.retain(|it| *it != NO_HANDLE);
    if items.is_sorted_by(|a, b| a < b) {
        return items;
    }
    let words = items.iter().max().map_or(0, |it| *it as usize / 64 + 1);
    if words > items.len() {
        items.sort_unstable();
        items.dedup();
        return items;
    }
    let mut bits = vec![0_u64; words];
    for item in items.drain(..) {
        bits[item as usize / 64] |= 1 << (item % 64);
    }
    for (first, mut word) in (0..).step_by(64).zip(bits) {
        while word != 0 {
            items.push(first + word.trailing_zeros());
            word &= word - 1;
        }
    }
    items
}

fn keys_of(keys: &[Token]) -> Vec<Field<Token>> {
    keys.iter().map(|it| Field::Key(*it)).collect()
}

impl<'p> PartStore<'p> {
    fn fields_of(&self, wants: &Wants) -> Vec<Field<Token>> {
        let labels = self.tested(&wants.labels).into_iter().map(Field::Label);
        labels.chain(keys_of(&wants.keys)).collect()
    }

    fn wants_nothing(&self, wants: &Wants) -> bool {
        wants.hops.is_empty() && self.fields_of(wants).is_empty()
    }

    pub(super) fn has_foreign(&self, nodes: &[u32]) -> bool {
        // Without a branch, so that it becomes vector instructions.
        let stored = self.view.stored_nodes();
        let may_have = (nodes.iter()).fold(false, |any, it| {
            any | ((*it >= stored) & (*it != NO_HANDLE))
        });
        may_have && nodes.iter().any(|it| self.is_foreign(*it))
    }

    pub fn lacks(&self, nodes: &[u32], wants: &Wants, reach: Reach) -> bool {
        let is_here = |hop: &WantedHop| {
            hop.direction == Direction::Outgoing
                && self.knows_ends()
                && (reach == Reach::Hop || self.wants_nothing(&hop.far))
                && !self.has_foreign(nodes)
        };
        !self.is_alone()
            && (!self.fields_of(wants).is_empty() && self.has_foreign(nodes)
                || reach != Reach::Nodes && !wants.hops.iter().all(is_here))
    }

    /// Also finds out whether the nodes exist.
    pub fn fetch(&self, nodes: &[u32], wants: &Wants, reach: Reach) -> Result<()> {
        if self.is_alone() || self.is_guessing() {
            return Ok(());
        }
        let fields = self.fields_of(wants);
        if self.has_foreign(nodes) {
            self.open_mirrors(&fields, nodes.len())?;
        }
        let mut requests = self.fact_requests(nodes, &fields, Need::All);
        let need = match reach {
            Reach::Nodes if requests.is_empty() => return Ok(()),
            // A condition on the keys may leave out the nodes with the longest lists.
            Reach::Nodes if !wants.keys.is_empty() => Need::Few,
            _ => Need::All,
        };
        if wants.hops.is_empty() {
            return self.run(requests);
        }
        let nodes = ascending(nodes.to_vec());
        for hop in &wants.hops {
            requests.extend(self.hop_requests(&nodes, hop, need));
        }
        self.run(requests)?;
        for hop in wants.hops.iter().filter(|_| reach != Reach::Nodes) {
            self.fetch_far_ends(&nodes, hop, reach)?;
        }
        Ok(())
    }

    /// The lists of the nodes must be here.
    fn fetch_far_ends(&self, nodes: &[u32], hop: &WantedHop, reach: Reach) -> Result<()> {
        let reads_all = reach == Reach::All && !self.wants_nothing(&hop.far);
        let (names, mut ends) = (self.names(&hop.types), Vec::new());
        let add_ends = |ends: &mut Vec<u32>, heading, visits_own: bool| {
            let (foreign, mut edges) = (&mut *self.foreign.borrow_mut(), Vec::new());
            let way = self.way_of(foreign, heading, &hop.types);
            for &node in nodes {
                if visits_own {
                    self.view.all_edges((node, heading), &names, &mut edges);
                    ends.extend(edges.drain(..).map(|it| self.view.other_end(it, heading)));
                }
                let span = foreign.ways[way].of_nodes.get(node).unwrap_or_default();
                ends.extend(foreign.span(span).iter().map(|it| it[1]));
            }
        };
        if hop.direction != Direction::Incoming {
            if !self.knows_ends() {
                let degrees = self.unchecked.degrees(nodes, Heading::Out, &names);
                self.meet_edges(degrees.iter().flatten().map(|it| *it as usize).sum())?;
            }
            add_ends(&mut ends, Heading::Out, reads_all || !self.knows_ends());
        }
        if !reads_all {
            let foreign = &mut *self.foreign.borrow_mut();
            let is_known = ends.iter().all(|it| self.exists(foreign, *it).is_some());
            if is_known {
                return Ok(());
            }
        }
        // Sources are known to exist. They join the round that asks about the targets, so that a hop takes only one.
        if hop.direction != Direction::Outgoing
            && !self.only_counts(hop)
            && (reads_all || !hop.far.hops.is_empty())
        {
            add_ends(&mut ends, Heading::In, true);
        }
        let reach = if reach == Reach::All {
            reach
        } else {
            Reach::Nodes
        };
        self.fetch(&ascending(ends), &hop.far, reach)
    }

    /// A transaction that lists its reads has to list each test of a label.
    pub(super) fn can_count(&self, labels: &[Token]) -> bool {
        labels.is_empty() || !self.reads.borrow().is_listing()
    }

    fn only_counts(&self, hop: &WantedHop) -> bool {
        hop.is_counted && self.can_count(&hop.far.labels)
    }

    /// For the foreign nodes of which a field or the existence is unknown.
    pub(super) fn fact_requests(
        &self,
        nodes: &[u32],
        fields: &[Field<Token>],
        need: Need,
    ) -> Vec<Request> {
        if !self.has_foreign(nodes) {
            return Vec::new();
        }
        let (foreign, mut by_part) = (
            &mut *self.foreign.borrow_mut(),
            vec![Vec::new(); self.layout.parts],
        );
        // The order of vertices is that of hashes, in which both parts read their arrays fastest.
        let stored = self.view.stored_nodes();
        let mirrors: Option<Vec<_>> = fields.iter().map(|it| self.mirrored(*it)).collect();
        let mut others = Vec::from_iter(nodes.iter().copied().filter(|it| *it >= stored));
        if let Some(mirrors) = mirrors.filter(|it| !it.is_empty()) {
            others.retain(|node| !mirrors.iter().all(|it| it.has(*node)));
        }
        let others = ascending(others);
        for node in others.into_iter().filter(|it| self.is_foreign(*it)) {
            if fields.is_empty() && self.exists(foreign, node).is_some() {
                continue;
            }
            let number = self.number_of(foreign, node);
            let entry = &foreign.nodes[number];
            let is_unknown =
                |it: &Field<Token>| matches!(foreign.node_columns.fact(*it, number), Fact::Unknown);
            if entry.exists != Some(false) && (fields.is_empty() || fields.iter().any(is_unknown)) {
                by_part[usize::from(entry.part)].push(node);
            }
        }
        let asked = by_part
            .into_iter()
            .enumerate()
            .filter(|it| !it.1.is_empty());
        let requests =
            asked.map(|(part, nodes)| Request::facts(part, Items::Nodes, nodes, fields, need));
        requests.collect()
    }

    pub(super) fn hop_requests(&self, nodes: &[u32], hop: &WantedHop, need: Need) -> Vec<Request> {
        let (foreign, mut requests) = (&mut *self.foreign.borrow_mut(), Vec::new());
        for &heading in headings(hop.direction) {
            let way = self.way_of(foreign, heading, &hop.types);
            if heading == Heading::In && self.only_counts(hop) {
                let counts = foreign.ways[way].counts_for(&self.tested(&hop.far.labels));
                let known = &foreign.ways[way].counts[counts].elsewhere;
                let nodes =
                    Vec::from_iter(nodes.iter().copied().filter(|it| known.get(*it).is_none()));
                let parts = self.other_parts().collect();
                requests.extend(
                    (!nodes.is_empty()).then(|| Request::degrees(parts, (way, counts), nodes)),
                );
                continue;
            }
            let fields = match heading {
                Heading::In => [keys_of(&hop.keys), self.fields_of(&hop.far)],
                Heading::Out => [keys_of(&hop.keys), Vec::new()],
            };
            let unknown = nodes
                .iter()
                .filter(|it| foreign.ways[way].of_nodes.get(**it).is_none());
            let unknown = Vec::from_iter(unknown.copied());
            let groups = match heading {
                Heading::In => vec![(self.other_parts().collect(), unknown)],
                Heading::Out => self.by_home(foreign, unknown, |it| it),
            };
            let groups = groups.into_iter().filter(|it| !it.1.is_empty());
            requests.extend(
                groups
                    .map(|(parts, nodes)| Request::lists(parts, way, nodes, fields.clone(), need)),
            );
        }
        requests
    }

    /// For each other part, the items whose node it has.
    fn by_home<T: Copy>(
        &self,
        foreign: &mut Foreign<'p>,
        items: Vec<T>,
        node: fn(T) -> u32,
    ) -> Vec<(Vec<usize>, Vec<T>)> {
        let mut groups =
            Vec::from_iter((0..self.layout.parts).map(|part| (vec![part], Vec::new())));
        for item in items.into_iter().filter(|it| self.is_foreign(node(*it))) {
            let number = self.number_of(foreign, node(item));
            let entry = &foreign.nodes[number];
            groups[usize::from(entry.part)]
                .1
                .extend((entry.exists != Some(false)).then_some(item));
        }
        groups.retain(|it| !it.1.is_empty());
        groups
    }

    pub fn fetch_pairs(
        &self,
        [nodes, others]: [&[u32]; 2],
        way: Way<'_>,
        keys: &[Token],
    ) -> Result<()> {
        let mut pairs = Vec::new();
        for heading in headings(way.direction) {
            let ends = nodes
                .iter()
                .zip(others)
                .filter(|it| *it.0.max(it.1) != NO_HANDLE);
            pairs.extend(ends.map(|(&node, &other)| match heading {
                Heading::Out => [node, other],
                Heading::In => [other, node],
            }));
        }
        let way = self.way_of(&mut self.foreign.borrow_mut(), Heading::Out, way.types);
        self.run(self.pair_requests(pairs, way, keys))
    }

    /// Each pair is a source and a target.
    pub(super) fn pair_requests(
        &self,
        mut pairs: Vec<[u32; 2]>,
        way: usize,
        keys: &[Token],
    ) -> Vec<Request> {
        pairs.retain(|it| self.is_foreign(it[0]));
        pairs.sort_unstable();
        pairs.dedup();
        let foreign = &mut *self.foreign.borrow_mut();
        pairs.retain(|it| !foreign.ways[way].of_pairs.contains_key(it));
        let groups = self.by_home(foreign, pairs, |it| it[0]).into_iter();
        let requests =
            groups.map(|(parts, pairs)| Request::pairs(parts, way, &pairs, keys_of(keys)));
        requests.collect()
    }

    /// For a read that no hint has announced.
    pub(super) fn fetch_missed_facts(&self, nodes: &[u32], field: Field<Token>) -> Result<()> {
        let mut requests = self.fact_requests(nodes, &[field], Need::All);
        if let [node] = nodes {
            let mut foreign = self.foreign.borrow_mut();
            let next = self.number_of(&mut foreign, *node) + 1;
            let ahead = Vec::from_iter(
                foreign.nodes[next..]
                    .iter()
                    .take(READ_AHEAD)
                    .map(|it| it.handle),
            );
            drop(foreign);
            requests.extend(self.fact_requests(&ahead, &[field], Need::Few));
        }
        self.run(requests)
    }

    pub(super) fn fetch_missed_edge_facts(&self, edges: &[u32], field: Field<Token>) -> Result<()> {
        let mut requests = self.edge_fact_requests(&ascending(edges.to_vec()), field, Need::All);
        if let [edge] = edges {
            let end = self.view.edge_end() + self.foreign.borrow().edges.len() as u32;
            let ahead = Vec::from_iter((*edge + 1..end).take(READ_AHEAD));
            requests.extend(self.edge_fact_requests(&ahead, field, Need::Few));
        }
        self.run(requests)
    }

    pub(super) fn edge_fact_requests(
        &self,
        edges: &[u32],
        field: Field<Token>,
        need: Need,
    ) -> Vec<Request> {
        let (foreign, first) = (&mut *self.foreign.borrow_mut(), self.view.edge_end());
        let numbers = (edges.iter()).filter_map(|it| Some((*it, it.checked_sub(first)? as usize)));
        let unknown =
            numbers.filter(|it| matches!(foreign.edge_columns.fact(field, it.1), Fact::Unknown));
        let unknown =
            Vec::from_iter(unknown.map(|(edge, number)| [foreign.edges[number].ends[0], edge]));
        let groups = self.by_home(foreign, unknown, |it| it[0]).into_iter();
        let requests = groups.map(|(parts, edges)| {
            let edges = edges.iter().map(|it| it[1]).collect();
            Request::facts(parts[0], Items::Edges, edges, &[field], need)
        });
        requests.collect()
    }

    /// As [`Self::fetch_missed_facts`], for lists or their counts.
    pub(super) fn fetch_missed_lists(&self, nodes: &[u32], hop: &WantedHop) -> Result<()> {
        let nodes = ascending(nodes.to_vec());
        self.run(self.hop_requests(&nodes, hop, Need::All))?;
        self.fetch_far_ends(&nodes, hop, Reach::All)
    }

    /// Finds out whether the far ends of the edges that leave the own nodes among these exist.
    pub fn verify_stored_edges(&self, nodes: &[u32], types: &[Token]) -> Result<()> {
        let own = ascending(
            nodes
                .iter()
                .copied()
                .filter(|it| !self.is_foreign(*it))
                .collect(),
        );
        let (direction, types) = (Direction::Outgoing, types);
        match self.is_alone() {
            true => Ok(()),
            false => self.fetch_far_ends(&own, &plain_hop(Way { direction, types }), Reach::Hop),
        }
    }
}

/// Wants the lists, and nothing about their relationships and ends.
pub fn plain_hop(way: Way<'_>) -> WantedHop {
    WantedHop {
        direction: way.direction,
        types: way.types.to_vec(),
        keys: Vec::new(),
        is_counted: false,
        far: Wants::default(),
    }
}
