//! TLS material of a node: files in, configurations for rustls (on ring) out.
//!
//! A node's one certificate serves both ports. Nodes know each other as [`PEER_NAME`], whatever
//! host or address they run on, so a node that moves keeps its certificate; clients check the host
//! that they dialled.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::seams::Disk;
use engram_platform::tls::provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use super::expiry::Period;
use super::peers::is_node;
use super::{SecurityError, files, read, unusable};

/// The name in every node's certificate, and in no client's.
pub(crate) const PEER_NAME: &str = "node.engram.internal";
/// A handshake that takes longer is given up.
pub(super) const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);
/// ALPN names. Only the client port offers HTTP/1.1, for HTTP/JSON.
const HTTP2: &[u8] = b"h2";
const HTTP1: &[u8] = b"http/1.1";
/// The files, as error messages name them.
const CA: &str = "CA certificate";
pub(super) const CERTIFICATE: &str = "node certificate";
const KEY: &str = "node key";
pub(super) const CLIENT_CA: &str = "client CA certificate";

/// Where a node's TLS material lies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    pub ca: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// Need not exist: whose certificates the client port demands.
    pub client_ca: PathBuf,
}

impl TlsFiles {
    /// The files that `engram cert create-node` writes.
    #[must_use]
    pub fn in_directory(directory: &Path) -> Self {
        Self {
            ca: directory.join(files::CA_CERTIFICATE),
            certificate: directory.join(files::NODE_CERTIFICATE),
            key: directory.join(files::NODE_KEY),
            client_ca: directory.join(files::CLIENT_CA),
        }
    }

    /// Reads and checks them.
    ///
    /// # Errors
    /// When one cannot be read, is no PEM of its kind, the key is another certificate's, or the
    /// certificate is not a node's.
    pub(crate) fn load(&self, disk: &dyn Disk) -> Result<TlsMaterial, SecurityError> {
        let contents = self.read(disk)?;
        Ok(TlsMaterial {
            files: self.clone(),
            loaded: Arc::new(self.parse(&contents)?),
        })
    }

    pub(super) fn read(&self, disk: &dyn Disk) -> Result<Contents, SecurityError> {
        Ok(Contents {
            ca: read(CA, &self.ca, disk)?,
            certificate: read(CERTIFICATE, &self.certificate, disk)?,
            key: read(KEY, &self.key, disk)?,
            client_ca: match read(CLIENT_CA, &self.client_ca, disk) {
                Err(SecurityError::Read { source, .. }) if source.kind() == ErrorKind::NotFound => {
                    None
                }
                pem => Some(pem?),
            },
        })
    }

    pub(super) fn parse(&self, contents: &Contents) -> Result<Loaded, SecurityError> {
        let ca = Authority::parse(CA, &self.ca, &contents.ca)?;
        let chain = certificates(CERTIFICATE, &self.certificate, &contents.certificate)?;
        let period = Period::of(&chain[0]).map_err(|_| {
            unusable(
                CERTIFICATE,
                &self.certificate,
                "it is not a valid X.509 certificate",
            )
        })?;
        if !is_node(&chain[0]) {
            let reason =
                format!("it lacks the name {PEER_NAME}; create it with 'engram cert create-node'");
            return Err(unusable(CERTIFICATE, &self.certificate, reason));
        }
        // The reason is fixed: a parser's might quote the key.
        let key = PrivateKeyDer::from_pem_slice(&contents.key)
            .map_err(|_| unusable(KEY, &self.key, "it contains no PEM private key"))?;
        let client_ca = contents.client_ca.as_ref();
        let client_ca = client_ca.map(|pem| Authority::parse(CLIENT_CA, &self.client_ca, pem));
        let client_ca = client_ca.transpose()?;

        let bad_key = |error: rustls::Error| unusable(KEY, &self.key, error.to_string());
        let server = |clients: Arc<dyn ClientCertVerifier>, protocols: &[&[u8]]| {
            let mut config = ServerConfig::builder_with_provider(Arc::new(provider()))
                .with_safe_default_protocol_versions()?
                .with_client_cert_verifier(clients)
                .with_single_cert(chain.clone(), key.clone_key())?;
            config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
            Ok::<_, rustls::Error>(Arc::new(config))
        };
        let mut client = ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .map_err(bad_key)?
            .with_root_certificates(ca.roots)
            .with_client_auth_cert(chain.clone(), key.clone_key())
            .map_err(bad_key)?;
        client.alpn_protocols = vec![HTTP2.to_vec()];
        let clients = match &client_ca {
            Some(authority) => Arc::clone(&authority.verifier),
            None => WebPkiClientVerifier::no_client_auth(),
        };
        // The dates are checked separately, so any time in the certificate's period will do.
        let within = UnixTime::since_unix_epoch(Duration::from_millis(
            period.not_before.midpoint(period.not_after),
        ));
        let verified = ca
            .verifier
            .verify_client_cert(&chain[0], &chain[1..], within);
        Ok(Loaded {
            digest: contents.digest(),
            period,
            is_signed_by_ca: verified.is_ok(),
            ca_expiry: ca.expiry,
            client_ca_expiry: client_ca.map(|authority| authority.expiry),
            client_server: server(clients, &[HTTP2, HTTP1]).map_err(bad_key)?,
            peer_server: server(ca.verifier, &[HTTP2]).map_err(bad_key)?,
            peer_client: Arc::new(client),
        })
    }
}

