//! OpenTelemetry's standard variables, with a collector on loopback.

use std::io::Read as _;
use std::sync::Arc;

use engram_platform::tls::provider;
use engram_server::security::issue;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::Child;

use crate::hosts::certificates::validity;
use crate::hosts::{LIMIT, engram, run, start, wait};

/// A node that traces every call, and has served one.
struct Traced {
    _process: Child,
    collector: TcpListener,
    directory: tempfile::TempDir,
}

impl Traced {
    /// `variables` lack the prefix `OTEL_EXPORTER_OTLP_`, and name `files` by relative paths.
    async fn start(scheme: &str, variables: &[(&str, &str)], files: &[(&str, &str)]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (name, content) in files {
            std::fs::write(directory.path().join(name), content).unwrap();
        }
        let collector = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", collector.local_addr().unwrap());
        let data = directory.path().join("data");
        let mut command = start(&data, &["--otlp-endpoint", &url, "--trace-one-in", "1"]);
        for (name, value) in variables {
            command.env(format!("OTEL_EXPORTER_OTLP_{name}"), value);
        }
        let process = command
            .env("OTEL_BSP_SCHEDULE_DELAY", "20")
            .current_dir(directory.path())
            .stderr(std::fs::File::create(directory.path().join("log")).unwrap())
            .spawn()
            .unwrap();
        let addresses: serde_json::Value = wait("the node did not start", async || {
            serde_json::from_slice(&std::fs::read(data.join("addresses.json")).ok()?).ok()
        })
        .await;
        let endpoint = addresses["client"].as_str().unwrap();
        let mut list = engram(&["space", "list", "--endpoint", endpoint]);
        run(&mut list).await.ok();
        Self {
            _process: process,
            collector,
            directory,
        }
    }

    async fn connection(&self) -> tokio::net::TcpStream {
        let accepted = tokio::time::timeout(LIMIT, self.collector.accept()).await;
        accepted.expect("an export").unwrap().0
    }

    async fn logs(&self, message: &str) {
        let log = || std::fs::read_to_string(self.directory.path().join("log")).unwrap();
        wait(message, async || log().contains(message).then_some(())).await;
    }
}

/// The head of a request in lower case, and its body.
async fn request(stream: impl AsyncRead + Unpin) -> (String, Vec<u8>) {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        assert!(stream.read_line(&mut head).await.unwrap() > 0, "{head}");
    }
    head.make_ascii_lowercase();
    let length = (head.lines()).find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    stream.read_exact(&mut body).await.unwrap();
    (head, body)
}

fn has_spans(body: &[u8]) -> bool {
    String::from_utf8_lossy(body).contains("engram.v1.")
}

#[tokio::test]
async fn spans_are_compressed_on_request() {
    for name in ["COMPRESSION", "TRACES_COMPRESSION"] {
        let node = Traced::start("http", &[(name, "gzip")], &[]).await;
        let (head, body) = request(node.connection().await).await;
        assert!(head.contains("content-encoding: gzip"), "{head}");
        let mut plain = Vec::new();
        let mut decoder = flate2::read::GzDecoder::new(&body[..]);
        decoder.read_to_end(&mut plain).unwrap();
        assert!(has_spans(&plain));
    }
}

#[tokio::test]
async fn a_collector_may_have_its_own_ca_and_require_a_certificate() {
    let ca = issue::ca(validity(0, 1)).unwrap();
    let own = issue::node(&ca.key, "collector", &["127.0.0.1".into()], validity(0, 1)).unwrap();
    let client = issue::client(&ca.key, "node", validity(0, 1)).unwrap();
    let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(der(&ca.certificate)).unwrap();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider().into())
        .build()
        .unwrap();
    let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier);
    let config = config.with_single_cert(vec![der(&own.certificate)], key);
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
    let files = [
        ("ca", ca.certificate.as_str()),
        ("crt", client.certificate.trim_end()),
        ("key", client.key.as_str()),
    ];
    let general = [
        ("CERTIFICATE", "ca"),
        ("CLIENT_CERTIFICATE", "crt"),
        ("CLIENT_KEY", "key"),
    ];
    let of_traces = [
        ("CERTIFICATE", "missing"),
        ("TRACES_CERTIFICATE", "ca"),
        ("TRACES_CLIENT_CERTIFICATE", "crt"),
        ("TRACES_CLIENT_KEY", "key"),
    ];
    for variables in [&general[..], &of_traces[..]] {
        let node = Traced::start("https", variables, &files).await;
        let stream = acceptor.accept(node.connection().await).await.unwrap();
        assert!(has_spans(&request(stream).await.1));
    }
}

#[tokio::test]
async fn an_unusable_file_is_named_and_the_node_runs_without_traces() {
    for (variable, message) in [
        (
            ("CERTIFICATE", "missing"),
            "cannot read OTEL_EXPORTER_OTLP_CERTIFICATE=missing",
        ),
        (("CERTIFICATE", "text"), "=text holds no certificate"),
        (
            ("CLIENT_KEY", "text"),
            "needs OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE",
        ),
    ] {
        let node = Traced::start("https", &[variable], &[("text", "no PEM")]).await;
        node.logs(message).await;
    }
}
