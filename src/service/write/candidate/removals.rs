//! Removals whose targets may be missing. An absence that a request asks for counts as written.

use super::PrivateCandidate;
use quorate_model::request::edit::path_edit::{PathEdit, key_path};
use quorate_model::request::error::{ErrorTag, RequestError};
#[cfg(feature = "gnmi")]
use {
    quorate_model::yang::{path::InstancePath, schema::Schema, tree::Tree},
    std::sync::Arc,
};

/// The result of a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Removal {
    Done,
    Absent,
}

impl PrivateCandidate<'_> {
    /// Makes a removal. It is no error if the parent of its target is missing.
    pub(crate) async fn remove(&mut self, removal: PathEdit) -> Result<Removal, RequestError> {
        let target = removal.parent.child(removal.target.node, removal.target.selector.clone());

        match self.change(vec![removal]).await {
            Err(error) if error.tag == ErrorTag::DataMissing => {
                self.touch(key_path(self.session.schema(), &target));
                Ok(Removal::Absent)
            }
            result => result.map(|()| Removal::Done),
        }
    }

    /// Makes the removals that `find` returns for the readable content. All possible matches must
    /// lie in the subtrees `searched`, so that the commit notices one that others create meanwhile.
    #[cfg(feature = "gnmi")]
    pub(crate) async fn remove_matches(
        &mut self,
        searched: Vec<InstancePath>,
        find: impl FnOnce(&Schema, &Tree) -> Vec<PathEdit> + Send + 'static,
    ) -> Result<(), RequestError> {
        let schema = Arc::clone(self.session.schema());
        let content = self.read().await?;
        for path in &searched {
            self.touch(key_path(&schema, path));
        }

        let removals = self.session.work(move || find(&schema, &content)).await;
        self.change(removals).await
    }
}
