//! Reads and edits that depend on transaction ids (draft-ietf-netconf-transaction-id).

use super::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::base::ids::Digest;
use crate::datastore::conditions::digest_at;
use crate::datastore::etag_revisions::{ClientEtags, Etag, VersionedNode, Versions};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::print::add_etag;
use crate::yang::schema::Schema;
use crate::yang::tree::{Child, ChildRef, Container, ContainerRef, KeyPath, Tree};

/// The id of a node that the client has already.
pub const UNCHANGED: &str = "=";
/// The id of a node that differs from running.
pub const UNKNOWN: &str = "!";

/// Checks that nothing has changed since the client got its ids.
pub fn check_etags(
    schema: &Schema,
    versions: &Versions,
    etags: &ClientEtags,
) -> Result<(), RequestError> {
    let Some((node, _)) = etags.iter().find(|(node, etag)| !versions.is_current(**node, **etag))
    else {
        return Ok(());
    };
    let path = schema
        .path_to(*node)
        .into_iter()
        .fold(InstancePath::default(), |path, id| path.child(id, Selector::None));
    let message = "the etag does not match, because the configuration has changed: read it again";
    let error = RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, message);
    Err(error.with(ErrorInfo::EtagMismatch(path, versions.etag_of(*node).to_string())))
}

/// Checks that subtrees still have these digests.
pub fn check_contents(
    schema: &Schema,
    view: &Tree,
    contents: &[(KeyPath, Digest)],
) -> Result<(), RequestError> {
    if contents.iter().all(|(path, digest)| digest_at(schema, view, path) == *digest) {
        return Ok(());
    }
    Err(RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, "the data have changed")
        .tagged("quorate:conflict"))
}

/// A read of a client that has sent ids, or has asked for them.
pub struct ConditionalRead {
    pub etags: ClientEtags,
    /// `None` if this member shows data that have no ids.
    pub versions: Option<Versions>,
    /// The node with the access rules, if they apply to the user. Their change can show other data anywhere.
    pub rules: Option<VersionedNode>,
    /// Running, and the datastore that is read.
    pub trees: [Tree; 2],
}

impl ConditionalRead {
    /// Returns the id of the root, if the client has sent one for it.
    pub fn root(&self) -> Option<String> {
        Some(self.id_of(
            None,
            *self.etags.get(&None)?,
            self.trees.each_ref().map(|it| Some(it.root.as_ref())),
        ))
    }

    /// Gives the containers of a reply their ids, and empties those that the client has already.
    pub fn mark(&self, reply: &mut Tree) {
        let trees = self.trees.each_ref().map(|it| Some(it.root.as_ref()));
        self.mark_below(&mut reply.root, self.etags.get(&None).copied(), trees);
    }

    /// The recursion is as deep as the schema.
    fn mark_below(
        &self,
        data: &mut Container,
        inherited: Option<Option<Etag>>,
        trees: [Option<ContainerRef<'_>>; 2],
    ) {
        for (id, child) in data.clone().iter() {
            let ChildRef::Container(inner) = child else { continue };
            let (mut inner, trees) = (inner.to_owned(), trees.map(|side| side?.container(id)));
            let etag = self.etags.get(&Some(id)).copied().or(inherited);
            let own = etag.map(|etag| self.id_of(Some(id), etag, trees));
            if own.as_deref() == Some(UNCHANGED) {
                inner = Container::default();
            }
            self.mark_below(&mut inner, etag, trees);
            own.into_iter().for_each(|own| add_etag(id, &mut inner, &own));
            data.set(id, Child::Container(inner));
        }
    }

    fn id_of(
        &self,
        node: VersionedNode,
        etag: Option<Etag>,
        trees: [Option<ContainerRef<'_>>; 2],
    ) -> String {
        let is_as_running = match trees {
            [Some(running), Some(read)] => running.known_equal(read),
            [running, read] => running.or(read).is_none(),
        };
        let Some(versions) = self.versions.as_ref().filter(|_| is_as_running) else {
            return UNKNOWN.to_owned();
        };
        let node = self
            .rules
            .filter(|rules| {
                versions.etag_revisions.revision_of(*rules)
                    > versions.etag_revisions.revision_of(node)
            })
            .unwrap_or(node);
        if versions.is_current(node, etag) {
            UNCHANGED.to_owned()
        } else {
            versions.etag_of(node).to_string()
        }
    }
}
