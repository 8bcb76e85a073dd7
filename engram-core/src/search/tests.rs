//! Searches over small graphs, answered as partitions would answer.

use super::activation::{CONNECTOR_EDGES_MAX, CONNECTORS_MAX};
use super::*;
use crate::text::links;
use crate::types::{HashSlot, Relation, Unit};
use crate::walk::Heading;

fn hash(id: &str) -> MemoryHash {
    MemoryHash::of(id)
}

#[derive(Clone, Default)]
struct World {
    memories: Vec<String>,
    hidden: Vec<&'static str>,
    edges: Vec<(String, String, Relation, Unit)>,
    vector: Vec<(&'static str, f64)>,
    /// The score for each of two terms.
    terms: Vec<(&'static str, [f64; 2])>,
    query: &'static str,
}

impl World {
    /// The vector leg finds "seed", then "similar", then "far".
    fn new() -> Self {
        Self {
            memories: ["seed", "similar", "far"].map(String::from).into(),
            vector: vec![("seed", 0.9), ("similar", 0.3), ("far", 0.1)],
            ..Self::default()
        }
    }

    fn add(&mut self, id: &str, title: &str, text: &str) {
        self.memories.push(id.into());
        let links = links(title, text).into_iter();
        self.edges
            .extend(links.map(|link| (id.into(), link.id.into(), link.relation, link.weight)));
    }

    fn associate(&mut self, from: &str, to: &str) {
        self.memories.extend([from.into(), to.into()]);
        let relation = Relation::new("causes").unwrap();
        self.edges
            .push((from.into(), to.into(), relation, Unit::ONE));
    }

    fn visible_id(&self, memory: MemoryHash) -> Option<&str> {
        let mut ids = self.memories.iter().map(String::as_str);
        ids.find(|id| hash(id) == memory && !self.hidden.contains(id))
    }

    fn answer(&self, asks: &[EdgeAsk]) -> EdgeAnswer {
        let mut answer = EdgeAnswer::default();
        for ask in asks {
            if self.visible_id(ask.vertex).is_some() {
                answer.visible.push(ask.vertex);
            } else if self.hidden.iter().any(|id| hash(id) == ask.vertex) {
                answer.hidden.push(ask.vertex);
            }
            for heading in [Heading::Out(HashSlot(0)), Heading::In] {
                let edges = self
                    .edges
                    .iter()
                    .filter_map(|(from, to, relation, weight)| {
                        let (at, other) = if heading == Heading::In {
                            (to, from)
                        } else {
                            (from, to)
                        };
                        let is_given =
                            hash(at) == ask.vertex && !self.hidden.contains(&from.as_str());
                        is_given.then(|| WalkEdge {
                            at: ask.vertex,
                            other: hash(other),
                            heading,
                            relation: relation.clone(),
                            weight: *weight,
                        })
                    });
                answer.edges.extend(edges.take(ask.edges_max + 1));
            }
        }
        answer
    }

    fn start(&self, mode: Mode) -> Search {
        let scored = |id, score| Scored {
            memory: hash(id),
            score,
        };
        let vector = self.vector.iter().map(|(id, score)| scored(id, *score));
        let keyword = self
            .terms
            .iter()
            .map(|(id, terms)| scored(id, terms[0] + terms[1]));
        Search::new(
            None,
            (mode, 10, self.query),
            vector.collect(),
            keyword.collect(),
        )
    }

    fn search(&self, mode: Mode) -> Vec<Hit> {
        let mut search = self.start(mode);
        for _ in 0..2 {
            search.take_edges(self.answer(&search.edges_wanted()));
        }
        assert_eq!(search.edges_wanted(), []);
        let found = search.candidates().into_iter().filter_map(|memory| {
            let id = self.visible_id(memory)?;
            let terms = self.terms.iter().find(|(known, _)| *known == id);
            let terms = terms.map_or([0.0; 2], |(_, terms)| *terms).into();
            Some(Found {
                memory,
                vector: None,
                terms,
            })
        });
        search.finish(&found.collect::<Vec<_>>())
    }

    fn ids(&self, mode: Mode) -> Vec<&str> {
        let hits = self.search(mode).into_iter();
        hits.map(|hit| self.visible_id(hit.memory).unwrap())
            .collect()
    }

    fn hit(&self, id: &str) -> Hit {
        let mut hits = self.search(Mode::Graph).into_iter();
        hits.find(|hit| hit.memory == hash(id)).unwrap()
    }
}

/// Only the name "Ada Lovelace" leads to "answer".
fn bridged() -> World {
    let mut world = World::new();
    world.add("seed", "", "The notes are by Ada Lovelace.");
    world.add("answer", "Ada Lovelace", "She was born in London.");
    world
}

#[test]
fn each_mode_ranks_by_its_own_legs() {
    let mut world = bridged();
    world.terms = vec![("far", [4.0, 0.0]), ("seed", [1.0, 0.0])];
    assert_eq!(world.ids(Mode::Vector), ["seed", "similar", "far"]);
    assert_eq!(world.ids(Mode::Keyword), ["far", "seed"]);
    assert_eq!(world.ids(Mode::Fused), ["seed", "far", "similar"]);
    assert_eq!(world.search(Mode::Keyword)[0].score, 4.0);
    assert_eq!(world.search(Mode::Fused)[1].score, 0.8);
    assert_eq!(world.start(Mode::Fused).edges_wanted(), []);
}

#[test]
fn a_shared_name_finds_what_the_legs_miss() {
    let world = bridged();
    assert_eq!(world.ids(Mode::Graph), ["seed", "answer", "similar", "far"]);
    let hit = world.hit("answer");
    assert_eq!((hit.relevance, hit.score), (0.0, hit.activation));
    let path = hit.path.unwrap();
    let steps: Vec<_> = path
        .steps
        .iter()
        .map(|step| (step.to, step.edge.is_reversed))
        .collect();
    assert_eq!(path.start, hash("seed"));
    assert_eq!(
        steps,
        [(hash("name:ada lovelace"), false), (hash("answer"), true)]
    );
}

#[test]
fn a_seed_receives_nothing_from_itself() {
    let mut world = World::new();
    world.add("similar", "Ada Lovelace", "");
    world.associate("similar", "similar");
    world.associate("similar", "other");
    world.associate("other", "similar");
    let hit = world.hit("similar");
    assert_eq!((hit.activation, hit.path), (0.0, None));
}

#[test]
fn the_graph_works_without_vectors() {
    let mut world = bridged();
    world.vector.clear();
    world.terms = vec![("seed", [2.0, 0.0])];
    assert_eq!(world.ids(Mode::Graph), ["seed", "answer"]);
    assert_eq!(World::default().search(Mode::Graph), []);
}

#[test]
fn associations_count_in_both_directions_for_two_steps() {
    let mut world = World::new();
    world.associate("cause", "seed");
    world.associate("root", "cause");
    world.associate("beyond", "root");
    assert_eq!(
        world.ids(Mode::Graph),
        ["seed", "cause", "root", "similar", "far"]
    );
}

#[test]
fn no_path_passes_through_a_hidden_memory() {
    let mut world = World::new();
    world.associate("seed", "private");
    world.associate("behind", "private");
    assert!(world.ids(Mode::Graph).contains(&"behind"));
    world.hidden.push("private");
    assert_eq!(world.ids(Mode::Graph), ["seed", "similar", "far"]);
}

#[test]
fn a_common_name_passes_less_and_a_hub_nothing() {
    let mut world = bridged();
    let alone = world.hit("answer").activation;
    for other in 2..CONNECTOR_EDGES_MAX {
        world.add(&format!("m{other}"), "", "about Ada Lovelace");
    }
    assert!(world.hit("answer").activation < alone / 2.0);
    world.add("one more", "", "about Ada Lovelace");
    assert_eq!(world.ids(Mode::Graph), ["seed", "similar", "far"]);
}

#[test]
fn terms_that_the_seed_lacks_attract_more() {
    let mut world = World::new();
    world.associate("seed", "same");
    world.associate("seed", "new");
    world.terms = vec![
        ("seed", [4.0, 0.0]),
        ("same", [1.0, 0.0]),
        ("new", [0.0, 1.0]),
    ];
    let (same, new) = (world.hit("same"), world.hit("new"));
    assert_eq!(same.relevance, new.relevance);
    assert!(same.activation < new.activation && new.score < world.hit("seed").score);
}

#[test]
fn a_name_in_the_query_activates_the_memory_about_it() {
    let mut world = World::new();
    world.add("answer", "Ada Lovelace", "");
    for query in ["Who taught Ada Lovelace?", "who taught ada lovelace"] {
        world.query = query;
        assert_eq!(
            world.hit("answer").path.unwrap().start,
            hash("name:ada lovelace")
        );
    }
}

#[test]
fn connectors_are_bounded_and_the_order_of_answers_does_not_matter() {
    let mut world = bridged();
    for other in 0..100 {
        world.associate("similar", &format!("m{other}"));
        world.associate(&format!("m{}", other % 7), &format!("n{}", other % 5));
    }
    let mut search = world.start(Mode::Graph);
    search.take_edges(world.answer(&search.edges_wanted()));
    assert_eq!(search.edges_wanted().len(), CONNECTORS_MAX);

    let mut reversed = world.clone();
    reversed.edges.reverse();
    reversed.vector.reverse();
    assert_eq!(reversed.search(Mode::Graph), world.search(Mode::Graph));
}
