//! gNMI at the members of a cluster.

use super::{Client, connect, settings};
use crate::support::cluster::Cluster;

#[test]
fn any_member_confirms_a_commit_and_a_member_that_is_cut_off_ends_its_streams() {
    let cluster = Cluster::start_like(3, &settings());
    let Some(mut client) = Client::at(&cluster.nodes[1].agent) else { return };
    client.check("set commit=x update /box/small 1");
    client.check(&connect(&cluster.nodes[2].agent));
    client.check(
        "set delete /box => FAILED_PRECONDITION ~
        set confirm=x
        subscribe on_change /box => /box/small=1 sync",
    );
    cluster.nodes[..2].iter().for_each(|it| it.pause());
    client.check("next => UNAVAILABLE ~another member\nget /box => UNAVAILABLE ~");
    cluster.nodes[..2].iter().for_each(|it| it.resume());
    client.check(&connect(&cluster.nodes[0].agent));
    client.check(
        "set update /box/small 2 =>> ok
        subscribe on_change /box =>> /box/small=2 sync",
    );
}
