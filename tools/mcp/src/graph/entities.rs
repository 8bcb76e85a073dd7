//! Writes of entities.
//!
//! They do not depend on the space's embedder. While it is down, an entity's content is *deferred*:
//! it goes into a property, which is not embedded, and moves back when the embedder answers again.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use engram_client::{Outcome, types};

use super::records::{DEFERRED, Entity, Stored, entity_id};
use super::{Graph, concurrently, get_many};
use crate::error::{Error, is_conflict, may_be_embedder};
use crate::limits::ATTEMPTS_MAX;

/// Between two attempts to index deferred entities.
const DEFERRED_PAUSE: Duration = Duration::from_secs(15);

/// Observations for the entity of that name.
pub(super) type Observations = (String, Vec<String>);

#[derive(Clone, Copy)]
enum Write {
    Create { order: u64 },
    Replace { version: u64 },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Indexed,
    Deferred,
}

impl Graph {
    /// Returns the entities that were new. Of two with one name, the first counts.
    pub async fn create_entities(&self, mut entities: Vec<Entity>) -> Result<Vec<Entity>, Error> {
        entities.iter().try_for_each(Entity::check)?;
        let _exclusive = self.lock.write().await;
        let ids = Vec::from_iter(entities.iter().map(|entity| entity_id(&entity.name)));
        let mut known = HashSet::new();
        for memory in get_many(&self.space, &ids).await? {
            let Some(stored) = Entity::from_memory(&memory) else {
                return Err(Error::Invalid(format!(
                    "a memory that is not an entity has the id {:?}; forget it, or use another name",
                    memory.id
                )));
            };
            known.insert(stored.record.name);
        }
        entities.retain(|entity| known.insert(entity.name.clone()));
        let orders = self.reserve_orders(entities.len())..;
        let writes = entities.iter().zip(orders);
        let writes = writes.map(|(entity, order)| self.store(entity, Write::Create { order }));
        let created = concurrently(writes).await.map_err(Error::incomplete)?;
        let entities = entities.into_iter().zip(created);
        Ok(entities.filter_map(|(it, new)| new.then_some(it)).collect())
    }

    /// Returns the observations that were new, for each addition. An unknown entity fails the call
    /// before anything is written.
    pub async fn add_observations(
        &self,
        additions: &[Observations],
    ) -> Result<Vec<Vec<String>>, Error> {
        let _exclusive = self.lock.write().await;
        let mut entities = self.entities_of(additions).await?;
        let mut places: HashMap<&str, Vec<usize>> = HashMap::new();
        for (place, (name, _)) in additions.iter().enumerate() {
            if !entities.contains_key(name) {
                return Err(not_found(name));
            }
            places.entry(name).or_default().push(place);
        }
        let mut edits = Vec::new();
        for (name, places) in places {
            let stored = entities.remove(name).ok_or_else(|| not_found(name))?;
            let add = move |entity: &mut Entity| {
                let added = |&place: &usize| (place, add_new(entity, &additions[place].1));
                Vec::from_iter(places.iter().map(added))
            };
            let mut planned = stored.record.clone();
            add(&mut planned);
            planned.check()?;
            edits.push(async move { self.edit(stored, add).await?.ok_or_else(|| not_found(name)) });
        }
        let added = concurrently(edits).await.map_err(Error::incomplete)?;
        let mut added = Vec::from_iter(added.into_iter().flatten());
        added.sort_unstable_by_key(|(place, _)| *place);
        Ok(added.into_iter().map(|(_, texts)| texts).collect())
    }

    pub async fn delete_observations(&self, deletions: &[Observations]) -> Result<(), Error> {
        let _exclusive = self.lock.write().await;
        let mut unwanted: HashMap<&str, HashSet<&str>> = HashMap::new();
        for (name, texts) in deletions {
            let texts = texts.iter().map(String::as_str);
            unwanted.entry(name).or_default().extend(texts);
        }
        let mut edits = Vec::new();
        for (name, stored) in self.entities_of(deletions).await? {
            let unwanted = unwanted.remove(name.as_str()).unwrap_or_default();
            edits.push(self.edit(stored, move |entity: &mut Entity| {
                (entity.observations).retain(|text| !unwanted.contains(text.as_str()));
            }));
        }
        concurrently(edits).await.map_err(Error::incomplete)?;
        Ok(())
    }

    /// Also deletes the relations of these names, whether or not they have an entity.
    pub async fn delete_entities(&self, names: &[String]) -> Result<(), Error> {
        let _exclusive = self.lock.write().await;
        // Entities go first. Forgetting one removes its associations, so a relation that another
        // process creates meanwhile must either be found below or get its association afterwards.
        let entities = self.entities(names).await?;
        let forgets = entities.keys().map(|name| {
            self.space.forget_with(types::ForgetRequest {
                id: entity_id(name),
                ..Default::default()
            })
        });
        concurrently(forgets).await.map_err(Error::incomplete)?;
        let names: HashSet<&str> = names.iter().map(String::as_str).collect();
        let relations = self.relations_of(&names).await.map_err(Error::incomplete)?;
        let removals = relations.iter().map(|it| self.remove_relation(&it.record));
        concurrently(removals).await.map_err(Error::incomplete)?;
        Ok(())
    }

