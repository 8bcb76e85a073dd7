//! The short ranges that many rows look up, in one round.

use engram_core::transaction::Lookup;
use engram_core::types::MemoryHash;
use engram_cypher::Result;

use super::exchange::NODE_BYTES_MAX;
use super::messages::{Answer, Question};
use crate::store::EngineStore;

/// Nodes with their parts.
type Places = Vec<(MemoryHash, usize)>;

impl EngineStore {
    /// For the first lookups: their nodes in the order of the ids, if these are fewer than `most`.
    pub(in crate::store) fn few_matches_in_parts(
        &self,
        lookups: &[Lookup],
        most: usize,
    ) -> Result<Vec<Option<Places>>> {
        if !self.pushdown.is_on {
            return Ok(Vec::new());
        }
        let parts = self.snapshot().parts.len();
        let question = Question::FewMatches(lookups.to_vec(), most, NODE_BYTES_MAX / parts);
        let mut all = vec![Some(Vec::new()); lookups.len()];
        for (part, mut answer) in self
            .ask_parts(vec![vec![question]; parts], false)?
            .into_iter()
            .enumerate()
        {
            let Some(Answer::FewMatches(found)) = answer.pop() else {
                return Ok(Vec::new());
            };
            all.truncate(found.len());
            for (nodes, own) in all.iter_mut().zip(found) {
                match (nodes.as_mut(), own) {
                    (Some(nodes), Some(own)) if nodes.len() + own.len() < most => {
                        nodes.extend(own.into_iter().map(|(id, hash)| (id, (hash, part))));
                    }
                    _ => *nodes = None,
                }
            }
        }
        let by_id = |mut nodes: Vec<(String, (MemoryHash, usize))>| {
            nodes.sort_unstable();
            nodes.into_iter().map(|it| it.1).collect()
        };
        Ok(all.into_iter().map(|it| it.map(by_id)).collect())
    }

    /// For a store of one part.
    pub(super) fn own_few_matches(
        &self,
        lookups: &[Lookup],
        most: usize,
        bytes_max: usize,
    ) -> Result<Answer> {
        let (mut all, mut bytes) = (Vec::new(), 0);
        for lookup in lookups {
            self.link.check_interrupt()?;
            let (found, None) = self.page(lookup, None, most)? else {
                all.push(None);
                continue;
            };
            let snapshot = self.snapshot();
            let view = snapshot.parts[0].view().ok_or_else(|| self.unfit())?;
            let named = found
                .iter()
                .map(|it| Some((view.id(it.0)?.as_str().to_owned(), it.0)));
            let named = named.collect::<Option<Vec<_>>>();
            bytes += (named.iter().flatten())
                .map(|it| it.0.len() + size_of_val(it))
                .sum::<usize>();
            if bytes > bytes_max {
                break;
            }
            all.push(named);
        }
        Ok(Answer::FewMatches(all))
    }
}
