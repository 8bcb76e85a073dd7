//! The cryptography that the HTTP clients of a process use.

/// Call it before building a client. A provider that the embedding program has installed stays.
pub fn install_provider() {
    drop(rustls::crypto::ring::default_provider().install_default());
}
