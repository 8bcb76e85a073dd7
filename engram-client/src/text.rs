//! Documents in, answers to questions in words out.

use std::time::Duration;

use engram_proto::v1;
use engram_proto::v1::retrieval_client::RetrievalClient;
use engram_proto::v1::text_client::TextClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Patience, Route, send, send_read};
use crate::error::{Error, ErrorKind, Outcome};
use crate::memories::SpaceClient;
use crate::session::Session;

/// Least deadline of each request of an `add`: the longest that a node grants.
pub(crate) const ADD_REQUEST_DEADLINE: Duration = Duration::from_secs(60);
/// Consecutive requests of an `add` that may make no progress.
const ADD_STALLS_MAX: u32 = 3;

fn text(channel: Channel) -> TextClient<Channel> {
    TextClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// The embedder for a new space: the built-in model with int8 weights.
pub const DEFAULT_EMBEDDER: &str = "builtin:int8";

/// Whether a space's embedder is the one that a program asks for. `builtin` was the default, so it accepts today's.
#[must_use]
pub fn is_embedder(wanted: &str, actual: &str) -> bool {
    wanted == actual || (wanted, actual) == ("builtin", DEFAULT_EMBEDDER)
}

impl SpaceClient {
    /// Chunks, embeds, links and stores documents, and then removes those of `remove`. It sends as
    /// many requests as that takes, each with a deadline of at least 60 s, and adds up their counts.
    /// It waits for the rate limit of an embedding provider, and is safe to repeat.
    ///
    /// # Errors
    /// See [`Error`]; among them `NO_PROGRESS` if another writer keeps replacing the same documents.
    pub async fn add(&self, request: v1::AddRequest) -> Result<v1::AddResponse, Error> {
        self.add_with_progress(request, |_| {}).await
    }

    /// As [`Self::add`]; calls `progress` with the totals after each request.
    ///
    /// # Errors
    /// See [`Self::add`].
    pub async fn add_with_progress(
        &self,
        mut request: v1::AddRequest,
        mut progress: impl FnMut(&v1::AddResponse),
    ) -> Result<v1::AddResponse, Error> {
        request.space.clone_from(&self.name);
        let mut total = v1::AddResponse {
            documents: vec![v1::AddedDocument::default(); request.documents.len()],
            ..Default::default()
        };
        let mut stalls = 0;
        while stalls < ADD_STALLS_MAX {
            let answer = self.add_once(&request).await;
            let answer = answer.map_err(|error| after(&total, error))?;
            if answer.documents.len() != request.documents.len() {
                return Err(Error::unfit("add"));
            }
            stalls = if has_progress(&answer) { 0 } else { stalls + 1 };
            let mut done = answer.documents.iter().map(|document| document.done);
            request.documents.retain(|_| done.next() == Some(false));
            accumulate(&mut total, answer);
            progress(&total);
            if total.complete {
                return Ok(total);
            }
        }
        let left = request.documents.len();
        let message =
            format!("{ADD_STALLS_MAX} requests made no progress; {left} documents are left");
        let error = Error::new(ErrorKind::Unavailable, "NO_PROGRESS", message);
        let hint = "add them again when no other program writes the same documents";
        Err(after(&total, error.with_hint(hint)))
    }

    async fn add_once(&self, request: &v1::AddRequest) -> Result<v1::AddResponse, Error> {
        let call = Call {
            patience: Patience::All,
            ..Call::write("add", Route::Space(&self.name))
        };
        let deadline = self.client.settings.deadline.max(ADD_REQUEST_DEADLINE);
        let client = self.client.with_deadline(deadline);
        let answer = send!(client, request, call, text.add).await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }

    /// The memories that answer a question in words.
    ///
    /// # Errors
    /// See [`Error`]; among them `NO_KEYWORD_INDEX` if the space has none.
    pub async fn search(
        &self,
        mut request: v1::SearchRequest,
    ) -> Result<v1::SearchResponse, Error> {
        let call = Call::read("search", Route::Space(&self.name)).large();
        send_read!(self, request, call, text.search)
    }

    /// The results of a search as one text that fits a token budget.
    ///
    /// # Errors
    /// See [`Self::search`].
    pub async fn context(
        &self,
        mut request: v1::ContextRequest,
    ) -> Result<v1::ContextResponse, Error> {
        let call = Call::read("context", Route::Space(&self.name)).large();
        send_read!(self, request, call, text.context)
    }

    /// Makes two memories versions of one fact: the earlier is valid until the later begins. It is safe to repeat.
    ///
    /// # Errors
    /// See [`Error`]; among them `NotFound` when one of the memories does not exist.
    pub async fn supersede(
        &self,
        mut request: v1::SupersedeRequest,
    ) -> Result<v1::SupersedeResponse, Error> {
        request.space.clone_from(&self.name);
        let call = Call::write("supersede", Route::Space(&self.name)).large();
        let answer = send!(self.client, request, call, RetrievalClient::new.supersede).await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }

    /// Gives the space a keyword index, which is built in the background. Repeat the call until
    /// `pending` is 0.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn index_keywords(&self) -> Result<v1::IndexKeywordsResponse, Error> {
        let space = self.name.clone();
        let request = v1::IndexKeywordsRequest { space };
        let call = Call::write("index keywords", Route::Any).large();
        send!(self.client, request, call, text.index_keywords).await
    }
}

