"""Documents, and the templates of VMs and networks."""

from __future__ import annotations

from oned.importing import service_documents
from oned.importing.bodies import Element
from oned.importing.steps import vm_attributes
from oned.importing.workspace import Workspace
from oned.resources.documents import Document
from oned.resources.networks.drivers import VN_MAD
from oned.resources.templates.network_templates import NetworkTemplate
from oned.resources.templates.vm_templates import VmTemplate

_EDIT = "Change the template before you instantiate it."


def convert(space: Workspace) -> None:
    def document(found: Document, _element: Element) -> None:
        try:
            service_documents.upgrade(found, space.version)
        except (LookupError, ValueError, TypeError, AttributeError, RecursionError):
            problem = "Its JSON cannot be converted to the format of 7.4, and is kept as it is"
            space.note(found, problem, "Check it with the service that it belongs to.")
        space.store(found)

    def vm_template(found: VmTemplate, _element: Element) -> None:
        for problem in vm_attributes.template_faults(found.template):
            space.note(found, problem, _EDIT)
        space.store(found)

    def network_template(found: NetworkTemplate, _element: Element) -> None:
        if (driver := found.template.get("VN_MAD")) and not VN_MAD.read(driver, ""):
            space.note(found, f"VN_MAD {driver} is not supported", _EDIT)
        space.store(found)

    space.each(Document, document)
    space.each(VmTemplate, vm_template)
    space.each(NetworkTemplate, network_template)
