#!/usr/bin/env python3
"""The kustomization as kubectl renders it: against the schemas, against the exit statuses of real runs, and its Pods
under `podman kube play`. No cluster takes part: what the Job's controller adds to a Pod is added here."""
import base64
import json
import shutil
import subprocess
import unittest

from containers import CONFIG, ENDLESS, ImageTest, TrainingTest, skip
from launching import LAUNCHER, PROGRAM, SOURCE, clean_environment

TOOLS = SOURCE / "build/kubernetes/bin"
FILES = SOURCE / "launcher/kubernetes"


def tool(name, *words, given=""):
    if not (TOOLS / name).exists():
        skip("the kustomization needs kubectl and kubernetes-validate, which scripts/test installs")
    return subprocess.run([TOOLS / name, *words], input=given, stdout=subprocess.PIPE, text=True, check=True).stdout


def job_in(text):
    to_json = "import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(sys.stdin))))"
    return next(one for one in json.loads(tool("python", "-c", to_json, given=text)) if one["kind"] == "Job")


def rendered(folder=FILES):
    return tool("kubectl", "kustomize", folder)


class DescriptionTest(TrainingTest):
    def test_it_is_valid_from_1_29_to_1_37(self):
        path = self.scratch / "all.yaml"
        path.write_text(rendered())
        versions = [f"--kubernetes-version=1.{minor}" for minor in range(29, 38)]
        said = tool("kubernetes-validate", "--strict", *versions, path, FILES / "train.yaml",
                    FILES / "serve/deployment.yaml", FILES / "serve/follow.yaml",
                    SOURCE / "launcher/container/shop.yaml")
        self.assertEqual(said.count(" passed for resource "), 10 * len(versions), said)
        path.write_text(rendered().replace("workingDir", "workDir"))
        self.assertRaises(subprocess.CalledProcessError, tool, "kubernetes-validate", "--strict", path)

    def test_the_number_of_pods_is_said_once(self):
        settings = shutil.copytree(FILES, self.scratch / "mine") / "settings.yaml"
        settings.write_text(settings.read_text().replace("completions: 2", "completions: 5"))
        spec = job_in(rendered(settings.parent))["spec"]
        self.assertEqual((spec["completions"], spec["parallelism"]), (5, 5))
        self.assertIn({"name": "CONCERTO_NNODES", "value": "5"}, spec["template"]["spec"]["containers"][0]["env"])

    def test_every_name_follows_a_prefix_and_a_suffix(self):
        file = shutil.copytree(FILES, self.scratch / "mine") / "kustomization.yaml"
        file.write_text(file.read_text() + "namePrefix: my-\nnameSuffix: -b\n")
        text = rendered(file.parent)
        self.assertIn(" my-concerto-train-b-0.my-concerto-train-b:29500\n", text)
        self.assertNotIn("concerto-train", text.replace("my-concerto-train-b", ""))

    def test_a_pod_gets_what_it_asks_for_and_shared_memory(self):
        pod = job_in(rendered())["spec"]["template"]["spec"]
        container = pod["containers"][0]
        self.assertEqual(container["resources"]["requests"], container["resources"]["limits"])
        self.assertIn({"name": "shm", "mountPath": "/dev/shm"}, container["volumeMounts"])
        self.assertIn({"name": "shm", "emptyDir": {"medium": "Memory"}}, pod["volumes"])

    def test_the_job_is_given_up_for_what_would_come_again_and_for_nothing_else(self):
        rules = job_in(rendered())["spec"]["podFailurePolicy"]["rules"]
        (codes,) = [rule["onExitCodes"] for rule in rules if rule["action"] == "FailJob"]
        self.assertEqual(codes["operator"], "In")
        train = ("--", PROGRAM, "train", "run.toml")
        final = [self.launch(*words).returncode for words in (
            (*train, "--set", "data.train=absent.txt"),
            (*train, "--set", 'output.publish_if=["rmse < 0.001"]'),
            ("--time-limit=0.1", "--", "sleep", "1000"))]
        self.assertEqual(final, codes["values"])

        command = job_in(rendered())["spec"]["template"]["spec"]["containers"][0]["command"]
        evicted = subprocess.Popen([LAUNCHER, *command[1:command.index("--")], *train, *ENDLESS], cwd=self.scratch,
                                   env=clean_environment(), text=True, stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        finish = self.follow(evicted)
        evicted.terminate()
        for status in (finish()[0], self.launch_shell(1, "kill -9 $$").returncode):
            self.assertNotIn(status, [0, *final])


class PodsTest(ImageTest):
    def setUp(self):
        super().setUp()
        self.podman.output("podman", "network", "create", "cluster")
        self.podman.output("podman", "volume", "create", "--opt=type=none", "--opt=o=bind",
                           f"--opt=device={self.scratch}", "concerto-data")
        self.addCleanup(self.podman.run, "podman", "network", "rm", "cluster")
        self.addCleanup(self.podman.run, "podman", "volume", "rm", "--all", "--force")
        self.addCleanup(self.remove_pods)

    def play(self, job):
        """Starts its Pods, which DNS knows by the names that the Service would give them. Returns their containers."""
        names = [f"{job['metadata']['name']}-{index}" for index in range(job["spec"]["completions"])]
        for index, name in enumerate(names):
            spec = json.loads(json.dumps(job["spec"]["template"]["spec"]))
            spec["hostname"] = name
            spec["containers"][0]["env"].append({"name": "JOB_COMPLETION_INDEX", "value": str(index)})
            spec["containers"][0]["imagePullPolicy"] = "Never"
            del spec["containers"][0]["ports"]  # podman would publish them on the one machine
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
            self.podman.output("podman", "kube", "play", f"--network=cluster:alias={name}.{spec['subdomain']}", "-",
                               given=json.dumps(pod))
        return [f"{name}-launcher" for name in names]

    def log_of(self, *containers):
        logs = [self.podman.run("podman", "logs", container) for container in containers]
        return "".join(log.stdout + log.stderr for log in logs)

    def statuses_of(self, containers):
        return [int(self.podman.output("podman", "wait", container)) for container in containers]

    def test_pods_join_by_the_secret_fail_together_and_their_successors_train(self):
        job = job_in(rendered())
        token = self.launch("--new-join-token").stdout
        if "version 4.3." not in self.podman.output("podman", "--version"):  # which mounts data without decoding it
            token = base64.b64encode(token.encode()).decode()
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "concerto-join"}, "data": {"token": token}}
        self.podman.output("podman", "secret", "create", "concerto-join", "-", given=json.dumps(secret))

        (self.scratch / "run.toml").write_text(CONFIG.replace("epochs = 3", "epochs = 100000"))
        first = self.play(json.loads(json.dumps(job).replace('"--grace", "60"', '"--grace=1", "--max-restarts=0"')))
        self.await_that(lambda: any(part in self.log_of(first[0]) for part in ("epoch 2/", "error")), "an epoch")
        self.podman.run("podman", "kill", first[1])
        self.assertLessEqual(set(self.statuses_of(first)), {1, 137}, self.log_of(*first))  # both are tried again
        self.assertRegex(self.log_of(first[0]), "error: .*concerto-train-1")
        self.remove_pods()

        (self.scratch / "run.toml").write_text(CONFIG)
        second = self.play(job)
        self.assertEqual(self.statuses_of(second), [0, 0], self.log_of(*second))
        self.assertEqual(self.report()["replication"]["ranks"], 4)
        self.assert_is_of_the_reported_epoch("model")

    def test_pods_of_the_base_alone_join_by_the_volume(self):
        job = job_in((FILES / "train.yaml").read_text().replace('"--nproc-per-node", "8"', '"--nproc-per-node", "1"'))
        containers = self.play(job)
        self.assertEqual(self.statuses_of(containers), [0, 0], self.log_of(*containers))
        self.assert_is_of_the_reported_epoch("model")


if __name__ == "__main__":
    unittest.main()
