//! Versions of the formats (PROTOCOL M6).

use crate::agent::tests::cluster::*;

impl Cluster {
    fn finish_upgrade(&mut self, at: At) -> Option<Answer> {
        let reply = self.cluster(at, ClusterRequest::FinishUpgrade);
        self.answer(at.0, reply)
    }

    fn levels(&self) -> Vec<FeatureLevel> {
        self.nodes.values().map(|node| node.agent.ctx.state.level).collect()
    }

    /// Starts the member again with a newer program.
    fn upgrade(&mut self, id: u64, boot: u64) {
        let log = self.nodes[&id].log.clone();
        self.kill(id);
        self.newest_level = level::NEWEST;
        self.start_node((id, boot), &[1, 2, 3], Vec::new(), log);
        self.connect_all();
        self.wait(3000);
    }
}

#[test]
fn the_feature_level_rises_when_the_program_of_every_member_supports_it() {
    let mut cluster = Cluster { newest_level: level::OLDEST, ..Cluster::empty() };
    cluster = cluster.with_members(3, |_| Vec::new());
    let at = cluster.open(1);
    assert_eq!(cluster.finish_upgrade(at), Some(Answer::Ok), "there is nothing to do");
    assert_eq!(cluster.levels(), [level::OLDEST; 3]);
    for id in [2, 3] {
        cluster.upgrade(id, 2);
        let at = cluster.open(2);
        let Some(Answer::Errors(errors)) = cluster.finish_upgrade(at) else { panic!("an error") };
        assert!(errors[0].message.contains("node-1"), "{}", errors[0].message);
    }
    cluster.upgrade(1, 2);
    let at = cluster.open(3);
    assert_eq!(cluster.finish_upgrade(at), Some(Answer::Ok));
    cluster.wait(1000);
    assert_eq!(cluster.levels(), [level::NEWEST; 3]);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("1")));
}

#[test]
fn an_older_program_ends_if_the_cluster_uses_newer_formats() {
    let mut cluster = Cluster::new(3);
    assert_eq!(cluster.levels(), [level::NEWEST; 3], "a new cluster uses the newest formats");
    let id = cluster.follower();
    let log = cluster.nodes[&id].log.clone();
    cluster.kill(id);
    cluster.newest_level = level::OLDEST;
    cluster.start_node((id, 2), &[1, 2, 3], Vec::new(), log);
    cluster.connect_all();
    cluster.wait(3000);
    let fatal = cluster.nodes[&id].fatal.as_deref().unwrap_or_default();
    assert!(fatal.contains("start a newer version"), "{fatal}");
}
