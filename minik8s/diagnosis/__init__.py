"""Explains why an object is not working: the library behind ``mk8s why``. Upstream has no counterpart.

    diagnosis = await diagnose(client, deployment)
    print(diagnosis.text())

There are three questions: ``diagnose`` about one object, ``survey`` about a namespace or cluster, and
``trace_request`` about one request. :mod:`.walk` answers each in the same steps:

1. :mod:`.facts` reads what is needed, once and with the caller's rights, into a graph of what depends on what.
2. :mod:`.rules` is one table of small pure functions. Each looks at one vertex, and yields evidence of a cause, a
   symptom or a note. Its wording stands above it, and is filled in by :mod:`.wording`.
3. :mod:`.ranking` puts each symptom under its deepest cause, as far as the table of :mod:`.causation` allows. It
   marks guesses as such, and makes notes of the rest.

:mod:`.model` holds the results, with their text and JSON forms. :mod:`.given` applies some of the rules to objects
that the caller already has. :mod:`.topology` gives the dashboard's map its edges.
"""

from minik8s.diagnosis.facts.requests import Url
from minik8s.diagnosis.model import ComponentState, Diagnosis, Finding, Hop, NodeVerdict, Ref, Survey
from minik8s.diagnosis.walk import diagnose, survey, trace_request

__all__ = [
    "ComponentState",
    "Diagnosis",
    "Finding",
    "Hop",
    "NodeVerdict",
    "Ref",
    "Survey",
    "Url",
    "diagnose",
    "survey",
    "trace_request",
]
