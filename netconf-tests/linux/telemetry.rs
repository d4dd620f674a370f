//! Changes in the kernel reach subscribers.

use super::device::{Device, add_models};
use crate::gnmi::Client;
use crate::support::agent::Agent;
use crate::support::bridge::Bridge;
use crate::support::push::{Subscriber, brief, terms};
use crate::support::{eventually, http};

#[test]
#[ignore = "slow, needs namespaces"]
fn a_link_that_goes_down_reaches_subscribers_of_gnmi_and_of_yang_push() {
    let bridge = Bridge::new(1);
    let mut settings = http::settings();
    add_models(&mut settings);
    let (agent, mut device) = (Agent::start_with(settings), Device::new(&bridge, 0));
    device.until("ip link show eth0 | grep 'state UP'");
    device.start(&agent);
    let mut client = Client::at(&agent);
    let path = "/interfaces/interface[name=eth0]/oper-status";
    client.check(&format!("subscribe on_change {path} =>> {path}=up sync"));
    let mut subscriber = Subscriber::at(&agent);
    subscriber.establish(&terms("operational", "/ietf-interfaces:interfaces", "on-change"));
    let first = brief(&subscriber.next().content);
    assert!(first.contains("oper-status=up"), "{first}");
    for status in ["down", "up"] {
        device.sh(&format!("ip link set eth0 {status}"));
        client.check(&format!("next =>> {path}={status}"));
        let edit = format!("interface=eth0/oper-status oper-status={status}]");
        eventually(&edit, || brief(&subscriber.next().content).contains(&edit).then_some(()));
    }
}
