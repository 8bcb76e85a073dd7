//! Weak components, by a union-find forest in each shard.
//!
//! A forest holds the shard's own nodes and the foreign ones that it has heard of. The root of a tree is its node of the
//! lowest priority. When a foreign node stops being a root, its own shard learns its new root, once. After the last such
//! message, following roots from shard to shard leads all nodes of a component to the same one.
//!
//! Priorities are scrambled, so that even a long path takes about as many rounds as the logarithm of its length.

use rustc_hash::FxHashMap;

use super::rows::{ALONE, Handles, Kind, NodeRows, put_rows};
use super::wire::{Packed, Reader, items, malformed};
use super::worker::{Links, Outbox};
use super::{Order, Shards, Ways, connect};
use crate::Result;
use crate::algorithms::Meter;
use crate::algorithms::components::find_root;

/// A member's entries in the forest.
const MEMBER_BYTES: usize = 8 + 4 + 4;
/// What a foreign member adds: its entry in a table, and its messages.
const FOREIGN_BYTES: usize = 48;
/// A number and a root.
const LINK_BYTES: usize = 4 + 8;
const EDGES_PER_REPORT: usize = 1 << 16;

pub(crate) fn weak_components<'a>(
    (mut shards, handles): (Box<dyn Shards + 'a>, Handles<'a>),
    meter: &mut dyn Meter,
) -> Result<NodeRows<'a>> {
    let census = connect(&mut *shards, Ways::FORWARD, meter)?;
    let mut order = Order::Unite;
    while shards.step(&order, meter)?[0] > 0 {
        order = Order::Merge;
    }
    while shards.step(&Order::Ask, meter)?[0] > 0 {
        shards.step(&Order::Answer, meter)?;
    }
    shards.step(&Order::Roots, meter)?;
    NodeRows::new((shards, handles), Kind::Components, census.nodes, meter)
}

/// A node's shard in the high half, and its number there in the low one.
type Id = u64;

fn id_of(shard: usize, number: u32) -> Id {
    ((shard as u64) << 32) | u64::from(number)
}

fn home_of(id: Id) -> usize {
    (id >> 32) as usize
}

