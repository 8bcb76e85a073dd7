//! A participant of either mode, as one thing to drive: words in, words and reports out.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use engram_cluster::routing::Here;
use engram_core::filter::Filter;
use engram_core::partition::{EdgeAges, PartitionAdjacency, ReadError};
use engram_core::spread::{
    Control, Crew, HopStats, Pace, PackedFrame, Participant, ParticipantError, PlanError, Push,
    PushReport, PushStep, Pusher, PusherError, QueryId, Report, SpreadMode, SpreadParameters,
    SpreadStart,
};
use engram_core::types::{EdgeContext, NodeId, PartitionId};
use engram_proto::peer::spread_frame_message::Content as WordContent;
use engram_proto::peer::spread_report_message::Content;
use engram_proto::peer::{SpreadFault, SpreadFrameMessage};

/// Residuals that one step of an `async` participant pushes: enough that its messages are worth
/// sending, few enough that what arrives meanwhile is soon taken into account.
const PUSHES_PER_STEP: usize = 2_048;

/// What a participant can be told.
#[derive(Clone)]
pub enum Word {
    Frame(PackedFrame),
    Push(Push),
    Control(Control),
}

impl Word {
    pub fn query(&self) -> QueryId {
        match self {
            Self::Frame(frame) => frame.query,
            Self::Push(push) => push.query,
            Self::Control(control) => control.query,
        }
    }

    pub fn attempt(&self) -> u32 {
        match self {
            Self::Frame(frame) => frame.attempt,
            Self::Push(push) => push.attempt,
            Self::Control(control) => control.attempt,
        }
    }

    /// How many amounts it carries.
    pub fn amounts(&self) -> usize {
        match self {
            Self::Frame(frame) => frame.arrivals() as usize,
            Self::Push(push) => push.sections.iter().map(|it| it.arrivals.len()).sum(),
            Self::Control(_) => 0,
        }
    }

    pub fn message(&self) -> SpreadFrameMessage {
        let content = match self {
            Self::Frame(frame) => WordContent::Frame(frame.encode().into()),
            Self::Push(push) => WordContent::Push(push.encode().into()),
            Self::Control(control) => WordContent::Control(control.encode().into()),
        };
        SpreadFrameMessage {
            query: self.query().0.to_vec().into(),
            content: Some(content),
        }
    }

    /// # Errors
    /// Why the message is no word.
    pub fn decode(message: &SpreadFrameMessage) -> Result<Self, String> {
        let word = match &message.content {
            Some(WordContent::Frame(bytes)) => PackedFrame::decode(bytes).map(Self::Frame),
            Some(WordContent::Push(bytes)) => Push::decode(bytes).map(Self::Push),
            Some(WordContent::Control(bytes)) => Control::decode(bytes).map(Self::Control),
            None => return Err("the message has an unknown type".into()),
        };
        word.map_err(|error| error.to_string())
    }
}

/// What a participant tells its coordinator.
pub enum Told {
    Report(Box<Report>),
    Step(Box<PushReport>),
    Fault(SpreadFault),
    /// It makes no sense, for this reason.
    Nonsense(String),
}

impl Told {
    /// As it travels; the last kind does not.
    pub fn content(&self) -> Option<Content> {
        match self {
            Self::Report(report) => Some(Content::Report(report.encode().into())),
            Self::Step(report) => Some(Content::Step(report.encode().into())),
            Self::Fault(fault) => Some(Content::Fault(fault.clone())),
            Self::Nonsense(_) => None,
        }
    }
}

impl From<Option<Content>> for Told {
    fn from(content: Option<Content>) -> Self {
        let told = match content {
            Some(Content::Report(bytes)) => {
                Report::decode(&bytes).map(|report| Self::Report(Box::new(report)))
            }
            Some(Content::Step(bytes)) => {
                PushReport::decode(&bytes).map(|report| Self::Step(Box::new(report)))
            }
            Some(Content::Fault(fault)) => Ok(Self::Fault(fault)),
            None => return Self::Nonsense("the message has an unknown type".into()),
        };
        told.unwrap_or_else(|error| Self::Nonsense(error.to_string()))
    }
}

