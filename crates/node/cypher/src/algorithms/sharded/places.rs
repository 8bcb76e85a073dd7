//! Finds each node's place in the sweeps of the default PageRank, and cuts that order into blocks.
//!
//! Places ascend by in-degree and then by key. Each shard sorts the nodes of one range of keys, and counts them by
//! in-degree. The counts of all shards then give every node its place, and its *number* in the order of the keys alone.

use std::ops::Range;

use super::Key;
use super::wire::{
    Packed, Reader, SUM_BYTES_MAX, add_sums, items, malformed, put_all, put_array, put_sums,
};
use super::worker::{Links, Outbox};
use crate::Result;
use crate::algorithms::page_rank::{DEGREE_CLASSES, degree_class};
use crate::algorithms::{Meter, NONE};

/// A node takes about as much time and memory as so many edges.
pub(super) const NODE_SIZE: u64 = 4;
/// A key and an in-degree.
const ENTRY_BYTES: usize = Key::BYTES + u32::BYTES;

/// How the order of the sweeps is divided. Block `b` is swept by shard `b % hosts`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Division {
    pub hosts: u32,
    /// How many blocks each host has.
    pub laps: u32,
}

impl Division {
    pub fn blocks(self) -> usize {
        self.hosts as usize * self.laps as usize
    }

    pub fn host(self, block: usize) -> usize {
        block % self.hosts as usize
    }
}

/// The blocks of a graph. A host keeps the nodes of its blocks in one array, in which each has a *seat*.
#[derive(Default)]
pub(super) struct Cut {
    /// The place after the last of each block.
    ends: Vec<u32>,
    seats: Vec<Range<u32>>,
}

impl Cut {
    fn new(sizes: &[u32], division: Division) -> Result<Self> {
        let (mut cut, mut end) = (Self::default(), 0_u32);
        let mut seated = vec![0; division.hosts as usize];
        for (block, size) in sizes.iter().enumerate() {
            end = end.checked_add(*size).ok_or_else(malformed)?;
            let seated = &mut seated[division.host(block)];
            cut.ends.push(end);
            cut.seats.push(*seated..*seated + size);
            *seated += size;
        }
        Ok(cut)
    }

    /// The block and the seat of a place.
    #[inline]
    pub fn locate(&self, place: u32) -> Option<(usize, u32)> {
        let block = self.ends.partition_point(|it| *it <= place);
        Some((
            block,
            self.seats.get(block)?.end - (self.ends[block] - place),
        ))
    }

    pub fn seats(&self, block: usize) -> Option<Range<usize>> {
        let seats = self.seats.get(block)?;
        Some(seats.start as usize..seats.end as usize)
    }
}

/// A node of the range of keys that this shard sorts.
struct Entry {
    key: Key,
    home: u32,
    degree: u32,
}

impl Entry {
    fn size(&self) -> u64 {
        NODE_SIZE + u64::from(self.degree)
    }
}

/// One method for each round, in their order.
#[derive(Default)]
pub(super) struct Places {
    /// By slot.
    degrees: Vec<i64>,
    entries: Vec<Entry>,
    pub cut: Cut,
    /// By slot. [`NONE`] for a ghost that does not exist.
    pub places: Vec<u32>,
    /// By slot. Those of other shards are known only if edges were turned.
    pub numbers: Vec<u32>,
}

impl Places {
    /// Counts the edges to each slot, and tells its shard.
    pub fn tally(links: &Links, outbox: &mut Outbox, meter: &mut dyn Meter) -> Result<Self> {
        meter.charge(links.slots * (8 + SUM_BYTES_MAX))?;
        meter.work(links.shard.edges.targets.len())?;
        let mut degrees = vec![0; links.slots];
        (links.shard.edges.targets.iter()).for_each(|it| degrees[*it as usize] += 1);
        for (outlets, message) in links.outlets.iter().zip(outbox) {
            (outlets.iter()).for_each(|it| put_sums(&degrees[it.clone()], message));
        }
        Ok(Self {
            degrees,
            ..Self::default()
        })
    }

    /// Sends each node to the shard that sorts its key. Keys are hashes, so equal ranges have about equally many.
    pub fn deal(
        &mut self,
        links: &Links,
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        let (mut keys, mut degrees) = (&links.shard.keys[..], std::mem::take(&mut self.degrees));
        meter.charge(keys.len() * ENTRY_BYTES)?;
        meter.work(keys.len())?;
        for (message, inlets) in inbox.iter().zip(&links.inlets) {
            add_sums(message, inlets, &mut degrees)?;
        }
        let (sorters, mut degrees) = (outbox.len() as Key, degrees.into_iter());
        for (sorter, message) in (0..).zip(outbox) {
            let count = keys.partition_point(|it| ((it >> 64) * sorters) >> 64 <= sorter);
            message.reserve_exact(count * ENTRY_BYTES);
            for (key, degree) in keys[..count].iter().zip(&mut degrees) {
                key.put(message);
                u32::try_from(degree).unwrap_or(u32::MAX).put(message);
            }
            keys = &keys[count..];
        }
        Ok(())
    }