/// The bytes of a node's TLS files.
pub(super) struct Contents {
    ca: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
    client_ca: Option<Vec<u8>>,
}

impl Contents {
    pub fn digest(&self) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new();
        for file in [&self.ca, &self.certificate, &self.key]
            .into_iter()
            .chain(&self.client_ca)
        {
            hasher.update(blake3::hash(file).as_bytes());
        }
        hasher.finalize()
    }
}

/// What is made of a node's TLS files. Times are Unix milliseconds.
pub(super) struct Loaded {
    pub digest: blake3::Hash,
    /// Of the node's certificate.
    pub period: Period,
    pub is_signed_by_ca: bool,
    ca_expiry: u64,
    pub client_ca_expiry: Option<u64>,
    pub client_server: Arc<ServerConfig>,
    pub peer_server: Arc<ServerConfig>,
    pub peer_client: Arc<ClientConfig>,
}

impl Loaded {
    pub fn expiries(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
        let client_ca = self.client_ca_expiry.map(|millis| ("client_ca", millis));
        [("node", self.period.not_after), ("ca", self.ca_expiry)]
            .into_iter()
            .chain(client_ca)
    }
}

/// A file of trusted certificates.
struct Authority {
    roots: Arc<RootCertStore>,
    verifier: Arc<dyn ClientCertVerifier>,
    /// The latest of the file, which contains the old and the new CA during a rotation.
    expiry: u64,
}

impl Authority {
    fn parse(what: &'static str, path: &Path, pem: &[u8]) -> Result<Self, SecurityError> {
        let all = certificates(what, path, pem)?;
        let periods = all
            .iter()
            .filter_map(|certificate| Period::of(certificate).ok());
        let expiry = periods.map(|period| period.not_after).max();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(all);
        let (roots, provider) = (Arc::new(roots), Arc::new(provider()));
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider);
        match (verifier.build(), expiry) {
            (Ok(verifier), Some(expiry)) => Ok(Self {
                roots,
                verifier,
                expiry,
            }),
            _ => Err(unusable(
                what,
                path,
                "it contains no valid X.509 certificate",
            )),
        }
    }
}

/// All certificates of a PEM file: at least one.
fn certificates(
    what: &'static str,
    path: &Path,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
    let chain: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|error| unusable(what, path, error.to_string()))?;
    if chain.is_empty() {
        return Err(unusable(what, path, "it contains no PEM certificate"));
    }
    Ok(chain)
}

/// Checked TLS material.
#[derive(Clone)]
pub(crate) struct TlsMaterial {
    pub(super) files: TlsFiles,
    pub(super) loaded: Arc<Loaded>,
}

impl std::fmt::Debug for TlsMaterial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TlsMaterial(..)")
    }
}
