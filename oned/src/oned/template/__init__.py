"""OpenNebula's template: an ordered multi-map of attributes, as text or as XML.

The same grammar is used for objects (``one.*.allocate`` and ``update``), for oned.conf and by the
command lines. An attribute is a plain value or a vector of named values, its *items*; a name may
occur more than once. There is no I/O here, and nothing parsed here can yield malformed XML later:
``]]>`` and characters that XML cannot hold are refused in the input.

Begin reading at ``model``.

model         the class ``Template``, which is made of ``attributes``
text, xml     parse and write the two forms; ``markup`` limits the size of untrusted XML
hints         says what to type after a syntax error
types         parse single values; ``ranks`` and ``user_inputs`` parse two special syntaxes
schema        validates entire templates; ``warnings`` carries the resulting warnings to clients
apps          builds templates from marketplace apps
cpu_models    ranks the CPU models that hosts report, for the server and the command lines
ssh_keys      parses public SSH keys
sizes         the size limit for objects that were stored above it
"""

from oned.template.attributes import Attribute, Value, Vector
from oned.template.model import Template
from oned.template.text import with_attributes

__all__ = ["Attribute", "Template", "Value", "Vector", "with_attributes"]
