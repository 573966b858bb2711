"""CEL is imported lazily."""

import subprocess
import sys


def test_api_server_starts_without_importing_cel() -> None:
    code = (
        "import sys, minik8s.apiserver.build, minik8s.apiserver.component;"
        "print([name for name in sys.modules if name.startswith(('minik8s.apimachinery.cel', 'cel_expr_python', 're2'))])"
    )
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert loaded.stdout.strip() == "[]"
