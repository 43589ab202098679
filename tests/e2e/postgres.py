"""A PostgreSQL cluster of its own, on loopback."""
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
PASSWORD = "not-for-logs"


class Postgres:
    """A context manager. PostgreSQL does not run as root, so it then runs as nobody."""

    def __enter__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="concerto_postgres_"))
        self.options = {"user": "nobody" if os.geteuid() == 0 else None, "cwd": self.folder,
                        "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        (self.folder / "password").write_text(PASSWORD)
        if os.geteuid() == 0:
            shutil.chown(self.folder, "nobody")
        subprocess.run([f"{PROGRAMS}initdb", "data", "--no-sync", "--no-locale", "--encoding=UTF8", "--username=shop",
                        "--auth=md5", "--pwfile=password"], check=True, **self.options)
        self.port = reserved_port()
        self.url = f"postgresql://shop:{PASSWORD}@127.0.0.1:{self.port}/postgres"
        self.start()
        return self

    def __exit__(self, *_):
        self.signal(signal.SIGCONT)
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait()
        shutil.rmtree(self.folder)

    def start(self):
        self.process = None
        deadline = time.monotonic() + 120
        while not self.process or subprocess.run([f"{PROGRAMS}pg_isready", "-qd", self.url], check=False).returncode:
            assert time.monotonic() < deadline, "PostgreSQL does not start"
            if not self.process or self.process.poll() is not None:  # It exits until all killed processes are gone.
                self.process = subprocess.Popen([f"{PROGRAMS}postgres", "-D", "data", "-h", "127.0.0.1", "-k", "",
                                                 "-p", str(self.port)], **self.options)
            time.sleep(0.02)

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

    def query(self, sql):
        text = subprocess.check_output([f"{PROGRAMS}psql", "-XAtqc", sql, self.url], text=True)
        return [tuple(line.split("|")) for line in text.splitlines()]
