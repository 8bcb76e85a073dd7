//! The built-in model: all-MiniLM-L6-v2, from a folder or the download cache.
//!
//! In fp32, rten runs its ONNX graph. In int8, [`Bert`] runs the weights of the same file.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use crate::bert::{Activation, Bert, Config, OnnxTensors, Precision};
use crate::download::{self, PinnedFile, Repository};
use crate::embedder::{Backend, Encoder, Loaded, Model};
use crate::error::Error;
use crate::onnx::{self, TOKENIZER_FILE};
use crate::options::{Options, Pooling};
use crate::tokens::{Limit, Tokenizer};

/// Spaces store this. It changes only together with the files, the limit or the pooling.
const IDENTITY: &str = "all-MiniLM-L6-v2/384@60ffc732bc462dde";
/// Also changes together with the quantisation.
const INT8_IDENTITY: &str = "all-MiniLM-L6-v2:int8/384@60ffc732bc462dde";
const DIMENSION: u32 = 384;
const TOKENS_MAX: usize = 256;
pub const CACHE_FOLDER: &str = "all-MiniLM-L6-v2-60ffc732";

const CONFIG: Config = Config {
    width: DIMENSION as usize,
    inner_width: 1_536,
    layers: 6,
    heads: 12,
    words: 30_522,
    positions: 512,
    first_position: 0,
    segments: 2,
    epsilon: 1e-12,
    activation: Activation::Gelu,
};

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
pub fn load(options: &Options, precision: Precision) -> Result<Loaded, Error> {
    if let Some(folder) = &options.model_dir {
        return read(folder, precision);
    }
    let cache = options.cache_dir.as_ref().ok_or_else(|| {
        Error::unavailable(
            "there is no cache directory for the built-in model; \
             set ENGRAM_MODEL_CACHE_DIR, or ENGRAM_MODEL_DIR to a folder that holds the model",
        )
    })?;
    let folder = cache.join(CACHE_FOLDER);
    read(&folder, precision).or_else(|_| {
        download::fetch(options, &REPOSITORY, &folder)?;
        read(&folder, precision)
    })
}

/// Every start checks the hashes, beside the loading: damaged weights would give wrong vectors.
fn read(folder: &Path, precision: Precision) -> Result<Loaded, Error> {
    let (weights, tokenizer) = (onnx::model_file(folder), folder.join(TOKENIZER_FILE));
    let (encoder, tokenizer) = std::thread::scope(|scope| {
        let encoder = scope.spawn(|| match precision {
            Precision::Float => {
                onnx::Encoder::read(&weights, Pooling::Mean).map(|it| Encoder::Onnx(Arc::new(it)))
            }
            Precision::Int8 => quantize(&weights),
        });
        let tokenizer = check(&WEIGHTS, &weights)
            .and_then(|()| check(&TOKENIZER, &tokenizer))
            .and_then(|()| Tokenizer::read(&tokenizer));
        (encoder.join(), tokenizer)
    });
    let (tokenizer, _) = tokenizer?;
    let encoder = encoder.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    let identity = match precision {
        Precision::Float => IDENTITY,
        Precision::Int8 => INT8_IDENTITY,
    };
    let model = Model {
        identity: identity.to_owned(),
        dimension: DIMENSION,
    };
    Ok(Loaded {
        backend: Backend::Local(encoder, model),
        limit: Limit::new(tokenizer, TOKENS_MAX),
        chunk_limit: None,
        query_prefix: String::new(),
        document_prefix: String::new(),
        earlier: None,
    })
}

fn quantize(path: &Path) -> Result<Encoder, Error> {
    let file = File::open(path).map_err(|error| error.to_string());
    let tensors = file.and_then(OnnxTensors::open);
    let bert = tensors.and_then(|mut it| Bert::read(CONFIG, &mut it, Precision::Int8));
    let bert = bert.map_err(onnx::unreadable(path))?;
    Ok(Encoder::Bert(Arc::new(bert), Pooling::Mean))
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
