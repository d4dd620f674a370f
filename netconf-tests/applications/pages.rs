//! Ordered providers, whose lists are read in pieces.

use super::device::{self, LOAD, PORT, SENSOR, provider, push, set_rules};
use crate::shell::script;
use crate::support::access::People;
use crate::support::agent::{Agent, Settings};
use crate::support::http::{self, Client, Response};
use crate::support::socket::Socket;
use serde_json::{Value, json};
use std::sync::mpsc::{Receiver, channel};

const SENSORS: &str = "/restconf/data/box:health/sensor";

pub(super) fn agent() -> Agent {
    let settings = device::settings();
    let modules = Some(vec!["box".to_owned(), "rib".to_owned()]);
    Agent::start_with(Settings { file: settings.file.clone() + http::TABLE, modules, ..settings })
}

/// Attaches an ordered provider that answers with `data`. Returns the parameters of its reads.
pub(super) fn serve(
    agent: &Agent,
    path: &str,
    data: impl Fn(&Value) -> Vec<Value> + Send + 'static,
) -> Receiver<Value> {
    let mut socket = provider(agent, "table", json!({ "path": path, "ordered": true }));
    socket.wait_without_limit();
    let (sender, reads) = channel();
    std::thread::spawn(move || {
        while let Some(read) = socket.next() {
            if read["method"] == "read" {
                let entries = data(&read["params"]);
                sender.send(read["params"].clone()).ok();
                for part in entries.chunks(400) {
                    device::send_part(&mut socket, &read, json!(part));
                }
                socket.answer(&read, json!({}));
            }
        }
    });
    reads
}

/// Returns the wanted ones of the ids from `count` down to 1, which is not the agent's order.
fn falling(count: u64, read: &Value) -> impl Iterator<Item = u64> + use<> {
    let end = read["after"]["id"].as_u64().unwrap_or(count + 1);
    (1..end).rev().take(read["limit"].as_u64().unwrap_or(count) as usize)
}

fn sensors(agent: &Agent, count: u64) -> Receiver<Value> {
    serve(agent, SENSOR, move |read| {
        falling(count, read).map(|id| json!({ "id": id, "value": 7, "unit": "C" })).collect()
    })
}

/// Returns `after` and `limit` of the reads since the last call.
fn asked(reads: &Receiver<Value>) -> Value {
    reads.try_iter().map(|read| json!([read["after"]["id"], read["limit"]])).collect()
}

pub(super) fn next_link(response: &Response) -> Option<String> {
    Some(response.header("link")?.split(['<', '>']).nth(1)?.to_owned())
}

/// Checks the ids in a page, and the query of the next one.
#[track_caller]
fn check(client: &Client, query: &str, ids: &[u64], next: Option<&str>) -> Response {
    let response = client.get(&format!("{SENSORS}?{query}"));
    let entries = response.json()["box:sensor"].as_array().expect(&response.body).clone();
    assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry["id"].as_u64().unwrap())), ids);
    assert_eq!(next_link(&response), next.map(|query| format!("{SENSORS}?{query}")));
    response
}

#[track_caller]
fn check_refused(client: &Client, query: &str, reason: &str) {
    let response = client.get(&format!("{SENSORS}?{query}"));
    assert!(response.status == 500 && response.body.contains(reason), "{response:?}");
}

