//! The procedures that `SHOW TRANSACTIONS` and `TERMINATE TRANSACTIONS` stand for. The caller supplies them.

/// Takes a list of ids, or null for all.
pub const LIST: &str = "dbms.listTransactions";
#[rustfmt::skip]
pub const LIST_COLUMNS: [&str; 11] = [
    "database", "transactionId", "currentQueryId", "connectionId", "clientAddress", "username", "currentQuery",
    "startTime", "status", "elapsedTime", "estimatedUsedHeapMemory",
];
/// Neo4j's further columns, which Engram does not measure. They are null, and appear only if `YIELD` names them.
#[rustfmt::skip]
pub const UNMEASURED_COLUMNS: [&str; 12] = [
    "cpuTime", "waitTime", "idleTime", "currentQueryElapsedTime", "currentQueryCpuTime", "currentQueryWaitTime",
    "currentQueryIdleTime", "currentQueryStartTime", "currentQueryStatus", "activeLockCount", "pageHits", "pageFaults",
];
/// Takes a list of ids.
pub const TERMINATE: &str = "dbms.killTransactions";
pub const TERMINATE_COLUMNS: [&str; 3] = ["transactionId", "username", "message"];
