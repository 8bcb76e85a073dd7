//! One sequence: carries out each step on the nodes and in the model, and compares the two.

use std::collections::{BTreeMap, BTreeSet};

use engram_client::types::{self as v1, MergeChoice};
use engram_client::{Error, Query, Registration, SpaceClient};
use engram_core::transaction::SCHEMA_LABEL;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::Checked;
use super::nodes::Nodes;
use super::oracle::{Change, HubCopy, Oracle, Place};
use super::state::{Edge, Markers, RELATION, State, draw_marker, markers_in, word};
use super::statements;
use super::steps::{Drawing, Step};
use crate::rig::LIMIT;

const MESSAGES: [&str; 2] = ["n2", "n3"];
const STEPS_PER_PHASE: usize = 9;
const CYPHER_SEED_MIN: u64 = 1_600;
/// Syncs after which a device must have nothing left to push. A pulled purge gives it changes of its own.
const SYNCS_MAX: usize = 3;
/// Makes a section longer than half a chunk, so that each is a chunk of its own.
const FILLER_WORDS: usize = 150;

/// What a phase asks of each sequence.
#[derive(Clone, Copy, Debug)]
pub enum Task {
    Begin,
    Steps,
    /// Waits for splits and purges, and checks every read.
    Rest,
    /// The hub's directory is about to be copied, or to be replaced by the copy.
    BeforeCopy,
    BeforeRollback,
    AfterRollback,
    /// Syncs until all sides agree.
    Converge,
}

pub struct Sequence {
    pub seed: u64,
    log: Vec<String>,
    /// What reads have shown as changed, each with the length of the log by then.
    changes: Vec<(usize, String)>,
    pub failure: Option<String>,
    random: StdRng,
    oracle: Oracle,
    /// What each place showed last.
    states: BTreeMap<Place, State>,
    /// Episodes that were dissociated from a semantic memory.
    dissociated: BTreeSet<String>,
    splitting: BTreeSet<Place>,
    backup: Option<HubCopy>,
    /// What the copy of the hub's directory holds, and a cursor of that state.
    copy: (HubCopy, String),
    /// Cursors of histories that the hub has lost.
    foreign_cursors: Vec<String>,
    /// Markers that the hub may have had in a space that was dropped, which no purge of another space has to erase.
    dropped: Markers,
    written: Markers,
}

fn prefer(choice: MergeChoice) -> Vec<v1::MergeRule> {
    let (field, choice) = ("*".into(), choice.into());
    vec![v1::MergeRule { field, choice }]
}

fn reference(edge: &Edge) -> Option<v1::EdgeRef> {
    let Edge { from, to, relation } = edge.clone();
    Some(v1::EdgeRef { from, to, relation })
}

/// Notes have one of two topics, and those of one topic are similar enough to be consolidated.
fn embedding(id: &str) -> Vec<f32> {
    let number: u8 = id[1..].parse().expect("a note");
    let mut embedding = vec![0.0, 0.0, f32::from(number) / 20.0];
    embedding[usize::from(number >= 5)] = 1.0;
    embedding
}

