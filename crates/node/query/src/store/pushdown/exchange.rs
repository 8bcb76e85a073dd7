//! One round of questions to the parts of a snapshot, with one message for each node, and the serving of such a message.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use engram_api::base::access::Principal;
use engram_api::base::failure::Failure;
use engram_api::base::token::Freshness;
use engram_api::base::views::{Address, Pin};
use engram_cluster::routing::{Deadline, MESSAGE_BYTES_MAX, ReadError, Refusal};
use engram_core::transaction::WriteKeys;
use engram_cypher::store::pushdown::Traffic;
use engram_cypher::{Prepared, Result};
use futures::FutureExt as _;
use futures::future::{BoxFuture, join, try_join, try_join_all};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::messages::{Answer, Layout, Message, Question, Site};
use super::{pages, survey};
use crate::QueryRoom;
use crate::link::{Link, Owner};
use crate::processors::Shift;
use crate::snapshot::Snapshot;
use crate::store::EngineStore;
use crate::tasks::Kind;

pub const KIND: Kind = 0;
/// Nodes of two versions may plan a statement differently.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "\0");
/// The pages that one node fills at once. Each holds a thread while it waits for answers, which need threads too.
const FRAGMENTS_MAX: usize = 64;
/// The thread of a statement with at most so long a text fills a page itself. Its stack has room for planning that again.
const INLINE_TEXT_BYTES_MAX: usize = 512;
/// What the answers of one node may take together, and its questions.
pub const NODE_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(2 * NODE_BYTES_MAX <= MESSAGE_BYTES_MAX);

/// The places for the pages of one node.
pub struct Workers(Arc<Semaphore>);

impl Default for Workers {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(FRAGMENTS_MAX)))
    }
}

/// The answers of some parts.
type Answers = Vec<(usize, Vec<Answer>)>;
/// With the bytes of their messages.
type Answered = (Answers, usize);

/// What a page needs of its node.
#[derive(Default)]
struct Admission {
    statement: Option<Arc<Prepared>>,
    place: Option<OwnedSemaphorePermit>,
}

impl Admission {
    /// `None` if these questions have to wait for it, or need a thread of their own.
    fn at_once(link: &Link, questions: &[Question]) -> Option<Self> {
        let ([Question::Page(request)], services) = (questions, &link.call.services) else {
            return None;
        };
        let text = Some(&request.text).filter(|it| it.len() <= INLINE_TEXT_BYTES_MAX)?;
        let places = Arc::clone(&services.queries.workers.0);
        Some(Self {
            statement: Some(services.cached_statement(text)?),
            place: Some(places.try_acquire_owned().ok()?),
        })
    }

    async fn wait(link: &Link, questions: &[Question]) -> Self {
        let (services, mut admission) = (&link.call.services, Self::default());
        if let [Question::Page(request)] = questions {
            admission.statement = services.prepared(request.text.clone()).await.ok();
        }
        if questions.iter().any(Question::is_nested) {
            let places = Arc::clone(&services.queries.workers.0);
            admission.place = places.acquire_owned().await.ok();
        }
        admission
    }
}

impl Layout {
    pub fn site(&self, part: usize) -> Option<&Site> {
        let at = self.sites.binary_search_by_key(&part, |it| it.part);
        self.sites.get(at.ok()?)
    }

    /// The most parts that share a node, and so a message.
    pub(crate) fn parts_per_node(&self) -> usize {
        let mut counts = BTreeMap::<_, usize>::new();
        for site in &self.sites {
            *counts.entry(site.address.map(|it| it.node)).or_default() += 1;
        }
        counts.into_values().max().unwrap_or(1)
    }

    fn with_sites(&self, sites: Vec<Site>) -> Self {
        Self {
            space: self.space.clone(),
            parts: self.parts,
            sites,
        }
    }
}

