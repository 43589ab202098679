"""What the disk can do, to stand beside what the program does with it."""
import mmap
import os
import pathlib
import time

BUFFER_BYTES = 4 << 20


def evict(files: list[pathlib.Path]) -> None:
    for file in files:
        with file.open("rb") as opened:
            os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    time.sleep(2)  # a throttled disk allows a burst after a rest: every reader gets it


def read_seconds(files: list[pathlib.Path], flags: int) -> float:
    """From beginning to end into one buffer, as dd does."""
    evict(files)
    with mmap.mmap(-1, BUFFER_BYTES) as buffer:
        begin = time.monotonic()
        for file in files:
            with open(os.open(file, os.O_RDONLY | flags), "rb", buffering=0) as opened:
                while opened.readinto(buffer) == len(buffer):
                    pass
        return time.monotonic() - begin


def write_seconds(file: pathlib.Path, size: int, flags: int) -> float:
    """Until so many bytes are durable; the file is removed."""
    with mmap.mmap(-1, BUFFER_BYTES) as buffer:
        buffer.write(os.urandom(BUFFER_BYTES))
        begin = time.monotonic()
        with open(os.open(file, os.O_WRONLY | os.O_CREAT | flags), "wb", buffering=0) as opened:
            for _ in range(size // len(buffer)):
                opened.write(buffer)
            os.fsync(opened.fileno())
        seconds = time.monotonic() - begin
    file.unlink()
    return seconds
