//! The rules of a consolidation between the API and the core.

use engram_core::consolidate::{Forgetting, Rules};
use engram_core::limits::{INDEXED_TEXT_BYTES_MAX, SEMANTIC_EPISODES_MAX};
use engram_core::text::document::PROPERTY;
use engram_core::types::Unit;
use engram_proto::v1;

use crate::base::extensions::within;
use crate::base::failure::InputError;
use crate::base::input;
use crate::base::input::in_range;

const SIMILARITY_MIN: f64 = 0.01;
const WEAKER_THAN_DEFAULT: f64 = 0.5;

pub(super) fn from_api(given: v1::ConsolidationRules) -> Result<Rules, InputError> {
    input::filter(&given.filter)?;
    let (what, bytes) = ("the property `within`", given.within.len());
    input::at_most(what, "bytes", bytes, INDEXED_TEXT_BYTES_MAX)?;
    if given.within == PROPERTY {
        return Err(InputError::Reserved(format!("the property {PROPERTY:?}")));
    }
    let mut rules = Rules::default();
    if let Some(similarity) = given.similarity {
        within("the similarity", similarity, (SIMILARITY_MIN, 1.0))?;
        rules.similarity = input::unit("the similarity", Some(similarity))?;
    }
    if given.min_size != 0 {
        let max = SEMANTIC_EPISODES_MAX as u32;
        in_range("the least size of a group", given.min_size, 2, max)?;
        rules.size_min = given.min_size;
    }
    rules.forgetting = match (given.forget_older_than_millis, given.forget_weaker_than) {
        (None, None) => None,
        (None, Some(_)) => return Err(InputError::Missing("the age of episodes to forget")),
        (Some(millis), weight) => {
            let weight = Some(weight.unwrap_or(WEAKER_THAN_DEFAULT));
            let weight = input::unit("the weight that keeps an episode", weight)?;
            Some(Forgetting::new(millis, weight))
        }
    };
    (rules.filter, rules.within) = (given.filter, given.within);
    Ok(rules)
}

pub(super) fn to_api(rules: &Rules) -> v1::ConsolidationRules {
    v1::ConsolidationRules {
        filter: rules.filter.clone(),
        within: rules.within.clone(),
        similarity: Some(rules.similarity.to_decimal()),
        min_size: rules.size_min,
        forget_older_than_millis: rules.forgetting.map(|it| it.older_than_millis),
        forget_weaker_than: (rules.forgetting.map(|it| it.weaker_than)).map(Unit::to_decimal),
    }
}
