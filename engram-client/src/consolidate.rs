//! Consolidation, its schedule, and the refractory period of a space.

use engram_proto::v1;
use engram_proto::v1::consolidation_client::ConsolidationClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, open_stream, send};
use crate::error::{Error, Outcome};
use crate::memories::SpaceClient;
use crate::streams::next;

fn consolidation(channel: Channel) -> ConsolidationClient<Channel> {
    ConsolidationClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl SpaceClient {
    /// Groups similar episodes into semantic memories. It calls `on_event` with the groups and the
    /// forgotten episodes as they are written. The deadline bounds the node's silence, not the run.
    ///
    /// # Errors
    /// See [`Error`]. After any error, the same call finishes the rest.
    pub async fn consolidate(
        &self,
        mut request: v1::ConsolidateRequest,
        mut on_event: impl FnMut(v1::ConsolidateEvent),
    ) -> Result<v1::ConsolidationReport, Error> {
        request.space.clone_from(&self.name);
        let call = match request.dry_run {
            true => Call::read("consolidate", Route::Any),
            false => Call::write("consolidate", Route::Any),
        };
        let mut events =
            open_stream!(self.client, request, call, consolidation.consolidate).await?;
        let mut report = None;
        loop {
            let mut error = match next(&mut events, self, "consolidate").await {
                Ok(Some(mut event)) => {
                    report = report.or(event.report.take());
                    on_event(event);
                    continue;
                }
                Ok(None) => Error::protocol("the consolidation ended without a report"),
                Err(error) => error,
            };
            if let Some(report) = report {
                self.client.absorb(report.token.as_ref());
                return Ok(report);
            }
            if !request.dry_run {
                error.outcome = Outcome::Unknown;
            }
            return Err(error);
        }
    }

    /// Consolidates the space every so many milliseconds; 0 removes the schedule.
    /// A schedule that is `paused` does not run until it is set again.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_schedule(
        &self,
        every_millis: u64,
        rules: v1::ConsolidationRules,
        paused: bool,
    ) -> Result<v1::ConsolidationSchedule, Error> {
        let request = v1::SetScheduleRequest {
            space: self.name.clone(),
            every_millis,
            rules: Some(rules),
            paused,
        };
        let call = Call::write("set schedule", Route::Any);
        send!(self.client, request, call, consolidation.set_schedule).await
    }

    /// The schedule, and the outcome of its last run.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn consolidation_schedule(&self) -> Result<v1::ConsolidationSchedule, Error> {
        let space = self.name.clone();
        let request = v1::GetScheduleRequest { space };
        let call = Call::read("get schedule", Route::Any);
        send!(self.client, request, call, consolidation.get_schedule).await
    }

    /// A memory that fired in a spread does not fire again for so many milliseconds; 0 turns that off.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_refractory_period(&self, refractory_millis: u64) -> Result<v1::Space, Error> {
        let request = v1::SetRefractoryPeriodRequest {
            space: self.name.clone(),
            refractory_millis,
        };
        let call = Call::write("set refractory period", Route::Any);
        send!(
            self.client,
            request,
            call,
            consolidation.set_refractory_period
        )
        .await
    }
}
