//! Filter expressions.

use engram_core::filter::Filter;
use engram_core::limits::FILTER_BYTES_MAX;

use crate::samples;

pub fn seeds() -> Vec<Vec<u8>> {
    let filters = [
        r#"label = "fact" and confidence >= 0.5"#,
        r#"not (label in ("a", 'b') or exists(property.source.url))"#,
        r#"property."a\tkey" != -1.5e3 AND property.tags has "grün""#,
        r#"property.year in (1999, "x\\\"", true) or property.done < false"#,
    ];
    filters.map(|text| text.as_bytes().to_vec()).into()
}

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let filter = match Filter::parse(&text) {
        Ok(filter) => filter,
        Err(error) => {
            assert!(error.position <= text.len(), "{error}");
            return false;
        }
    };
    let given = samples::memory("kettle", 1);
    let _matches = filter.matches(&engram_core::types::Memory {
        id: given.id,
        content: given.content,
        embedding_model: given.embedding_model,
        labels: given.labels,
        properties: given.properties,
        confidence: given.confidence,
        version: Default::default(),
        created: Default::default(),
        updated: Default::default(),
        values: given.values,
        expires_at_millis: given.expires_at_millis,
    });
    // Rendering adds spaces, which can take a filter past the limit.
    let rendered = filter.to_string();
    if rendered.len() <= FILTER_BYTES_MAX {
        assert_eq!(Filter::parse(&rendered), Ok(filter));
    }
    true
}
