//! Set (3.4), and its extension for confirmed commits.

use super::{Client, check, start};
use crate::support::access::operation;

#[test]
fn a_set_deletes_then_replaces_then_updates_in_one_transaction() {
    check(
        r#"subscribe on_change /box => sync
        results update /box/text u replace /box json:{"text":"r","small":1} delete /box => delete /box replace /box update /box/text
        next => /box/small=1 /box/text=u
        set update /box/small 2 update @a/config/mtu 1 => INVALID_ARGUMENT ~mtu~range~
        set update /box/small 3 update @c/config/name d => INVALID_ARGUMENT ~name~
        results prefix=/box target=edge update /text x update /text y => update /box/text update /box/text
        next => /box/text=y
        set update /protocols/protocol[id=BGP][name=x]/config json:{"id":"BGP","name":"x","port":"c"} update @c/config/name c
        set delete @c => INVALID_ARGUMENT ~
        set delete @c delete /protocols
        set"#,
    );
}

#[test]
#[ignore = "slow"]
fn lists_leaf_lists_and_the_root_are_updated_and_replaced() {
    check(
        r#"set update /box/numbers list:1,2 update /box/numbers list:3,2
        get /box => /box/numbers=list:3,2
        set replace /box/numbers json:[]
        get /box/numbers => NOT_FOUND ~
        set update /box/ratio decimal:{"digits":-5,"precision":2} update /box/text json:bare update /box/big int:1
        get /box => /box/big=1 /box/ratio=-0.05 /box/text=bare
        set replace /box json_ietf:{"openconfig-lab:box":{"on":true}} update /box/ratio float:0.1
        get /box => /box/on=true /box/ratio=0.1
        set replace /box json:{}
        get /box/on => NOT_FOUND ~
        set replace @a json:{"config":{"name":"a","note":"n"}}
        get @*/config => @a/config/mtu=1500 @a/config/name=a @a/config/note=n @b/config/mtu=1500 @b/config/name=b
        set update /ports/port json:[{"name":"c","config":{"name":"c"}}] update @d/name d
        get @*/name => @a/name=a @b/name=b @c/name=c @d/name=d
        set replace /ports/port json:[{"name":"e","config":{"name":"e"}}]
        set update / json:{"box":{"text":"root"}}
        get @*/name /box => @e/name=e /box/text=root
        set replace /ports/port json:[] update /nacm/write-default permit
        get @* => NOT_FOUND ~
        set replace openconfig/ json:{"box":{"small":1}}
        get /box /nacm/write-default => /box/small=1 /nacm/write-default=permit
        set replace / json_ietf:{"openconfig-lab:box":{"small":2}}
        get /box /nacm/write-default => /box/small=2 /nacm/write-default=deny
        set delete /
        get /box/small => NOT_FOUND ~"#,
    );
}

#[test]
fn a_delete_accepts_wildcards_and_missing_data() {
    check(
        "set delete @c delete @c/config/mtu delete /box/lid/color delete /protocols/protocol delete /box/numbers delete @*/config/note
        get @*/name => @a/name=a @b/name=b
        get /box/lid => NOT_FOUND ~
        set update @a/config/tag list:x,y update @b/config/tag list:z update @b/config/note n
        set delete @*/config/mtu delete /ports/.../note delete @a/config/tag
        get @*/config => @a/config/mtu=1500 @a/config/name=a @b/config/mtu=1500 @b/config/name=b @b/config/tag=list:z
        set delete /ports/port/config/tag
        get @*/config/tag => NOT_FOUND ~
        set delete @* update @c/config/name c
        get @*/name => @c/name=c
        set delete /ports/*
        get @* => NOT_FOUND ~",
    );
}

#[test]
fn a_bad_set_has_the_status_of_the_standard_and_changes_nothing() {
    check(
        r#"subscribe on_change openconfig/ updates_only=1 => sync
        set update /box/absent 1 => NOT_FOUND ~absent~
        set update /box json:{"absent":1} => INVALID_ARGUMENT ~absent~
        set update /box json:{"text": => INVALID_ARGUMENT ~
        set update /box uint:1 => INVALID_ARGUMENT ~
        set update /box/small int:128 => INVALID_ARGUMENT ~small~
        set update /box/ratio double:NaN => INVALID_ARGUMENT ~
        set update /box/text json:"\u0000" => INVALID_ARGUMENT ~
        set update /box/text list:a,b => INVALID_ARGUMENT ~
        set update @a/state/status up => INVALID_ARGUMENT ~state~
        set update @a json:{"state":{"status":"up"}} => INVALID_ARGUMENT ~
        set update @a/name b => INVALID_ARGUMENT ~key~
        set update @a json:{"name":"b"} => INVALID_ARGUMENT ~
        set delete @a/config/name => INVALID_ARGUMENT ~
        set delete @a/name => INVALID_ARGUMENT ~
        set update @*/config/mtu 100 => INVALID_ARGUMENT ~wildcards~
        set update /protocols/protocol[id=BGP] json:{} => INVALID_ARGUMENT ~keys~
        set union_replace /box json:{} => UNIMPLEMENTED ~
        raw Set {"replace":[{}]} => INVALID_ARGUMENT ~val~
        raw Set {"delete":[{"element":["box"]}]} => INVALID_ARGUMENT ~
        raw Set {"extension":[{"master_arbitration":{}}]} => UNIMPLEMENTED ~
        set update /box/text marker
        next => origin=openconfig /box/text=marker"#,
    );
}

