"""The CEL function libraries, one module per upstream library. To add one, write a module and list it here."""

from minik8s.apimachinery.cel.functions import Overload
from minik8s.apimachinery.cel.library.addresses import addresses
from minik8s.apimachinery.cel.library.authorization import authorization
from minik8s.apimachinery.cel.library.formats import formats
from minik8s.apimachinery.cel.library.interpolation import interpolation
from minik8s.apimachinery.cel.library.lists import lists, sets
from minik8s.apimachinery.cel.library.operators import operators
from minik8s.apimachinery.cel.library.patches import patches
from minik8s.apimachinery.cel.library.quantities import quantities
from minik8s.apimachinery.cel.library.regex import regex
from minik8s.apimachinery.cel.library.sequences import sequences
from minik8s.apimachinery.cel.library.standard import standard
from minik8s.apimachinery.cel.library.strings import strings
from minik8s.apimachinery.cel.library.urls import urls
from minik8s.apimachinery.cel.library.versions import versions

_LIBRARIES = (
    *(operators, standard, strings, interpolation, sequences, sets),
    *(addresses, authorization, formats, lists, quantities, regex, urls, versions),
)

#: The functions of every expression.
BASE: list[Overload] = [overload for library in _LIBRARIES for overload in library.overloads]

#: Additional functions for mutating expressions.
PATCHES: list[Overload] = patches.overloads
