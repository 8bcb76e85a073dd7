//! Clients add documents, and then edit or forget them. They never repeat a call, and some have short deadlines.
//!
//! What must hold after the faults: a document whose add was acknowledged has exactly the chunks, links and names of
//! one version, which is the last acknowledged one or the attempt after it. No fault loses or fills a disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engram_client::{Client, types as v1};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::text::{NAME_LABEL, NAME_PREFIX};
use engram_server::embedding::Hashed;
use futures::future::{join_all, try_join_all};
use rand::RngExt as _;

use crate::plan::Host;
use crate::scenario::{self, Healing, retry};
use crate::world::ClientContext;

const SPACE: &str = "documents";
const WRITERS: u8 = 6;
/// Of one writer. The chunks of all fit one page of a listing.
const DOCUMENTS_MAX: u8 = 26;
const DOCUMENT_PAUSE: Duration = Duration::from_millis(200);
const CALL_LIMIT: Duration = Duration::from_secs(4);
/// The faults wait this long for the space.
const SETUP: Duration = Duration::from_secs(2);
/// Before each audit. A node repeats a resumed repair after 10 s, which must do no harm.
const RECOVERY: Duration = Duration::from_secs(15);
const AUDITS_MAX: usize = 6;

/// How the name in each chunk begins. It ends with the document's id, and is one word, so it has no parts to share.
type Version = &'static [&'static str];

const ADDED: Version = &["Ada"];
const EDITED: Version = &["Alan"];
const GROWN: Version = &["Grace", "Edsger", "Barbara"];
const FORGOTTEN: Version = &[];
const CHANGES: [&[Version]; 5] = [
    &[EDITED],
    &[GROWN],
    &[FORGOTTEN],
    &[EDITED, GROWN],
    &[GROWN, FORGOTTEN],
];

fn chunks(id: &str, version: Version) -> Vec<String> {
    let filler = "kettle ".repeat(Hashed::TOKENS_MAX - 2);
    Vec::from_iter(version.iter().map(|it| format!("{filler}by {it}{id}")))
}

struct Document {
    id: String,
    acknowledged: Version,
    attempted: Version,
}

struct Writer {
    number: u8,
    context: ClientContext,
    /// It makes one attempt, at one node.
    node: Client,
}

