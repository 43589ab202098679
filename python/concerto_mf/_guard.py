"""A process that owns the temporary folder and the workers of one `fit`, and cleans up however its parent ends.

Its arguments are the parent's process id, the directory in which to create the folder, and the folder's prefix. It
prints the folder's path, and then reads lines: a JSON list is a command to start, and "stop" interrupts that command.
The command's log goes to the guard's output, followed by a line with a zero byte and the exit status. The guard ends
when its input is closed, when its parent is gone, or on SIGINT, SIGTERM or SIGHUP. It runs as a script and imports only
the standard library.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile

_SET_CHILD_SUBREAPER = 36


def _run_commands(folder: str, parent: int, started: list[subprocess.Popen[bytes]]) -> None:
    pending = b""
    while os.getppid() == parent:
        if started and started[0].poll() is not None:
            os.write(1, b"\n\0%d\n" % started.pop().returncode)
        if not select.select([0], [], [], 0.02)[0]:
            continue
        if not (read := os.read(0, 1 << 16)):
            return
        *lines, pending = (pending + read).split(b"\n")
        for line in lines:
            if line != b"stop":
                started.append(subprocess.Popen(json.loads(line), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                                stderr=1, env=os.environ | {"TMPDIR": folder}))
            elif started:
                started[0].send_signal(signal.SIGINT)


def _main() -> None:
    # Orphaned workers become children of this process, so it can wait until the last one is gone.
    ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(1))
    folder = tempfile.mkdtemp(prefix=sys.argv[3], dir=sys.argv[2])
    started: list[subprocess.Popen[bytes]] = []
    try:
        with contextlib.suppress(BrokenPipeError):
            os.write(1, json.dumps(folder).encode() + b"\n")
            _run_commands(folder, int(sys.argv[1]), started)
    finally:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        for process in started:
            process.kill()  # Killing a launcher also kills its workers.
        with contextlib.suppress(ChildProcessError):
            while True:
                os.wait()
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    _main()
