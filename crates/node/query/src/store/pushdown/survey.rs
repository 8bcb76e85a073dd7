//! The planner's questions about a graph on several nodes. The parts answer them where the data is, in one round.
//!
//! What must hold: every estimate is the one that a single partition gives, because the order of rows follows the plan.

use std::sync::Arc;

use engram_core::partition::EdgeSample;
use engram_core::transaction::{Heading, Lookup};
use engram_core::types::MemoryHash;
use engram_cypher::store::{Columns as _, Direction, Expansion, Token, Way};
use engram_cypher::{Result, Store as _};

use super::messages::{Answer, Layout, Matches, Outline, Question, SampleSubject};
use super::packing::Blob;
use super::part::{Arena, PartStore};
use crate::store::EngineStore;
use crate::store::lookups::{COUNTS_KEPT, FIRST_PAGE_NODES};
use crate::store::matches::{SAMPLED_MATCHES_MIN, TESTED_NODES, sampled_test};

/// The subjects of one round, and the answers that a transaction keeps.
const SUBJECTS_MAX: usize = 64;

#[derive(Clone, PartialEq)]
pub enum Subject {
    Matches(Lookup),
    Sample(SampleSubject),
}

#[derive(Clone)]
pub enum Finding {
    /// A part has no columns, or is of another version.
    Declined,
    /// By part.
    Matches(Arc<[Matches]>),
    /// The sample that all parts keep.
    Sample(Option<Arc<EdgeSample>>),
}

impl EngineStore {
    /// Whether the planner only rehearses, and the answer about this subject is yet to be asked for. It then gets a guess.
    pub(in crate::store) fn postpones(&self, subject: impl FnOnce() -> Subject) -> bool {
        let mut rehearsal = self.pushdown.rehearsal.borrow_mut();
        let Some(wanted) = rehearsal.as_mut() else {
            return false;
        };
        let subject = subject();
        let is_new = self.known(&subject).is_none();
        if is_new && wanted.len() < SUBJECTS_MAX && !wanted.contains(&subject) {
            wanted.push(subject);
        }
        is_new
    }

    fn known(&self, subject: &Subject) -> Option<Finding> {
        let findings = self.pushdown.findings.borrow();
        (findings.iter().find(|it| it.0 == *subject)).map(|it| it.1.clone())
    }

    fn finding(&self, subject: &Subject) -> Result<Finding> {
        if !self.pushdown.is_on {
            return Ok(Finding::Declined);
        }
        if self.known(subject).is_none() {
            self.survey(vec![subject.clone()])?;
        }
        Ok(self.known(subject).unwrap_or(Finding::Declined))
    }

    /// Also gets the outlines of the parts, once.
    pub(super) fn survey(&self, subjects: Vec<Subject>) -> Result<()> {
        let lacks_outlines = self.pushdown.outlines.borrow().is_empty();
        let questions = subjects.iter().map(|subject| match subject {
            Subject::Matches(lookup) => Question::Matches(lookup.clone()),
            Subject::Sample(subject) => Question::Samples(subject.clone()),
        });
        let questions =
            Vec::from_iter(questions.chain(lacks_outlines.then_some(Question::Outline)));
        if questions.is_empty() {
            return Ok(());
        }
        let parts = self.snapshot().parts.len();
        let answers = self.ask_and_settle(vec![questions; parts])?;
        let mut answers = Vec::from_iter(answers.into_iter().map(Vec::into_iter));
        for subject in subjects {
            let finding = combine(answers.iter_mut().filter_map(Iterator::next).collect());
            let mut findings = self.pushdown.findings.borrow_mut();
            findings.truncate(2 * SUBJECTS_MAX);
            findings.push_front((subject, finding));
        }
        if lacks_outlines {
            let outlines = answers.iter_mut().map(|it| match it.next() {
                Some(Answer::Outline(outline)) => outline,
                _ => Outline::default(),
            });
            self.pushdown.outlines.replace(outlines.collect());
        }
        Ok(())
    }

