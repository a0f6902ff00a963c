#!/usr/bin/python3
"""An issuer that never knew a limited host, or its rule, cannot free that host by accident.

The issuer `home` admits the limited host `w`. The issuer `away` is down during that time.
"""

import os
import shutil
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from side_by_side import load_tests  # noqa: E402, F401
from waiting import Failure, wait_for  # noqa: E402


class LostGroup(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = self.enterContext(
            Cluster(self.enterContext(temporary_directory())))
        cluster.init("home")
        cluster.join("away", cluster.invite("home"))
        cluster.wait_for_members()
        cluster.run("home", "issuer", "add", "away", "--yes")
        cluster.stop("away")
        cluster.join("w", cluster.invite("home", "--group", "web", "--valid", "1d",
                                         "--allow", "service:web"))
        cluster.wait_for_members("home", "w")
        cluster.stop("w")
        cluster.stop("home")

    def expect(self, what, condition):
        wait_for(what, condition, interval_s=0.1, retry_on=(Failure,),
                 details=self.cluster.log_tails)

    def expect_rule(self, observer, rule):
        for node in ("w", observer):
            self.expect(f"{node} limits w to {rule}", lambda: "w" in self.cluster.alive(node)
                        and self.cluster.data(node, "members", "show", "w").get("allow") == rule)

    def expect_warning(self, node, text):
        self.expect(f"{node} warns",
                    lambda: text in self.cluster.attempt(node, "-o", "json", "status").stdout)

    def rejoin(self, issuer, *flags):
        self.cluster.stop("w")
        self.cluster.local("w", "join", self.cluster.invite(issuer, "w"), "--yes", "--no-start",
                           "--rejoin", "--dir", str(self.cluster.home("w")), *flags)
        self.cluster.launch("w")

    def replace_worker(self):
        """`away` learns the rule, but no member tells it about the former host."""
        cluster = self.cluster
        for node in "home", "away":
            cluster.start(node)
        cluster.wait_for_members("home", "away")
        self.expect("away has the rule", lambda: "web" in cluster.run("away", "invite", "--rules"))
        cluster.stop("home")
        shutil.rmtree(cluster.home("w"))
        cluster.join("w", cluster.invite("away", "w"))
        self.expect_rule("away", None)

    def test_a_replacement_without_the_group_is_revoked(self):
        self.replace_worker()
        self.cluster.start("home")
        self.expect("home revokes w", lambda: any(
            "lost its limited group web" in row["detail"]
            for row in self.cluster.data("home", "events")))
        self.cluster.wait_for_members("home", "away")
        self.rejoin("home")
        self.expect_rule("home", "service:web")

    def test_a_replacement_that_became_an_issuer_is_reported(self):
        self.replace_worker()
        self.cluster.run("away", "issuer", "add", "w", "--yes")
        self.cluster.start("home")
        self.expect_warning("home", "lost their limited group in a rejoin: w")
        self.cluster.wait_for_members()

    def test_a_host_may_use_nothing_under_a_new_ca_that_lacks_its_rule(self):
        cluster = self.cluster
        cluster.start("away")
        cluster.attempt("away", "ca", "rotate", "--yes", "--compromised", "--recovery", "next")
        self.rejoin("away", "--new-ca")
        self.expect_rule("away", "none")
        self.expect_warning("away", "so they may use nothing: w")
        cluster.attempt("away", "invite", "--group", "web", "--unlimited")
        self.expect_rule("away", None)


if __name__ == "__main__":
    unittest.main()
