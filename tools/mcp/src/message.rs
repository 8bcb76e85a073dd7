//! From the bytes of a line or a body to the messages that rmcp serves. rmcp drops what it cannot parse, or answers
//! it without an id, so every such request is refused here.

use engram_encoding::json::repaired;
use rmcp::ErrorData;
use rmcp::model::{ClientJsonRpcMessage, ClientRequest, JsonRpcMessage, RequestId};
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use crate::limits::{BATCH_MESSAGES_MAX, REQUEST_BYTES_MAX};
use crate::request_ids::RequestIds;

/// The method whose answer comes only when the client leaves.
pub(crate) const LISTEN: &str = "subscriptions/listen";

/// Collects one line or body, and keeps no more of it than a request may have.
#[derive(Default)]
pub(crate) struct Frame {
    bytes: Vec<u8>,
    /// Takes the place of the bytes if they are too many.
    overflow: Option<RequestIds>,
}

/// What a frame held. Notifications that cannot be read and responses are left out, as nothing answers them.
pub(crate) struct Received {
    /// The answers go back as one array.
    pub is_batch: bool,
    pub items: Vec<Item>,
}

pub(crate) enum Item {
    Message(Box<Message>),
    /// The answer to a request that cannot be served.
    Refusal(Value),
}

/// The same message in two forms.
pub(crate) struct Message {
    pub json: Value,
    pub parsed: ClientJsonRpcMessage,
}

impl Frame {
    pub fn push(&mut self, bytes: &[u8]) {
        if self.overflow.is_none() && self.bytes.len() + bytes.len() <= REQUEST_BYTES_MAX {
            return self.bytes.extend_from_slice(bytes);
        }
        let ids = self.overflow.get_or_insert_default();
        ids.scan(&std::mem::take(&mut self.bytes));
        ids.scan(bytes);
    }

    pub fn is_too_large(&self) -> bool {
        self.overflow.is_some()
    }

    pub fn is_blank(&self) -> bool {
        !self.is_too_large() && self.bytes.trim_ascii().is_empty()
    }

    pub fn finish(self) -> Received {
        if let Some(ids) = self.overflow {
            let cause = format!(
                "the request has more than {REQUEST_BYTES_MAX} bytes; split it into smaller ones"
            );
            return Received::refused(ids, &ErrorData::invalid_request(cause, None));
        }
        parse(&self.bytes).unwrap_or_else(|error| {
            let mut ids = RequestIds::default();
            ids.scan(&self.bytes);
            Received::refused(ids, &error)
        })
    }
}

impl Received {
    fn refused(mut ids: RequestIds, error: &ErrorData) -> Self {
        ids.end_member();
        let is_batch = ids.is_batch && !ids.found.is_empty();
        if ids.found.is_empty() {
            ids.found.push(Value::Null);
        }
        let refusals = ids.found.iter().map(|id| Item::Refusal(refusal(id, error)));
        Self {
            is_batch,
            items: refusals.collect(),
        }
    }
}

/// An answer that is an error. The id is null if the request has none that can be read.
pub(crate) fn refusal(id: &Value, error: &ErrorData) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "error": error})
}

fn parse(bytes: &[u8]) -> Result<Received, ErrorData> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let at = error.valid_up_to();
        let cause = format!("byte {at} of the request is not UTF-8; send it in that encoding");
        ErrorData::parse_error(cause, None)
    })?;
    let text = repaired(text.trim_start_matches('\u{feff}'));
    let json: Value = serde_json::from_str(&text).map_err(|error| {
        ErrorData::parse_error(format!("the request cannot be read as JSON: {error}"), None)
    })?;
    let (is_batch, messages) = match json {
        Value::Array(messages) => (true, messages),
        message => (false, vec![message]),
    };
    if !(1..=BATCH_MESSAGES_MAX).contains(&messages.len()) {
        let cause = format!("a batch must have 1 to {BATCH_MESSAGES_MAX} messages");
        return Err(ErrorData::invalid_request(cause, None));
    }
    let items = messages.into_iter().filter_map(|json| item(json, is_batch));
    Ok(Received {
        is_batch,
        items: items.collect(),
    })
}

fn item(mut json: Value, is_in_batch: bool) -> Option<Item> {
    let has = |key: &str| json.get(key).is_some();
    // This server sends no requests, so no response is expected.
    if !has("method") && (has("result") || has("error")) {
        return None;
    }
    let is_notification = json["method"].is_string() && !has("id");
    if let Some(members) = json.as_object_mut() {
        normalize_params(members);
    }
    match checked(&json, is_in_batch) {
        Ok(parsed) => Some(Item::Message(Box::new(Message { json, parsed }))),
        Err(_) if is_notification => None,
        Err(error) => Some(Item::Refusal(refusal(&json["id"], &error))),
    }
}

/// Clients write null, or an empty list, for what is absent. Some pass on a model's arguments as JSON text.
fn normalize_params(message: &mut Map<String, Value>) {
    let is_absent = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    message.retain(|key, value| key != "params" || !is_absent(value));
    let Some(Value::Object(params)) = message.get_mut("params") else {
        return;
    };
    if let Some(arguments) = params.get_mut("arguments") {
        let decoded = match arguments.as_str().map(str::trim) {
            Some("") => Some(Value::Null),
            text => text.and_then(decoded),
        };
        if let Some(decoded) = decoded {
            *arguments = decoded;
        }
    }
    params.retain(|_, value| !is_absent(value));
}

/// The value of a string that holds JSON.
pub(crate) fn decoded(text: &str) -> Option<Value> {
    serde_json::from_str(&repaired(text)).ok()
}

fn checked(json: &Value, is_in_batch: bool) -> Result<ClientJsonRpcMessage, ErrorData> {
    let invalid = |cause: &'static str| Err(ErrorData::invalid_request(cause, None));
    let Some(method) = json["method"].as_str() else {
        return invalid("a request must be an object whose member method is a string");
    };
    if json["jsonrpc"] != "2.0" {
        return invalid("the member jsonrpc must be the string 2.0");
    }
    if json
        .get("id")
        .is_some_and(|id| RequestId::deserialize(id).is_err())
    {
        return invalid("the id must be a string or a whole number of 64 bits");
    }
    if json.get("result").or_else(|| json.get("error")).is_some() {
        return invalid("a request cannot have the members result and error");
    }
    if is_in_batch && method == LISTEN {
        return invalid("subscriptions/listen cannot be part of a batch; send it alone");
    }
    let parsed = ClientJsonRpcMessage::deserialize(json).ok();
    // rmcp takes a request with wrong params for one of an unknown method.
    let is_unknown = matches!(&parsed, Some(JsonRpcMessage::Request(it))
        if matches!(it.request, ClientRequest::CustomRequest(_)));
    let expected = expected_params(method);
    parsed
        .filter(|_| !is_unknown || expected.is_none())
        .ok_or_else(|| {
            let expected = expected.map_or_else(String::new, |it| format!(" with {it}"));
            ErrorData::invalid_params(format!("params must be an object{expected}"), None)
        })
}

fn expected_params(method: &str) -> Option<&'static str> {
    Some(match method {
        "initialize" => {
            "the string protocolVersion, the object capabilities, and the object clientInfo, which \
             has the strings name and version"
        }
        "tools/call" => "the string name and, if the tool has any, the object arguments",
        "tools/list" | "resources/list" => "at most the string cursor",
        "resources/read" | "resources/subscribe" | "resources/unsubscribe" => "the string uri",
        _ => return None,
    })
}
