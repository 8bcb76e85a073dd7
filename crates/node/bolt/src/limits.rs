//! The limits of a Bolt connection.

use std::time::Duration;

/// A message of a client that has authenticated.
pub(crate) const BOLT_MESSAGE_BYTES_MAX: usize = 64 << 20;
/// A message of one that has not.
pub const BOLT_GREETING_BYTES_MAX: usize = 16 << 10;
/// The memory that the values of one message take once they are decoded.
pub(crate) const BOLT_DECODED_BYTES_MAX: usize = 256 << 20;
/// Levels of lists, maps and structures in a message.
pub(crate) const BOLT_NESTING_MAX: usize = 64;
/// The records of one statement that are held at once, if they cannot be streamed.
pub(crate) const BOLT_RESULT_BYTES_MAX: usize = 256 << 20;
/// Results of one transaction that have records left.
pub const BOLT_OPEN_RESULTS_MAX: usize = 64;
/// How long unread records, or the start of a message, are kept for a silent client.
pub const BOLT_SILENCE_MAX: Duration = Duration::from_secs(600);
/// How long drivers are told to wait for the next byte of an answer before they give the node up.
pub(crate) const BOLT_RECEIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// How often a client that waits for an answer gets an empty chunk, so that it keeps waiting.
pub const BOLT_KEEP_ALIVE_PERIOD: Duration = Duration::from_secs(2);
