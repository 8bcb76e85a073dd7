//! The one-way messages of a spread, and how they travel on the stream of short calls (ADR 0048).
//!
//! The requests of that stream are a released enum. So a letter goes in the bytes of a round, whose first byte, a
//! format version, is never as high as that of an envelope.

use std::time::Duration;

use engram_cluster::transport::PeerChannel;
use engram_proto::peer::spread_client::SpreadClient;
use engram_proto::peer::spread_rounds_client::SpreadRoundsClient;
use engram_proto::peer::{
    SpreadForgetRequest, SpreadFrameMessage, SpreadReportMessage, SpreadRoundRequest,
    SpreadStartMessage,
};
use prost::Message as _;
use tonic::Status;

use super::SPREAD_MESSAGE_BYTES_MAX;

/// The key of a field with a tag from 16 on begins with such a byte.
const ENVELOPE_FIRST_BYTE_MIN: u8 = 0x80;

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Letter {
    #[prost(message, tag = "16")]
    Start(SpreadStartMessage),
    #[prost(message, tag = "17")]
    Word(SpreadFrameMessage),
    #[prost(message, tag = "18")]
    Report(SpreadReportMessage),
    #[prost(message, tag = "19")]
    Forget(SpreadForgetRequest),
}

#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(oneof = "Letter", tags = "16, 17, 18, 19")]
    letter: Option<Letter>,
}

fn is_letter(request: &SpreadRoundRequest) -> bool {
    (request.round.first()).is_some_and(|byte| *byte >= ENVELOPE_FIRST_BYTE_MIN)
}

impl Letter {
    /// Nodes open it since release 0.4. The sender waits so long for the answer.
    pub fn to_round(&self, wait: Duration) -> SpreadRoundRequest {
        // A spread waits only for the answers to its starts. The others merely end the offers of a letter.
        let patience = match self {
            Self::Start(_) => Duration::ZERO,
            Self::Word(_) | Self::Report(_) | Self::Forget(_) => wait,
        };
        let mut bytes = Vec::with_capacity(self.encoded_len());
        self.encode(&mut bytes);
        SpreadRoundRequest {
            round: bytes.into(),
            wait_millis: patience.as_millis() as u64,
            ..Default::default()
        }
    }

    /// How long the answer may take without delaying the spread.
    pub fn patience(request: &SpreadRoundRequest) -> Duration {
        match is_letter(request) {
            true => Duration::from_millis(request.wait_millis),
            false => Duration::ZERO,
        }
    }

    /// `None` for a real round.
    ///
    /// # Errors
    /// When the envelope is malformed.
    pub fn from_round(request: &SpreadRoundRequest) -> Result<Option<Self>, Status> {
        if !is_letter(request) {
            return Ok(None);
        }
        let envelope = Envelope::decode(request.round.clone());
        let envelope = envelope.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let unknown = || Status::invalid_argument("the message has an unknown type");
        envelope.letter.ok_or_else(unknown).map(Some)
    }

    /// Sends it as a gRPC call of its own. Returns why it was refused, or an empty text.
    ///
    /// # Errors
    /// When the call fails.
    pub async fn call(self, channel: PeerChannel) -> Result<String, Status> {
        let client = |channel: PeerChannel| {
            SpreadClient::new(channel).max_encoding_message_size(SPREAD_MESSAGE_BYTES_MAX)
        };
        let answer = match self {
            Self::Start(it) => client(channel).start(it).await,
            Self::Word(it) => client(channel).deliver(it).await,
            Self::Report(it) => client(channel).report(it).await,
            Self::Forget(it) => SpreadRoundsClient::new(channel).forget(it).await,
        };
        Ok(answer?.into_inner().refused)
    }
}
