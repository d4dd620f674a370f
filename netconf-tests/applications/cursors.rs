//! Pages of providers that spell their keys in their own way, or give cursors.

use super::clients::program::{Program, python};
use super::device::{self, PORT, provider, set_rules};
use super::pages::{agent, next_link, serve};
use crate::gnmi;
use crate::shell::{quorate, script};
use crate::support::access::People;
use crate::support::agent::Agent;
use crate::support::http::Client;
use crate::support::{RandomNumbers, eventually};
use serde_json::{Value, json};

const NEIGHBOURS: &str = "/rib:neighbours/neighbour";
const PATHS: &str = "/rib:ribs/rib/path";
const PATHS_URL: &str = "/restconf/data/rib:ribs/rib=main/path";

/// Answers like a provider that compares texts. An `after` that it has not written ends the list.
fn wanted(table: &[Value], read: &Value) -> Vec<Value> {
    let is_named = |entry: &Value| {
        read["after"].as_object().unwrap().iter().all(|(name, value)| entry[name] == *value)
    };
    let start = match read["after"] {
        Value::Null => 0,
        _ => table.iter().position(is_named).map_or(table.len(), |at| at + 1),
    };

    let limit = read["limit"].as_u64().or(read["limit-each"].as_u64());
    table[start..].iter().take(limit.map_or(usize::MAX, |it| it as usize)).cloned().collect()
}

fn neighbour(number: u64, random: &mut RandomNumbers) -> Value {
    let mac = format!("AA:BB:CC:00:{:02X}:{:02X}", number >> 8, number & 255);
    let mac = if random.below(4) == 0 { mac.to_lowercase() } else { mac };
    let prefix = ["2001:0DB8:0000::/48", "2001:db8::/48", "::0/0"][random.below(3) as usize];
    json!({ "mac": mac, "prefix": prefix, "number": number })
}

fn with_cursor(mut entry: Value, number: u64, random: &mut RandomNumbers) -> Value {
    entry["@cursor"] = match random.below(3) {
        0 => json!(number),
        1 => json!(format!("a&b=c, %2C \"{number}\" +/ ")),
        _ => json!(format!("経路\n{number}")),
    };
    entry
}

fn restart(agent: &mut Agent) {
    assert!(agent.terminate().success());
    agent.run();
}

fn numbers(data: &Value) -> Vec<u64> {
    let entries = data.as_object().unwrap().values().next().unwrap().as_array().unwrap();
    entries.iter().map(|entry| entry["number"].as_u64().unwrap()).collect()
}

fn follow_links(client: &Client, first: String) -> Vec<u64> {
    let (mut all, mut next) = (Vec::new(), Some(first));
    while let Some(url) = next {
        let page = client.get(&url);
        assert_eq!(page.status, 200, "{url}: {page:?}");
        all.extend(numbers(&page.json()));
        next = next_link(&page);
    }
    all
}

#[test]
#[ignore = "slow"]
fn the_pages_together_equal_one_whole_read() {
    for seed in 0..6 {
        let mut random = RandomNumbers::new(seed);
        let (has_keys, has_cursors) = (seed % 3 != 2, seed % 3 != 0);
        let mut table = Vec::new();
        for number in 0..1100 + random.below(1200) {
            let mut entry =
                if has_keys { neighbour(number, &mut random) } else { json!({ "number": number }) };
            if random.below(50) == 0 {
                entry["note"] = json!(["not valid"]);
            }
            table.push(if has_cursors { with_cursor(entry, number, &mut random) } else { entry });
        }

        let agent = agent();
        let _reads = serve(&agent, if has_keys { NEIGHBOURS } else { PATHS }, move |read| {
            let entries = wanted(&table, read);
            if has_keys {
                entries
            } else {
                vec![json!({ "keys": { "name": "main" }, "value": entries })]
            }
        });
        let client = Client::at(&agent);
        let url = if has_keys { &format!("/restconf/data{NEIGHBOURS}") } else { PATHS_URL };

        let whole = numbers(&client.get(url).json());
        assert!(whole.len() > 1000);
        for limit in [150 + random.below(300), 1000] {
            assert_eq!(follow_links(&client, format!("{url}?limit={limit}")), whole, "seed {seed}");
        }

        let list = if has_keys { "neighbours neighbour" } else { "ribs rib main path" };
        let table = script(&agent, &format!("show operational {list} | display table | count"));
        assert_eq!(table.output, format!("Count: {} lines\n", whole.len() + 1), "seed {seed}");
    }
}

