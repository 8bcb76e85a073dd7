//! Hides the memories that have expired since they were packed. A pack has no clock, so its host tells it the time.
//!
//! An expired memory reads as it would after a node has removed it: its row is only the target of associations.

use std::sync::Arc;

use roaring::RoaringBitmap;

use super::Pack;
use super::memories::SCANNED_MEMORIES;
use crate::Result;
use crate::format::Row;
use crate::format::keys::{self, Kind};
use crate::format::pages::counted_rows;

pub struct Expiries {
    /// Nothing expires before. `None` in a pack from before 0.5, which has no index of expiries.
    first_millis: Option<u64>,
    /// What has not expired yet, the earliest last. `None` until it is needed.
    pending: Option<Vec<(u64, Row)>>,
    expired: Arc<RoaringBitmap>,
}

impl Expiries {
    pub fn new(first_millis: Option<u64>) -> Self {
        Self {
            first_millis,
            pending: None,
            expired: Arc::default(),
        }
    }
}

impl Pack {
    /// To be called before each query. What has expired stays hidden if the clock goes back. In the pack of a past
    /// state, as in that state, the time stands still.
    pub async fn set_time(&self, now_millis: u64) -> Result<()> {
        let (first, is_read) = {
            let expiries = self.expiries.lock();
            (expiries.first_millis, expiries.pending.is_some())
        };
        if self.origin.past_millis().is_some() || first.is_some_and(|it| now_millis < it) {
            return Ok(());
        }
        let read = match (is_read, first) {
            (true, _) => Vec::new(),
            (false, Some(_)) => Box::pin(self.indexed_expiries()).await?,
            (false, None) => Box::pin(self.scanned_expiries()).await?,
        };
        let expiries = &mut *self.expiries.lock();
        let pending = expiries.pending.get_or_insert_with(|| {
            let mut all = read;
            all.sort_unstable_by(|one, other| other.cmp(one));
            all
        });
        while let Some((_, row)) = pending.pop_if(|it| it.0 <= now_millis) {
            Arc::make_mut(&mut expiries.expired).insert(row);
        }
        Ok(())
    }

    pub(super) fn expired(&self) -> Arc<RoaringBitmap> {
        Arc::clone(&self.expiries.lock().expired)
    }

    async fn indexed_expiries(&self) -> Result<Vec<(u64, Row)>> {
        let [start, end] = [0, u64::MAX].map(|it| keys::named(Kind::Expiry, it.to_be_bytes()));
        let mut found = Vec::new();
        self.visit_attributes(std::slice::from_ref(&(start..end)), |key, runs| {
            let millis = key
                .last_chunk()
                .map_or(u64::MAX, |it| u64::from_be_bytes(*it));
            let rows = counted_rows(runs).flat_map(|(first, length)| {
                first..first.saturating_add(length).min(self.totals.rows)
            });
            // A row has one expiry, whatever a malformed page says.
            let room = (self.totals.rows as usize).saturating_sub(found.len());
            found.extend(rows.take(room).map(|row| (millis, row)));
        })
        .await?;
        Ok(found)
    }

    async fn scanned_expiries(&self) -> Result<Vec<(u64, Row)>> {
        let (all, mut found) = (self.all_records().await?, Vec::new());
        let mut rest = all.iter().peekable();
        while rest.peek().is_some() {
            let rows = Vec::from_iter(rest.by_ref().take(SCANNED_MEMORIES));
            let memories = self.memories(&rows).await?.into_iter().zip(rows);
            found.extend(memories.filter_map(|(it, row)| Some((it.0.expires_at_millis?, row))));
        }
        Ok(found)
    }
}
