//! The files of one model: from the user's folder, or from the cache, where first use pins them.
//!
//! `pins.json` has the hash of each file that a load has used, or `null` if the repository lacks it.
//! A pinned file is checked at every load, and only the same content can replace it. Files are pinned
//! only once the model has loaded, so a proxy's error page never is.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::ModelName;
use crate::bert::{Config, SafeTensors};
use crate::download::{self, MAIN, PinnedFile, Session};
use crate::error::Error;
use crate::onnx::TOKENIZER_FILE;
use crate::options::Options;
use crate::tokens::{TOKENIZER_FILE_BYTES_MAX, Tokenizer};

/// Below the cache directory.
const CACHE_FOLDER: &str = "hub";
const PINS_FILE: &str = "pins.json";
/// Largest file of a model's settings, such as `config.json`.
const MODEL_SETTINGS_BYTES_MAX: u64 = 1 << 20;
/// Largest `model.safetensors`.
const SAFETENSORS_BYTES_MAX: u64 = 4 << 30;

#[derive(Default, Deserialize, Serialize)]
struct Pins {
    /// Of the first download, if the hub named it.
    commit: Option<String>,
    files: BTreeMap<String, Option<Pin>>,
}

#[derive(Clone, PartialEq, Deserialize, Serialize)]
struct Pin {
    bytes: u64,
    blake3: String,
}

pub struct Files<'a> {
    options: &'a Options,
    name: &'a str,
    folder: PathBuf,
    pins: Pins,
    /// Starts with the first file that the cache lacks, and keeps other processes out of the folder.
    session: Option<Session<'a>>,
    /// Downloaded, and not yet under their names.
    new_paths: Vec<&'static str>,
}

impl<'a> Files<'a> {
    /// Runs `read`, and pins the files that it has used. Blocks, for as long as downloads take.
    pub(super) fn load<T>(
        options: &'a Options,
        ModelName(name): &'a ModelName,
        read: impl FnOnce(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let cache = options.cache_dir.as_ref().map(|it| it.join(CACHE_FOLDER));
        let parent = options.model_dir.clone().or(cache).ok_or_else(|| {
            Error::unavailable(format!(
                "there is no cache directory for the model {name}; set ENGRAM_MODEL_CACHE_DIR"
            ))
        })?;
        let mut files = Self {
            options,
            name,
            folder: parent.join(name),
            pins: Pins::default(),
            session: None,
            new_paths: Vec::new(),
        };
        if options.model_dir.is_none() {
            files.read_pins()?;
        }
        let loaded = read(&mut files)?;
        if files.session.is_some() {
            files.pin().map_err(|it| files.unreadable(PINS_FILE, it))?;
        }
        Ok(loaded)
    }

    pub fn name(&self) -> &'a str {
        self.name
    }

    pub fn config(&mut self) -> Result<Config, Error> {
        let path = "config.json";
        let bytes = self.bytes(path, MODEL_SETTINGS_BYTES_MAX)?;
        let bytes = bytes.ok_or_else(|| self.missing(path))?;
        Config::parse(&bytes).map_err(|cause| self.unusable(cause))
    }

    pub fn tokenizer(&mut self) -> Result<(Tokenizer, blake3::Hash), Error> {
        let bytes = self.bytes(TOKENIZER_FILE, TOKENIZER_FILE_BYTES_MAX)?;
        let bytes = bytes.ok_or_else(|| self.missing(TOKENIZER_FILE))?;
        let tokenizer = Tokenizer::parse(&bytes);
        let tokenizer = tokenizer.map_err(|error| self.unreadable(TOKENIZER_FILE, error))?;
        Ok((tokenizer, blake3::hash(&bytes)))
    }

    pub fn weights(&mut self) -> Result<(SafeTensors, blake3::Hash), Error> {
        let path = "model.safetensors";
        let opened = self.open(path, SAFETENSORS_BYTES_MAX)?;
        let (file, hash) = opened.ok_or_else(|| self.missing(path))?;
        let tensors = SafeTensors::open(file).map_err(|it| self.unreadable(path, it))?;
        Ok((tensors, hash))
    }

    /// `None` if the model has no such file.
    pub fn settings<T: DeserializeOwned>(
        &mut self,
        path: &'static str,
    ) -> Result<Option<T>, Error> {
        let bytes = self.bytes(path, MODEL_SETTINGS_BYTES_MAX)?;
        let parsed = bytes.map(|it| serde_json::from_slice(&it)).transpose();
        parsed.map_err(|error| self.unreadable(path, error))
    }

    fn bytes(&mut self, path: &'static str, bytes_max: u64) -> Result<Option<Vec<u8>>, Error> {
        let Some((file, _)) = self.open(path, bytes_max)? else {
            return Ok(None);
        };
        let mut bytes = Vec::new();
        let read = file.take(bytes_max).read_to_end(&mut bytes);
        read.map_err(|error| self.unreadable(path, error))?;
        Ok(Some(bytes))
    }

