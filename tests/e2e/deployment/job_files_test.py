#!/usr/bin/env python3
"""The job files of launcher/: the Kubernetes description holds together and gives the launcher what it needs; the
Containerfile names what is there."""
import contextlib
import http.client
import json
import re
import shutil
import ssl
import subprocess
import unittest

from launching import PROGRAM, SOURCE, LaunchingTest, clean_environment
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


@unittest.skipIf(yaml is None or not shutil.which("openssl"), "SKIPPED: the Deployment needs python3-yaml and openssl")
class DeploymentTest(TrainingJobsTest):
    def test_its_command_serves_and_its_probes_succeed(self):
        *_, deployment = yaml.safe_load_all((SOURCE / "launcher/kubernetes/serve/deployment.yaml").read_text())
        (container,) = deployment["spec"]["template"]["spec"]["containers"]
        address = f"0.0.0.0:{container['ports'][0]['containerPort']}"
        command = " ".join(container["command"][1:]).replace(address, "127.0.0.1:0")
        for mount in container["volumeMounts"]:
            command = command.replace(mount["mountPath"] + "/", "./")
        self.train(0, "solver.epochs=1", "output.model=my.model")
        self.call(PROGRAM, "token", "new", "tokens", "shop")
        self.call("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=shop", "-keyout", "tls.key",
                  "-out", "tls.crt")
        server = subprocess.Popen([PROGRAM, *command.split()], cwd=self.scratch, stdout=subprocess.PIPE)
        self.addCleanup(self.end, server)
        port = int(json.loads(server.stdout.readline())["url"].rpartition(":")[2])
        unverified = ssl.create_default_context()  # as the kubelet probes
        unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
        for probe in ("livenessProbe", "readinessProbe"):
            with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", port, context=unverified)) as connection:
                connection.request("GET", container[probe]["httpGet"]["path"], headers={"Host": "pod:8443"})
                self.assertEqual(connection.getresponse().status, 200)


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