#[test]
fn a_page_costs_only_its_entries_and_has_the_order_of_the_provider() {
    let agent = agent();
    let reads = sensors(&agent, 5);
    let client = Client::at(&agent);

    let first = check(&client, "limit=2", &[5, 4], Some("limit=2&after=4"));
    assert_eq!(first.header("quorate-count"), None);
    check(&client, "limit=2&after=4", &[3, 2], Some("limit=2&after=2"));
    check(&client, "limit=2&after=3", &[2, 1], None);
    check(&client, "limit=2&after=1", &[], None);
    assert_eq!(asked(&reads), json!([[null, 3], [4, 3], [3, 3], [1, 3]]));

    let units = check(&client, "fields=unit&limit=1", &[5], Some("fields=unit&limit=1&after=5"));
    assert_eq!(units.json()["box:sensor"], json!([{ "id": 5, "unit": "C" }]));
    assert_eq!(asked(&reads), json!([[null, 2]]));

    // These are the requests of the web page.
    check(&client, "limit=2&offset=1&order=natural", &[4, 3], Some("limit=2&after=3"));
    let last = check(&client, "limit=2&offset=4&order=natural&sublist-limit=4", &[1], None);
    assert_eq!(last.header("quorate-count"), Some("5"));
    let all = client.get("/restconf/ds/ietf-datastores:operational?sublist-limit=1").json();
    assert_eq!(all["ietf-restconf:data"]["box:health"]["sensor"].as_array().unwrap().len(), 1);
    assert_eq!(asked(&reads), json!([[null, 4], [null, 7], [null, 2]]));

    check(&client, "sublist-limit=1", &[5, 4, 3, 2, 1], None);
    assert_eq!(client.get(&format!("{SENSORS}=2?sublist-limit=1")).status, 200);
    assert_eq!(asked(&reads), json!([[null, null], [null, null]]));
}

#[test]
fn the_pages_of_a_configured_list_have_their_pushed_state() {
    let agent = agent();
    let ports = device::xml("ports{port{name=a} port{name=c} port{name=d} port{name=e speed=1}}");
    agent.session().edit("running", &ports).ok();
    let mut pusher = Socket::attach(&agent, "pusher", json!({ "states": [PORT] }));
    let state = ["a", "b", "c", "e", "f"].map(|name| json!({ "name": name, "up": true }));
    push(&mut pusher, json!([{ "path": PORT, "value": state }])).unwrap();
    let rules = "deny read /a:ports/a:port[a:name='c']; deny read /a:ports/a:port/a:speed";
    set_rules(&mut People::at(&agent), rules);

    for (client, count) in [(Client::at(&agent), 6), (Client::at(&agent).user("ann"), 5)] {
        for store in ["data", "ds/ietf-datastores:operational"] {
            let read = |query: &str| client.get(&format!("/restconf/{store}{PORT}?{query}"));
            for form in ["content=all", "fields=name;up", "content=nonconfig"] {
                let all = read(form).json()["box:port"].as_array().unwrap().clone();
                assert!(all.len() == count || form == "content=nonconfig", "{all:?}");

                for (offset, expected) in (0..).step_by(2).zip(all.chunks(2)) {
                    let page = read(&format!("{form}&limit=2&offset={offset}"));
                    assert_eq!(page.json()["box:port"], json!(expected), "{store} {form}");
                    assert_eq!(page.header("quorate-count"), Some(&*all.len().to_string()));
                }
            }
        }
    }
}

#[test]
fn a_link_names_no_hidden_entry_and_promises_none() {
    let agent = agent();
    let reads = sensors(&agent, 2500);
    let permit = |id: u32| format!("permit read /a:health/a:sensor[a:id='{id}']");
    let rules = [2500, 2498, 40].map(permit).join("; ") + "; deny read /a:health/a:sensor";
    set_rules(&mut People::at(&agent), &rules);
    let ann = Client::at(&agent).user("ann");

    check(&ann, "limit=2", &[2500, 2498], Some("limit=2&after=2498"));
    assert_eq!(asked(&reads), json!([[null, 3], [2498, 1000], [1498, 1000], [498, 1000]]));
    check(&ann, "limit=1&after=2498", &[40], None);
    let last = check(&ann, "limit=5&offset=1", &[2498, 40], None);
    assert_eq!(last.header("quorate-count"), Some("3"));
}

