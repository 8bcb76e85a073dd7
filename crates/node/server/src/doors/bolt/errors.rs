//! Engram's errors under the codes that Neo4j's drivers know.

use engram_bolt::Failure;
use engram_proto::v1::error_detail::Outcome;
use tonic::Status;

/// What the status of a failed call does not say.
#[derive(Clone, Copy, Default)]
pub struct Circumstances {
    /// Of an error in a statement, such as `ProcedureNotFound`.
    pub cause: &'static str,
    /// The timeout that the client gave has run out.
    pub is_overdue: bool,
}

pub fn timed_out() -> Failure {
    Failure::new(
        "Neo.ClientError.Transaction.TransactionTimedOutClientConfiguration",
        "the transaction did not finish within the timeout that the client gave it",
    )
}

pub fn unavailable(message: &str) -> Failure {
    Failure::new("Neo.TransientError.General.DatabaseUnavailable", message)
}

pub fn short_of_memory(cause: &dyn std::fmt::Display) -> Failure {
    Failure::new("Neo.ClientError.Engram.QueryLimit", cause.to_string())
}

/// For a result that had to be held whole.
pub fn unread(error: &engram_cypher::Error) -> Failure {
    let next = "read or discard a large result before the next statement of its transaction";
    short_of_memory(&format_args!("{next}: {error}"))
}

pub fn failure(status: &Status, circumstances: Circumstances) -> Failure {
    let Some(detail) = engram_proto::errors::detail(status) else {
        return Failure::outcome_unknown(status.message());
    };
    let (text, code) = (status.message(), detail.code.as_str());
    let message = match (code, detail.hint.as_str()) {
        ("TOKEN_REQUIRED", _) => "this cluster requires a key or a token as the password".into(),
        ("UNKNOWN_SPACE", _) => {
            format!("{text}; an admin creates it with CREATE DATABASE, or with engram space create")
        }
        ("READ_ONLY", _) => "the statement can write, but the access mode is read".into(),
        (_, "") => text.to_owned(),
        (_, hint) => format!("{text}; next: {hint}"),
    };
    // An answer that makes no sense may be that to a commit.
    if detail.outcome() != Outcome::NotApplied || code == "INTERNAL" {
        return Failure::outcome_unknown(message);
    }
    if circumstances.is_overdue && (detail.retryable || code == "QUERY_TIMEOUT") {
        return timed_out();
    }
    let known = by_rival(circumstances.cause, &message).or_else(|| by_cause(circumstances.cause));
    let known = known.or_else(|| by_code(code));
    match (known, detail.retryable) {
        (Some(known), _) => Failure::new(known, message),
        (None, true) if status.code() == tonic::Code::Unavailable => unavailable(&message),
        (None, true) => Failure::new(own_code("TransientError", code), message),
        (None, false) => Failure::new(own_code("ClientError", code), message),
    }
}

/// For the reason why a client may no longer read a result. Its statement may have committed, so it is never transient.
pub fn interruption(status: &Status) -> Failure {
    let code = engram_proto::errors::detail(status).and_then(|it| by_code(&it.code));
    match code {
        Some(code) => Failure::new(code, status.message()),
        None => Failure::outcome_unknown(status.message()),
    }
}

/// For a failed `ROUTE`. Drivers take a code of Engram's own, such as that of an unknown tag, for a fault of the router,
/// and hide it.
pub fn unroutable(failure: Failure) -> Failure {
    match failure.code.starts_with("Neo.ClientError.Engram.") {
        true => Failure::new("Neo.ClientError.Database.DatabaseNotFound", failure.message),
        false => failure,
    }
}

/// Neo4j has a code for each kind of definition that stands in the way. Engram tells them apart only in the message.
fn by_rival(cause: &str, message: &str) -> Option<&'static str> {
    Some(match cause {
        "EquivalentSchemaRuleAlreadyExists" if message.starts_with("Constraint already") => {
            "Neo.ClientError.Schema.ConstraintAlreadyExists"
        }
        "EquivalentSchemaRuleAlreadyExists" if message.starts_with("There already") => {
            "Neo.ClientError.Schema.IndexAlreadyExists"
        }
        "SchemaNameTaken" if message.starts_with("There already exists a constraint") => {
            "Neo.ClientError.Schema.ConstraintWithNameAlreadyExists"
        }
        _ => return None,
    })
}

