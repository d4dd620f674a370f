//! RFC 6243: default values. `musts/rfc6243.txt` lists its requirements.
//!
//! The data of the tests have no namespaces, and `*` in a start tag is the attribute `default`.

use crate::support::agent::{Agent, Settings};
use crate::support::session::{REPLACE, Session, data, edit_config};
use crate::support::xml::with_prefixes;

const MODULE: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-with-defaults";
const MODES: [&str; 4] = ["explicit", "trim", "report-all", "report-all-tagged"];

/// A port without a value, and one that a client has set to the default.
const PORTS: &str = "<port><id>1</id></port><port><id>2</id><mtu>1500</mtu></port>";
const LOG: &str = "<log><file><size>5</size></file></log>";
const TAGGED_LOG: &str = "<log><file><size*>5</size></file></log>";

fn start(running: &str) -> (Agent, Session) {
    let modules = Some(vec!["quorate-test-defaults".to_owned()]);
    let agent = Agent::start_with(Settings { modules, ..Settings::default() });
    let mut session = agent.session();
    session.set_running(&xml(running));
    (agent, session)
}

fn xml(short: &str) -> String {
    let namespaces = "xmlns='urn:quorate:test:defaults' xmlns:d='urn:quorate:test:defaults' \
                      xmlns:wd='urn:ietf:params:xml:ns:netconf:default:1.0'";
    with_prefixes(&short.replace('*', " wd:default='true'"))
        .replace("xmlns=\"urn:quorate:test\"", namespaces)
}

fn parameter(mode: &str) -> String {
    format!("<with-defaults xmlns='{MODULE}'>{mode}</with-defaults>")
}

fn get_config(parameters: &str) -> String {
    format!("<get-config><source><running/></source>{parameters}</get-config>")
}

fn copy_config(parameters: &str, config: &str) -> String {
    format!(
        "<copy-config><target><running/></target><source><config>{config}</config></source>\
         {parameters}</copy-config>"
    )
}

/// Checks the reply to a read. The filter is empty, a subtree or an XPath expression.
#[track_caller]
fn check(session: &mut Session, mode: &str, filter: &str, expected: &str) {
    let parameters = match filter.chars().next() {
        None => parameter(mode),
        Some('<') => format!("<filter>{}</filter>{}", xml(filter), parameter(mode)),
        Some(_) => format!("{}<filter type='xpath' select=\"{filter}\"/>", parameter(mode)),
    };
    // Without a filter, `get` also returns the state of the agent.
    let get = (!filter.is_empty()).then(|| format!("<get>{parameters}</get>"));
    for request in get.into_iter().chain([get_config(&parameters)]) {
        let found = session.request(&request).without_nacm().data().canonical();
        // `state_leafs_get_their_defaults_with_report_all` covers the state leaf.
        let has_state = request.starts_with("<get>") && mode.starts_with("report-all");
        let found: String = found
            .split_inclusive('\n')
            .filter(|line| !(has_state && line.contains("}:status")))
            .collect();
        assert_eq!(found, data(&xml(expected)), "{request}");
    }
}

/// Stored data, and the same with their defaults. The defaults of `log` are left out.
const WITH_DEFAULTS: [(&str, &str); 7] = [
    ("", ""),
    (PORTS, "<port><id>1</id><mtu*>1500</mtu></port><port><id>2</id><mtu>1500</mtu></port>"),
    (
        "<port><id>1</id><mtu>9000</mtu><queue><id>7</id></queue></port>",
        "<port><id>1</id><mtu>9000</mtu><jumbo><buffers*>4</buffers></jumbo>\
         <queue><id>7</id><class*>1</class><class*>2</class></queue></port>",
    ),
    ("<link/>", "<link><auto*>true</auto></link>"),
    ("<link><rate>1</rate></link>", "<link><rate>1</rate><medium*>d:copper</medium></link>"),
    ("<dns/>", "<dns><via*>udp</via><via*>tcp</via></dns>"),
    ("<dns><via>tcp</via></dns>", "<dns><via>tcp</via></dns>"),
];

/// 4.3 and 5.
#[test]
fn hello_names_the_modes_and_the_module() {
    let (_agent, session) = start("");
    let modes = "urn:ietf:params:netconf:capability:with-defaults:1.0?basic-mode=explicit\
                 &also-supported=report-all,report-all-tagged,trim";
    assert!(session.has(modes));
    assert!(
        session.has(&format!("{MODULE}?module=ietf-netconf-with-defaults&revision=2011-06-01"))
    );
}

