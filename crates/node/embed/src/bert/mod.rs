//! The forward pass of a BERT-family encoder, in fp32 or with int8 linear layers.
//!
//! The tokens of a batch are the rows of one matrix, without padding. What must hold: every step
//! works on one row, or on the rows of one text, so a result does not depend on the rest of its batch.

mod attention;
#[cfg(target_arch = "x86_64")]
mod avx2;
mod config;
mod linear;
mod softmax;
mod tensors;

use std::sync::Arc;

use rten_simd::{SimdOp as _, SimdUnaryOp as _};
use rten_vecmath::{ApproxGelu, Gelu, Sum, SumSquareSub};

pub use config::{Activation, Config};
pub use linear::Precision;
pub use tensors::{OnnxTensors, SafeTensors, Tensors};

use crate::error::Error;
use crate::onnx::on_one_thread;
use crate::pool::Call;
use crate::tokens::Tokens;
use linear::{Linear, Workspace};

/// Tokens of one job. Another call may have to wait for as many.
const BATCH_TOKENS: usize = 384;
/// Rows that pass through consecutive steps together, so that they stay in the processor's cache.
/// A multiple of the tile heights of the matrix kernels.
const BLOCK_ROWS: usize = 48;
/// The sum of this and a small number has that number, rounded, in its low bits.
const ROUNDER: f32 = 12_582_912.0;

pub struct Bert {
    config: Config,
    words: Vec<f32>,
    positions: Vec<f32>,
    segments: Vec<f32>,
    norm: Norm,
    layers: Vec<Layer>,
}

struct Layer {
    /// Queries, keys and values, side by side.
    projection: Linear,
    mix: Linear,
    attention_norm: Norm,
    expand: Linear,
    contract: Linear,
    output_norm: Norm,
}

/// The head of a cross-encoder.
pub struct Classifier {
    pooler: Linear,
    output: Linear,
}

struct Norm {
    scales: Vec<f32>,
    biases: Vec<f32>,
    epsilon: f32,
}

impl Bert {
    /// Blocks. An error is the cause, without a next step.
    pub fn read(
        config: Config,
        tensors: &mut dyn Tensors,
        precision: Precision,
    ) -> Result<Self, String> {
        on_one_thread(|| {
            let mut table = |name, rows| {
                let name = format!("embeddings.{name}_embeddings.weight");
                tensors.read(&name, &[rows, config.width])
            };
            Ok(Self {
                words: table("word", config.words)?,
                positions: table("position", config.positions)?,
                segments: table("token_type", config.segments)?,
                norm: Norm::read(tensors, "embeddings", &config)?,
                layers: (0..config.layers)
                    .map(|number| Layer::read(tensors, number, &config, precision))
                    .collect::<Result<_, _>>()?,
                config,
            })
        })
    }

    pub fn width(&self) -> usize {
        self.config.width
    }

    /// Runs the model on the pool, and `finish` on the final states of each text's tokens.
    pub async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        call: &Call,
        texts: Vec<Tokens>,
        finish: impl Fn(&[f32]) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Vec<T>, Error> {
        let bert = Arc::clone(self);
        let run = move |batch: Vec<Tokens>| {
            on_one_thread(|| {
                let states = bert.states(&batch)?;
                let mut rest = states.as_slice();
                let results = batch.iter().map(|text| {
                    let own;
                    (own, rest) = rest.split_at(text.ids.len() * bert.width());
                    finish(own)
                });
                results.collect()
            })
        };
        call.run_batches(batches(texts, call.threads()), run).await
    }

    /// One row per token.
    fn states(&self, batch: &[Tokens]) -> Result<Vec<f32>, Error> {
        let (config, width) = (&self.config, self.width());
        let mut states = self.look_up(batch)?;
        let (mut projected, mut attended) = (vec![0.0; 3 * states.len()], vec![0.0; states.len()]);
        let (mut workspace, block) = (Workspace::default(), BLOCK_ROWS * width);
        let mut inner = vec![0.0; BLOCK_ROWS.min(states.len() / width) * config.inner_width];
        for layer in &self.layers {
            for (rows, output) in states.chunks(block).zip(projected.chunks_mut(3 * block)) {
                layer.projection.apply(rows, output, &mut workspace)?;
            }
            let mut start = 0;
            for text in batch {
                let end = start + text.ids.len() * width;
                let (input, output) = (&projected[3 * start..3 * end], &mut attended[start..end]);
                attention::attend(config, input, output, &workspace.float)?;
                start = end;
            }
            for (rows, attended) in states.chunks_mut(block).zip(attended.chunks(block)) {
                let update = &mut projected[..rows.len()];
                let inner = &mut inner[..rows.len() / width * config.inner_width];
                layer.mix.apply(attended, update, &mut workspace)?;
                layer.attention_norm.add_and_apply(rows, update);
                layer.expand.apply(rows, inner, &mut workspace)?;
                config.activation.apply(inner);
                layer.contract.apply(inner, update, &mut workspace)?;
                layer.output_norm.add_and_apply(rows, update);
            }
        }
        Ok(states)
    }

