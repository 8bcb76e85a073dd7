//! Makes the derived associations of a memory equal to its links.

use std::collections::HashMap;

use engram_client::ErrorKind;
use engram_client::types::neighbors_request::Direction;
use engram_client::types::{self as v1, Edge};
use futures::FutureExt as _;

use super::record::{Link, edge_digest};
use super::write::{Writer, concurrently, edge_write};
use super::{IndexError, authored};
use crate::schema;

impl Writer {
    /// `known` is the digest of the derived associations that the memory was known to have. One that
    /// a person has added to first gets another source, and one with another source stays as it is.
    pub async fn relink(
        &self,
        id: &str,
        links: Vec<Link>,
        known: Option<u64>,
    ) -> Result<(), IndexError> {
        let (edges, is_truncated) = authored::all_edges(&self.space, id, Direction::Out).await?;
        let derived = || edges.iter().filter(|edge| schema::is_derived(edge));
        let claims = Vec::from_iter(
            derived()
                .filter(|edge| authored::is_added_to(edge))
                .flat_map(|edge| authored::copy(edge, &edge.from, &edge.to)),
        );
        // A read leaves out the associations whose target is missing. The digest shows that there are none.
        let seen = derived().map(edge_digest).fold(0, u64::wrapping_add);
        if claims.is_empty() && !is_truncated && known == Some(seen) {
            return self.write_differences(id, links, &edges).await;
        }
        if let Some((_, reason)) = self.import_edges(claims).await?.first() {
            self.refuse(id, reason);
            return Ok(());
        }
        self.replace_links(id, links).await
    }

    /// A file defines many symbols, and an edit changes few of them.
    async fn write_differences(
        &self,
        id: &str,
        links: Vec<Link>,
        edges: &[Edge],
    ) -> Result<(), IndexError> {
        let mut unlisted: HashMap<(String, &str), &Edge> = edges
            .iter()
            .map(|edge| ((edge.to.clone(), edge.relation.as_str()), edge))
            .collect();
        let mut writes = Vec::new();
        for link in links {
            let stored = unlisted.remove(&(link.to.clone(), link.relation));
            if stored.is_none_or(|it| schema::is_derived(it) && edge_digest(it) != link.digest()) {
                // One that seems new may be a person's whose target is missing, and must keep its data.
                writes.push(v1::EdgeWrite {
                    replace: stored.is_some(),
                    ..edge_write(id, link)
                });
            }
        }
        self.written.lock().report.associations_written += writes.len() as u64;
        let obsolete = unlisted.into_values().filter(|it| schema::is_derived(it));
        let removals = Vec::from_iter(
            obsolete.map(|edge| self.remove_edge(id, &edge.relation, &edge.to).boxed()),
        );
        let (refused, _) = futures::try_join!(self.import_edges(writes), concurrently(removals))?;
        if let Some((_, reason)) = refused.first() {
            self.refuse(id, reason);
        }
        Ok(())
    }

    pub async fn remove_edge(
        &self,
        from: &str,
        relation: &str,
        to: &str,
    ) -> Result<(), IndexError> {
        let request = v1::DissociateRequest {
            edge: Some(v1::EdgeRef {
                from: from.to_owned(),
                to: to.to_owned(),
                relation: relation.to_owned(),
            }),
            ..Default::default()
        };
        self.space.dissociate(request).await?;
        Ok(())
    }

    async fn replace_links(&self, id: &str, links: Vec<Link>) -> Result<(), IndexError> {
        self.written.lock().report.associations_written += links.len() as u64;
        let edge = |link: Link| v1::SourcedEdge {
            properties: link.properties(),
            to: link.to,
            relation: link.relation.to_owned(),
            weight: Some(link.weight),
            confidence: None,
        };
        let request = v1::ReplaceEdgesRequest {
            from: id.to_owned(),
            source: schema::SOURCE.to_owned(),
            edges: links.into_iter().map(edge).collect(),
            ..Default::default()
        };
        match self.space.replace_edges(request).await {
            Err(error) if error.kind == ErrorKind::Invalid => self.refuse(id, &error.message),
            replaced => drop(replaced?),
        }
        Ok(())
    }
}
