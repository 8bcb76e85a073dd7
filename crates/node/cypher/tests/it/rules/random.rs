//! Random statements on random graphs, against a spelling to which no rule applies.
//!
//! In that spelling each `WHERE` is one opaque condition and a random one, so nothing moves, folds, is searched for or
//! is kept.

use super::measure;
use crate::support::{Observed, Random, graph};

const NODES: usize = 6;
const RELATIONSHIPS: usize = 7;

fn random_graph(random: &Random) -> String {
    let value = || random.pick(&["0", "1", "1", "1.0", "2", "null", "'A'", "'a'"]);
    let nodes = (0..NODES).map(|n| {
        let label = random.pick(&["A", "A", "B"]);
        format!("(n{n}:{label} {{i: {n}, v: {}}})", value())
    });
    let relationships = (0..RELATIONSHIPS).map(|_| {
        let [start, end] = [(); 2].map(|()| random.below(NODES));
        let kind = random.pick(&["S", "S", "T"]);
        format!("(n{start})-[:{kind} {{v: {}}}]->(n{end})", value())
    });
    format!(
        "CREATE {}",
        Vec::from_iter(nodes.chain(relationships)).join(", ")
    )
}

/// Writes a statement in which `«` and `»` enclose each `WHERE`.
struct Writer<'r> {
    random: &'r Random,
    nodes: Vec<String>,
    values: Vec<String>,
    names: usize,
}

impl Writer<'_> {
    fn name(&mut self) -> String {
        self.names += 1;
        format!("x{}", self.names)
    }

    fn node(&self) -> String {
        self.nodes[self.random.below(self.nodes.len())].clone()
    }

    fn value(&self) -> String {
        match self
            .values
            .get(self.random.below(2 * self.values.len() + 1))
        {
            Some(value) => value.clone(),
            None => format!("{}.{}", self.node(), self.random.pick(&["i", "v"])),
        }
    }

    /// The planner tests a condition of a `MATCH` on partial matches, so only one of a `WITH` may fail.
    fn condition(&self, may_fail: bool) -> String {
        let (a, b, node) = (self.value(), self.value(), self.node());
        let parameter = self.random.pick(&["$one", "$none"]);
        match self.random.below(if may_fail { 13 } else { 10 }) {
            0 => format!("{a} = 1"),
            1 => format!("{a} > 0"),
            2 => format!("{a} = {b}"),
            3 => format!("({parameter} IS NULL OR {a} = {parameter})"),
            4 => format!("({parameter} = 1 AND {a} < 2 OR {b} IN [0, 2] OR {parameter} <> 1)"),
            5 => format!("{a} = coalesce({parameter}, {b})"),
            6 => format!("toString({a}) = toString({b})"),
            7 => format!("({a} IS NULL OR {node}:A)"),
            8 => format!("NOT {a} IS :: FLOAT NOT NULL"),
            9 => format!("toString({a}) <> '1'"),
            10 => format!("2 / {a} = 2"),
            11 => format!("toLower([{a}, 'a'][0]) = 'a'"),
            _ => format!("{a} + 1 = {b} + 1"),
        }
    }

    fn predicate(&self, may_fail: bool, first: Option<String>) -> String {
        let conditions = (0..self.random.below(3)).map(|_| self.condition(may_fail));
        match Vec::from_iter(first.into_iter().chain(conditions)).join(" AND ") {
            all if all.is_empty() => "WHERE «true»".to_owned(),
            all => format!("WHERE «{all}»"),
        }
    }

    fn pattern(&mut self) -> String {
        let random = self.random;
        let start = if self.nodes.is_empty() || random.below(2) == 0 {
            self.name()
        } else {
            self.node()
        };
        let (end, path, label) = (self.name(), self.name(), random.pick(&["", "", ":A"]));
        let (kind, tip) = (random.pick(&["", "", ":S"]), random.pick(&["", ">"]));
        let chain = |length: &str| format!("({start})-[{kind}{length}]-{tip}({end}{label})");
        let list = random.pick(&["nodes(#)", "relationships(#)", "nodes(#)[1..-1]"]);
        let on_steps = format!(
            "{}(step IN {} WHERE step.v {})",
            random.pick(&["all", "none"]),
            list.replace('#', &path),
            random.pick(&["= 1", "<> 2", "IS NULL"])
        );
        let (pattern, first) = match random.below(6) {
            0 => (format!("({start}), ({end}{label})"), None),
            1 | 2 => (chain(""), None),
            3 => (
                format!("{path} = allShortestPaths({})", chain("*..4")),
                Some(format!("{start} <> {end}» AND «{on_steps}")),
            ),
            _ => {
                let length = random.pick(&["*0..2", "*2..3", "*2..4", "*3..5"]);
                (
                    format!("{path} = {}", chain(length)),
                    (random.below(2) == 0).then_some(on_steps),
                )
            }
        };
        self.nodes
            .extend((!self.nodes.contains(&start)).then_some(start));
        self.nodes.push(end);
        format!("MATCH {pattern} {}", self.predicate(false, first))
    }

    /// A pattern whose variables end with it, and one of its values.
    fn nested(&mut self) -> (String, String) {
        let outer = self.nodes.len();
        let nested = (self.pattern(), self.value());
        self.nodes.truncate(outer);
        nested
    }

    fn projection(&mut self) -> String {
        let (key, name, node, renamed) = (self.node(), self.name(), self.node(), self.name());
        let (distinct, item, window) = match self.random.below(5) {
            // Which of 1 and 1.0 stands for its group depends on the order of rows, so `v` is no key.
            0 => ("DISTINCT", format!("{key}.i"), String::new()),
            1 => ("", "count(*)".to_owned(), String::new()),
            2 => (
                "DISTINCT",
                "1".to_owned(),
                format!("ORDER BY {renamed}.i LIMIT 3"),
            ),
            _ => ("", self.value(), String::new()),
        };
        (self.nodes, self.values) = (vec![renamed.clone()], vec![name.clone()]);
        let predicate = self.predicate(true, None);
        format!("WITH {distinct} {node} AS {renamed}, {item} AS {name} {window} {predicate}")
    }

    fn clause(&mut self) -> String {
        let name = self.name();
        let clause = match self.random.below(9) {
            0 => return self.pattern(),
            1 => return format!("OPTIONAL {}", self.pattern()),
            2 | 3 => return self.projection(),
            4 => return format!("WITH * {}", self.predicate(true, None)),
            5 => format!("UNWIND [1, 1.0, 0, null] AS {name}"),
            6 => format!("WITH *, COUNT {{ {} }} AS {name}", self.nested().0),
            7 => format!(
                "WITH *, toInteger(EXISTS {{ {} }}) AS {name}",
                self.nested().0
            ),
            _ => {
                let (pattern, value) = self.nested();
                format!("CALL (*) {{ {pattern} RETURN DISTINCT toString({value}) AS {name} }}")
            }
        };
        self.values.push(name);
        clause
    }
}