    /// Blocks for one round, which also gets the unsettled keys if the snapshot waits for them.
    pub(super) fn ask_and_settle(&self, mut asked: Vec<Vec<Question>>) -> Result<Vec<Vec<Answer>>> {
        if !self.snapshot().awaits_survey() {
            return self.ask_parts(asked, false);
        }
        asked.iter_mut().for_each(|it| it.push(Question::Unsettled));
        let mut answers = self.ask_parts(asked, false)?;
        let unsettled = answers.iter_mut().map(|it| match it.pop() {
            Some(Answer::Unsettled(keys)) => Some(keys),
            _ => None,
        });
        // Each part loses its last answer, also after one that has declined.
        if let Some(keys) = Vec::from_iter(unsettled).into_iter().collect() {
            self.snapshot().set_unsettled(keys);
        }
        Ok(answers)
    }

    /// What each part finds. The counts that follow from it need no further round.
    pub(in crate::store) fn surveyed(&self, lookup: &Lookup) -> Result<Option<Arc<[Matches]>>> {
        if !self.pushdown.is_on {
            return Ok(None);
        }
        let Finding::Matches(parts) = self.finding(&Subject::Matches(lookup.clone()))? else {
            return Ok(None);
        };
        let labelled = Lookup {
            property: None,
            ..lookup.clone()
        };
        let found = [
            (labelled, Some(parts.iter().map(|it| it.labelled).sum())),
            (lookup.clone(), parts.iter().map(|it| it.count).sum()),
        ];
        let counts = &mut self.caches.borrow_mut().counts;
        for (lookup, count) in found {
            if let Some(count) = count.filter(|_| !counts.iter().any(|it| it.0 == lookup)) {
                counts.truncate(COUNTS_KEPT - 1);
                counts.push_front((lookup, count));
            }
        }
        Ok(Some(parts))
    }

    pub(in crate::store) fn sample_subject(
        &self,
        label: Option<Token>,
        heading: Heading,
    ) -> SampleSubject {
        (
            label.map(|it| self.handles.borrow().name(it).to_string()),
            heading,
        )
    }

    /// The sample that the parts keep, or else the one that `take` gives. `None` if they keep no samples.
    pub(in crate::store) fn kept_sample(
        &self,
        subject: SampleSubject,
        take: impl FnOnce() -> Result<EdgeSample>,
    ) -> Result<Option<Arc<EdgeSample>>> {
        match self.finding(&Subject::Sample(subject.clone()))? {
            Finding::Sample(None) => {
                let (sample, parts) = (take()?, self.snapshot().parts.len());
                let keep = vec![Question::KeepSample(subject, sample.clone())];
                self.ask_parts(vec![keep; parts], false)?;
                Ok(Some(Arc::new(sample)))
            }
            Finding::Sample(kept) => Ok(kept),
            _ => Ok(None),
        }
    }

    /// The position of a node, a type, and how many such relationships it has in one part. `None` if a part declines.
    pub(in crate::store) fn count_types_in_parts(
        &self,
        places: &[(usize, MemoryHash)],
        heading: Heading,
    ) -> Result<Option<Vec<(usize, String, usize)>>> {
        if !self.pushdown.is_on || !self.has_all_columns()? {
            return Ok(None);
        }
        // An edge is stored with its source.
        let held_by = |part| {
            Vec::from_iter(
                (0..places.len()).filter(|it| heading == Heading::In || places[*it].0 == part),
            )
        };
        let held = Vec::from_iter((0..self.snapshot().parts.len()).map(held_by));
        let question = |held: &Vec<usize>| {
            vec![Question::CountTypes(
                held.iter().map(|it| places[*it].1).collect(),
                heading,
            )]
        };
        let answers =
            self.ask_parts(held.iter().map(question).collect(), heading == Heading::Out)?;
        let mut counts = Vec::new();
        for (held, answer) in held.iter().zip(answers.into_iter().flatten()) {
            let Answer::Types(found) = answer else {
                return Ok(None);
            };
            counts.extend(
                found
                    .into_iter()
                    .filter_map(|(at, kind, count)| Some((*held.get(at)?, kind, count))),
            );
        }
        Ok(Some(counts))
    }

    /// For a store of one part, as are the next two.
    pub(super) fn outline(&self) -> Result<Outline> {
        let Some(view) = self.direct.as_ref().map(|it| &it.view.parts()[0]) else {
            let snapshot = self.snapshot();
            return Ok(Outline {
                is_building: (snapshot.parts[0].view())
                    .is_some_and(|it| it.pending_columns().is_some()),
                ..Outline::default()
            });
        };
        let universal = view.nodes(&[], None, 1).first().map(|node| {
            let labels = view
                .labels(*node)
                .into_iter()
                .filter(|it| view.is_universal(*it));
            labels.map(|it| view.text(it).to_string()).collect()
        });
        Ok(Outline {
            base: Some(view.base_id(|| u128::from_le_bytes(self.link.seams().random_id()) as u64)),
            is_building: false,
            removed: view.removed_nodes().len(),
            has_changed_nodes: view.changed_nodes().next().is_some(),
            universal,
            copy_bytes: view.copy_bytes(),
        })
    }