/// What to do after a step.
#[derive(Default)]
pub struct Doing {
    pub words: Vec<(NodeId, Word)>,
    pub report: Option<Told>,
    /// Hops that are complete everywhere.
    pub hops: Vec<HopStats>,
}

/// Why a step failed.
pub enum Trouble {
    /// Nothing was changed.
    BadWord { source: NodeId, reason: String },
    /// The participant is lost.
    Lost { reason: String, exhausted: bool },
}

/// The states of a node's partitions that a spread reads.
#[derive(Clone, Debug, Default)]
pub struct Views {
    /// Nothing older is read.
    pub positions: HashMap<PartitionId, EdgeContext>,
    /// If set, the past states at exactly these positions are read, as of this time.
    pub as_of_millis: Option<u64>,
}

impl Views {
    /// These partitions as a query with these parameters, filter and time reads them, until it is `called_off`.
    ///
    /// # Errors
    /// Why one cannot be read here.
    pub fn pin(
        &self,
        here: &Here,
        ids: impl Iterator<Item = PartitionId>,
        (parameters, filter, now_millis): (&SpreadParameters, &str, u64),
        called_off: &Arc<AtomicBool>,
    ) -> Result<Vec<(PartitionId, PartitionAdjacency)>, String> {
        let filter = (!filter.is_empty()).then(|| Filter::parse(filter));
        let filter = filter.transpose().map_err(|error| error.to_string())?;
        let mut partitions = Vec::new();
        for id in ids {
            let (replica, position) = (here.partition(id), self.positions.get(&id));
            let replica = replica.ok_or_else(|| format!("no replica of partition {id}"))?;
            if position.is_some_and(|position| !here.covers(&replica, position)) {
                return Err(format!(
                    "the replica of partition {id} fell back behind the requested position"
                ));
            }
            let replica = match self.as_of_millis.zip(position) {
                // Finding the replica has derived the state.
                Some((millis, at)) => (replica.kept_as_of(at.sequence, millis))
                    .ok_or_else(|| format!("the past state of partition {id} was evicted"))?,
                None => replica,
            };
            let ages = EdgeAges {
                now_millis,
                decay: parameters.edge_decay,
            };
            here.hide_expired(&replica);
            let adjacency = replica.adjacency(filter.clone(), parameters.relations.clone(), ages);
            here.want_arrays(&replica);
            partitions.push((id, adjacency.until(Arc::clone(called_off))));
            if replica.is_retired() {
                // Its records may have been replaced before they were pinned.
                return Err(format!("the replica of partition {id} was removed"));
            }
        }
        Ok(partitions)
    }
}

/// This node's part in one attempt of one query.
pub enum Part {
    Exact(Box<Participant<PartitionAdjacency>>),
    Async(Box<Pusher<PartitionAdjacency>>),
}

impl Part {
    /// It reads no more records from when it is `called_off`.
    ///
    /// # Errors
    /// Why this node cannot take part.
    pub fn new(
        here: &Here,
        start: SpreadStart,
        views: &Views,
        crew: Arc<dyn Crew + Send>,
        called_off: &Arc<AtomicBool>,
    ) -> Result<Self, String> {
        let node = here.node();
        let rules = (&start.parameters, start.filter.as_str(), start.now_millis);
        let own = start
            .participants
            .iter()
            .find(|participant| participant.node == node);
        let own = own.ok_or_else(|| format!("node {node} is not among the participants"))?;
        let ids = own.partitions.iter().map(|plan| plan.partition);
        let partitions = views.pin(here, ids, rules, called_off)?;
        let unfit = |error: PlanError| error.to_string();
        Ok(match start.mode {
            SpreadMode::Exact => {
                let mut part = Participant::new(start, node, partitions).map_err(unfit)?;
                part.set_crew(crew);
                part.use_dictionaries();
                part.set_pace(Pace::Quick);
                Self::Exact(Box::new(part))
            }
            SpreadMode::Async { .. } => {
                let mut part = Pusher::new(start, node, partitions).map_err(unfit)?;
                part.begin();
                Self::Async(Box::new(part))
            }
        })
    }

    /// How many words a step takes in at most. What is pushed on together is sent together, so that
    /// messages do not multiply from wave to wave.
    pub fn words_per_step(&self) -> usize {
        match self {
            Self::Exact(_) => 1,
            Self::Async(_) => usize::MAX,
        }
    }

