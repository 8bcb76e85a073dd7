//! What a partition knows of the transactions that a point in its history can divide (see [`Window`]).

use super::past::decode;
use super::timeline::parse_log;
use crate::history::{Delays, HistoryError, LoggedCommand, Surroundings, Window};
use crate::keys;
use crate::migrate::Rule;
use crate::partition::Partition;
use crate::partition::records::history::LogRecord;
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::planted;
use crate::storage::{Family, Order, Reader, StorageError};
use crate::types::{PartitionId, Sequence};

/// Commands that one page looks at.
const COMMANDS_PER_PAGE_MAX: planted::Limit = planted::limit(16_384, 16);

fn delays(reader: &dyn Reader, id: PartitionId) -> Result<Delays, StorageError> {
    let key = keys::history::delays(id);
    Ok(read::record(reader, Family::Metadata, &key, "the delays of history")?.unwrap_or_default())
}

impl Step<'_> {
    /// For a command that the change log has under this time. A part of a transaction is alone in its run.
    pub(super) fn note_delay(&mut self, millis: u64) -> Result<(), StorageError> {
        if let Some((_, began)) = self.changes.transaction
            && Rule::CommitDelays.holds_in(self.release)
            // A space of one partition looks for divided transactions only if it has delays.
            && (Delays::is_unusual(began, millis) || self.changes.is_piece && !planted!("piece-not-noted"))
        {
            let mut delays = delays(self.reader, self.partition)?;
            delays.note(began, millis);
            let key = keys::history::delays(self.partition);
            self.batch.put(Family::Metadata, key, keys::encode(&delays));
        }
        Ok(())
    }
}

impl Partition {
    /// `None` unless the state after this command is kept.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn history_around(&self, at: Sequence) -> Result<Option<Surroundings>, HistoryError> {
        let timeline = self.view().timeline();
        let (reader, settings) = (&*timeline.reader, &timeline.settings);
        if timeline.check(at).is_err() {
            return Ok(None);
        }
        let mut last_millis = settings.floor_millis.unwrap_or(0);
        let [start, end] = [settings.floor, at].map(|it| keys::history::log(self.id, it.next(), 0));
        if start < end
            && let Some(last) = (reader.scan(Family::Edges, &start, &end, Order::Descending)).next()
        {
            last_millis = last_millis.max(decode::<LogRecord>(&last?.1)?.millis);
        }
        // The first command creates the partition.
        let first = settings.fork.map_or(Sequence(1), |fork| fork.at);
        Ok(Some(Surroundings {
            last_millis,
            next_millis: timeline.log_record(at.next())?.map(|(_, it)| it.millis),
            trimmed_millis: settings.floor_millis.filter(|_| settings.floor > first),
            delays: delays(reader, self.id)?,
        }))
    }

    /// A page of a window's commands, and the command behind which the next page begins.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn commands_in(
        &self,
        window: &Window,
        after: Option<Sequence>,
    ) -> Result<(Vec<LoggedCommand>, Option<Sequence>), HistoryError> {
        let timeline = self.view().timeline();
        let mut last =
            match after.map_or_else(|| timeline.sequence_at(window.from.saturating_sub(1)), Ok) {
                Err(HistoryError::Expired) => timeline.settings.floor,
                found => found?,
            };
        let (mut page, mut count) = (Vec::new(), 0);
        let range = keys::history::log_from(self.id, last.next(), 0);
        for record in read::range(&*timeline.reader, Family::Edges, &range) {
            let (key, value) = record?;
            let sequence = parse_log(&key)?.0;
            if sequence == last {
                continue;
            }
            if count == COMMANDS_PER_PAGE_MAX.get() {
                return Ok((page, Some(last)));
            }
            let LogRecord { millis, writer, .. } = decode(&value)?;
            if millis > window.until {
                break;
            }
            let command = LoggedCommand {
                sequence,
                millis,
                writer,
            };
            page.extend(window.has(&command).then_some(command));
            (last, count) = (sequence, count + 1);
        }
        Ok((page, None))
    }
}