/// Blocks. `asked` has the questions of each part, and the result as many answers.
pub fn exchange(
    link: &Link,
    layout: &Arc<Layout>,
    asked: Vec<Vec<Question>>,
    traffic: &Cell<Traffic>,
) -> Result<Vec<Vec<Answer>>> {
    let declined = |it: &Vec<Question>| Vec::from_iter(it.iter().map(|_| Answer::Declined));
    let mut answers = Vec::from_iter(asked.iter().map(declined));
    let (mut by_node, mut work) = (BTreeMap::<_, (Address, Vec<_>)>::new(), Vec::new());
    // This thread answers these while the others work. A handover would cost more than a small page.
    let (mut own, mut has_page) = (Vec::new(), false);
    for (part, questions) in asked.into_iter().enumerate().filter(|it| !it.1.is_empty()) {
        match layout.site(part).map(|it| (it.view.is_some(), it.address)) {
            Some((true, _)) if !questions.iter().any(Question::is_nested) => {
                own.push((part, questions, Admission::default()));
            }
            Some((true, _))
                if !has_page && let Some(admission) = Admission::at_once(link, &questions) =>
            {
                has_page = true;
                own.push((part, questions, admission));
            }
            Some((true, _)) => {
                let own = answer_off_thread(link.clone(), Arc::clone(layout), part, questions);
                work.push(own.map(move |it| Ok((vec![(part, it?)], 0))).boxed());
            }
            Some((false, Some(address))) => {
                let node = by_node.entry(address.node).or_insert((address, Vec::new()));
                node.1.push((part, questions));
            }
            _ => {}
        }
    }
    let is_remote = !by_node.is_empty();
    work.extend(by_node.into_values().map(|it| send(link, layout, it)));
    let settled = own.iter().filter(|it| asks_unsettled(&it.1));
    let (settled, shared) = (Vec::from_iter(settled.map(|it| it.0)), Arc::clone(layout));
    let needs_task = !work.is_empty() || !settled.is_empty();
    let elsewhere = |link: Link| async move {
        let unsettled = Box::pin(find_unsettled(&link, &shared, &settled));
        try_join(try_join_all(work), unsettled.map(Ok)).await
    };
    let elsewhere = needs_task.then(|| link.start(elsewhere)).transpose()?;
    let own = own.into_iter().map(|(part, questions, admission)| {
        let given = answer_all(link, (layout, part), &questions, &admission);
        Ok((part, given.map_err(|it| link.fail(it))?))
    });
    let outcome = own.collect::<Result<Answers>>().and_then(|own| {
        Ok((
            own,
            elsewhere
                .map(|wait| wait())
                .transpose()?
                .unwrap_or_default(),
        ))
    });
    // A node that runs out of time says no more than that it has not answered.
    let (mut own, (mut answered, unsettled)) =
        outcome.or_else(|error| link.check_interrupt().and(Err(error)))?;
    add_unsettled(&mut own, unsettled);
    answered.push((own, 0));
    let (mut total, mut nested) = (traffic.get(), 0);
    for (parts, bytes) in answered {
        total.bytes += bytes as u64;
        for (part, given) in parts {
            for answer in &given {
                if let Answer::Page(page) = answer {
                    (nested, total.bytes) = (page.rounds.max(nested), total.bytes + page.bytes);
                }
            }
            if let Some(own) = answers.get_mut(part).filter(|it| it.len() == given.len()) {
                *own = given;
            }
        }
    }
    total.rounds += u64::from(is_remote) + nested;
    traffic.set(total);
    Ok(answers)
}

/// For a task. `None` if the part's node does not answer.
pub async fn ask_one(
    link: &Link,
    layout: &Layout,
    (part, question): (usize, Question),
) -> Option<Answer> {
    let asked = (layout.site(part)?.address?, vec![(part, vec![question])]);
    send(link, layout, asked).await.ok()?.0.pop()?.1.pop()
}

/// A message or an answer that is too large counts as declined.
fn send(
    link: &Link,
    layout: &Layout,
    (to, asked): (Address, Vec<(usize, Vec<Question>)>),
) -> BoxFuture<'static, Result<Answered, Failure>> {
    let mut questions = asked.iter().flat_map(|it| &it.1);
    let tells_all =
        questions.any(Question::is_nested) && (layout.sites.iter()).all(|it| it.address.is_some());
    let sites =
        (layout.sites.iter()).filter(|site| tells_all || asked.iter().any(|it| it.0 == site.part));
    let layout = layout.with_sites(sites.cloned().collect());
    let head = [&[KIND], VERSION.as_bytes()].concat();
    let (task, link) = (
        postcard::serialize_with_flavor(
            &Message {
                tenant: link.call.tenant,
                layout,
                asked,
            },
            head,
        ),
        link.clone(),
    );
    Box::pin(async move {
        let Some(task) = task
            .ok()
            .filter(|it| it.len() <= NODE_BYTES_MAX + NODE_BYTES_MAX / 2)
        else {
            return Ok(Answered::default());
        };
        let sent = task.len();
        let reply = link
            .call
            .services
            .send_task(to, task.into(), link.deadline())
            .await?;
        Ok((
            postcard::from_bytes(&reply).unwrap_or_default(),
            sent + reply.len(),
        ))
    })
}

pub async fn serve(room: QueryRoom, task: Bytes, deadline: Deadline) -> Result<Bytes, Refusal> {
    let message = task.strip_prefix(VERSION.as_bytes());
    let Some(Message {
        tenant,
        mut layout,
        asked,
    }) = message.and_then(|it| postcard::from_bytes(it).ok())
    else {
        return Ok(Bytes::new());
    };
    for site in &mut layout.sites {
        if let Some(address) = site
            .address
            .filter(|it| it.node == room.base.router().local())
        {
            site.view = Some(room.kept_view(address)?);
        }
    }
    // The node of the statement has checked its caller.
    let nobody = Principal::of(&tonic::Request::new(()));
    let owner = (&nobody, Owner::Remote(tenant));
    let (link, _cancel) = Link::new(&room, ("", &Freshness::Stale), owner, deadline);
    room.base.note_tenant(tenant);
    let layout = Arc::new(layout);
    let settled = asked.iter().filter(|it| asks_unsettled(&it.1));
    let settled = Vec::from_iter(settled.map(|it| it.0));
    let answers = asked.into_iter().map(|(part, questions)| {
        answer_off_thread(link.clone(), Arc::clone(&layout), part, questions)
            .map(move |it| it.map(|it| (part, it)))
    });
    let unsettled = Box::pin(find_unsettled(&link, &layout, &settled));
    let (unsettled, answers) = join(unsettled, try_join_all(answers)).await;
    let mut answers = answers.map_err(|it| Refusal::Stopped(it.to_string()))?;
    add_unsettled(&mut answers, unsettled);
    let reply = postcard::to_vec(&answers).ok();
    Ok(reply
        .filter(|it| it.len() < MESSAGE_BYTES_MAX - (1 << 10))
        .unwrap_or_default()
        .into())
}