    /// Takes in words, or begins, or goes on, as far as it can at once. Reads the store and takes
    /// its time unless [`Self::is_quick`].
    ///
    /// # Errors
    /// See [`Trouble`].
    pub fn step(&mut self, words: Vec<Word>) -> Result<Doing, Trouble> {
        match self {
            Self::Exact(part) => {
                assert!(words.len() <= 1, "a step of the exact mode takes one word");
                let step = match words.into_iter().next() {
                    None if part.is_held() => part.go_on(),
                    None => part.begin(),
                    Some(Word::Frame(frame)) => part.on_packed_frame(frame),
                    Some(Word::Control(control)) => part.on_control(&control),
                    Some(Word::Push(push)) => return Err(other_mode(push.source)),
                }?;
                let frames = part.take_packed_frames().into_iter();
                Ok(Doing {
                    words: Vec::from_iter(frames.map(|(node, it)| (node, Word::Frame(it)))),
                    report: step.report.map(|report| Told::Report(Box::new(report))),
                    hops: step.hops,
                })
            }
            Self::Async(part) => {
                let mut bad = None;
                for word in words {
                    if let Err(trouble) = take_in(part, word) {
                        bad = Some(trouble);
                    }
                }
                if let Some(trouble) = bad {
                    // The next step works with what the others have brought.
                    return Err(trouble);
                }
                let step = part.work(PUSHES_PER_STEP);
                step.map(Doing::from).map_err(Trouble::from)
            }
        }
    }

    /// Whether the next step takes a moment only.
    pub fn is_quick(&self) -> bool {
        match self {
            Self::Exact(part) => !part.is_held(),
            Self::Async(_) => false,
        }
    }

    /// Whether it goes on without being told anything.
    pub fn has_work(&self) -> bool {
        match self {
            Self::Exact(part) => part.is_held(),
            Self::Async(part) => part.has_work(),
        }
    }

    /// Nothing can be wanted of it any more.
    pub fn is_forgotten(&self) -> bool {
        match self {
            Self::Exact(part) => part.is_forgotten(),
            Self::Async(part) => part.is_over(),
        }
    }
}

fn take_in(part: &mut Pusher<PartitionAdjacency>, word: Word) -> Result<(), Trouble> {
    match word {
        Word::Push(push) => part.on_push(&push).map(drop).map_err(Trouble::from),
        Word::Control(control) => {
            part.on_control(&control);
            Ok(())
        }
        Word::Frame(frame) => Err(other_mode(frame.source)),
    }
}

fn other_mode(source: NodeId) -> Trouble {
    Trouble::BadWord {
        source,
        reason: "the message is for a different spread mode".into(),
    }
}

impl From<PushStep> for Doing {
    fn from(step: PushStep) -> Self {
        let pushes = step.pushes.into_iter();
        Self {
            words: pushes
                .map(|(node, push)| (node, Word::Push(push)))
                .collect(),
            report: step.report.map(|report| Told::Step(Box::new(report))),
            hops: Vec::new(),
        }
    }
}

impl From<ParticipantError<ReadError>> for Trouble {
    fn from(error: ParticipantError<ReadError>) -> Self {
        match error {
            ParticipantError::BadFrame {
                source_node,
                reason,
            } => Self::BadWord {
                source: source_node,
                reason: reason.to_owned(),
            },
            error @ (ParticipantError::TooManyTargets | ParticipantError::Adjacency(_)) => {
                Self::Lost {
                    exhausted: matches!(error, ParticipantError::TooManyTargets),
                    reason: error.to_string(),
                }
            }
        }
    }
}

impl From<PusherError<ReadError>> for Trouble {
    fn from(error: PusherError<ReadError>) -> Self {
        match error {
            PusherError::BadPush {
                source_node,
                reason,
            } => Self::BadWord {
                source: source_node,
                reason: reason.to_owned(),
            },
            error @ (PusherError::TooManyTargets | PusherError::Adjacency(_)) => Self::Lost {
                exhausted: matches!(error, PusherError::TooManyTargets),
                reason: error.to_string(),
            },
        }
    }
}
