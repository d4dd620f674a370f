//! Tells forms and completion which nodes a false `when` excludes.

use crate::limits::SHELL_PREVIEW_STEPS_MAX;
use crate::service::ClientSession;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::edit::path_edit::key_path;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::validate::inactive_nodes::excluded_children;
use std::sync::Arc;

impl ClientSession {
    /// Returns the excluded children of `parent`, after `edits` that are not made yet. `shown` is the
    /// configuration as the user has read it, so the result reveals nothing else.
    pub(crate) async fn excluded_children(
        &self,
        mut shown: Tree,
        edits: Vec<Edit>,
        parent: &InstancePath,
    ) -> Vec<NodeId> {
        let (schema, rights) = (Arc::clone(self.schema()), self.current_rights().await);
        let parent = key_path(&schema, parent);

        self.work(move || {
            // The commit reports an edit that fails.
            for edit in &edits {
                shown =
                    apply_edit(&schema, &shown, edit).map_or(shown.clone(), |edited| edited.tree);
            }

            let steps = Steps::only(SHELL_PREVIEW_STEPS_MAX);
            let mut excluded = excluded_children(&schema, shown.root.as_ref(), &parent, &steps);
            excluded
                .retain(|node| rights.as_ref().is_none_or(|rights| rights.reads_whens_of(*node)));
            excluded
        })
        .await
    }
}
