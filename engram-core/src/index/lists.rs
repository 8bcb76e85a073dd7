//! Neighbour lists of one length, by number. A list of a checkpoint is copied into memory when it changes.
//!
//! The applier makes lists, commits store them, and anyone reads at any time.

use std::io;

use super::chunked::Chunked;
use crate::checkpoint::{Pages, Reader, Writer, ensure};
use crate::kernel::{prefetch, prefetch_at};
use crate::sync::{AtomicU32, Ordering};

/// No slot: the end of a list, and the entry point of a graph without links.
pub(super) const NONE: u32 = u32::MAX;
/// Links in a cache line.
const LINE_LINKS: usize = 16;
/// In a place: the rest of it is the number of a copy in memory, not of a row in the checkpoint.
const COPIED: u32 = 1 << 31;

/// A cache line of links. Lists are whole lines; what a list does not use holds `NONE`.
#[repr(C, align(64))]
pub(super) struct Line([AtomicU32; LINE_LINKS]);

impl Default for Line {
    fn default() -> Self {
        Self([const { AtomicU32::new(NONE) }; LINE_LINKS])
    }
}

#[derive(Clone, Copy)]
pub(super) enum List<'a> {
    Resident(&'a [Line]),
    /// Empty if it is damaged.
    Stored(&'a [u32]),
}

impl List<'_> {
    pub(super) fn first(self) -> Option<u32> {
        let first = match self {
            Self::Resident(lines) => lines[0].0[0].load(Ordering::Acquire),
            Self::Stored(links) => *links.first()?,
        };
        (first != NONE).then_some(first)
    }
}

/// The slots in a list, in its order. While a commit rewrites the list, some of before and some of
/// after.
#[inline]
pub(super) fn each_link(list: List<'_>, mut visit: impl FnMut(u32)) {
    match list {
        List::Stored(links) => {
            for slot in links {
                if *slot == NONE {
                    return;
                }
                visit(*slot);
            }
        }
        List::Resident(lines) => {
            for line in lines {
                for link in &line.0 {
                    let slot = link.load(Ordering::Acquire);
                    if slot == NONE {
                        return;
                    }
                    visit(slot);
                }
            }
        }
    }
}

pub(super) struct Lists {
    /// Of one list.
    lines: usize,
    /// Each checkpoint appends the lists that have changed, so some rows are outdated.
    stored: Pages,
    /// Where each list of the checkpoint is.
    places: Box<[AtomicU32]>,
    copies: Option<Chunked<Line>>,
    copied: AtomicU32,
    /// The lists that came after the checkpoint.
    later: Chunked<Line>,
}

impl Lists {
    pub(super) fn new(links_max: usize) -> Self {
        let lines = links_max.div_ceil(LINE_LINKS);
        Self {
            lines,
            stored: Pages::new(lines * size_of::<Line>()),
            places: Box::default(),
            copies: None,
            copied: AtomicU32::new(0),
            later: Chunked::new(lines),
        }
    }

    pub(super) fn list_bytes(&self) -> usize {
        self.lines * size_of::<Line>()
    }

    /// Makes the next list, empty.
    pub(super) fn make(&self, number: u32) {
        self.later.make_group(number - self.places.len() as u32);
    }

    /// The list if it is in memory, else its row in the checkpoint.
    #[inline]
    fn locate(&self, number: u32) -> Result<&[Line], u32> {
        let (Some(place), Some(copies)) = (self.places.get(number as usize), &self.copies) else {
            return Ok(self.later.group(number - self.places.len() as u32));
        };
        match place.load(Ordering::Acquire) {
            row if row & COPIED == 0 => Err(row),
            copy => Ok(copies.group(copy & !COPIED)),
        }
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> List<'_> {
        match self.locate(number) {
            Ok(lines) => List::Resident(lines),
            Err(row) => List::Stored(self.stored.row(row).unwrap_or_default()),
        }
    }

    #[inline]
    pub(super) fn prefetch(&self, number: u32) {
        match self.locate(number) {
            Ok(lines) => lines.iter().for_each(prefetch),
            Err(row) => {
                let start = self.stored.address(row);
                let line = |line| prefetch_at(start.wrapping_add(line * size_of::<Line>()));
                (0..self.lines).for_each(line);
            }
        }
    }

    pub(super) fn store(&self, number: u32, neighbours: &[u32]) {
        let write = |lines: &[Line]| {
            let ended = neighbours.iter().copied().chain(std::iter::repeat(NONE));
            for (link, neighbour) in lines.iter().flat_map(|line| &line.0).zip(ended) {
                link.store(neighbour, Ordering::Release);
            }
        };
        match (self.locate(number), &self.copies) {
            (Ok(lines), _) => write(lines),
            (Err(_), Some(copies)) => {
                let copy = self.copied.fetch_add(1, Ordering::Relaxed);
                write(copies.make_group(copy));
                self.places[number as usize].store(copy | COPIED, Ordering::Release);
            }
            (Err(_), None) => unreachable!("a list is stored without a checkpoint"),
        }
    }

    pub(super) fn resident_bytes(&self) -> usize {
        let copies = self.copies.as_ref().map_or(0, Chunked::bytes);
        self.places.len() * size_of::<u32>() + copies + self.later.bytes()
    }

    pub(super) fn stored_bytes(&self) -> usize {
        self.stored.len() as usize * self.list_bytes()
    }

    /// Writes the first `count` lists. Nobody may store one meanwhile.
    pub(super) fn save(&self, writer: &mut Writer<'_>, count: u32) -> io::Result<()> {
        let changed = (0..count).filter(|it| self.locate(*it).is_ok()).count();
        let rows = self.stored.len() as usize + changed;
        // Writing all lists anew once a third of the rows is outdated keeps the cost in proportion to the changes.
        let starts_anew = rows > count as usize * 3 / 2 || rows >= COPIED as usize;
        let empty = Pages::new(self.list_bytes());
        let kept = if starts_anew { &empty } else { &self.stored };
        let mut appended = Vec::new();
        let place = |number: u32| match self.locate(number) {
            Err(row) if !starts_anew => row,
            _ => {
                appended.push(number);
                kept.len() + appended.len() as u32 - 1
            }
        };
        let places = Vec::from_iter((0..count).map(place));
        let fill = |row: u32, bytes: &mut [u8]| {
            let list = match row.checked_sub(kept.len()) {
                Some(new) => self.get(appended[new as usize]),
                None => List::Stored(kept.row(row).unwrap_or_default()),
            };
            bytes.fill(u8::MAX);
            let mut links = bytes.as_chunks_mut().0.iter_mut();
            each_link(list, |slot| {
                links
                    .next()
                    .into_iter()
                    .for_each(|it| *it = slot.to_ne_bytes());
            });
        };
        kept.save(writer, kept.len() + appended.len() as u32, |_| false, fill)?;
        writer.separate()?;
        writer.block(&places)?;
        writer.separate()
    }

    /// Gives an empty array the `count` lists of a checkpoint.
    pub(super) fn load(&mut self, reader: &mut Reader<'_>, count: u32) -> io::Result<()> {
        self.stored = Pages::load(reader, self.list_bytes())?;
        let places: &[u32] = reader.items()?;
        let are_stored = places.iter().max().is_none_or(|it| *it < self.stored.len());
        ensure(
            places.len() == count as usize && are_stored,
            "the lists do not fit their slots",
        )?;
        self.places = places.iter().copied().map(AtomicU32::new).collect();
        self.copies = Some(Chunked::new(self.lines));
        Ok(())
    }
}
