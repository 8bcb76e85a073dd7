//! Which certificates the source may have.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use rustls_platform_verifier::BuilderVerifierExt as _;
use tokio_rustls::TlsConnector;

use super::address::Security;
use crate::Error;

/// `None` without TLS.
pub(super) fn connector(
    security: Security,
    ca: Option<&Path>,
) -> Result<Option<TlsConnector>, Error> {
    let unusable = |error: rustls::Error| {
        Error::usage(format!("TLS cannot be set up: {error}"), "--from-ca FILE")
    };
    let provider = Arc::new(engram_platform::tls::provider());
    let algorithms = provider.signature_verification_algorithms;
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(unusable)?;
    let builder = match (security, ca) {
        (Security::Verified, Some(path)) => builder.with_root_certificates(roots(path)?),
        (Security::Verified, None) => builder.with_platform_verifier().map_err(unusable)?,
        (_, Some(_)) => {
            let message = "--from-ca needs a URL that verifies the server";
            return Err(Error::usage(message, "bolt+s://HOST or neo4j+s://HOST"));
        }
        (Security::Unverified, None) => (builder.dangerous())
            .with_custom_certificate_verifier(Arc::new(AnyCertificate(algorithms))),
        (Security::Plain, None) => return Ok(None),
    };
    Ok(Some(Arc::new(builder.with_no_client_auth()).into()))
}

fn roots(path: &Path) -> Result<RootCertStore, Error> {
    let unusable = |why: String| {
        Error::usage(
            format!("{}: {why}", path.display()),
            "--from-ca with the PEM file of the server's CA",
        )
    };
    let pem = engram_seams::settings::read(path).map_err(|error| unusable(error.to_string()))?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
    match roots.is_empty() {
        true => Err(unusable("it holds no certificate".to_owned())),
        false => Ok(roots),
    }
}

/// What `+ssc` means in Neo4j's drivers: the server must hold the key of its certificate, whoever issued that.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