#[test]
#[ignore = "slow"]
fn a_set_respects_locks_and_other_writers() {
    let (agent, mut client) = start();
    let mut session = agent.session();
    session.ok(&operation("lock{target{running}}"));
    client.check("set delete @a => FAILED_PRECONDITION ~lock~");
    session.ok(&operation("unlock{target{running}}"));
    let writers = [1, 2, 3].map(|it| (it, Client::at(&agent)));
    std::thread::scope(|scope| {
        for (number, mut writer) in writers {
            scope.spawn(move || {
                for it in (0..20).map(|round| number * 20 + round) {
                    writer.check(&format!(
                        "set update /box/big {it} update /box/small {it} update @{it}/config/name {it}"
                    ));
                    let both = writer.ask("get /box").replace("small", "big");
                    assert!(both.split_once(' ').is_some_and(|(a, b)| a == b), "{both}");
                }
            });
        }
    });
    assert_eq!(client.ask("get @*/name").split(' ').count(), 62);
}

#[test]
#[ignore = "slow"]
fn a_confirmed_commit_is_confirmed_cancelled_or_rolled_back() {
    check(
        "set confirm=x => FAILED_PRECONDITION ~
        set commit= update /box/small 1 => INVALID_ARGUMENT ~id~
        set commit=x seconds=-1 update /box/small 1 => INVALID_ARGUMENT ~
        set commit=x update /box/small 1
        set update /box/small 2 => FAILED_PRECONDITION ~
        set commit=y update /box/small 2 => FAILED_PRECONDITION ~
        set confirm=y => INVALID_ARGUMENT ~
        set cancel=y => INVALID_ARGUMENT ~
        set set_rollback_duration=y seconds=1 => INVALID_ARGUMENT ~
        set set_rollback_duration=x seconds=0 => INVALID_ARGUMENT ~
        set confirm=x update /box/small 2 => INVALID_ARGUMENT ~
        set confirm=x
        set cancel=x => FAILED_PRECONDITION ~
        set commit=y update /box/small 3
        get /box => /box/small=3
        set cancel=y
        get /box => /box/small=1
        set commit=z update /box/small 4
        subscribe on_change /box => /box/small=4 sync
        set set_rollback_duration=z seconds=1
        next => /box/small=1
        set commit=x seconds=1 update /box/small 5
        get /box =>> /box/small=1
        set confirm=x => FAILED_PRECONDITION ~",
    );
}

#[test]
#[ignore = "slow"]
fn an_update_replaces_the_leaf_lists_in_its_value() {
    check(
        r#"set update @a/config/tag list:x,y update /box/numbers list:1
        set update /ports json:{"port":[{"name":"a","config":{"tag":["z"]}},{"name":"c","config":{"name":"c","tag":["n"]}}]}
        get @*/config/tag @a/config/mtu => @a/config/tag=list:z @c/config/tag=list:n @a/config/mtu=9000
        set update / json:{"box":{"numbers":[2]}}
        set update /box json:{"text":"t"}
        get /box/numbers => /box/numbers=list:2"#,
    );
}

