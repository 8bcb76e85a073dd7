//! A memory as it travels between a device and the hub.

use serde::{Deserialize, Serialize};

use super::{InvalidChange, Version, invalid, require};
use crate::derivation::Derivation;
use crate::history::MemoryImage;
use crate::limits::{HASH_SLOTS, MEMORY_ID_BYTES_MAX, TERMS_PER_MEMORY_MAX};
use crate::model::memory_bytes;
use crate::model::{
    HashSlot, Memory, MemoryHash, MemoryId, Metric, PropertyValue, SpaceConfig, Unit, Value,
    Values, check_parts, values_bytes,
};
use crate::text::document::{PROPERTY, is_first_chunk};
use crate::text::{BatchAnalyser, MemoryText, NAME_LABEL, VectorKey};

/// What an item takes beside its texts and its embedding, in bytes.
pub(super) const ITEM_BYTES: usize = 256;
const TERM_BYTES: usize = 10;
/// How far the squared length of a stored cosine embedding may be from 1.
const NORM_TOLERANCE: f32 = 1e-2;

/// A memory with its embedding. Its *body* is the content and the embedding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Image {
    /// Without `values` and the expiry, which its format leaves out.
    memory: Memory,
    values: Values,
    expires_at_millis: Option<u64>,
    embedding: Option<Vec<f32>>,
    /// The space's embedder made the embedding.
    is_embedded: bool,
    /// Not sent: the node that receives the image derives it before the log.
    text: Option<MemoryText>,
    /// The digest of the body, if that is left out because the receiver should have it.
    omitted: Option<[u8; 16]>,
}

fn body_digest(content: &str, embedding: Option<&[f32]>) -> [u8; 16] {
    let bits = Vec::from_iter(embedding.into_iter().flatten().map(|it| it.to_le_bytes()));
    let mut hasher = blake3::Hasher::new();
    hasher.update(&(content.len() as u64).to_le_bytes());
    hasher
        .update(content.as_bytes())
        .update(bits.as_flattened());
    let mut digest = [0; 16];
    hasher.finalize_xof().fill(&mut digest);
    digest
}

impl Image {
    pub fn of(image: MemoryImage) -> Self {
        let mut memory = image.memory;
        Self {
            values: std::mem::take(&mut memory.values),
            expires_at_millis: memory.expires_at_millis.take(),
            memory,
            embedding: image.embedding,
            is_embedded: (image.text.as_ref()).is_some_and(|text| text.vector_key.is_some()),
            text: image.text,
            omitted: None,
        }
    }

    pub fn to_send(image: MemoryImage, has_body: bool) -> Self {
        let mut image = Self {
            text: None,
            ..Self::of(image)
        };
        if !has_body {
            let (content, embedding) = (&mut image.memory.content, image.embedding.take());
            image.omitted = Some(body_digest(&std::mem::take(content), embedding.as_deref()));
        }
        image
    }

    #[must_use]
    pub fn updated_millis(&self) -> u64 {
        self.memory.updated.millis()
    }

    /// The image as it is, without a body if that was left out.
    #[must_use]
    pub fn into_memory(self) -> MemoryImage {
        let memory = Memory {
            values: self.values,
            expires_at_millis: self.expires_at_millis,
            ..self.memory
        };
        MemoryImage {
            memory,
            embedding: self.embedding,
            text: self.text,
        }
    }

    pub(crate) fn has_body(&self) -> bool {
        self.omitted.is_none()
    }

    /// Takes a body that was left out from the receiver's memory. `None` if that has another.
    pub fn completed(self, own: Option<&MemoryImage>) -> Option<MemoryImage> {
        let (omitted, mut image) = (self.omitted, self.into_memory());
        if let Some(digest) = omitted {
            let own = own
                .filter(|it| body_digest(&it.memory.content, it.embedding.as_deref()) == digest)?;
            image.memory.content.clone_from(&own.memory.content);
            (image.embedding, image.text) = (own.embedding.clone(), own.text.clone());
        }
        Some(image)
    }

    fn bytes(&self) -> usize {
        let (memory, embedding) = (&self.memory, self.embedding.as_ref());
        // A character of Chinese text makes up to two terms.
        let wide = memory
            .content
            .bytes()
            .filter(|byte| !byte.is_ascii())
            .count();
        let terms = (memory.content.len() + 6 * wide).min(TERMS_PER_MEMORY_MAX * TERM_BYTES);
        let items = memory.properties.values().map(|value| match value {
            PropertyValue::List(items) => items.len(),
            _ => 0,
        });
        let fields = memory_bytes(memory) + values_bytes(&self.values) + items.sum::<usize>();
        fields + terms + embedding.map_or(0, |it| it.len() * 4)
    }

    /// Whether its embedding, if it has one, is of the space's model.
    pub fn fits(&self, config: &SpaceConfig) -> bool {
        let model = &self.memory.embedding_model;
        (self.embedding.iter()).all(|embedding| config.embedding(embedding.clone(), model).is_ok())
    }

