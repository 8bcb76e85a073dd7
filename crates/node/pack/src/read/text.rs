//! The reads of a text search: statistics, the best keyword matches, scores, and the turns of conversations.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::convert::Infallible;
use std::sync::Arc;

use engram_core::conversation::{HAS_MESSAGES, HAS_VALIDITY, MESSAGE_LABEL, TURN_PATH};
use engram_core::filter::Filter;
use engram_core::partition::Scored;
use engram_core::partition::shared::{Hits, Posting, Ranker, is_turn_within};
use engram_core::scope::Scope;
use engram_core::text::{KeywordQuery, Statistics, Term};
use engram_core::types::{Memory, MemoryHash, MemoryId};
use engram_core::value::ValueRef;
use futures::try_join;
use roaring::RoaringBitmap;

use super::Pack;
use super::entries::{ColumnPage, EntryPage};
use crate::Result;
use crate::format::keys::{self, Kind};
use crate::format::pages::{Presence, counted_rows, take_number};
use crate::format::{COLUMN_ROWS, Row, ensure};

/// Pages of lengths that are held at once.
const WINDOWS_AT_ONCE: usize = 512;

/// A term, and the page that has its postings if any has.
struct Postings(Term, Option<Arc<EntryPage>>);

impl Postings {
    /// The number of its memories, and their rows with its counts.
    fn read(&self) -> (u64, impl Iterator<Item = (Row, u32)>) {
        let key = self.0.0.to_be_bytes();
        let entry = self.1.as_ref().and_then(|page| page.from(&key).next());
        let mut bytes = entry.filter(|it| it.0 == key).map_or(&[][..], |it| it.1);
        (
            take_number(&mut bytes).unwrap_or_default(),
            counted_rows(bytes),
        )
    }
}

/// The best scores. Hashes decide between equal ones, so all rows with the worst of them are kept.
#[derive(Default)]
struct Best<'a> {
    limit: usize,
    selection: Option<&'a RoaringBitmap>,
    /// The documents that are offered count from this row.
    first_row: Row,
    /// Positive floats are ordered like their bits.
    kept: BinaryHeap<Reverse<(u64, Row)>>,
    tied: RoaringBitmap,
}

impl Best<'_> {
    fn worst(&self) -> u64 {
        self.kept.peek().map_or(f64::MAX.to_bits(), |it| it.0.0)
    }
}

impl Hits for Best<'_> {
    type Error = Infallible;

    fn floor(&self) -> f64 {
        match self.kept.len() < self.limit {
            true => f64::MIN_POSITIVE,
            false => f64::from_bits(self.worst()),
        }
    }

    fn offer(&mut self, document: u32, score: f64) -> Result<(), Infallible> {
        let row = self.first_row + document;
        if self.selection.is_none_or(|it| it.contains(row)) {
            self.kept.push(Reverse((score.to_bits(), row)));
        }
        if self.kept.len() > self.limit
            && let Some(Reverse((score, row))) = self.kept.pop()
        {
            if score == self.worst() {
                self.tied.insert(row);
            } else {
                self.tied.clear();
            }
        }
        Ok(())
    }
}

impl Pack {
    async fn postings(&self, terms: &[Term]) -> Result<Vec<Postings>> {
        let mut extents = self.postings.extents(
            terms
                .iter()
                .map(|term| self.postings.page_of(&term.0.to_be_bytes())),
        );
        extents.retain(|_| self.postings.count() > 0);
        let mut pages = self.load(&extents).await?.into_iter();
        Ok(terms
            .iter()
            .map(|term| Postings(*term, pages.next()))
            .collect())
    }

    async fn postings_of(&self, query: &KeywordQuery) -> Result<Vec<Postings>> {
        let terms = Vec::from_iter(query.terms.iter().map(|it| it.0));
        self.postings(&terms).await
    }

    /// Whether a memory states when it was true.
    pub fn has_validity(&self) -> bool {
        self.totals.has_validity
    }

