"""replication.control = "auto": what it decides is said and reported, and an operator has the last word."""
import unittest

from elastic_jobs import ElasticJobsTest

ONE_SLOW = ["replication.control=auto", "emulation.pace=50", "emulation.slow_ranks=1", "emulation.slow_factor=6"]


class Auto(ElasticJobsTest):
    def test_it_leaves_a_slow_rank_behind_unless_an_operator_holds_the_dial(self):
        job = self.start_job(2, *ONE_SLOW)
        job.await_line(r"level is eventual.* from sweep \d+: .*should take")
        self.control("level", "bounded")
        job.await_line(r"level is bounded.* from sweep")
        job.await_epoch()
        self.control("level", "auto")
        job.await_line(r"level is eventual.* from sweep \d+: .*should take")
        said = job.stop()

        replication = self.read_json("report.json")["replication"]
        self.assertEqual((replication["control"], replication["level"]), ("auto", "bounded"))
        changes = replication["changes"]
        self.assertEqual(changes[0]["by"], "auto")
        self.assertIn(changes[0]["reason"], said)
        self.assertIn("epoch_seconds_after", changes[0]["effect"])
        held = [change["by"] for change in changes].index("operator")
        self.assertEqual(changes[held + 1]["to"], changes[held]["to"], "the next change gives the dial back")


if __name__ == "__main__":
    unittest.main()