    /// Indexes the entities that were deferred, by any process, and from then on those that this one
    /// defers. It never returns.
    #[allow(clippy::disallowed_methods, reason = "no simulation runs this server")]
    pub async fn index_deferred_entities(&self, warn: fn(&str)) {
        let mut has_warned = false;
        loop {
            match self.index_deferred_once().await {
                Ok(()) => {
                    has_warned = false;
                    self.is_deferring.store(false, Ordering::Relaxed);
                    self.deferred.notified().await;
                }
                Err(error) => {
                    if !std::mem::replace(&mut has_warned, true) {
                        warn(&format!(
                            "changed entities are stored, but search misses them for now: {error}"
                        ));
                    }
                    tokio::time::sleep(DEFERRED_PAUSE).await;
                }
            }
        }
    }

    /// The writer that wins a conflict indexes or defers the entity itself.
    async fn index_deferred_once(&self) -> Result<(), Error> {
        let filter = format!("exists(property.{DEFERRED})");
        let mut refused = Ok(());
        for stored in self.list(&filter, Entity::from_memory).await? {
            let version = stored.version;
            let write = self.write(&stored.record, Write::Replace { version }, Content::Indexed);
            match write.await {
                Ok(_) => self.is_deferring.store(false, Ordering::Relaxed),
                Err(error) if may_be_embedder(&error) => return Err(error.into()),
                // One text that the embedder refuses must not hold up the others.
                Err(error) => refused = Err(error.into()),
            }
        }
        refused
    }

    /// Those that exist, by name.
    pub(super) async fn entities(
        &self,
        names: &[String],
    ) -> Result<HashMap<String, Stored<Entity>>, Error> {
        let ids: HashSet<String> = names.iter().map(|name| entity_id(name)).collect();
        let memories = get_many(&self.space, &Vec::from_iter(ids)).await?;
        let entities = memories.iter().filter_map(Entity::from_memory);
        Ok(entities.map(|it| (it.record.name.clone(), it)).collect())
    }

    async fn entities_of(
        &self,
        changes: &[Observations],
    ) -> Result<HashMap<String, Stored<Entity>>, Error> {
        let names = Vec::from_iter(changes.iter().map(|(name, _)| name.clone()));
        self.entities(&names).await
    }

    /// Applies `change` to the newest version. `None` if the entity was deleted meanwhile.
    async fn edit<T>(
        &self,
        mut stored: Stored<Entity>,
        change: impl Fn(&mut Entity) -> T,
    ) -> Result<Option<T>, Error> {
        for _ in 0..ATTEMPTS_MAX {
            let (mut entity, version) = (stored.record.clone(), stored.version);
            let result = change(&mut entity);
            entity.check()?;
            if entity == stored.record || self.store(&entity, Write::Replace { version }).await? {
                return Ok(Some(result));
            }
            let memory = self.space.get(&entity_id(&entity.name)).await?;
            match memory.as_ref().and_then(Entity::from_memory) {
                Some(newer) => stored = newer,
                None => return Ok(None),
            }
        }
        Err(Error::Invalid(format!(
            "other writers keep changing the entity {:?}",
            stored.record.name
        )))
    }

    /// False if another writer came first.
    async fn store(&self, entity: &Entity, write: Write) -> Result<bool, Error> {
        let mut in_doubt = None;
        if !self.is_deferring.load(Ordering::Relaxed) {
            match self.write(entity, write, Content::Indexed).await {
                Err(error) if may_be_embedder(&error) => {
                    self.is_deferring.store(true, Ordering::Relaxed);
                    in_doubt = (error.outcome != Outcome::NotApplied).then_some(error);
                }
                written => return Ok(written?),
            }
        }
        let written = self.write(entity, write, Content::Deferred).await;
        self.deferred.notify_one();
        match (written, in_doubt) {
            // Both writes have the same condition, so the success of one rules out the other.
            (Ok(true), _) => Ok(true),
            (_, Some(unknown)) => Err(unknown.into()),
            (written, None) => Ok(written?),
        }
    }

    async fn write(
        &self,
        entity: &Entity,
        write: Write,
        content: Content,
    ) -> Result<bool, engram_client::Error> {
        let written = match write {
            Write::Create { order } => {
                let mut memory = entity.to_memory(order);
                if content == Content::Deferred {
                    let text = std::mem::take(&mut memory.content);
                    memory.set_property(DEFERRED, text);
                }
                let request = types::RememberRequest {
                    memory: Some(memory),
                    expected_version: Some(0),
                    ..Default::default()
                };
                Box::pin(self.space.remember_with(request)).await.map(drop)
            }
            // An update keeps the labels and properties that other programs have added.
            Write::Replace { version } => {
                let mut request = types::UpdateRequest {
                    id: entity_id(&entity.name),
                    expected_version: Some(version),
                    content: Some(entity.content()),
                    ..Default::default()
                };
                match content {
                    Content::Indexed => request.unset_properties.push(DEFERRED.to_owned()),
                    Content::Deferred => {
                        let text = serde_json::Value::from(request.content.replace(String::new()));
                        (request.set_properties).insert(DEFERRED.to_owned(), text.into());
                    }
                }
                Box::pin(self.space.update(request)).await.map(drop)
            }
        };
        match written {
            Err(error) if is_conflict(&error) => Ok(false),
            written => written.map(|()| true),
        }
    }
}

/// Appends the texts that the entity did not have before, and returns them.
fn add_new(entity: &mut Entity, texts: &[String]) -> Vec<String> {
    let known: HashSet<&String> = entity.observations.iter().collect();
    let new = Vec::from_iter(texts.iter().filter(|text| !known.contains(text)).cloned());
    entity.observations.extend_from_slice(&new);
    new
}

/// In the words of the reference server, which prompts and clients may rely on.
fn not_found(name: &str) -> Error {
    Error::Invalid(format!("Entity with name {name} not found"))
}