    pub async fn keyword_statistics(
        &self,
        scope: Option<&Scope>,
        terms: &[Term],
    ) -> Result<Statistics> {
        let (lists, members) = try_join!(self.postings(terms), self.members(scope))?;
        let mut totals = self.totals;
        if let Some(members) = &members {
            let rows = Vec::from_iter(&**members);
            let (lengths, messages) = try_join!(
                self.column(&self.lengths, &rows),
                self.labelled(&[MESSAGE_LABEL])
            )?;
            totals.documents = lengths.iter().filter(|it| **it > 0).count() as u64;
            totals.tokens = lengths.into_iter().map(u64::from).sum();
            totals.has_messages = !messages.is_disjoint(members);
        }
        let frequency = |list: &Postings| match (list.0, &members) {
            (HAS_MESSAGES, _) => totals.has_messages.into(),
            (HAS_VALIDITY, _) => totals.has_validity.into(),
            (_, None) => list.read().0,
            (_, Some(members)) => list.read().1.filter(|it| members.contains(it.0)).count() as u64,
        };
        Ok(Statistics {
            documents: totals.documents,
            length: totals.tokens,
            frequencies: lists.iter().map(frequency).collect(),
            pending: 0,
        })
    }

    /// The best BM25 scores, the best first; equal ones are ordered by hash.
    pub async fn keyword_hits(
        &self,
        query: &KeywordQuery,
        limit: usize,
        filter: Option<&Filter>,
    ) -> Result<Vec<(MemoryHash, f64)>> {
        let (lists, selection) = try_join!(self.postings_of(query), self.searchable(filter))?;
        let mut best = self
            .best((query, &lists), limit, selection.as_deref())
            .await?;
        let (floor, mut rows, mut scores) = (best.worst(), Vec::new(), Vec::new());
        for Reverse((score, row)) in best.kept {
            if score == floor {
                best.tied.insert(row);
            } else {
                rows.push(row);
                scores.push(score);
            }
        }
        rows.extend(
            self.about_first(&best.tied, None, limit - scores.len())
                .await?,
        );
        scores.resize(rows.len(), floor);
        let (hashes, ()) = try_join!(self.hashes_of(&rows), self.prefetch(&rows))?;
        let mut hits = Vec::from_iter(scores.into_iter().map(Reverse).zip(hashes));
        hits.sort_unstable();
        Ok(hits
            .into_iter()
            .take(limit)
            .map(|(score, hash)| (hash, f64::from_bits(score.0)))
            .collect())
    }