/// A statement that creates a graph, a query, and its spelling without rules.
fn case(random: &Random) -> [String; 3] {
    let mut writer = Writer {
        random,
        nodes: Vec::new(),
        values: Vec::new(),
        names: 0,
    };
    let mut clauses = vec![writer.pattern()];
    clauses.extend((0..random.below(3)).map(|_| writer.clause()));
    let columns = format!(
        "{}.i AS a, toString({}) AS b",
        writer.node(),
        writer.value()
    );
    let ending = random.pick(&["#", "DISTINCT #", "DISTINCT #", "#, count(*)"]);
    let text = format!(
        "{} RETURN {}",
        clauses.join(" "),
        ending.replace('#', &columns)
    );
    let opaque = text.replace('«', "[").replace('»', "][0] AND rand() < 2");
    [random_graph(random), text.replace(['«', '»'], ""), opaque]
}

#[test]
fn no_rule_changes_rows_or_adds_an_error() {
    let mut with_rows = 0;
    for seed in 0..1000 {
        let [creation, text, opaque] = case(&Random::new(seed));
        let store = graph(&creation);
        let Ok(expected) = measure(&Observed::new(&store), &opaque).0 else {
            continue;
        };
        let mut observed = Observed::new(&store);
        observed.guesses = (seed % 2 == 0).then(|| Random::new(seed));
        observed.is_remote = seed % 3 == 0;
        with_rows += usize::from(!expected.is_empty());
        let rows = measure(&observed, &text).0;
        assert_eq!(rows, Ok(expected), "seed {seed}: {creation} {text}");
    }
    assert!(with_rows > 400, "only {with_rows} statements have rows");
}
