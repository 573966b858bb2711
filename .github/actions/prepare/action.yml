name: prepare
description: Prepares GitHub's runner for .ci/run and .ci/repeat.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7  # the Python of users, for the step pip
      with:
        python-version: "3.15"
    - shell: bash
      run: sudo ln -s "$pythonLocation/bin/python3.15" /usr/local/bin/
    - uses: actions/setup-python@v7
      with:
        python-version-file: .python-version
    - uses: actions/cache@v4
      with:
        path: ~/.cache/uv
        key: uv-${{ hashFiles('.python-version', 'dependencies.lock') }}
    - shell: bash
      run: |
        # Rootless clusters need user namespaces, which Ubuntu restricts.
        sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
        # Some tests run the code as another user.
        chmod o+x "$HOME"
        # The suite starts a Docker of a known version, if no other answers.
        sudo systemctl stop docker.socket docker.service containerd.service
        sudo apt-get update -qq
        # The image's MySQL conflicts with MariaDB, and its kernel lacks modules such as nfacct.
        sudo apt-get purge -qq 'mysql-server*' 'mysql-client*'
        sudo apt-get install -qq "linux-modules-extra-$(uname -r)"
        # ./mk8s keeps the interpreter of an environment that exists.
        python -m venv .venv
        MK8S_EXTRA=dev ./mk8s --help >/dev/null