    fn look_up(&self, batch: &[Tokens]) -> Result<Vec<f32>, Error> {
        let width = self.width();
        let row = |table, index| row_of(table, width, index);
        let tokens: usize = batch.iter().map(|text| text.ids.len()).sum();
        let mut states = Vec::with_capacity(tokens * width);
        for text in batch {
            for (place, (&id, &segment)) in text.ids.iter().zip(&text.segments).enumerate() {
                let word = row(&self.words, id as usize)?;
                let segment = row(&self.segments, segment as usize)?;
                let position = row(&self.positions, self.config.first_position + place)?;
                let start = states.len();
                states.extend(word.iter().zip(segment).map(|(a, b)| a + b));
                self.norm.add_and_apply(&mut states[start..], position);
            }
        }
        Ok(states)
    }
}

fn row_of(table: &[f32], width: usize, index: usize) -> Result<&[f32], Error> {
    let row = table.get(index * width..(index + 1) * width);
    row.ok_or_else(|| failed("its tokenizer gives a token that its weights lack"))
}

impl Layer {
    fn read(
        tensors: &mut dyn Tensors,
        number: usize,
        config: &Config,
        precision: Precision,
    ) -> Result<Self, String> {
        let path = |name: &str| format!("encoder.layer.{number}.{name}");
        let (width, inner) = (config.width, config.inner_width);
        let mut linear = |names: &[&str], shape| {
            let names: Vec<String> = names.iter().map(|name| path(name)).collect();
            Linear::read(tensors, &names, shape, precision)
        };
        let parts = [
            "attention.self.query",
            "attention.self.key",
            "attention.self.value",
        ];
        Ok(Self {
            projection: linear(&parts, [width, width])?,
            mix: linear(&["attention.output.dense"], [width, width])?,
            expand: linear(&["intermediate.dense"], [inner, width])?,
            contract: linear(&["output.dense"], [width, inner])?,
            attention_norm: Norm::read(tensors, &path("attention.output"), config)?,
            output_norm: Norm::read(tensors, &path("output"), config)?,
        })
    }
}

impl Classifier {
    /// Blocks. An error is the cause, without a next step.
    pub fn read(tensors: &mut dyn Tensors, width: usize) -> Result<Self, String> {
        on_one_thread(|| {
            let mut linear = |name: &str, outputs| {
                let names = [name.to_owned()];
                Linear::read(tensors, &names, [outputs, width], Precision::Float)
            };
            Ok(Self {
                pooler: linear("pooler.dense", width)?,
                output: linear("classifier", 1)?,
            })
        })
    }

    /// The probability for a text, from the state of its first token.
    pub fn probability(&self, first: &[f32]) -> Result<f32, Error> {
        let (mut pooled, mut logit) = (vec![0.0; first.len()], [0.0]);
        let mut workspace = Workspace::default();
        self.pooler.apply(first, &mut pooled, &mut workspace)?;
        pooled.iter_mut().for_each(|value| *value = value.tanh());
        self.output.apply(&pooled, &mut logit, &mut workspace)?;
        match logit {
            [logit] if logit.is_finite() => Ok(1.0 / (1.0 + (-logit).exp())),
            _ => Err(failed("a score is not finite")),
        }
    }
}

impl Norm {
    fn read(tensors: &mut dyn Tensors, parent: &str, config: &Config) -> Result<Self, String> {
        let mut read = |name| tensors.read(&format!("{parent}.LayerNorm.{name}"), &[config.width]);
        Ok(Self {
            scales: read("weight")?,
            biases: read("bias")?,
            epsilon: config.epsilon,
        })
    }

    /// Adds `update` to `rows`, and normalises each row.
    fn add_and_apply(&self, rows: &mut [f32], update: &[f32]) {
        let width = self.scales.len();
        for (row, update) in rows.chunks_mut(width).zip(update.chunks(width)) {
            for (value, update) in row.iter_mut().zip(update) {
                *value += update;
            }
            let mean = Sum::new(row).dispatch() / width as f32;
            let variance = SumSquareSub::new(row, mean).dispatch() / width as f32;
            let factor = (variance + self.epsilon).sqrt().recip();
            for (value, (scale, bias)) in row.iter_mut().zip(self.scales.iter().zip(&self.biases)) {
                *value = (*value - mean) * factor * scale + bias;
            }
        }
    }
}

impl Activation {
    fn apply(self, values: &mut [f32]) {
        match self {
            Self::Gelu => Gelu {}.map_mut(values),
            Self::GeluTanh => ApproxGelu {}.map_mut(values),
            Self::Relu => values.iter_mut().for_each(|value| *value = value.max(0.0)),
        }
    }
}

/// Groups consecutive texts, so that each thread has work.
fn batches(texts: Vec<Tokens>, threads: usize) -> Vec<Vec<Tokens>> {
    let tokens: usize = texts.iter().map(|text| text.ids.len()).sum();
    let room = BATCH_TOKENS.min(tokens.div_ceil(threads));
    let (mut batches, mut filled): (Vec<Vec<Tokens>>, usize) = (Vec::new(), 0);
    for text in texts {
        filled += text.ids.len();
        match batches.last_mut() {
            Some(batch) if filled <= room => batch.push(text),
            _ => {
                filled = text.ids.len();
                batches.push(vec![text]);
            }
        }
    }
    batches
}

fn failed(cause: impl std::fmt::Display) -> Error {
    Error::unavailable(format!(
        "the model failed: {cause}; check that its files belong together, or use another model"
    ))
}
