//! Counts the round trips of a question, with a source that answers all waiting reads at once.

use std::task::{Context, Poll, Waker};

use engram_proto::v1::neighbors_request::Direction;
use futures::channel::oneshot;
use parking_lot::Mutex;

use super::*;
use crate::schema::relation::{CALLS, IMPLEMENTS};
use crate::schema::{label, property};

const METHOD: &str = "a.py:A.run";

#[derive(Default)]
struct Remote {
    /// From, relation, to.
    edges: Vec<[&'static str; 3]>,
    has_damaged_keywords: bool,
    waiting: Mutex<Vec<oneshot::Sender<()>>>,
}

fn memory(id: &str) -> v1::Memory {
    if id == IndexState::ID {
        return IndexState::default().to_memory();
    }
    let mut memory = v1::Memory {
        id: id.to_owned(),
        ..Default::default()
    };
    if let Some((path, qualified)) = id.split_once(':') {
        memory.labels.push(label::SYMBOL.to_owned());
        memory.set_property(property::PATH, path);
        memory.set_property(property::QUALIFIED, qualified);
        memory.set_property(property::KIND, "method");
    }
    memory
}

impl Remote {
    fn later<T: Send + 'static>(&self, answer: Result<T, Error>) -> Reading<'_, T> {
        let (sender, receiver) = oneshot::channel();
        self.waiting.lock().push(sender);
        Box::pin(async {
            receiver.await.unwrap();
            answer
        })
    }

    /// Also returns the number of round trips.
    fn callers(self, symbol: &str) -> (Result<Callers, Error>, usize) {
        let remote = Arc::new(self);
        let questions = Questions::new(remote.clone(), "repo");
        let mut answer = questions.callers(symbol, 10);
        for trips in 0..100 {
            if let Poll::Ready(answer) = answer
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
            {
                return (answer, trips);
            }
            for read in remote.waiting.lock().drain(..) {
                read.send(()).unwrap();
            }
        }
        panic!("the question did not finish");
    }
}

impl Reads for Remote {
    fn get(&self, request: v1::GetRequest) -> Reading<'_, v1::GetResponse> {
        let mut found = v1::GetResponse::default();
        found
            .memories
            .extend(request.ids.iter().map(|id| memory(id)));
        self.later(Ok(found))
    }

    fn list(&self, request: v1::ListRequest) -> Reading<'_, v1::ListResponse> {
        let mut found = v1::ListResponse::default();
        if request
            .filter
            .contains(&reads::equals(property::NAME, "run"))
        {
            found.memories.push(memory(METHOD));
        }
        self.later(Ok(found))
    }

    fn neighbors(&self, request: v1::NeighborsRequest) -> Reading<'_, v1::NeighborsResponse> {
        let mut found = v1::NeighborsResponse::default();
        for [from, relation, to] in self.edges.iter().map(|it| it.map(String::from)) {
            let end = match request.direction() {
                Direction::In => &to,
                _ => &from,
            };
            if *end == request.id && request.relations.contains(&relation) {
                found.edges.push(v1::Edge {
                    from,
                    relation,
                    to,
                    weight: 1.0,
                    ..Default::default()
                });
            }
        }
        self.later(Ok(found))
    }

    fn neighborhood(&self, _: v1::NeighborhoodRequest) -> Reading<'_, v1::NeighborhoodResponse> {
        panic!("only impact reads a neighborhood")
    }

    fn spread(&self, _: v1::SpreadRequest) -> Reading<'_, v1::SpreadResult> {
        panic!("only impact spreads")
    }

    fn search(&self, _: v1::SearchRequest) -> Reading<'_, v1::SearchResponse> {
        self.later(Err(match self.has_damaged_keywords {
            true => Error::Read("wrong checksum".into()),
            false => Error::Invalid("no keyword index".into()),
        }))
    }
}

#[test]
fn callers_or_caveats_take_three_round_trips() {
    for symbol in [METHOD, "run"] {
        let remote = Remote {
            edges: vec![["b.py:f", CALLS, METHOD]],
            ..Remote::default()
        };
        let (answer, trips) = remote.callers(symbol);
        assert_eq!((answer.unwrap().callers.len(), trips), (1, 3));
        let (answer, trips) = Remote::default().callers(symbol);
        assert_eq!(
            (answer.unwrap().caveats[0].kind, trips),
            (CaveatKind::Public, 3)
        );
    }
}

#[test]
fn the_bases_of_one_level_share_their_round_trips() {
    let remote = Remote {
        edges: vec![
            [METHOD, IMPLEMENTS, "a.py:B.run"],
            [METHOD, IMPLEMENTS, "a.py:C.run"],
            ["a.py:D.run", IMPLEMENTS, "a.py:C.run"],
            ["b.py:f", CALLS, "a.py:B.run"],
            ["b.py:g", CALLS, "a.py:C.run"],
            ["b.py:g", CALLS, METHOD],
        ],
        ..Remote::default()
    };
    let (answer, trips) = remote.callers("run");
    let answer = answer.unwrap();
    let callers = answer.callers.iter();
    assert_eq!(
        Vec::from_iter(callers.map(|it| (&*it.item.id, it.confidence, it.via.as_deref()))),
        [("b.py:g", 1.0, None), ("b.py:f", 0.5, Some("a.py:B.run"))]
    );
    assert_eq!((answer.references.len(), trips), (0, 5));
}

#[test]
fn a_damaged_source_fails_the_question_instead_of_losing_a_caveat() {
    let remote = Remote {
        has_damaged_keywords: true,
        ..Remote::default()
    };
    assert!(matches!(remote.callers(METHOD).0, Err(Error::Read(_))));
}
