//! The procedures that `SHOW TRANSACTIONS` and `TERMINATE TRANSACTIONS` stand for. The caller supplies them.

/// Takes a list of ids, or null for all.
pub const LIST: &str = "dbms.listTransactions";
#[rustfmt::skip]
pub const LIST_COLUMNS: [&str; 11] = [
    "database", "transactionId", "currentQueryId", "connectionId", "clientAddress", "username", "currentQuery",
    "startTime", "status", "elapsedTime", "estimatedUsedHeapMemory",
];
/// Takes a list of ids.
pub const TERMINATE: &str = "dbms.killTransactions";
pub const TERMINATE_COLUMNS: [&str; 3] = ["transactionId", "username", "message"];