/// 2.3.1 and 3.3.
#[test]
fn explicit_reports_the_values_that_were_set() {
    let (_agent, mut session) = start(PORTS);
    session.holds("running", &xml(PORTS));
    check(&mut session, "explicit", "", PORTS);
}

/// 3.1.
#[test]
fn report_all_adds_the_defaults_in_use() {
    let (_agent, mut session) = start("");
    for (stored, all) in WITH_DEFAULTS {
        session.set_running(&xml(stored));
        check(&mut session, "report-all", "", &format!("{LOG}{}", all.replace('*', "")));
    }
}

/// 3.4.
#[test]
fn report_all_tagged_tags_the_values_that_nobody_set() {
    let (_agent, mut session) = start("");
    for (stored, all) in WITH_DEFAULTS {
        session.set_running(&xml(stored));
        check(&mut session, "report-all-tagged", "", &format!("{TAGGED_LOG}{all}"));
    }
}

/// 3.2.
#[test]
fn trim_leaves_out_values_that_equal_their_defaults() {
    let (_agent, mut session) = start("");
    let other_order = "<dns><via>tcp</via><via>udp</via></dns>";
    for (stored, all) in WITH_DEFAULTS.into_iter().chain([(other_order, other_order)]) {
        session.set_running(&xml(&format!("{LOG}{}", all.replace('*', ""))));
        check(&mut session, "trim", "", &stored.replace("<mtu>1500</mtu>", ""));
    }
}

/// 4.5.1: defaults are added or trimmed before the filter is applied.
#[test]
fn filters_see_the_data_of_the_mode() {
    let (_agent, mut session) = start(PORTS);
    let (first, second) = ("<port><id>1</id></port>", "<port><id>2</id><mtu>1500</mtu></port>");
    let both = WITH_DEFAULTS[1].1;
    for (filters, explicit, trim, tagged) in [
        (["<port><mtu>1500</mtu></port>", "/port[mtu=1500]"], second, "", both),
        (["<port><mtu>1500</mtu><id/></port>", "//mtu/text()"], second, "", both),
        (["<port><mtu/></port>", "/port/mtu"], second, "", both),
        ([first, "/port[id=1]"], first, first, "<port><id>1</id><mtu*>1500</mtu></port>"),
        (["<log/>", "/log"], "", "", TAGGED_LOG),
        ([LOG, "/log/file[size=5]"], "", "", TAGGED_LOG),
        (["<log><remote/></log>", "/log[remote]"], "", "", ""),
        (["<port><jumbo><buffers/></jumbo></port>", "//buffers"], "", "", ""),
        (["<link><auto/></link>", "/link/auto"], "", "", ""),
    ] {
        let all = tagged.replace('*', "");
        for (mode, expected) in MODES.into_iter().zip([explicit, trim, &all, tagged]) {
            filters.iter().for_each(|filter| check(&mut session, mode, filter, expected));
        }
    }
    session.set_running(&xml(&format!("{LOG}<dns><via>udp</via><via>tcp</via></dns>")));
    for filter in ["<log/>", "/dns[../log]", "/dns[via[.='udp']]", "<dns><via>udp</via></dns>"] {
        check(&mut session, "trim", filter, "");
    }
}

/// 4.5.1.
#[test]
fn filters_select_single_defaults_of_a_leaf_list() {
    let queue = |inside: &str| format!("<port><id>1</id><queue><id>7</id>{inside}</queue></port>");
    let (_agent, mut session) = start(&queue(""));
    let (one, both) = ("<class*>1</class>", "<class*>1</class><class*>2</class>");
    for (filter, expected) in [
        ("<port><queue><id/><class>1</class></queue></port>", one),
        ("/port/queue/class[.=1]", one),
        ("/port/queue/class[.!=0]", both),
        ("/port/queue/class[.=1] | /port/queue/class", both),
    ] {
        check(&mut session, "report-all-tagged", filter, &queue(expected));
    }
}

/// 4.5.1.
#[test]
fn a_wrong_parameter_is_refused() {
    let (_agent, mut session) = start("");
    let (wrong, trim) = (parameter("all"), parameter("trim"));
    for request in [format!("<get>{wrong}</get>"), get_config(&wrong), copy_config(&wrong, "")] {
        let error = session.request(&request).fails_with("invalid-value");
        assert!(error.to_string().ends_with(":with-defaults"), "{error}");
    }
    for (request, tag) in [
        (get_config("<with-defaults>trim</with-defaults>"), "unknown-element"),
        (edit_config("running", &trim, ""), "unknown-element"),
        (get_config(&trim.repeat(2)), "bad-element"),
    ] {
        session.request(&request).fails_with(tag);
    }
}

