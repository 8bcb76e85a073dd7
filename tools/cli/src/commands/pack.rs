//! `engram pack`. The program that has the engine writes the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{ArgMatches, Args};
use engram_client::SpaceClient;
use indicatif::HumanBytes;
use serde_json::json;

use crate::context::{ClientArgs, DatabaseUse, Open};
use crate::options::point::AsOfArgs;
use crate::options::scope::Scoped;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, count_associations, count_memories};

#[derive(Debug, Args)]
pub struct PackArgs {
    /// Name of the space, or SPACE@BRANCH
    space: String,
    /// The pack to write. An earlier pack of this name is replaced
    file: PathBuf,
    #[command(flatten)]
    as_of: AsOfArgs,
    #[command(flatten)]
    scoped: Scoped,
    #[command(flatten)]
    pub client: ClientArgs,
}

pub struct Packed {
    pub memories: u64,
    pub edges: u64,
    pub bytes: u64,
    pub parts: Vec<(&'static str, u64)>,
}

impl PackArgs {
    /// `write` reports how many more records it has read.
    pub async fn run(
        mut self,
        matches: &ArgMatches,
        open: Open,
        write: impl AsyncFnOnce(&SpaceClient, &Path, &dyn Fn(u64)) -> Result<Packed, Failure>,
    ) -> Result<Exit, Failure> {
        self.client.choose_target(matches)?;
        self.client.scope = self.scoped.scope.take();
        self.client.open_local(DatabaseUse::Existing, open).await?;
        let bar = Progress::Shown.bar("pack", None);
        let packed = match self
            .client
            .connect()
            .and_then(|it| self.as_of.space(&it, &self.space))
        {
            Ok(space) => write(&space, &self.file, &|records| bar.inc(records)).await,
            Err(failure) => Err(failure),
        };
        bar.finish_and_clear();
        self.client.close_local().await;
        self.report(packed?).map(|()| Exit::Ok)
    }

    fn report(
        &self,
        Packed {
            memories,
            edges,
            bytes,
            parts,
        }: Packed,
    ) -> Result<(), Failure> {
        if memories == 0 {
            let warning = "the pack is empty; check the name of the space or the scope";
            self.client.output.warn(warning);
        }
        let file = self.file.to_string_lossy();
        let value = json!({
            "file": file,
            "memories": memories,
            "edges": edges,
            "bytes": bytes,
            "bytes_of": BTreeMap::from_iter(parts),
        });
        self.client.output.print(&value, || {
            let (memories, edges) = (count_memories(memories), count_associations(edges));
            format!(
                "packed {memories} and {edges} into {file} ({})",
                HumanBytes(bytes)
            )
        })
    }
}
