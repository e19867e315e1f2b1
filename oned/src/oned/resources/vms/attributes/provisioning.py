"""Thin or thick disk files."""

from oned.resources.vms.attributes.topic import Topic
from oned.template.types import BOOLEAN

TOPIC = Topic(devices={"DISK": {"SPARSE": BOOLEAN.lenient()}})