    /// Tells all shards the count and the size of the nodes in each class of in-degrees.
    pub fn sort(
        &mut self,
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        let count = inbox.iter().map(|it| it.len() / ENTRY_BYTES).sum::<usize>();
        let mut classes = [[0_u64; 2]; DEGREE_CLASSES];
        meter.charge(count * size_of::<Entry>() + outbox.len() * size_of_val(&classes))?;
        meter.work(count)?;
        self.entries.reserve_exact(count);
        for (home, message) in (0..).zip(inbox) {
            (self.entries).extend(message.as_chunks::<ENTRY_BYTES>().0.iter().map(|it| Entry {
                key: Key::of(&it[..Key::BYTES]),
                home,
                degree: u32::of(&it[Key::BYTES..]),
            }));
        }
        // The stable sort merges sorted runs.
        self.entries.sort_by_key(|it| it.key);
        for entry in &self.entries {
            let [count, size] = &mut classes[degree_class(entry.degree)];
            (*count, *size) = (*count + 1, *size + entry.size());
        }
        (outbox.iter_mut()).for_each(|it| put_all(classes.as_flattened(), it));
        Ok(())
    }

    /// Answers each shard with how many nodes of this range each block has, and with the places and numbers of its own.
    pub fn place(
        &mut self,
        (own, division): (usize, Division),
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        let (entries, blocks) = (std::mem::take(&mut self.entries), division.blocks());
        meter.charge((4 * entries.len() + (outbox.len() + 1) * blocks) * u32::BYTES)?;
        meter.work(entries.len())?;
        // For each class, the place of this range's next node, and the size of all nodes before it.
        let mut next = [(0, 0); DEGREE_CLASSES];
        let (mut places, mut sizes, mut number) = (0_u32, 0_u64, 0_u32);
        let mut sorters = Vec::from_iter(inbox.iter().map(|it| Reader(it)));
        for next in &mut next {
            for (sorter, from) in sorters.iter_mut().enumerate() {
                if sorter == own {
                    *next = (places, sizes);
                }
                let count = u32::try_from(from.one::<u64>()?).map_err(|_| malformed())?;
                places = places.checked_add(count).ok_or_else(malformed)?;
                sizes = sizes.checked_add(from.one()?).ok_or_else(malformed)?;
                number += if sorter < own { count } else { 0 };
            }
        }
        let block_size = sizes / blocks as u64 + 1;
        let (mut counts, mut answers) = (vec![0_u32; blocks], vec![Vec::new(); outbox.len()]);
        for entry in &entries {
            let (place, before) = &mut next[degree_class(entry.degree)];
            *(counts.get_mut((*before / block_size) as usize)).ok_or_else(malformed)? += 1;
            answers[entry.home as usize].extend([*place, number]);
            (*place, *before, number) = (*place + 1, *before + entry.size(), number + 1);
        }
        for (answer, message) in answers.iter().zip(outbox) {
            put_all(&counts, message);
            put_all(answer, message);
        }
        Ok(())
    }

    /// Tells each shard the places of the nodes at which its edges end.
    pub fn publish(
        &mut self,
        (links, division): (&Links, Division),
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        let inlets = links.inlets.iter().map(Vec::len).sum::<usize>();
        meter.charge((2 * (links.slots + inlets) + 4 * division.blocks()) * u32::BYTES)?;
        meter.work(links.slots + inlets)?;
        let mut sizes = vec![0_u32; division.blocks()];
        self.places.reserve_exact(links.slots);
        self.numbers.reserve_exact(links.slots);
        for message in inbox {
            let mut from = Reader(message);
            for size in &mut sizes {
                *size = size.checked_add(from.one()?).ok_or_else(malformed)?;
            }
            while !from.0.is_empty() {
                self.places.push(from.one()?);
                self.numbers.push(from.one()?);
            }
        }
        if self.places.len() != links.shard.keys.len() {
            return Err(malformed());
        }
        self.cut = Cut::new(&sizes, division)?;
        for (inlets, message) in links.inlets.iter().zip(outbox) {
            let known = [&self.places, &self.numbers];
            for known in &known[..=usize::from(links.unturned.is_some())] {
                let of = |it: &u32| known.get(*it as usize).copied().unwrap_or(NONE);
                put_array(&Vec::from_iter(inlets.iter().map(of)), message);
            }
        }
        Ok(())
    }

    /// Reads the messages of [`Self::publish`].
    pub fn learn(&mut self, links: &Links, inbox: &[&[u8]]) -> Result<()> {
        let mut senders = Vec::from_iter(inbox.iter().map(|it| Reader(it)));
        let known = [&mut self.places, &mut self.numbers];
        for known in known
            .into_iter()
            .take(1 + usize::from(links.unturned.is_some()))
        {
            known.resize(links.slots, NONE);
            for (from, outlets) in senders.iter_mut().zip(&links.outlets) {
                let mut from = Reader(from.array::<u32>()?);
                for slots in outlets {
                    let told = items::<u32>(from.bytes(slots.len() * u32::BYTES)?);
                    (known[slots.clone()].iter_mut().zip(told)).for_each(|(it, told)| *it = told);
                }
            }
        }
        Ok(())
    }
}
