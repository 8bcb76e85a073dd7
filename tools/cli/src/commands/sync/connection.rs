//! The two clients of a sync, and what a device stores about its cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use engram_client::{Client, DeviceSync, SyncStatus};

use crate::context::ClientArgs;
use crate::terminal::failure::Failure;

pub(super) const ENDPOINT: &str = "endpoint";
const TOKEN_FILE: &str = "token_file";
const PLAINTEXT_TOKEN: &str = "allow_plaintext_token";

fn paths(args: &mut ClientArgs) -> [(&'static str, &mut Option<PathBuf>); 4] {
    [
        (TOKEN_FILE, &mut args.token_file),
        ("ca", &mut args.ca),
        ("cert", &mut args.cert),
        ("key", &mut args.key),
    ]
}

pub(super) fn device(space: &str, args: &ClientArgs) -> Result<DeviceSync, Failure> {
    if args.local.is_none() {
        let message = "a device is a directory, and none is named";
        return Err(Failure::usage(message, "--local DIR"));
    }
    Ok(args.connect()?.space(space).sync())
}

/// The options for the cluster: those that are given, over those that the device has stored.
pub(super) fn cluster_args(args: &ClientArgs, stored: &BTreeMap<String, String>) -> ClientArgs {
    let mut args = args.clone();
    (args.local, args.database) = (None, None);
    if let Some(endpoints) = stored.get(ENDPOINT).filter(|_| !args.has_endpoint_flag) {
        args.endpoint = endpoints.split(',').map(str::to_owned).collect();
    }
    args.allow_plaintext_token |= stored.contains_key(PLAINTEXT_TOKEN);
    let has_token = args.token.is_some();
    for (name, path) in paths(&mut args) {
        if path.is_none() && !(has_token && name == TOKEN_FILE) {
            *path = stored.get(name).map(PathBuf::from);
        }
    }
    args
}

pub(super) fn cluster(args: &ClientArgs, status: &SyncStatus) -> Result<Client, Failure> {
    cluster_args(args, &status.connection).connect()
}

/// What a device stores of the options. Paths become absolute, since a daemon runs elsewhere.
pub(super) fn to_store(args: &ClientArgs) -> Result<BTreeMap<String, String>, Failure> {
    let mut stored = BTreeMap::from([(ENDPOINT.to_owned(), args.endpoint.join(","))]);
    if args.allow_plaintext_token {
        stored.insert(PLAINTEXT_TOKEN.to_owned(), true.to_string());
    }
    for (name, path) in paths(&mut args.clone()) {
        if let Some(path) = path {
            let text = std::path::absolute(path)?.into_os_string().into_string();
            let unfit = |path| Failure::usage(format!("the path {path:?} is not valid UTF-8"), "");
            stored.insert(name.to_owned(), text.map_err(unfit)?);
        }
    }
    Ok(stored)
}
