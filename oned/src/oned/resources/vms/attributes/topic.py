"""Defines a topic: the declared types of a group of related VM attributes.

A topic's fields are the types of its vector's items.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from oned.template.schema import Fields
from oned.template.types import Type


@dataclass(frozen=True)
class Topic:
    """Attribute types by name. Several topics may add items to the same vector.

    Attributes:
        singles: plain attributes, which move to a new VM's TEMPLATE.
        sections: vectors that occur at most once, which move there too.
        devices: vectors such as DISK, which their own code moves there with ``take``.
        most: how often each device may occur, if more than once.
        others: attributes that stay in USER_TEMPLATE.
    """

    singles: Mapping[str, Type[Any]] = field(default_factory=dict)
    sections: Mapping[str, Fields] = field(default_factory=dict)
    devices: Mapping[str, Fields] = field(default_factory=dict)
    most: Mapping[str, int] = field(default_factory=dict)
    others: Fields = field(default_factory=dict)


def merge(*topics: Topic) -> Topic:
    """Combine topics. A later one overrides the type of an attribute or item."""
    return Topic(
        singles={name: kind for topic in topics for name, kind in topic.singles.items()},
        sections=_merge_vectors(topic.sections for topic in topics),
        devices=_merge_vectors(topic.devices for topic in topics),
        most={name: most for topic in topics for name, most in topic.most.items()},
        others={name: kind for topic in topics for name, kind in topic.others.items()},
    )


def _merge_vectors(groups: Iterable[Mapping[str, Fields]]) -> dict[str, Fields]:
    """Combine the fields of vectors that have the same name. A later declaration wins."""
    merged: dict[str, Fields] = {}
    for vectors in groups:
        for name, fields in vectors.items():
            merged[name] = {**merged.get(name, {}), **fields}
    return merged