#[test]
fn a_union_prefers_the_identity_with_a_name_to_a_string() {
    check(
        r#"set update /box/method BGP
        get /box/method encoding=json_ietf => /box/method=json_ietf:"openconfig-lab:BGP"
        set update /box/method RIP
        get /box/method encoding=json_ietf => /box/method=json_ietf:"RIP""#,
    );
}

#[test]
fn a_string_of_a_union_keeps_its_sign() {
    check(
        r#"set update /box/either json_ietf:"+20"
        get /box/either encoding=json_ietf => /box/either=json_ietf:"+20"
        set update /box/either json:007
        get /box/either encoding=json_ietf => /box/either=json_ietf:"007"
        set update /box/either +21
        get /box/either => /box/either=+21"#,
    );
}

#[test]
fn a_text_without_quotes_is_stored_as_it_was_sent() {
    let (_agent, mut client) = start();
    for text in ["4711e12", "1.50", "[core]uplink", "[1]", "{}", r#"{"a":1}"#, r#""a"b"#] {
        client.check(&format!(
            "set update /box/text json:{text} update /box/either json_ietf:{text}
            get /box/text /box/either => /box/text={text} /box/either={text}"
        ));
    }
    client.check(
        r#"set update /box/text json:{"text":"w"} update /box/small json:1e2 update @a/config/tag json:[x]y
        get /box/text /box/small @a/config/tag => /box/text=w /box/small=100 @a/config/tag=list:[x]y
        set update /box/text json:null => INVALID_ARGUMENT ~null is not a value~
        set replace /box/either json_ietf:null => INVALID_ARGUMENT ~null is not a value~
        set update @a/config/tag json:null => INVALID_ARGUMENT ~null is not a value~
        set update /box/text json:"null" update /box/either string:null
        get /box/text /box/either => /box/text=null /box/either=null
        set update /box/text bytes:abc => INVALID_ARGUMENT ~string_val~
        set update /box/either string:007
        get /box/either => /box/either=007
        set update / json:{"box":{"flag":{},"numbers":1},"ports":{"port":{"name":"c","config":{"name":"c"}}}}
        get /box/flag /box/numbers @c/name => /box/flag= /box/numbers=list:1 @c/name=c"#,
    );
}

#[test]
fn a_key_in_quotes_is_refused_if_only_the_entry_without_them_exists() {
    check(
        r#"set update @"a"/config/mtu 100 => INVALID_ARGUMENT ~without quotes~
        set delete @'a' => INVALID_ARGUMENT ~without quotes~
        set delete /.../port[name="a"]/config/mtu => INVALID_ARGUMENT ~without quotes~
        set delete /protocols/protocol[id="BGP"] => INVALID_ARGUMENT ~without quotes~
        set update @"c"/config/mtu 100 update @c/config/mtu 200
        set update @"c"/config/mtu 300
        get @"c"/config/mtu @c/config/mtu => ~mtu=300 @c/config/mtu=200"#,
    );
}

#[test]
#[ignore = "slow"]
fn a_long_set_is_one_transaction_and_needs_rights_before_its_values_are_parsed() {
    let (agent, mut client) = start();
    let updates = String::from_iter((0..257).map(|id| format!(" update @{id}/config/note n")));
    client.check(&format!(
        "set{updates} update /box/small 999 => INVALID_ARGUMENT ~
        get @0 => NOT_FOUND ~
        set{updates}
        get @0/name @255/name @256/name => @0/name=0 @255/name=255 @256/name=256"
    ));

    assert!(super::set_rules(&agent, "permit * /a:ports"));
    let long = "x".repeat(70_000);
    client.check(&format!(
        "user ann
        set update /box json:{long} => PERMISSION_DENIED ~
        set update /ports json:{long} => INVALID_ARGUMENT ~"
    ));
}

#[test]
fn an_empty_array_inside_an_update_clears_its_leaf_list() {
    check(
        r#"set update /box/numbers list:1 update @a/config/tag list:x update @b/config/tag list:y
        set update @a json:{"config":{"tag":[]}} update / json:{"box":{"numbers":[]}}
        get @*/config/tag => @b/config/tag=list:y
        get /box/numbers => NOT_FOUND ~
        set update /ports json:{"port":[{"config":{"tag":[]},"name":"b"}]}
        get @*/config/tag => NOT_FOUND ~"#,
    );
}
