//! `Bootstrap.Canvass` on the peer port: both ends of the call, and the stored pledge.

use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use engram_core::storage::{Batch, Durability, Family, Storage, StorageError};
use engram_proto::peer::bootstrap_client::BootstrapClient;
use engram_proto::peer::bootstrap_server::{Bootstrap, BootstrapServer};
use engram_proto::peer::canvass_response::Standing;
use engram_proto::peer::{CanvassRequest, CanvassResponse};
use parking_lot::Mutex;
use tonic::{Request, Response, Status};

use super::protocol::{Answer, Candidate, Canvass, Identity};
use crate::seams::Seams;
use crate::transport::Peers;

/// In the metadata family: the identity of the founder that this directory has pledged to.
const PLEDGE_KEY: &[u8] = b"\x00pledge";
/// Longest wait for one member's answer.
const ANSWER_WAIT: Duration = Duration::from_secs(5);

/// Reads the pledge. Blocks.
///
/// # Errors
/// When storage fails or the record is damaged.
pub fn stored_pledge(storage: &dyn Storage) -> Result<Option<Identity>, StorageError> {
    let Some(bytes) = storage.get(Family::Metadata, PLEDGE_KEY)? else {
        return Ok(None);
    };
    let pledge = Identity::try_from(&bytes[..]).map_err(|_| StorageError::Corrupt {
        what: "the pledge to a founder".into(),
        reason: format!("it has {} bytes, not 16", bytes.len()),
    });
    pledge.map(Some)
}

/// Answers founders. A member of a cluster has no state for it.
pub struct BootstrapService(Option<State>);

struct State {
    seams: Seams,
    /// Weak, because a task that closed the store while the process exits would abort it.
    storage: Weak<dyn Storage>,
    candidate: Mutex<Candidate>,
}

impl BootstrapService {
    pub fn of_member() -> BootstrapServer<Self> {
        BootstrapServer::new(Self(None))
    }

    pub fn of_candidate(
        seams: Seams,
        storage: Weak<dyn Storage>,
        candidate: Candidate,
    ) -> BootstrapServer<Self> {
        BootstrapServer::new(Self(Some(State {
            seams,
            storage,
            candidate: Mutex::new(candidate),
        })))
    }

    async fn answer(&self, canvass: &Canvass) -> Result<Answer, StorageError> {
        let Some(state) = &self.0 else {
            return Ok(Answer::Member);
        };
        let (answer, pledge) = state.candidate.lock().answer(canvass);
        if let Some(pledge) = pledge {
            let Some(storage) = state.storage.upgrade() else {
                return Ok(Answer::Silent("the node is shutting down".into()));
            };
            let store = move || {
                let mut batch = Batch::new();
                batch.put(Family::Metadata, PLEDGE_KEY, pledge.to_vec());
                storage.write(batch, Durability::Sync)
            };
            state.seams.blocking(store).await?;
        }
        Ok(answer)
    }
}

#[tonic::async_trait]
impl Bootstrap for BootstrapService {
    async fn canvass(
        &self,
        request: Request<CanvassRequest>,
    ) -> Result<Response<CanvassResponse>, Status> {
        let request = request.into_inner();
        let identity = |bytes: &[u8]| {
            Identity::try_from(bytes)
                .map_err(|_| Status::invalid_argument("a node identity must have 16 bytes"))
        };
        let pledge_from = Some(&request.pledge_from[..]).filter(|bytes| !bytes.is_empty());
        let canvass = Canvass {
            founder: identity(&request.founder[..])?,
            pledge_from: pledge_from.map(identity).transpose()?,
            founder_address: request.founder_address,
            member_address: request.member_address,
        };
        let answer = self.answer(&canvass).await;
        let answer = answer.map_err(|error| Status::internal(error.to_string()))?;
        let (standing, identity) = match answer {
            Answer::Fresh(identity) => (Standing::Fresh, Bytes::copy_from_slice(&identity)),
            Answer::Pledged => (Standing::Pledged, Bytes::new()),
            Answer::PledgedToAnother => (Standing::PledgedToAnother, Bytes::new()),
            Answer::Member => (Standing::Member, Bytes::new()),
            Answer::Misaddressed => (Standing::Misaddressed, Bytes::new()),
            Answer::Silent(reason) => return Err(Status::unavailable(reason)),
        };
        Ok(Response::new(CanvassResponse {
            standing: standing.into(),
            identity,
        }))
    }
}

/// Sends one request to the member that it names.
pub async fn ask(seams: &Seams, peers: &Peers, canvass: &Canvass) -> Answer {
    let request = CanvassRequest {
        founder: Bytes::copy_from_slice(&canvass.founder),
        founder_address: canvass.founder_address.clone(),
        member_address: canvass.member_address.clone(),
        pledge_from: canvass
            .pledge_from
            .map(|identity| Bytes::copy_from_slice(&identity))
            .unwrap_or_default(),
    };
    let mut client = BootstrapClient::new(peers.channel_to(&canvass.member_address));
    let response = match seams.timeout(ANSWER_WAIT, client.canvass(request)).await {
        Ok(Ok(response)) => response.into_inner(),
        Ok(Err(status)) => return Answer::Silent(status.message().to_owned()),
        Err(late) => return Answer::Silent(late.to_string()),
    };
    let invalid = || Answer::Silent("the response is invalid".into());
    match response.standing() {
        Standing::Fresh => {
            Identity::try_from(&response.identity[..]).map_or_else(|_| invalid(), Answer::Fresh)
        }
        Standing::Pledged => Answer::Pledged,
        Standing::PledgedToAnother => Answer::PledgedToAnother,
        Standing::Member => Answer::Member,
        Standing::Misaddressed => Answer::Misaddressed,
        Standing::Unspecified => invalid(),
    }
}
