//! A cross-encoder, which reads a query together with each passage.

use std::sync::Arc;

use super::files::Files;
use crate::bert::{Bert, Classifier, Precision};
use crate::error::Error;
use crate::pool::Call;
use crate::tokens::Limit;

pub struct Reranker {
    bert: Arc<Bert>,
    classifier: Classifier,
    limit: Limit,
}

impl Reranker {
    pub fn read(files: &mut Files) -> Result<Self, Error> {
        let config = files.config()?;
        let limit = Limit::of_pairs(files.tokenizer()?.0, config.tokens());
        let (mut tensors, _) = files.weights()?;
        let unusable = |cause| files.unusable(cause);
        let bert = Bert::read(config, &mut tensors, Precision::Float).map_err(unusable)?;
        Ok(Self {
            bert: Arc::new(bert),
            classifier: Classifier::read(&mut tensors, config.width).map_err(unusable)?,
            limit,
        })
    }

    pub async fn score(
        self: Arc<Self>,
        call: &Call,
        query: String,
        passages: Vec<String>,
    ) -> Result<Vec<f32>, Error> {
        let shared = Arc::clone(&self);
        let query = call.run(move |_| shared.limit.head(&query)).await?;
        let shared = Arc::clone(&self);
        let encode = move |passage: String| shared.limit.encode_pair(query.clone(), &passage);
        let (pairs, bert) = (call.map(passages, encode).await?, Arc::clone(&self.bert));
        let score = move |states: &[f32]| self.classifier.probability(&states[..self.bert.width()]);
        bert.run(call, pairs, score).await
    }
}
