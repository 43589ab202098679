"""A PostgreSQL cluster of its own, its standby and PgBouncer, all on loopback."""
import contextlib
import glob
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

from ports import reserved_port

PROGRAMS = max(glob.glob("/usr/lib/postgresql/*/bin/initdb"), default="").removesuffix("initdb")
PGBOUNCER = PROGRAMS and (shutil.which("pgbouncer") or shutil.which("/usr/sbin/pgbouncer"))
PASSWORD = "not-for-logs"


def wait_until(is_done, complaint):
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline, complaint
        time.sleep(0.02)


class Service:
    """A folder and a port. Neither PostgreSQL nor PgBouncer runs as root, so they then run as nobody."""

    def prepare(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="concerto_postgres_"))
        if os.geteuid() == 0:
            shutil.chown(self.folder, "nobody")
        self.port = reserved_port()
        self.url = f"postgresql://shop:{PASSWORD}@127.0.0.1:{self.port}/postgres"

    def launch(self, *words):
        return subprocess.Popen(words, user="nobody" if os.geteuid() == 0 else None, cwd=self.folder,
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def is_ready(self):
        return subprocess.run([f"{PROGRAMS}pg_isready", "-qd", self.url], check=False).returncode == 0

    def query(self, sql):
        text = subprocess.check_output([f"{PROGRAMS}psql", "-XAtqc", sql, self.url], text=True)
        return [tuple(line.split("|")) for line in text.splitlines()]


class Postgres(Service):
    """A context manager. Each setting is written as NAME=VALUE."""

    def __init__(self, *settings):
        self.settings = settings

    def __enter__(self):
        self.prepare()
        self.create()
        self.start()
        return self

    def __exit__(self, *_):
        self.signal(signal.SIGCONT)
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait()
        shutil.rmtree(self.folder)

    def create(self):
        (self.folder / "password").write_text(PASSWORD)
        assert self.launch(f"{PROGRAMS}initdb", "data", "--no-sync", "--no-locale", "--encoding=UTF8",
                           "--username=shop", "--auth=md5", "--pwfile=password").wait() == 0, "initdb has failed"

    def start(self):
        self.process = None

        def has_started():
            if not self.process or self.process.poll() is not None:  # It exits until all killed processes are gone.
                self.process = self.launch(f"{PROGRAMS}postgres", "-D", "data", "-h", "127.0.0.1", "-k", "",
                                           "-p", str(self.port), *(f"--{setting}" for setting in self.settings))
            return self.is_ready()

        wait_until(has_started, "PostgreSQL does not start")

    def signal(self, number):
        """Sends a signal to the server and all its children."""
        if self.process.poll() is not None:
            return
        self.process.send_signal(signal.SIGSTOP)
        for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                if int(stat.read_text().rpartition(")")[2].split()[1]) == self.process.pid:
                    os.kill(int(stat.parent.name), number)
        self.process.send_signal(number)

    def kill(self):
        self.signal(signal.SIGKILL)
        self.process.wait()


class Standby(Postgres):
    """Follows a primary by asynchronous streaming replication."""

    def __init__(self, primary):
        super().__init__(*primary.settings)
        self.primary = primary

    def create(self):
        assert self.launch(f"{PROGRAMS}pg_basebackup", "-D", "data", "-d", self.primary.url, "--write-recovery-conf",
                           "--checkpoint=fast", "--no-sync", "--no-manifest").wait() == 0, "pg_basebackup has failed"

    def promote(self):
        """Ends the replication. The standby has all earlier commits of the primary, and gets no later one."""
        (end,), = self.primary.query("SELECT pg_current_wal_flush_lsn()")
        wait_until(lambda: self.query(f"SELECT 1 WHERE pg_last_wal_receive_lsn() >= '{end}'"), "the standby lags")
        # A query that calls pg_promote() holds a snapshot, which can block the replay that it waits for.
        assert self.launch(f"{PROGRAMS}pg_ctl", "promote", "--wait", "-D", "data").wait() == 0, "pg_ctl has failed"

    def take_over(self):
        """Kills the primary and exchanges the data of the two. `start` then shows what the former primary had."""
        self.primary.kill()
        self.process.send_signal(signal.SIGINT)
        self.process.wait()
        self.folder, self.primary.folder = self.primary.folder, self.folder
        self.primary.start()


class PgBouncer(Service):
    """A context manager. All clients share a few connections, which change hands after each transaction."""

    def __init__(self, database, connections=2):
        self.database, self.connections = database, connections

    def __enter__(self):
        self.prepare()
        (self.folder / "users").write_text(f'"shop" "{PASSWORD}"\n')
        settings = {"listen_addr": "127.0.0.1", "listen_port": self.port, "unix_socket_dir": "", "auth_type": "md5",
                    "auth_file": "users", "pool_mode": "transaction", "default_pool_size": self.connections,
                    "server_round_robin": 1, "server_login_retry": 0.1}
        (self.folder / "pool.ini").write_text(
            f"[databases]\npostgres = host=127.0.0.1 port={self.database.port}\n[pgbouncer]\n"
            + "".join(f"{name} = {value}\n" for name, value in settings.items()))
        self.process = self.launch(PGBOUNCER, "pool.ini")
        wait_until(self.is_ready, "PgBouncer does not start")
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.folder)