fn asks_unsettled(questions: &[Question]) -> bool {
    matches!(questions.last(), Some(Question::Unsettled))
}

/// The unsettled keys of these parts of this node, which share one barrier.
async fn find_unsettled(link: &Link, layout: &Layout, parts: &[usize]) -> Vec<(usize, WriteKeys)> {
    let sites = parts.iter().filter_map(|it| layout.site(*it));
    let pins = sites.filter_map(|it| Some((it.part, Pin::of_kept(it.place, it.view.as_ref()?))));
    let (parts, pins): (Vec<_>, Vec<_>) = pins.unzip();
    if pins.is_empty() {
        return Vec::new();
    }
    let keys = link.base().unsettled(pins, link.deadline()).await;
    parts.into_iter().zip(keys).collect()
}

fn add_unsettled(answers: &mut Answers, unsettled: Vec<(usize, WriteKeys)>) {
    for (part, keys) in unsettled {
        let own = answers.iter_mut().find(|it| it.0 == part);
        if let Some(last) = own.and_then(|it| it.1.last_mut()) {
            *last = Answer::Unsettled(keys);
        }
    }
}

async fn answer_off_thread(
    link: Link,
    layout: Arc<Layout>,
    part: usize,
    questions: Vec<Question>,
) -> Result<Vec<Answer>, Failure> {
    if let [Question::Unsettled] = questions[..] {
        return answer_all(&link, (&layout, part), &questions, &Admission::default());
    }
    let (admission, seams) = (
        Admission::wait(&link, &questions).await,
        link.seams().clone(),
    );
    let answers =
        seams.blocking(move || answer_all(&Shift(link).0, (&layout, part), &questions, &admission));
    answers.await
}

/// Blocks. Fails only if a part cannot be reached. Any other error is for the statement's own executor to find.
fn answer_all(
    link: &Link,
    (layout, part): (&Arc<Layout>, usize),
    questions: &[Question],
    admission: &Admission,
) -> Result<Vec<Answer>, Failure> {
    // That answer is added later, and needs neither a store nor a thread.
    if let [Question::Unsettled] = questions {
        return Ok(vec![Answer::Declined]);
    }
    let statement = admission.statement.as_deref();
    let answer = || -> Result<Option<Vec<Answer>>> {
        let Some(own) = own_store(link, layout, part)? else {
            return Ok(None);
        };
        let answers = questions
            .iter()
            .map(|question| match (question, statement) {
                (Question::Outline, _) => own.outline().map(Answer::Outline),
                _ if own.direct.is_none() => Ok(Answer::Declined),
                (Question::Page(request), Some(statement)) => {
                    pages::fill((&own, layout, part), statement, request)
                        .map(|it| Answer::Page(Box::new(it)))
                }
                (Question::Copy(question), _) => own.answer_copy(question, layout.parts_per_node()),
                (Question::CountTypes(nodes, heading), _) => {
                    survey::count_types((&own, layout, part), nodes, *heading)
                }
                _ => own.answer_part(question, layout.parts),
            });
        let answers = answers.collect::<Result<_>>()?;
        own.snapshot().check().map_err(|it| link.fail(it))?;
        Ok(Some(answers))
    };
    let running = metrics::gauge!("engram_query_fragments_running");
    running.increment(1);
    let answers = answer();
    running.decrement(1);
    match answers.map_err(|it| link.cause_of(it)) {
        Ok(Some(answers)) => Ok(answers),
        Err(failure @ Failure::Read(ReadError::Unavailable { .. })) => Err(failure),
        _ => Ok(questions.iter().map(|_| Answer::Declined).collect()),
    }
}

/// A store that shows one part of this node as if it were the whole graph.
fn own_store(link: &Link, layout: &Layout, part: usize) -> Result<Option<EngineStore>> {
    let Some((site, Some(view))) = layout.site(part).map(|it| (it, it.view.clone())) else {
        return Ok(None);
    };
    let Some(space) = layout.space.with_only(site.place) else {
        return Ok(None);
    };
    let snapshot = Snapshot::of_view(space, view);
    let mut store = EngineStore::new(link.clone(), snapshot, false);
    store.begin_statement(false, false).map(|()| Some(store))
}