    fn open(&mut self, path: &'static str, bytes_max: u64) -> Result<Option<Hashed>, Error> {
        let target = self.folder.join(path);
        if self.options.model_dir.is_some() {
            return match open_hashed(&target, bytes_max) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                opened => (opened.map(|it| Some(it.0))).map_err(|it| self.unreadable(path, it)),
            };
        }
        let pin = match self.pins.files.get(path) {
            Some(None) => return Ok(None),
            Some(Some(pin)) => match open_hashed(&target, bytes_max) {
                Ok((opened, found)) if found == *pin => return Ok(Some(opened)),
                _ => Some(pin.clone()),
            },
            None => None,
        };
        let Some(session) = &self.session else {
            self.session = Some(Session::start(self.options, self.name, &self.folder)?);
            // Another process may have pinned the file while this one waited.
            self.read_pins()?;
            return self.open(path, bytes_max);
        };
        let revision = self.pins.commit.as_deref().unwrap_or(MAIN);
        if let Some(Pin { bytes, blake3 }) = &pin {
            let file = PinnedFile {
                path,
                bytes: bytes_max.min(*bytes),
                blake3,
            };
            let restored = session.fetch_pinned(revision, &file);
            restored.map_err(|error| self.not_restored(&error))?;
            let opened = open_hashed(&target, bytes_max);
            return (opened.map(|it| Some(it.0))).map_err(|it| self.unreadable(path, it));
        }
        let Some(fetched) = session.fetch_unpinned(revision, path, bytes_max)? else {
            self.pins.files.insert(path.to_owned(), None);
            return Ok(None);
        };
        let opened = open_hashed(&download::partial_path(&target), bytes_max);
        let (opened, pin) = opened.map_err(|error| self.unreadable(path, error))?;
        self.pins.commit = self.pins.commit.take().or(fetched.commit);
        self.pins.files.insert(path.to_owned(), Some(pin));
        self.new_paths.push(path);
        Ok(Some(opened))
    }

    fn read_pins(&mut self) -> Result<(), Error> {
        let read = || -> io::Result<Pins> {
            let file = File::open(self.folder.join(PINS_FILE))?.take(MODEL_SETTINGS_BYTES_MAX);
            Ok(serde_json::from_reader(io::BufReader::new(file))?)
        };
        self.pins = match read() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Pins::default(),
            pins => pins.map_err(|error| self.unreadable(PINS_FILE, error))?,
        };
        self.pins.commit.take_if(|it| !download::is_commit(it));
        Ok(())
    }

    fn pin(&self) -> io::Result<()> {
        for path in &self.new_paths {
            download::accept(&self.folder.join(path))?;
        }
        let target = self.folder.join(PINS_FILE);
        let mut file = File::create(download::partial_path(&target))?;
        file.write_all(&serde_json::to_vec_pretty(&self.pins)?)?;
        file.sync_all()?;
        fs::rename(download::partial_path(&target), target)
    }

    /// For a model that is intact, but not of a kind that runs here.
    pub fn unusable(&self, cause: impl Display) -> Error {
        Error::unavailable(format!(
            "cannot run the model {}: {cause}; choose a BERT, RoBERTa or XLM-RoBERTa model with \
             mean or CLS pooling, or serve this one through a provider",
            self.name
        ))
    }

    pub fn missing(&self, path: &str) -> Error {
        let (name, folder) = (self.name, self.folder.display());
        Error::unavailable(match self.options.model_dir {
            Some(_) => format!(
                "{folder} lacks {path}; copy the files of the model {name} there, \
                 or unset ENGRAM_MODEL_DIR to download them"
            ),
            None => format!(
                "the hub has no {path} for the model {name}; \
                 check the name, or choose a model that has this file"
            ),
        })
    }

    fn unreadable(&self, path: &str, cause: impl Display) -> Error {
        let next = match self.options.model_dir {
            Some(_) => "copy it from the model's repository again",
            None => "remove that folder to download the model again",
        };
        let (name, folder) = (self.name, self.folder.display());
        Error::unavailable(format!(
            "cannot use {path} of the model {name} in {folder}: {cause}; {next}"
        ))
    }

    fn not_restored(&self, error: &Error) -> Error {
        Error::unavailable(format!(
            "{error}; if the model has changed on the hub, remove {} to accept the change, \
             and re-embed its spaces",
            self.folder.display()
        ))
    }
}

/// A file at its start, and the hash of its content.
type Hashed = (File, blake3::Hash);

fn open_hashed(path: &Path, bytes_max: u64) -> io::Result<(Hashed, Pin)> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > bytes_max {
        let cause = format!("it is not a file of at most {bytes_max} bytes");
        return Err(io::Error::other(cause));
    }
    let mut file = File::open(path)?;
    let hash = blake3::Hasher::new().update_reader(&file)?.finalize();
    file.rewind()?;
    let (bytes, blake3) = (metadata.len(), hash.to_string());
    Ok(((file, hash), Pin { bytes, blake3 }))
}
