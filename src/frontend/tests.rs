//! A front end without NETCONF, on a real node. It needs nothing but `ClientSession`.

use crate::policy::incoming::Incoming;
use crate::runtime::network::connection::AuthenticatedClient;
use crate::service::events::subscription::{Notice, Subscription};
use crate::service::write::requests::{Accepted, NotAccepted};
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::identity::Identity;
use quorate_model::datastore::edit::DefaultOperation;
use quorate_model::document::{Operations, read_text};
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::request::events::notification::Subscribe;
use quorate_model::request::operations::{MayEnd, Transaction, TransactionKind};
use quorate_model::state::view::Transport;
use quorate_model::yang::json::print::object_text;
use std::time::Duration;

const MODEL: &str = "module lamp { namespace urn:lamp; prefix l;
    leaf level { type uint8; must '. < 100'; } leaf price { type uint8; must '. < 100'; } }";
const SETTINGS: &str = "data-dir = 'data'\nyang-dirs = ['.']\nmodules = ['lamp']
    ssh.listen = 'off'\nunix.path = 'netconf.sock'";
const RULES: &str = r#"{"ietf-netconf-acm:nacm": {"write-default": "permit",
    "groups": {"group": [{"name": "guests", "user-name": ["guest"]}]},
    "rule-list": [{"name": "guests", "group": ["guests"],
        "rule": [{"name": "price", "path": "/lamp:price", "action": "deny"}]}]}}"#;

fn log_in(service: &SessionService, user: &str) -> ClientSession {
    let identity = Identity { recovery: user == "root", ..Identity::for_user(user) };
    let (transport, admin) = (Transport::Unix, identity.recovery);
    ClientSession::new(
        service,
        AuthenticatedClient {
            identity,
            transport,
            source_host: None,
            admin,
            login: Default::default(),
        },
    )
}

/// Merges JSON into running.
async fn patch(
    session: &ClientSession,
    json: &str,
    transaction: Transaction,
) -> Result<Accepted, Vec<RequestError>> {
    let edit =
        read_text(json, session.schema(), Operations::Allowed(DefaultOperation::Merge)).unwrap();
    let mut candidate = session.candidate(1 << 20);
    candidate.edit(Incoming::unmarked(edit)).await.map_err(|error| vec![error])?;
    candidate.transact(transaction).await.map_err(NotAccepted::into_errors)
}

/// Returns the next event about a change, as JSON.
async fn next_change(session: &ClientSession, subscription: &mut Subscription<'_>) -> String {
    loop {
        subscription.ready().await;
        for notice in subscription.take().await.unwrap() {
            let Notice::Event(event) = notice else { continue };
            let json = object_text(session.schema(), None, event.tree.root.as_ref());
            if json.contains("netconf-config-change") {
                return json;
            }
        }
    }
}

async fn converse(service: SessionService) {
    let (root, guest, plain) =
        (log_in(&service, "root"), log_in(&service, "guest"), Transaction::default);
    let first = patch(&root, RULES, plain()).await.unwrap().revision.unwrap().0;

    let mut one = guest.subscribe(Subscribe::default()).await.unwrap();
    let mut two = guest.subscribe(Subscribe::default()).await.unwrap();
    let (in_one, in_two, accepted) = tokio::join!(
        next_change(&guest, &mut one),
        next_change(&guest, &mut two),
        patch(&guest, r#"{"lamp:level": 1}"#, plain())
    );
    assert_eq!(accepted.unwrap().revision.unwrap().0, first + 1);
    assert!(in_one.contains("/lamp:level") && in_one == in_two, "{in_one} {in_two}");

    let errors = patch(&guest, r#"{"lamp:price": 1}"#, plain()).await.unwrap_err();
    assert_eq!(errors[0].tag, ErrorTag::AccessDenied);
    let invalid = r#"{"lamp:level": 100, "lamp:price": 100}"#;
    assert_eq!(patch(&root, invalid, plain()).await.unwrap_err().len(), 2);

    // The same user has a pending commit, like one of the command line.
    let (kind, persist) = (TransactionKind::Confirmed { timeout_s: 600 }, "cli-1".to_owned());
    let other = log_in(&service, "guest");
    patch(&other, r#"{"lamp:level": 2}"#, Transaction { kind, persist, ..plain() }).await.unwrap();
    for session in [&guest, &other] {
        let errors = patch(session, r#"{"lamp:level": 3}"#, plain()).await.unwrap_err();
        assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:confirmed-commit-pending"));
    }
    let confirming = Transaction { may_end: MayEnd::Family("cli".to_owned()), ..plain() };
    assert!(patch(&guest, "{}", confirming).await.unwrap().confirms);
    for session in [&root, &guest, &other] {
        session.end(EndCause::Closed).await;
    }
}

#[test]
fn a_front_end_edits_is_denied_subscribes_twice_and_confirms_only_on_purpose() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("lamp.yang"), MODEL).unwrap();
    std::fs::write(directory.path().join("quorate.toml"), SETTINGS).unwrap();
    let agent =
        crate::Agent::from_file(directory.path().join("quorate.toml")).unwrap().start().unwrap();
    let conversation = async {
        tokio::time::timeout(Duration::from_secs(120), Box::pin(converse(agent.sessions()))).await
    };
    tokio::runtime::Runtime::new().unwrap().block_on(conversation).unwrap();
    agent.stop().unwrap();
}
