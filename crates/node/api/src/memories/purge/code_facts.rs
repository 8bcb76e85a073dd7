//! Purges the parsed copy that a code graph keeps of a file, with the file or with one of its symbols.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::Expected;
use engram_core::derivation::{CODE_FACTS_PREFIX, CODE_INDEX, code_facts_filters};
use engram_core::scope::split_id;
use engram_proto::v1;

use super::Spared;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

impl MemoriesRoom {
    /// Also in history. The memories need not exist.
    pub(crate) async fn purge_code_facts(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        spared: &Spared,
    ) -> Result<(), Failure> {
        if reading.space.text.is_none() {
            return Ok(());
        }
        let mut by_scope = BTreeMap::<&str, BTreeSet<&str>>::new();
        for id in ids {
            let (tag, plain) = id.split_at(id.len() - split_id(id).1.len());
            by_scope
                .entry(tag)
                .or_default()
                .extend(plain.split(':').next());
        }
        // Each filter costs a scan of history, which other spaces are spared.
        let marks = Vec::from_iter(by_scope.keys().map(|tag| format!("{tag}{CODE_INDEX}")));
        let marks = self
            .base
            .existing(reading, marks, &mut Positions::default())
            .await?;
        by_scope.retain(|tag, _| marks.contains(&format!("{tag}{CODE_INDEX}")));
        for (tag, files) in by_scope {
            let prefix = format!("{tag}{CODE_FACTS_PREFIX}");
            for filter in code_facts_filters(files) {
                let mut facts = Vec::new();
                let mut note = |memory: v1::Memory| facts.push(memory.id);
                self.visit_matches(reading, &filter, &mut note).await?;
                facts.retain(|id| id.starts_with(&prefix));
                let facts = self.without_spared(reading, &facts, spared).await?;
                Box::pin(self.prepare_purge(reading, &facts, spared)).await?;
                Box::pin(self.purge_derived(reading, (&facts, &BTreeSet::new()), spared)).await?;
                let mut former = self.former_memories(reading, &filter, spared).await?;
                former.retain(|id| id.starts_with(&prefix));
                Box::pin(self.purge_former(reading, &former, spared, Expected::Absent)).await?;
            }
        }
        Ok(())
    }
}