    /// Ranks the rows of one page of lengths at a time.
    async fn best<'a>(
        &self,
        (query, lists): (&KeywordQuery, &[Postings]),
        limit: usize,
        selection: Option<&'a RoaringBitmap>,
    ) -> Result<Best<'a>> {
        let (mut windows, mut cursors) = (BTreeSet::new(), Vec::new());
        for list in lists {
            let mut last = None;
            let pages = list.read().1.map(|(row, _)| (row / COLUMN_ROWS) as usize);
            windows.extend(pages.filter(|page| last.replace(*page) != Some(*page)));
            cursors.push(list.read().1.peekable());
        }
        let mut best = Best {
            limit,
            selection,
            ..Best::default()
        };
        let (mut ranker, mut decoded) =
            (Ranker::new(query), vec![Vec::<Posting>::new(); lists.len()]);
        for windows in Vec::from_iter(windows).chunks(WINDOWS_AT_ONCE) {
            let pages = self
                .load::<ColumnPage>(&self.lengths.extents(windows.to_vec()))
                .await?;
            for (window, lengths) in windows.iter().zip(pages) {
                for (cursor, postings) in cursors.iter_mut().zip(&mut decoded) {
                    postings.clear();
                    while let Some((row, count)) =
                        cursor.next_if(|it| (it.0 / COLUMN_ROWS) as usize == *window)
                    {
                        let (document, count) = (row % COLUMN_ROWS, count as u16);
                        postings.push(Posting { document, count });
                    }
                    ensure(
                        postings
                            .last()
                            .is_none_or(|it| (it.document as usize) < lengths.0.len()),
                    )?;
                }
                best.first_row = *window as Row * COLUMN_ROWS;
                let Ok(()) = ranker.rank(&decoded, &lengths.0, &mut best);
            }
        }
        Ok(best)
    }

    /// Both scores of those memories that pass the filter and are no names. An empty vector is not compared.
    pub async fn scored(
        &self,
        hashes: &[MemoryHash],
        (vector, query): (&[f32], &KeywordQuery),
        filter: Option<&Filter>,
    ) -> Result<Vec<Scored>> {
        let rows = self.map_hashes(hashes, |_, it| {
            (it.presence() == Presence::Memory).then_some(it.row)
        });
        let (rows, selection) = try_join!(rows, self.selection(filter))?;
        let mut rows = Vec::from_iter(rows.into_iter().flatten().flatten());
        rows.retain(|row| selection.as_ref().is_none_or(|it| it.contains(*row)));
        let (memories, distances, terms) = try_join!(
            self.memories(&rows),
            self.distances(vector, &rows),
            self.contributions(query, &rows)
        )?;
        let mut embeddings = match vector.is_empty() {
            true => Vec::new().into_iter(),
            false => self.embeddings(&rows).await?.into_iter(),
        };
        let each = memories.into_iter().zip(distances).zip(terms);
        let scored = |(((memory, _), distance), terms)| {
            let mut scored = Scored::new(memory, distance, terms);
            scored.embedding = embeddings.next().flatten();
            scored
        };
        Ok(each.map(scored).collect())
    }

    /// For each row, what each term adds to its score.
    async fn contributions(&self, query: &KeywordQuery, rows: &[Row]) -> Result<Vec<Vec<f64>>> {
        let (lists, lengths) =
            try_join!(self.postings_of(query), self.column(&self.lengths, rows))?;
        let (mut order, mut parts) = (Vec::from_iter(0..rows.len()), vec![Vec::new(); rows.len()]);
        order.sort_unstable_by_key(|at| rows[*at]);
        for (list, (_, weight)) in lists.iter().zip(&query.terms) {
            let mut postings = list.read().1.peekable();
            for &at in &order {
                while postings.next_if(|it| it.0 < rows[at]).is_some() {}
                let count = postings
                    .peek()
                    .filter(|it| it.0 == rows[at])
                    .map_or(0, |it| it.1);
                parts[at].push(query.scorer().score(*weight, count as u16, lengths[at]));
            }
        }
        Ok(parts)
    }

    /// The id of each hash that has a memory.
    pub async fn ids_of(&self, hashes: &[MemoryHash]) -> Result<Vec<Option<MemoryId>>> {
        let ids = self.map_hashes(hashes, |_, it| {
            (it.presence() != Presence::Missing).then(|| it.id().clone())
        });
        Ok(ids.await?.into_iter().map(Option::flatten).collect())
    }

    /// The messages whose turn key is within one of the bounds, in any order.
    pub async fn messages_within(&self, bounds: &[(&str, &str)]) -> Result<Vec<Memory>> {
        let key = |text: &str| keys::valued(Kind::Value, TURN_PATH, ValueRef::Text(text));
        let mut ranges = self.unindexed(TURN_PATH);
        ranges.extend(
            bounds
                .iter()
                .map(|(low, high)| key(low)..keys::behind(&key(high))),
        );
        let (rows, messages) = try_join!(self.rows_in(&ranges), self.labelled(&[MESSAGE_LABEL]))?;
        let memories = self
            .memories(&Vec::from_iter((rows & &*messages) - &*self.expired()))
            .await?;
        Ok(memories
            .into_iter()
            .map(|it| it.0)
            .filter(|it| is_turn_within(it, bounds))
            .collect())
    }
}
