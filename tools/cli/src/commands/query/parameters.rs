//! The parameters of statements, from `--param`, `--params-file` and `:param`.

use std::collections::BTreeMap;

use engram_client::types as v1;
use serde_json::Value;

use super::{QueryArgs, read_text};
use crate::terminal::failure::Failure;
use engram_import_export::formats::record::check_exact;
use engram_import_export::formats::stream::name_of;

pub(super) type Parameter = (String, v1::Value);
pub(super) type Parameters = BTreeMap<String, v1::Value>;

const INEXACT: &str = "an integer does not fit in 64 bits; write it as a string or as a float";

/// `NAME=VALUE`.
pub(super) fn parse(text: &str) -> Result<Parameter, String> {
    let (name, value) = text.split_once('=').unwrap_or_default();
    let json = match serde_json::from_str(value) {
        Ok(json) => check_exact("", value).map(|()| json).map_err(|_| INEXACT)?,
        Err(_) => Value::from(value),
    };
    Ok((name_in(name)?, json.into()))
}

/// People copy the `$` from the statement.
pub(super) fn name_in(text: &str) -> Result<String, String> {
    match text.trim().trim_start_matches('$') {
        "" => Err("expected NAME=VALUE, for example limit=10".to_owned()),
        name => Ok(name.to_owned()),
    }
}

pub(super) fn of(args: &QueryArgs) -> Result<Parameters, Failure> {
    let mut parameters = match &args.params_file {
        None => Parameters::new(),
        Some(path) => object(&read_text(path, args)?).map_err(|reason| {
            let message = format!("{}: {reason}", name_of(path));
            Failure::usage(message, r#"a JSON object such as {"limit": 10}"#)
        })?,
    };
    parameters.extend(args.parameters.iter().cloned());
    Ok(parameters)
}

fn object(text: &str) -> Result<Parameters, String> {
    let json = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let Value::Object(fields) = json else {
        return Err("it is not a JSON object".to_owned());
    };
    check_exact("", text).map_err(|_| INEXACT)?;
    let fields = fields.into_iter();
    Ok(fields.map(|(name, value)| (name, value.into())).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_value_is_json_if_it_parses_and_otherwise_text() {
        for (text, expected) in [
            ("a=3", json!(3)),
            ("$a=3.0", json!(3.0)),
            ("a=\"3\"", json!("3")),
            ("a=007", json!("007")),
            ("a=", json!("")),
            ("a=x=y ", json!("x=y ")),
            ("a=[1, null]", json!([1, null])),
        ] {
            assert_eq!(parse(text), Ok(("a".into(), expected.into())), "{text}");
        }
    }

    #[test]
    fn a_missing_name_and_a_rounded_integer_are_refused() {
        for text in ["a", "=1", "$=1", "a=[123456789012345678901]"] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert!(object("[1]").is_err());
        assert!(object(r#"{"a": 123456789012345678901}"#).is_err());
    }
}
