//! The cryptography of all TLS connections of a process.

use rustls::crypto::CryptoProvider;

#[must_use]
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but aws-lc is a much larger C build"
)]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Call it before building an HTTP client. A provider that the embedding program has installed stays.
pub fn install_provider() {
    drop(provider().install_default());
}
