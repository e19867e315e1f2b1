# Two VMs behind a security group. See docs/how-to/terraform-and-ansible.md.
terraform {
  required_providers {
    opennebula = { source = "OpenNebula/opennebula", version = "~> 1.6" }
  }
}

# Reads OPENNEBULA_ENDPOINT, OPENNEBULA_USERNAME and OPENNEBULA_PASSWORD. For HTTPS, name the CA
# that 'onezone connect' has saved: SSL_CERT_FILE=~/.one/trusted/HOST_2633/ca.crt terraform apply
provider "opennebula" {}

variable "image_path" {
  default = "/var/tmp/debian.qcow2"
}

variable "datastore_id" {
  default = 1
}

variable "memory" {
  default = 512
}

resource "opennebula_image" "shop" {
  name         = "shop"
  datastore_id = var.datastore_id
  path         = var.image_path
  dev_prefix   = "vd"
}

resource "opennebula_security_group" "shop" {
  name = "shop"
  rule {
    rule_type = "INBOUND"
    protocol  = "TCP"
    range     = "22,443"
  }
  rule {
    rule_type = "OUTBOUND"
    protocol  = "ALL"
  }
}

resource "opennebula_virtual_network" "shop" {
  name            = "shop"
  type            = "fw"
  bridge          = "br0"
  gateway         = "192.0.2.1"
  security_groups = [opennebula_security_group.shop.id]
}

resource "opennebula_virtual_network_address_range" "shop" {
  virtual_network_id = opennebula_virtual_network.shop.id
  ip4                = "192.0.2.200"
  size               = 20
}

resource "opennebula_virtual_machine" "shop" {
  count  = 2
  name   = "shop-${count.index}"
  cpu    = 0.5
  memory = var.memory
  context = {
    NETWORK        = "YES"
    SSH_PUBLIC_KEY = "$USER[SSH_PUBLIC_KEY]"
  }
  disk {
    disk_label = "system"
    image_id   = opennebula_image.shop.id
  }
  nic {
    # Referring to the range makes the VM wait for its addresses.
    network_id = opennebula_virtual_network_address_range.shop.virtual_network_id
  }
}

output "addresses" {
  value = opennebula_virtual_machine.shop[*].ip
}
