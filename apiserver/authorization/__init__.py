"""Authorization. ``authorizer`` makes every decision, using the modes of ``--authorization-mode``.

``action`` holds a request's attributes; ``rbac`` (with ``rules``), ``node`` and ``webhook`` are the modes.
``escalation`` guards writes to roles, and ``impersonation`` parses the ``Impersonate-*`` headers. ``defaults``,
``controllerroles`` and ``components`` list the default roles, which ``poststarthooks.rbac`` creates.

Upstream: ``k8s.io/apiserver/pkg/authorization`` and ``plugin/pkg/auth/authorizer``.
"""

from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.authorizer import Authorizer

__all__ = ["Action", "Authorizer"]
