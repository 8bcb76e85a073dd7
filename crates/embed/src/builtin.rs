//! The built-in model: all-MiniLM-L6-v2 in fp32, from a folder or the download cache.

use std::path::Path;
use std::sync::Arc;

use crate::download::{self, PinnedFile, Repository};
use crate::embedder::{Backend, Loaded, Model};
use crate::error::Error;
use crate::onnx::{self, Encoder, TOKENIZER_FILE};
use crate::options::{Options, Pooling};
use crate::tokens::{Limit, Tokenizer};

/// Spaces store this. It changes only together with the files, the limit or the pooling.
const IDENTITY: &str = "all-MiniLM-L6-v2/384@60ffc732bc462dde";
const DIMENSION: u32 = 384;
const TOKENS_MAX: usize = 256;
pub const CACHE_FOLDER: &str = "all-MiniLM-L6-v2-60ffc732";

const WEIGHTS: PinnedFile = PinnedFile {
    path: "onnx/model.onnx",
    bytes: 90_387_606,
    blake3: "60ffc732bc462dde10090e5c5aed6495c90b423d9a5a8713cb1b4b45cc7a4977",
};
const TOKENIZER: PinnedFile = PinnedFile {
    path: TOKENIZER_FILE,
    bytes: 711_661,
    blake3: "43e7f76ab347da19c09233073ccddd0e4d07eb8070ced05f89569bc43a1bad9e",
};
const REPOSITORY: Repository = Repository {
    name: "Xenova/all-MiniLM-L6-v2",
    commit: "751bff37182d3f1213fa05d7196b954e230abad9",
    files: &[TOKENIZER, WEIGHTS],
};

/// Blocks, for as long as a download takes.
pub fn load(options: &Options) -> Result<Loaded, Error> {
    if let Some(folder) = &options.model_dir {
        return read(folder);
    }
    let cache = options.cache_dir.as_ref().ok_or_else(|| {
        Error::unavailable(
            "there is no cache directory for the built-in model; \
             set ENGRAM_MODEL_CACHE_DIR, or ENGRAM_MODEL_DIR to a folder that holds the model",
        )
    })?;
    let folder = cache.join(CACHE_FOLDER);
    read(&folder).or_else(|_| {
        download::fetch(options, &REPOSITORY, &folder)?;
        read(&folder)
    })
}

/// Every start checks the hashes, beside the loading: damaged weights would give wrong vectors.
fn read(folder: &Path) -> Result<Loaded, Error> {
    let (weights, tokenizer) = (onnx::model_file(folder), folder.join(TOKENIZER_FILE));
    let (encoder, tokenizer) = std::thread::scope(|scope| {
        let encoder = scope.spawn(|| Encoder::read(&weights, Pooling::Mean));
        let tokenizer = check(&WEIGHTS, &weights)
            .and_then(|()| check(&TOKENIZER, &tokenizer))
            .and_then(|()| Tokenizer::read(&tokenizer));
        (encoder.join(), tokenizer)
    });
    let (tokenizer, _) = tokenizer?;
    let encoder = encoder.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    let model = Model {
        identity: IDENTITY.to_owned(),
        dimension: DIMENSION,
    };
    Ok(Loaded {
        backend: Backend::Onnx(Arc::new(encoder), model),
        limit: Limit::new(tokenizer, TOKENS_MAX),
        chunk_limit: None,
        query_prefix: String::new(),
        document_prefix: String::new(),
    })
}

fn check(file: &PinnedFile, path: &Path) -> Result<(), Error> {
    file.check(path).map_err(|error| {
        Error::unavailable(format!(
            "cannot use {} for the built-in model: {error}; copy {} of {} there",
            path.display(),
            file.path,
            REPOSITORY.name
        ))
    })
}
