"""Copies the documentation into a directory from which MkDocs builds the site.

The Markdown is written to be read on a Git host, so two things are converted. A link to a source file gets a page that
shows the file, and a formula becomes MathML, which needs no script in the browser.
"""

import re
import shutil
import sys
from pathlib import Path

from latex2mathml.converter import convert  # type: ignore[import-not-found]

ROOT = Path(__file__).resolve().parents[2]
CODE_OR_LINK = re.compile(
    r"^```.*?^```|`[^`\n]*`|\]\((?P<path>[^)\s#:]+)(?P<anchor>#[^)\s]*)?\)", re.DOTALL | re.MULTILINE
)
FORMULA = re.compile(r"^```math\n(.*?)\n```", re.DOTALL | re.MULTILINE)
LANGUAGES = {".cpp": "cpp", ".hpp": "cpp", ".py": "python", ".toml": "toml", ".yaml": "yaml", ".cmake": "cmake"}
NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n\n"


class Site:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.seen: set[Path] = set()

    def place_of(self, path: Path) -> Path:
        target = self.folder / path.relative_to(ROOT)
        target.parent.mkdir(parents=True, exist_ok=True)
        return target

    def write(self, path: Path, text: str) -> None:
        self.place_of(path).write_text(text, encoding="utf-8")

    def add(self, path: Path) -> str:
        """Adds a file and everything that it links to. Returns the suffix that links to it need."""
        is_shown_as_code = path.suffix not in (".md", ".svg", ".css", ".png")
        if path not in self.seen:
            self.seen.add(path)
            if is_shown_as_code:
                self.write(path.with_name(path.name + ".md"), code_page(path))
            elif path.suffix == ".png":
                self.place_of(path).write_bytes(path.read_bytes())
            else:
                text = path.read_text(encoding="utf-8")
                self.write(path, self.converted(path, text) if path.suffix == ".md" else text)
        return ".md" if is_shown_as_code else ""

    def converted(self, page: Path, text: str) -> str:
        def follow(match: re.Match[str]) -> str:
            if match["path"] is None:
                return match[0]
            target = (page.parent / match["path"]).resolve()
            if not target.exists() or ROOT not in target.parents:
                sys.exit(f"{page.relative_to(ROOT)}: broken link to {match['path']}")
            return f"]({match['path']}{self.add(target)}{match['anchor'] or ''})"

        text = CODE_OR_LINK.sub(follow, text)
        return FORMULA.sub(lambda match: f'<div class="formula">{convert(match[1], display="block")}</div>', text)


def code_page(path: Path) -> str:
    if path.is_dir():
        text = "".join(f"{name}\n" for name in sorted(entry.name for entry in path.iterdir()))
    else:
        text = path.read_text(encoding="utf-8")
    return f"{NOT_SEARCHED}# `{path.relative_to(ROOT)}`\n\n`````{LANGUAGES.get(path.suffix, 'text')}\n{text}`````\n"


def main() -> None:
    site = Site(Path(sys.argv[1]))
    shutil.rmtree(site.folder, ignore_errors=True)
    for path in [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md")), ROOT / "docs/site.css"]:
        site.add(path)


if __name__ == "__main__":
    main()