impl Writer {
    /// Returns whether the call was acknowledged.
    async fn add(&self, id: &str) -> bool {
        let request = v1::AddRequest {
            documents: vec![v1::Document {
                id: id.to_owned(),
                text: chunks(id, ADDED).concat(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let space = self.node.space(SPACE);
        let adding = Box::pin(space.add(request));
        let answer = self.context.seams.timeout(CALL_LIMIT, adding).await;
        matches!(answer, Ok(Ok(added)) if added.complete)
    }

    /// Returns whether the call was acknowledged.
    async fn change(&self, id: &str, version: Version, limit: Duration) -> bool {
        let space = self.node.with_deadline(limit).space(SPACE);
        if version == FORGOTTEN {
            return Box::pin(space.forget(id)).await.is_ok();
        }
        let request = v1::UpdateRequest {
            id: id.to_owned(),
            content: Some(chunks(id, version).join(" ")),
            ..Default::default()
        };
        Box::pin(space.update(request)).await.is_ok()
    }

    /// Takes a document through its changes, up to the first that fails. `None` if its add does.
    async fn write(&mut self, id: String) -> Option<Document> {
        let began = self.context.clock.now();
        if !self.add(&id).await {
            return None;
        }
        let add_time = self.context.clock.now() - began;
        let mut document = Document {
            id,
            acknowledged: ADDED,
            attempted: ADDED,
        };
        let changes = CHANGES[self.context.rng.random_range(0..CHANGES.len())];
        for &version in changes {
            let limit = match self.context.rng.random_bool(0.3) {
                true => add_time.mul_f64(self.context.rng.random_range(0.3..3.0)),
                false => CALL_LIMIT,
            };
            document.attempted = version;
            if !self.change(&document.id, version, limit).await {
                break;
            }
            document.acknowledged = version;
        }
        Some(document)
    }

    async fn work(mut self, healing: Healing) -> Vec<Document> {
        let mut documents = Vec::new();
        for number in 0..DOCUMENTS_MAX {
            let [writer, letter] = [self.number, number].map(|it| char::from(b'a' + it));
            documents.extend(self.write(format!("mar{writer}{letter}ton")).await);
            if healing.has_begun() && !documents.is_empty() {
                break;
            }
            self.context.clock.sleep(DOCUMENT_PAUSE).await;
        }
        documents
    }
}

async fn list(context: &ClientContext, filter: String) -> Result<Vec<v1::Memory>, String> {
    let space = context.client.space(SPACE);
    let request = v1::ListRequest {
        filter,
        limit: LIST_LIMIT_MAX as u32,
        ..Default::default()
    };
    let page = retry(&context.clock, || space.list(request.clone())).await?;
    Ok(page.memories)
}

async fn targets(context: &ClientContext, id: &str) -> Result<BTreeSet<String>, String> {
    let space = context.client.space(SPACE);
    let request = v1::NeighborsRequest {
        id: id.to_owned(),
        ..Default::default()
    };
    let answer = retry(&context.clock, || space.neighbors(request.clone())).await?;
    Ok(answer.edges.into_iter().map(|edge| edge.to).collect())
}

impl Document {
    /// Checks the chunks and names, and returns the targets that each chunk must link to.
    fn check(&self, stored: &[v1::Memory]) -> Result<BTreeMap<String, BTreeSet<String>>, String> {
        let id = &self.id;
        let own = Vec::from_iter(stored.iter().filter(|it| it.id.starts_with(id)));
        let with_ids = |version: Version| {
            let mut ids = Vec::new();
            for text in chunks(id, version) {
                ids.push(own.iter().find(|it| it.content == text)?.id.clone());
            }
            (ids.len() == own.len()).then_some((version, ids))
        };
        let versions = [self.acknowledged, self.attempted];
        let Some((version, ids)) = versions.into_iter().find_map(with_ids) else {
            let found = Vec::from_iter(own.iter().map(|it| it.content.replace("kettle ", "")));
            return Err(format!(
                "{id} has the chunks {found:?}, not one of {versions:?}"
            ));
        };
        let (mut links, mut names) = (BTreeMap::new(), BTreeSet::new());
        for (place, person) in version.iter().enumerate() {
            let name = format!("{NAME_PREFIX}{}{id}", person.to_lowercase());
            let mut targets = BTreeSet::from([name.clone()]);
            targets.extend(ids.get(place + 1).cloned());
            targets.extend((place > 0).then(|| id.clone()));
            links.insert(ids[place].clone(), targets);
            names.insert(name);
        }
        let found = stored
            .iter()
            .filter(|it| it.id.ends_with(id) && it.id != *id);
        let found = BTreeSet::from_iter(found.map(|it| it.id.clone()));
        match found == names {
            true => Ok(links),
            false => Err(format!("{id} has the names {found:?}, not {names:?}")),
        }
    }
}

async fn audit(context: &ClientContext, documents: &[Document]) -> Result<(), String> {
    let mut stored = list(context, String::new()).await?;
    stored.extend(list(context, format!("label = {NAME_LABEL:?}")).await?);
    let mut links = BTreeMap::new();
    for document in documents {
        links.extend(document.check(&stored)?);
    }
    let reads = Vec::from_iter(links.keys().map(|id| targets(context, id)));
    let found = try_join_all(reads).await?;
    for ((id, expected), found) in links.iter().zip(found) {
        if found != *expected {
            return Err(format!("{id} links to {found:?}, not to {expected:?}"));
        }
    }
    Ok(())
}

async fn work(
    context: ClientContext,
    writers: Vec<Writer>,
    healing: Healing,
) -> Result<(), String> {
    let request = v1::CreateSpaceRequest {
        name: SPACE.into(),
        embedder: "hashed-8".into(),
        partitions: 3,
        replicas: 3,
        if_not_exists: true,
        ..Default::default()
    };
    let (client, clock) = (&context.client, &context.clock);
    retry(clock, || client.create_space(request.clone())).await?;
    let writers = Vec::from_iter(writers.into_iter().map(|it| it.work(healing.clone())));
    let documents = Vec::from_iter(join_all(writers).await.into_iter().flatten());
    if documents.is_empty() {
        return Err("no add was acknowledged".into());
    }
    let mut verdict = Ok(());
    for _ in 0..AUDITS_MAX {
        clock.sleep(RECOVERY).await;
        verdict = audit(&context, &documents).await;
        if verdict.is_ok() {
            break;
        }
    }
    verdict
}

pub fn run(seed: u64) -> Vec<String> {
    let mut plan = scenario::plan(seed, &[], scenario::draw_fault);
    plan.safety += SETUP;
    for fault in &mut plan.faults {
        fault.at += SETUP;
    }
    scenario::play(&plan, |world, healing| {
        let writer = |number: u8| Writer {
            number,
            context: world.client(0),
            node: world.pinned_client(0, Host(usize::from(number) % plan.nodes), CALL_LIMIT),
        };
        let writers = (0..WRITERS).map(writer).collect();
        work(world.client(0), writers, healing)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_become_whole_without_a_repetition() {
        assert_eq!(scenario::violations(run, 1), [""; 0]);
    }
}
