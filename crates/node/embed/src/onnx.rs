//! A BERT-type model in ONNX format, run by rten.

use std::cmp::Reverse;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rten::{ModelOptions, NodeId, RunOptions, ThreadPool, Value};

use crate::error::Error;
use crate::options::Pooling;
use crate::pool::Call;
use crate::tokens::Tokens;

pub const TOKENIZER_FILE: &str = "tokenizer.json";
const MODEL_FILE: &str = "model.onnx";
/// The limit of the format.
const MODEL_FILE_BYTES_MAX: u64 = 2 << 30;
/// Tokens of one batch, with padding. Larger batches leave the processor's cache.
const BATCH_TOKENS: usize = 256;

thread_local! {
    /// Batches run side by side, each on one thread: that needs no synchronisation between operators.
    static ONE_THREAD: Arc<ThreadPool> = Arc::new(ThreadPool::with_num_threads(1));
}

/// Keeps the matrix kernels that `work` calls from spreading over all cores.
pub fn on_one_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    ONE_THREAD.with(|thread| thread.run(work))
}

/// The model's file in a folder, which may have the layout of the hub's repository.
pub fn model_file(folder: &Path) -> PathBuf {
    let nested = folder.join("onnx").join(MODEL_FILE);
    match nested.exists() {
        true => nested,
        false => folder.join(MODEL_FILE),
    }
}

impl Pooling {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Mean => "mean",
            Self::Cls => "cls",
        }
    }

    /// A vector of unit length, from one row per token.
    pub(crate) fn apply(self, states: &[f32], dimension: usize) -> Result<Vec<f32>, Error> {
        let tokens = match self {
            Self::Mean => usize::MAX,
            Self::Cls => 1,
        };
        let mut sums = vec![0.0; dimension];
        for state in states.chunks(dimension).take(tokens) {
            for (sum, value) in sums.iter_mut().zip(state) {
                *sum += value;
            }
        }
        let length = sums.iter().map(|sum| sum * sum).sum::<f32>().sqrt();
        if !length.is_normal() {
            return Err(failed("a vector is zero or not finite"));
        }
        Ok(sums.iter().map(|sum| sum / length).collect())
    }
}

/// Turns token ids into vectors of unit length.
pub struct Encoder {
    model: rten::Model,
    ids: NodeId,
    mask: NodeId,
    token_types: Option<NodeId>,
    output: NodeId,
    pooling: Pooling,
}

impl Encoder {
    /// Blocks.
    pub fn read(path: &Path, pooling: Pooling) -> Result<Self, Error> {
        let model = load_options().load_file(path);
        Self::new(model.map_err(unreadable(path))?, path, pooling)
    }

    /// As [`Self::read`], with a hash that covers all weights: those in other files are refused.
    pub(crate) fn read_hashed(
        path: &Path,
        pooling: Pooling,
    ) -> Result<(Self, blake3::Hash), Error> {
        if std::fs::metadata(path).map_err(unreadable(path))?.len() > MODEL_FILE_BYTES_MAX {
            return Err(unreadable(path)("the file is larger than 2 GiB"));
        }
        let bytes = std::fs::read(path).map_err(unreadable(path))?;
        let hash = blake3::hash(&bytes);
        let model = load_options().load(bytes).map_err(unreadable(path))?;
        Ok((Self::new(model, path, pooling)?, hash))
    }

    fn new(model: rten::Model, path: &Path, pooling: Pooling) -> Result<Self, Error> {
        let node = |name| model.node_id(name).map_err(unreadable(path));
        let output = model.output_ids().first().copied();
        Ok(Self {
            ids: node("input_ids")?,
            mask: node("attention_mask")?,
            token_types: model.find_node("token_type_ids"),
            output: output.ok_or_else(|| unreadable(path)("it has no output"))?,
            model,
            pooling,
        })
    }

    /// Blocks.
    pub fn dimension(&self, probe: Tokens) -> Result<u32, Error> {
        Ok(self.run(&[probe.ids])?.concat().len() as u32)
    }

    /// One vector per text, in order.
    pub async fn embed(
        self: &Arc<Self>,
        call: &Call,
        texts: Vec<Vec<u32>>,
    ) -> Result<Vec<Vec<f32>>, Error> {
        let mut texts: Vec<(usize, Vec<u32>)> = texts.into_iter().enumerate().collect();
        texts.sort_by_key(|(_, ids)| Reverse(ids.len()));
        let (places, texts): (Vec<usize>, Vec<Vec<u32>>) = texts.into_iter().unzip();
        let (encoder, batches) = (Arc::clone(self), batches(texts, call.threads()));
        let running = call.run_batches(batches, move |batch| encoder.run(&batch));
        let mut vectors = vec![Vec::new(); places.len()];
        for (place, vector) in places.into_iter().zip(running.await?) {
            vectors[place] = vector;
        }
        Ok(vectors)
    }

    fn run(&self, batch: &[Vec<u32>]) -> Result<Vec<Vec<f32>>, Error> {
        let width = batch.iter().map(Vec::len).max().unwrap_or_default();
        let padded = |value: fn(u32) -> i32| {
            let mut cells = Vec::with_capacity(batch.len() * width);
            for ids in batch {
                cells.extend(ids.iter().copied().map(value));
                cells.resize(cells.len() + width - ids.len(), 0);
            }
            Value::from_shape([batch.len(), width], cells).map_err(failed)
        };
        let mut inputs = vec![
            (self.ids, padded(u32::cast_signed)?.into()),
            (self.mask, padded(|_| 1)?.into()),
        ];
        if let Some(token_types) = self.token_types {
            inputs.push((token_types, padded(|_| 0)?.into()));
        }
        let options = RunOptions::default().with_thread_pool(Some(ONE_THREAD.with(Arc::clone)));
        let outputs = self.model.run_n(inputs, [self.output], Some(options));
        let [output] = outputs.map_err(failed)?;
        let ([rows, columns, dimension], states) =
            output.into_shape_vec::<f32, 3>().map_err(failed)?;
        if (rows, columns) != (batch.len(), width) || states.is_empty() {
            return Err(failed("its first output is not one vector per token"));
        }
        let texts = states.chunks(width * dimension).zip(batch);
        texts
            .map(|(states, ids)| {
                self.pooling
                    .apply(&states[..ids.len() * dimension], dimension)
            })
            .collect()
    }
}

fn load_options() -> ModelOptions {
    let mut options = ModelOptions::with_all_ops();
    options.prepack_weights(true);
    options
}

/// Groups texts, longest first, so that there is little padding and each thread has work.
fn batches(texts: Vec<Vec<u32>>, threads: usize) -> Vec<Vec<Vec<u32>>> {
    let tokens: usize = texts.iter().map(Vec::len).sum();
    let room = BATCH_TOKENS.min(tokens.div_ceil(threads));
    let mut batches: Vec<Vec<Vec<u32>>> = Vec::new();
    for text in texts {
        match batches.last_mut() {
            Some(batch) if (batch.len() + 1) * batch[0].len() <= room => batch.push(text),
            _ => batches.push(vec![text]),
        }
    }
    batches
}

pub fn unreadable<E: Display>(path: &Path) -> impl Fn(E) -> Error {
    move |error| {
        Error::unavailable(format!(
            "cannot load the model {}: {error}; put a BERT-type model in one ONNX file there",
            path.display()
        ))
    }
}

fn failed(error: impl Display) -> Error {
    Error::unavailable(format!(
        "the model failed: {error}; check that it is a BERT-type model that takes max_tokens tokens"
    ))
}
