//! The vectors of texts: from the cache, or else from the space's embedder.
//!
//! The cache is the vectors that spaces already store, found by BLAKE3(model, text). So it is
//! replicated, takes no room of its own, and holds nothing that was forgotten (ADR 0024).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::text::VectorKey;
use futures::future::join_all;

use super::text_answers::CachedQuery;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::embedding::{EmbedError, EmbedErrorKind, Embedded, Model, Purpose};
use crate::memories::MemoriesRoom;

/// Other spaces of the same model in which a text's vector is looked up: those created closest to
/// the space that is written.
const CACHE_SPACES_MAX: usize = 8;
/// Keys in one lookup, so that its answer fits a message.
const CACHE_KEYS_MAX: usize = 512;
/// How long a space may take to answer a lookup; after that, the model is asked.
const CACHE_WAIT: Duration = Duration::from_millis(500);

/// The model that embeds, and the space that it embeds for.
#[derive(Clone, Copy)]
pub(crate) struct Embedder<'a> {
    pub space: &'a SpaceRecord,
    pub name: &'a str,
    pub identity: &'a str,
}

impl<'a> Embedder<'a> {
    pub fn of(space: &'a SpaceRecord) -> Option<Self> {
        Some(Self {
            space,
            name: space.embedder()?,
            identity: &space.config.embedding_model,
        })
    }
}

/// The vector of one text.
pub(crate) struct TextVector {
    pub key: VectorKey,
    pub vector: Vec<f32>,
    pub truncated: bool,
    pub is_cached: bool,
}

impl MemoriesRoom {
    /// One vector for each text. Equal texts are embedded once.
    pub(crate) async fn vectors(
        &self,
        embedder: Embedder<'_>,
        texts: &[&str],
        deadline: Deadline,
    ) -> Result<Vec<TextVector>, Failure> {
        let key = |text: &&str| VectorKey::of(embedder.identity, text);
        let keys: Vec<VectorKey> = texts.iter().map(key).collect();
        let mut missing: BTreeMap<_, _> = keys.iter().copied().zip(texts).collect();
        let cached = self.look_up(embedder, &keys, deadline).await;
        let owned = |text: &&str| (*text).to_owned();
        let hits = cached.keys().filter_map(|key| missing.remove(key));
        let hits: Vec<String> = hits.map(owned).collect();

        let mut found = BTreeMap::new();
        if !hits.is_empty() {
            let exceeds =
                (self.base.embedders()).exceeds_limit(embedder.name, embedder.identity, hits);
            let exceeds = self.before(deadline, exceeds).await?;
            let entry = |((key, vector), truncated)| (key, Embedded { vector, truncated });
            found.extend(cached.into_iter().zip(exceeds).map(entry));
        }
        if !missing.is_empty() {
            let texts = missing.values().copied().map(owned).collect();
            let embedded = self.embed(embedder, texts, Purpose::Document, deadline);
            found.extend(missing.keys().copied().zip(embedded.await?));
        }
        let (misses, hits) = (missing.len(), keys.len() - missing.len());
        metrics::counter!("engram_embedding_cache_hits_total").increment(hits as u64);
        metrics::counter!("engram_embedding_cache_misses_total").increment(misses as u64);

        let vector = |key: VectorKey| {
            let lost = || Failure::Internal("the embedder returned too few vectors".into());
            let Embedded { vector, truncated } = found.get(&key).cloned().ok_or_else(lost)?;
            Ok(TextVector {
                key,
                vector,
                truncated,
                is_cached: missing.remove(&key).is_none(),
            })
        };
        keys.into_iter().map(vector).collect()
    }

    /// Runs the model.
    pub(crate) async fn embed(
        &self,
        Embedder { name, identity, .. }: Embedder<'_>,
        texts: Vec<String>,
        purpose: Purpose,
        deadline: Deadline,
    ) -> Result<Vec<Embedded>, Failure> {
        let budget = deadline.left(self.base.seams());
        let embedders = &self.base.inner.embedders;
        let embedded = embedders
            .embed(name, identity, texts, purpose, budget)
            .await;
        embedded.map_err(|error| self.with_pause(error.into(), name, purpose))
    }

    /// What an embedder produces for a space that gets it now. That is its earlier model if the space must
    /// have that `identity`.
    /// The first call loads the model, or asks its provider.
    pub(crate) async fn model(
        &self,
        name: &str,
        identity: Option<&str>,
        deadline: Deadline,
    ) -> Result<Model, Failure> {
        let choose = async {
            let earlier = self.base.embedders().earlier_model(name).await?;
            match earlier.filter(|it| identity == Some(&it.identity)) {
                Some(model) => Ok(model),
                None => self.base.embedders().model(name).await,
            }
        };
        let model = self.before(deadline, choose).await;
        model.map_err(|failure| self.with_pause(failure, name, Purpose::Query))
    }

