"""Imports OpenNebula's documents, VM templates and network templates."""

from oned.base.errors import TemplateError
from oned.importing import service_documents
from oned.importing.bodies import Element
from oned.importing.steps import networks, vm_attributes
from oned.importing.workspace import Workspace
from oned.model.calls.failures import Failure
from oned.resources.backups import migration
from oned.resources.documents import Document
from oned.resources.networks import attributes
from oned.resources.templates.network_templates import NetworkTemplate
from oned.resources.templates.vm_templates import VmTemplate

_EDIT = "Change the template before you instantiate it."


def convert(space: Workspace) -> None:
    """Store all documents and templates, and report their unsupported content."""

    def document(document: Document, _element: Element) -> None:
        """Upgrade a document's JSON and store it. If the upgrade fails, report that and keep it."""
        try:
            service_documents.upgrade(document, space.version)
        except LookupError, ValueError, TypeError, AttributeError, RecursionError, TemplateError:
            problem = "Its JSON cannot be converted to the format of 7.4, and is kept as it is"
            space.note(document, problem, "Check it with the service that it belongs to.")
        space.store(document)

    def vm_template(source: VmTemplate, _element: Element) -> None:
        """Report a VM template's unsupported attributes, and store it."""
        migration.clean_template(source)
        for problem in vm_attributes.template_faults(source.template):
            space.note(source, problem, _EDIT)
        space.store(source)

    def network_template(source: NetworkTemplate, _element: Element) -> None:
        """Report a network template's first unsupported attribute, and store it unchanged."""
        try:
            networks.check_values(attributes.NETWORK, source.template)
            for address_range in source.template.vectors("AR"):
                networks.check_values(attributes.RANGE, address_range)
        except Failure as failure:
            space.note(source, failure.text, _EDIT)
        space.store(source)

    space.each(Document, document)
    space.each(VmTemplate, vm_template)
    space.each(NetworkTemplate, network_template)
