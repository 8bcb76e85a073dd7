//! Random patterns on random graphs, against a matcher that tries everything.
//!
//! The store gives arbitrary estimates, so each pattern runs with arbitrary plans. Half of each graph is in the
//! transaction's buffer.

use std::collections::BTreeMap;
use std::fmt::Write;

use engram_cypher::{MemoryStore, Transaction, prepare};

use crate::support::{Observed, Random, graph, lines, options};

const NODES: usize = 5;
const RELATIONSHIPS: usize = 8;
const VARIABLES: usize = 5;

/// Node `n` has the properties `i: n` and `v: n % 2`, and relationship `r` has `i: r`.
struct Model {
    labels: Vec<char>,
    relationships: Vec<(usize, char, usize)>,
}

#[derive(Clone)]
struct Edge {
    /// The numbers of the variables at its ends.
    ends: [usize; 2],
    labels: [Option<char>; 2],
    /// `>`, `<` or `-`.
    direction: char,
    kind: Option<char>,
    length: Option<(usize, usize)>,
}

#[derive(Clone, Copy)]
enum Condition {
    Is(usize, usize),
    Differ(usize, usize),
    /// Equal `v`, which an index can serve.
    SameValue(usize, usize),
    /// Equal `v`, which needs a join.
    SameSum(usize, usize),
    Unconnected(usize, usize),
    /// The first is node 0 or the second is node 1, so that each branch has an index.
    Either(usize, usize),
    /// They are the nodes 0 and 1, in any order.
    Pair(usize, usize),
    /// The first has the label `A`, or the second `B`.
    EitherLabel(usize, usize),
}

struct Clause {
    optional: bool,
    edges: Vec<Edge>,
    condition: Option<Condition>,
}

/// For each variable: absent if unbound, else a node or null. Then the relationships of each edge.
#[derive(Clone, Default)]
struct Row {
    nodes: BTreeMap<usize, Option<usize>>,
    paths: Vec<Option<Vec<usize>>>,
}

impl Model {
    fn random(random: &Random) -> Self {
        let relationship = |_| {
            (
                random.below(NODES),
                random.pick(&['S', 'T']),
                random.below(NODES),
            )
        };
        Self {
            labels: (0..NODES).map(|_| random.pick(&['A', 'A', 'B'])).collect(),
            relationships: (0..RELATIONSHIPS).map(relationship).collect(),
        }
    }

    /// The store has one relationship too many and the transaction deletes it.
    fn load(&self) -> (MemoryStore, Transaction) {
        let nodes = |range: std::ops::Range<usize>| {
            let node = |n: usize| format!("CREATE (:{} {{i: {n}, v: {}}}) ", self.labels[n], n % 2);
            range.map(node).collect::<String>()
        };
        let link = |(r, &(start, kind, end)): (usize, &(usize, char, usize))| {
            format!(
                "CALL () {{ MATCH (a {{i: {start}}}), (b {{i: {end}}}) CREATE (a)-[:{kind} {{i: {r}}}]->(b) }} "
            )
        };
        let links = |is_stored: bool| {
            let all = self.relationships.iter().enumerate();
            let own = all.filter(|(r, it)| is_stored == (r % 4 > 0 && it.0.max(it.2) < NODES - 1));
            own.map(link).collect::<String>()
        };
        let store = graph(&(nodes(0..NODES - 1) + &links(true) + &link((99, &(0, 'S', 1)))));
        let rest = nodes(NODES - 1..NODES) + &links(false) + "MATCH ()-[r {i: 99}]->() DELETE r";
        let mut transaction = Transaction::new();
        transaction
            .execute(&store, &prepare(&rest, &[]).unwrap(), &options())
            .unwrap();
        (store, transaction)
    }

    /// The ends and the relationships of all paths from a node that avoid `used`.
    fn paths(&self, edge: &Edge, from: usize, used: &[usize]) -> Vec<(usize, Vec<usize>)> {
        let (min, max) = edge.length.unwrap_or((1, 1));
        let (mut found, mut pending) = (Vec::new(), vec![(from, Vec::new())]);
        while let Some((node, path)) = pending.pop() {
            for (r, &(start, kind, end)) in self.relationships.iter().enumerate() {
                let next = match edge.direction {
                    '>' | '-' if start == node => end,
                    '<' | '-' if end == node => start,
                    _ => continue,
                };
                let is_free = !used.contains(&r) && !path.contains(&r);
                if is_free && path.len() < max && edge.kind.is_none_or(|it| it == kind) {
                    pending.push((next, [&path[..], &[r]].concat()));
                }
            }
            found.extend((path.len() >= min).then_some((node, path)));
        }
        found
    }

