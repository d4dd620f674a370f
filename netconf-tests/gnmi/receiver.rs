//! A receiver that applies all updates has the same data as a Get.

use super::{Client, application, connect, push, set_rules, settings};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::socket::Socket;
use crate::support::{RandomNumbers, eventually};
use serde_json::json;

const SUBSCRIPTIONS: [&str; 3] = [
    "subscribe on_change /ports /box /protocols /oc-lab:cooling encoding=proto",
    "subscribe target_defined @*/config/mtu @1 /ports/.../status /protocols/protocol[id=BGP] /box/*",
    "subscribe sample @*/* /box depth=1 interval=100 suppress_redundant=1",
];
/// `K` is a random key, and `V` a random value.
const EDITS: [&str; 16] = [
    "update @K/config/name K update @K/config/mtu 150V",
    "update @K/config/name K update @K/config/note V",
    "update @K/config/name K update @K/config/tag list:V,x",
    "update @K/config/name K update @K/config/tag list:x,V",
    r#"replace @K json:{"config":{"name":"K"}}"#,
    r#"replace /ports/port json:[{"name":"K","config":{"name":"K","note":"V"}}]"#,
    "delete @K",
    "delete @*/config/mtu",
    r#"update /protocols/protocol[id=BGP][name=K]/config json:{"id":"BGP","name":"K"}"#,
    r#"update /protocols/protocol[id=STATIC][name=K]/config json:{"id":"STATIC","name":"K"}"#,
    "delete /protocols/protocol[name=K]",
    "update /box/lid/color V update /box/extra K",
    "replace /box/lid json:{}",
    "update /oc-lab:cooling/water V",
    "delete /oc-lab:cooling",
    "delete /box",
];
const RULES: [&str; 6] = [
    "permit read",
    "deny read /a:ports/a:port[a:name='K']",
    "deny read /a:ports/a:port/a:config/a:mtu; deny read /a:box/a:lid/a:color",
    "deny read /a:ports/a:port/a:state",
    "deny read /a:ports/a:port/a:state/a:status; deny read /a:cooling/a:water",
    "read-default=deny; permit read /a:box",
];

fn change(random: &mut RandomNumbers, agent: &Agent, writer: &mut Client, links: &mut Socket) {
    let [key, value] = [3, 3].map(|it| random.below(it).to_string());
    let choice = usize::try_from(random.below(1 << 16)).unwrap();
    let pick = |all: &[&str]| all[choice % all.len()].replace('K', &key).replace('V', &value);
    match random.below(10) {
        0 => eventually("new rules", || set_rules(agent, &pick(&RULES)).then_some(())),
        1 => push(links, &key, json!(null)),
        2 | 3 => push(links, &key, json!({ pick(&["status", "octets"]): value })),
        _ => writer.check(&format!("set {} =>> ok", pick(&EDITS))),
    }
}

/// The receivers read only after each round. The leader dies after half of the rounds.
pub(super) fn check(seed: u64, rounds: u64) {
    let mut random = RandomNumbers::new(seed);
    let mut cluster = Cluster::start_like(3, &settings());
    let member = cluster.follower();
    let mut writer = Client::at(&cluster.nodes[member].agent);
    let mut links = application(&cluster.nodes[member].agent);
    let mut receivers = [0, 1, 2].map(|it| {
        let node = if it == 2 { cluster.leader() } else { member };
        let mut receiver = Client::at(&cluster.nodes[node].agent);
        receiver.check(&format!("user ann\n{} =>> ~sync", SUBSCRIPTIONS[it]));
        receiver
    });
    let leader = Some(cluster.leader()).filter(|it| *it != member).unwrap_or((member + 1) % 3);
    for round in 0..rounds {
        if round == rounds / 2 {
            cluster.nodes[leader].agent.kill();
        }
        let agent = &cluster.nodes[member].agent;
        if round % 8 == 3 && round < rounds / 2 {
            writer.check(&connect(&cluster.nodes[leader].agent));
            cluster.nodes[member].pause();
            writer.check(&format!("set delete @1 =>> ok\nset update /box/big {round} =>> ok"));
            cluster.nodes[member].resume();
            writer.check(&connect(agent));
        }
        for _ in 0..=random.below(8) {
            change(&mut random, agent, &mut writer, &mut links);
        }
        for (receiver, subscription) in receivers.iter_mut().zip(SUBSCRIPTIONS) {
            let answer = eventually("a member serves", || {
                let answer = receiver.ask("converge");
                if !answer.starts_with("UNAVAILABLE") {
                    return Some(answer);
                }
                receiver.check(&format!("{}\n{subscription} =>> ~sync", connect(agent)));
                None
            });
            assert_eq!(answer, "ok", "seed {seed}, round {round}: {subscription}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn receivers_equal_a_get_after_edits_state_rules_pauses_and_a_failover() {
    check(1, 30);
}
