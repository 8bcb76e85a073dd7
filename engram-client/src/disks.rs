//! Freeing disk space.

use engram_proto::v1;
use engram_proto::v1::disks_client::DisksClient;

use crate::call::{Call, Route, send};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// The ids of the nodes whose disks have only their reserve left.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn full_nodes(&self) -> Result<Vec<u64>, Error> {
        let request = v1::DescribeDisksRequest {};
        let call = Call::read("describe disks", Route::Any);
        let answer: v1::DescribeDisksResponse =
            send!(self, request, call, DisksClient::new.describe_disks).await?;
        Ok(answer.full_nodes)
    }

    /// Has every node free the space of deleted data, and waits until all have finished. `run` names the
    /// compaction: pass a new number each time. The deadline limits each question about it, not the whole.
    ///
    /// # Errors
    /// See [`Error`]. A node that could not do its part is no error: its `problem` says why.
    pub async fn compact(&self, run: u64) -> Result<Vec<v1::NodeCompaction>, Error> {
        loop {
            // A node holds its answer back for a moment unless it has finished.
            let request = v1::CompactRequest { run };
            let call = Call::write("compact", Route::Any);
            let answer: v1::CompactResponse =
                send!(self, request, call, DisksClient::new.compact).await?;
            if answer.nodes.iter().all(|node| node.finished) {
                return Ok(answer.nodes);
            }
        }
    }
}
