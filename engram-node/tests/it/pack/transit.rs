//! Packs behind servers that redirect or compress, and on a system without CA certificates.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use axum::Router;
use axum::extract::Path;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Redirect;
use axum::routing::get;
use engram_pack::Source as _;
use engram_pack::source::HttpSource;

use super::commands::serve;
use crate::shell::Shell;

const PACK: &[u8] = include_bytes!("format-1.pack");

async fn read(source: &HttpSource) -> std::io::Result<Vec<u8>> {
    Ok(source.read(std::slice::from_ref(&(4..8))).await?.concat())
}

#[tokio::test]
async fn the_target_of_a_redirect_is_kept_until_it_expires() {
    let [valid, redirects] = [(); 2].map(|()| Arc::new(AtomicU32::new(0)));
    let (signed, checked, counted) = (valid.clone(), valid.clone(), redirects.clone());
    let redirect = move || {
        counted.fetch_add(1, Ordering::Relaxed);
        let target = format!("/signed/{}", signed.load(Ordering::Relaxed));
        std::future::ready(Redirect::temporary(&target))
    };
    let answer = move |Path(signature): Path<u32>, headers: HeaderMap| {
        let is_valid = signature == checked.load(Ordering::Relaxed);
        std::future::ready(match is_valid && headers.contains_key("authorization") {
            true => (StatusCode::PARTIAL_CONTENT, "part"),
            false => (StatusCode::FORBIDDEN, ""),
        })
    };
    let router = Router::new().route("/pack", get(redirect));
    let url = serve(router.route("/signed/{signature}", get(answer))).await;
    let source = HttpSource::new(&(url.replace("//", "//user:dummy@") + "/pack")).unwrap();
    for round in 1..=3 {
        for _ in 0..5 {
            assert_eq!(read(&source).await.unwrap(), b"part");
        }
        assert_eq!(redirects.load(Ordering::Relaxed), round);
        valid.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn compression_is_named_as_the_cause() {
    let answer = |Path((status, encoding)): Path<(u16, String)>| {
        let body: &[u8] = match encoding.as_str() {
            "identity" | "aws-chunked" => PACK,
            _ => b"\x1f\x8b\x08 stands for the compressed pack",
        };
        let status = StatusCode::from_u16(status).unwrap();
        std::future::ready((status, [("content-encoding", encoding)], body))
    };
    let url = serve(Router::new().route("/{status}/{encoding}", get(answer))).await;
    for (path, exit, says) in [
        ("206/gzip", 4, "compresses the pack"),
        ("200/BR", 4, "compresses the pack"),
        ("206/aws-chunked,gzip", 4, "compresses the pack"),
        ("404/gzip", 4, "answered 404"),
        ("206/identity", 0, "tea"),
        ("206/aws-chunked", 0, "tea"),
    ] {
        let script = format!(r#""$BINARY" get diary tea --pack {url}/{path}"#);
        Shell::offline().says(exit, &script, says);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_tls_needs_certificates() {
    let url = serve(Router::new().fallback(|| std::future::ready(PACK))).await;
    let shell = Shell::offline();
    shell.write("empty.pem", "");
    let script = |url: &str| {
        format!(r#"env -i SSL_CERT_FILE=empty.pem "$BINARY" get diary tea --pack {url}"#)
    };
    shell.says(0, &script(&url), "tea");
    let tls = url.replace("http:", "https:");
    shell.says(4, &script(&tls), "install the system's CA");
}
