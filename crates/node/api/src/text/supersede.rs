//! Supersede: makes a memory a version of the fact that another one states (ADR 0049).
//!
//! The versions are a chain of associations, each from a version to an earlier one. A call finds its place by the starts
//! of their validity and links itself there. After each link it reads the links beside it, and orders their versions
//! too: of two calls at once, at least one sees the other.
//!
//! What must hold: a call only ever moves an end earlier, so steps can be repeated in any order.

use std::collections::{BTreeSet, VecDeque};

use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, Rejection, Update};
use engram_core::time::{Now, SUPERSEDES, Validity};
use engram_core::types::Value;
use engram_proto::v1::{self, neighbors_request::Direction};

use super::TextRoom;
use crate::base::failure::{Failure, HistoryFailure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::memories::consolidate::validity::properties_of;
use crate::memories::documents::{document_of, is_part_of_document};
use crate::memories::fact_versions::{OWN_END, version_link};
use crate::memories::update::over_limit;

/// Versions of a fact that one call passes on its way from the one that it names to its own place.
const VERSIONS_PASSED_MAX: usize = 1_000;
/// Versions that directly supersede one version, or that it supersedes, of which a call reads the times.
const ADJACENT_VERSIONS_MAX: u32 = 1_000;

/// In the order of their validity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    /// `i64::MIN` if it states no time.
    from: i64,
    id: String,
}

impl Version {
    fn of(memory: v1::Memory) -> Self {
        let from = (memory.validity().from).or_else(|| memory.stated_millis());
        Self {
            from: from.unwrap_or(i64::MIN),
            id: memory.id,
        }
    }
}

/// The versions before and after the new one.
type Place = (Option<Version>, Option<Version>);

struct Chain<'a> {
    services: &'a TextRoom,
    reading: Reading<'a>,
    /// As the request names it.
    space: &'a str,
    positions: Positions,
    /// A write was attempted.
    has_written: bool,
    /// The ids of the versions that this call has linked.
    linked: BTreeSet<String>,
}

impl TextRoom {
    pub(crate) async fn supersede(
        &self,
        request: v1::SupersedeRequest,
        deadline: Deadline,
    ) -> Result<v1::SupersedeResponse, Failure> {
        let freshness = &Freshness::Linearizable;
        let space = self
            .memories
            .text_space(&request.space, freshness, deadline)
            .await?;
        if space.as_of.is_some() {
            return Err(HistoryFailure::PastIsReadOnly(request.space).into());
        }
        let mut chain = Chain {
            services: self,
            reading: Reading::new(&space, freshness, deadline),
            space: &request.space,
            positions: Positions::default(),
            has_written: false,
            linked: BTreeSet::new(),
        };
        match Box::pin(chain.insert(&request)).await {
            Err(cause) if chain.has_written => Err(Failure::Incomplete {
                what: "the versions may have been linked in part",
                cause: cause.to_string(),
            }),
            result => result,
        }
    }
}

