//! The body of a successful reply.

use serde::Deserialize;

const REPLY_DIMENSION_MAX: usize = 8_192;
/// A double with all its digits, on an indented line.
const NUMBER_BYTES: usize = 40;
/// All but the vectors.
const ENVELOPE_BYTES: usize = 64 << 10;

#[derive(Deserialize)]
struct Reply {
    data: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    /// Some servers leave out an index of 0.
    #[serde(default)]
    index: usize,
    embedding: Vec<f32>,
}

pub fn bytes_max(texts: usize) -> usize {
    ENVELOPE_BYTES + texts * REPLY_DIMENSION_MAX * NUMBER_BYTES
}

/// The vectors in the order of the texts, or what is wrong with them.
pub fn parse(body: &[u8], count: usize, dimension: Option<u32>) -> Result<Vec<Vec<f32>>, String> {
    // The parser's message would quote the reply, which may repeat the key.
    let Reply { mut data } = serde_json::from_slice(body).map_err(|error| {
        let (line, column) = (error.line(), error.column());
        format!("a reply that is not a list of embeddings (line {line}, column {column})")
    })?;
    if data.len() != count {
        return Err(format!("{} vectors for {count} texts", data.len()));
    }
    data.sort_by_key(|item| item.index);
    if !data.iter().map(|item| item.index).eq(0..count) {
        return Err("vectors whose indexes are not those of the texts".to_owned());
    }
    for Item { embedding, .. } in &data {
        let found = embedding.len();
        if let Some(expected) = dimension.filter(|it| *it as usize != found) {
            return Err(format!("{found} dimensions instead of {expected}"));
        }
        if found > REPLY_DIMENSION_MAX {
            return Err(format!("more than {REPLY_DIMENSION_MAX} dimensions"));
        }
        if !embedding.iter().all(|it| it.is_finite()) || embedding.iter().all(|it| *it == 0.0) {
            return Err("a vector that is zero or not finite".to_owned());
        }
    }
    Ok(data.into_iter().map(|item| item.embedding).collect())
}
