//! One partition's answers for device sync. Blocking.

use engram_core::device_sync::SyncQuestion;
use engram_core::partition::Partition;
use engram_proto::convert::encode_record;

use super::answer::parse_filter;
use super::refusal::Refusal;
use super::wire::Encoded;

pub(super) fn answer(partition: &Partition, question: &SyncQuestion) -> Result<Encoded, Refusal> {
    let answer = match question.clone() {
        SyncQuestion::Devices(only) => partition.devices(only).map(|it| encode_record(&it)),
        SyncQuestion::Pull(pull, place, shares) => {
            let filter = parse_filter(&pull.filter)?;
            let page = partition.pull((filter.as_ref(), &pull.own_pushes), place, shares);
            page.map(|it| encode_record(&it))
        }
        SyncQuestion::Fetch(asked, shares) => {
            let filter = parse_filter(&asked.filter)?;
            let page = partition.fetch(filter.as_ref(), asked, shares);
            page.map(|it| encode_record(&it))
        }
        SyncQuestion::Status => partition.device_status().map(|it| encode_record(&it)),
        SyncQuestion::Pending(after) => partition.pending(after).map(|it| encode_record(&it)),
        SyncQuestion::Conflicts(after) => {
            partition.sync_conflicts(after).map(|it| encode_record(&it))
        }
        SyncQuestion::NewPurges(purges, takes_unknown) => partition
            .new_purges(&purges, takes_unknown)
            .map(|it| encode_record(&it)),
        SyncQuestion::Records(after) => partition.sync_records(&after).map(|it| encode_record(&it)),
        SyncQuestion::BackupTick => partition.backup_tick().map(|it| encode_record(&it)),
        SyncQuestion::Undecided(after) => partition.undecided(after).map(|it| encode_record(&it)),
        SyncQuestion::Fates(memories) => partition.fates(&memories).map(|it| encode_record(&it)),
    };
    answer
        .map(Encoded)
        .map_err(|error| Refusal::Storage(error.to_string()))
}
