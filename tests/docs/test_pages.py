"""The manual agrees with the code: generated pages are current, and links and paths lead somewhere."""

import importlib
import re
import tomllib

import pytest

from minik8s.apimachinery.resources import RESOURCES
from minik8s.apiserver.registry import unsupported
from minik8s.checkout import ROOT, source_path
from minik8s.cli.resource import manifests
from minik8s.cli.util.errors import CliError
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config import loader
from minik8s.cluster.planning.config.schema import Cluster
from tests.docs import reference
from tests.docs.output import Example
from tests.week import week_modules

PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")])
EACH_PAGE = pytest.mark.parametrize("page", PAGES, ids=[page.name for page in PAGES])


def prose(page):
    return re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text())


def anchors(page):
    headings = re.findall(r"(?m)^#+ (.*)", prose(page))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("name", reference.PAGES)
def test_generated_reference_is_current(name):
    current = (reference.DIRECTORY / name).read_text() == reference.PAGES[name]()
    assert current, "run: python -m tests.docs.reference"


@EACH_PAGE
def test_links_lead_to_existing_files_and_headings(page):
    def is_broken(link):
        file, _, anchor = link.partition("#")
        target = page.parent / file if file else page
        return not target.exists() or (anchor and anchor not in anchors(target))

    assert list(filter(is_broken, re.findall(r"\]\((?!https?:)([^)]+)\)", prose(page)))) == []


@EACH_PAGE
def test_named_source_files_exist(page):
    bases = ("", "tests", "etcd_raft", "tests/etcd_raft")
    named = re.findall(r"(?<!Create )`([\w/]+/\w+\.py)`", prose(page))
    found = [name for name in named if source_path(name).exists() or any((ROOT / b / name).exists() for b in bases)]
    assert sorted(set(named) - set(found)) == []


def test_index_links_every_page():
    docs = ROOT / "docs"
    index = (docs / "README.md").read_text()
    assert [page.name for page in docs.rglob("*.md") if f"({page.relative_to(docs)})" not in index] == ["README.md"]


def test_the_manual_has_at_most_sixty_pages():
    assert len(list(ROOT.glob("docs/**/*.md"))) <= 60


@EACH_PAGE
def test_no_page_repeats_a_heading(page):
    """A link would lead only to the first. Each release in the changelog has the same parts."""
    headings = re.findall(r"(?m)^#+ (.*)", prose(page))
    assert page.name == "CHANGELOG.md" or [name for name in headings if headings.count(name) > 1] == []


def test_every_served_kind_is_listed_with_its_subresources():
    table = (ROOT / "docs/reference/compatibility.md").read_text().partition("\n## Kinds")[2].partition("\n## ")[0]
    rows = re.findall(r"(?m)^\| (\S*v\d+) \| (.*) \|", table)
    listed = [(version, *kind) for version, kinds in rows for kind in re.findall(r"(\w+)(?: \((.*?)\))?", kinds)]
    assert sorted(listed) == sorted((r.api_version, r.kind, ", ".join(r.subresources)) for r in RESOURCES)


def test_upstream_map_names_are_defined_in_the_listed_paths():
    rows = re.findall(r"(?m)^\|.*\| (`.*) \|(.*)\|$", (ROOT / "docs/design/week.md").read_text())
    assert rows
    for here, names in rows:
        paths = [source_path(path) for path in re.findall(r"`(.*?)`", here)]
        assert all(path.exists() for path in paths), here
        source = "".join(
            file.read_text() for path in paths for file in ([path] if path.is_file() else path.rglob("*.py"))
        )
        defined = set(re.findall(r"(?:class|def) (\w+)", source))
        assert set(re.findall(r"`(\w+)`", names)) - defined == set(), here


def test_cluster_file_errors_are_quoted_as_printed(tmp_path):
    page = (ROOT / "docs/user/configuration.md").read_text()
    example = re.search(r"(?s)```yaml\n(# cluster.yaml\n.*?)```", page)[1]
    file = tmp_path / "cluster.yaml"
    file.write_text(example.replace("    labels:", "    lables:").replace("hostPort: 8080", "hostPort: 80800"))
    with pytest.raises(ClusterError) as raised:
        loader.read(file)
    quoted = re.search(r"(?s)```text\n(cluster.yaml:.*?)\n```", page)[1]
    printed = str(raised.value).replace(str(file), file.name)
    assert not Example(commands="", varies="", shown=quoted).missing(printed), printed


def test_the_named_components_list_their_flags():
    page = (ROOT / "docs/user/configuration.md").read_text()
    others = re.findall(r"`(.*?)`", re.search("The other components are .*", page)[0])
    for name in ("apiserver", *others):
        assert "\n  --" in reference.printed(importlib.import_module(f"minik8s.{name}.__main__").main, ["--help"])


def test_manifest_error_is_quoted_as_printed():
    with pytest.raises(CliError) as raised:
        list(manifests.parse(b"apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: 123", "web.yaml"))
    assert f"{raised.value}\n```" in (ROOT / "docs/user/clients.md").read_text()


def test_unsupported_field_warning_is_quoted_as_printed():
    deployments = next(resource for resource in RESOURCES if resource.kind == "Deployment")
    pod_spec = {"securityContext": {"windowsOptions": {"runAsUserName": "me"}}}
    [warning] = unsupported.warnings(deployments, {"spec": {"template": {"spec": pod_spec}}})
    assert f"\nWarning: {warning}\n" in (ROOT / "docs/reference/compatibility.md").read_text()


def test_readme_gives_the_size_of_the_core():
    readme = (ROOT / "README.md").read_text()
    modules, lines = re.search(r"is (\d+) modules of about ([\d,]+) lines", readme).groups()
    sources = [source_path(module).read_text() for module in week_modules()]
    assert int(modules) == len(sources)
    assert int(lines.replace(",", "")) == pytest.approx(sum(source.count("\n") for source in sources), rel=0.05)


def test_the_changelogs_newest_version_is_the_packages():
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert re.search(r"(?m)^## (\d\S*)", (ROOT / "CHANGELOG.md").read_text())[1] == version


def test_the_cluster_file_accepts_the_durations_that_its_reference_gives_as_defaults():
    shown = dict(re.findall(r"`(\w+)` \| duration \| `(\w+)`", reference.cluster_file()))
    written = {
        "certificateValidityPeriod": shown["certificateValidityPeriod"],
        "snapshots": {"interval": shown["interval"]},
    }
    assert Cluster.model_validate(written).model_dump() == Cluster().model_dump()
