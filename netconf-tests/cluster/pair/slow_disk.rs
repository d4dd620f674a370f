//! A card whose flushes take as long as its partner waits for it (PROTOCOL P1).

mod long {
    use crate::cluster::pair::chassis::Chassis;
    use crate::cluster::pair::{await_write, check_fence_runs};
    use crate::support::alarms::await_alarm;
    use crate::support::routes::read_ids;

    /// Delays the first flushes of each thread by the silence before a fence.
    const SLOW_FLUSHES: &str = "strace -Dfqq --seccomp-bpf -o /dev/null -e trace=fdatasync \
                                -e inject=fdatasync:delay_exit=2200ms:when=1..8";

    #[test]
    #[ignore = "waits for the back-off: `tools/check --long` runs it"]
    fn a_standby_that_stalls_again_waits_for_its_vote_but_not_for_its_fence() {
        // With the default timers, a paused card is still connected when it is fenced.
        let mut chassis = Chassis::stopped(&Default::default());
        for card in 0..2 {
            let file = &mut chassis.agent(card).settings().file;
            *file = file.replace("round-trip-ms", "#");
        }
        chassis.start_both();

        for id in 1..=4 {
            chassis.card(1).pause();
            await_write(&chassis, 0, id);
            chassis.agent(1).await_end();

            let since = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
            chassis.bring_back(1);
            let waited = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap() - since;
            assert!(id == 1 || waited.as_secs() >= 10, "{waited:?}");
        }
        check_fence_runs(&chassis, 4);

        // Nothing has shown that the card is slow.
        assert_eq!(chassis.card(0).agent.log().matches("delay_s=10").count(), 3);
    }

    #[test]
    #[ignore = "waits for slow flushes: `tools/check --long` runs it"]
    fn a_slow_standby_stays_a_learner_until_its_disk_is_fast() {
        let mut chassis = Chassis::start();
        assert!(chassis.agent(1).terminate().success());
        await_write(&chassis, 0, 1);
        chassis.agent(1).settings().runner.extend(SLOW_FLUSHES.split(' ').map(str::to_owned));
        chassis.agent(1).run();

        let text = "major cluster: * node-1 has no vote: its disk is slow*\n* round-trip-ms *";
        await_alarm(&chassis.card(0).agent, "no-failover", text);
        for id in 2..6 {
            await_write(&chassis, 0, id);
        }

        chassis.await_armed();
        assert_eq!(read_ids(&mut chassis.cluster.session(1)), (1..6).collect());
        check_fence_runs(&chassis, 0);
    }
}