#[test]
fn invalid_entries_neither_end_the_list_nor_stop_the_reader() {
    let agent = agent();
    let _reads = serve(&agent, SENSOR, |read| {
        let member = |id| if (3..=5).contains(&id) { "@" } else { "value" };
        falling(6, read).map(|id| json!({ "id": id, member(id): 1 })).collect()
    });
    let client = Client::at(&agent);

    check(&client, "limit=1", &[6], Some("limit=1&after=6"));
    let page = check(&client, "limit=1&after=6", &[2], Some("limit=1&after=2"));
    assert!(page.header("quorate-incomplete").is_some(), "{page:?}");
}

#[test]
fn a_provider_that_ignores_limit_or_after_fails() {
    let agent = agent();
    let _reads = serve(&agent, SENSOR, |read| {
        let count = read["limit"].as_u64().unwrap().max(3);
        (1..=count).map(|id| json!({ "id": id })).collect()
    });
    let client = Client::at(&agent);

    check_refused(&client, "limit=1", "more entries than the limit of 2");
    check(&client, "limit=2", &[1, 2], Some("limit=2&after=2"));
    check_refused(&client, "limit=2&after=2", "has not continued after");
    check_refused(&client, "limit=1500", "has not continued after");
    script(&agent, "show operational health sensor | count").fails_with("has not continued after");
}

#[test]
fn a_provider_that_goes_in_circles_is_given_up() {
    let agent = agent();
    // Each entry is invalid, and the last one of a piece is 0 and 1 in turn.
    let reads = serve(&agent, SENSOR, |read| {
        let mut entries = vec![json!(0); read["limit"].as_u64().unwrap() as usize - 1];
        entries.push(json!({ "id": u8::from(read["after"]["id"] == 0), "@": 1 }));
        entries
    });
    check_refused(&Client::at(&agent), "limit=1", "has not continued after");
    assert_eq!(asked(&reads), json!([[null, 2], [0, 1000], [1, 1000]]));
}

#[test]
fn only_a_list_can_be_ordered() {
    let agent = agent();
    for path in [LOAD, "/box:health"] {
        let offers = json!({ "providers": [{ "path": path, "ordered": true }] });
        let error = Socket::connect(&agent).try_attach("table", offers).unwrap_err();
        assert!(error["message"].as_str().unwrap().contains("not a list"), "{error}");
    }
}

#[test]
fn a_list_with_other_sources_is_read_as_a_whole() {
    let agent = agent();
    let reads = sensors(&agent, 2);
    let client = Client::at(&agent);
    let mut pusher = Socket::attach(&agent, "pusher", json!({ "states": ["/box:health"] }));

    push(&mut pusher, json!([{ "path": LOAD, "value": 1 }])).unwrap();
    check(&client, "limit=5", &[2, 1], None);
    push(&mut pusher, json!([{ "path": SENSOR, "value": [{ "id": 9 }] }])).unwrap();
    check(&client, "limit=5", &[9, 2, 1], None);
    assert_eq!(asked(&reads), json!([[null, 6], [null, null]]));
    let table = script(&agent, "show operational health sensor | count").ok();
    assert_eq!(table, "Count: 4 lines\n");
}

#[test]
fn a_list_of_configuration_is_read_as_a_whole() {
    let agent = agent();
    agent.session().edit("running", &device::xml("ports{port{name=a}}")).ok();
    let reads = serve(&agent, PORT, |_| vec![json!({ "name": "z", "up": true })]);

    let page = Client::at(&agent).get("/restconf/data/box:ports/port?limit=1");
    assert_eq!(page.header("quorate-count"), Some("2"));
    assert_eq!(asked(&reads), json!([[null, null]]));
}