#[test]
fn canonical_keys_from_a_client_find_the_entry_of_such_a_provider() {
    let agent = agent();
    let table = Vec::from_iter((0..1500).map(|number| {
        let mac = format!("AA:00:00:00:{:02X}:{:02X}", number >> 8, number & 255);
        json!({ "mac": mac, "prefix": "::/0", "number": number })
    }));
    let _reads = serve(&agent, NEIGHBOURS, move |read| wanted(&table, read));
    let get = |query: &str| Client::at(&agent).get(&format!("/restconf/data{NEIGHBOURS}?{query}"));

    // The agent does not know this provider yet.
    assert_eq!(numbers(&get("limit=2&after=aa:00:00:00:04:ff,::%252F0").json()), [1280, 1281]);
    let gone = get("limit=2&after=bb:00:00:00:00:00,::%252F0");
    assert!(gone.status == 400 && gone.body.contains("follow the links"), "{gone:?}");
}

#[test]
fn a_page_without_keys_costs_only_its_entries_and_its_link_reveals_nothing() {
    let agent = agent();
    let entry =
        |number| json!({ "number": number, "note": "n", "@cursor": format!("private {number}") });
    let table = Vec::from_iter((0..100_000).map(entry));
    let reads = serve(&agent, PATHS, move |read| {
        vec![json!({ "keys": { "name": "main" }, "value": wanted(&table, read) })]
    });
    let client = Client::at(&agent);

    let link = next_link(&client.get(&format!("{PATHS_URL}?limit=10"))).unwrap();
    assert!(!link.contains("private") && !link.contains("cHJpdmF0"), "{link}");
    assert_eq!(numbers(&client.get(&link).json()), Vec::from_iter(10..20));

    // The page asks in this way for the marks of its children.
    let top = client.get("/restconf/ds/ietf-datastores:operational?sublist-limit=1").json();
    assert_eq!(
        top["ietf-restconf:data"]["rib:ribs"]["rib"][0]["path"],
        json!([{ "number": 0, "note": "n" }])
    );

    let asked = reads.try_iter().map(|it| json!([it["after"], it["limit"], it["limit-each"]]));
    let expected =
        json!([[null, 11, null], [{ "@cursor": "private 9" }, 11, null], [null, null, 1]]);
    assert_eq!(Value::from_iter(asked), expected);

    for forged in [format!("{link}AAAA"), link.replace("rib=main", "rib=other")] {
        assert_eq!(client.get(&forged).status, 400, "{forged}");
    }
}

#[test]
fn the_python_library_makes_only_the_wanted_entries_of_each_instance() {
    let agent = agent();
    let ribs = python("netconf-tests/applications/clients/ribs.py");
    let _ribs = Program::start(ribs, &agent.path("applications.sock"));
    let client = Client::at(&agent);

    let first = eventually("the provider", || {
        Some(client.get(&format!("{PATHS_URL}?limit=3"))).filter(|page| page.status == 200)
    });
    assert_eq!(numbers(&first.json()), [0, 1, 2]);
    assert_eq!(numbers(&client.get(&next_link(&first).unwrap()).json()), [3, 4, 5]);

    let top = client.get("/restconf/data/rib:ribs?sublist-limit=2").json();
    assert_eq!(top["rib:ribs"]["rib"][1]["path"], json!([{ "number": 0 }, { "number": 1 }]));
}

#[test]
fn hidden_leafs_do_not_disturb_the_pages_of_a_list_without_keys() {
    let agent = agent();
    let mut people = People::at(&agent);
    set_rules(&mut people, "permit read /a:health");
    let rule = "<nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm'><rule-list><name>rib</name>\
        <group>staff</group><rule><name>r</name><action>deny</action>\
        <path xmlns:r='urn:quorate:test:rib'>/r:ribs/r:rib/r:path/r:note</path></rule></rule-list></nacm>";
    people.session("root").edit("running", rule).ok();

    let table =
        Vec::from_iter((0..25).map(|it| json!({ "number": it, "note": "n", "@cursor": it })));
    let reads = serve(&agent, PATHS, move |read| {
        vec![json!({ "keys": { "name": "main" }, "value": wanted(&table, read) })]
    });

    let ann = Client::at(&agent).user("ann");
    ann.get("/restconf/data/rib:ribs?sublist-limit=2");
    assert_eq!(reads.recv().unwrap()["limit-each"], 2);

    assert!(!ann.get(&format!("{PATHS_URL}?limit=10")).body.contains("note"));
    assert_eq!(follow_links(&ann, format!("{PATHS_URL}?limit=10")), Vec::from_iter(0..25));
}