    fn bind(&self, row: &mut Row, edge: &Edge, side: usize, node: usize) -> bool {
        *row.nodes.entry(edge.ends[side]).or_insert(Some(node)) == Some(node)
            && edge.labels[side].is_none_or(|it| it == self.labels[node])
    }

    fn matches(&self, clause: &Clause, input: &Row) -> Vec<Row> {
        let mut rows = vec![input.clone()];
        for edge in &clause.edges {
            let mut next = Vec::new();
            for (row, from) in rows
                .iter()
                .flat_map(|row| (0..NODES).map(move |it| (row, it)))
            {
                let used = Vec::from_iter(
                    row.paths[input.paths.len()..]
                        .iter()
                        .flatten()
                        .flatten()
                        .copied(),
                );
                for (to, path) in self.paths(edge, from, &used) {
                    let mut row = row.clone();
                    row.paths.push(Some(path));
                    if self.bind(&mut row, edge, 0, from) && self.bind(&mut row, edge, 1, to) {
                        next.push(row);
                    }
                }
            }
            rows = next;
        }
        rows.retain(|row| clause.condition.is_none_or(|it| self.holds(it, row)));
        if rows.is_empty() && clause.optional {
            let mut row = input.clone();
            for edge in &clause.edges {
                edge.ends
                    .iter()
                    .for_each(|&it| _ = row.nodes.entry(it).or_default());
                row.paths.push(None);
            }
            rows.push(row);
        }
        rows
    }

    fn holds(&self, condition: Condition, row: &Row) -> bool {
        let node = |variable: usize| row.nodes[&variable].unwrap();
        match condition {
            Condition::Is(a, i) => node(a) == i,
            Condition::Differ(a, b) => node(a) != node(b),
            Condition::Either(a, b) => node(a) == 0 || node(b) == 1,
            Condition::Pair(a, b) => node(a) + node(b) == 1,
            Condition::EitherLabel(a, b) => {
                self.labels[node(a)] == 'A' || self.labels[node(b)] == 'B'
            }
            Condition::SameValue(a, b) | Condition::SameSum(a, b) => node(a) % 2 == node(b) % 2,
            Condition::Unconnected(a, b) => self
                .relationships
                .iter()
                .all(|it| (it.0, it.2) != (node(a), node(b))),
        }
    }
}

impl Edge {
    fn random(random: &Random) -> Self {
        let lengths = [
            (0, 1),
            (0, 2),
            (1, 2),
            (1, 3),
            (2, 2),
            (2, 3),
            (1, RELATIONSHIPS),
        ];
        Self {
            ends: [(); 2].map(|()| random.below(VARIABLES)),
            labels: [(); 2].map(|()| random.pick(&[None, None, None, Some('A'), Some('B')])),
            direction: random.pick(&['>', '<', '-']),
            kind: random.pick(&[None, Some('S'), Some('T')]),
            length: (random.below(3) == 0).then(|| random.pick(&lengths)),
        }
    }

    /// With `is_group`, a variable length is written as a quantified path pattern.
    fn text(&self, name: &str, is_group: bool) -> String {
        let label = |it: Option<char>| it.map(|it| format!(":{it}")).unwrap_or_default();
        let [left, right] =
            [0, 1].map(|it| format!("(n{}{})", self.ends[it], label(self.labels[it])));
        let arrow = |length: &str| {
            let (before, after) = (
                if self.direction == '<' { "<" } else { "" },
                if self.direction == '>' { ">" } else { "" },
            );
            format!("{before}-[{name}{}{length}]-{after}", label(self.kind))
        };
        match self.length {
            None => format!("{left}{}{right}", arrow("")),
            Some((min, max)) if is_group => {
                format!("{left} ((){}()){{{min},{max}}} {right}", arrow(""))
            }
            Some((min, max)) => format!("{left}{}{right}", arrow(&format!("*{min}..{max}"))),
        }
    }
}

