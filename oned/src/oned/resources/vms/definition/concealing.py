"""Says what an onlooker does not see of a VM or a VM template: see ``secrecy``.

Any item of a context can hold a secret, so only those that are known to hold none are shown.
"""

import re

from lxml import etree

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import AccessCheck
from oned.model.calls.call import Call
from oned.model.common import secrecy
from oned.model.pools import xml
from oned.resources.vms.lifecycle import rights
from oned.template import Template, Vector
from oned.template.user_inputs import UserInput

_PUBLIC_CONTEXT = re.compile(
    r"DISK_ID|TARGET|NETWORK|VMID|TOKEN|REPORT_READY|ONEGATE_ENDPOINT|SET_HOSTNAME|SSH_PUBLIC_KEY"
    r"|(ETH|PCI)\d+_(ALIAS\d+_)?(IP6?|MAC|MASK|NETWORK|GATEWAY|DNS|SEARCH_DOMAIN|MTU|METHOD|METRIC"
    r"|ROUTES|VLAN_ID|EXTERNAL|ADDRESS|IP6_\w+|VROUTER_\w+)"
)
_VARIABLE = re.compile(r"\$(\w+)")
_LONG_WORD = re.compile(r"""[^\s"'=:@,;]{8,}""")
_PUBLIC_EXEC = ("STATUS", "RETURN_CODE", "PID", "TRUNCATED")
_FREE_TEXT = ("password", "text", "text64")
"""The types of user inputs whose answers may be secret."""
_ALWAYS_SHOWN = ("LABELS", "SERVICE_ID", "ROLE_NAME")
_COPYING = [AccessCheck(Right.CREATE, it) for it in (ObjectType.VM, ObjectType.TEMPLATE)]


def of_vm(call: Call, body: str) -> str:
    """Return a VM's XML, full or short, without passwords, user data and its last command.

    The command stays if ``VM_USE_OPERATIONS`` lets the caller run commands.
    """
    root = xml.tree(body)
    for spec, user_template in zip(
        root.iterfind("TEMPLATE"), root.iterfind("USER_TEMPLATE"), strict=False
    ):
        _remove_secrets(spec, user_template)
        if (command := spec.find("QEMU_GA_EXEC")) is not None:
            if rights.right(call, "exec") is not Right.USE:
                secrecy.remove(item for item in command if item.tag not in _PUBLIC_EXEC)
    return xml.text_of(root)


def of_record(_call: Call, body: str) -> str:
    """Return the XML of a VM in an accounting record, with only LABELS in its USER_TEMPLATE.

    The record has attributes that the owner has removed since.
    """
    root = xml.tree(body)
    secrecy.remove(it for it in root.iterfind("USER_TEMPLATE/*") if it.tag != "LABELS")
    for spec in root.iterfind("TEMPLATE"):
        secrecy.remove(secrecy.named_secrets(spec))
    return xml.text_of(root)


def of_template(call: Call, body: str) -> str:
    """Return a VM template's XML with RANDOM_PASSWD in place of its console's password.

    A caller who may create VMs or templates sees all else: their copy would show it, and clients
    send it back when they instantiate. For others, it is concealed as in a VM.
    """
    may_copy = any(map(call.may, _COPYING))
    if may_copy and "PASSWD" not in body:
        return body
    root = xml.tree(body)
    for graphics in root.iterfind("TEMPLATE/GRAPHICS"):
        if graphics.findtext("PASSWD"):
            secrecy.remove(it for it in graphics if it.tag in ("PASSWD", "RANDOM_PASSWD"))
            etree.SubElement(graphics, "RANDOM_PASSWD").text = etree.CDATA("YES")
    for template in () if may_copy else root.iterfind("TEMPLATE"):
        _remove_secrets(template, template)
    return xml.text_of(root)


def randomize_password(template: Template) -> None:
    """Replace the console's password in a VM template by RANDOM_PASSWD, as onlookers are shown it.

    Otherwise each user of a shared template would know the password of the others' VMs.
    """
    vectors = template.vectors("GRAPHICS")
    if any(vector.get("PASSWD") for vector in vectors):
        template.remove("GRAPHICS")
        for vector in vectors:
            items = {key: value for key, value in vector.items() if key != "PASSWD"}
            template.add("GRAPHICS", Vector(items | {"RANDOM_PASSWD": "YES"}))


def _remove_secrets(spec: etree._Element, user_template: etree._Element) -> None:
    """Remove the private context, RAW, free-text answers and named secrets from two templates.

    A user's attribute goes too if a private item of the context has its name or its value, or
    contains it as a variable or a long word.
    """
    context = [
        it for it in spec.iterfind("CONTEXT/*") if not _PUBLIC_CONTEXT.fullmatch(str(it.tag))
    ]
    texts = [item.text or "" for item in context]
    joined = "\n".join(texts)
    names = {*(item.tag for item in context), *_VARIABLE.findall(joined.upper())}
    values = {*texts, *_LONG_WORD.findall(joined)} - {"", "YES", "NO"}
    for question in user_template.iterfind("USER_INPUTS/*"):
        if UserInput.parse(question.text or "").kind.lower() in _FREE_TEXT:
            names.add(question.tag)
            question.text = etree.CDATA("|".join((question.text or "").split("|")[:3]))
    copies = [
        attribute
        for attribute in user_template
        if (attribute.tag in names or attribute.text in values)
        and attribute.tag not in _ALWAYS_SHOWN
        and not len(attribute)
    ]
    secrecy.remove([*context, *copies, *spec.iterfind("RAW/DATA")])
    secrecy.remove([*secrecy.named_secrets(spec), *secrecy.named_secrets(user_template)])