    pub(super) fn own_matches(&self, lookup: &Lookup) -> Result<Matches> {
        let labelled = self.count(Lookup {
            property: None,
            ..lookup.clone()
        })?;
        let (leading, count) = match sampled_test(lookup) {
            None => (Vec::new(), Some(self.count(lookup.clone())?)),
            Some(_) if !self.may_be_common(lookup)? => {
                let all = self.page(lookup, None, usize::MAX)?.0;
                (all.iter().map(|it| it.0).collect(), Some(all.len() as u64))
            }
            Some((key, test)) => {
                let first = self.labelled(lookup, None, TESTED_NODES).0;
                let passed = self.passing(&first, self.token(key)?, test)?;
                let count = match passed.len() as u64 {
                    all if labelled <= TESTED_NODES as u64 => Some(all),
                    ..SAMPLED_MATCHES_MIN => Some(self.count(lookup.clone())?),
                    _ => None,
                };
                (
                    passed.iter().map(|it| self.lent().view.hash(*it)).collect(),
                    count,
                )
            }
        };
        let (mut at_least, mut next) = (count.unwrap_or(0), count.is_none().then_some(None));
        while let Some(after) = next.filter(|_| at_least < FIRST_PAGE_NODES.get() as u64) {
            let (nodes, last) = self.column_page(lookup, after)?;
            (at_least, next) = (at_least + nodes.len() as u64, last.map(Some));
        }
        Ok(Matches {
            labelled,
            count,
            at_least,
            leading,
        })
    }
}

/// `answers` has one from each part.
fn combine(answers: Vec<Answer>) -> Finding {
    let (mut matches, mut samples) = (Vec::new(), Vec::new());
    for answer in answers {
        match answer {
            Answer::Matches(it) => matches.push(it),
            Answer::Samples(it) => samples.push(it),
            _ => return Finding::Declined,
        }
    }
    let Some((first, others)) = samples.split_first() else {
        return Finding::Matches(matches.into());
    };
    let shared = (first.iter()).find(|sample| others.iter().all(|it| it.contains(sample)));
    Finding::Sample(shared.cloned().map(Arc::new))
}

/// Answers [`Question::CountTypes`].
pub fn count_types(
    (own, layout, part): (&EngineStore, &Arc<Layout>, usize),
    nodes: &Blob,
    heading: Heading,
) -> Result<Answer> {
    let (view, mut counts) = (&own.lent().view.parts()[0], Vec::new());
    let known = nodes
        .hashes()
        .enumerate()
        .filter_map(|(at, it)| Some((at, view.vertex(it)?)));
    let (positions, vertices): (Vec<usize>, Vec<u32>) = known.unzip();
    if heading == Heading::In {
        for (at, vertex) in positions.into_iter().zip(vertices) {
            for kind in view.types_at((vertex, heading)) {
                let count = super::holder::incoming_degrees(view, &[vertex], (&[kind], &[]))[0];
                counts
                    .extend((count > 0).then(|| (at, view.text(kind).to_string(), count as usize)));
            }
        }
        return Ok(Answer::Types(counts));
    }
    let arena = Arena::default();
    let (store, mut found) = (
        PartStore::new((own, layout, part), &arena),
        Expansion::default(),
    );
    let way = Way {
        direction: Direction::Outgoing,
        types: &[],
    };
    store.expand(&vertices, 0, way, usize::MAX, &mut found);
    store.check()?;
    let edges = found.origins.iter().zip(&found.relationships);
    let mut kinds =
        Vec::from_iter(edges.map(|(origin, edge)| (*origin as usize, view.kind(*edge))));
    kinds.sort_unstable();
    let runs = kinds.chunk_by(|a, b| a == b);
    counts.extend(runs.map(|it| (positions[it[0].0], view.text(it[0].1).to_string(), it.len())));
    Ok(Answer::Types(counts))
}
