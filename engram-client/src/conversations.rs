//! The turns of conversations.

use std::collections::{HashMap, VecDeque};

use engram_proto::v1;
use engram_proto::v1::conversations_client::ConversationsClient;
use prost::Message as _;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Patience, Route, send_read, send_write};
use crate::error::{Error, Outcome};
use crate::import::records::Batcher;
use crate::memories::SpaceClient;
use crate::session::Session;
use crate::text::ADD_REQUEST_DEADLINE;

/// Messages of one request, and their bytes. A node judges a request as a whole, so most lists should fit.
const BATCH_MESSAGES: usize = 4_096;
const BATCH_BYTES: u64 = 4 << 20;

fn conversations(channel: Channel) -> ConversationsClient<Channel> {
    ConversationsClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl SpaceClient {
    /// Stores any number of messages, in as many requests as that takes. An ambiguous list is refused.
    ///
    /// # Errors
    /// See [`Error`]. The outcome is unknown if some messages were stored.
    pub async fn add_messages(
        &self,
        request: v1::AddMessagesRequest,
    ) -> Result<v1::AddMessagesResponse, Error> {
        self.add_messages_with_progress(request, |_| {}).await
    }

    /// As [`Self::add_messages`]; calls `progress` with the totals after each request.
    ///
    /// # Errors
    /// See [`Self::add_messages`].
    pub async fn add_messages_with_progress(
        &self,
        mut request: v1::AddMessagesRequest,
        mut progress: impl FnMut(&v1::AddMessagesResponse),
    ) -> Result<v1::AddMessagesResponse, Error> {
        let deadline = self.client.settings.deadline.max(ADD_REQUEST_DEADLINE);
        let mut patient = self.clone();
        patient.client = self.client.with_deadline(deadline);
        let mut total = v1::AddMessagesResponse {
            continuation: std::mem::take(&mut request.continuation),
            ..Default::default()
        };
        let positions = Session::default();
        let mut left = VecDeque::from(std::mem::take(&mut request.messages));
        while !left.is_empty() {
            let mut batcher = Batcher::new(BATCH_MESSAGES, BATCH_BYTES);
            let size = |it: &v1::Value| it.encoded_len() as u64;
            let mut batch = request.clone();
            batch.messages = (batcher.fill(&mut left.iter().cloned(), size)).unwrap_or_default();
            batch.more |= batch.messages.len() < left.len();
            batch.allow_partial = true;
            batch.continuation = continuation_of(&batch, &total.continuation);
            let answer = Box::pin(patient.add_batch(batch))
                .await
                .map_err(|mut error| {
                    if !total.messages.is_empty() {
                        error.outcome = Outcome::Unknown;
                        let stored = total.messages.len();
                        error.message +=
                            &format!("; the {stored} messages before this request were stored");
                    }
                    error
                })?;
            left.drain(..answer.messages.len().min(left.len()));
            total.messages.extend(answer.messages);
            total.continuation.extend(answer.continuation);
            total.embedded += answer.embedded;
            total.cache_hits += answer.cache_hits;
            answer.token.iter().for_each(|token| positions.merge(token));
            total.token = Some(positions.token());
            progress(&total);
        }
        Ok(total)
    }

    async fn add_batch(
        &self,
        mut request: v1::AddMessagesRequest,
    ) -> Result<v1::AddMessagesResponse, Error> {
        let call = Call {
            patience: Patience::All,
            ..Call::write("add messages", Route::Space(&self.name))
        };
        send_write!(self, request, call, conversations.add_messages)
    }

    /// The last messages of a session, in the order spoken.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list_messages(
        &self,
        mut request: v1::ListMessagesRequest,
    ) -> Result<v1::ListMessagesResponse, Error> {
        let call = Call::read("list messages", Route::Space(&self.name)).large();
        send_read!(self, request, call, conversations.list_messages)
    }
}

/// Only for the sessions of the batch, so that a request does not grow with those before it.
fn continuation_of(
    batch: &v1::AddMessagesRequest,
    all: &HashMap<String, String>,
) -> HashMap<String, String> {
    let named =
        (batch.messages.iter()).filter_map(|it| v1::ChatMessage::from_json(it.to_json()).ok());
    let sessions = named.map(|it| it.session).chain([batch.session.clone()]);
    let known = sessions.filter_map(|session| Some((all.get(&session)?.clone(), session)));
    known.map(|(digest, session)| (session, digest)).collect()
}