    fn with_pause(&self, failure: Failure, name: &str, purpose: Purpose) -> Failure {
        match (failure, self.base.embedders().pause(name, purpose)) {
            (Failure::Embedder(cause), wait)
                if cause.kind == EmbedErrorKind::Busy && !wait.is_zero() =>
            {
                Failure::EmbedderPaused { cause, wait }
            }
            (failure, _) => failure,
        }
    }

    /// After [`Self::vectors`] has failed: for which texts it would not ask the provider again.
    /// `None` if the provider has sent no vector, or no time is left to store any.
    pub(crate) async fn at_hand(
        &self,
        embedder: Embedder<'_>,
        texts: &[&str],
        deadline: Deadline,
    ) -> Option<Vec<bool>> {
        let (mut found, mut keys) = (Vec::new(), Vec::new());
        for text in texts {
            found.push(self.base.embedders().has_unclaimed(embedder.name, text));
            keys.push(VectorKey::of(embedder.identity, text));
        }
        if !found.contains(&true) || deadline.has_passed(self.base.seams()) {
            return None;
        }
        let cached = self.look_up(embedder, &keys, deadline).await;
        for (is_found, key) in found.iter_mut().zip(&keys) {
            *is_found |= cached.contains_key(key);
        }
        Some(found)
    }

    /// Waits for an embedder no longer than the call may take.
    pub(crate) async fn before<T>(
        &self,
        deadline: Deadline,
        work: impl Future<Output = Result<T, EmbedError>> + Send,
    ) -> Result<T, Failure> {
        let seams = self.base.seams();
        let late = |_| EmbedError {
            kind: EmbedErrorKind::Deadline,
            message:
                "the embedder did not answer before the deadline; its model may still be loading"
                    .into(),
        };
        Ok(seams
            .timeout(deadline.left(seams), work)
            .await
            .map_err(late)??)
    }

    /// Asks the space itself, then the others. A key decides its vector, so any replica may answer,
    /// and one that does not costs only time.
    async fn look_up(
        &self,
        embedder: Embedder<'_>,
        keys: &[VectorKey],
        deadline: Deadline,
    ) -> BTreeMap<VectorKey, Vec<f32>> {
        let own = [embedder.space.clone()];
        let mut found = BTreeMap::new();
        for spaces in [&own[..], &self.cache_spaces(embedder)] {
            let mut wanted = keys.to_vec();
            wanted.retain(|key| !found.contains_key(key));
            for keys in wanted.chunks(CACHE_KEYS_MAX) {
                let asked = spaces.iter().map(|it| self.look_up_in(it, keys, deadline));
                found.extend(join_all(asked).await.into_iter().flatten());
            }
        }
        found
    }

    fn cache_spaces(&self, embedder: Embedder<'_>) -> Vec<SpaceRecord> {
        let (map, own) = (self.base.router().map(), &embedder.space.config);
        // A cosine space stores its vectors normalised, so only an equal metric shares them.
        // Between tenants, a hit would tell what another space holds, and a device could plant vectors.
        let has_tenants = !map.tenancy.keys.is_empty();
        let shares = |other: &&SpaceRecord| {
            embedder.space.scope().is_none()
                && other.config.space != own.space
                && other.embedder().is_some()
                && other.config.embedding_model == embedder.identity
                && other.config.metric == own.metric
        };
        let mut spaces: Vec<&SpaceRecord> = match has_tenants {
            true => map.family(embedder.space).filter(shares).collect(),
            false => {
                let earlier = map.spaces.range(..own.space).rev().map(|(_, it)| it);
                let later = map.spaces.range(own.space..).map(|(_, it)| it);
                let earlier = earlier.filter(shares).take(CACHE_SPACES_MAX);
                earlier
                    .chain(later.filter(shares).take(CACHE_SPACES_MAX))
                    .collect()
            }
        };
        spaces.sort_by_key(|it| {
            (
                it.config.space.0.abs_diff(own.space.0),
                Reverse(it.config.space),
            )
        });
        spaces.into_iter().take(CACHE_SPACES_MAX).cloned().collect()
    }

    async fn look_up_in(
        &self,
        space: &SpaceRecord,
        keys: &[VectorKey],
        deadline: Deadline,
    ) -> Vec<(VectorKey, Vec<f32>)> {
        let wait = (deadline.left(self.base.seams()) / 8).min(CACHE_WAIT);
        let reading = Reading::new(space, &Freshness::Stale, self.base.router().deadline(wait));
        let (filter, keys) = (space.confine(""), keys.to_vec());
        let (query, mut positions) = (CachedQuery { filter, keys }, Positions::default());
        let answers = self.base.collect(&reading, query, &mut positions).await;
        answers.into_iter().flatten().flatten().collect()
    }
}