/// 4.5.1.
#[test]
fn copy_config_ignores_the_mode() {
    let (_agent, mut session) = start("");
    for mode in MODES {
        session.ok(&copy_config(&parameter(mode), &xml(PORTS)));
        session.holds("running", &xml(PORTS));
    }
}

/// Returns `LOG` with attributes on its leaf.
fn size(attributes: &str) -> String {
    xml(&LOG.replace("<size>", &format!("<size {attributes}>")))
}

/// 2.3.3.
#[test]
fn only_values_that_were_set_exist_for_create_and_delete() {
    let (_agent, mut session) = start("");
    let (create, delete) = (size("nc:operation='create'"), size("nc:operation='delete'"));
    session.edit("running", &delete).fails_with("data-missing");
    session.edit("running", &create).ok();
    session.edit("running", &create).fails_with("data-exists");
    session.edit("running", &delete).ok();
}

/// 4.5.1, 4.5.2 and 6.
#[test]
fn a_tagged_node_returns_to_its_default() {
    let (_agent, mut session) = start("");
    for (tag, expected) in [("true", ""), ("1", ""), ("false", LOG), ("0", LOG)] {
        let config = size(&format!("wd:default='{tag}'"));
        for request in [edit_config("running", "", &config), copy_config("", &config)] {
            session.set_running(&xml(&LOG.replace('5', "6")));
            session.ok(&request);
            session.holds("running", &xml(expected));
        }
    }
}

/// 4.5.1 and 4.5.2.
#[test]
fn a_tagged_node_must_have_its_default_value() {
    let (_agent, mut session) = start("");
    for (config, tag) in [
        ("<link><auto*>false</auto></link>", "invalid-value"),
        ("<link><auto*/></link>", "invalid-value"),
        ("<link><rate*>1</rate></link>", "invalid-value"),
        ("<dns><via*>tls</via></dns>", "invalid-value"),
        ("<port><id*>1</id></port>", "bad-attribute"),
        ("<link><auto wd:default='yes'>true</auto></link>", "bad-attribute"),
    ] {
        session.edit("running", &xml(config)).fails_with(tag);
        session.request(&copy_config("", &xml(config))).fails_with(tag);
    }
}

/// 4.5.2.
#[test]
fn the_tag_needs_create_merge_or_replace() {
    let (_agent, mut session) = start(LOG);
    for (options, config) in [
        ("", size("* nc:operation='delete'")),
        ("", size("nc:operation='remove' wd:default='false'")),
        ("", xml(&TAGGED_LOG.replace("<log>", "<log nc:operation='remove'>"))),
        ("<default-operation>none</default-operation>", size("*")),
    ] {
        session.request(&edit_config("running", options, &config)).fails_with("invalid-value");
    }
    session.edit("running", &size("* nc:operation='create'")).fails_with("data-exists");
    for operation in ["replace", "merge", "create"] {
        session.edit("running", &size(&format!("* nc:operation='{operation}'"))).ok();
        session.holds("running", "");
    }
}

/// 3.4.
#[test]
fn a_tagged_reply_can_be_sent_back_without_effect() {
    let (_agent, mut session) = start("");
    for (stored, _) in WITH_DEFAULTS {
        session.set_running(&xml(stored));
        let reply = session.request(&get_config(&parameter("report-all-tagged"))).raw;
        let all = reply.split_once("<data>").unwrap().1.split_once("</data>").unwrap().0;
        let edit = |options| edit_config("running", options, all);
        for request in [edit(""), edit(REPLACE), copy_config("", all)] {
            session.ok(&request);
            session.holds("running", &xml(stored));
        }
    }
}

/// 2.3.1.
#[test]
fn report_all_has_the_defaults_of_state() {
    let (_agent, mut session) = start(PORTS);
    let filter = xml("<port><id>1</id><status/></port>");
    let reply = session
        .request(&format!("<get><filter>{filter}</filter>{}</get>", parameter("report-all")));
    assert_eq!(reply.data().canonical(), data(&xml("<port><id>1</id><status>up</status></port>")));
}
