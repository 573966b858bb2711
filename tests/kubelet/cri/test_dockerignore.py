import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.imagecommand.building import dockerignore

FILES = [".env", "README.md", "a*b", "app/.env", "app/main.py", "app/main.pyc", "docs/api/keep.md", "docs/old.md"]
CASES = [
    ("", []),
    (".env", [".env"]),
    ("**/.env", [".env", "app/.env"]),
    ("\ufeff.env\r\n# app\r\n  /docs/  \r\n", [".env", "docs"]),
    ("./app/../docs", ["docs"]),
    ("readme.md", []),
    ("*.md", ["README.md"]),
    ("*/*.py?", ["app/main.pyc"]),
    ("**.pyc", ["app/main.pyc"]),
    ("docs/**", ["docs/api", "docs/old.md"]),
    (r"a\*b", ["a*b"]),
    ("[^a-z]*", [".dockerignore", ".env", "README.md"]),
    ("docs\n!docs/api/keep.md", ["docs/old.md"]),
    ("!docs/old.md\ndocs", ["docs"]),
    ("**/api\ndocs\n!**/keep.md", ["docs/old.md"]),
    ("*\n!app\n**/*.pyc", [".dockerignore", ".env", "README.md", "a*b", "app/main.pyc", "docs"]),
    (".", []),
]


def write_files(folder, text):
    for name in FILES:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).touch()
    (folder / ".dockerignore").write_text(text)


@pytest.mark.parametrize(("text", "ignored"), CASES)
def test_patterns_leave_out_what_docker_does(tmp_path, text, ignored):
    write_files(tmp_path, text)
    selection = dockerignore.select(tmp_path, dockerignore.read(tmp_path))
    assert selection.ignored == ignored
    paths = {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*")}
    kept = {path for path in paths if not any(f"{path}/".startswith(f"{each}/") for each in ignored)}
    assert selection.packed == sorted(kept, key=lambda path: path.split("/"))


@pytest.mark.parametrize("content", [b"!", b"ok\n[a", b"[z-a]", b"a\\", b".env\r.git\r", ".env".encode("utf-16")])
def test_a_file_that_cannot_be_followed_is_an_error(tmp_path, content):
    (tmp_path / ".dockerignore").write_bytes(content)
    with pytest.raises(
        RuntimeServiceError, match=r"\.dockerignore(:\d: invalid pattern| is not UTF-8| ends its lines)"
    ):
        dockerignore.read(tmp_path)