impl Chain<'_> {
    async fn insert(
        &mut self,
        request: &v1::SupersedeRequest,
    ) -> Result<v1::SupersedeResponse, Failure> {
        let clock = &self.services.base.seams().clock;
        let now = Now::utc(clock.wall_millis() as i64);
        let given = Some(&request.valid_from).filter(|it| !it.is_empty());
        let given = given.map(|it| now.period(it)).transpose();
        let given = given.map_err(|why| InputError::Invalid(format!("valid_from: {why}")))?;
        let (memory, named) = (
            self.memory(&request.id).await?,
            self.memory(&request.supersedes).await?,
        );
        if memory.id == named.id {
            return Err(InputError::Invalid("a memory cannot supersede itself".into()).into());
        }
        let (validity, named, mut new) =
            (memory.validity(), Version::of(named), Version::of(memory));
        match given.map(|it| it.start) {
            Some(from) if validity.from.is_some_and(|it| it != from) => {
                let why = "the memory is already valid from another time; leave out valid_from";
                return Err(InputError::Invalid(why.into()).into());
            }
            Some(from) => new.from = from,
            // Another node's clock may be ahead.
            None if new.from == i64::MIN => new.from = now.millis.max(named.from),
            None => {}
        }
        if validity.to.is_some_and(|to| to < new.from) {
            let why =
                "the validity of the new memory has ended before that; give an earlier valid_from";
            return Err(InputError::Invalid(why.into()).into());
        }
        let place = self.place(&new, named).await?;
        self.begin(&new).await?;
        let place = self.link_at(&new, place).await?;
        Box::pin(self.narrow_semantics()).await?;
        let id = |version: Option<Version>| version.map(|it| it.id).unwrap_or_default();
        Ok(v1::SupersedeResponse {
            valid_from_millis: new.from,
            previous: id(place.0),
            next: id(place.1),
            token: Some(self.positions.token()),
        })
    }

    /// Links the new version, and whatever other calls have linked beside it. Returns the place that it then has.
    async fn link_at(&mut self, new: &Version, mut place: Place) -> Result<Place, Failure> {
        // One version may end several facts, so those before it are put in order only by a call that prepends.
        let is_first = place.0.is_none();
        let mut due = VecDeque::from_iter(links_of(new, place.clone()));
        let mut done = BTreeSet::new();
        while let Some((earlier, later)) = due.pop_front() {
            if !done.insert((earlier.from, later.from)) {
                continue;
            }
            if done.len() > VERSIONS_PASSED_MAX {
                return Err(too_far());
            }
            self.link(&earlier, &later).await?;
            let beside = self.adjacent((&earlier, Direction::In), &later).await?;
            let beside = beside.into_iter().filter(|it| it.from > earlier.from);
            due.extend(links_of(&later, nearest(&later, beside)));
            if is_first {
                let beside = self.adjacent((&later, Direction::Out), &earlier).await?;
                let beside = beside.into_iter().filter(|it| it.from < later.from);
                due.extend(links_of(&earlier, nearest(&earlier, beside)));
            }
            if later == *new {
                place.0 = place.0.max(Some(earlier));
            } else if earlier == *new {
                place.1 = place.1.into_iter().chain([later]).min();
            }
        }
        Ok(place)
    }

    /// A chunk stands for its document.
    async fn memory(&mut self, id: &str) -> Result<v1::Memory, Failure> {
        let memory = self.stored(id).await?;
        match document_of(&memory).filter(|document| document != id) {
            Some(document) => self.stored(&document).await,
            None => Ok(memory),
        }
    }

    async fn stored(&mut self, id: &str) -> Result<v1::Memory, Failure> {
        let ids = [id.to_owned()];
        let found =
            (self.services.memories).stored(&self.reading, &ids, false, &mut self.positions);
        let shown = (self.reading.space.scope()).and_then(|it| it.plain_id(id));
        let unknown = || Failure::UnknownMemory {
            id: shown.unwrap_or(id).to_owned(),
        };
        found.await?.remove(id).ok_or_else(unknown)
    }

    /// The versions at the other end of the associations of one, but for `known`.
    async fn adjacent(
        &mut self,
        (version, direction): (&Version, Direction),
        known: &Version,
    ) -> Result<Vec<Version>, Failure> {
        let request = v1::NeighborsRequest {
            space: self.space.to_owned(),
            id: version.id.clone(),
            direction: direction.into(),
            relations: vec![SUPERSEDES.to_owned()],
            limit: ADJACENT_VERSIONS_MAX,
            ..Default::default()
        };
        let answer = Box::pin(
            self.services
                .graph
                .neighbors(request, self.reading.deadline),
        )
        .await?;
        let ends = answer.edges.into_iter().flat_map(|it| [it.from, it.to]);
        let ids = Vec::from_iter(ends.filter(|id| *id != version.id && *id != known.id));
        let found =
            (self.services.memories).stored(&self.reading, &ids, false, &mut self.positions);
        Ok(found.await?.into_values().map(Version::of).collect())
    }

    /// With the same start, the new version replaces the named one, and stands beside any other.
    async fn place(&mut self, new: &Version, mut at: Version) -> Result<Place, Failure> {
        // Corrections have the start of what they correct, and users may have linked in a circle.
        let mut passed = BTreeSet::new();
        for _ in 0..VERSIONS_PASSED_MAX {
            passed.insert(at.id.clone());
            let is_onward = |it: &Version| it.from != at.from || !passed.contains(&it.id);
            let step = if at.from > new.from {
                let earlier = self.adjacent((&at, Direction::Out), new).await?.into_iter();
                match earlier
                    .filter(|it| it.from <= at.from && is_onward(it))
                    .max()
                {
                    Some(earlier) if earlier.from != new.from => earlier,
                    _ => return Ok((None, Some(at))),
                }
            } else {
                let later = self.adjacent((&at, Direction::In), new).await?.into_iter();
                let later = later.filter(|it| it.from >= at.from && is_onward(it));
                let (before, after): (Vec<_>, Vec<_>) = later.partition(|it| it.from < new.from);
                let next = after.into_iter().filter(|it| it.from > new.from).min();
                match before.into_iter().max() {
                    Some(later) => later,
                    None => return Ok((Some(at), next)),
                }
            };
            at = step;
        }
        Err(too_far())
    }

    /// Stores the start of a version that has none.
    async fn begin(&mut self, version: &Version) -> Result<(), Failure> {
        let start = Validity {
            from: Some(version.from),
            ..Validity::default()
        };
        self.narrow(&version.id, start).await
    }

    /// Passes the validity of the linked versions on to the semantic memories that were made from them.
    async fn narrow_semantics(&mut self) -> Result<(), Failure> {
        let sources = Vec::from_iter(std::mem::take(&mut self.linked));
        let validities = (self.services.memories).semantic_validities(
            &self.reading,
            &sources,
            &mut self.positions,
        );
        for (id, validity) in validities.await? {
            self.narrow(&id, validity).await?;
        }
        Ok(())
    }

    async fn link(&mut self, earlier: &Version, later: &Version) -> Result<(), Failure> {
        self.begin(later).await?;
        let link = version_link(&later.id, &earlier.id)?;
        self.has_written = true;
        (self
            .services
            .memories
            .write_or_fail(&self.reading, vec![link], &mut self.positions))
        .await?;
        self.linked.extend([earlier.id.clone(), later.id.clone()]);
        let end = Validity {
            from: None,
            to: Some(later.from),
            is_superseded: true,
        };
        self.narrow(&earlier.id, end).await
    }

    /// Gives a memory, or all chunks of a document, the start that it lacks and the earlier of the two ends.
    async fn narrow(&mut self, id: &str, bounds: Validity) -> Result<(), Failure> {
        let wanted = |stored: Validity| {
            let to = stored.to.into_iter().chain(bounds.to).min();
            let is_in_order = |from: &i64| to.is_none_or(|to| *from <= to);
            let narrowed = Validity {
                from: stored.from.or(bounds.from.filter(is_in_order)),
                to,
                is_superseded: stored.is_superseded || bounds.is_superseded,
            };
            (narrowed != stored).then(|| properties_of(narrowed))
        };
        let services = self.services;
        loop {
            let memory = self.stored(id).await?;
            let memories = match is_part_of_document(&memory) {
                true => {
                    (services
                        .memories
                        .all_chunks(&self.reading, id, false, &mut self.positions))
                    .await?
                }
                false => vec![memory],
            };
            let mut updates = Vec::new();
            for memory in &memories {
                if let Some(properties) = wanted(memory.validity()) {
                    let mut update = Update::new(input::memory_id("id", &memory.id)?);
                    update.expected = input::expected(Some(memory.version));
                    update.set_properties = properties;
                    let stored = memory.validity();
                    let own = stored
                        .to
                        .filter(|_| bounds.is_superseded && !stored.is_superseded);
                    (update.set_properties)
                        .extend(own.map(|it| (OWN_END.to_owned(), Value::Integer(it.into()))));
                    updates.push(Op::Update(update));
                }
            }
            self.has_written |= !updates.is_empty();
            let Reading {
                space, deadline, ..
            } = self.reading;
            let mut is_done = true;
            for outcome in
                (services
                    .memories
                    .write_all(space, updates, deadline, &mut self.positions))
                .await?
            {
                match outcome {
                    OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => is_done = false,
                    OpOutcome::Rejected(rejection) => return Err(rejection.into()),
                    OpOutcome::OverLimit => return Err(over_limit().into()),
                    _ => {}
                }
            }
            if is_done {
                return Ok(());
            }
        }
    }
}

/// The place of a version among others, of which those with its own start stand beside it.
fn nearest(version: &Version, others: impl Iterator<Item = Version> + Clone) -> Place {
    let previous = others.clone().filter(|it| it.from < version.from).max();
    (previous, others.filter(|it| it.from > version.from).min())
}

/// The earlier and the later version of each link that puts a version at a place.
fn links_of(
    version: &Version,
    (previous, next): Place,
) -> impl Iterator<Item = (Version, Version)> {
    let back = previous.map(|it| (it, version.clone()));
    back.into_iter().chain(next.map(|it| (version.clone(), it)))
}

fn too_far() -> Failure {
    let why =
        format!("more than {VERSIONS_PASSED_MAX} versions lie between the two; name a nearer one");
    InputError::OverLimit(why).into()
}
