//! Asks the index of each partition, and merges the answers. What an index reads is no read of the transaction.

use std::cell::Cell;
use std::time::Duration;

use engram_api::base::failure::QueryFailure;
use engram_core::history::Subject;
use engram_core::partition::declared::{Answer, Probe, Request, Shape};
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_cypher::Result;

use super::language::too_much_work;
use crate::store::EngineStore;

/// How long a statement pauses while others build its index.
pub const PAUSE: Duration = Duration::from_millis(20);

/// A memory or an edge, with the part of the snapshot that stores it.
pub type Located = (usize, Subject);
/// Counts work, and is called with 0 before each wait. An error ends the search.
pub type Meter<'a> = &'a dyn Fn(usize) -> Result<()>;

impl EngineStore {
    /// A request for all hits.
    pub(crate) fn index_request(
        &self,
        shape: Shape,
        hidden: Vec<Subject>,
        probe: Probe,
    ) -> Request {
        let bytes_max = self.link.queries().indexes.bytes_max;
        Request {
            shape,
            bytes_max,
            hidden,
            probe,
            limit: usize::MAX,
            skip: 0,
        }
    }

    /// The best `request.limit` candidates of the space: the best first, and equal scores in the order of their subjects.
    pub(super) fn candidates(
        &self,
        request: &Request,
        meter: Meter<'_>,
    ) -> Result<Vec<(f64, Located)>> {
        let mut all = Vec::new();
        for (part, answer) in self.ask_indexes(request, meter)? {
            let Answer::Hits { hits, .. } = answer else {
                return Err(self.unfit());
            };
            all.extend(hits.into_iter().map(|(score, it)| (score, (part, it))));
        }
        all.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.1.cmp(&b.1.1)));
        all.truncate(request.limit);
        Ok(all)
    }

    /// The statistics, or all pages of hits, of each part. Waits until the indexes are built.
    pub(super) fn ask_indexes(
        &self,
        request: &Request,
        meter: Meter<'_>,
    ) -> Result<Vec<(usize, Answer)>> {
        let answers = self.ask_unless(request, meter, |_| false)?;
        answers.ok_or_else(|| self.unfit())
    }

    /// As [`Self::ask_indexes`], but `None` as soon as `gives_up` holds for the answer of a part.
    pub(crate) fn ask_unless(
        &self,
        request: &Request,
        meter: Meter<'_>,
        gives_up: fn(&Answer) -> bool,
    ) -> Result<Option<Vec<(usize, Answer)>>> {
        let (mut open, mut answers) = (Vec::from_iter(0..self.snapshot().parts.len()), Vec::new());
        let mut received = vec![0; open.len()];
        loop {
            let mut must_pause = true;
            for (part, answer) in
                self.ask_once(&std::mem::take(&mut open), &received, request, meter)?
            {
                must_pause &= answer == Answer::Waiting;
                match &answer {
                    _ if gives_up(&answer) => return Ok(None),
                    Answer::Progressed | Answer::Waiting => open.push(part),
                    Answer::TooLarge => {
                        return Err(self.link.fail(QueryFailure::IndexMemoryFull {
                            max: request.bytes_max,
                        }));
                    }
                    Answer::Stopped => return Err(too_much_work()),
                    Answer::Statistics(_) => answers.push((part, answer)),
                    Answer::Hits { hits, has_more } => {
                        received[part] += hits.len();
                        open.extend(has_more.then_some(part));
                        answers.push((part, answer));
                    }
                }
            }
            if open.is_empty() {
                return Ok(Some(answers));
            }
            self.link.check_interrupt()?;
            meter(0)?;
            if must_pause {
                self.link.wait(|link| async move {
                    link.seams().clock.sleep(PAUSE).await;
                    Ok(())
                })?;
            }
        }
    }

    /// `received` has the number of hits that each part has sent so far.
    fn ask_once(
        &self,
        parts: &[usize],
        received: &[usize],
        request: &Request,
        meter: Meter<'_>,
    ) -> Result<Vec<(usize, Answer)>> {
        let (snapshot, services, failure) =
            (self.snapshot(), &self.link.call.services, Cell::new(None));
        let work = |units| meter(units).map_err(|it| failure.set(Some(it))).is_ok();
        let (mut answers, mut remote, mut questions) = (Vec::new(), Vec::new(), Vec::new());
        for &part in parts {
            // No job builds indexes for an unpacked pack, so it keeps using the copies.
            let view = snapshot.parts[part].view();
            let answer = match view.filter(|_| services.base.pack().is_none()) {
                Some(view) => {
                    let answer = view.search_declared(request, usize::MAX, &work);
                    answer.map_err(|it| self.link.fail(snapshot.parts[part].unreadable(&it)))?
                }
                None if services.base.pack().is_none() => {
                    let request = Request {
                        skip: received[part],
                        ..request.clone()
                    };
                    remote.push(part);
                    questions.push((part, GraphQuestion::Declared(Box::new(request))));
                    continue;
                }
                None => self.ask_copy(request, &work)?,
            };
            failure.take().map_or(Ok(()), Err)?;
            answers.push((part, answer));
        }
        for (part, answer) in remote.into_iter().zip(self.ask_each(questions)?) {
            let GraphAnswer::Declared(answer) = answer else {
                return Err(self.unfit());
            };
            answers.push((part, answer));
        }
        Ok(answers)
    }
}
