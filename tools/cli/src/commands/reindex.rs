//! `engram reindex`: switches the vector index of a space to other codes.

use std::time::Duration;

use clap::{Args, ValueEnum};
use engram_client::{Client, types as v1};
use engram_seams::Seams;
use serde_json::{Value, json};

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::escape;

const POLL_PERIOD: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub struct ReindexArgs {
    /// Name of the space
    space: String,
    /// What the index holds of each embedding [default: that of a new space]
    #[arg(long, value_enum)]
    quantization: Option<QuantizationArg>,
    /// Return once the switch has begun
    #[arg(long)]
    no_wait: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum QuantizationArg {
    /// Four bits per component; the embedding stays on disk
    Int4,
    /// One byte per component; the embedding stays on disk
    Int8OnDisk,
    /// One byte per component, beside the embedding
    Int8,
    /// The embedding itself, as f32
    None,
}

impl QuantizationArg {
    fn codes(self) -> v1::Codes {
        match self {
            Self::Int4 => v1::Codes::Int4,
            Self::Int8OnDisk => v1::Codes::Int8OnDisk,
            Self::Int8 => v1::Codes::Int8,
            Self::None => v1::Codes::F32,
        }
    }

    /// A request to create a space names only the 8-bit codes. [`Self::apply_to_new`] sets the others.
    pub(crate) fn in_request(self) -> i32 {
        match self {
            Self::Int8OnDisk => v1::Quantization::Int8OnDisk.into(),
            Self::Int8 => v1::Quantization::Int8.into(),
            Self::Int4 | Self::None => v1::Quantization::Unspecified.into(),
        }
    }

    pub(crate) async fn apply_to_new(
        self,
        client: &Client,
        created: &v1::Space,
    ) -> Result<(), Failure> {
        let space = client.space(&created.name);
        if created.dimension > 0 && space.describe_index().await?.codes() != self.codes() {
            space.set_codes(self.codes()).await?;
        }
        Ok(())
    }
}

pub async fn run(args: &ReindexArgs, client: &ClientArgs, seams: &Seams) -> Result<Exit, Failure> {
    let space = client.connect()?.space(&args.space);
    let codes = args
        .quantization
        .map_or(v1::Codes::Unspecified, QuantizationArg::codes);
    let mut index = space.set_codes(codes).await?;
    while index.partitions_switching > 0 && !args.no_wait {
        seams.clock.sleep(POLL_PERIOD).await;
        index = space.describe_index().await?;
    }
    let text = || format!("{}: {}", escape(&args.space), index_text(&index));
    client.output.print(&index_json(&index), text)?;
    Ok(Exit::Ok)
}

fn codes_name(index: &v1::IndexDescription) -> String {
    let name = index.codes().as_str_name().to_lowercase();
    name.trim_start_matches("codes_").replace('_', "-")
}

pub(super) fn index_json(index: &v1::IndexDescription) -> Value {
    json!({ "codes": codes_name(index), "partitions_switching": index.partitions_switching })
}

pub(super) fn index_text(index: &v1::IndexDescription) -> String {
    match (codes_name(index), index.partitions_switching) {
        (codes, 0) => format!("{codes} codes"),
        (codes, 1) => format!("switching to {codes} codes, 1 partition left"),
        (codes, left) => format!("switching to {codes} codes, {left} partitions left"),
    }
}
