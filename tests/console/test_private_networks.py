"""A tenant creates a private network with a gateway, and forwards a port, in the browser."""

import pytest
from playwright.sync_api import expect

from tests.console import words
from tests.console.demo import PUBLIC

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def test_from_a_network_template_to_a_forward(demo, visit):
    outside = "GATEWAY=203.0.113.1 DNS=203.0.113.53 AR=[TYPE=IP4, IP=203.0.113.10, SIZE=9]"
    demo.call("vn.allocate", f"NAME=internet VN_MAD=dummy BRIDGE=wan {outside}", -1)
    private = "NAME=private VN_MAD=vxlan PHYDEV=eth1 AUTOMATIC_VLAN_ID=YES"
    demo.call("vntemplate.chmod", demo.call("vntemplate.allocate", private), *PUBLIC)
    uid = demo.call("user.allocate", "erin", "a-secret", "core", [1])

    tenant = visit(demo.url, "erin:a-secret")
    tenant.go("networks", "Add private network")
    expect(tenant.button("Add network")).to_have_count(0)
    tenant.fill_in("Add private network", {"Name": "backend", "Gateway to": "internet"})
    tenant.sees("203.0.113.10")
    network = int(tenant.page.url.rpartition("/")[2])
    vm = demo.call("vm.allocate", f"NAME=shop CPU=1 MEMORY=64 NIC=[NETWORK_ID={network}]", True)
    demo.call("vm.chown", vm, uid, 1)
    tenant.fill_in("Add forward", {"Public port": "8080", "Port of the VM": "80"})
    tenant.sees("203.0.113.10:8080")
    expect(tenant.page.locator("main")).not_to_contain_text("Hosts")
    assert not words.of_page(tenant.page)
    tenant.inspect("gateway")
    visit(demo.url, demo.session).go(f"networks/{network}", "Hosts")

    tenant.go(f"vms/{vm}", "10.0.0.2:80")
    tenant.inspect("vm-forwards")
    tenant.fill_in("Remove forward", opener="Remove the forward from 203.0.113.10:8080")
    tenant.sees("no connection from outside")
