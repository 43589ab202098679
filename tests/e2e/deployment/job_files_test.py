#!/usr/bin/env python3
"""The job files of launcher/: the Kubernetes description holds together and gives the launcher what it needs; the
Containerfile names what is there."""
import contextlib
import http.client
import re
import shutil
import ssl
import subprocess
import unittest

import postgres
from catalogs import write_catalog
from launching import PROGRAM, SOURCE, LaunchingTest, clean_environment
from ports import reserved_port
from training_jobs import TrainingJobsTest

try:
    import yaml
except ImportError:
    yaml = None


@unittest.skipIf(yaml is None, "SKIPPED: the Kubernetes job file needs python3-yaml to be read")
class KubernetesTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        documents = list(yaml.safe_load_all((SOURCE / "launcher/kubernetes/train.yaml").read_text()))
        self.assertEqual([document["kind"] for document in documents], ["Service", "Job"])
        self.service, self.job = documents
        self.pod = self.job["spec"]["template"]["spec"]
        self.container = self.pod["containers"][0]
        self.variables = {entry["name"]: entry["value"] for entry in self.container["env"]}

    def test_pods_find_pod_0_by_the_service(self):
        name = self.job["metadata"]["name"]
        service = self.service["metadata"]["name"]
        self.assertEqual(self.service["spec"]["clusterIP"], "None")
        self.assertTrue(self.service["spec"]["publishNotReadyAddresses"])
        self.assertEqual(self.service["spec"]["selector"], {"job-name": name})
        self.assertEqual(self.pod["subdomain"], service)
        port = self.service["spec"]["ports"][0]["port"]
        self.assertEqual(self.container["ports"][0]["containerPort"], port)
        self.assertEqual(self.variables["CONCERTO_RENDEZVOUS"], f"{name}-0.{service}:{port}")

    def test_the_join_file_is_on_the_shared_volume(self):
        folder = self.variables["CONCERTO_JOIN_FILE"].rpartition("/")[0]
        self.assertIn(folder, [mount["mountPath"] for mount in self.container["volumeMounts"]])

    def test_as_many_pods_as_launchers_all_at_once_and_none_comes_back(self):
        spec = self.job["spec"]
        self.assertEqual(spec["completionMode"], "Indexed")
        self.assertEqual(spec["completions"], spec["parallelism"])
        self.assertEqual(str(spec["completions"]), self.variables["CONCERTO_NNODES"])
        self.assertEqual(spec["backoffLimit"], 0)
        self.assertEqual(self.pod["restartPolicy"], "Never")

    def test_the_volume_is_given_to_the_group_of_the_image(self):
        self.assertRegex((SOURCE / "launcher/container/Containerfile").read_text(),
                         rf"\nUSER \d+:{self.pod['securityContext']['fsGroup']}\n")

    def test_the_launcher_understands_it(self):
        command = self.container["command"]
        self.assertEqual(command[0], "concerto-launch")
        options, program = command[1:command.index("--")], command[command.index("--") + 1:]
        self.assertEqual(program[:2], ["concerto", "train"])
        self.assertGreater(self.pod["terminationGracePeriodSeconds"], float(options[options.index("--grace") + 1]))
        for index in range(self.job["spec"]["completions"]):
            environment = clean_environment(**self.variables, JOB_COMPLETION_INDEX=str(index))
            finished = self.launch(*options, "--dry-run", "--", "sh", environment=environment)
            self.assertEqual((finished.returncode, finished.stderr), (0, ""))
            self.assertIn(f"launchers   {self.variables['CONCERTO_NNODES']}, this is {index}\n", finished.stdout)
            self.assertIn(f"job         {self.variables['CONCERTO_JOB']}\n", finished.stdout)
            self.assertIn(f"join file   {self.variables['CONCERTO_JOIN_FILE']}\n", finished.stdout)
            self.assertIn(f"rendezvous  {self.variables['CONCERTO_RENDEZVOUS']}\n", finished.stdout)


def pod_of(name):
    *_, deployment = yaml.safe_load_all((SOURCE / "launcher/kubernetes/serve" / name).read_text())
    return deployment["spec"]["template"]["spec"]


