"""Reads pip's configuration, so that uv and our own downloads use the same mirror, certificates and proxy.

The files and their order are those of pip's "Configuration" page.
"""

import configparser
import os
import ssl
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote, urlsplit

_TRANSLATED = {
    "index-url", "extra-index-url", "find-links", "no-index", "cert", "proxy", "trusted-host", "constraint", "timeout",
    "no-cache-dir",
}  # fmt: skip
#: These change neither where packages come from nor which are chosen.
_IRRELEVANT = {
    "break-system-packages", "cache-dir", "config-file", "disable-pip-version-check", "exists-action", "no-color",
    "no-input", "no-python-version-warning", "no-warn-script-location", "prefer-binary", "progress-bar", "quiet",
    "require-virtualenv", "retries", "root-user-action", "verbose", "version",
}  # fmt: skip
#: These would send packages elsewhere than into the environment. uv ignores them, and these flags cancel them for pip.
_DESTINATIONS = {"user": "--no-user", "target": "--target=", "prefix": "--prefix={venv}", "root": "--root=/"}
_MACOS_DIRECTORY = "Library/Application Support/pip"


@dataclass(frozen=True)
class PipConfig:
    #: By the long option's name, without the dashes in front.
    settings: dict[str, str]
    environment: Mapping[str, str]

    @classmethod
    def load(cls, venv: Path, environment: Mapping[str, str] = os.environ) -> "PipConfig":
        """Return what ``pip install`` would use in ``venv``. Raises configparser.Error if a file is malformed."""
        parser = configparser.RawConfigParser()
        parser.read(_files(venv, environment))
        items = [
            item for section in ("global", "install") if parser.has_section(section) for item in parser.items(section)
        ]
        items += [(name.removeprefix("PIP_"), value) for name, value in environment.items() if name.startswith("PIP_")]
        settings = {name.lower().replace("_", "-").removeprefix("--"): value for name, value in items if value}
        if "default-timeout" in settings:
            settings["timeout"] = settings.pop("default-timeout")
        return cls(settings, environment)

    @property
    def untranslated(self) -> list[str]:
        """The settings that only pip itself can honour."""
        return sorted(self.settings.keys() - _TRANSLATED - _IRRELEVANT - _DESTINATIONS.keys())

    @property
    def no_index(self) -> bool:
        return self.settings.get("no-index", "").lower() in ("1", "true", "yes", "on", "y", "t")

    @property
    def index_url(self) -> str:
        return self.settings.get("index-url", "https://pypi.org/simple")

    @property
    def timeout(self) -> float:
        return float(self.settings.get("timeout", 15))

    @property
    def ca_bundle(self) -> str | None:
        """The configured CA file or directory. None stands for the system's."""
        variables = self.environment
        path = self.settings.get("cert") or variables.get("REQUESTS_CA_BUNDLE") or variables.get("CURL_CA_BUNDLE")
        return os.path.expanduser(path) if path else None

    @property
    def proxy(self) -> str:
        proxy = self.settings.get("proxy", "")
        return f"http://{proxy}" if proxy and "://" not in proxy else proxy

    def words(self, name: str) -> list[str]:
        return self.settings.get(name, "").split()

    def pip_arguments(self, venv: Path) -> list[str]:
        """Return the flags that make ``pip install`` install into ``venv`` in spite of these settings."""
        return [flag.format(venv=venv) for name, flag in _DESTINATIONS.items() if name in self.settings]

    def uv_settings_flag(self) -> str:
        """Return the flag that makes uv read the user's or the system's settings, but not the current directory's."""
        files = (
            self.environment.get("UV_CONFIG_FILE"),
            _config_home(self.environment) / "uv/uv.toml",
            "/etc/uv/uv.toml",
        )
        return next((f"--config-file={file}" for file in files if file and os.path.isfile(file)), "--no-config")

    def uv_arguments(self) -> list[str]:
        """Return the flags that make ``uv pip install`` follow these settings. :meth:`uv_variables` has the rest."""
        arguments = ["--no-index"] if self.no_index else []
        if "no-cache-dir" in self.settings:
            arguments.append("--no-cache")
        if self.words("extra-index-url"):
            arguments.append("--index-strategy=unsafe-best-match")  # as pip: the best version of all indexes
        arguments += [f"--find-links={place}" for place in _existing(self.words("find-links"))]
        arguments += [f"--constraint={file}" for file in self.words("constraint")]
        return arguments + [f"--allow-insecure-host={host}" for host in self.words("trusted-host")]

    def uv_variables(self) -> dict[str, str]:
        """Return the settings that uv takes from its environment. A URL may hold a password, which flags would show."""
        variables = {}
        if not self.no_index:
            variables["UV_INDEX_URL"] = self.settings.get("index-url", "")
            if extra := _existing(self.words("extra-index-url")):
                # Among equal versions uv takes an extra index's. That may be a build with another hash, as on piwheels.
                variables["UV_EXTRA_INDEX_URL"] = " ".join([self.index_url, *extra[:-1]])
                variables["UV_INDEX_URL"] = extra[-1]
        if "timeout" in self.settings:
            variables["UV_HTTP_TIMEOUT"] = str(max(30, round(self.timeout)))
        bundle = self.ca_bundle or ssl.get_default_verify_paths().cafile or ""
        variables["SSL_CERT_DIR" if os.path.isdir(bundle) else "SSL_CERT_FILE"] = bundle
        variables |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"), self.proxy)
        return {name: value for name, value in variables.items() if value}


def _files(venv: Path, environment: Mapping[str, str]) -> list[Path]:
    """Return pip's configuration files, from the lowest precedence to the highest."""
    explicit = environment.get("PIP_CONFIG_FILE", "")
    if explicit == os.devnull:
        return []
    directories = (environment.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(os.pathsep)
    files = [*(Path(directory, "pip/pip.conf") for directory in directories), Path("/etc/pip.conf")]
    users = _config_home(environment) / "pip"
    if sys.platform == "darwin":
        files = [Path("/", _MACOS_DIRECTORY, "pip.conf")]
        library = _home(environment) / _MACOS_DIRECTORY
        users = library if library.is_dir() else _home(environment) / ".config/pip"
    if not os.path.exists(explicit):
        files += [_home(environment) / ".pip/pip.conf", users / "pip.conf"]
    return [*files, venv / "pip.conf", *([Path(explicit)] if explicit else [])]


def _home(environment: Mapping[str, str]) -> Path:
    return Path(environment.get("HOME") or os.path.expanduser("~"))


def _config_home(environment: Mapping[str, str]) -> Path:
    return Path(environment.get("XDG_CONFIG_HOME") or _home(environment) / ".config")


def _existing(places: list[str]) -> list[str]:
    """Drop local paths that do not exist: pip passes over them, and uv would fail."""
    expanded = map(os.path.expanduser, places)
    return [place for place in expanded if urlsplit(place).scheme in ("http", "https") or _exists(place)]


def _exists(place: str) -> bool:
    return os.path.exists(unquote(urlsplit(place).path) if place.startswith("file:") else place)
