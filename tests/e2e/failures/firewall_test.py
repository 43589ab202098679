#!/usr/bin/env python3
"""A job on two machines behind a firewall that admits only cluster.ports."""
import unittest

from two_machine_jobs import Job, TwoMachineTest


class FirewallTest(TwoMachineTest):
    def behind_firewall(self, ports):
        job = Job(self)
        job.machines.open_only(ports)
        job.meeting += ["--lost-after", 600]
        return job

    def test_ranks_need_no_more_ports_than_the_manual_says(self):
        ports = "29400-29402"  # one for the launcher, and one for each worker
        for setting in ("security.trusted_fabric=true", "cluster.collectives=auto", "replication.level=eventual"):
            with self.subTest(setting):
                self.behind_firewall(ports).start(setting, f"cluster.ports={ports}", ranks=2).expect_end(0)

    def test_too_few_ports(self):
        Job(self).start("cluster.ports=29401-29401", ranks=2).expect_end(
            1, "cluster.ports: no free port in the range 29401-29401")

    def test_a_port_that_cannot_be_reached_is_named_with_its_machine(self):
        ranged = "cluster.ports=29400-29499"
        cases = (("29400", [], r"\d+: no answer; if there is a firewall, .* cluster.ports"),
                 ("29400", [ranged, "security.trusted_fabric=true"],
                  r"29499: no answer; all ports in cluster.ports \(29400-29499\)"),
                 ("29400", [ranged], "29499: no answer; all ports in"),
                 ("29400", [ranged, "replication.level=bounded"], "29499: no answer; all ports in"))
        jobs = [(self.behind_firewall(ports).start(*settings), rest) for ports, settings, rest in cases]
        for job, rest in jobs:
            job.expect_end(1, rf"rank 1 on \S+ could not connect to rank 0 on \S+ at 198\.18\.77\.1:{rest}")


if __name__ == "__main__":
    unittest.main()
