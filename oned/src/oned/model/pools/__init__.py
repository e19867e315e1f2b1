"""Defines stored objects, and reads and writes their XML.

A *pool* is the table of all objects of one kind, such as images. Each row holds an object's body,
an XML document in OpenNebula's format. A *model* is the Python class of a kind.

Begin reading at ``objects``.

objects          ``PoolObject``, the base class of models, and ``Kind``
elements         declares how each attribute of a model is written and read
decoded          the cache of decoded objects
xml              renders XML, and parses bodies
paths            reads and replaces parts of a body without parsing it, with the help of ``markup``
differences      compares two versions of a body
search           finds objects by the content of their bodies
reference_sets   large sets of IDs, stored as rows outside the body
names            validates names and passwords
encryption       encrypts secret attributes

An element's *usual form* is the exact XML that a server writes for ordinary values, which a regular
expression can read without a parser.
"""
