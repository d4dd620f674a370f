//! Removes from the files of a member what only the archive keeps secret: the values and keys whose
//! names suggest a secret, and the secrets in the reasons of earlier versions.

use super::MemberFiles;
use crate::app_protocol::reason_masking::{GivenData, QuotedSecrets};
use crate::service::ClientSession;
use quorate_model::base::steps::Steps;
use quorate_model::state::view::View;
use quorate_model::yang::secrets::paths::SecretLists;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

pub(super) async fn masked(session: &ClientSession, mut files: MemberFiles) -> MemberFiles {
    let service = session.service();
    let schema = Arc::clone(session.schema());
    let view = service.agent.view();
    let own = service.applications.statuses();
    let mut known = service.applications.quoted_secrets();

    let mask = move || {
        let reports = view.cluster.member_applications.iter().map(|(_, it)| &it.unapplied);
        let unapplied = own.iter().map(|it| &it.unapplied).chain(reports).flatten();
        let mut reasons = Vec::from_iter(unapplied.filter_map(|it| it.reason.as_deref()));
        for application in &own {
            reasons.extend(application.alarm_reason.as_deref());
            reasons.extend(application.last_error.as_ref().map(|(_, text)| &**text));
        }

        let mut found = QuotedSecrets::default();
        let given = GivenData { trees: all_data(&view), deletions: Vec::new() };
        found.search(&schema, &given, &reasons, &Steps::only(u64::MAX)).unwrap_or_default();
        known.push(found);

        let lists = SecretLists::by_their_names(&schema);
        for (_, text) in &mut files {
            *text = lists.masked(text);
            for values in known.iter().flat_map(|it| [&it.certain, &it.suspected]) {
                *text = values.removed_from_file(text);
            }
        }
        files
    };
    session.work(mask).await
}

/// Returns running, and the node-local data of all members.
fn all_data(view: &View) -> Vec<Tree> {
    let members = view.members.iter();
    let local = members.flat_map(|running| running.owners().map(|name| running.local(name)));
    local.chain([view.running.clone()]).collect()
}