#[test]
fn an_entry_without_a_key_and_without_a_cursor_fails_the_read() {
    let agent = agent();
    let row = json!({ "keys": { "name": "main" }, "value": [{ "number": 1 }] });
    let _reads = serve(&agent, PATHS, move |_| vec![row.clone()]);

    let page = Client::at(&agent).get(&format!("{PATHS_URL}?limit=10"));
    assert!(page.status == 500 && page.body.contains("needs @cursor"), "{page:?}");
}

#[test]
fn the_rows_of_other_instances_do_not_use_up_the_limit() {
    let agent = agent();
    let _reads = serve(&agent, PATHS, |read| {
        let names = ["a", "b", "c", "d", "main"].into_iter();
        let row =
            |name| json!({ "keys": { "name": name }, "value": [{ "number": 7, "@cursor": 7 }] });
        names.take(read["limit"].as_u64().unwrap() as usize).map(row).collect()
    });

    assert_eq!(follow_links(&Client::at(&agent), format!("{PATHS_URL}?limit=2")), [7]);
}

#[test]
fn a_table_names_a_leaf_that_only_a_later_page_has() {
    let agent = agent();
    let mut table = Vec::from_iter((0..1500).map(|it| json!({ "number": it, "@cursor": it })));
    table[1400]["note"] = json!("late");
    let _reads = serve(&agent, PATHS, move |read| {
        vec![json!({ "keys": { "name": "main" }, "value": wanted(&table, read) })]
    });

    let lines = script(&agent, "show operational ribs rib main path | display table").ok();
    assert!(lines.ends_with("# More with `| display table LEAF...`: note\n"), "{lines}");
}

#[test]
fn a_provider_is_missed_after_a_restart_until_it_returns_or_is_forgotten() {
    let mut agent = agent();
    let url = &format!("/restconf/data{NEIGHBOURS}");
    let _reads = serve(&agent, NEIGHBOURS, |_| Vec::new());

    for _ in 0..2 {
        restart(&mut agent);
        let missed = Client::at(&agent).get(url);
        assert!(missed.status == 500 && missed.body.contains("not connected"), "{missed:?}");
        assert!(Client::at(&agent).get("/restconf/data").header("quorate-incomplete").is_some());
    }

    let _reads = serve(&agent, NEIGHBOURS, |_| Vec::new());
    assert_eq!(Client::at(&agent).get(url).status, 404);

    restart(&mut agent);
    quorate(&agent, "applications --forget table").result().unwrap();
    assert_eq!(Client::at(&agent).get(url).status, 404);
    restart(&mut agent);
    assert_eq!(Client::at(&agent).get(url).status, 404);
}

#[test]
fn an_entry_that_only_a_hung_provider_knows_is_not_reported_as_missing() {
    let agent = agent();
    agent.session().edit("running", &device::xml("ports{port{name=a speed=10}}")).ok();
    let hang = |path| json!({ "path": path, "deadline-ms": 50 });
    let _hung = [provider(&agent, "paths", hang(PATHS)), provider(&agent, "ports", hang(PORT))];
    let client = Client::at(&agent);

    for path in ["rib:ribs/rib=main", "rib:ribs/rib", "box:ports/port=z", "box:ports/port=z/speed"]
    {
        let response = client.get(&format!("/restconf/ds/ietf-datastores:operational/{path}"));
        assert!(
            response.status == 500 && response.body.contains("provider-failed"),
            "{path}: {response:?}"
        );
    }
    let filter = "<ribs xmlns='urn:quorate:test:rib'><rib><name>main</name></rib></ribs>";
    let reply = agent.session().request(&format!("<get><filter>{filter}</filter></get>"));
    device::check_failed(&reply, "50 ms");
    script(&agent, "show operational ribs rib main").fails_with("has not provided");

    let wider = client.get("/restconf/data");
    assert!(
        wider.body.contains("speed") && wider.header("quorate-incomplete").is_some(),
        "{wider:?}"
    );

    let mut gnmi = gnmi::Client::at(&agent);
    gnmi.check(
        "get /ribs/rib[name=main] => UNAVAILABLE ~
         subscribe once /ribs/rib[name=main] => UNAVAILABLE ~
         trailers /ports => quorate-incomplete=true",
    );
}
