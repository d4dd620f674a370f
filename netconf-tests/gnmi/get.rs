//! Capabilities (3.2) and Get (3.3).

use super::{application, check, push, start};
use serde_json::json;

#[test]
fn capabilities_name_the_version_the_encodings_and_the_models() {
    check(
        r#"raw Capabilities {} => ~["JSON", "JSON_IETF", "PROTO", "ASCII"]~"0.10.0"}
        raw Capabilities {} => ~{"name": "openconfig-lab", "organization": "Quorate tests", "version": "1.2.3"}~
        raw Capabilities {} => ~{"name": "openconfig-lab-more", "version": "2026-02-02"}~"#,
    );
}

#[test]
#[ignore = "slow"]
fn each_type_is_read_and_written_in_each_encoding() {
    let (_agent, mut client) = start();
    let table = r#"text 7 string:7 "7" "7"
        text ä"< string:ä"< "\u00e4\"<" "\u00e4\"<"
        small -128 int:-128 -128 -128
        big 18446744073709551615 uint:18446744073709551615 18446744073709551615 "18446744073709551615"
        ratio -0.07 double:-0.07 -0.07 "-0.07"
        on false bool:false false false
        blob aGkh bytes:hi! "aGkh" "aGkh"
        kind BGP string:BGP "BGP" "openconfig-lab:BGP"
        either 7 uint:7 7 7
        either x string:x "x" "x"
        numbers list:2,1 list:uint:2,uint:1 [2,1] [2,1]"#;
    let encodings = [("ascii", ""), ("proto", ""), ("json", "json:"), ("json_ietf", "json_ietf:")];
    let mut script = String::new();
    for mut words in table.lines().map(str::split_whitespace) {
        let path = format!("/box/{}", words.next().unwrap());
        for (value, (encoding, tag)) in words.zip(encodings) {
            script += &format!(
                "set delete /box update {path} {tag}{value}
                 get {path} encoding={encoding} => {path}={tag}{value}
                 subscribe once /box encoding={encoding} => {path}={tag}{value} sync\n"
            );
        }
    }
    client.check(&script);
}

