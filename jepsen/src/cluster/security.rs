//! Certificates and a token for one run, made with the binary under test.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use engram_client::{ClientBuilder, TlsOptions};

use crate::network::Network;
use crate::process;

pub struct Security {
    directory: PathBuf,
    ca: Vec<u8>,
    token: String,
}

impl Security {
    pub async fn create(
        binary: &Path,
        directory: &Path,
        network: &Network,
        slots: usize,
    ) -> Result<Self> {
        let engram = async |line: &str| {
            let mut command = process::command(binary);
            command.args(line.split(' ')).current_dir(directory);
            process::output(command).await
        };
        engram("cert create-ca --dir certs").await?;
        for slot in 0..slots {
            let host = network.host(slot);
            let line = format!("cert create-node --dir certs --name slot{slot} --host {host}");
            engram(&line).await?;
        }
        let token = engram("token create --token-file tokens --name jepsen --role admin").await?;
        Ok(Self {
            directory: directory.to_owned(),
            ca: std::fs::read(directory.join("certs/ca.crt"))?,
            token: token.trim().to_owned(),
        })
    }

    pub fn secure_node(&self, slot: usize, command: &mut Command) {
        let certificates = self.directory.join(format!("certs/slot{slot}"));
        let tokens = self.directory.join("tokens");
        command.arg("--tls-dir").arg(certificates);
        command.arg("--token-file").arg(tokens);
    }

    pub fn secure_command(&self, command: &mut Command) {
        command.env("ENGRAM_CA", self.directory.join("certs/ca.crt"));
        command.env("ENGRAM_TOKEN", &self.token);
    }

    pub fn secure_client(&self, builder: ClientBuilder) -> ClientBuilder {
        builder.token(&self.token).tls(TlsOptions {
            ca_pem: self.ca.clone(),
            ..TlsOptions::default()
        })
    }
}
