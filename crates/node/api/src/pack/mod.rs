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
use futures::future::BoxFuture;

use super::WAIT_DEFAULT;
use super::admin::AdminRoom;
use super::base::Base;
use super::base::failure::Failure;

/// The operations that make and open packs. They keep no state.
#[derive(Clone)]
pub struct PackRoom {
    base: Arc<Base>,
    admin: Arc<AdminRoom>,
}

impl PackRoom {
    pub fn new(base: Arc<Base>, admin: Arc<AdminRoom>) -> Self {
        Self { base, admin }
    }

    /// To be called once, on a new node, before it takes calls.
    pub fn serve_pack(&self, pack: Arc<Pack>) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async move {
            let (origin, deadline) = (pack.origin(), self.base.router().deadline(WAIT_DEFAULT));
            let space = NewSpace {
                config: origin.config.clone(),
                replicas: 1,
                placement: vec![vec![self.base.router().local()]],
                local_fallback: LocalFallback::default(),
            };
            let text = origin
                .analyser
                .map(|_| TextSettings::new(origin.embedder.clone()));
            let (id, _) = self
                .admin
                .create_when_free(&space, (text, None, 0), None, deadline)
                .await?;
            self.base
                .wait_for_map(deadline, |map| map.spaces.contains_key(&id))
                .await;
            let change = ExtensionChange::Renumber(pack.numbering().clone());
            self.base.change_extensions(id, change, deadline).await?;
            self.base
                .read_from(pack, |pack, query| Box::pin(answers::answer(pack, query)));
            Ok(())
        })
    }
}
