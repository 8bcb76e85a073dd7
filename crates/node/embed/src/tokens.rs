//! Counting tokens, and cutting texts to a limit. The cost of a cut does not depend on the text beyond it.

use std::path::Path;
use std::sync::Arc;

use tiktoken_rs::CoreBPE;
use tokenizers::normalizers::{Lowercase, Sequence};
use tokenizers::{Encoding, PostProcessor as _, TruncationDirection};

use crate::error::{Error, ErrorKind};

/// Largest `tokenizer.json`.
pub const TOKENIZER_FILE_BYTES_MAX: u64 = 128 << 20;
const ESTIMATED_TOKEN_BYTES: usize = 4;
/// tiktoken's regular expression runs out of stack on a run of a million characters.
const SEGMENT_BYTES: usize = 128 << 10;
/// A word that is cut off can change so many tokens before the cut.
const MARGIN_TOKENS: usize = 128;
/// How far a cut moves back to fall between words.
const WORD_BYTES: usize = 64;

#[derive(Clone)]
pub enum Tokenizer {
    /// From a model's `tokenizer.json`.
    File(Arc<tokenizers::Tokenizer>),
    /// Loaded on first use.
    Tiktoken(fn() -> &'static CoreBPE),
    /// By the number of bytes.
    Estimate,
}

impl Tokenizer {
    pub(crate) const O200K: Self = Self::Tiktoken(tiktoken_rs::o200k_base_singleton);
    pub(crate) const CL100K: Self = Self::Tiktoken(tiktoken_rs::cl100k_base_singleton);

    /// The tokenizer, and the hash of its file. Blocks.
    pub fn read(path: &Path) -> Result<(Self, blake3::Hash), Error> {
        let read = || -> tokenizers::Result<_> {
            if std::fs::metadata(path)?.len() > TOKENIZER_FILE_BYTES_MAX {
                return Err("the file is too large".into());
            }
            let bytes = std::fs::read(path)?;
            Ok((Self::parse(&bytes)?, blake3::hash(&bytes)))
        };
        read().map_err(|error| {
            Error::unavailable(format!(
                "cannot read the tokenizer {}: {error}; put the model's tokenizer.json there",
                path.display()
            ))
        })
    }

    pub fn parse(json: &[u8]) -> tokenizers::Result<Self> {
        let mut tokenizer = tokenizers::Tokenizer::from_bytes(json)?;
        // MiniLM's file pads and cuts at 128 tokens, which is not the model's limit.
        tokenizer.with_truncation(None)?.with_padding(None);
        Ok(Self::File(Arc::new(tokenizer)))
    }

    /// Makes spellings of special tokens count as plain text.
    pub(crate) fn for_plain_text(mut self) -> Self {
        if let Self::File(file) = &mut self {
            Arc::make_mut(file).set_encode_special_tokens(true);
        }
        self
    }

    /// Makes the tokenizer lowercase each text first.
    pub(crate) fn lowercasing(mut self) -> Result<Self, Error> {
        if let Self::File(file) = &mut self {
            let steps = std::iter::once(Lowercase.into()).chain(file.get_normalizer().cloned());
            let normalizer = Some(Sequence::new(steps.collect()));
            (Arc::make_mut(file).with_normalizer(normalizer)).map_err(refused)?;
        }
        Ok(self)
    }

    fn file(&self) -> Result<&tokenizers::Tokenizer, Error> {
        match self {
            Self::File(file) => Ok(file),
            Self::Tiktoken(_) | Self::Estimate => Err(refused("it belongs to no model")),
        }
    }

    pub fn count(&self, text: &str) -> Result<usize, Error> {
        Ok(match self {
            Self::File(file) => file.encode_fast(text, false).map_err(refused)?.len(),
            Self::Tiktoken(bpe) => segments(text).map(|it| bpe().count_ordinary(it)).sum(),
            Self::Estimate => text.len().div_ceil(ESTIMATED_TOKEN_BYTES),
        })
    }

    /// The byte offset of each token, in order. It may lie inside a character.
    pub fn starts(&self, text: &str) -> Result<Vec<usize>, Error> {
        match self {
            Self::File(file) => {
                let encoding = file.encode(text, false).map_err(refused)?;
                Ok(encoding.get_offsets().iter().map(|it| it.0).collect())
            }
            Self::Tiktoken(bpe) => {
                let (mut starts, mut next) = (Vec::new(), 0);
                for token in segments(text).flat_map(|it| bpe().encode_ordinary(it)) {
                    starts.push(next);
                    next += bpe().decode_bytes(&[token]).map_err(refused)?.len();
                }
                Ok(starts)
            }
            Self::Estimate => Ok((0..text.len()).step_by(ESTIMATED_TOKEN_BYTES).collect()),
        }
    }

    /// Tokens that the model adds to each input.
    fn special_tokens(&self, is_pair: bool) -> usize {
        match self {
            Self::File(file) => file
                .get_post_processor()
                .map_or(0, |it| it.added_tokens(is_pair)),
            Self::Tiktoken(_) | Self::Estimate => 0,
        }
    }
}

fn refused(error: impl std::fmt::Display) -> Error {
    let message = format!("the tokenizer refuses a text: {error}; remove or change that text");
    Error::new(ErrorKind::Input, message)
}

/// Cuts before a space that follows a word where there is one: no token of tiktoken spans that.
fn segments(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let mut end = text.floor_char_boundary(SEGMENT_BYTES);
        if end < text.len() {
            let mut spaces = text[..end].rmatch_indices(' ').map(|(at, _)| at);
            let follows_word = |at: &usize| text[..*at].ends_with(|c: char| !c.is_whitespace());
            end = spaces.find(follows_word).unwrap_or(end);
        }
        let segment;
        (segment, text) = text.split_at(end);
        (!segment.is_empty()).then_some(segment)
    })
}

