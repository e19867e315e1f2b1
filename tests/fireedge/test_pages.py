"""Every page of Sunstone, with every tab of an object's details. No call or script may fail."""

import pytest

from tests.fireedge.cloud import TENANT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

FOR_TENANTS = {
    "vm": "demo-vm-2",
    "vrouter": "router",
    "vm-template": "demo",
    "image": "demo",
    "file": "setup",
    "backup": "vault",
    "marketplace-app": "alpine",
    "virtual-network": "demo",
    "network-template": "lans",
    "security-group": "default",
}
"""The lists, and a text of one object in each."""
FOR_ADMINISTRATORS = FOR_TENANTS | {
    "vrouter-template": "routers",
    "vm-group": "tiers",
    "datastore": "demo",
    "marketplace": "apps",
    "backupjobs": "job",
    "cluster": "default",
    "host": "sim-0",
    "zone": "OpenNebula",
    "user": "serveradmin",
    "group": "users",
    "virtual-data-center": "default",
}
FORMS = [
    *("vm-template", "vrouter-template", "vm-group", "datastore", "image", "file", "marketplace"),
    *("marketplace-app", "backupjobs", "virtual-network", "network-template", "security-group"),
    *("cluster", "host", "user", "group", "virtual-data-center", "acl"),
]
OTHERS = [
    *("dashboard", "settings", "acl", *(f"{each}/create" for each in FORMS)),
    *("service", "service-template", "driver", "provider", "kubernetes"),
]


def open_details(tab, page, text):
    tab.select(f"/{page}", text)
    assert tab.open_tabs()


def open_page(tab, page):
    tab.go(f"/{page}")
    assert tab.page.url == f"{tab.url}/{page}"
    assert tab["breadcrumbs"].is_visible()


@pytest.mark.parametrize("page", FOR_ADMINISTRATORS)
def test_an_administrator_opens_a_list_and_its_details(admin, page):
    open_details(admin, page, FOR_ADMINISTRATORS[page])


@pytest.mark.parametrize("page", [*FOR_TENANTS, "group"])
def test_a_tenant_opens_a_list_and_its_details(tenant, page):
    open_details(tenant, page, FOR_TENANTS.get(page, TENANT))


@pytest.mark.parametrize("page", OTHERS)
def test_an_administrator_opens_a_page(admin, page):
    open_page(admin, page)


@pytest.mark.parametrize("page", ["dashboard", "settings", "service", "kubernetes"])
def test_a_tenant_opens_a_page(tenant, page):
    open_page(tenant, page)