impl Sequence {
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            log: Vec::new(),
            changes: Vec::new(),
            failure: None,
            random: StdRng::seed_from_u64(seed),
            oracle: Oracle::new(),
            states: Place::ROOTS.map(|it| (it, State::default())).into(),
            dissociated: BTreeSet::new(),
            splitting: BTreeSet::new(),
            backup: None,
            copy: Default::default(),
            foreign_cursors: Vec::new(),
            dropped: Markers::new(),
            written: Markers::new(),
        }
    }

    /// The steps so far, each followed by what it has changed.
    pub fn report(&self) -> String {
        let steps = self.log.iter().enumerate().map(|(at, it)| (at + 1, it));
        let mut lines = Vec::from_iter(steps.chain(self.changes.iter().map(|(at, it)| (*at, it))));
        lines.sort_by_key(|(at, _)| *at);
        Vec::from_iter(lines.iter().map(|(_, it)| it.as_str())).join("\n  ")
    }

    /// The markers that no file of the node may hold after a [`Task::Rest`].
    pub fn erased(&self, root: Place) -> Markers {
        match root {
            Place::Hub => &self.oracle.erased(root) - &self.dropped,
            _ => self.oracle.erased(root),
        }
    }

    /// The markers that its files must hold.
    pub fn kept(&self, root: Place) -> &Markers {
        &self.states[&root].mentioned
    }

    /// Does nothing after a failure.
    pub async fn perform(&mut self, nodes: &Nodes, task: Task) {
        if self.failure.is_none() {
            self.log.push(format!("-- {task:?}"));
            let outcome = Box::pin(self.try_perform(nodes, task)).await;
            self.failure = outcome.err().map(|it| it.to_string());
        }
    }

    async fn try_perform(&mut self, nodes: &Nodes, task: Task) -> Checked {
        let hub = self.space(nodes, Place::Hub);
        match task {
            Task::Begin => Box::pin(self.begin(nodes)).await?,
            Task::Steps => {
                Box::pin(self.switch_codes(nodes)).await?;
                Box::pin(self.change_schemas(nodes)).await?;
                for _ in 0..STEPS_PER_PHASE {
                    let mut drawing = Drawing {
                        random: &mut self.random,
                        oracle: &self.oracle,
                        states: &self.states,
                        has_backup: self.backup.is_some(),
                    };
                    let step = drawing.step();
                    self.step(nodes, step).await?;
                }
            }
            Task::Rest => Box::pin(self.rest(nodes)).await?,
            Task::BeforeCopy => self.copy = (self.oracle.copy_hub(), hub.cursor().await?),
            Task::BeforeRollback => Box::pin(self.lose_a_cursor(nodes)).await?,
            Task::AfterRollback => {
                self.oracle.put_back(&self.copy.0);
                Box::pin(self.observe_hub(nodes)).await?;
                // The history up to the copy is still the hub's own.
                let past = State::read(&hub.as_of(&self.copy.1)).await?;
                self.oracle.check(Place::Hub, &past)?;
            }
            Task::Converge => {
                for device in [Place::Laptop, Place::Phone, Place::Laptop] {
                    self.step(nodes, Step::Sync(device)).await?;
                }
                Box::pin(self.pack(nodes)).await?;
                Box::pin(super::past::check(nodes, self.seed)).await?;
                Box::pin(super::relationships::check(nodes, self.seed, &mut self.log)).await?;
                Box::pin(super::constraints::play(nodes, self.seed, &mut self.log)).await?;
                Box::pin(super::consolidation::play(nodes, self.seed, &mut self.log)).await?;
            }
        }
        Ok(())
    }

    /// The pack of one of the places shows what the place does. It draws no random number, so seeds keep their sequences.
    async fn pack(&mut self, nodes: &Nodes) -> Checked {
        let places = self.oracle.places();
        let place = places[self.seed as usize % places.len()];
        self.log.push(format!("Pack({place:?})"));
        let pack = nodes.pack(&self.space(nodes, place), self.seed).await?;
        let state = State::read(&pack.space(self.name(Place::Hub))).await;
        pack.close().await;
        self.oracle.check(place, &state?)
    }

    fn name(&self, place: Place) -> String {
        let suffix = match place {
            Place::Branch => "@idea",
            Place::Tag => ":v1",
            Place::Hub | Place::Laptop | Place::Phone => "",
        };
        format!("s{}{suffix}", self.seed)
    }

    fn whole(&self, nodes: &Nodes, place: Place) -> SpaceClient {
        nodes.client(place).space(self.name(place))
    }

    /// One sequence in eight keeps its memories in a scope.
    fn space(&self, nodes: &Nodes, place: Place) -> SpaceClient {
        match self.is_scoped() {
            true => self.whole(nodes, place).scope("ann"),
            false => self.whole(nodes, place),
        }
    }

    fn is_scoped(&self) -> bool {
        self.seed % 8 == 3
    }

    /// Below the first seed for Cypher only one in four, so that the seeds of past failures keep their steps.
    fn speaks_cypher(&self) -> bool {
        self.seed >= CYPHER_SEED_MIN || matches!(self.seed % 8, 2 | 3)
    }

    /// The notes that its statements write have a unique key, and its hub begins with a directory of them.
    fn is_keyed(&self) -> bool {
        self.speaks_cypher() && !self.is_scoped()
    }

    /// Not drawn, so that seeds keep their steps.
    async fn fill_directory(&mut self, nodes: &Nodes) -> Checked {
        self.log.push("FillDirectory".into());
        let hub = self.space(nodes, Place::Hub);
        Box::pin(hub.query(statements::declare_key())).await?;
        let is_used = async || statements::uses_directory(&hub).await.then_some(());
        (nodes.wait("keys: lookups ask every partition", is_used)).await
    }

    /// Carries out most steps of such a sequence by a statement. Says whether it did.
    async fn by_cypher(&mut self, nodes: &Nodes, at: Place, query: Query) -> Result<bool, Error> {
        if !self.speaks_cypher() || self.random.random_ratio(1, 4) {
            return Ok(false);
        }
        Box::pin(self.space(nodes, at).query(query)).await?;
        self.log.push("  by Cypher".into());
        Ok(true)
    }

    /// Gives the hub and both devices the same notes, document and association.
    async fn begin(&mut self, nodes: &Nodes) -> Checked {
        let hub = nodes.client(Place::Hub);
        let request = v1::CreateSpaceRequest {
            name: self.name(Place::Hub),
            dimension: 3,
            keywords: true,
            partitions: (self.random.random_range(1..=2)).max(1 + u32::from(self.is_keyed())),
            ..Default::default()
        };
        hub.create_space(request).await?;
        if self.is_keyed() {
            Box::pin(self.fill_directory(nodes)).await?;
        }
        let mut steps = Vec::from_iter((0..4).map(|number| {
            let marker = draw_marker(&mut self.random);
            Step::Write(Place::Hub, format!("n{number}"), marker)
        }));
        let (from, to, relation) = ("n0".into(), "n1".into(), RELATION.into());
        steps.push(Step::Associate(Place::Hub, Edge { from, to, relation }));
        let marker = draw_marker(&mut self.random);
        steps.push(Step::AddSection(Place::Hub, "doc0".into(), marker));
        // Some of the records are older than the first device.
        let older = self.random.random_range(0..=steps.len());
        for step in steps.drain(..older) {
            self.step(nodes, step).await?;
        }
        for device in [Place::Laptop, Place::Phone] {
            let choices = [MergeChoice::Ours, MergeChoice::Theirs, MergeChoice::Newer];
            let choice = *choices.choose(&mut self.random).expect("a choice");
            self.log.push(format!("Register({device:?}, {choice:?})"));
            let mut registration = Registration::new(format!("{device:?}"));
            registration.rules = prefer(choice);
            let sync = self.whole(nodes, device).sync();
            Box::pin(sync.register(hub, registration)).await?;
            steps.push(Step::Sync(device));
        }
        for step in steps {
            self.step(nodes, step).await?;
        }
        Ok(())
    }

    /// Not drawn, so that the seeds of past failures keep their steps. The switches go on during the next steps.
    async fn switch_codes(&mut self, nodes: &Nodes) -> Checked {
        use v1::Codes::{F32, Int4, Int8, Int8OnDisk};
        for place in Place::ROOTS {
            let codes =
                [Int4, F32, Int4, Int8, Int8OnDisk][(self.seed as usize + self.log.len()) % 5];
            self.log.push(format!("SetCodes({place:?}, {codes:?})"));
            self.whole(nodes, place).set_codes(codes).await?;
        }
        Ok(())
    }

    /// Not drawn either. Each place drops a definition and declares another, and then tries to forget its schema.
    async fn change_schemas(&mut self, nodes: &Nodes) -> Checked {
        let requirement = statements::requirement(self.seed);
        let places = self.oracle.places().into_iter();
        for place in places.filter(|it| *it != Place::Tag) {
            let space = self.space(nodes, place);
            let mut names = self.states[&place].definitions.iter();
            if let Some(name) = names.find(|it| *it != statements::KEY).cloned() {
                Box::pin(space.query(statements::retract(&name, requirement.is_some()))).await?;
                self.oracle.record(place, &name, Change::Drop);
            }
            let name = format!("d{}{place:?}", self.log.len());
            Box::pin(space.query(statements::declare(&name, requirement))).await?;
            self.oracle.record(place, &name, Change::Declare);
            let request = v1::ForgetWhereRequest {
                filter: format!("label = '{SCHEMA_LABEL}'"),
                ..Default::default()
            };
            space.forget_where(request).await?;
            self.observe(nodes, place).await?;
        }
        Ok(())
    }

    /// The vector index has the notes that the records have.
    async fn check_recall(&self, nodes: &Nodes, place: Place) -> Checked {
        let components = embedding("n0");
        let request = v1::RecallRequest {
            query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
            limit: 100,
            ..Default::default()
        };
        let hits = self.space(nodes, place).recall(request).await?.hits;
        for id in (0..10).map(|number| format!("n{number}")) {
            if hits.iter().any(|it| it.id == id) != self.states[&place].has(&id) {
                fail!("recall: {place:?} disagrees with its records about {id}: {hits:?}");
            }
        }
        Ok(())
    }

    async fn step(&mut self, nodes: &Nodes, step: Step) -> Checked {
        let (Step::Forget(_, id) | Step::Expire(_, id) | Step::Purge(_, id)) = &step else {
            return Box::pin(self.take(nodes, step)).await;
        };
        let [old, new] = MESSAGES;
        if id != new || !self.is_message(id) {
            return Box::pin(self.take(nodes, step)).await;
        }
        // The removal of a later version changes the one that it has superseded.
        let before = self.ended_at(nodes, old).await?;
        let expires_at = if let Step::Expire(at, _) = step {
            Some(at)
        } else {
            None
        };
        Box::pin(self.take(nodes, step)).await?;
        let mut after = self.ended_at(nodes, old).await?;
        // An expired version is removed by the next sweep, which may come after this step.
        after.retain(|it| Some(*it) != expires_at);
        for place in before.into_iter().filter(|it| !after.contains(it)) {
            let markers = self.states[&place].markers_of(old);
            self.oracle.record(place, old, Change::Version(markers));
        }
        Ok(())
    }

    /// The places at which the memory is superseded.
    async fn ended_at(&self, nodes: &Nodes, id: &str) -> Result<Vec<Place>, Error> {
        let mut places = Vec::new();
        for place in self.oracle.places() {
            let memory = self.space(nodes, place).get(id).await?;
            places.extend(
                memory
                    .filter(|it| it.validity().is_superseded)
                    .map(|_| place),
            );
        }
        Ok(places)
    }

    async fn take(&mut self, nodes: &Nodes, step: Step) -> Checked {
        self.log.push(format!("{step:?}"));
        match step {
            Step::Write(at, id, marker) => Box::pin(self.write(nodes, at, &id, marker)).await,
            Step::AddSection(at, id, marker) => Box::pin(self.add(nodes, at, &id, marker)).await,
            Step::Forget(at, id) => Box::pin(self.forget(nodes, at, &id)).await,
            Step::Expire(at, id) => Box::pin(self.expire(nodes, at, &id)).await,
            Step::Purge(at, id) => Box::pin(self.purge(nodes, at, &id)).await,
            Step::Associate(at, edge) => Box::pin(self.associate(nodes, at, edge)).await,
            Step::Dissociate(at, edge) => Box::pin(self.dissociate(nodes, at, edge)).await,
            Step::Consolidate(at) => Box::pin(self.consolidate(nodes, at)).await,
            Step::Sync(device) => Box::pin(self.sync(nodes, device)).await,
            Step::Fork(place) => Box::pin(self.fork(nodes, place)).await,
            Step::DropBranch => Box::pin(self.drop_branch(nodes)).await,
            Step::Merge(into, choice) => Box::pin(self.merge(nodes, into, choice)).await,
            Step::Split => Box::pin(self.split(nodes, Place::Hub)).await,
            Step::BackUp => Box::pin(self.back_up(nodes)).await,
            Step::Restore => Box::pin(self.restore(nodes)).await,
        }
    }

    async fn observe(&mut self, nodes: &Nodes, place: Place) -> Checked {
        let state = Box::pin(State::read(&self.space(nodes, place))).await?;
        let before = self.states.get(&place).cloned().unwrap_or_default();
        for (sign, records) in [('-', before.beyond(&state)), ('+', state.beyond(&before))] {
            let line = |it| format!("    {place:?} {sign} {it}");
            self.changes
                .extend(records.iter().map(|it| (self.log.len(), line(it))));
        }
        self.oracle.check(place, &state)?;
        if self.speaks_cypher() {
            Box::pin(statements::check(&self.space(nodes, place), &state)).await?;
        }
        if self.is_keyed() {
            Box::pin(statements::check_keys(&self.space(nodes, place))).await?;
        }
        self.states.insert(place, state);
        Ok(())
    }

    /// With its branch and its tag.
    async fn observe_hub(&mut self, nodes: &Nodes) -> Checked {
        for place in self.oracle.places() {
            if place.root() == Place::Hub {
                self.observe(nodes, place).await?;
            }
        }
        Ok(())
    }

    async fn acknowledged(&mut self, nodes: &Nodes, at: Place, id: &str, it: Change) -> Checked {
        if let Change::Version(markers) = &it {
            self.written.extend(markers.iter().cloned());
        }
        self.oracle.record(at, id, it);
        self.observe(nodes, at).await
    }

    /// In one sequence of four, two notes are turns of a conversation, and the second supersedes the first.
    fn is_message(&self, id: &str) -> bool {
        self.seed % 4 == 1 && MESSAGES.contains(&id)
    }

    async fn say(&mut self, nodes: &Nodes, at: Place, id: &str, marker: String) -> Checked {
        let space = self.space(nodes, at);
        let time = format!("202{}", &id[1..]);
        let message = serde_json::json!({"id": id, "time": time, "text": format!("a note on {}", word(&marker))});
        let request = v1::AddMessagesRequest {
            messages: vec![message.into()],
            ..Default::default()
        };
        space.add_messages(request).await?;
        let request = v1::UpdateRequest {
            id: id.into(),
            embedding: embedding(id),
            ..Default::default()
        };
        space.update(request).await?;
        self.acknowledged(nodes, at, id, Change::Version([marker].into()))
            .await?;
        let [old, new] = MESSAGES;
        if id == new && self.states[&at].has(old) && !self.oracle.is_retired(old) {
            let was_valid = space
                .get(old)
                .await?
                .is_some_and(|it| it.validity().to.is_none());
            let request = v1::SupersedeRequest {
                id: new.into(),
                supersedes: old.into(),
                ..Default::default()
            };
            space.supersede(request).await?;
            if was_valid {
                self.oracle
                    .record(at, old, Change::Version(self.states[&at].markers_of(old)));
            }
            self.observe(nodes, at).await?;
        }
        Ok(())
    }

    /// A session lists the messages that the records have, and a search finds those that are valid.
    async fn check_messages(&self, nodes: &Nodes, place: Place) -> Checked {
        let space = self.space(nodes, place);
        let listed = space.list_messages(Default::default()).await?.messages;
        let request = v1::SearchRequest {
            query: "a note".into(),
            limit: 100,
            ..Default::default()
        };
        let hits = space.search(request).await?.hits;
        for id in MESSAGES.into_iter().filter(|id| self.is_message(id)) {
            let message = listed.iter().find(|it| it.id == id);
            let is_valid =
                message.is_some_and(|it| !it.properties.contains_key(engram_core::time::VALID_TO));
            if message.is_some() != self.states[&place].has(id)
                || hits.iter().any(|it| it.id == id) != is_valid
            {
                fail!(
                    "messages: {place:?} disagrees with its records about {id}: {listed:?}, {hits:?}"
                );
            }
        }
        Ok(())
    }

    async fn write(&mut self, nodes: &Nodes, at: Place, id: &str, marker: String) -> Checked {
        if self.is_message(id) {
            return Box::pin(self.say(nodes, at, id, marker)).await;
        }
        let memory = v1::Memory {
            id: id.into(),
            content: format!("a note on {}", word(&marker)),
            embedding: embedding(id),
            ..Default::default()
        };
        let statement = statements::write(id, &memory.content, embedding(id), self.is_keyed());
        if !self.by_cypher(nodes, at, statement).await? {
            self.space(nodes, at).remember(memory).await?;
        }
        let version = Change::Version([marker].into());
        self.acknowledged(nodes, at, id, version).await
    }

    async fn add(&mut self, nodes: &Nodes, at: Place, id: &str, marker: String) -> Checked {
        let mut markers = Vec::from_iter(self.states[&at].markers_of(id));
        markers.push(marker);
        let filler = " then".repeat(FILLER_WORDS);
        let section =
            |marker: &String| format!("# part\n\nwe met {} there{filler}.\n\n", word(marker));
        let document = v1::Document {
            id: id.into(),
            text: markers.iter().map(section).collect(),
            format: v1::DocumentFormat::Markdown.into(),
            ..Default::default()
        };
        let request = v1::AddRequest {
            documents: vec![document],
            ..Default::default()
        };
        self.space(nodes, at).add(request).await?;
        let version = Change::Version(markers.into_iter().collect());
        self.acknowledged(nodes, at, id, version).await
    }

    async fn forget(&mut self, nodes: &Nodes, at: Place, id: &str) -> Checked {
        if !self.by_cypher(nodes, at, statements::delete(id)).await? {
            self.space(nodes, at).forget(id).await?;
        }
        let is_detached = |it: &&Edge| it.to == id && it.relation == RELATION;
        for edge in self.states[&at].edges.keys().filter(is_detached) {
            (self.oracle).record(at, &edge.from, Change::Detach(id.to_owned()));
        }
        let version = Change::Version(Markers::new());
        self.acknowledged(nodes, at, id, version).await
    }

    /// The time has passed, so reads hide the note at once. Its removal races with the next steps.
    async fn expire(&mut self, nodes: &Nodes, at: Place, id: &str) -> Checked {
        let request = v1::UpdateRequest {
            id: id.into(),
            expires_at_millis: Some(1),
            ..Default::default()
        };
        self.space(nodes, at).update(request).await?;
        self.oracle.record(at, id, Change::Expire);
        let version = Change::Version(Markers::new());
        self.acknowledged(nodes, at, id, version).await
    }

    async fn purge(&mut self, nodes: &Nodes, at: Place, id: &str) -> Checked {
        let mut apart = self.dissociated.clone();
        apart.retain(|it| !self.states[&at].has_semantic_memory(it));
        let request = v1::ForgetRequest {
            id: id.into(),
            purge: true,
            ..Default::default()
        };
        self.space(nodes, at).forget_with(request).await?;
        self.oracle.record(at, id, Change::Purge);
        match at {
            Place::Hub => self.observe_hub(nodes).await?,
            _ => self.observe(nodes, at).await?,
        }
        apart.retain(|it| self.states[&at].has_semantic_memory(it));
        if !apart.is_empty() {
            fail!("removal: {at:?} has associated {apart:?} with a semantic memory again");
        }
        Ok(())
    }

    async fn associate(&mut self, nodes: &Nodes, at: Place, edge: Edge) -> Checked {
        let request = v1::AssociateRequest {
            edge: reference(&edge),
            ..Default::default()
        };
        if !self.by_cypher(nodes, at, statements::relate(&edge)).await? {
            self.space(nodes, at).associate(request).await?;
        }
        let change = Change::Associate(edge.to);
        self.acknowledged(nodes, at, &edge.from, change).await
    }

    async fn dissociate(&mut self, nodes: &Nodes, at: Place, edge: Edge) -> Checked {
        let request = v1::DissociateRequest {
            edge: reference(&edge),
            ..Default::default()
        };
        let state = &self.states[&at];
        let is_matched = edge.relation == RELATION && state.has(&edge.from) && state.has(&edge.to);
        if !(is_matched
            && self
                .by_cypher(nodes, at, statements::unrelate(&edge))
                .await?)
        {
            self.space(nodes, at).dissociate(request).await?;
        }
        if edge.relation != RELATION {
            self.dissociated.insert(edge.from.clone());
        }
        let change = Change::Dissociate(edge.to);
        self.acknowledged(nodes, at, &edge.from, change).await
    }

    async fn consolidate(&mut self, nodes: &Nodes, at: Place) -> Checked {
        self.finish_split(nodes, at).await?;
        let request = v1::ConsolidateRequest::default();
        self.space(nodes, at).consolidate(request, drop).await?;
        self.observe(nodes, at).await
    }

    async fn sync(&mut self, nodes: &Nodes, device: Place) -> Checked {
        let sync = self.whole(nodes, device).sync();
        for left in (0..SYNCS_MAX).rev() {
            Box::pin(sync.all(nodes.client(Place::Hub))).await?;
            let status = sync.status().await?;
            match status.pending_memories + status.pending_edges + status.conflicts {
                0 => break,
                _ if left == 0 => fail!("sync: {device:?} does not come to rest: {status:?}"),
                _ => {}
            }
        }
        let purged = self.oracle.purged(Place::Hub);
        self.oracle.carry(device, Place::Hub);
        self.oracle.carry(Place::Hub, device);
        match self.oracle.purged(Place::Hub) == purged {
            true => self.observe(nodes, Place::Hub).await?,
            false => self.observe_hub(nodes).await?,
        }
        self.observe(nodes, device).await?;
        let (ours, theirs) = (&self.states[&device], &self.states[&Place::Hub]);
        let (only_ours, only_theirs) = (ours.beyond(theirs), theirs.beyond(ours));
        if !only_ours.is_empty() || !only_theirs.is_empty() {
            fail!("sync: only {device:?} has {only_ours:?}, and only the hub {only_theirs:?}");
        }
        self.oracle.decide(&[Place::Hub, device], theirs);
        Ok(())
    }

    async fn fork(&mut self, nodes: &Nodes, place: Place) -> Checked {
        self.finish_split(nodes, Place::Hub).await?;
        let hub = self.whole(nodes, Place::Hub);
        match place {
            Place::Tag => drop(hub.create_tag("v1").await?),
            _ => drop(hub.create_branch("idea").await?),
        }
        self.oracle.carry(Place::Hub, place);
        self.observe(nodes, place).await
    }

    async fn drop_branch(&mut self, nodes: &Nodes) -> Checked {
        self.finish_split(nodes, Place::Hub).await?;
        let name = self.name(Place::Branch);
        nodes.client(Place::Hub).drop_space(&name).await?;
        self.oracle.remove(Place::Branch);
        Ok(())
    }

    async fn merge(&mut self, nodes: &Nodes, into: Place, choice: MergeChoice) -> Checked {
        self.finish_split(nodes, Place::Hub).await?;
        let from = match into {
            Place::Hub => Place::Branch,
            _ => Place::Hub,
        };
        let request = v1::MergeRequest {
            source: self.name(from),
            target: self.name(into),
            rules: prefer(choice),
            ..Default::default()
        };
        let answer = nodes.client(Place::Hub).merge(request).await?;
        if answer.state() != v1::merge_response::State::Merged {
            fail!("merge: {answer:?}");
        }
        self.oracle.carry(from, into);
        self.observe(nodes, into).await?;
        self.oracle.decide(&[into], &self.states[&into]);
        Ok(())
    }

    async fn split(&mut self, nodes: &Nodes, at: Place) -> Checked {
        self.finish_split(nodes, at).await?;
        let (client, name) = (nodes.client(at), self.name(at));
        let request = v1::SplitSpaceRequest {
            partitions: client.split_progress(&name).await?.partitions + 1,
            name,
            dry_run: false,
        };
        client.split_space(request).await?;
        self.splitting.insert(at);
        Ok(())
    }

    /// Before the steps that a split may refuse.
    async fn finish_split(&mut self, nodes: &Nodes, at: Place) -> Checked {
        if !self.splitting.remove(&at.root()) {
            return Ok(());
        }
        let (client, name) = (nodes.client(at), self.name(at.root()));
        let ended = nodes.wait("split: it did not end", async || {
            let it = client.split_progress(&name).await.ok()?;
            (it.partitions == it.target_partitions && it.draining_nodes.is_empty()).then_some(())
        });
        ended.await
    }

    async fn back_up(&mut self, nodes: &Nodes) -> Checked {
        let name = self.name(Place::Hub);
        let place = nodes.scratch(&name).display().to_string();
        // The default id is the time in seconds, which two steps can share.
        let id = format!("step{:04}", self.log.len());
        let hub = nodes.client(Place::Hub).space(&name);
        hub.set_protected(true).await?;
        (nodes.command(&["backup", "create", &place, "--space", &name, "--id", &id])).await?;
        self.backup = Some(self.oracle.copy_hub());
        Ok(())
    }

    async fn restore(&mut self, nodes: &Nodes) -> Checked {
        self.finish_split(nodes, Place::Hub).await?;
        if self.oracle.has(Place::Branch) {
            self.drop_branch(nodes).await?;
        }
        let name = self.name(Place::Hub);
        nodes
            .client(Place::Hub)
            .space(&name)
            .set_protected(false)
            .await?;
        nodes.client(Place::Hub).drop_space(&name).await?;
        self.dropped.clone_from(&self.written);
        let place = nodes.scratch(&name).display().to_string();
        nodes
            .command(&["restore", &place, "--space", &name])
            .await?;
        if nodes.client(Place::Hub).drop_space(&name).await.is_ok() {
            fail!("protection: the restored space was dropped");
        }
        (self.oracle).put_back(self.backup.as_ref().expect("a backup"));
        self.observe_hub(nodes).await
    }

    /// Takes a cursor behind a write that the copy of the directory lacks.
    async fn lose_a_cursor(&mut self, nodes: &Nodes) -> Checked {
        let step = Step::Write(Place::Hub, "n9".into(), draw_marker(&mut self.random));
        self.step(nodes, step).await?;
        let cursor = self.space(nodes, Place::Hub).cursor().await?;
        self.foreign_cursors.push(cursor);
        Ok(())
    }

    async fn rest(&mut self, nodes: &Nodes) -> Checked {
        for root in Place::ROOTS {
            self.finish_split(nodes, root).await?;
            let purges = self.space(nodes, root).wait_for_purges(LIMIT).await?;
            if !purges.is_finished() {
                fail!("purge: {root:?} does not finish: {purges:?}");
            }
        }
        for place in self.oracle.places() {
            self.observe(nodes, place).await?;
            Box::pin(self.look_for_purged(nodes, place)).await?;
            Box::pin(self.check_recall(nodes, place)).await?;
            Box::pin(self.check_messages(nodes, place)).await?;
            let (space, state) = (self.space(nodes, place), &self.states[&place]);
            Box::pin(statements::check(&space, state)).await?;
            if place != Place::Tag && statements::requirement(self.seed).is_some() {
                Box::pin(statements::check_constraints(&space, state)).await?;
            }
        }
        let hub = self.space(nodes, Place::Hub);
        for cursor in &self.foreign_cursors {
            let request = v1::WatchRequest {
                from: cursor.clone(),
                ..Default::default()
            };
            let answer = match Box::pin(hub.watch(request)).await {
                Ok(mut watch) => Box::pin(watch.next()).await,
                Err(error) => Err(error),
            };
            match answer {
                Err(it) if ["CURSOR_DIVERGED", "INVALID_REVISION"].contains(&&*it.code) => {}
                other => fail!("cursor: a watch from a lost history gave {other:?}"),
            }
        }
        Ok(())
    }

    /// In what an export does not read: the keyword index and the history.
    async fn look_for_purged(&self, nodes: &Nodes, place: Place) -> Checked {
        let (space, erased) = (self.space(nodes, place), self.oracle.erased(place));
        if erased.is_empty() || place == Place::Tag {
            return Ok(());
        }
        let request = v1::SearchRequest {
            query: Vec::from_iter(erased.iter().map(|it| word(it))).join(" "),
            mode: v1::SearchMode::Keyword.into(),
            ..Default::default()
        };
        let hits = space.search(request).await?.hits;
        if !hits.is_empty() {
            fail!("purge: a search of {place:?} finds {hits:?}");
        }
        for id in self.oracle.purged(place) {
            let request = v1::ListVersionsRequest {
                id,
                ..Default::default()
            };
            let versions = format!("{:?}", space.versions(request).await?);
            if !markers_in(&versions).is_empty() {
                fail!("purge: the history of {place:?} has {versions}");
            }
        }
        Ok(())
    }
}
