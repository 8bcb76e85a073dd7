//! `engram update`.

use std::path::PathBuf;

use clap::Args;
use engram_client::types as v1;
use serde_json::json;

use super::file::add_reference;
use crate::context::ClientArgs;
use crate::options::fields::{ExpiryArgs, PropertyArgs};
use crate::options::vector::VectorFile;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct UpdateArgs {
    /// Name of the space
    pub space: String,
    /// Id of the memory
    pub id: String,
    /// New content; the embedding stays, unless it is named too or the space has an embedder
    #[arg(long, allow_hyphen_values = true)]
    pub content: Option<String>,
    /// Remove the content
    #[arg(long, conflicts_with = "content")]
    pub unset_content: bool,
    /// File containing the new embedding: a JSON array or a .npy file
    #[arg(long, value_name = "FILE")]
    pub vector_file: Option<VectorFile>,
    /// Model that produced the new embedding
    #[arg(long, value_name = "NAME", requires = "vector_file")]
    pub embedding_model: Option<String>,
    /// Remove the embedding
    #[arg(long, conflicts_with = "vector_file")]
    pub unset_embedding: bool,
    /// Label to add. Repeatable
    #[arg(long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    /// Label to remove. Repeatable
    #[arg(long = "unset-label", value_name = "LABEL")]
    pub unset_labels: Vec<String>,
    /// Remove all labels but those of --label
    #[arg(long)]
    pub clear_labels: bool,
    #[command(flatten)]
    pub properties: PropertyArgs,
    /// Refer to this file of a git clone, in a form that resolves on other machines; it is not read
    #[arg(long, value_name = "PATH")]
    pub file: Option<PathBuf>,
    /// Property to remove. Repeatable
    #[arg(long = "unset-property", value_name = "KEY")]
    pub unset_properties: Vec<String>,
    /// Remove all properties but those that are set
    #[arg(long)]
    pub clear_properties: bool,
    /// New confidence, in [0, 1]
    #[arg(long)]
    pub confidence: Option<f64>,
    #[command(flatten)]
    pub expiry: ExpiryArgs,
    /// Keep the memory until it is forgotten
    #[arg(long, conflicts_with_all = ["expires_in", "expires_at"])]
    pub unset_expiry: bool,
    /// Update only if the memory has this version
    #[arg(long, value_name = "VERSION")]
    pub expected_version: Option<u64>,
}

pub(super) async fn run(args: &UpdateArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let mut properties = args.properties.read()?;
    add_reference(&mut properties, args.file.as_deref())?;
    let embedding = args
        .vector_file
        .as_ref()
        .map(VectorFile::read)
        .transpose()?;
    let request = v1::UpdateRequest {
        id: args.id.clone(),
        expected_version: args.expected_version,
        content: args
            .content
            .clone()
            .or(args.unset_content.then(String::new)),
        embedding: embedding.unwrap_or_default(),
        embedding_model: args.embedding_model.clone().unwrap_or_default(),
        unset_embedding: args.unset_embedding,
        clear_labels: args.clear_labels,
        remove_labels: args.unset_labels.clone(),
        add_labels: args.labels.clone(),
        clear_properties: args.clear_properties,
        unset_properties: args.unset_properties.clone(),
        set_properties: (properties
            .into_iter()
            .map(|(key, value)| (key, value.into())))
        .collect(),
        confidence: args.confidence,
        expires_at_millis: args.expiry.millis(),
        unset_expiry: args.unset_expiry,
        ..Default::default()
    };
    let answer = client_args
        .connect()?
        .space(&args.space)
        .update(request)
        .await?;
    let mut value = json!({ "id": args.id, "version": answer.version });
    super::memory::report_truncated(answer.truncated, &mut value, client_args);
    let text = || format!("updated {} (version {})", escape(&args.id), answer.version);
    client_args.output.print(&value, text)?;
    Ok(Exit::Ok)
}
