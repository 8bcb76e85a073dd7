//! The user's own files, which travel with each statement that has `LOAD CSV`.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engram_client::types as v1;
use engram_encoding::zip::unzipped;
use flate2::Compression;
use flate2::read::GzEncoder;
use serde_json::json;

use crate::terminal::failure::Failure;
use engram_import_export::formats::decode::{Charset, Encoding, gunzipped};

/// The parameter from which a node takes them.
pub(super) const PARAMETER: &str = "engram.files";
/// The compressed files of one statement. As base64, they leave room in a request for the rest.
const SUPPLIED_CSV_BYTES_MAX: usize = 11 << 20;

/// Each file by its name, compressed.
pub(super) struct Files(Vec<(String, Vec<u8>)>);

impl Files {
    pub fn read(paths: &[PathBuf], encoding: Option<&'static Encoding>) -> Result<Self, Failure> {
        let mut files: Vec<(String, Vec<u8>)> = Vec::new();
        for path in paths {
            let name = path
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            if files.iter().any(|it| it.0 == name) {
                return Err(Failure::usage(
                    format!("two files of --csv are named {name}"),
                    "rename one",
                ));
            }
            let bytes = compressed(path, encoding).map_err(|error| {
                Failure::usage(
                    format!("cannot read {}: {error}", path.display()),
                    "check the path after --csv",
                )
            })?;
            if bytes.len() > SUPPLIED_CSV_BYTES_MAX {
                return Err(too_large(&name));
            }
            files.push((name, bytes));
        }
        Ok(Self(files))
    }

    /// `None` if the statement loads no file. It gets those that it names, or all if it computes its URLs.
    pub fn for_statement(&self, text: &str) -> Result<Option<v1::Value>, Failure> {
        let words = text.split_whitespace();
        let loads = words.clone().zip(words.skip(1)).any(|(first, second)| {
            first.to_ascii_uppercase().ends_with("LOAD") && second.eq_ignore_ascii_case("CSV")
        });
        if !loads || self.0.is_empty() {
            return Ok(None);
        }
        let mut chosen = Vec::from_iter(&self.0);
        if chosen.iter().map(|it| it.1.len()).sum::<usize>() > SUPPLIED_CSV_BYTES_MAX {
            chosen.retain(|it| text.contains(&it.0));
        }
        if chosen.is_empty()
            || chosen.iter().map(|it| it.1.len()).sum::<usize>() > SUPPLIED_CSV_BYTES_MAX
        {
            return Err(too_large("the set of files of this statement"));
        }
        let entries = chosen
            .into_iter()
            .map(|(name, bytes)| (name.clone(), json!({ "$bytes": STANDARD.encode(bytes) })));
        Ok(Some(serde_json::Value::Object(entries.collect()).into()))
    }
}

/// Stops after one byte too many.
fn compressed(path: &Path, encoding: Option<&'static Encoding>) -> io::Result<Vec<u8>> {
    let (mut plain, mut bytes) = (gunzipped(Box::new(File::open(path)?))?.1, Vec::new());
    if encoding.is_some() {
        // The byte order mark keeps the statement's ENCODING from decoding the text again.
        let text = Charset::of_flag(encoding).reader(unzipped(plain)?);
        plain = Box::new("\u{feff}".as_bytes().chain(text));
    }
    GzEncoder::new(plain, Compression::default())
        .take(SUPPLIED_CSV_BYTES_MAX as u64 + 1)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn too_large(what: &str) -> Failure {
    let message = format!("{what} takes more than {SUPPLIED_CSV_BYTES_MAX} bytes, even compressed");
    Failure::usage(
        message,
        "put it in a directory of the node's --load-csv-from, or use engram import",
    )
}