impl Clause {
    fn random(random: &Random, edge_count: usize) -> Self {
        let edges = Vec::from_iter((0..edge_count).map(|_| Edge::random(random)));
        let [a, b] = [(); 2].map(|()| edges[random.below(edge_count)].ends[random.below(2)]);
        let conditions = [
            Condition::Is(a, random.below(NODES)),
            Condition::Differ(a, b),
            Condition::SameValue(a, b),
            Condition::SameSum(a, b),
            Condition::Unconnected(a, b),
            Condition::Either(a, b),
            Condition::Pair(a, b),
            Condition::EitherLabel(a, b),
        ];
        Self {
            optional: random.below(4) == 0,
            condition: (random.below(3) > 0).then(|| random.pick(&conditions)),
            edges,
        }
    }

    fn text(&self, first_edge: usize, random: &Random) -> String {
        let edges = self.edges.iter().zip(first_edge..);
        let edges =
            Vec::from_iter(edges.map(|(it, at)| it.text(&format!("r{at}"), random.below(3) == 0)));
        let condition = match self.condition {
            None => String::new(),
            Some(Condition::Either(a, b)) => format!("WHERE n{a}.i = 0 OR n{b}.i = 1"),
            Some(Condition::Pair(a, b)) => {
                format!("WHERE n{a}.i = 0 AND n{b}.i = 1 OR n{a}.i = 1 AND n{b}.i = 0")
            }
            Some(Condition::EitherLabel(a, b)) => format!("WHERE n{a}:A OR n{b}:B"),
            Some(Condition::Is(a, i)) => format!("WHERE n{a}.i = {i}"),
            Some(Condition::Differ(a, b)) => format!("WHERE n{a} <> n{b}"),
            Some(Condition::SameValue(a, b)) => format!("WHERE n{a}.v = n{b}.v"),
            Some(Condition::SameSum(a, b)) => format!("WHERE n{a}.v + 1 = n{b}.v + 1"),
            Some(Condition::Unconnected(a, b)) => format!("WHERE NOT (n{a})-->(n{b})"),
        };
        format!(
            "{}MATCH {} {condition} ",
            if self.optional { "OPTIONAL " } else { "" },
            edges.join(", ")
        )
    }
}

fn show_node(node: Option<usize>) -> String {
    node.map_or("null".to_owned(), |it| it.to_string())
}

/// Three ways to end a query, each with its rows in any order: everything, distinct nodes, and counts by a node.
fn endings(edges: &[&Edge], rows: &[Row], random: &Random) -> [(String, Vec<String>); 3] {
    let [a, b] = [(); 2].map(|()| random.pick(edges).ends[random.below(2)]);
    let mut all = format!("RETURN n{a}.i AS a");
    for (at, edge) in edges.iter().enumerate() {
        let list = match edge.length {
            Some(_) => format!("r{at}"),
            None => format!("CASE WHEN r{at} IS NOT NULL THEN [r{at}] END"),
        };
        write!(all, ", [r IN {list} | r.i]").unwrap();
    }
    let whole = rows.iter().map(|row| {
        let paths = row.paths.iter().map(|it| {
            it.as_ref()
                .map_or("null".to_owned(), |it| format!("{it:?}"))
        });
        format!(
            "{}, {}",
            show_node(row.nodes[&a]),
            Vec::from_iter(paths).join(", ")
        )
    });
    let mut pairs = Vec::from_iter(
        rows.iter()
            .map(|it| format!("{}, {}", show_node(it.nodes[&a]), show_node(it.nodes[&b]))),
    );
    pairs.sort();
    pairs.dedup();
    let mut counts = BTreeMap::<_, usize>::new();
    rows.iter()
        .for_each(|it| *counts.entry(show_node(it.nodes[&a])).or_default() += 1);
    let counted = match random.below(2) {
        0 => ("RETURN count(*)".to_owned(), vec![rows.len().to_string()]),
        _ => (
            format!("RETURN n{a}.i, count(*)"),
            counts
                .iter()
                .map(|it| format!("{}, {}", it.0, it.1))
                .collect(),
        ),
    };
    [
        (all, whole.collect()),
        (format!("RETURN DISTINCT n{a}.i AS a, n{b}.i AS b"), pairs),
        counted,
    ]
}