/// The finaliser of SplitMix64, which is a bijection.
fn priority(mut id: Id) -> u64 {
    id = (id ^ (id >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    id = (id ^ (id >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    id ^ (id >> 31)
}

pub(super) struct Forest {
    shard: usize,
    /// The first members are the shard's own nodes.
    own: usize,
    ids: Vec<Id>,
    parents: Vec<u32>,
    /// Whether a member is connected to any other node.
    is_joined: Vec<bool>,
    /// Whether a foreign member has been asked about. If it is still a root after the answer, it is the final one.
    is_asked: Vec<bool>,
    /// The foreign members that messages have named. One may be a ghost too, which costs a message and does no harm.
    foreign: FxHashMap<Id, u32>,
    /// The foreign members that have stopped being roots in this round.
    untold: Vec<u32>,
    /// By shard: the members whose roots it is about to name.
    asked: Vec<Vec<u32>>,
}

impl Forest {
    pub fn new(links: &mut Links, meter: &mut dyn Meter) -> Result<Self> {
        let (own, slots) = (links.shard.keys.len(), links.slots);
        meter.charge(slots * MEMBER_BYTES + (slots - own) * (4 + LINK_BYTES))?;
        let ids = (0..own as u32)
            .map(|it| (links.number, it))
            .chain(links.ghosts());
        let mut forest = Self {
            shard: links.number,
            own,
            ids: ids.map(|(shard, number)| id_of(shard, number)).collect(),
            parents: (0..slots as u32).collect(),
            is_joined: vec![false; slots],
            is_asked: vec![false; slots],
            foreign: FxHashMap::default(),
            untold: Vec::new(),
            asked: vec![Vec::new(); links.outlets.len()],
        };
        let edges = std::mem::take(&mut links.shard.edges);
        let targets = edges.targets.chunks(EDGES_PER_REPORT);
        for (sources, targets) in edges.sources.chunks(EDGES_PER_REPORT).zip(targets) {
            meter.work(sources.len())?;
            (sources.iter().zip(targets))
                .for_each(|(source, target)| forest.unite(*source, *target));
        }
        Ok(forest)
    }

    #[inline]
    fn unite(&mut self, a: u32, b: u32) {
        let (a, b) = (
            find_root(&mut self.parents, a),
            find_root(&mut self.parents, b),
        );
        if a == b {
            return;
        }
        let is_first = priority(self.ids[a as usize]) <= priority(self.ids[b as usize]);
        let (root, child) = if is_first { (a, b) } else { (b, a) };
        self.parents[child as usize] = root;
        self.is_joined[root as usize] = true;
        if child as usize >= self.own {
            self.untold.push(child);
        }
    }

    fn root_of(&mut self, member: u32) -> Id {
        self.ids[find_root(&mut self.parents, member) as usize]
    }

    fn own_member(&self, number: u32) -> Result<u32> {
        ((number as usize) < self.own)
            .then_some(number)
            .ok_or_else(malformed)
    }

    fn member(&mut self, id: Id, meter: &mut dyn Meter) -> Result<u32> {
        if home_of(id) == self.shard {
            return self.own_member(id as u32);
        }
        if let Some(member) = self.foreign.get(&id) {
            return Ok(*member);
        }
        meter.charge(MEMBER_BYTES + FOREIGN_BYTES)?;
        let member = u32::try_from(self.ids.len()).ok();
        let member = member
            .filter(|_| home_of(id) < self.asked.len())
            .ok_or_else(malformed)?;
        self.ids.push(id);
        self.parents.push(member);
        self.is_joined.push(false);
        self.is_asked.push(false);
        self.foreign.insert(id, member);
        Ok(member)
    }

    /// Returns how many roots it has sent.
    pub fn tell(&mut self, outbox: &mut Outbox) -> i64 {
        let mut count = 0;
        for member in std::mem::take(&mut self.untold) {
            let (id, root) = (self.ids[member as usize], self.root_of(member));
            if id != root {
                (id as u32).put(&mut outbox[home_of(id)]);
                root.put(&mut outbox[home_of(id)]);
                count += 1;
            }
        }
        count
    }

    pub fn merge(&mut self, inbox: &[&[u8]], meter: &mut dyn Meter) -> Result<()> {
        for message in inbox {
            meter.work(message.len() / LINK_BYTES)?;
            let mut from = Reader(message);
            while !from.0.is_empty() {
                let node = self.own_member(from.one()?)?;
                let root = self.member(from.one()?, meter)?;
                self.unite(node, root);
            }
        }
        Ok(())
    }

    /// Returns how many questions it has sent.
    pub fn ask(
        &mut self,
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<i64> {
        for (home, message) in inbox.iter().enumerate() {
            let asked = std::mem::take(&mut self.asked[home]);
            if message.len() != asked.len() * Id::BYTES {
                return Err(malformed());
            }
            for (member, root) in asked.into_iter().zip(items::<Id>(message)) {
                if root != self.ids[member as usize] {
                    let root = self.member(root, meter)?;
                    self.unite(member, root);
                }
            }
        }
        // These roots come from the shards that would be told.
        self.untold.clear();
        meter.work(self.own)?;
        let mut count = 0;
        for node in 0..self.own as u32 {
            let root = find_root(&mut self.parents, node) as usize;
            if root >= self.own && !std::mem::replace(&mut self.is_asked[root], true) {
                let id = self.ids[root];
                (id as u32).put(&mut outbox[home_of(id)]);
                self.asked[home_of(id)].push(root as u32);
                count += 1;
            }
        }
        Ok(count)
    }

    pub fn answer(
        &mut self,
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &dyn Meter,
    ) -> Result<()> {
        for (questions, answers) in inbox.iter().zip(outbox) {
            meter.work(questions.len() / u32::BYTES)?;
            for number in items::<u32>(questions) {
                let node = self.own_member(number)?;
                self.is_joined[node as usize] = true;
                self.root_of(node).put(answers);
            }
        }
        Ok(())
    }

    pub fn result(&mut self, links: &Links, meter: &mut dyn Meter) -> Result<Vec<u8>> {
        let count = self.own;
        let root = |node: usize| match self.parents[node] as usize == node && !self.is_joined[node]
        {
            true => (node, ALONE),
            false => (node, self.root_of(node as u32)),
        };
        put_rows(&links.shard, count, (0..count).map(root), meter)
    }
}
