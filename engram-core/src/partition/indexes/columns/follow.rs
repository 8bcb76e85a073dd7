//! Takes the commit of a statement into the columns while its records are still decoded. More statements are likely
//! to follow, and the next one would have to read them all again.

use std::sync::Arc;

use super::ColumnIndex;
use super::version::Version;
use crate::partition::changes::ChangeSet;
use crate::partition::records::StateRecord;

impl ColumnIndex {
    /// `changes` must be the last that were noted. Never waits: whatever it leaves out, the next reader catches up on.
    pub fn follow(&self, changes: ChangeSet, state: &StateRecord) {
        let (Some(log), Some(_advancing)) = (&self.log, self.shared.advancing.try_lock()) else {
            return;
        };
        let count = changes.subjects().count();
        let is_next = |it: &Arc<Version>| {
            count > 0 && it.progress.position + count == log.end() && !it.progress.has_overlay()
        };
        if let Some(mut version) = self.latest().filter(is_next)
            && changes.edges.keys().eq(changes.edge_properties.keys())
        {
            let next = Arc::make_mut(&mut version);
            next.take_in(changes, state);
            next.progress.position = log.end();
            self.offer(&version);
        }
    }
}

impl Version {
    /// Removed edges come first, so that the removal of a hub need not visit them.
    fn take_in(&mut self, changes: ChangeSet, state: &StateRecord) {
        let mut live = Vec::new();
        let edges = changes
            .edges
            .iter()
            .zip(changes.edge_properties.into_values());
        for ((key, edge), properties) in edges {
            if edge.is_changed() || properties.is_changed() {
                let value = edge.now().map(|it| (&it.to, it.state.value()));
                match value.filter(|it| it.1.is_live()) {
                    Some(value) => live.push((key, value, properties.into_now())),
                    None => self.remove_edge(key),
                }
            }
        }
        for (hash, touched) in changes.memories.iter().filter(|it| it.1.is_changed()) {
            // A reader corrects this where its time says otherwise.
            let record = touched.now().filter(|_| !self.progress.has_expired(*hash));
            self.set_memory(*hash, record);
        }
        for (key, (target, value), properties) in live {
            let properties = properties.unwrap_or_default().into_values();
            self.set_edge(key, (target, &value), &properties, state);
        }
    }
}
