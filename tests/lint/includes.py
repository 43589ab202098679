"""Reads the #include lines of the repository and finds the files that they name."""
import posixpath
import re

INCLUDE = re.compile(r'^\s*#\s*include\s*([<"])([^>"]+)[>"]')
SOURCES = (".cpp", ".hpp", ".h", ".cu", ".cuh")

# The include path of the files below each folder, besides their own folder, include/ and src/. The first match counts.
INCLUDE_PATHS = {
    "kernels/cpu/": ["kernels/cpu"],
    "kernels/cuda/": ["kernels/cuda", "kernels/cuda/nvidia"],
    "launcher/": ["launcher"],
    "src/": ["src/cluster/planted/sound"],
    "tests/sim/": ["tests", "tests/sim/planted"],
    "tests/": ["tests", "launcher", "kernels/cuda", "tests/support/simt", "bench/kernels/cuda", "bench/comm"],
    "bench/kernels/cuda/": ["kernels/cuda", "kernels/cuda/nvidia"],
    "bench/": ["tests", "kernels/cpu"],
}


def includes_of(tree, path):
    """Returns (line number, opening bracket, header) for each include of a file."""
    return [(number, *match.groups()) for number, line in tree.lines(path) if (match := INCLUDE.match(line))]


def resolve(paths, path, header):
    """Returns the member of `paths` that `path` gets by including "header", or None."""
    roots = next((roots for folder, roots in INCLUDE_PATHS.items() if path.startswith(folder)), [])
    candidates = (posixpath.normpath(posixpath.join(root, header))
                  for root in [posixpath.dirname(path), "include", "src", *roots])
    return next((candidate for candidate in candidates if candidate in paths), None)


def include_graph(tree):
    """Maps each source and header to the files of the repository that it includes directly."""
    paths = set(tree.paths)
    return {path: {found for _, bracket, header in includes_of(tree, path)
                   if bracket == '"' and (found := resolve(paths, path, header))}
            for path in tree.with_suffix(*SOURCES)}
