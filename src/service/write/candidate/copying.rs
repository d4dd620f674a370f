//! Copies or renames an entry of a list.

use super::PrivateCandidate;
use quorate_model::datastore::edit::{EditOperation, Insert};
use quorate_model::request::edit::path_edit::{PathEdit, key_of};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::instances::content_at;
use quorate_model::yang::build::{add_entry, order};
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{OrderedBy, Schema};
use quorate_model::yang::tree::{Child, Container, Seed};
use quorate_protocols::shell::grammar::command::EntryCopy;

impl PrivateCandidate<'_> {
    /// Makes the copy from what the user may read. Returns false if that may not be all of the entry.
    pub(crate) async fn copy_entry(&mut self, copy: EntryCopy) -> Result<bool, RequestError> {
        let EntryCopy { from, to, is_rename } = copy;
        let schema = self.session.schema();
        let (_, access) = self.begin("edit-config").await?;
        let shown = self.readable(&access, self.candidate.tree()).await?;

        let (Some(old), Some(entry)) =
            (from.0.last(), content_at(schema, shown.root.as_ref(), &from.0))
        else {
            return Err(refusal(ErrorTag::DataMissing, "there is no such entry").at(from));
        };
        let is_whole = access.rights().is_none_or(|it| it.may_read_all_of(old.node) == Some(true));
        if is_rename && !is_whole {
            let message =
                "the access rules may hide a part of this entry, which a new name would lose";
            return Err(refusal(ErrorTag::AccessDenied, message));
        }

        let mut creation = creation_like(schema, &from, to, entry.to_owned())?;
        if !is_rename {
            return self.change(vec![creation]).await.map(|()| is_whole);
        }

        if order(schema, old.node) == OrderedBy::User {
            creation.insert = key_of(schema, old).map(Insert::After);
        }
        let before = (self.candidate.clone(), self.bytes);
        self.change(vec![creation]).await?;

        let deletion = PathEdit::at(from, EditOperation::Delete, None);
        let deleted = self.change(Vec::from_iter(deletion)).await;
        if deleted.is_err() {
            (self.candidate, self.bytes) = before;
        }
        deleted.map(|()| true)
    }
}

/// Returns the edit that creates a sibling of the entry at `from`, with its `content` and other keys.
fn creation_like(
    schema: &Schema,
    from: &InstancePath,
    keys: Selector,
    mut content: Container,
) -> Result<PathEdit, RequestError> {
    let mut parent = from.clone();
    let (Some(InstanceStep { node, .. }), Selector::Keys(values)) = (parent.0.pop(), &keys) else {
        return Err(refusal(ErrorTag::InvalidValue, "only an entry of a list has keys"));
    };
    for (key, value) in schema.keys(node).iter().zip(values) {
        content.set(*key, Child::Leaf(value.clone()));
    }

    let mut value = None;
    add_entry(schema, Seed::default(), node, &mut value, content)?;
    let target = InstanceStep { node, selector: keys };
    Ok(PathEdit { parent, target, operation: EditOperation::Create, value, insert: None })
}

fn refusal(tag: ErrorTag, message: &str) -> RequestError {
    RequestError::new(ErrorType::Application, tag, message)
}
