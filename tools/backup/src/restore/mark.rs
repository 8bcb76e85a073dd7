//! The mark by which the cluster keeps others out of what a command is filling, until it has finished.
//!
//! What must hold: a space has the mark from its creation, and only a command with the same source continues it.

use std::fmt::Debug;

use engram_client::{Client, types as v1};
use engram_seams::terminal::shell_word;
use engram_types::scope::split_space;

use crate::{BackupError, settings};

pub struct Restoring {
    client: Client,
    mark: v1::Restore,
}

pub fn fingerprint(value: &impl Debug) -> String {
    blake3::hash(format!("{value:?}").as_bytes()).to_hex()[..32].to_owned()
}

impl Restoring {
    /// `source` identifies the records that it writes.
    pub fn new(client: &Client, origin: impl Into<String>, source: &impl Debug) -> Self {
        let mark = v1::Restore {
            origin: origin.into(),
            source: fingerprint(source),
            ..Default::default()
        };
        let client = client.clone();
        Self { client, mark }
    }

    /// `command` lets a repetition find the backup that this run has chosen.
    pub(crate) fn by_command(mut self, command: String, scope: Option<&str>) -> Self {
        (self.mark.command, self.mark.scope) = (command, scope.unwrap_or_default().to_owned());
        self
    }

    /// Takes over the unfinished restore of the scope that `name` or the client has, so that it can be emptied.
    pub async fn of_scope(client: &Client, name: &str) -> Result<Option<Self>, BackupError> {
        let mut restores = client
            .describe_space(name)
            .await?
            .space
            .unwrap_or_default()
            .restores;
        let Some(mark) = restores.pop_if(|it| !it.scope.is_empty() && !name.contains('@')) else {
            return Ok(None);
        };
        let client = client.clone();
        let restoring = Self { client, mark };
        restoring.take_over(name).await?;
        Ok(Some(restoring))
    }

    /// From now on, the client and its clones reach only the spaces that have this mark.
    pub fn mark(&self) -> v1::Restore {
        v1::Restore {
            run: self.client.start_restoring(),
            ..self.mark.clone()
        }
    }

    /// Whether an earlier run has left this restore unfinished there. Fails if another restore is in the way.
    pub fn continues_in(&self, space: &v1::Space) -> Result<bool, BackupError> {
        let mut restores = space.restores.iter();
        let Some(found) = restores.find(|it| it.scope.is_empty() || it.scope == self.mark.scope)
        else {
            return Ok(false);
        };
        if (&found.scope, &found.source) == (&self.mark.scope, &self.mark.source) {
            return Ok(true);
        }
        let name = split_space(&space.name).0;
        let removal = match found.scope.as_str() {
            "" => format!("engram space drop {name} --yes"),
            scope => format!(
                "engram forget {name} --scope {} --whole-scope --yes",
                shell_word(scope)
            ),
        };
        let message = format!(
            "space {name:?} has an unfinished restore from {}, which this command does not continue; nothing was restored",
            found.origin
        );
        let next = format!("the command that began it, or first {removal}");
        Err(BackupError::refused_as("RESTORE_UNFINISHED", message, next))
    }

    /// An earlier run that is still alive can write no more.
    pub async fn take_over(&self, name: &str) -> Result<(), BackupError> {
        Ok((self.client.begin_restore(split_space(name).0, self.mark())).await?)
    }

    /// Creates the space, or continues in it.
    pub async fn begin(
        &self,
        creation: v1::CreateSpaceRequest,
        is_continued: bool,
    ) -> Result<(), BackupError> {
        if is_continued {
            settings::with_settings(&self.client, creation.clone()).await?;
            return self.take_over(&creation.name).await;
        }
        let creation = v1::CreateSpaceRequest {
            if_not_exists: false,
            restore: Some(self.mark()),
            ..creation
        };
        self.client.create_space(creation).await?;
        Ok(())
    }

    pub async fn finish(&self, name: &str) -> Result<(), BackupError> {
        Ok((self.client.finish_restore(split_space(name).0, self.mark())).await?)
    }
}

/// Whether the space as a whole is being restored.
pub fn is_unfinished(space: &v1::Space) -> bool {
    space.restores.iter().any(|it| it.scope.is_empty())
}
