//! Errors as JSON: those of the gRPC call, and those found before it.

use engram_proto::v1::ErrorDetail;
use engram_proto::v1::error_detail::Outcome;
use http::header::{ALLOW, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, StatusCode};
use serde_json::json;
use tonic::{Code, Status};

use super::{JSON, Response, response};

/// Characters of a caller's text that an error repeats.
const QUOTED_CHARS: usize = 80;

/// Why a request was not passed on.
#[derive(Clone, Copy, Debug)]
pub enum Refusal {
    Request,
    Json,
    UnknownField,
    Field,
    Range,
    TooLarge,
    SlowBody,
    UnknownPath,
    Method { allowed: &'static str },
    MediaType,
    Origin,
    Host,
}

#[derive(Debug)]
pub struct HttpError {
    status: u16,
    detail: Box<ErrorDetail>,
    message: String,
    /// Path within the request, such as `.edges[2].weight`; empty if no field is at fault.
    field: String,
    allowed: Option<&'static str>,
}

impl Refusal {
    pub fn because(self, message: impl Into<String>) -> HttpError {
        const SEE_OPENAPI: &str = "GET /openapi.json describes every call";
        let mut error = match self {
            Self::Request => refused(Code::InvalidArgument, "INVALID_REQUEST", ""),
            Self::Json => refused(Code::InvalidArgument, "INVALID_JSON", "send a JSON object"),
            Self::UnknownField => refused(Code::InvalidArgument, "UNKNOWN_FIELD", SEE_OPENAPI),
            Self::Field => refused(Code::InvalidArgument, "INVALID_FIELD", SEE_OPENAPI),
            Self::Range => refused(Code::InvalidArgument, "OUT_OF_RANGE", ""),
            Self::TooLarge => refused(Code::InvalidArgument, "TOO_LARGE", "send less").with(413),
            Self::SlowBody => refused(Code::DeadlineExceeded, "BODY_TIMEOUT", "").with(408),
            Self::UnknownPath => refused(Code::NotFound, "UNKNOWN_PATH", SEE_OPENAPI),
            Self::Method { allowed } => HttpError {
                allowed: Some(allowed),
                ..refused(Code::Unimplemented, "METHOD_NOT_ALLOWED", SEE_OPENAPI).with(405)
            },
            Self::MediaType => refused(
                Code::InvalidArgument,
                "UNSUPPORTED_MEDIA_TYPE",
                "send the header 'content-type: application/json' and an uncompressed body",
            )
            .with(415),
            Self::Origin => refused(
                Code::PermissionDenied,
                "FORBIDDEN_ORIGIN",
                "call the node from your application's server",
            ),
            Self::Host => refused(
                Code::PermissionDenied,
                "FORBIDDEN_HOST",
                "use localhost, an IP address, or the name given to --advertise-host",
            ),
        };
        error.message = message.into();
        error
    }
}

fn refused(grpc: Code, code: &str, hint: &str) -> HttpError {
    let detail = ErrorDetail {
        code: code.to_owned(),
        outcome: Outcome::NotApplied.into(),
        hint: hint.to_owned(),
        ..ErrorDetail::default()
    };
    HttpError::new(grpc, detail, String::new())
}

impl From<Status> for HttpError {
    fn from(status: Status) -> Self {
        let detail = engram_proto::errors::detail(&status).unwrap_or_else(|| ErrorDetail {
            code: upper_snake_case(&format!("{:?}", status.code())),
            outcome: Outcome::Unknown.into(),
            retryable: status.code() == Code::Unavailable,
            ..ErrorDetail::default()
        });
        Self::new(status.code(), detail, status.message().to_owned())
    }
}

impl HttpError {
    fn new(grpc: Code, detail: ErrorDetail, message: String) -> Self {
        Self {
            status: http_status(grpc),
            detail: Box::new(detail),
            message,
            field: String::new(),
            allowed: None,
        }
    }

    fn with(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Records that the error arose below the member `key` of an object.
    pub(crate) fn in_member(mut self, key: &str) -> Self {
        let is_word = key.chars().all(|it| it.is_alphanumeric() || it == '_');
        let step = match is_word && (1..=QUOTED_CHARS).contains(&key.len()) {
            true => format!(".{key}"),
            false => format!("[{}]", quoted(key)),
        };
        self.field.insert_str(0, &step);
        self
    }

    /// Records that the error arose below an item of an array.
    pub(crate) fn in_item(mut self, index: usize) -> Self {
        self.field.insert_str(0, &format!("[{index}]"));
        self
    }

    /// The error as one line of JSON.
    pub fn to_line(&self) -> Vec<u8> {
        let field = self.field.trim_start_matches('.');
        let message = match field {
            "" => self.message.clone(),
            field => format!("{field}: {}", self.message),
        };
        let outcome = match self.detail.outcome() {
            Outcome::NotApplied => "not_applied",
            Outcome::Applied => "applied",
            Outcome::Unknown | Outcome::Unspecified => "unknown",
        };
        let mut error = json!({
            "code": self.detail.code,
            "message": message,
            "outcome": outcome,
            "retryable": self.detail.retryable,
        });
        for (key, text) in [
            ("field", field),
            ("hint", self.detail.hint.as_str()),
            ("leader_hint", self.detail.leader_hint.as_str()),
        ] {
            if !text.is_empty() {
                error[key] = text.into();
            }
        }
        if self.detail.retry_after_millis > 0 {
            error["retry_after_millis"] = self.detail.retry_after_millis.into();
        }
        format!("{}\n", json!({ "error": error })).into_bytes()
    }

    pub fn into_response(self) -> Response {
        let mut response = response(JSON, self.to_line());
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        *response.status_mut() = status;
        let headers = response.headers_mut();
        if let Some(allowed) = self.allowed {
            headers.insert(ALLOW, HeaderValue::from_static(allowed));
        }
        if self.detail.retry_after_millis > 0 {
            let seconds = self.detail.retry_after_millis.div_ceil(1_000);
            headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

/// A caller's text, shortened and escaped for a message.
pub fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

pub fn upper_snake_case(camel_case: &str) -> String {
    let mut name = String::new();
    for letter in camel_case.chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

/// The standard mapping of `google.rpc.Code`.
fn http_status(code: Code) -> u16 {
    match code {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::ResourceExhausted => 429,
        Code::Cancelled => 499,
        Code::Ok | Code::Unknown | Code::Internal | Code::DataLoss => 500,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
    }
}
