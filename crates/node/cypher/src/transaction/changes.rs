//! What a transaction wrote, in names rather than tokens.

use std::sync::Arc;

use crate::schema::SchemaChange;
use crate::store::{Identity, Token};
use crate::value::{Map, NodeId, RelationshipId, Value};

/// The net effect of a transaction: an entity appears at most once, and not at all if it was created and then deleted.
/// A created node may have the identity of a deleted one.
/// Each list is in the order of the first write.
///
/// Apply it in the order of the fields. The relationships of a deleted node are among the deleted relationships.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Changes {
    pub schema: Vec<SchemaChange>,
    pub deleted_relationships: Vec<RelationshipKey>,
    pub deleted_nodes: Vec<Identity>,
    pub created_nodes: Vec<NodeChange>,
    pub changed_nodes: Vec<NodeChange>,
    pub created_relationships: Vec<RelationshipChange>,
    pub changed_relationships: Vec<RelationshipChange>,
    /// The deleted and the changed relationships instead, for a store that commits handles. Naming them costs more than
    /// writing them.
    pub stored_relationships: Vec<StoredRelationship>,
    /// Likewise for the changed nodes.
    pub stored_nodes: Vec<StoredNode>,
}

#[derive(Clone, Debug)]
pub struct StoredNode {
    pub handle: NodeId,
    /// All labels, if any was added or removed.
    pub labels: Option<Vec<Token>>,
    /// Only the properties and fields that were written, in any order. Null removes one.
    pub properties: Vec<(Token, Value)>,
}

#[derive(Clone, Debug)]
pub struct StoredRelationship {
    pub handle: RelationshipId,
    /// As in [`StoredNode::properties`]. `None` if it is deleted.
    pub properties: Option<Vec<(Token, Value)>>,
}

impl Changes {
    pub fn is_empty(&self) -> bool {
        self.schema.is_empty()
            && self.deleted_relationships.is_empty()
            && self.deleted_nodes.is_empty()
            && self.created_nodes.is_empty()
            && self.changed_nodes.is_empty()
            && self.created_relationships.is_empty()
            && self.changed_relationships.is_empty()
            && self.stored_relationships.is_empty()
            && self.stored_nodes.is_empty()
    }
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeChange {
    pub identity: Identity,
    /// All labels.
    pub labels: Vec<Arc<str>>,
    /// All properties, and the fields that were written. `_id` is among them only if it is, or was, an ordinary
    /// property. Only a field that was removed is null.
    pub properties: Map,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RelationshipKey {
    pub identity: Identity,
    /// The element id of the start node.
    pub start: Arc<str>,
    pub kind: Arc<str>,
    /// The element id of the end node.
    pub end: Arc<str>,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RelationshipChange {
    pub key: RelationshipKey,
    /// As in [`NodeChange::properties`].
    pub properties: Map,
}
