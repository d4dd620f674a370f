//! Passwords of the type `crypt-hash` (RFC 7317).

use crate::support::agent::{Agent, Settings};

/// "The server MUST NOT store or return a clear-text password" (the description of `crypt-hash`).
#[test]
fn a_password_in_clear_text_is_stored_as_a_hash() {
    let agent = Agent::start_with(Settings {
        modules: Some(vec!["ietf-system".to_owned()]),
        arguments: vec!["--feature".to_owned(), "ietf-system:*".to_owned()],
        ..Settings::default()
    });
    let mut session = agent.session();
    let user = |password: &str| {
        format!(
            "<system xmlns=\"urn:ietf:params:xml:ns:yang:ietf-system\"><authentication><user>\
             <name>fred</name><password>{password}</password></user></authentication></system>"
        )
    };
    for target in ["running", "candidate"] {
        session.edit(target, &user("$0$open sesame")).ok();
        let reply =
            session.request(&format!("<get-config><source><{target}/></source></get-config>")).raw;
        assert!(reply.contains("<password>$6$") && !reply.contains("sesame"), "{reply}");
    }
    // A hash stays as it is.
    let hash = "$6$salt$IxDD3jeSOb5eB1CX5LBsqZFVkJdido3OUILO5Ifz5iwMuTS4XMS130MTSuDDl3aCI6WouIL9AjRbLCelDCy.g.";
    session.edit("running", &user(hash)).ok();
    session.holds("running", &user(hash));
    session
        .edit("running", &user(&format!("$0${}", "x".repeat(10_000))))
        .fails_with("operation-failed");
    session.edit("running", &user("$0$")).fails_with("operation-failed");
    // Clients write errors to their logs.
    let reply = session.edit("running", &user("\n$0$open sesame"));
    reply.fails_with("invalid-value");
    assert!(!reply.raw.contains("sesame"), "{}", reply.raw);
}