    /// Derives the terms, for a space with a keyword index.
    fn analyse(&mut self, config: &SpaceConfig, analyser: &mut BatchAnalyser) {
        let (content, is_name) = (
            &self.memory.content,
            self.memory.labels.contains(NAME_LABEL),
        );
        let mut text = analyser.text(if is_name { "" } else { content });
        if self.is_embedded && self.embedding.is_some() {
            text.vector_key = Some(VectorKey::of(&config.embedding_model, content));
        }
        self.text = Some(text);
    }

    fn check(&self, config: &SpaceConfig) -> Result<(), InvalidChange> {
        let memory = &self.memory;
        for (key, value) in &self.values {
            value.check(key).map_err(invalid)?;
            require(
                !memory.properties.contains_key(key),
                "a property is given twice",
            )?;
        }
        check_parts(
            &memory.content,
            &memory.labels,
            &memory.properties,
            &self.values,
        )
        .map_err(invalid)?;
        require(memory.confidence <= Unit::ONE, "a confidence is above 1")?;
        let model = &memory.embedding_model;
        require(
            model.len() <= 2 * MEMORY_ID_BYTES_MAX,
            "a model's name is too long",
        )?;
        let Some(embedding) = &self.embedding else {
            return Ok(());
        };
        config
            .embedding(embedding.clone(), model)
            .map_err(invalid)?;
        let norm = embedding.iter().map(|it| it * it).sum::<f32>();
        let is_normalised = config.metric != Metric::Cosine || (norm - 1.0).abs() <= NORM_TOLERANCE;
        require(
            is_normalised,
            "an embedding of a cosine space is not normalised",
        )
    }
}

/// A version of a memory on one side.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MemoryState {
    pub hash: MemoryHash,
    pub slot: HashSlot,
    pub version: Version,
    /// `None` for a forgotten memory, and in a pull for one that is outside.
    pub image: Option<Image>,
    /// The memory exists, but does not pass the device's filter.
    pub is_outside: bool,
}

impl MemoryState {
    /// `None` without an image.
    #[must_use]
    pub fn id(&self) -> Option<&MemoryId> {
        self.image.as_ref().map(|it| &it.memory.id)
    }

    /// Checks a state that another side has sent, and readies it for the log of this space. A space without keywords
    /// gives no analyser.
    ///
    /// # Errors
    /// When the space could not have stored it.
    pub fn prepare(
        &mut self,
        config: &SpaceConfig,
        analyser: Option<&mut BatchAnalyser>,
    ) -> Result<(), InvalidChange> {
        self.version.check()?;
        require(self.slot.0 < HASH_SLOTS, "a hash slot is out of range")?;
        let Some(image) = &mut self.image else {
            return Ok(());
        };
        let id = &image.memory.id;
        let is_named = id.hash() == self.hash && id.hash_slot() == self.slot;
        require(is_named, "a memory is sent under another's hash")?;
        (image.check(config))
            .map_err(|cause| invalid(format!("memory {:?}: {cause}", id.as_str())))?;
        image.text = None;
        if let Some(analyser) = analyser
            && image.has_body()
        {
            image.analyse(config, analyser);
        }
        Ok(())
    }

    /// The memory's id, if it is the first chunk of a document.
    #[must_use]
    pub fn document(&self) -> Option<&MemoryId> {
        let Image { memory, values, .. } = self.image.as_ref()?;
        is_first_chunk(&memory.id, values).then_some(&memory.id)
    }

    /// Whether it is the first of several chunks.
    #[must_use]
    pub fn begins_long_document(&self) -> bool {
        let marks = (self.image.as_ref()).and_then(|it| it.values.get(PROPERTY));
        let is_alone = matches!(marks, Some(Value::Object(it)) if it.get("chunks") == Some(&Value::Integer(1)));
        self.document().is_some() && !is_alone
    }

    /// What the memory was made from, if Engram made it.
    #[must_use]
    pub fn derivation(&self) -> Option<Derivation> {
        let Image { memory, values, .. } = self.image.as_ref()?;
        Derivation::of(memory.id.as_str(), values.get(PROPERTY))
    }

    /// Whether it holds a memory that a purge in the other version erases.
    #[must_use]
    pub fn is_erased_by(&self, other: &Version) -> bool {
        let is_older = |image: &Image| image.memory.created.millis() <= other.purged_millis;
        self.version.purged_millis < other.purged_millis && self.image.iter().any(is_older)
    }

    #[must_use]
    pub fn has_embedding(&self) -> bool {
        (self.image.as_ref()).is_some_and(|image| image.embedding.is_some())
    }

    /// About its size in the receiver's log.
    #[must_use]
    pub fn bytes(&self) -> usize {
        ITEM_BYTES + self.version.vector.bytes() + self.image.as_ref().map_or(0, Image::bytes)
    }
}
