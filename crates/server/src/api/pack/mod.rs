//! Packs (ADR 0054): what one is made from, and the operations on one.
//!
//! A process that opens a pack runs these services without a disk or a network. Its only space has the pack's settings and one
//! empty partition, and every read of that partition goes to the pack instead. So the operations are the server's own.

mod answers;
mod input;
mod text_source;

use std::sync::Arc;

use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::control::{LocalFallback, NewSpace, TextSettings};
use engram_pack::Pack;

use super::base::failure::Failure;
use super::query::QueryRoom;
use super::{WAIT_DEFAULT, stands_on};

/// The operations that make and open packs. They keep no state.
#[derive(Clone)]
pub struct PackRoom {
    below: Arc<QueryRoom>,
}

stands_on!(PackRoom, QueryRoom);

impl PackRoom {
    pub(super) fn new(below: QueryRoom) -> Self {
        Self {
            below: Arc::new(below),
        }
    }

    /// To be called once, on a new node, before it takes calls.
    #[cfg_attr(
        not(feature = "rocksdb"),
        expect(dead_code, reason = "only local mode opens packs")
    )]
    pub(crate) async fn serve_pack(&self, pack: Arc<Pack>) -> Result<(), Failure> {
        let (origin, deadline) = (pack.origin(), self.router().deadline(WAIT_DEFAULT));
        let space = NewSpace {
            config: origin.config.clone(),
            replicas: 1,
            placement: vec![vec![self.router().local()]],
            local_fallback: LocalFallback::default(),
        };
        let text = origin
            .analyser
            .map(|_| TextSettings::new(origin.embedder.clone()));
        let (id, _) = self
            .create_when_free(&space, (text, None, 0), None, deadline)
            .await?;
        self.wait_for_map(deadline, |map| map.spaces.contains_key(&id))
            .await;
        if !pack.has_short_ids() {
            self.change_extensions(id, ExtensionChange::KeepLongIds, deadline)
                .await?;
        }
        self.read_from(pack, |pack, query| Box::pin(answers::answer(pack, query)));
        Ok(())
    }
}