#[test]
fn an_inner_list_with_two_keys_has_pages() {
    let agent = agent();
    let reads = serve(&agent, "/rib:ribs/rib/route", |read| {
        let all = ["9.0.0.0/8", "10.0.0.0/8", "11.0.0.0/8"];
        let start = all.iter().position(|it| read["after"]["prefix"] == *it).map_or(0, |at| at + 1);
        let wanted = all[start..].iter().take(read["limit"].as_u64().unwrap_or(3) as usize);
        let routes = Vec::from_iter(wanted.map(|it| json!({ "prefix": it, "distance": 5 })));
        vec![json!({ "keys": { "name": "main" }, "value": routes })]
    });
    let client = Client::at(&agent);

    let first = client.get("/restconf/data/rib:ribs/rib=main/route?limit=2");
    let second = client.get(&next_link(&first).unwrap());
    let route = json!({ "prefix": "11.0.0.0/8", "distance": 5, "metric": 1 });
    assert_eq!(second.json()["rib:route"], json!([route]));
    let read = reads.try_iter().last().unwrap();
    assert_eq!(read["keys"], json!({ "name": "main" }));
    assert_eq!(read["after"], json!({ "prefix": "10.0.0.0/8", "distance": 5 }));
    assert_eq!(client.get("/restconf/data/rib:ribs/rib=other/route?limit=2").status, 404);

    for (rib, limit) in [("main", json!(1000)), ("*", Value::Null)] {
        let table = script(&agent, &format!("show operational ribs rib {rib} route")).ok();
        assert!(table.ends_with("11.0.0.0/8  5\n"), "{table}");
        assert_eq!(reads.try_iter().last().unwrap()["limit"], limit);
    }
}

#[test]
fn a_table_is_read_in_pieces_and_filtered_as_a_whole() {
    let agent = agent();
    let reads = sensors(&agent, 2500);

    let table = script(&agent, "show operational health sensor").ok();
    let rows = (1..=2500).rev().map(|id| format!("{id:<4}  7      C\n"));
    assert_eq!(table, format!("ID    VALUE  UNIT\n{}", String::from_iter(rows)));
    assert_eq!(asked(&reads), json!([[null, 1000], [1502, 1000], [503, 1000]]));

    let command = "show state health sensor | display table unit | match \"00 \" | count";
    assert_eq!(script(&agent, command).ok(), "Count: 25 lines\n");
    assert_eq!(script(&agent, "show operational health sensor | last 1").ok(), "1     7      C\n");
}

#[test]
fn a_read_that_is_too_large_says_how_to_page() {
    let agent = agent();
    set_rules(&mut People::at(&agent), "deny read /a:health/a:sensor[a:id='1']");
    let offer = json!({ "path": SENSOR, "ordered": true, "deadline-ms": 60_000 });
    let mut socket = provider(&agent, "table", offer);
    let ann = Client::at(&agent).user("ann");

    for (query, advice) in [("", "in pages, with `?limit=1000`"), ("limit=70", "fewer entries")] {
        std::thread::scope(|scope| {
            scope.spawn(|| check_refused(&ann, query, advice));
            let read = std::iter::from_fn(|| socket.next()).find(|it| it["method"] == "read");
            let read = read.unwrap();
            for id in 0..64 {
                let data = format!(r#"[{{"id":{id},"place":"{}"}}]"#, "x".repeat(1 << 20));
                let params = format!(r#"{{"response":{},"data":{data}}}"#, read["id"]);
                let part = format!(r#"{{"jsonrpc":"2.0","method":"part","params":{params}}}"#);
                assert!(socket.send_bytes((part + "\n").as_bytes()));
            }
            socket.answer(&read, json!({}));
        });
    }
}

#[test]
fn a_table_for_another_member_says_where_it_ends() {
    let agent = agent();
    let _reads = serve(&agent, SENSOR, |read| {
        falling(5000, read).map(|id| json!({ "id": id, "place": "x".repeat(1000) })).collect()
    });
    let version = script(&agent, "show version").ok();
    let name = version.lines().find_map(|line| line.strip_prefix("Hostname: ")).unwrap();

    let command = format!("on {name} show operational health sensor | display table place");
    let errors = script(&agent, &command).errors;
    assert!(errors.contains("only the first 2998 lines"), "{errors}");
}
