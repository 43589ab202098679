"""Holds what readers of a job were answered against what its ranks wrote into `output.factor_log`."""
import collections
import dataclasses
import math
import struct

HEADER_BYTES = 40
USERS, ITEMS = 0, 1
RECORD = struct.Struct("<qIIII")


@dataclasses.dataclass
class State:
    """Of one row. Times are those of time.time()."""
    made: float
    values: bytes
    is_of_killed: bool
    promised: float = math.inf  # from then on a strong read gets no older one


@dataclasses.dataclass
class Read:
    began: float
    ended: float
    level: str
    table: int
    row: int
    values: bytes


def read_states(folder, row_bytes, killed_file):
    """By table and row, oldest first.

    A state is promised when its epoch is complete. Under strong, that is before its rank writes items again
    after users.
    """
    states = collections.defaultdict(list)
    for file in folder.iterdir():
        data, at, of_epoch, last_table = file.read_bytes(), HEADER_BYTES, [], ITEMS
        while at + RECORD.size <= len(data):
            microseconds, table, first, rows, _ = RECORD.unpack_from(data, at)
            made, at = microseconds / 1e6, at + RECORD.size
            if at + rows * row_bytes > len(data):
                break
            if (last_table, table) == (USERS, ITEMS):
                for state in of_epoch:
                    state.promised = min(state.promised, made)
                of_epoch = []
            last_table = table
            for row in range(first, first + rows):
                state = State(made, data[at:at + row_bytes], file.name == killed_file)
                of_epoch.append(state)
                states[table, row].append(state)
                at += row_bytes
    return {key: sorted(some, key=lambda state: state.made) for key, some in states.items()}


def judge(reads, states, killed_at):
    """By level, how many reads were so many states behind the newest that was promised. Raises at a wrong one.

    What a killed rank had made may die with it, unless a reader has had it.
    """
    behind = collections.defaultdict(collections.Counter)
    had = collections.defaultdict(list)
    for read in sorted(reads, key=lambda read: read.ended):
        history = states[read.table, read.row]
        made = [state.made for state in history if state.values == read.values and state.made <= read.ended]
        assert made, f"no rank had made this by then: {read}"
        newer = {state.values for state in history if state.made > made[-1] and state.promised < read.began
                 and not (state.is_of_killed and read.ended > killed_at)}
        behind[read.level][len(newer - {read.values})] += 1
        earlier = had[read.table, read.row]
        if read.level == "strong":
            assert all(first <= made[-1] for ended, first in earlier if ended < read.began), f"taken back: {read}"
        earlier.append((read.ended, made[0]))
    return behind