@unittest.skipIf(yaml is None or not shutil.which("openssl"), "SKIPPED: the Deployment needs python3-yaml and openssl")
class DeploymentTest(TrainingJobsTest):
    STORE = "postgresql://concerto@postgres:5432/concerto"

    def setUp(self):
        super().setUp()
        self.pods = [pod_of("deployment.yaml"), pod_of("follow.yaml")]
        self.server, self.follower = (pod["containers"][0] for pod in self.pods)

    def start_container(self, container, store):
        """Runs its command on this machine, with all its volumes in the scratch folder. Returns its port."""
        port = reserved_port()
        command = " ".join(container["command"][1:]).replace(self.STORE, store).replace("--follow 1m", "--follow 0.2s")
        command = command.replace(f"0.0.0.0:{container['ports'][0]['containerPort']}", f"127.0.0.1:{port}")
        for mount in container["volumeMounts"]:
            command = command.replace(mount["mountPath"] + "/", "./")
        (password,) = container["env"]
        process = subprocess.Popen([PROGRAM, *command.split()], cwd=self.scratch, stdout=subprocess.DEVNULL,
                                   env=clean_environment(**{password["name"]: postgres.PASSWORD}))
        self.addCleanup(self.end, process)
        return port

    def ask(self, port, path, role=None, body=None):
        """Returns the status and the text of the response, or 0 if nobody listens."""
        unverified = ssl.create_default_context()  # as the kubelet probes
        unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
        headers = {"Host": f"pod:{port}"}
        if role:
            headers["Authorization"] = "Bearer " + (self.scratch / f"{role}.token").read_text().strip()
        with (contextlib.suppress(ConnectionRefusedError),
              contextlib.closing(http.client.HTTPSConnection("127.0.0.1", port, context=unverified)) as connection):
            connection.request("POST" if body else "GET", path, body, headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        return 0, ""

    def test_the_follower_has_the_hardening_and_the_password_of_the_servers(self):
        for key in ("automountServiceAccountToken", "enableServiceLinks", "securityContext"):
            self.assertEqual(self.pods[0][key], self.pods[1][key])
        for key in ("image", "securityContext", "env"):
            self.assertEqual(self.server[key], self.follower[key])
        self.assertIn("secretKeyRef", self.follower["env"][0]["valueFrom"])

    def test_the_commands_share_a_store_and_the_probes_succeed(self):
        store = "events.db"
        if postgres.PROGRAMS:
            store = self.enterContext(postgres.Postgres()).url.replace(f":{postgres.PASSWORD}", "")
        else:
            print("SKIPPED: the store's password, because PostgreSQL is not installed")
        write_catalog(self.scratch)
        (self.scratch / "train.csv").rename(self.scratch / "orders.csv")
        (self.scratch / "items.csv").rename(self.scratch / "catalog.csv")
        for role in ("writer", "monitor"):
            self.call(PROGRAM, "token", "new", "tokens", role, "--role", role, "--out", f"{role}.token")
        self.call("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=shop", "-keyout", "tls.key",
                  "-out", "tls.crt")
        follower = self.start_container(self.follower, store)
        self.await_that((self.scratch / "my.model.follow/state.json").exists, "the first model and its test")
        server = self.start_container(self.server, store)
        for probe in ("livenessProbe", "readinessProbe"):
            path = self.server[probe]["httpGet"]["path"]
            self.await_that(lambda path=path: self.ask(server, path)[0] == 200, probe)
        self.assertEqual(self.ask(server, "/interactions", "writer", '{"user": "u1", "item": "new"}')[0], 200)
        self.await_that(lambda: self.ask(server, "/similar?item=new", "writer")[0] == 200, "an update")
        self.assertEqual(self.ask(follower, "/metrics")[0], 401)
        metrics = self.ask(follower, "/metrics", "monitor")[1]
        self.assertIn('concerto_follow_step_up{step="test"} 1\n', metrics)
        self.assertNotRegex(metrics, r"concerto_follow_failures_total\S+ [^0]")


class ContainerTest(unittest.TestCase):
    def test_it_names_what_is_there(self):
        text = (SOURCE / "launcher/container/Containerfile").read_text()
        self.assertIn("ARG BASE=debian:12\n", text)
        self.assertIn("RUN scripts/install-dependencies build\n", text)
        self.assertTrue((SOURCE / "scripts/install-dependencies").exists())
        self.assertIn('"name": "release"', (SOURCE / "CMakePresets.json").read_text())
        declared = set(re.findall(r"^option\((\w+)|^set\((CONCERTO_CUDA) ", (SOURCE / "CMakeLists.txt").read_text(),
                                  re.MULTILINE))
        names = {first or second for first, second in declared}
        self.assertLessEqual(set(re.findall(r"-D(\w+)=", text)), names)


if __name__ == "__main__":
    unittest.main()
