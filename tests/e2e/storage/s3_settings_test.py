#!/usr/bin/env python3
"""Regions, proxies, roles, expiring credentials, server-side encryption and other stores, played in front of MinIO."""
import json
import re
import shutil
import ssl
import subprocess
import textwrap
import unittest
import urllib.parse
from collections.abc import Callable

from launching import PROGRAM, SECONDS
from object_store import CREDENTIALS, KMS_KEY, Answer, Exchange, Gateway
from s3_test import BucketTest

KEY_ID, SECRET = CREDENTIALS.values()
KEYS = f"aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n"
ROLE = "role_arn = arn:aws:iam::111122223333:role/"
ENCRYPTION = "x-amz-server-side-encryption"


def refusal(status: int, code: str, more: str = "", headers: dict[str, str] | None = None) -> Answer:
    return status, headers or {}, f"<Error><Code>{code}</Code>{more}</Error>".encode()


def signer(request: Exchange) -> list[str]:
    """Returns the key id, the day, the region and the service."""
    found = re.search("Credential=([^,]*)/aws4_request", request.headers.get("Authorization", ""))
    return found[1].split("/") if found else [""] * 4


class S3SettingsTest(BucketTest):
    def gateway(self, judge: Callable[[Exchange], Answer | None] = lambda _: None) -> Gateway:
        gateway = Gateway(judge)
        self.addCleanup(gateway.close)
        return gateway

    def publish(self, gateway: Gateway, *options: str, **how: object) -> str:
        """Reads data from the bucket and writes a model to it. Returns the messages."""
        return self.train(f"{self.s3}/data.csv", f"{self.s3}/model", "--quiet", *options,
                          **{"AWS_ENDPOINT_URL": gateway.url, **how}).stderr

    def profiles(self, config: str, credentials: str = "") -> dict[str, str | None]:
        """Returns the variables that select the profile `work`."""
        (self.scratch / "config").write_text(config)
        (self.scratch / "credentials").write_text(credentials)
        return {**dict.fromkeys(CREDENTIALS), "AWS_PROFILE": "work", "AWS_CONFIG_FILE": "config",
                "AWS_SHARED_CREDENTIALS_FILE": "credentials"}

    def test_a_bucket_is_followed_to_its_region(self) -> None:
        header = {"x-amz-bucket-region": "eu-west-1"}
        for answer in (refusal(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"),
                       refusal(301, "PermanentRedirect", headers=header),
                       refusal(307, "TemporaryRedirect", headers=header),
                       refusal(400, "IllegalLocationConstraintException")):
            def judge(request: Exchange, answer: Answer = answer) -> Answer | None:
                if "max-keys=0" in request.path:
                    return refusal(403, "AccessDenied", headers=header)
                return None if signer(request)[2] == "eu-west-1" else answer

            with self.subTest(answer):
                gateway = self.gateway(judge)
                self.publish(gateway)
                self.assertLessEqual(sum("/us-east-1/" in seen[2]["Authorization"] for seen in gateway.seen), 2)
        lost = self.gateway(lambda _: refusal(301, "PermanentRedirect"))
        self.assertIn("another region", self.publish(lost, status=2))

    def test_redirects_are_signed_again_and_end(self) -> None:
        target = self.gateway()
        self.publish(self.gateway(lambda request: (307, {"Location": target.url + request.path}, b"")))
        self.assertEqual(self.factors(f"{self.s3}/model"), self.local_factors())
        target.seen.clear()
        other_host = target.url.replace("127.0.0.1", "localhost")
        away = self.gateway(lambda request: (307, {"Location": other_host + request.path}, b""))
        self.assertIn("status 307", self.publish(away, status=1))
        self.assertEqual(target.seen, [])
        other_bucket = self.gateway(lambda request: (307, {"Location": f"{target.url}/other{request.path}"}, b""))
        self.assertIn("status 307", self.publish(other_bucket, status=1))
        self.assertEqual(target.seen, [])
        loop = self.gateway(lambda request: (307, {"Location": request.server.url + request.path}, b""))
        self.assertIn("status 307", self.publish(loop, status=1))

    def hosts_asked(self, judge: Callable[[Exchange], Answer], **variables: str | None) -> list[str]:
        """Plays AWS in a proxy. Returns the hosts to which tunnels were requested."""
        proxy = self.gateway(judge)
        proxy.tls = self.tls_for("DNS:shop.s3.us-east-1.amazonaws.com,DNS:shop.s3-fips.us-east-1.amazonaws.com,"
                                 "DNS:*.s3.eu-west-1.amazonaws.com,DNS:*.s3-eu-west-1.amazonaws.com,"
                                 "DNS:s3.eu-west-1.amazonaws.com,DNS:sts-fips.us-east-1.amazonaws.com")
        subprocess.run([PROGRAM, "inspect", "s3://shop/log.csv"], cwd=self.scratch, capture_output=True, check=False,
                       timeout=SECONDS, env=self.environment(AWS_ENDPOINT_URL=None, AWS_CA_BUNDLE="certificate",
                                                             HTTPS_PROXY=proxy.url, **variables))
        return [path.removesuffix(":443") for method, path, _, _ in proxy.seen if method == "CONNECT"]

    def tls_for(self, names: str) -> ssl.SSLContext:
        certificate, key = self.scratch / "certificate", self.scratch / "key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=store", "-addext", f"subjectAltName={names}", "-out", certificate, "-keyout",
                        key], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        return context

    @unittest.skipUnless(shutil.which("openssl"), "SKIPPED: openssl is not installed")
    def test_within_aws_a_redirect_is_followed_only_to_the_same_bucket(self) -> None:
        for host, folder, is_followed in (
                ("shop.s3.eu-west-1", "", True), ("shop.s3-eu-west-1", "", True), ("s3.eu-west-1", "/shop", True),
                ("other.s3.eu-west-1", "", False), ("other.s3.eu-west-1", "/shop", False), ("shop.s3.s3", "", False),
                ("s3.eu-west-1", "/other", False), ("shop.execute-api.eu-west-1", "", False)):
            def redirect(request: Exchange, place: str = f"https://{host}.amazonaws.com{folder}") -> Answer:
                return 307, {"Location": place + request.path}, b""

            with self.subTest(host + folder):
                self.assertEqual(f"{host}.amazonaws.com" in self.hosts_asked(redirect), is_followed)
        for region, is_followed in (("eu-west-1", True), ("s3", False)):
            moved = refusal(301, "PermanentRedirect", headers={"x-amz-bucket-region": region})
            self.assertEqual(f"shop.s3.{region}.amazonaws.com" in self.hosts_asked(lambda _, moved=moved: moved),
                             is_followed)

    @unittest.skipUnless(shutil.which("openssl"), "SKIPPED: openssl is not installed")
    def test_fips_endpoints_are_used_and_not_left(self) -> None:
        def leave(request: Exchange) -> Answer:
            return 307, {"Location": "https://shop.s3.us-east-1.amazonaws.com" + request.path}, b""

        work = "[profile work]\nuse_fips_endpoint = True\n"
        for config, variables, host in ((work + KEYS, {}, "shop.s3-fips"),
                                        (work + KEYS, {"AWS_USE_FIPS_ENDPOINT": "false"}, "shop.s3"),
                                        (f"[profile work]\n{KEYS}", {"AWS_USE_FIPS_ENDPOINT": "true"}, "shop.s3-fips"),
                                        (f"{work}{ROLE}a\nsource_profile = work\n{KEYS}", {}, "sts-fips")):
            with self.subTest(config, **variables):
                self.assertEqual(set(self.hosts_asked(leave, **self.profiles(config), **variables)),
                                 {f"{host}.us-east-1.amazonaws.com"})

    def test_the_files_are_read_as_botocore_reads_them(self) -> None:
        other = "aws_access_key_id = other\naws_secret_access_key = x\naws_session_token = x\n"
        (self.scratch / "keys").write_text(json.dumps({"Version": 1, "AccessKeyId": KEY_ID, "SecretAccessKey": SECRET,
                                                       "SessionToken": None}))
        for config, credentials, variables in (
                ("", f"[work]\nAWS_ACCESS_KEY_ID={KEY_ID}\nAws_Secret_Access_Key\t= {SECRET}", {}),
                ("", f"; old\n[work] # mine\n# aws_session_token = x\n{KEYS.replace(' =', ':')}", {}),
                ("", f"[work]\n\n{KEYS}".replace("\n", "\r\n"), {}),
                ("", "[work]\n" + textwrap.indent(KEYS, "  "), {}),
                ("", f"[DEFAULT]\n{KEYS}[work]\n", {}),
                ("", f"[work]\n{KEYS}", {"HOME": str(self.scratch), "AWS_SHARED_CREDENTIALS_FILE": "~/credentials"}),
                (f"[profile work]\ns3 =\n  aws_access_key_id = nested\n{KEYS}", "", {}),
                (f"[profile  'my work']\n{KEYS}", "", {"AWS_PROFILE": "my work"}),
                (f"[profile work]\n{other}", f"[work]\n{KEYS}", {}),
                (f"[profile work]\nCREDENTIAL_PROCESS = cat\n  keys\n{other}", "", {}),
                (f"[profile work]\n{ROLE}a\nsource_profile = me\n", "[me]\ncredential_process = cat keys\n", {})):
            with self.subTest(config + credentials):
                self.call("inspect", f"{self.s3}/data.csv", **{**self.profiles(config, credentials), **variables})

    def test_faulty_credentials_are_not_replaced_by_those_of_the_machine(self) -> None:
        store = self.gateway()
        machine = self.gateway(lambda _: (200, {}, json.dumps({"AccessKeyId": KEY_ID, "SecretAccessKey": SECRET,
                                                               "Expiration": "2100-01-01T00:00:00Z"}).encode()))
        work, half = "[profile work]\n", f"aws_access_key_id = {KEY_ID}\n"
        for config, credentials, variables, words in (
                ("", "", {}, "profile work: this profile does not exist"),
                ("", "", CREDENTIALS, "profile work: this profile does not exist"),
                ("", f"[work]\n{KEYS}", {"AWS_ACCESS_KEY_ID": KEY_ID}, "AWS_SECRET_ACCESS_KEY: only one"),
                (work + KEYS, f"[work]\n{half}", {}, "profile work: only one"),
                ("", f"\ufeff[work]\n{KEYS}", {}, "credentials:1: expected"),
                ("", KEYS, {}, "credentials:1: expected"),
                ("", f"[work]\n{half}{SECRET}\n", {}, "credentials:3: expected"),
                ("", f"[work]\n{KEYS}{half}", {}, "credentials:4: expected"),
                ("", "[work]\n", {"AWS_CONFIG_FILE": "."}, "make this a readable file"),
                (f"{work}credential_process = false\n", "", {}, "credential_process in the profile work"),
                (f"{work}{ROLE}a\n{KEYS}", "", {}, "cannot assume the role")):
            with self.subTest(config + credentials, words=words):
                said = self.publish(store, status=2, AWS_CONTAINER_CREDENTIALS_FULL_URI=machine.url,
                                    **{**self.profiles(config, credentials), **variables})
                self.assertIn(words, said)
                self.assertEqual(store.seen + machine.seen, [])

    def test_the_proxy_variables(self) -> None:
        store = self.gateway()
        for name in ("http_proxy", "HTTP_PROXY", "ALL_PROXY"):
            for exempt in ({}, {"no_proxy": "127.0.0.1"}, {"NO_PROXY": "localhost,127.0.0.1"}):
                with self.subTest(name, **exempt):
                    proxy = self.gateway()
                    store.seen.clear()
                    self.call("inspect", f"{self.s3}/data.csv", AWS_ENDPOINT_URL=store.url, **{name: proxy.url},
                              **exempt)
                    self.assertEqual((bool(proxy.seen), bool(store.seen)), (not exempt, bool(exempt)))

    @unittest.skipUnless(shutil.which("openssl"), "SKIPPED: openssl is not installed")
    def test_a_tunnel_through_a_proxy(self) -> None:
        tls = self.tls_for("IP:127.0.0.1")
        store, proxy = self.gateway(), self.gateway()
        secure = {"AWS_ENDPOINT_URL": store.url.replace("http", "https"), "AWS_CA_BUNDLE": "certificate"}
        said = self.publish(store, status=2, HTTPS_PROXY=proxy.url.replace("//", f"//me:{SECRET}@"), **secure)
        self.assertIn("the proxy refuses", said)
        proxy.tls = tls
        for name in ("https_proxy", "HTTPS_PROXY"):
            self.publish(store, **{name: proxy.url}, **secure)
        proxy.judge = lambda request: (307, {"Location": store.url + request.path}, b"")
        self.assertIn("status 307", self.publish(store, status=1, HTTPS_PROXY=proxy.url, **secure))
        self.assertEqual(store.seen, [], "a redirect must not give up TLS")

    def test_the_role_of_a_profile_is_assumed_once(self) -> None:
        gateway = self.gateway()
        self.publish(gateway, **self.profiles(f"[profile work]\n{ROLE}a\nsource_profile = me\n", f"[me]\n{KEYS}"))
        self.assertIn(b"Action=AssumeRole&", gateway.seen[0][3])
        for _, _, headers, _ in gateway.seen[1:]:
            self.assertNotIn(KEY_ID, headers["Authorization"])
            self.assertIn("x-amz-security-token", headers)

    def test_the_sources_of_a_role(self) -> None:
        calls = []

        def play_sts(request: Exchange) -> Answer:
            if request.command == "GET":
                return 200, {}, json.dumps({"AccessKeyId": "container", "SecretAccessKey": "x", "Token": "x",
                                            "Expiration": "2100-01-01T00:00:00Z"}).encode()
            form = dict(urllib.parse.parse_qsl(request.body.decode()))
            role = form["RoleArn"].rpartition("/")[2]
            calls.append((signer(request)[0] or form["WebIdentityToken"], role, form.get("ExternalId")))
            return 200, {}, (f"<Credentials><AccessKeyId>{KEY_ID if role == 'last' else role}</AccessKeyId>"
                             f"<SecretAccessKey>{SECRET}</SecretAccessKey></Credentials>").encode()

        sts = self.gateway(play_sts)
        (self.scratch / "token").write_text("web+token\n")
        last, user = f"[profile work]\n{ROLE}last\n", "aws_access_key_id = user\naws_secret_access_key = x\n"
        middle = f"{last}source_profile = middle\n[profile middle]\n{ROLE}middle\n"
        for config, variables, expected in (
                (f"{last}source_profile = work\nexternal_id = a&b\n{user}", {}, [("user", "last", "a&b")]),
                (f"{middle}source_profile = default\n[default]\n{user}", {},
                 [("user", "middle", None), ("middle", "last", None)]),
                (f"{middle}web_identity_token_file = token\n", {},
                 [("web+token", "middle", None), ("middle", "last", None)]),
                (f"{last}web_identity_token_file = token\n", {}, [("web+token", "last", None)]),
                (f"{last}credential_source = Environment\n", {**CREDENTIALS, "AWS_ACCESS_KEY_ID": "variable"},
                 [("variable", "last", None)]),
                (f"{last}credential_source = EcsContainer\n", {"AWS_CONTAINER_CREDENTIALS_FULL_URI": sts.url + "/role"},
                 [("container", "last", None)]),
                (f"{last}source_profile = work\n{user}", CREDENTIALS, [])):
            with self.subTest(config):
                calls.clear()
                self.call("inspect", f"{self.s3}/data.csv", AWS_ENDPOINT_URL_STS=sts.url,
                          **{**self.profiles(config), **variables})
                self.assertEqual(calls, expected)
        calls.clear()  # A role that is about to expire is assumed again.
        self.call("inspect", f"{self.s3}/data.csv", AWS_ENDPOINT_URL_STS=sts.url,
                  **self.profiles(f"{last}source_profile = work\nduration_seconds = 60\n{user}"))
        self.assertGreater(len(calls), 1)
        calls.clear()  # If that fails, it is used until it expires.
        sts.judge = lambda request: refusal(503, "ServiceUnavailable") if calls else play_sts(request)
        self.call("inspect", f"{self.s3}/data.csv", AWS_ENDPOINT_URL_STS=sts.url,
                  **self.profiles(f"{last}source_profile = work\nduration_seconds = 290\n{user}"))

    def test_only_a_user_without_credentials_sends_unsigned_requests(self) -> None:
        store, sts = self.gateway(), self.gateway(lambda _: refusal(403, "AccessDenied"))
        work = "[profile work]\n"
        for config, variables, words in (
                ("", {}, "AWS_PROFILE"),
                ("", {"AWS_PROFILE": None, "AWS_ACCESS_KEY_ID": KEY_ID}, "AWS_ACCESS_KEY_ID"),
                ("", {"AWS_PROFILE": None, "AWS_CONTAINER_CREDENTIALS_FULL_URI": sts.url}, "AWS_CONTAINER"),
                ("", {"AWS_PROFILE": None, "AWS_SHARED_CREDENTIALS_FILE": "."}, "make this a readable file"),
                (f"{work}credential_process = false\n", {}, "credential_process in the profile work"),
                (f"{work}{ROLE}a\nsource_profile = missing\n", {}, "source_profile"),
                (f"{work}{ROLE}a\nsource_profile = work\n", {}, "source_profile"),
                (f"{work}{ROLE}a\nsource_profile = work\n{KEYS}", {}, "STS answered AccessDenied")):
            with self.subTest(words):
                said = self.publish(store, status=2, AWS_ENDPOINT_URL_STS=sts.url,
                                    **{**self.profiles(config), **variables})
                self.assertIn(words, said)
                self.assertEqual(said.count("\n"), 1, said)
                self.assertEqual(store.seen, [])
        self.assertIn("access denied", self.publish(store, status=2, **self.profiles(f"{work}region = us-east-1\n")))
        self.assertNotIn("Authorization", store.seen[0][2])

    def test_rejected_credentials_are_read_again(self) -> None:
        # The file is renewed at once, or only after the client has read it in vain.
        for code, refusals in (("ExpiredToken", 1), ("ExpiredToken", 3), ("InvalidAccessKeyId", 1)):
            refused = []

            def judge(request: Exchange, code: str = code, refusals: int = refusals,
                      refused: list[str] = refused) -> Answer | None:
                if signer(request)[0] != "old":
                    return None
                refused.append(request.path)
                if len(refused) == refusals:
                    (self.scratch / "credentials").write_text(f"[work]\n{KEYS}")
                return refusal(400 if code == "ExpiredToken" else 403, code)

            with self.subTest(code, refusals=refusals):
                self.publish(self.gateway(judge), **self.profiles("", f"[work]\n{KEYS.replace(KEY_ID, 'old')}"))
                self.assertEqual(len(refused), refusals)
        expired = self.gateway(lambda _: refusal(400, "ExpiredToken"))
        self.assertIn("have expired", self.publish(expired, status=2, AWS_SESSION_TOKEN="old"))
        denied = self.gateway(lambda _: refusal(403, "AccessDenied"))
        self.publish(denied, status=2)
        self.assertEqual(len(expired.seen), len(denied.seen), "nothing can renew a variable, so there is no retry")

    def test_a_role_that_expires_during_an_upload_is_assumed_again(self) -> None:
        expired = []

        def judge(request: Exchange) -> Answer | None:
            if "item_ids" in request.path and not expired:
                expired.append(signer(request)[0])
            return refusal(400, "ExpiredToken") if signer(request)[0] in expired else None

        self.publish(self.gateway(judge), **self.profiles(f"[profile work]\n{ROLE}a\nsource_profile = work\n{KEYS}"))
        self.assertEqual(len(expired), 1)
        self.assertEqual(self.factors(f"{self.s3}/model"), self.local_factors())

    def test_every_new_object_has_the_headers_for_encryption(self) -> None:
        self.write_data(30_000, 100_000)
        large = ("--set", "model.rank=128", "--set", "solver.epochs=1", "--objective", "implicit")
        for variables, expected, options in (
                ({"AWS_SERVER_SIDE_ENCRYPTION": "AES256"}, {ENCRYPTION: "AES256"}, ()),
                ({"AWS_SSE_KMS_KEY_ID": KMS_KEY, "AWS_SSE_BUCKET_KEY_ENABLED": "true"},
                 {ENCRYPTION: "aws:kms", f"{ENCRYPTION}-aws-kms-key-id": KMS_KEY,
                  f"{ENCRYPTION}-bucket-key-enabled": "true"}, (*large, "--set", "output.tag=v1"))):
            def policy(request: Exchange, expected: dict[str, str] = expected) -> Answer | None:
                creates = request.command in ("PUT", "POST") and "uploadId" not in request.path
                sent = {name: value for name, value in request.headers.items() if name.startswith(ENCRYPTION)}
                return None if sent == (expected if creates else {}) else refusal(403, "AccessDenied")

            gateway = self.gateway(policy)
            self.assertIn("AWS_SERVER_SIDE_ENCRYPTION", self.publish(gateway, status=2))
            self.publish(gateway, *options, **variables)
        self.assertTrue(any("partNumber=2" in path for _, path, _, _ in gateway.seen))
        self.assertTrue(self.factors(f"{self.s3}/model") == self.local_factors(*large))
        for name, value in (("AWS_SERVER_SIDE_ENCRYPTION", "kms"), ("AWS_SSE_BUCKET_KEY_ENABLED", "yes"),
                            ("AWS_SSE_KMS_KEY_ID", "a\nb")):
            self.assertIn(f"{name}: must", self.publish(gateway, status=2, **{name: value}))

    def test_a_model_is_replaced_on_stores_that_refuse_conditions(self) -> None:
        for seed, (header, status) in enumerate((("If-Match", 412), ("If-Match", 400), ("If-Match", 501),
                                                 ("If-None-Match", 400))):
            with self.subTest(header, status=status):
                self.store.delete_dir_contents(f"{self.bucket}/model", missing_dir_ok=True)
                gateway = self.gateway(lambda request, header=header, status=status:
                                       (status, {}, b"") if header in request.headers else None)
                self.publish(gateway, "--set", "model.seed=9")
                self.publish(gateway, "--set", f"model.seed={seed}")
                self.assertEqual(self.factors(f"{self.s3}/model"), self.local_factors("--set", f"model.seed={seed}"))
                self.assertTrue(any("list-type" in path and ".claims" in path for _, path, _, _ in gateway.seen))
                self.assertEqual(self.objects("model/.claims"), {})

    def test_one_conflict_does_not_turn_conditions_off(self) -> None:
        refused = set()

        def judge(request: Exchange) -> Answer | None:
            if "If-Match" not in request.headers or ".claims" not in request.path or request.path in refused:
                return None
            refused.add(request.path)
            return refusal(409, "ConditionalRequestConflict")

        gateway = self.gateway(judge)
        self.publish(gateway)
        self.publish(gateway)
        switches = [headers for method, path, headers, _ in gateway.seen if method == "PUT" and "pointer" in path]
        self.assertIn("if-match", map(str.lower, switches[-1]))

    def test_a_denied_condition_is_found_before_the_data_is_read(self) -> None:
        gateway = self.gateway(lambda request: refusal(403, "AccessDenied") if "If-Match" in request.headers else None)
        said = self.train("data.csv", f"{self.s3}/model", status=2, AWS_ENDPOINT_URL=gateway.url).stderr
        self.assertIn("cannot write: access denied", said)
        self.assertNotIn("interactions", said)
        self.assertEqual(self.objects("model"), {})

    def test_the_answers_of_rclone_to_uploads_in_parts(self) -> None:
        def rename(request: Exchange) -> Answer:
            status, headers, body = request.forward()
            return status, headers, body.replace(b"MultipartUploadResult", b"MultipartUpload")

        self.publish(self.gateway(rename))
        self.assertEqual(self.factors(f"{self.s3}/model"), self.local_factors())


if __name__ == "__main__":
    unittest.main()