fn by_cause(cause: &str) -> Option<&'static str> {
    Some(match cause {
        "ProcedureNotFound" => "Neo.ClientError.Procedure.ProcedureNotFound",
        // LangChain then sends the statement again, by itself.
        "BatchesInExplicitTransaction" => "Neo.DatabaseError.Transaction.TransactionStartFailed",
        "EquivalentSchemaRuleAlreadyExists" => {
            "Neo.ClientError.Schema.EquivalentSchemaRuleAlreadyExists"
        }
        "ConstraintAlreadyExists" => "Neo.ClientError.Schema.ConstraintAlreadyExists",
        "ExternalResourceFailed" => "Neo.ClientError.Statement.ExternalResourceFailed",
        "SchemaNameTaken" => "Neo.ClientError.Schema.IndexWithNameAlreadyExists",
        // LangChain drops its index without IF EXISTS, and ignores only this class.
        "SchemaRuleNotFound" => "Neo.DatabaseError.Schema.IndexDropFailed",
        "ExistingDatabaseFound" => "Neo.ClientError.Database.ExistingDatabaseFound",
        "DatabaseNotFound" => "Neo.ClientError.Database.DatabaseNotFound",
        _ => return None,
    })
}

fn by_code(code: &str) -> Option<&'static str> {
    Some(match code {
        "SYNTAX_ERROR" => "Neo.ClientError.Statement.SyntaxError",
        "SEMANTIC_ERROR" => "Neo.ClientError.Statement.SemanticError",
        "PARAMETER_MISSING" => "Neo.ClientError.Statement.ParameterMissing",
        "TYPE_ERROR" => "Neo.ClientError.Statement.TypeError",
        "ARGUMENT_ERROR" => "Neo.ClientError.Statement.ArgumentError",
        "ARITHMETIC_ERROR" => "Neo.ClientError.Statement.ArithmeticError",
        "ENTITY_NOT_FOUND" => "Neo.ClientError.Statement.EntityNotFound",
        "READ_ONLY" => "Neo.ClientError.Statement.AccessMode",
        "PROCEDURE_ERROR" => "Neo.ClientError.Procedure.ProcedureCallFailed",
        "CONSTRAINT_VIOLATED" => "Neo.ClientError.Schema.ConstraintValidationFailed",
        "QUERY_TIMEOUT" => "Neo.ClientError.Transaction.TransactionTimedOut",
        "TRANSACTION_TERMINATED" => "Neo.ClientError.Transaction.Terminated",
        "TRANSACTION_CONFLICT" => "Neo.TransientError.Transaction.Outdated",
        "UNKNOWN_SPACE" => "Neo.ClientError.Database.DatabaseNotFound",
        "SPACE_EXISTS" => "Neo.ClientError.Database.ExistingDatabaseFound",
        "TOKEN_REQUIRED" | "TOKEN_UNKNOWN" | "KEY_REVOKED" => {
            "Neo.ClientError.Security.Unauthorized"
        }
        "KEY_EXPIRED" => "Neo.ClientError.Security.TokenExpired",
        "ROLE_TOO_LOW" | "SPACE_FORBIDDEN" | "CLUSTER_FORBIDDEN" | "EMBEDDER_FORBIDDEN" => {
            "Neo.ClientError.Security.Forbidden"
        }
        _ => return None,
    })
}

/// `QUOTA_EXCEEDED` becomes `Neo.ClientError.Engram.QuotaExceeded`. Drivers go by the second part.
fn own_code(class: &str, code: &str) -> String {
    let words = code.split('_').filter_map(|it| it.split_at_checked(1));
    let words = words.map(|(first, rest)| format!("{first}{}", rest.to_ascii_lowercase()));
    format!("Neo.{class}.Engram.{}", String::from_iter(words))
}
