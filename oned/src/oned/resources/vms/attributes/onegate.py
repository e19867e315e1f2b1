"""The switch that gives a guest a token for OneGate."""

from oned.resources.vms.attributes.topic import Topic
from oned.template.types import BOOLEAN

TOPIC = Topic(devices={"CONTEXT": {"TOKEN": BOOLEAN}})
