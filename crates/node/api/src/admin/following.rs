//! ReadChanges and ReportBackup, with which a backup follows the cluster (ADR 0072).
//!
//! What must hold: the pages of one reading show every record that was touched in its span, as it was at one cut.

use engram_cluster::routing::{Deadline, Refusal};
use engram_core::history::{CURSOR_PREFIX, Position};
use engram_core::partition::{Lock, Partition};
use engram_core::planted;
use engram_core::types::{PartitionId, Sequence};
use engram_proto::convert::{ChunkBuilder, decode_record, encode_record};
use engram_proto::v1;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::AdminRoom;
use crate::base::access::Principal;
use crate::base::failure::{Failure, InputError};
use crate::base::partition_read::PartitionRead;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

/// A partition's page ends with the record that brings it to this size.
const PAGE_BYTES: usize = 1 << 20;
/// The partitions whose pages are in one reply.
const PARTITIONS_PER_REPLY: usize = 4;

/// What is left to read of one partition. A page token is a list of these.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ChangesQuery {
    partition: PartitionId,
    after: Sequence,
    from: Position,
    until: Sequence,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct ChangesPage {
    written: Vec<u8>,
    removed: Vec<u8>,
    next: Option<Position>,
    has_purge: bool,
}

impl PartitionRead for ChangesQuery {
    fn answer(&self, partition: &Partition) -> Result<ChangesPage, Refusal> {
        let (mut written, mut removed) = (ChunkBuilder::default(), Vec::new());
        let next =
            partition.touched_records((self.after, self.until), self.from, &mut |key, op| {
                match op {
                    Some(op) => _ = written.push(&op),
                    None => removed.push(key),
                }
                written.bytes() < PAGE_BYTES
            })?;
        let has_purge = partition.purges().last > self.after;
        Ok(match written.records() + removed.len() {
            0 => ChangesPage {
                next,
                has_purge,
                ..ChangesPage::default()
            },
            _ => ChangesPage {
                written: written.finish(),
                removed: encode_record(&removed).to_vec(),
                next,
                has_purge,
            },
        })
    }

    fn awaits(&self, _lock: &Lock) -> bool {
        false
    }
}

impl AdminRoom {
    pub(crate) async fn read_changes(
        &self,
        request: v1::ReadChangesRequest,
        deadline: Deadline,
    ) -> Result<v1::ReadChangesResponse, Failure> {
        let space = self
            .base
            .space_with_history(&request.space, deadline)
            .await?;
        let mut response = v1::ReadChangesResponse {
            cluster_id: self.base.router().map().cluster.to_string(),
            ..Default::default()
        };
        let mut queries: Vec<ChangesQuery> = Vec::new();
        if !request.page_token.is_empty() {
            queries = decode_record(&request.page_token).map_err(|_| InputError::PageToken)?;
        } else if request.since.starts_with(CURSOR_PREFIX) {
            let since = self
                .base
                .cursor_at(&space, Some(&request.since), deadline)
                .await?;
            self.base.check_kept(&space, &since, deadline).await?;
            let until = match !planted!("following-without-a-cut") {
                true => {
                    let cut = Box::pin(self.base.cut_sequences(&space, deadline)).await?;
                    self.base.cursor_of(&space, None, cut.into_iter())
                }
                false => self.base.cursor_at(&space, None, deadline).await?,
            };
            let spans = space.partitions.iter().map(|it| ChangesQuery {
                partition: it.id,
                after: since.sequence(it.id),
                from: Position::default(),
                until: until.sequence(it.id),
            });
            queries.extend(spans.filter(|it| it.after < it.until));
            response.cursor = self
                .base
                .anchored(&space, until, deadline)
                .await?
                .to_string();
        } else {
            return Err(InputError::Missing("the cursor `since`").into());
        }
        let mut rest = queries.split_off(queries.len().min(PARTITIONS_PER_REPLY));
        let pages = queries.iter().map(async |query| {
            let place = space.partitions.iter().find(|it| it.id == query.partition);
            let place = *place.ok_or(InputError::PageToken)?;
            // Any replica that has come so far will do.
            let freshness = Freshness::Session(Positions::written(place.id, query.until));
            let reading = Reading::new(&space, &freshness, deadline);
            Ok::<_, Failure>(
                self.base
                    .read_one(&reading, place, query.clone())
                    .await?
                    .answer,
            )
        });
        for (query, page) in queries
            .iter()
            .zip(try_join_all(Vec::from_iter(pages)).await?)
        {
            response.has_purge |= page.has_purge;
            rest.extend(page.next.map(|from| ChangesQuery {
                from,
                ..query.clone()
            }));
            response
                .changes
                .extend((!page.written.is_empty()).then(|| v1::ChangedRecords {
                    written: page.written.into(),
                    removed: page.removed.into(),
                }));
        }
        if !rest.is_empty() {
            response.next_page_token = encode_record(&rest);
        }
        Ok(response)
    }

    #[allow(clippy::unused_async, reason = "the form of every handler")]
    pub(crate) async fn report_backup(
        &self,
        request: v1::ReportBackupRequest,
        _deadline: Deadline,
        caller: &Principal,
    ) -> Result<v1::ReportBackupResponse, Failure> {
        metrics::gauge!("engram_backup_followed_timestamp_seconds", "caller" => caller.label())
            .set((request.current_millis / 1_000) as f64);
        Ok(v1::ReportBackupResponse {})
    }
}