/// Every request rewrites the first chunk of an unfinished document, so one chunk is no progress.
fn has_progress(answer: &v1::AddResponse) -> bool {
    answer.documents.iter().any(|document| document.done)
        || answer.chunks_written > 1
        || answer.chunks_removed > 0
}

/// `answer` is about the documents of `total` that are not done.
fn accumulate(total: &mut v1::AddResponse, answer: v1::AddResponse) {
    let open = total.documents.iter_mut().filter(|document| !document.done);
    for (document, answered) in open.zip(answer.documents) {
        *document = answered;
    }
    total.complete = answer.complete;
    total.chunks_written += answer.chunks_written;
    total.chunks_removed += answer.chunks_removed;
    total.embedded += answer.embedded;
    total.cache_hits += answer.cache_hits;
    let positions = Session::default();
    for token in total.token.iter().chain(&answer.token) {
        positions.merge(token);
    }
    total.token = Some(positions.token());
}

/// An error must not say that nothing was applied once an earlier request has written.
fn after(total: &v1::AddResponse, mut error: Error) -> Error {
    if total.chunks_written + total.chunks_removed > 0 {
        error.outcome = Outcome::Unknown;
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(documents: &[(&str, bool)], chunks_written: u64) -> v1::AddResponse {
        let document = |(id, done): &(&str, bool)| v1::AddedDocument {
            id: (*id).to_owned(),
            done: *done,
            ..Default::default()
        };
        v1::AddResponse {
            documents: documents.iter().map(document).collect(),
            complete: documents.iter().all(|(_, done)| *done),
            chunks_written,
            token: Some(v1::SessionToken::default()),
            ..Default::default()
        }
    }

    #[test]
    fn answers_add_up_in_the_order_of_the_request() {
        let mut total = answer(&[("", false); 3], 0);
        accumulate(
            &mut total,
            answer(&[("a", false), ("b", true), ("c", false)], 5),
        );
        accumulate(&mut total, answer(&[("a", true), ("c", true)], 2));
        assert_eq!(total, answer(&[("a", true), ("b", true), ("c", true)], 7));
    }

    #[test]
    fn rewriting_only_the_first_chunk_is_no_progress() {
        assert!(!has_progress(&answer(&[("a", false)], 1)));
        assert!(has_progress(&answer(&[("a", false)], 2)));
        assert!(has_progress(&answer(&[("a", true), ("b", false)], 0)));
    }
}
