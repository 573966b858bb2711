"""Where ``mk8s`` differs from kubectl on purpose."""

import re
from typing import NamedTuple

from tests.cli.pairs.lines import Line
from tests.cli.pairs.outcomes import Outcome, aspects


class Difference(NamedTuple):
    """Applies if ``line`` is found in the command line, and ``errors`` in the two programs' standard error.

    ``ignored`` names the aspects, and with a dot the fields, that are not compared.
    With ``fewer``, ``mk8s`` may leave out some of kubectl's writes or send them as a dry run, but may add none.
    """

    line: str
    errors: str
    ignored: str
    reason: str


_ALL = "fewer code stdout stderr"
DIFFERENCES = (
    # We write less.
    Difference("", "mk8s: .*--field-selector cannot filter", _ALL, "kubectl ignores the selector"),
    Difference("", "mk8s: .*--raw and --(dry-run|selector|field-selector)", _ALL, "kubectl ignores the flag"),
    Difference("--output=bad|--template={{$", "", "fewer stdout stderr", "we check the format first, and have more of them"),
    Difference("^create .*--edit(?=.*--dry-run)|^create .*--dry-run.*--edit", "", _ALL, "kubectl creates despite the dry run"),
    Difference("^scale (?=.*--dry-run=server).*--record", "", "fewer", "kubectl records despite the dry run"),
    Difference("^taint node [a-z ]+ a=.*--(all|selector)=", "", _ALL, "kubectl ignores the names, and taints other nodes"),
    Difference("^create .*--edit(?=.*--selector)", "", _ALL, "kubectl ignores the selector"),
    Difference("^edit .*--save-config", "", ".managedFields", "kubectl saves them in the annotation"),
    Difference("^diff ", "", ".metadata", "kubectl's dry run has a resourceVersion, and fails if the object keeps changing"),
    # kubectl offers these flags, but ignores them or fails. They have always worked here.
    Difference("^create service .*--save-config", "", ".annotations", "kubectl ignores the flag"),
    Difference("^create .*--edit.*--field-manager", "", ".fieldManager", "kubectl ignores the flag"),
    Difference("^run (?=.*--rm).*--grace-period", "", ".gracePeriodSeconds", "kubectl ignores the flag"),
    Difference("^set env -k", "", "writes code stdout stderr", "kubectl asks for a resource"),
    Difference("^set env (?=.*--from)(-f|.*--selector)", "", "writes code stdout stderr", "kubectl selects the source by it"),
    # We report differently.
    Difference("^(cordon|drain)", "unable to cordon", _ALL, "kubectl goes on, and exits with 0"),
    Difference("^(certificate|rollout undo) .*--output=(json|yaml)", "", "stdout", "kubectl prints the object as it was before"),
    Difference("^autoscale .*--dry-run=(client|true)", "", "stdout", "kubectl says created instead of autoscaled"),
    Difference("^autoscale", "incompatible with autoscaling/v1", "stderr", "kubectl hides the server's error"),
    Difference(" -f ", r'(kubectl: |\n)\w+ "absent" not found', "stderr", "kubectl drops the reason among other errors"),
    Difference("--all-namespaces", "mk8s: .*(across all namespaces|--namespace and --all)", "stderr", "we name the cause"),
    Difference("--prune=|--prune ", "Deprecated: kubectl apply", "stderr", "we warn only if --namespace is set"),
    Difference("--overwrite=false", "mk8s: .*conflict with the live", "stderr", "kubectl prints both patches"),
    Difference("edit", "allowed formats are: json,", "stderr", "we have no kyaml"),
    Difference("^rollout undo", "is managed with apply", "stderr", "the warning is in our words"),
    Difference("^apply view-last-applied (deployment($| --)|.*--all)", "kubectl: error", "code stdout stderr", "we list a type"),
    Difference("^auth reconcile", "kubectl: .*panic", "code stderr", "kubectl crashes if a binding is rejected"),
    Difference("^auth reconcile .*--dry-run=bad", "", "stderr", "kubectl wraps the error"),
    Difference("--raw", "is a directory|Immediate deletion", "fewer stderr", "kubectl blames the connection, or warns of no effect"),
    Difference("^create token .*--output=name", "", "stdout", "kubectl prints <unknown> for the name"),
    Difference("^delete .*--output=json|^set ", "mk8s: error: (unexpected -o|you must specify res|the namesp|selectors)",
               "stderr", "of two mistakes we name the other"),
    Difference("^drain ", "mk8s: .*deleting Pods with local", "stderr", "kubectl gives only the last warning about a pod"),
    Difference("^drain (?=.*--dry-run=server).*--disable-eviction", "", "stdout", "kubectl waits for the pods to go"),
    Difference("^create .*--edit", "the edited file", "stderr", "we name the source"),
    Difference("^debug (absent|node).*--target", "", "stdout", "kubectl announces the target before it looks for the pod"),
    Difference("^edit ", "was not valid|cannot perform warn", "stderr", "we leave validation to the server, and quote it"),
    Difference("^taint .*--dry-run=(client|true|server)", "", "stdout", "kubectl does not mark the dry run"),
    Difference("^run ", "falling back to streaming logs", "stderr", "we say why the input is not sent"),
    Difference("^debug web --image", "", ".resources .stdin .tty", "the patches differ in their zero values"),
    Difference("^debug .*--replace", "", ".gracePeriodSeconds", "we let the original pod end gracefully"),
    Difference("^wait ", "kubectl: panic|does not match the namespace", _ALL, "kubectl fails with --local, and with -A -n"),
    Difference("^wait .*--for=create", "kubectl: .*(not found|timed out)", "stdout stderr", "we wait for each object in turn"),
    Difference("^get ", "kubectl: error: .*--(raw|show-labels|output-watch-events)", _ALL, "we accept a flag that is of no use"),
    # The global flags.
    Difference("^(attach|auth (can-i|whoami)|cluster-info|cp|exec|logs) .*--request-timeout", "", ".timeout",
               "we tell the server the timeout only of a write"),
    Difference("^delete secret .*-verify=false", "", _ALL, "kubectl ignores the flag, and does not verify the server"),
    Difference("^delete secret ", "mk8s: error: .*(authenticat|impersonat|certificate|absent)", "stderr", "in our words"),
    Difference("--v=1", "", "stderr", "kubectl logs its feature gates"),
    # The user's files.
    Difference("^config set-cluster db(?!.*--(insecure|certificate))", "", "fewer", "kubectl drops insecure-skip-tls-verify unasked"),
    Difference(r"^config set-\w+ \w+ --(certificate-authority|client-key|exec-command)=(\S*home/\S+)?$", "", "writes",
               "kubectl spells the same path differently"),
    Difference(r"^config set-credentials sso --\S+-arg=\S+,", "", "writes", "kubectl splits the value at commas"),
    Difference("^config set-credentials", "mk8s: warning: .*has no effect", "stderr", "kubectl ignores the flag in silence"),
    Difference("^config set users.sso.auth-provider", "", "writes code stdout stderr", "kubectl cannot reach the field"),
    Difference("^config delete-", "mk8s: error: Unexpected args", "code", "kubectl deletes nothing, and exits with 0"),
    Difference("^config unset", "mk8s: .*map key", "code stdout stderr", "kubectl reports a missing entry as removed"),
    Difference("^config ", "mk8s: error: (Unexpected args|invalid .* format)", "stdout stderr", "kubectl prints its help"),
    Difference(r"^config delete-\w+ db", "", "stdout", "kubectl names the first file, not the one that it changed"),
    Difference("^config ", "kubectl: .*(ParseBool|set a map|base64|could not stat|locate context)", "stderr", "in our words"),
    Difference("^config current-context --context", "", "stdout", "kubectl ignores the flag"),
    Difference("^config get-contexts absent|^describe deployment/absent", "", "stdout", "one of us prints the other objects"),
    Difference("^config view", "", ".client-certificate", "we resolve the relative paths of merged files"),
    Difference("^kuberc set", "mk8s: .*--(policy|allowlist-entry) should not", _ALL, "kubectl ignores the flag"),
    Difference("^kuberc set", "mk8s: .*should not be specified", "stderr", "we have one message for a misplaced flag"),
    Difference("^kustomize absent", "", "stderr", "in our words"),
    # The commands that inspect a cluster.
    Difference(r"^(api-\w+|version) extra|^proxy (?=.*--port).*--unix-socket", "kubectl: error", "code stdout stderr",
               "we accept an argument that is of no use"),
    Difference("^auth can-i get pods --no-headers", "", "writes code stdout stderr", "we accept a flag that is of no use"),
    Difference(r"^auth can-i (\*|eat)", "", ".group .resource stderr", "kubectl asks only about the core group"),
    Difference("^auth can-i get nodes", "", ".namespace", "kubectl's namespace lets a RoleBinding give a false yes"),
    Difference("^(auth whoami|events) --template={{$", "", "code", "kubectl ignores a template without --output"),
    Difference("^(auth whoami|events) .*--output=name", "", "stdout", "kubectl prints no names"),
    Difference("^attach", "kubectl: .*will be recorded", "stderr", "we print only the hint, and only with --stdin"),
    Difference("^cp web:file .*--retries", "", ".command", "we start again, which needs no shell in the container"),
    Difference("^describe (?!deployment/web)(?!.*--show-events=false)", "", "stdout", "we show events for several objects too"),
    Difference("^events .*--output=(json|yaml)", "", ".kind", "our list has always had the kind List"),
    Difference("^exec web --filename", "", "stderr", "we take the name for a command"),
    Difference("^logs web --since-time=bad", "", "writes code stdout stderr", "we leave validation to the server"),
    Difference("^logs .*--ignore-errors", "mk8s: .*not restarted", "stdout stderr", "kubectl mixes the error into the log"),
    Difference("^port-forward", "kubectl: .*no tunnel", "stdout stderr", "we listen first, and dial for each connection"),
    Difference("^top pod (?=.*--no-headers).*--sum", "", "stdout", "kubectl prints the sum in the wrong columns"),
    Difference("^version", "", "stdout", "the programs have their own versions"),
)  # fmt: skip


def matching(line: Line, kubectl: Outcome, mk8s: Outcome) -> list[Difference]:
    errors = f"kubectl: {kubectl.stderr}\nmk8s: {mk8s.stderr}"
    return [row for row in DIFFERENCES if re.search(row.line, str(line)) and re.search(row.errors, errors, re.DOTALL)]


def unintended(line: Line, kubectl: Outcome, mk8s: Outcome) -> dict[str, tuple[list[str], list[str]]]:
    """Return kubectl's and our version of each aspect that differs without a reason."""
    if kubectl == mk8s:
        return {}
    ignored = {name for row in matching(line, kubectl, mk8s) for name in row.ignored.split()}
    dropped = {name[1:] for name in ignored if name.startswith(".")}
    expected = aspects(line, kubectl, dropped)
    actual = aspects(line, mk8s, dropped)
    allowed = set(expected["writes"])
    added = [write for write in actual["writes"] if allowed.isdisjoint((write, write.replace(" (dry run)", "")))]
    if "fewer" in ignored and not added:
        ignored.add("writes")
    return {
        name: (expected[name], actual[name])
        for name in expected
        if name not in ignored and expected[name] != actual[name]
    }