#[test]
fn paths_have_wildcards_origins_and_prefixes() {
    check(
        "get @a => @a/config/mtu=9000 @a/config/name=a @a/name=a
        get @*/config/mtu => @a/config/mtu=9000 @b/config/mtu=1500
        get /ports/port/config/mtu => @a/config/mtu=9000 @b/config/mtu=1500
        get /ports/*/*/mtu => @a/config/mtu=9000 @b/config/mtu=1500
        get /.../mtu => @a/config/mtu=9000 @b/config/mtu=1500
        get /.../port[name=b]/.../name => @b/config/name=b @b/name=b
        get @a/config/... => @a/config/mtu=9000 @a/config/name=a
        get @a/* => @a/config/mtu=9000 @a/config/name=a @a/name=a
        get @b/name @a/name => @b/name=b @a/name=a
        get /config/mtu prefix=@a target=edge => target=edge @a/config/mtu=9000
        get prefix=@a/name => @a/name=a
        get openconfig/ports/port[name=a]/name => origin=openconfig @a/name=a
        get openconfig-lab/cooling => origin=openconfig-lab /cooling/air=1
        get rfc7951/openconfig-lab:cooling => origin=rfc7951 /openconfig-lab:cooling/air=1
        get /oc-lab:cooling => /oc-lab:cooling/air=1
        get / => ~/nacm/enable-nacm=true~@b/name=b
        set update /ports/port[name=1/'2]/config/name 1/'2
        get /ports/port[name=1/'2]/name => /ports/port[name=1/'2]/name=1/'2
        set prefix=/protocols/protocol[id=BGP][name=x]/config update /id BGP update /name x
        set prefix=/protocols/protocol[id=openconfig-lab:STATIC][name=y]/config update /id STATIC update /name y
        get /protocols/protocol[id=openconfig-lab:BGP]/name => /protocols/protocol[id=openconfig-lab:BGP][name=x]/name=x
        get /protocols/protocol[name=y]/config/id => /protocols/protocol[id=STATIC][name=y]/config/id=STATIC",
    );
}

#[test]
fn nodes_with_the_same_name_have_different_paths() {
    check(
        "set update /openconfig-lab-more:cooling/fans 2
        get /cooling => INVALID_ARGUMENT ~openconfig-lab-more:cooling~
        get /*/fans /*/air => /openconfig-lab-more:cooling/fans=2 /openconfig-lab:cooling/air=1",
    );
}

#[test]
fn the_type_the_depth_and_the_models_narrow_a_subtree() {
    let (agent, mut client) = start();
    let mut links = application(&agent);
    push(&mut links, "b", json!({ "octets": "5" }));
    let events = json!({ "path": "/openconfig-lab:health/event", "value": [{ "text": "x" }] });
    links.request("state", json!({ "edits": [events] })).unwrap();
    client.check(
        r#"get @b encoding=json => @b=json:{"config":{"mtu":1500,"name":"b"},"name":"b","state":{"octets":5}}
        get @b kind=state encoding=json_ietf => @b=json_ietf:{"openconfig-lab:name":"b","openconfig-lab:state":{"octets":"5"}}
        get @b kind=config => @b/config/mtu=1500 @b/config/name=b @b/name=b
        get /ports kind=operational => @b/name=b @b/state/octets=5
        get @b/state kind=config => NOT_FOUND ~
        get @b/config kind=state => NOT_FOUND ~
        get /health encoding=json => /health=json:{"event":[{"text":"x"}]}
        get @b depth=1 => @b/name=b
        get @b depth=0 => @b/config/mtu=1500 @b/config/name=b @b/name=b @b/state/octets=5
        get /ports depth=2 encoding=json => /ports=json:{"port":[{"name":"a"},{"name":"b"}]}
        set update /box json:{"text":"t","extra":"e"}
        get /box encoding=json_ietf => /box=json_ietf:{"openconfig-lab-more:extra":"e","openconfig-lab:text":"t"}
        get /box model=openconfig-lab => /box/text=t
        get /nacm model=openconfig-lab => NOT_FOUND ~
        set update /box/lid json:{} update /box/flag bool:true
        get /box/lid /box/flag encoding=json => /box/lid=json:{} /box/flag=json:[null]
        get /box/flag encoding=proto => /box/flag=bool:true"#,
    );
}

#[test]
fn a_bad_get_has_the_status_of_the_standard() {
    check(
        r#"get @c => NOT_FOUND /ports/port[name=c]~
        get @c/config/mtu => NOT_FOUND ~
        get @a @a/config/note => NOT_FOUND ~note~
        get @*/config/note encoding=json => NOT_FOUND ~
        get /box/lid => NOT_FOUND ~
        get @a/config/mut => UNIMPLEMENTED ~mut~
        get /.../nothing => UNIMPLEMENTED ~
        get @a/name/more => UNIMPLEMENTED ~
        get cli/ports => UNIMPLEMENTED ~origin~
        get /ports encoding=bytes => UNIMPLEMENTED ~JSON_IETF~
        get /ports model=absent => UNIMPLEMENTED ~absent~
        get /ports//name => INVALID_ARGUMENT ~
        get /ports/port[id=a] => INVALID_ARGUMENT ~name
        get /ports[name=a] => INVALID_ARGUMENT ~
        get /protocols/protocol[id=RIP] => INVALID_ARGUMENT ~RIP~
        raw Get {"type":9} => INVALID_ARGUMENT ~
        raw Get {"path":[{"element":["ports"]}]} => INVALID_ARGUMENT ~
        raw Get {"extension":[{"history":{}}]} => UNIMPLEMENTED ~"#,
    );
}

#[test]
#[ignore = "slow"]
fn requests_have_limits() {
    let paths = " @a/name".repeat(1_000);
    let deep = "/ports".repeat(251);
    let wide = "/...".repeat(200);
    let long = "ä".repeat(600_000);
    let longish = "ä".repeat(20_000);
    let deletes = ",{}".repeat(100_000);
    check(&format!(
        r#"get {paths} => @a/name=a ~
        get {paths} @b => RESOURCE_EXHAUSTED ~1000~
        subscribe on_change {paths} updates_only=1 => sync
        subscribe on_change {paths} @b => RESOURCE_EXHAUSTED ~1000~
        get {deep} => INVALID_ARGUMENT ~250~
        get {wide}/name => RESOURCE_EXHAUSTED ~wildcards~
        get @{longish} => NOT_FOUND ~
        get @{long} => RESOURCE_EXHAUSTED ~
        set update /box/text {long}
        raw Set {{"delete":[{{}}{deletes}]}} => RESOURCE_EXHAUSTED ~100000~"#
    ));
}

#[test]
fn a_read_with_a_quoted_key_is_refused() {
    check(
        r#"get @"a" => INVALID_ARGUMENT ~without quotes~
           subscribe once @"a" => INVALID_ARGUMENT ~without quotes~"#,
    );
}