/// The input of a model for one text.
pub struct Tokens {
    /// With the model's special tokens.
    pub ids: Vec<u32>,
    /// The token type of each id, which tells the texts of a pair apart.
    pub segments: Vec<u32>,
    pub truncated: bool,
}

/// How much text a model takes.
#[derive(Clone)]
pub struct Limit {
    pub tokenizer: Tokenizer,
    /// Without the model's special tokens.
    pub tokens: usize,
}

impl Limit {
    pub fn new(tokenizer: Tokenizer, max_tokens: usize) -> Self {
        let tokens = max_tokens.saturating_sub(tokenizer.special_tokens(false));
        Self { tokenizer, tokens }
    }

    /// For a model that reads two texts together.
    pub fn of_pairs(tokenizer: Tokenizer, max_tokens: usize) -> Self {
        let tokens = max_tokens.saturating_sub(tokenizer.special_tokens(true));
        Self { tokenizer, tokens }
    }

    pub(crate) fn is_exceeded_by(&self, text: &str) -> Result<bool, Error> {
        // A short query does not wait for the tables to load.
        if matches!(self.tokenizer, Tokenizer::Tiktoken(_)) && text.len() <= self.tokens {
            return Ok(false);
        }
        let count = self.tokenize_head(text, |head| self.tokenizer.count(head), |it| *it)?;
        Ok(count > self.tokens)
    }

    /// The longest prefix within the limit, cut at a word boundary if one is near.
    pub fn truncate<'a>(&self, mut text: &'a str) -> Result<&'a str, Error> {
        // A prefix can have other tokens than it had inside the text, so each is counted again.
        while self.is_exceeded_by(text)? {
            let starts = self.tokenize_head(text, |head| self.tokenizer.starts(head), Vec::len)?;
            let excess = starts.get(self.tokens).copied().unwrap_or(text.len());
            let cut = text.floor_char_boundary(excess.min(text.len().saturating_sub(1)));
            if cut == 0 {
                return Ok("");
            }
            text = up_to_word(text, cut);
        }
        Ok(text)
    }

    pub fn encode(&self, text: &str) -> Result<Tokens, Error> {
        let mut encoding = self.head(text)?;
        let truncated = shorten(&mut encoding, self.tokens);
        self.finish(encoding, None, truncated)
    }

    /// `first` comes from [`Self::head`]. The longer text loses tokens first.
    pub(crate) fn encode_pair(&self, mut first: Encoding, second: &str) -> Result<Tokens, Error> {
        let mut second = self.head(second)?;
        let room = (self.tokens / 2).max(self.tokens.saturating_sub(second.len()));
        let truncated = shorten(&mut first, room) | shorten(&mut second, self.tokens - first.len());
        second.set_type_ids(vec![1; second.len()]);
        self.finish(first, Some(second), truncated)
    }

    /// The tokens of `text`, or of a prefix that is over the limit, without special tokens.
    pub fn head(&self, text: &str) -> Result<Encoding, Error> {
        let file = self.tokenizer.file()?;
        let encode = |head: &str| file.encode_fast(head, false).map_err(refused);
        self.tokenize_head(text, encode, Encoding::len)
    }

    fn finish(
        &self,
        first: Encoding,
        second: Option<Encoding>,
        truncated: bool,
    ) -> Result<Tokens, Error> {
        let encoding = self.tokenizer.file()?.post_process(first, second, true);
        let encoding = encoding.map_err(refused)?;
        Ok(Tokens {
            ids: encoding.get_ids().to_vec(),
            segments: encoding.get_type_ids().to_vec(),
            truncated,
        })
    }

    /// Tokenizes all of `text`, or a prefix that is well over the limit.
    fn tokenize_head<T>(
        &self,
        text: &str,
        tokenize: impl Fn(&str) -> Result<T, Error>,
        count: impl Fn(&T) -> usize,
    ) -> Result<T, Error> {
        let enough = self.tokens.saturating_add(MARGIN_TOKENS);
        let mut bytes = enough.saturating_mul(2 * ESTIMATED_TOKEN_BYTES);
        loop {
            let tokens = tokenize(&text[..text.floor_char_boundary(bytes)])?;
            if bytes >= text.len() || count(&tokens) > enough {
                return Ok(tokens);
            }
            bytes = bytes.saturating_mul(2);
        }
    }
}

/// Whether `encoding` had more than `tokens` tokens.
fn shorten(encoding: &mut Encoding, tokens: usize) -> bool {
    let is_longer = encoding.len() > tokens;
    encoding.truncate(tokens, 0, TruncationDirection::Right);
    drop(encoding.take_overflowing());
    is_longer
}

/// `text[..cut]`, without a word that the cut would split.
fn up_to_word(text: &str, cut: usize) -> &str {
    let head = &text[..cut];
    let end = match text[cut..].starts_with(char::is_whitespace) {
        true => Some(cut),
        false => head.rfind(char::is_whitespace),
    };
    let words = end.filter(|end| cut - end <= WORD_BYTES);
    let words = words.map(|end| head[..end].trim_end());
    words.filter(|words| !words.is_empty()).unwrap_or(head)
}