fn sorted_rows(
    store: &MemoryStore,
    transaction: &mut Transaction,
    text: &str,
    random: &Random,
) -> Vec<String> {
    let mut observed = Observed::new(store);
    observed.guesses = Some(Random::new(random.next()));
    observed.is_remote = random.below(3) == 0;
    let outcome = prepare(text, &[]).and_then(|it| transaction.execute(&observed, &it, &options()));
    let mut rows = lines(&outcome.unwrap_or_else(|error| panic!("{text}: {error}")));
    rows.sort();
    rows
}

#[test]
fn every_plan_finds_the_matches_of_a_pattern() {
    let mut with_rows = 0;
    for seed in 0..400 {
        let random = Random::new(seed);
        let model = Model::random(&random);
        let (store, mut transaction) = model.load();
        let sizes = random.pick(&[&[1][..], &[2], &[3], &[1, 1], &[2, 1], &[1, 2], &[1, 1, 1]]);
        let clauses = Vec::from_iter(sizes.iter().map(|&it| Clause::random(&random, it)));
        let (mut text, mut rows, mut edges) = (String::new(), vec![Row::default()], Vec::new());
        for clause in &clauses {
            text += &clause.text(edges.len(), &random);
            edges.extend(&clause.edges);
            rows = rows
                .iter()
                .flat_map(|it| model.matches(clause, it))
                .collect();
        }
        with_rows += usize::from(!rows.is_empty());
        for (ending, mut expected) in endings(&edges, &rows, &random) {
            let text = format!("{text}{ending}");
            expected.sort();
            assert_eq!(
                sorted_rows(&store, &mut transaction, &text, &random),
                expected,
                "seed {seed}: {text}"
            );
        }
    }
    assert!(with_rows > 150, "only {with_rows} patterns have matches");
}

#[test]
fn shortest_paths_are_the_shortest_of_all_that_satisfy_the_conditions() {
    type Test = fn(&[usize]) -> bool;
    let conditions: [(&str, Test); 4] = [
        ("true", |_| true),
        ("none(r IN rs WHERE r.i = 1)", |path| !path.contains(&1)),
        ("any(r IN relationships(p) WHERE r.i = 2)", |path| {
            path.contains(&2)
        }),
        ("length(p) <> 1", |path| path.len() != 1),
    ];
    for seed in 0..100 {
        let random = Random::new(seed);
        let model = Model::random(&random);
        let (store, mut transaction) = model.load();
        let edge = Edge {
            ends: [0, 1],
            labels: [None; 2],
            length: Some((random.below(2), random.pick(&[2, 3, RELATIONSHIPS]))),
            ..Edge::random(&random)
        };
        let (condition, holds) = random.pick(&conditions);
        let (mut all, mut lengths) = (Vec::new(), Vec::new());
        for (from, to) in (0..NODES * NODES)
            .map(|it| (it / NODES, it % NODES))
            .filter(|it| it.0 != it.1)
        {
            let mut paths = model.paths(&edge, from, &[]);
            paths.retain(|it| it.0 == to && holds(&it.1));
            let least = paths.iter().map(|it| it.1.len()).min();
            let shortest = paths.iter().filter(|it| Some(it.1.len()) == least);
            all.extend(shortest.map(|it| format!("{from}, {to}, {:?}", it.1)));
            lengths.extend(least.map(|it| format!("{from}, {to}, {it}")));
        }
        for (function, column, mut expected) in [
            ("allShortestPaths", "[r IN rs | r.i]", all),
            ("shortestPath", "length(p)", lengths),
        ] {
            let pattern = edge.text("rs", false);
            let extra = if condition == "true" {
                String::new()
            } else {
                format!("AND {condition}")
            };
            let text = format!(
                "MATCH p = {function}({pattern}) WHERE n0 <> n1 {extra} RETURN n0.i, n1.i, {column}"
            );
            expected.sort();
            assert_eq!(
                sorted_rows(&store, &mut transaction, &text, &random),
                expected,
                "seed {seed}: {text}"
            );
        }
    }
}
