//! The keyword index in a checkpoint. The recent documents become a run, together with the runs that are not much
//! larger, so each posting is rewritten a few times in all.

use std::cmp::Reverse;
use std::io;
use std::sync::Arc;

use super::run::{NewRun, Run};
use super::{Layer, Posting, TextIndex};
use crate::checkpoint::{Garbage, Reader, Writer, scaled};
use crate::planted::Limit;

/// Runs are not merged beyond so many documents and postings. This bounds the memory of a merge, and what a purge
/// rewrites.
pub(super) const MERGED_SIZE_MAX: Limit = scaled(4 << 20, 2_000);
/// A run is rewritten when more than one of so many documents is removed.
const REMOVED_SHARE: usize = 8;

impl TextIndex {
    /// With [`Garbage::None`], nothing of a removed document is written.
    pub fn save(&self, writer: &mut Writer<'_>, garbage: Garbage) -> io::Result<()> {
        let has_documents = |run: &&Run| run.counts().0 > run.counts().1;
        let mut runs = Vec::from_iter(self.runs.iter().filter(has_documents));
        runs.sort_by_key(|run| Reverse(run.size()));
        let mut merged: Vec<&dyn Layer> = vec![&*self.recent];
        let mut size = self.recent.size();
        while let Some(run) =
            runs.pop_if(|run| run.size() <= 2 * size && run.size() + size <= MERGED_SIZE_MAX.get())
        {
            merged.push(run);
            size += run.size();
        }
        let pieces = size.div_ceil(MERGED_SIZE_MAX.get());
        writer.value(&(self.totals, runs.len() + pieces));
        for run in runs {
            let (documents, removed) = run.counts();
            match removed > 0 && (garbage == Garbage::None || removed * REMOVED_SHARE > documents) {
                true => merge(&[run], (0, 1)).save(writer)?,
                false => run.save(writer)?,
            }
        }
        (0..pieces).try_for_each(|piece| merge(&merged, (piece, pieces)).save(writer))
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let (totals, runs): (_, usize) = reader.value()?;
        Ok(Self {
            runs: (0..runs)
                .map(|_| Run::load(reader))
                .collect::<io::Result<_>>()?,
            recent: Arc::default(),
            totals,
        })
    }
}

/// One of so many equal pieces of each layer, without the removed documents.
fn merge(layers: &[&dyn Layer], (piece, pieces): (usize, usize)) -> Run {
    let (mut run, mut numbers, mut lists) = (NewRun::default(), Vec::new(), Vec::new());
    for (place, layer) in layers.iter().enumerate() {
        let lengths = layer.lengths();
        let [first, end] = [piece, piece + 1].map(|it| lengths.len() * it / pieces);
        let renumber = |number: usize| {
            run.documents.push(layer.document(number as u32)?);
            run.lengths.push(lengths[number]);
            Some(run.documents.len() as u32 - 1)
        };
        numbers.push((first, Vec::from_iter((first..end).map(renumber))));
        lists.extend(layer.lists().into_iter().map(|(term, list)| {
            let before = |number| list.partition_point(|it| (it.document as usize) < number);
            (term, place, &list[before(first)..before(end)])
        }));
    }
    lists.retain(|(.., list)| !list.is_empty());
    lists.sort_unstable_by_key(|(term, place, _)| (*term, *place));
    run.postings
        .reserve_exact(lists.iter().map(|(.., list)| list.len()).sum());
    for of_term in lists.chunk_by(|one, other| one.0 == other.0) {
        let start = run.postings.len();
        for (_, place, list) in of_term {
            run.postings.extend(list.iter().filter_map(|posting| {
                let (first, numbers) = &numbers[*place];
                let document = numbers[posting.document as usize - first]?;
                let count = posting.count;
                Some(Posting { document, count })
            }));
        }
        if run.postings.len() > start {
            run.terms.push(of_term[0].0.0);
            run.starts.push(start as u64);
        }
    }
    run.starts.push(run.postings.len() as u64);
    run.finish()
}
