"""Runs the Python of the manual. It prints what the comments behind it say, or the next block."""
import io
import os
import pathlib
import re
import runpy
from contextlib import redirect_stdout

import pytest

MANUAL = pathlib.Path(os.environ["CONCERTO_MANUAL"])  # a folder with README.md and docs


def examples(page):
    """Programs and what each is to print."""
    text = (MANUAL / page).read_text(encoding="utf-8")
    for program, output in re.findall(r"```python\n(.*?)```(?:\n\n```\n(.*?)```)?", text, re.DOTALL):
        yield program, output.splitlines() or re.findall(r"^ *print\(.*?\) +# (.*)$", program, re.MULTILINE)


@pytest.mark.parametrize("page", ["README.md", "python/README.md", "docs/python.md", "docs/python-training.md",
                                  "docs/migrating.md", "docs/features.md", "docs/shop.md"])
def test_examples(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for file, text in re.findall(r"^cat > (\S+) <<END\n(.*?)^END$", (MANUAL / "README.md").read_text(encoding="utf-8"),
                                 re.DOTALL | re.MULTILINE):
        (tmp_path / file).write_text(text)
    if page == "docs/shop.md":
        runpy.run_path(str(MANUAL / "examples/shop.py"), run_name="__main__")
    names = {}
    ran = 0
    for program, printed in examples(page):
        out = io.StringIO()
        with redirect_stdout(out):
            exec(compile(program, page, "exec"), names)
        assert out.getvalue().splitlines() == printed, program
        ran += 1
    assert ran > 0
