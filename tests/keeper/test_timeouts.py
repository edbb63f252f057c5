"""With the default timeouts, a leader may be silent for as long as ZooKeeper's."""

import pathlib
import time

from harness.keeper import Ensemble, wait_until


def test_a_leader_is_replaced_only_after_sync_limit(tmp_path: pathlib.Path) -> None:
    ensemble = Ensemble(tmp_path, 3)
    for member in ensemble.members:
        member.short_timings = False
    try:
        ensemble.start()
        wait_until("the ensemble has formed", lambda: all("the members are" in member.said() for member in ensemble.members))
        leader = ensemble.leader()
        followers = [member for member in ensemble.members if member is not leader]
        wait_until("both others follow", lambda: all(member.mode() == "follower" for member in followers))
        leader.pause()
        time.sleep(4)
        assert [member.mode() for member in followers] == ["follower"] * 2
        wait_until("another member leads", lambda: any(member.mode() == "leader" for member in followers), pause_s=0.2)
    finally:
        ensemble.kill()
