//! Requests that scripts for other servers send. They break a rule, but have only one meaning.

use crate::shell::{Outcome, script};
use crate::support::access::{self, NMDA, People};
use crate::support::agent::{Agent, PASSWORD, Settings};
use crate::support::session::{REPLACE, edit_config, get_config};

/// Applies each edit to the result of the one before. The result is the set commands, or an error-tag.
#[track_caller]
fn check(options: &str, cases: &[(&str, &str)]) {
    let agent = Agent::start();
    let mut session = agent.session();
    session.set_running("");
    for (edit, expected) in cases {
        let reply = session.request(&edit_config("running", options, edit));
        let shown = script(&agent, "show configuration | display set | except nacm").ok();
        let result = if reply.is_ok() {
            shown.trim().replace("set ", "").replace('\n', "; ")
        } else {
            reply.error().tag
        };
        assert_eq!(result, *expected, "{edit}: {}", reply.raw);
    }
}

#[test]
fn names_and_operations_need_no_namespace() {
    check(
        "",
        &[
            ("<bounds><low>1</low></bounds>", "bounds low 1"),
            ("<bounds xmlns=''><low operation='delete'/></bounds><tag>a</tag>", "tag a"),
            (
                "<tag operation='delete'>a</tag><order>a</order><order insert='first'>b</order>",
                "order b; order a",
            ),
            ("<data><tag>saved</tag></data>", "order b; order a; tag saved"),
            // Two modules have this name.
            ("<top/>", "unknown-namespace"),
            ("<nowhere/>", "unknown-element"),
        ],
    );
}

#[test]
#[ignore = "slow"]
fn repeated_containers_apply_in_order() {
    check(
        "",
        &[
            (
                "<bounds><low>1</low></bounds><bounds><high>3</high><low>2</low></bounds>",
                "bounds low 2; bounds high 3",
            ),
            (
                "<bounds operation='delete'/><bounds><even operation='create'>4</even></bounds>",
                "bounds even 4",
            ),
            ("<bounds operation='delete'/><bounds><even operation='delete'/></bounds>", ""),
            (
                "<bounds><low>1</low></bounds><bounds><low operation='create'>2</low></bounds>",
                "data-exists",
            ),
            ("<bounds><low>1</low></bounds><bounds operation='delete'/>", ""),
            (
                "<server><name>s</name><port>1</port></server><server><name>s</name><weight>2</weight></server>",
                "server s port 1; server s weight 2",
            ),
            (
                "<server><name>s</name><port>1</port></server><server><name>s</name><port>2</port></server>",
                "operation-failed",
            ),
        ],
    );
    check(
        REPLACE,
        &[(
            "<bounds><low>1</low></bounds><bounds><high>3</high></bounds>",
            "bounds low 1; bounds high 3",
        )],
    );
}

#[test]
fn only_the_dialect_of_confd_deletes_a_leaf_list_without_a_value() {
    for (dialect, deletes_all) in [("standard", false), ("confd", true)] {
        let modules = Some(["shapes", "quorate-test"].map(str::to_owned).to_vec());
        let file = format!("dialect = '{dialect}'\n");
        let agent = Agent::start_with(Settings { modules, file, ..Settings::default() });
        let mut session = agent.session();
        let values = |content: &str| format!("<values xmlns='urn:shapes'>{content}</values>");

        for operation in ["delete", "remove"] {
            session.edit("running", &(values("<v>1</v><v>2</v>") + "<tag/><tag>a</tag>")).ok();
            let reply = session.edit("running", &values(&format!("<v operation='{operation}'/>")));
            assert_eq!(reply.raw.contains("To delete all entries"), !deletes_all, "{}", reply.raw);
            assert_eq!(session.read("running").contains("values"), !deletes_all);

            // The empty string is a value of this leaf-list.
            session.edit("running", &format!("<tag operation='{operation}'/>")).ok();
            assert!(session.read("running").contains("tag = a"));
        }

        session.edit("running", "<values xmlns='urn:shapes' operation='remove'><v/></values>").ok();
    }
}

#[test]
fn a_list_is_emptied_and_filled_again_in_one_edit() {
    access::check(
        "data interfaces{interface{name=old} interface{name=kept x=1}}
         with nothing
         root edit interfaces@delete interfaces{interface{name=kept} interface{name=new}} => ok
         root read /a:interfaces => interfaces{interface{name=kept} interface{name=new}}",
    );
}

#[test]
fn the_own_prefix_of_a_module_needs_no_declaration() {
    let agent = Agent::start();
    let mut session = agent.session();
    let top = "<top xmlns='urn:quorate:test'><kind>t:round</kind></top>";
    session.edit("running", top).ok();
    for read in [
        get_config("running", top),
        "<get><filter type='xpath' select=\"/t:top[t:kind='t:round']\"/></get>".to_owned(),
        "<get><filter type='xpath' select=\"/t:top[derived-from(kind, 't:kind')]\"/></get>"
            .to_owned(),
        format!("<get-data xmlns='{NMDA}'><datastore>ds:operational</datastore></get-data>"),
    ] {
        let reply = session.request(&read);
        assert!(reply.raw.contains(":round</kind>"), "{read}: {}", reply.raw);
    }
    for encoding in ["utf8", "US-ASCII"] {
        session.send_message(&format!(
            "<?xml version='1.0' encoding='{encoding}'?><rpc message-id='e'><commit/></rpc>"
        ));
        session.reply_to("e").ok();
    }
}

#[test]
#[ignore = "slow"]
fn netconf_console_sets_leafs_and_saves_what_is_durable() {
    let program = crate::interop::program("netconf-console2");
    let agent = Agent::start_with(access::settings());
    let mut command = std::process::Command::new(program);
    command.args(["--port", &agent.ssh_port().to_string(), "-p", PASSWORD]);
    command.args("--host 127.0.0.1 -u boss --set /box/item[id=1]/x=a /box/item[id=1]/y=b --copy-running-to-startup".split(' '));
    assert_eq!(Outcome::of(command, "").ok().matches("<ok").count(), 2);
    People::at(&agent).check("root read /a:box => box{item{id=1 x=a y=b}}");
    script(&agent, "configure; set box name n; commit confirmed").ok();
    let save = "<copy-config><target><startup/></target><source><running/></source></copy-config>";
    agent.session().request(save).fails_with("operation-failed");
}
