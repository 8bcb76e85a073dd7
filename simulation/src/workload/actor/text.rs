//! A client's calls of the text workload.

use std::time::Duration;

use engram_client::{Error, SpaceClient, types as v1};
use engram_core::text::NAME_LABEL;

use super::{Actor, FORWARDED, consistency};
use crate::history::{Answer, Level, Op};
use crate::text::{Survey, TextAnswer, TextCall, TextMemory, WORDS};
use crate::world::ClientClock;

/// More memories than the workload has.
const HITS_MAX: u32 = 200;
/// The client library would wait a minute, which is as long as the cluster has to recover.
const LONG_CALL_LIMIT: Duration = Duration::from_secs(10);
const BACKFILL_PAUSE: Duration = Duration::from_millis(250);

impl Actor {
    /// Whether the call was acknowledged.
    pub async fn text(&mut self, space: &str, call: TextCall) -> bool {
        let through = self.asked_to_change(FORWARDED);
        let to = through.client.space(space);
        let sent = Box::pin(send(&to, &call, &self.clock));
        let read = |answer| (Answer::Text(answer), None);
        let asked = self.ask(space, Op::Text(call.clone()), sent, read);
        tokio::select! {
            biased;
            answer = asked => answer.is_some(),
            () = self.clock.sleep(LONG_CALL_LIMIT), if call != TextCall::Survey => false,
        }
    }
}

async fn send(to: &SpaceClient, call: &TextCall, clock: &ClientClock) -> Result<TextAnswer, Error> {
    match call.clone() {
        TextCall::Remember { id, content } => {
            to.remember(v1::Memory {
                id,
                content,
                ..Default::default()
            })
            .await?;
        }
        TextCall::Update { id, content } => {
            let content = Some(content);
            to.update(v1::UpdateRequest {
                id,
                content,
                ..Default::default()
            })
            .await?;
        }
        TextCall::Forget { id } => drop(to.forget(&id).await?),
        TextCall::Add { id, text } => {
            let documents = vec![v1::Document {
                id,
                text,
                ..Default::default()
            }];
            to.add(v1::AddRequest {
                documents,
                ..Default::default()
            })
            .await?;
        }
        TextCall::Search { question, level } => return nearest(to, question, level).await,
        TextCall::IndexKeywords => drop(to.index_keywords().await?),
        TextCall::Reembed { embedder } => {
            to.reembed(v1::ReembedRequest {
                embedder,
                drop_history: true,
                ..Default::default()
            })
            .await?;
        }
        TextCall::CancelReembed => {
            to.reembed(v1::ReembedRequest {
                cancel: true,
                ..Default::default()
            })
            .await?;
        }
        TextCall::Survey => return survey(to, clock).await.map(TextAnswer::Surveyed),
    }
    Ok(TextAnswer::Done)
}

fn text_memory(memory: v1::Memory) -> TextMemory {
    TextMemory {
        id: memory.id,
        content: memory.content,
        model: memory.embedding_model,
        vector: memory.embedding,
    }
}

async fn nearest(to: &SpaceClient, query: String, level: Level) -> Result<TextAnswer, Error> {
    let request = v1::SearchRequest {
        query,
        mode: v1::SearchMode::Vector.into(),
        explain: true,
        with_content: true,
        consistency: consistency(level),
        ..Default::default()
    };
    let found = |hit: v1::SearchHit| Some((text_memory(hit.memory?), hit.explanation?.vector?));
    let hits = to.search(request).await?.hits.into_iter();
    Ok(TextAnswer::Found(hits.filter_map(found).collect()))
}

async fn survey(to: &SpaceClient, clock: &ClientClock) -> Result<Survey, Error> {
    while to.index_keywords().await?.pending > 0 {
        clock.sleep(BACKFILL_PAUSE).await;
    }
    let mut survey = Survey {
        embedder: to.reembed(v1::ReembedRequest::default()).await?.embedder,
        ..Survey::default()
    };
    let request = v1::ExportRequest {
        memories: true,
        embeddings: true,
        ..Default::default()
    };
    let mut batches = to.export(request).await?;
    while let Some(batch) = batches.next().await? {
        let memories = batch.memories.into_iter();
        let texts = memories.filter(|it| !it.labels.iter().any(|label| label == NAME_LABEL));
        survey.memories.extend(texts.map(text_memory));
    }
    for word in WORDS {
        let request = v1::SearchRequest {
            query: word.into(),
            mode: v1::SearchMode::Keyword.into(),
            limit: HITS_MAX,
            consistency: consistency(Level::Linearizable),
            ..Default::default()
        };
        let hits = to.search(request).await?.hits.into_iter();
        survey
            .matches
            .push((word.into(), hits.map(|hit| hit.id).collect()));
    }
    Ok(survey)
}
