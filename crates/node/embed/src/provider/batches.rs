//! The texts of one call that still need a vector, and the requests that they are sent in.

use std::collections::VecDeque;

use super::paid::TextKey;

/// Text in one request. A token has at least a byte, and OpenAI takes 300,000 tokens.
const REQUEST_BYTES_MAX: usize = 256 << 10;
/// How often a text that is refused as too long loses its last quarter. That leaves a tenth of it.
const SHORTENINGS_MAX: u32 = 8;

/// One text of a call.
pub struct Input {
    /// Its position in the call.
    pub place: usize,
    pub key: TextKey,
    pub text: String,
    pub truncated: bool,
    /// Of a request that begins with it.
    texts_max: usize,
    shortenings: u32,
}

impl Input {
    pub fn new(place: usize, key: TextKey, (text, truncated): (String, bool)) -> Self {
        Self {
            place,
            key,
            text,
            truncated,
            texts_max: usize::MAX,
            shortenings: 0,
        }
    }

    /// Returns whether there was anything left to try.
    pub fn shorten(&mut self) -> bool {
        let end = self.text.floor_char_boundary(self.text.len() * 3 / 4);
        if end == 0 || self.shortenings == SHORTENINGS_MAX {
            return false;
        }
        self.text.truncate(end);
        self.truncated = true;
        self.shortenings += 1;
        true
    }
}

pub struct Batches(pub VecDeque<Input>);

impl Batches {
    /// The texts of the next request.
    pub fn take(&mut self, texts_max: usize) -> Option<Vec<Input>> {
        let (texts_max, mut bytes) = (texts_max.min(self.0.front()?.texts_max), 0);
        let fitting = self.0.iter().take(texts_max).take_while(|input| {
            bytes += input.text.len();
            bytes <= REQUEST_BYTES_MAX
        });
        let count = fitting.count().max(1);
        Some(self.0.drain(..count).collect())
    }

    /// Sends the texts of a refused request next, in requests of half the size.
    pub fn halve(&mut self, batch: Vec<Input>) {
        let texts_max = batch.len().div_ceil(2);
        for input in batch.into_iter().rev() {
            self.0.push_front(Input { texts_max, ..input });
        }
    }
}
